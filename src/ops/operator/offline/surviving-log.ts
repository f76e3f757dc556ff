/**
 * Reads the log of one stopped scribe for `unsafe-recover`, which rebuilds a cluster that has permanently lost its
 * quorum. If an entry or a snapshot is damaged on this scribe's disk, it is read from another surviving scribe's disk.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import type { Batch, Configuration, EntryId } from '../../../core/types.ts';
import { decodeBatches } from '../../../wire/batch/batch.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';
import { type StoppedScribe, termAt } from './stopped-scribe.ts';

const READ_BYTES = 1024 * 1024;

/** A snapshot and its source. `directory` is the directory of a scribe, or the URL of the archive. */
export interface SurvivingSnapshot extends SnapshotSource {
  readonly directory: string;
}

export class SurvivingLog {
  readonly scribe: StoppedScribe;
  readonly #others: readonly StoppedScribe[];

  constructor(scribe: StoppedScribe, others: readonly StoppedScribe[]) {
    this.scribe = scribe;
    this.#others = others;
  }

  get tail(): EntryId {
    return this.scribe.log.tail;
  }

  /** The newest entry that this scribe knows to be committed. Entries dropped from the log's start are committed. */
  get commit(): EntryId {
    const { commitHint, logStart } = this.scribe.log;
    return commitHint.index < logStart.index ? logStart : commitHint;
  }

  /** Returns whether the log has this entry, or starts directly after it. */
  has({ index, term }: EntryId): boolean {
    return termAt(this.scribe.log, index) === term;
  }

  /**
   * Like `has`, but also returns true if the index was already dropped from the start of the log. The term of a dropped
   * entry cannot be compared, so `id` must be an entry that is known to be committed.
   */
  holds(id: EntryId): boolean {
    return id.index < this.scribe.log.logStart.index || this.has(id);
  }

  /**
   * Returns the newest readable snapshot that this log continues from, or null if there is none. The snapshot may come
   * from any disk, or be pieced together from several disks. Each candidate is read in full to check for damage.
   */
  async snapshot(): Promise<SurvivingSnapshot | null> {
    const { logStart } = this.scribe.log;
    const all = [this.scribe, ...this.#others];
    const candidates = [
      ...all.flatMap(({ directory, snapshots }) => snapshots.map((source) => ({ directory, source }))),
      ...all.flatMap((scribe) => scribe.snapshotsWith(all).map((source) => ({ directory: scribe.directory, source }))),
    ]
      .filter(({ source: { snapshot } }) => snapshot.id.index >= logStart.index && this.holds(snapshot.id))
      .toSorted((left, right) => right.source.snapshot.id.index - left.source.snapshot.id.index);
    for (const { directory, source } of candidates) if (await isReadable(source)) return { directory, ...source };
    return null;
  }

  /**
   * Returns consecutive batches from entry `index` on. Returns an empty array if the entry is not in the log, or is
   * damaged on every disk.
   */
  async read(index: number, maxBytes = READ_BYTES): Promise<readonly Batch[]> {
    const term = termAt(this.scribe.log, index);
    if (term === undefined) return [];
    for (const scribe of [this.scribe, ...this.#others]) {
      // Another scribe's entry is identical to this scribe's if it has the same index and term. The entries after it
      // may differ, so only one batch is read from another scribe's disk.
      if (termAt(scribe.log, index) !== term || index <= scribe.log.logStart.index) continue;
      try {
        return decodeBatches(await scribe.read(index, scribe === this.scribe ? maxBytes : 1));
      } catch (error) {
        if (!isCorrupt(error)) throw error;
      }
    }
    return [];
  }

  /** Returns the newest readable configuration in the log, or else the configuration of the newest snapshot. */
  async configuration(): Promise<Configuration | undefined> {
    for (const index of this.scribe.log.configurations.toReversed()) {
      const [batch] = await this.read(index, 1);
      if (batch !== undefined) return batch.configuration;
    }
    return this.scribe.snapshotsWith(this.#others)[0]?.snapshot.configuration.configuration;
  }
}

const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

async function isReadable({ blocks }: SnapshotSource): Promise<boolean> {
  try {
    for await (const _ of blocks());
    return true;
  } catch (error) {
    if (isScriptoriumError(error) && ['CORRUPT', 'BAD_SNAPSHOT', 'RANGE_GONE'].includes(error.code)) return false;
    throw error;
  }
}
