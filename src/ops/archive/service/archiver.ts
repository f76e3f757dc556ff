/**
 * The built-in service `archive`, which runs in every worker and is the entry point of this folder.
 *
 * The cluster's configuration in the log says which archive to use. If the cluster has never had an archive, the leader
 * takes the one that its own options name, and writes it into the configuration. On every worker, the service reads
 * cold data blobs from the archive for other services, and tests access to the store (access-check.ts).
 *
 * While the worker leads, the service runs an uploader (uploader.ts), which works as follows:
 * 1. It finds where the archive ends (end.ts), and takes the writer lock (writer-lock.ts).
 * 2. It collects committed batches (tail.ts), uploads the data blobs and bundles that they need (prerequisites.ts), and
 *    then uploads the batches. Snapshots are uploaded in the same way. Failed steps are retried (attempts.ts).
 * 3. In the background, it scrubs the archive (maintenance.ts), and moves data blobs between the scribes and the
 *    archive (tiering.ts).
 * status.ts turns all this into statistics, alarms and metrics. Clients' writes never wait for an upload.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { keepsStore } from '../../../core/membership.ts';
import type { ArchiveSetting, Batch } from '../../../core/types.ts';
import type { ServiceMetric, ServiceStatus } from '../../../net/status/services.ts';
import type {
  BuiltInContext,
  BuiltInService,
  BuiltInServiceFactory,
  ColdTier,
} from '../../../node/worker/built-in-service.ts';
import type { Archive } from '../archive.ts';
import { isFault } from '../reading.ts';
import { ArchiveAccessCheck } from './access-check.ts';
import { isGone } from './attempts.ts';
import { ArchiveMaintenance } from './maintenance.ts';
import { type ArchiveOptions, keyState, type OwnArchive, openArchive, readArchiveOptions } from './open.ts';
import { type ArchiveStatus, archiveMetrics, archiveStatus, updateArchiveAlarms } from './status.ts';
import { Uploader } from './uploader.ts';
import { isLockedBy } from './writer-lock.ts';

const RETRY_MILLIS = 250;
/**
 * The first leader needs some time to write the archive from its options into the cluster's configuration. So for this
 * long after a worker starts, the worker raises no alarm if the configuration has no archive yet.
 */
const CONFIGURING_MILLIS = 10_000;
/**
 * How long a planned stop waits for the last upload. This allows for a worker that has only just become the leader, and
 * must wait for the writer lock before it can upload.
 */
const FLUSH_MILLIS = 4000;
/**
 * A suspect is a data blob that this worker has found damaged or missing in the archive. The worker's status lists at
 * most `count` suspects. Each stays listed for `millis`, so that the leader has time to see it and try a repair.
 */
const SUSPECTS = { count: 32, millis: 15_000 };

/**
 * Returns the factory of the service. The file with the encryption key is read once, here, and not for each incarnation
 * of the worker. Rejects with BAD_OPTION.
 */
export async function archiverWith(options: ArchiveOptions): Promise<BuiltInServiceFactory> {
  const own = await readArchiveOptions(options);
  return (worker) => new Archiver(worker, own);
}

class Archiver implements BuiltInService {
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #accessCheck: ArchiveAccessCheck;
  readonly #startedAt = systemClock.now();
  /**
   * The shared `Archive` for reads of cold data blobs and for access checks. An uploader does not share it, because an
   * uploader cancels its requests by closing its `Archive`.
   */
  #opened: { readonly setting: ArchiveSetting; readonly archive: Archive } | null = null;
  #uploader: Uploader | null = null;
  #failedReads: readonly { readonly dataBlob: number; readonly at: number }[] = [];
  /** Runs in place of an uploader on a leader that may only read the archive. See `#bringDataBlobsBack`. */
  #bringingBack: { readonly maintenance: ArchiveMaintenance; readonly ending: AbortController } | null = null;
  #isConfiguring = false;
  /** Why the last attempt to write this worker's archive into the configuration failed, or null. */
  #refusal: string | null = null;
  #cancelRetry = (): void => {};

  constructor(worker: BuiltInContext, own: OwnArchive) {
    this.#worker = worker;
    // Only shard 0 takes an archive from a worker's options. The other shards follow its setting.
    this.#own = worker.shard === 0 ? own : { ...own, wanted: null };
    this.#accessCheck = new ArchiveAccessCheck(
      worker,
      this.#own,
      (setting) => this.#open(setting),
      () => (this.#uploader?.progress.index ?? 0) > 0,
    );
  }

  checkAlarms(): void {
    const { archive, hadArchive } = this.#worker.configuration();
    const awaitsConfiguration =
      archive === undefined && hadArchive !== true && systemClock.now() - this.#startedAt < CONFIGURING_MILLIS;
    updateArchiveAlarms(
      this.#worker.alarms,
      awaitsConfiguration ? undefined : this.#stats,
      this.#bringingBack?.maintenance.stats,
    );
  }

  status(): ServiceStatus | undefined {
    const stats = this.#stats;
    return stats && archiveStatus(stats);
  }

  get #stats(): ArchiveStatus | undefined {
    const { archive: setting } = this.#worker.configuration();
    const { wanted } = this.#own;
    if (setting === undefined && wanted === null) return undefined;
    const progress = this.#uploader?.progress;
    return {
      setting: setting ?? null,
      wanted,
      ...(this.#own.isReadOnly && { isReadOnly: true }),
      key: setting === undefined ? 'none' : keyState(setting, this.#own),
      ...(setting === undefined && this.#refusal !== null && { refusal: this.#refusal }),
      ...(progress ? { progress } : { isReachable: this.#accessCheck.isVerified }),
      suspects: this.#suspects,
    };
  }

  metrics(): readonly ServiceMetric[] {
    return archiveMetrics(this.#uploader?.progress);
  }

  changed(): void {
    const { configuration, isLeader, signal } = this.#worker;
    const leads = isLeader() && !signal.aborted;
    this.#closeIfStale();
    this.#accessCheck.changed();
    if (this.#uploader !== null && !(leads && keepsStore(configuration(), this.#uploader.setting))) {
      this.#uploader.stop();
      this.#uploader = null;
    }
    if (this.#own.isReadOnly) this.#bringDataBlobsBack(leads && configuration().coldThrough !== undefined);
    if (!leads || this.#own.isReadOnly) return;
    const { archive: setting } = configuration();
    if (setting === undefined) void this.#configureArchive();
    else if (this.#uploader === null)
      this.#uploader = new Uploader(this.#worker, setting, this.#own, {
        mayEvict: () => this.#accessCheck.check(configuration().archive ?? setting),
        suspects: () => this.#suspects,
      });
    else this.#uploader.setting = setting;
  }

  batchCommitted(batch: Batch): void {
    this.#uploader?.committed(batch);
    // A leader cannot add the archive to the configuration until its first no-op and any earlier configuration change
    // are committed. So try again whenever a batch of either kind commits.
    if (batch.kind === 'configuration' || batch.kind === 'noop') systemClock.afterThis(() => this.changed());
  }

  coldTier(): ColdTier | null {
    const { archive: setting, coldThrough = 0 } = this.#worker.configuration();
    if (setting === undefined) return null;
    const maintenance = this.#uploader?.maintenance;
    return {
      url: setting.url,
      through: coldThrough,
      verify: maintenance ? (ids) => maintenance.verify(ids) : undefined,
      read: async (id, offset, length) => {
        try {
          const archive = this.#open(setting);
          const bytes = await archive.readDataBlob(id, offset, length);
          // If this cluster has been cloned, the other copy may have archived different content under the same id. The
          // bytes are known to be ours if the data blob is cold, or if our leader holds the writer lock.
          if (id <= coldThrough || (await isLockedBy(archive, this.#worker.leaderIncarnation()))) return bytes;
          throw new ScriptoriumError(
            'STORE_FAILED',
            "the leader does not hold the archive's writer lock, so the data blob may belong to a copy of the cluster",
          );
        } catch (error) {
          if (isFault(error)) this.#suspect(id);
          if (isGone(error)) return null;
          throw error;
        }
      },
    };
  }

  /** Uploads the rest of the log before a planned stop, because there may be no later leader to upload it. */
  async flush(): Promise<void> {
    await this.#uploader?.flush(FLUSH_MILLIS);
  }

  stop(): void {
    this.#cancelRetry();
    this.#accessCheck.stop();
    this.changed();
  }

  /**
   * Starts or stops copying cold data blobs from the archive back to the scribes, on a leader with `readOnly` set. That
   * option is for a cluster that was cloned from another cluster's disks. Such a clone still refers to the original's
   * archive, and can stop using that archive only when its own scribes have all data blobs.
   */
  #bringDataBlobsBack(isWanted: boolean): void {
    const worker = this.#worker;
    const { archive: setting } = this.#worker.configuration();
    if (!isWanted || setting === undefined || keyState(setting, this.#own) === 'missing') {
      this.#bringingBack?.ending.abort(new ScriptoriumError('CLOSED', 'the worker has stopped fetching data blobs'));
      this.#bringingBack = null;
    } else if (this.#bringingBack === null) {
      const ending = new AbortController();
      const { signal } = ending;
      const maintenance = new ArchiveMaintenance({
        worker,
        setting,
        signal,
        archive: this.#open(setting),
        scribes: worker.openHistory(signal),
        archivedIndex: () => 0,
        snapshotIndex: () => 0,
        suspects: () => this.#suspects,
        holdsWriterLock: async () => false,
        mayEvict: async () => false,
      });
      this.#bringingBack = { maintenance, ending };
    }
  }

  get #suspects(): readonly number[] {
    return this.#failedReads
      .filter(({ at }) => systemClock.now() - at < SUSPECTS.millis)
      .map(({ dataBlob }) => dataBlob);
  }

  #suspect(dataBlob: number): void {
    const others = this.#failedReads.filter((read) => read.dataBlob !== dataBlob);
    this.#failedReads = [...others, { dataBlob, at: systemClock.now() }].slice(-SUSPECTS.count);
  }

  /** Returns the shared `Archive`. Throws CHANGE_REFUSED if the cluster no longer uses the store in `setting`. */
  #open(setting: ArchiveSetting): Archive {
    const { configuration, signal } = this.#worker;
    signal.throwIfAborted();
    if (!keepsStore(configuration(), setting))
      throw new ScriptoriumError('CHANGE_REFUSED', 'the cluster now uses a different archive');
    this.#closeIfStale();
    this.#opened ??= { setting, archive: openArchive(setting, this.#worker, this.#own) };
    return this.#opened.archive;
  }

  #closeIfStale(): void {
    const { configuration, signal } = this.#worker;
    if (this.#opened === null || (!signal.aborted && keepsStore(configuration(), this.#opened.setting))) return;
    this.#opened.archive.close();
    this.#opened = null;
  }

  /**
   * Writes the archive from this worker's options into the configuration. Does nothing if the cluster has had an
   * archive before, so an archive that an operator has turned off stays off.
   */
  async #configureArchive(): Promise<void> {
    const { configuration, changeConfiguration, logger, signal } = this.#worker;
    const { wanted } = this.#own;
    if (wanted === null || this.#isConfiguring || configuration().hadArchive === true) return;
    this.#isConfiguring = true;
    this.#cancelRetry();
    try {
      await changeConfiguration({ kind: 'archive', archive: wanted });
      logger.info({ url: wanted.url }, "added the archive to the cluster's configuration");
    } catch (error) {
      this.#refusal = error instanceof Error ? error.message : String(error);
      if (!signal.aborted) this.#cancelRetry = systemClock.setTimer(RETRY_MILLIS, () => this.changed());
    } finally {
      this.#isConfiguring = false;
    }
  }
}
