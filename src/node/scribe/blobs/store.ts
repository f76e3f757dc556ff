/**
 * The blob store of a running scribe. Blobs are the large things that a scribe keeps beside its log. There are two
 * kinds: data blobs, which are named by a log index, and objects (snapshots and bundles of code), which are named by a
 * hash. A large snapshot is stored as chunks, which it shares with other snapshots (incoming-chunks.ts).
 * src/storage/blobs reads and writes the files. This folder decides what to store, fetch, serve and delete.
 *
 * A blob reaches the disk in one of three ways:
 * - A worker uploads it (service.ts).
 * - Its bytes arrive in the log as out-of-line values. They are not copied: the journal segments that hold them become
 *   "kept segments", which stay on disk after the log has dropped their entries (bulk-scanner.ts).
 * - The scribe finds it missing or damaged, and fetches it from another scribe (repair.ts).
 *
 * keeper.ts decides which blobs are accepted, and data-blob-retention.ts deletes the data blobs that are not needed.
 * The addon serves the reads of data blobs that succeed (native-reads.ts), and range-reads.ts serves all other reads.
 * read-token-keys.ts authorizes the reads of clients. This file connects the parts and reports their status. It also
 * compacts kept segments, once most of their content is no longer needed.
 */

import { FAILING_COMPACTION, FAILING_JOB, FAILING_REPAIR, NOTABLE_MILLIS } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { IncompleteObject, ScribeStatus } from '../../../net/status/status.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { ArchiveReport } from '../../../wire/blob-protocol.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Holds } from '../retention/holds.ts';
import type { Unarchived } from '../retention/plan.ts';
import { BulkScanner, type ScannerOptions } from './bulk-scanner.ts';
import { DataBlobRetention, type DataBlobRetentionOptions } from './data-blob-retention.ts';
import { BlobKeeper, type KeeperOptions } from './keeper.ts';
import { NativeReads, type ReadServer } from './native-reads.ts';
import { RangeReads } from './range-reads.ts';
import { ReadTokenKeys } from './read-token-keys.ts';
import { BlobRepair, type RepairOptions } from './repair.ts';

/** How often to look for segments to compact. The journal reports no event when the log stops needing a segment. */
const COMPACTION_MILLIS = 1000;
/** A status lists at most this many damaged objects, and as many missing objects. */
const MAX_LISTED = 16;

export interface BlobStoreOptions
  extends RepairOptions,
    Omit<DataBlobRetentionOptions, 'files' | 'checkMember'>,
    Omit<KeeperOptions, 'checkMember'>,
    Pick<ScannerOptions, 'entries' | 'isDurable' | 'refreshDurableTail'> {
  readonly holds: Holds;
  /** The read server of the disk; null if the addon serves none of this scribe's links. */
  readonly readServer: ReadServer | null;
  readonly archive: Unarchived & { hear(report: ArchiveReport): void };
  /** Called when a blob on this disk is first found to be damaged. */
  damaged(): void;
}

export class BlobStore {
  readonly options: BlobStoreOptions;
  readonly files: BlobFiles;
  /** The objects on this disk, with their labels (the metadata of each object). */
  readonly labels: ObjectStore;
  readonly keeper: BlobKeeper;
  readonly dataBlobs: DataBlobRetention;
  readonly scanner: BulkScanner;
  readonly reads: RangeReads;
  readonly nativeReads: NativeReads | null;
  readonly keys = new ReadTokenKeys(systemClock);
  readonly repair: BlobRepair;
  readonly #compaction: PeriodicTask;
  #compacting: Promise<void> = Promise.resolve();

  constructor(options: BlobStoreOptions) {
    const { labels, log, alarms } = options;
    const { files } = labels;
    const checkMember = (): void => {
      if (this.repair.rounds.signal.aborted) throw new ScriptoriumError('UNREACHABLE', 'this scribe is stopping');
      if (options.peers() === null)
        throw new ScriptoriumError('SNAPSHOT_REFUSED', 'this scribe is not a member of the cluster');
    };
    this.options = options;
    this.files = files;
    this.labels = labels;
    this.dataBlobs = new DataBlobRetention({ ...options, files, checkMember });
    this.keeper = new BlobKeeper({ ...options, checkMember }, this.dataBlobs);
    this.scanner = new BulkScanner({ ...options, files, wants: (id) => this.dataBlobs.wants(id) });
    this.reads = new RangeReads(files, this.scanner);
    this.nativeReads =
      options.readServer && new NativeReads(options.readServer, options.entries.sublog, files, this.keys, alarms);
    this.repair = new BlobRepair(this);
    this.#compaction = periodicJob(
      alarms,
      'the scribe cannot compact its segments',
      COMPACTION_MILLIS,
      () => (this.#compacting = this.#keepAndCompact()),
    );
    labels.onLeftOver = (cause) => {
      const key = 'the files of an old snapshot or bundle cannot be deleted, and stay until the scribe restarts';
      alarms.raise(FAILING_JOB, key, { key, cause, forMillis: NOTABLE_MILLIS });
    };
    files.onDamage = (id, why) => {
      log.error({ id, why }, 'a blob is damaged on this disk; a good copy is requested from the other scribes');
      options.damaged();
      this.missed();
    };
  }

  /** Starts a round of repair soon. Call this when other scribes may have a blob that this scribe lacks. */
  readonly missed = (): void => this.repair.rounds.soon();

  /** Scans new entries for blobs. Call this when the log may have grown, or more of it may be committed. */
  logChanged(): void {
    if (this.repair.rounds.signal.aborted) return;
    this.scanner.logChanged();
    this.nativeReads?.observe(this.options.entries.sizes.position);
  }

  status(): Pick<ScribeStatus, 'objects' | 'dataBlobs'> {
    const { files, labels, repair } = this;
    const { dataBlobs } = files;
    const lastError = this.options.alarms.list(FAILING_REPAIR)[0]?.detail ?? null;
    const damaged = labels.all
      .filter((object) => !labels.isWhole(object))
      .map(({ id, snapshot }) => incomplete(id, snapshot));
    const missing = repair.missingObjects.filter(({ id }) => labels.find(id) === undefined);
    for (const id of labels.unknown) damaged.push({ id, kind: 'snapshot', index: null });
    return {
      objects: {
        held: labels.all.length,
        bytes: [...labels.all.map(({ descriptor }) => descriptor), ...labels.chunks].reduce(
          (sum, { bytes }) => sum + bytes,
          0,
        ),
        damaged: damaged.slice(0, MAX_LISTED),
        missing: missing.slice(0, MAX_LISTED).map(({ id, verified }) => incomplete(id, verified?.snapshot ?? null)),
        repaired: repair.repaired.objects,
        lastError,
      },
      dataBlobs: {
        held: dataBlobs.length,
        bytes: dataBlobs.reduce((sum, { size }) => sum + size, 0),
        excessBytes: this.dataBlobs.excessBytes,
        spareBytes: this.dataBlobs.spareBytes,
        missing: repair.missingDataBlobs.filter((dataBlob) => repair.isShortOf(dataBlob)).length,
        damaged: dataBlobs.filter(({ id }) => files.find(id)!.isDamaged).length,
        repaired: repair.repaired.dataBlobs,
        isFull: this.dataBlobs.isFull,
        ...(this.nativeReads !== null && { nativeReads: this.nativeReads.stats }),
        lastError,
      },
    };
  }

  /** Stops repair, scrubbing and compaction, and refuses new blobs. Does not wait for work that is under way. */
  halt(): void {
    this.repair.stop();
    this.#compaction.stop();
    this.nativeReads?.halt();
  }

  /** Stops the store, and resolves when it has no file open. Close the scribe's links first. */
  async stop(): Promise<void> {
    this.halt();
    await Promise.allSettled([this.dataBlobs.stop(), this.#compacting, this.scanner.settled(), this.keeper.settled()]);
    await this.labels.settled();
    await this.files.close();
    this.nativeReads?.close();
  }

  /**
   * Runs two steps:
   * - `keep`: retries a failed `BulkScanner.keep()`, which saves where each out-of-line value lies in the journal.
   * - `compact`: compacts the kept segments.
   *
   * The second step runs even if the first fails, because either step may free the disk space that the other needs.
   */
  async #keepAndCompact(): Promise<void> {
    const { alarms } = this.options;
    const steps = { keep: () => this.scanner.keepIfDue(), compact: () => this.#compact() };
    for (const [verb, step] of Object.entries(steps))
      await alarms
        .attempt(FAILING_COMPACTION, `the scribe cannot ${verb} the segments that have out-of-line values`, step)
        .catch(() => {});
  }

  /**
   * Frees the kept segments whose content is mostly no longer needed. Each data blob that is still needed is copied
   * into a file of its own.
   */
  async #compact(): Promise<void> {
    const { files, repair } = this;
    for (;;) {
      await this.scanner.sweep();
      const victims = await this.keeper.nextToRewrite();
      if (victims.length === 0 || repair.rounds.signal.aborted) return;
      for (const id of victims) {
        const pieces = (bytes: number) => repair.rounds.throttled(files.pieces(id, bytes), () => this.dataBlobs.isFull);
        if (!(await this.keeper.rewrite(id, pieces))) return;
      }
    }
  }
}

const incomplete = (id: string, snapshot: Snapshot | null): IncompleteObject => ({
  id,
  kind: snapshot === null ? 'bundle' : 'snapshot',
  index: snapshot?.id.index ?? null,
});
