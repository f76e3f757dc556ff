/**
 * Remembers in which commands the records of the tails have come, so that scribes can assemble data blobs from their own log. This is no
 * part of the state: a state machine that was restored knows none, and such records are sent to the scribes once more.
 */

import type { DataBlobRange } from '../../../../core/types.ts';
import { DataBlobPlan } from '../../../../wire/data-blob-plan.ts';
import { RECORD_HEADER_BYTES, recordAfter } from '../../format/records.ts';

/** A smaller record travels in the plan: to name it takes 34 bytes, and each scribe must read and find it. */
const MIN_NAMED_BYTES = 256;
/** The index of the record, that of its log entry, and its offset in the command. */
const FIELDS = 3;

/** The command that is being applied. */
export interface Source {
  readonly index: number;
  readonly command: Uint8Array;
  readonly outOfLineValue: DataBlobRange | undefined;
}

/** Whether a record is worth naming, and is a view of the command. Events and dead letters may be neither. */
export const comesFrom = ({ command }: Source, record: Uint8Array): boolean =>
  record.length >= MIN_NAMED_BYTES &&
  record.buffer === command.buffer &&
  record.byteOffset >= command.byteOffset &&
  record.byteOffset + record.length <= command.byteOffset + command.length;

/** Of one tail, in the order of its records. */
export class Origins {
  readonly #numbers: number[] = [];

  get isEmpty(): boolean {
    return this.#numbers.length === 0;
  }

  note(recordIndex: number, record: Uint8Array, { index, command }: Source): void {
    this.#numbers.push(recordIndex, index, record.byteOffset - command.byteOffset);
  }

  dropBefore(recordIndex: number): void {
    this.#numbers.splice(0, this.#positionOf(recordIndex));
  }

  /** The plan for the records in `parts`, which begin with `firstIndex`; null if the origin of none is known. */
  planFor(firstIndex: number, count: number, parts: readonly Uint8Array[]): Uint8Array | null {
    const numbers = this.#numbers;
    let position = this.#positionOf(firstIndex);
    if (position === numbers.length || numbers[position]! >= firstIndex + count) return null;
    const plan = new DataBlobPlan();
    let index = firstIndex;
    for (const part of parts) {
      let planned = 0;
      for (let at = 0; at < part.length; at = recordAfter(part, at), index++) {
        if (numbers[position] !== index) continue;
        const start = at + RECORD_HEADER_BYTES;
        plan.literal(part.subarray(planned, start));
        planned = recordAfter(part, at);
        plan.fromCommand(numbers[position + 1]!, numbers[position + 2]!, planned - start);
        position += FIELDS;
      }
      if (planned < part.length) plan.literal(part.subarray(planned));
      plan.check(part);
    }
    return plan.written();
  }

  #positionOf(recordIndex: number): number {
    let position = 0;
    while (position < this.#numbers.length && this.#numbers[position]! < recordIndex) position += FIELDS;
    return position;
  }
}
