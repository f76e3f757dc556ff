/**
 * A reader that keeps its position in the cluster would lose records if its log were trimmed past that position. So every
 * such reader *holds* the log: trims and retention drop only the records that all readers have passed. The readers are
 * consumer groups (groups.ts) and cursors. A delivery to another machine holds the sender's log with a cursor. (The hold
 * of a restored cluster, `LogTable.isHeld`, is something else: it suspends all expiry.)
 *
 * A cursor need not be stored in the log that it reads, its *source*. A program that derives one log from another moves
 * its cursor together with each append, and so keeps it in the log that it writes. A cursor's source is known once it
 * was moved with `basedOn`, or by an append, whose cursor has the name of its source. Any other cursor holds both logs
 * that it may mean: its own, and the one with its name. Holding too much loses nothing.
 */
import type { LogReader } from '../format/readers.ts';

/** The fields of a log that say what its cursors hold. */
export interface CursorOwner {
  readonly cursors: ReadonlyMap<string, number>;
  /** The name of the source of each cursor whose source is known. */
  readonly sources: ReadonlyMap<string, string>;
}

/** Finds the cursors that hold a log, wherever they are stored. It is derived from the logs, and not in snapshots. */
export class CursorIndex {
  readonly #ownerNamed: (name: string) => CursorOwner;
  /** For the name of a log, the cursors of other logs that hold it. Each is its log's name, a space, and its own name. */
  readonly #elsewhere = new Map<string, Set<string>>();

  constructor(ownerNamed: (name: string) => CursorOwner) {
    this.#ownerNamed = ownerNamed;
  }

  /** `source` is undefined if the source of the cursor is not known. */
  add(log: string, cursor: string, source: string | undefined): void {
    const held = source ?? cursor;
    if (held !== log)
      this.#elsewhere.set(held, (this.#elsewhere.get(held) ?? new Set<string>()).add(`${log} ${cursor}`));
  }

  remove(log: string, cursor: string, source: string | undefined): void {
    const cursors = this.#elsewhere.get(source ?? cursor);
    cursors?.delete(`${log} ${cursor}`);
    if (cursors?.size === 0) this.#elsewhere.delete(source ?? cursor);
  }

  *readersOf(held: string): Generator<LogReader, void> {
    const { cursors, sources } = this.#ownerNamed(held);
    for (const [name, position] of cursors)
      if ((sources.get(name) ?? held) === held) yield { kind: 'cursor', name, log: held, position };
    for (const key of this.#elsewhere.get(held) ?? []) {
      const [log, name] = key.split(' ') as [string, string];
      yield { kind: 'cursor', name, log, position: this.#ownerNamed(log).cursors.get(name) ?? 0 };
    }
  }
}

/** Orders readers by their position. The other fields break ties, so that all workers give the same answer. */
export function bySlowness(one: LogReader, other: LogReader): number {
  const keyOf = ({ kind, log, name }: LogReader): string => `${kind} ${log} ${name}`;
  return one.position - other.position || (keyOf(one) < keyOf(other) ? -1 : 1);
}
