/**
 * Lets a client have several commands for one log in flight, without risking their order or a hole.
 *
 * The cluster treats every command on its own: an earlier command may be refused, or arrive after a later command. So
 * the client numbers its commands with a `SequenceMark`. This table remembers, for each lane, the number of the last
 * command whose changes have all succeeded. Changes with any other number than the next are not executed.
 *
 * The table forgets the lanes that were used least recently. That is always safe. The next command of a forgotten lane
 * is not executed, and the client sends its changes again under a new id (see ../client/ordered-changes.ts).
 */

import { type Answer, isLaneChange, type Operation, type SequenceMark, STATUS } from '../format/operations.ts';
import type { Head } from './snapshot/rows.ts';

export const MAX_LANES = 4096;

const OUT_OF_SEQUENCE: Answer = { status: STATUS.outOfSequence, value: 0 };

export class Lanes {
  /** The last sequence number of each lane. The lane that was used least recently comes first. */
  readonly #sequences = new Map<number, number>();

  /** Answers the operations of one command. Calls `execute` for each operation that is not out of sequence. */
  apply(operations: readonly Operation[], execute: (operation: Operation) => Answer): readonly Answer[] {
    if (!operations.some((operation) => 'mark' in operation)) return operations.map(execute);
    // For each log that has had a mark in this command: the mark's lane, or null if the mark is out of sequence.
    const laneOfLog = new Map<string, number | null>();
    return operations.map((operation) => {
      if (!isLaneChange(operation)) return execute(operation);
      const { log, mark } = operation;
      if (mark !== undefined) laneOfLog.set(log, this.#advance(mark) ? mark.lane : null);
      const lane = laneOfLog.get(log);
      if (lane === null) return OUT_OF_SEQUENCE;
      const answer = execute(operation);
      if (lane !== undefined && answer.status !== STATUS.done) this.#sequences.delete(lane);
      return answer;
    });
  }

  /** Records the mark if it begins or continues its lane. Otherwise returns false. */
  #advance({ lane, sequence }: SequenceMark): boolean {
    const sequences = this.#sequences;
    if (sequence !== 1 && sequences.get(lane) !== sequence - 1) return false;
    sequences.delete(lane);
    sequences.set(lane, sequence);
    if (sequences.size > MAX_LANES) sequences.delete(sequences.keys().next().value as number);
    return true;
  }

  /** The lanes as the head of a snapshot has them. */
  get head(): Head['lanes'] {
    return Array.from(this.#sequences, ([lane, sequence]) => ({ lane, sequence }));
  }

  restore(lanes: Head['lanes']): void {
    for (const { lane, sequence } of lanes) this.#sequences.set(lane, sequence);
  }
}
