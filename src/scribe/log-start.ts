/** Takes snapshots from workers, and then drops the log entries that a snapshot on the same disk covers. */
import { statfsSync } from 'node:fs';
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import type { Journal } from '../storage/journal.ts';
import { CLUSTER_GROUP } from '../storage/journal-types.ts';
import type { SnapshotStore } from '../storage/snapshot-store.ts';
import type { Snapshot } from '../wire/snapshot.ts';
import type { ScribeDriver } from './driver.ts';
import type { ScribeMetrics } from './metrics.ts';

/** A snapshot leaves room for this many segment files of the log. */
const RESERVED_SEGMENTS = 2;

export class LogStart {
  readonly #metrics: ScribeMetrics;
  readonly #journal: Journal;
  readonly #store: SnapshotStore;
  readonly #driver: ScribeDriver;

  /** Where the log should start, if that could not be done at once; else 0. */
  #wanted = 0;

  constructor(journal: Journal, store: SnapshotStore, driver: ScribeDriver, metrics: ScribeMetrics) {
    this.#metrics = metrics;
    this.#journal = journal;
    this.#store = store;
    this.#driver = driver;
  }

  get newest(): Snapshot | null {
    return this.#store.newest;
  }

  read(index: number, block: number): Promise<Uint8Array> {
    return this.#store.read(index, block);
  }

  /**
   * Writes a block like `SnapshotStore.write`. Refuses it on a disk that is no member's, which must store nothing, and with
   * NO_SPACE if a snapshot as large as the last one would leave too little room for the log.
   */
  async write(upload: string, block: number, bytes: Uint8Array): Promise<void> {
    if (!this.#driver.core.mayStore) throw refused('this disk belongs to no member of the cluster');
    if (block === 0) this.#checkSpace(); // not asynchronous: the next blocks may already be here
    await this.#store.write(upload, block, bytes);
  }

  /** Ends an upload like `SnapshotStore.complete`, and drops what the snapshot covers. */
  async complete(upload: string, snapshot: Snapshot): Promise<void> {
    if (!this.#driver.core.takes(snapshot)) {
      this.#store.discardUnfinished();
      throw refused('it contradicts the log of this scribe');
    }
    try {
      await this.#store.complete(upload, snapshot);
    } catch (error) {
      // It may still become durable, for example when the disk has room again.
      if (isScriptoriumError(error) && error.outcome === 'unknown') this.#wanted = snapshot.id.index;
      throw error;
    }
    this.#metrics.history.note('snapshot', { detail: `up to entry ${snapshot.id.index}` });
    this.moveUp();
  }

  /** Call this when journal records have become durable. */
  durable(): void {
    if (this.#wanted > 0 && (this.#store.newest?.id.index ?? 0) > this.#logStart) this.moveUp();
  }

  /** Drops the entries that the newest snapshot covers, then older snapshots. Call this once when the scribe starts. */
  moveUp(): void {
    const { newest } = this.#store;
    if (newest === null) return;
    this.#driver.step({ kind: 'snapshot', snapshot: newest });
    if (this.#logStart !== newest.id.index) {
      if (this.#driver.core.takes(newest)) this.#wanted = newest.id.index;
      return;
    }
    if (this.#logStart >= this.#wanted) this.#wanted = 0;
    try {
      this.#store.keepOnly(newest.id.index);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error; // the next snapshot, or the next start, drops the old ones
    }
  }

  get #logStart(): number {
    return this.#journal.group(CLUSTER_GROUP).logStart.index;
  }

  #checkSpace(): void {
    this.#store.discardUnfinished();
    const { bavail, bsize } = statfsSync(this.#metrics.directory);
    const needed = (this.#store.newest?.bytes ?? 0) + RESERVED_SEGMENTS * this.#journal.stats().segmentBytes;
    if (bavail * bsize >= needed) return;
    throw new ScriptoriumError('NO_SPACE', `a snapshot needs ${needed} free bytes, and the disk has ${bavail * bsize}`);
  }
}

const refused = (why: string): ScriptoriumError => new ScriptoriumError('SNAPSHOT_REFUSED', why);
