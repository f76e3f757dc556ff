/**
 * A reader that keeps its position in the cluster would lose records if its log were trimmed past that position. So every
 * such reader *holds* the log: trims and retention drop only the records that all readers have passed. The readers are
 * consumer groups (groups.ts) and cursors. A delivery to another machine holds its source with a cursor.
 *
 * A cursor need not be stored in the log that it reads. A program that derives one log from another moves its cursor
 * together with each append, and so keeps it in the log that it writes. This file finds the cursors that hold a log,
 * wherever they are stored.
 */
import type { LogReader } from '../format/readers.ts';

/** The fields of a log that say what its cursors hold. */
export interface CursorOwner {
  readonly id: number;
  readonly name: string;
  readonly cursors: ReadonlyMap<string, number>;
  /** For each cursor that holds a log, the id of that log. Ids are never reused, so a hold ends with the held log. */
  readonly heldIds: ReadonlyMap<string, number>;
}

/** An index that is derived from the logs. It is not stored in snapshots. */
export class CursorHolds {
  /** For the id of a log, the other logs that have cursors into it, each with the number of these cursors. */
  readonly #owners = new Map<number, Map<CursorOwner, number>>();

  /** Notes that `owner` has one cursor more (1) or less (-1) that holds the log `heldId`. */
  count(owner: CursorOwner, heldId: number, change: 1 | -1): void {
    if (heldId === owner.id) return;
    const owners = this.#owners.get(heldId) ?? new Map<CursorOwner, number>();
    const count = (owners.get(owner) ?? 0) + change;
    if (count > 0) owners.set(owner, count);
    else owners.delete(owner);
    if (owners.size > 0) this.#owners.set(heldId, owners);
    else this.#owners.delete(heldId);
  }

  *readersOf(held: CursorOwner): Generator<LogReader, void> {
    for (const owner of [held, ...(this.#owners.get(held.id)?.keys() ?? [])])
      for (const [name, heldId] of owner.heldIds)
        if (heldId === held.id) yield { kind: 'cursor', name, log: owner.name, position: owner.cursors.get(name) ?? 0 };
  }
}

/** Orders readers by their position. The other fields break ties, so that all workers give the same answer. */
export function bySlowness(one: LogReader, other: LogReader): number {
  const keyOf = ({ kind, log, name }: LogReader): string => `${kind} ${log} ${name}`;
  return one.position - other.position || (keyOf(one) < keyOf(other) ? -1 : 1);
}
