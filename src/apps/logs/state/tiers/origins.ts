/**
 * Remembers the origin of each in-memory record of a named log. The origin is the entry of the replicated log that
 * carried the record, and the record's offset in that entry's command. The scribes already have those entries. So to
 * flush the records, the leader need not send their bytes again. It sends a `DataBlobPlan` that refers to the entries.
 *
 * Origins are only an optimization, and are not in snapshots. A record without a known origin is sent to the scribes.
 */

import type { DataBlobRange } from '../../../../core/types.ts';
import { DataBlobPlan } from '../../../../wire/data-blob-plan.ts';
import { RECORD_HEADER_BYTES, recordAfter } from '../../format/records.ts';

/**
 * The smallest record that a plan refers to by its origin. A smaller record is copied into the plan, because a
 * reference has a cost too: it takes 34 bytes, and makes each scribe read the log entry.
 */
const MIN_NAMED_BYTES = 256;
/** Each origin is stored as three numbers: the record's index, the entry's index, and the offset in the command. */
const FIELDS = 3;

/** The command that is being applied. */
export interface Source {
  readonly index: number;
  readonly command: Uint8Array;
  readonly outOfLineValue: DataBlobRange | undefined;
}

/**
 * Returns true if the origin of `record` should be tracked: the record is large enough, and its bytes lie within the
 * command. Records that the state machine builds itself, such as dead letters and events, lie outside the command.
 */
export const comesFrom = ({ command }: Source, record: Uint8Array): boolean =>
  record.length >= MIN_NAMED_BYTES &&
  record.buffer === command.buffer &&
  record.byteOffset >= command.byteOffset &&
  record.byteOffset + record.length <= command.byteOffset + command.length;

/** The known origins of one log's in-memory records, in order of index. */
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

  /**
   * Returns an encoded `DataBlobPlan` for `count` consecutive records, or null if none of them has a known origin.
   * @param firstIndex - The index of the first record in its named log.
   * @param parts - Buffers that hold these records in order, each record with its header.
   */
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
