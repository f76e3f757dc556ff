/**
 * The service `archive`. While its worker leads, it names that worker's archive in a log that has none, and uploads to the
 * log's. On every worker it reads cold packs for other services.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask, warnIn } from '../../../base/periodic-task.ts';
import { keepsStore } from '../../../core/membership.ts';
import type { ArchiveSetting, Batch } from '../../../core/types.ts';
import type { ServiceMetric, ServiceStatus } from '../../../net/status/services.ts';
import type { ColdTier, Service, ServiceFactory, WorkerContext } from '../../../node/worker/service.ts';
import type { Archive } from '../archive.ts';
import { markKey } from '../format/names.ts';
import { isGone } from './attempts.ts';
import { type ArchiveOptions, keyState, type OwnArchive, openArchive, readArchiveOptions } from './open.ts';
import { type ArchiveProgress, archiveMetrics, archiveStatus } from './status.ts';
import { Uploader } from './uploader.ts';

const RETRY_MILLIS = 250;
/** A planned stop waits so long for the last segment, before which a new leader may have to wait for the claim. */
const FLUSH_MILLIS = 4000;

/** Reads the key once, for all incarnations of a worker. Rejects with BAD_OPTION. */
export async function archiverWith(options: ArchiveOptions): Promise<ServiceFactory> {
  const own = await readArchiveOptions(options);
  return (worker) => new Archiver(worker, own);
}

class Archiver implements Service {
  readonly #worker: WorkerContext;
  readonly #own: OwnArchive;
  readonly #folder: SharedFolder;
  /** For cold packs and marks. An uploader opens its own, since it ends its requests by closing it. */
  #opened: { readonly setting: ArchiveSetting; readonly archive: Archive } | null = null;
  #uploader: Uploader | null = null;
  #isNaming = false;
  #refusal: string | null = null;
  #cancelRetry = (): void => {};

  constructor(worker: WorkerContext, own: OwnArchive) {
    this.#worker = worker;
    this.#own = own;
    this.#folder = new SharedFolder(worker, (setting) => this.#open(setting));
  }

  status(): ServiceStatus | undefined {
    const { archive: setting } = this.#worker.configuration();
    const { wanted } = this.#own;
    if (setting === undefined && wanted === null) return undefined;
    const progress = this.#progress;
    return archiveStatus({
      setting: setting ?? null,
      wanted,
      ...(this.#own.isReadOnly && { isReadOnly: true }),
      key: setting === undefined ? 'none' : keyState(setting, this.#own),
      ...(setting === undefined && this.#refusal !== null && { refusal: this.#refusal }),
      ...(progress && { progress }),
    });
  }

  metrics(): readonly ServiceMetric[] {
    return archiveMetrics(this.#progress);
  }

  changed(): void {
    const { configuration, isLeader, signal } = this.#worker;
    const leads = isLeader() && !signal.aborted;
    this.#closeIfStale();
    if (this.#uploader !== null && !(leads && keepsStore(configuration(), this.#uploader.setting))) {
      this.#uploader.stop();
      this.#uploader = null;
    }
    if (!leads || this.#own.isReadOnly) return;
    const { archive: setting } = configuration();
    if (setting === undefined) void this.#name();
    else if (this.#uploader === null) this.#uploader = new Uploader(this.#worker, setting, this.#own);
    else this.#uploader.setting = setting;
  }

  committed(batch: Batch): void {
    this.#uploader?.committed(batch);
    // A leader may change the configuration only once these are committed, so naming the archive is tried again at once.
    if (batch.kind === 'configuration' || batch.kind === 'noop') systemClock.afterThis(() => this.changed());
  }

  coldTier(): ColdTier | null {
    const { archive: setting, coldThrough = 0 } = this.#worker.configuration();
    if (setting === undefined) return null;
    return {
      url: setting.url,
      through: coldThrough,
      read: async (id, offset, length) =>
        await this.#open(setting)
          .readPack(id, offset, length)
          .catch((error: unknown) => (isGone(error) ? null : Promise.reject(error))),
      evict: async (through) => {
        // The only copy of acknowledged records must not be on this host's own disk.
        const why = await this.#folder.whyNotShared(setting);
        if (why !== null) throw new ScriptoriumError('STORE_FAILED', why);
        await this.#worker.markCold(setting, through);
      },
    };
  }

  /** After a planned stop there may be no other leader. */
  async flush(): Promise<void> {
    await this.#uploader?.flush(FLUSH_MILLIS);
  }

  stop(): void {
    this.#cancelRetry();
    this.#folder.stop();
    this.changed();
  }

  get #progress(): ArchiveProgress | undefined {
    const progress = this.#uploader?.progress;
    return progress && { ...progress, lastError: progress.lastError ?? this.#folder.error };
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

const MARK_MILLIS = 2000;
/** A worker that has just started, or has just led, needs a moment for its mark. */
const GRACE_POLLS = 3;

const isFolder = ({ url }: ArchiveSetting): boolean => url.startsWith('/');

/**
 * A path may name another folder on each host, and then each leader fills an archive of its own. So every worker that follows
 * leaves a mark in its folder, and the leader looks for the marks in its own.
 */
class SharedFolder {
  readonly #worker: WorkerContext;
  readonly #open: (setting: ArchiveSetting) => Archive;
  readonly #task: PeriodicTask;
  #why: string | null = null;
  #polls = 0;

  constructor(worker: WorkerContext, open: (setting: ArchiveSetting) => Archive) {
    this.#worker = worker;
    this.#open = open;
    this.#task = new PeriodicTask(MARK_MILLIS, () => this.#poll(), warnIn(worker.logger));
  }

  /** At the leader: why the folder is not shared, if that has lasted. */
  get error(): string | null {
    return this.#polls >= GRACE_POLLS ? this.#why : null;
  }

  /** Why the folder may not be the same for all workers that answer the leader; null if it is, or if the archive is a bucket. */
  async whyNotShared(setting: ArchiveSetting): Promise<string | null> {
    if (!isFolder(setting)) return null;
    const { followers, signal } = this.#worker;
    const archive = this.#open(setting);
    const apart: string[] = [];
    for (const { status } of await followers())
      if (!(await archive.has(markKey(status.incarnation), signal))) apart.push(status.workerId);
    if (apart.length === 0) return null;
    const names = apart.join(', ');
    return `${setting.url} is another folder for ${names}, or closed to them; mount one share on all workers, or use s3://`;
  }

  stop(): void {
    this.#task.stop();
  }

  async #poll(): Promise<void> {
    // A store that fails is the uploader's to report, and a mark that cannot be put is missed by the leader.
    this.#why = await this.#markOrCheck().catch(() => null);
    this.#polls = this.#why === null ? 0 : this.#polls + 1;
  }

  async #markOrCheck(): Promise<string | null> {
    const { configuration, isLeader, incarnation, signal } = this.#worker;
    const { archive: setting } = configuration();
    if (setting === undefined || !isFolder(setting)) return null;
    if (isLeader()) return await this.whyNotShared(setting);
    const archive = this.#open(setting);
    if (!(await archive.has(markKey(incarnation), signal))) await archive.putMark(incarnation, signal);
    return null;
  }
}
