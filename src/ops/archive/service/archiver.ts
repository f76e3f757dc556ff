/**
 * The service `archive`. While its worker leads, it names that worker's archive in a log that has none, and uploads to the
 * log's. On every worker it reads cold data blobs for other services.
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
/** A new cluster has no archive until its first leader has named one. For so long after a start, that raises no alarm. */
const NAMING_MILLIS = 10_000;
/** A planned stop waits so long for the last segment, before which a new leader may have to wait for the writer lock. */
const FLUSH_MILLIS = 4000;
/** The status names so many data blobs that reads have failed on, each for long enough that the leader sees it. */
const SUSPECTS = { count: 32, millis: 15_000 };

/** Reads the key once, for all incarnations of a worker. Rejects with BAD_OPTION. */
export async function archiverWith(options: ArchiveOptions): Promise<BuiltInServiceFactory> {
  const own = await readArchiveOptions(options);
  return (worker) => new Archiver(worker, own);
}

class Archiver implements BuiltInService {
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #accessCheck: ArchiveAccessCheck;
  readonly #startedAt = systemClock.now();
  /** For cold data blobs and marks. An uploader opens its own, since it ends its requests by closing it. */
  #opened: { readonly setting: ArchiveSetting; readonly archive: Archive } | null = null;
  #uploader: Uploader | null = null;
  #failedReads: readonly { readonly dataBlob: number; readonly at: number }[] = [];
  #bringingBack: { readonly maintenance: ArchiveMaintenance; readonly ending: AbortController } | null = null;
  #isNaming = false;
  #refusal: string | null = null;
  #cancelRetry = (): void => {};

  constructor(worker: BuiltInContext, own: OwnArchive) {
    this.#worker = worker;
    this.#own = own;
    this.#accessCheck = new ArchiveAccessCheck(worker, own, (setting) => this.#open(setting));
  }

  checkAlarms(): void {
    const { archive, hadArchive } = this.#worker.configuration();
    const awaitsName =
      archive === undefined && hadArchive !== true && systemClock.now() - this.#startedAt < NAMING_MILLIS;
    updateArchiveAlarms(
      this.#worker.alarms,
      awaitsName ? undefined : this.#stats,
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
    if (setting === undefined) void this.#name();
    else if (this.#uploader === null)
      this.#uploader = new Uploader(this.#worker, setting, this.#own, {
        mayEvict: () => this.#accessCheck.check(setting),
        suspects: () => this.#suspects,
      });
    else this.#uploader.setting = setting;
  }

  batchCommitted(batch: Batch): void {
    this.#uploader?.committed(batch);
    // A leader may change the configuration only once these are committed, so naming the archive is tried again at once.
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
          if (id <= coldThrough || (await isLockedBy(archive, this.#worker.leaderIncarnation()))) return bytes;
          throw new ScriptoriumError(
            'STORE_FAILED',
            'the leader does not write there, so the data blob may be of another history',
          );
        } catch (error) {
          if (isFault(error)) this.#suspect(id);
          if (isGone(error)) return null;
          throw error;
        }
      },
    };
  }

  /** After a planned stop there may be no other leader. */
  async flush(): Promise<void> {
    await this.#uploader?.flush(FLUSH_MILLIS);
  }

  stop(): void {
    this.#cancelRetry();
    this.#accessCheck.stop();
    this.changed();
  }

  /** A copy of a cluster has no uploader, but needs its cold data blobs back before it can leave the original's archive. */
  #bringDataBlobsBack(isWanted: boolean): void {
    const worker = this.#worker;
    const { archive: setting } = this.#worker.configuration();
    if (!isWanted || setting === undefined || keyState(setting, this.#own) === 'missing') {
      this.#bringingBack?.ending.abort(new ScriptoriumError('CLOSED', 'this worker brings no more data blobs back'));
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
    const others = this.#failedReads.filter((one) => one.dataBlob !== dataBlob);
    this.#failedReads = [...others, { dataBlob, at: systemClock.now() }].slice(-SUSPECTS.count);
  }

  /** Throws CHANGE_REFUSED if the log names another archive by now, whose objects say nothing about this one. */
  #open(setting: ArchiveSetting): Archive {
    const { clusterId, configuration, signal } = this.#worker;
    signal.throwIfAborted();
    if (!keepsStore(configuration(), setting))
      throw new ScriptoriumError('CHANGE_REFUSED', 'the cluster has another archive now');
    this.#closeIfStale();
    this.#opened ??= { setting, archive: openArchive(setting, clusterId, this.#own) };
    return this.#opened.archive;
  }

  #closeIfStale(): void {
    const { configuration, signal } = this.#worker;
    if (this.#opened === null || (!signal.aborted && keepsStore(configuration(), this.#opened.setting))) return;
    this.#opened.archive.close();
    this.#opened = null;
  }

  /** An archive that an operator has turned off stays off. */
  async #name(): Promise<void> {
    const { configuration, changeConfiguration, logger, signal } = this.#worker;
    const { wanted } = this.#own;
    if (wanted === null || this.#isNaming || configuration().hadArchive === true) return;
    this.#isNaming = true;
    this.#cancelRetry();
    try {
      await changeConfiguration({ kind: 'archive', archive: wanted });
      logger.info({ url: wanted.url }, 'the cluster has an archive now');
    } catch (error) {
      this.#refusal = error instanceof Error ? error.message : String(error);
      if (!signal.aborted) this.#cancelRetry = systemClock.setTimer(RETRY_MILLIS, () => this.changed());
    } finally {
      this.#isNaming = false;
    }
  }
}
