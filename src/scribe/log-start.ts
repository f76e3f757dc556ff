/** Drops the log entries that a proven snapshot on the same disk covers. */
import type { Journal } from '../storage/journal.ts';
import { CLUSTER_GROUP } from '../storage/journal-types.ts';
import type { ObjectStore } from '../storage/objects/object-store.ts';
import type { ScribeDriver } from './driver.ts';

export class LogStart {
  readonly #journal: Journal;
  readonly #store: ObjectStore;
  readonly #driver: ScribeDriver;
  /** True if the log should start later, and that could not be done at once. */
  #isPending = false;

  constructor(journal: Journal, store: ObjectStore, driver: ScribeDriver) {
    this.#journal = journal;
    this.#store = store;
    this.#driver = driver;
  }

  /** The journal refuses what it has no room for. */
  checkSpace(_bytes: number): void {}

  /** Call this when journal records have become durable. */
  durable(): void {
    if (this.#isPending) this.moveUp();
  }

  /** Drops the entries that the newest snapshot covers, then the other snapshots. Call this when they have changed. */
  moveUp(): void {
    const newest = this.#store.snapshots.at(-1);
    if (newest === undefined) return;
    const { snapshot } = newest;
    this.#driver.step({ kind: 'snapshot', snapshot });
    const hasMoved = this.#journal.group(CLUSTER_GROUP).logStart.index === snapshot.id.index;
    this.#isPending = !hasMoved && this.#driver.core.takes(snapshot);
    if (!hasMoved) return;
    for (const other of this.#store.proven)
      if (other.id !== newest.id && other.snapshot.id.index <= snapshot.id.index) this.#store.drop(other.id);
  }
}
