/** The most complete log of several stopped scribes. What one disk cannot read is taken from another disk. */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type LoggedConfiguration, ORIGIN } from '../../../core/types.ts';
import { decodeBatches } from '../../../wire/batch/batch.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';
import { idOfSnapshot } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type StoppedScribe, termAt } from './stopped-scribe.ts';

const READ_BYTES = 1024 * 1024;

/** A snapshot, and the directory of the scribe that has it. */
export interface SurvivingSnapshot {
  readonly directory: string;
  readonly snapshot: Snapshot;
}

export class SurvivingLog {
  readonly #best: StoppedScribe;
  readonly #others: readonly StoppedScribe[];

  constructor(best: StoppedScribe, others: readonly StoppedScribe[]) {
    this.#best = best;
    this.#others = others;
  }

  get tail(): EntryId {
    return this.#best.log.tail;
  }

  /** True if this committed entry is in the log, or was dropped from its start. */
  holds({ index, term }: EntryId): boolean {
    const { log } = this.#best;
    return index < log.logStart.index || termAt(log, index) === term;
  }

  /**
   * Finds the newest snapshot after which the log goes on, on one disk or pieced together. Reads it to see that it is whole. Returns null
   * if there is none, and throws CORRUPT if the log needs one, because its start was dropped.
   */
  async snapshot(): Promise<SurvivingSnapshot | null> {
    const { logStart } = this.#best.log;
    const all = [this.#best, ...this.#others];
    const candidates = [
      ...all.flatMap(({ directory, snapshots }) => snapshots.map((source) => ({ directory, source }))),
      ...all.flatMap((one) => one.snapshotsWith(all).map((source) => ({ directory: one.directory, source }))),
    ]
      .filter(({ source: { snapshot } }) => snapshot.id.index >= logStart.index && this.holds(snapshot.id))
      .toSorted((left, right) => right.source.snapshot.id.index - left.source.snapshot.id.index);
    for (const { directory, source } of candidates)
      if (await isReadable(source)) return { directory, snapshot: source.snapshot };
    if (logStart.index === 0) return null;
    throw new ScriptoriumError(
      'CORRUPT',
      `the log in ${this.#best.directory} begins after entry ${logStart.index}, and none of these disks can read a snapshot ` +
        'of what was before; name a directory that has one, or the others without this one',
    );
  }

  /** Returns a snapshot that `snapshot` has found. */
  source({ directory, snapshot }: SurvivingSnapshot): SnapshotSource | undefined {
    const all = [this.#best, ...this.#others];
    const sources = all.find((one) => one.directory === directory)?.snapshotsWith(all);
    return sources?.find((source) => idOfSnapshot(source.snapshot) === idOfSnapshot(snapshot));
  }

  /** Read consecutive whole batches, starting at entry `index`. Throws CORRUPT if no disk can read the first batch. */
  async read(index: number): Promise<Uint8Array> {
    try {
      return await this.#best.read(index, READ_BYTES);
    } catch (error) {
      if (!isCorrupt(error)) throw error;
      return await this.#readElsewhere(index, error);
    }
  }

  /** Returns the last entry up to which the log is readable after `start`. Reads all these entries to find it. */
  async readable(start: EntryId): Promise<EntryId> {
    const { tail } = this;
    let last = start;
    while (last.index < tail.index) {
      try {
        for (const { firstIndex, count, term } of decodeBatches(await this.read(last.index + 1)))
          last = { index: firstIndex + count - 1, term };
      } catch (error) {
        if (isCorrupt(error)) break;
        throw error;
      }
    }
    return last;
  }

  /**
   * Returns the newest configuration up to entry `through`, or null. It is in the log after the snapshot, where the entries
   * must be readable, or in the snapshot.
   */
  async configuration(through: EntryId, snapshot: Snapshot | null): Promise<LoggedConfiguration | null> {
    const { index: start } = snapshot?.id ?? ORIGIN;
    const index = this.#best.log.configurations.findLast((at) => at > start && at <= through.index);
    if (index === undefined) return snapshot?.configuration ?? null;
    const [batch] = decodeBatches(await this.read(index));
    if (batch?.configuration === undefined) return null;
    return { id: { index: batch.firstIndex, term: batch.term }, configuration: batch.configuration };
  }

  /** Read one batch from another scribe's disk. Read only one, because later batches there may differ from our log. */
  async #readElsewhere(index: number, cause: unknown): Promise<Uint8Array> {
    const term = termAt(this.#best.log, index);
    for (const scribe of this.#others) {
      // Use only a copy with the same term: entries with the same index and term are identical in every log.
      if (termAt(scribe.log, index) !== term || index <= scribe.log.logStart.index) continue;
      try {
        return await scribe.read(index, 1);
      } catch (error) {
        if (!isCorrupt(error)) throw error;
      }
    }
    throw new ScriptoriumError('CORRUPT', `none of these disks can read entry ${index}`, { cause });
  }
}

const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

async function isReadable({ blocks }: SnapshotSource): Promise<boolean> {
  try {
    for await (const _ of blocks());
    return true;
  } catch (error) {
    if (isCorrupt(error) || (isScriptoriumError(error) && error.code === 'BAD_SNAPSHOT')) return false;
    throw error;
  }
}
