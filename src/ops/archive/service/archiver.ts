/** A worker's part in the archive: while it leads, it names its own archive in a log that has none, and uploads to the log's. */
import { systemClock } from '../../../base/clock.ts';
import type { ArchiveSetting, Batch } from '../../../core/types.ts';
import type { ArchiveStatus } from '../../../net/status/archive-status.ts';
import type { RunningWorker } from '../../../node/worker/running-worker.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { keyState } from './open.ts';
import { SharedFolder } from './shared-folder.ts';
import { Uploader } from './uploader.ts';

const RETRY_MILLIS = 250;
/** A planned stop waits so long for the last segment. */
const FLUSH_MILLIS = 2000;

export class Archiver {
  readonly #worker: RunningWorker;
  readonly #takeSnapshot: () => Promise<Snapshot>;
  readonly #folder: SharedFolder;
  #uploader: Uploader | null = null;
  #isNaming = false;
  #refusal: string | null = null;
  #cancelRetry = (): void => {};

  constructor(worker: RunningWorker, takeSnapshot: () => Promise<Snapshot>) {
    this.#worker = worker;
    this.#takeSnapshot = takeSnapshot;
    this.#folder = new SharedFolder(worker);
    worker.driver.tally.watch = (batch) => this.#committed(batch);
  }

  get status(): ArchiveStatus | undefined {
    const { ownArchive } = this.#worker.options;
    const [setting, { wanted }] = [this.#setting, ownArchive];
    if (setting === undefined && wanted === null) return undefined;
    const progress = this.#uploader?.progress;
    return {
      setting: setting ?? null,
      wanted,
      key: setting === undefined ? 'none' : keyState(setting, ownArchive),
      ...(setting === undefined && this.#refusal !== null && { refusal: this.#refusal }),
      ...(progress && { progress: { ...progress, lastError: progress.lastError ?? this.#folder.error } }),
    };
  }

  /** Call this when the role or the configuration may have changed. */
  changed(): void {
    const { driver, signal } = this.#worker;
    const leads = driver.core.role === 'leader' && !signal.aborted;
    const setting = leads ? this.#setting : undefined;
    if (this.#uploader !== null && !isSameStore(this.#uploader.setting, setting)) {
      this.#uploader.stop();
      this.#uploader = null;
    }
    if (setting === undefined) {
      if (leads) void this.#name();
      return;
    }
    this.#uploader ??= new Uploader(this.#worker, setting, this.#takeSnapshot);
    this.#uploader.setting = setting;
  }

  /** Before a planned stop, after which there may be no other leader. It never takes long. */
  async flush(): Promise<void> {
    await this.#uploader?.flush(FLUSH_MILLIS);
  }

  /** Call this after the worker's signal was aborted. */
  stop(): void {
    this.#cancelRetry();
    this.#folder.stop();
    this.changed();
  }

  get #setting(): ArchiveSetting | undefined {
    return this.#worker.driver.core.configuration.configuration.archive;
  }

  #committed(batch: Batch): void {
    this.#uploader?.committed(batch);
    if (batch.kind === 'configuration' || batch.kind === 'noop') systemClock.afterThis(() => this.changed());
  }

  /** An archive that an operator has turned off stays off. */
  async #name(): Promise<void> {
    const { options, driver, signal } = this.#worker;
    const { wanted } = options.ownArchive;
    if (wanted === null || this.#isNaming || driver.core.configuration.configuration.hadArchive === true) return;
    this.#isNaming = true;
    this.#cancelRetry();
    try {
      await this.#worker.changeMembers({ kind: 'archive', archive: wanted });
      options.log.info({ url: wanted.url }, 'the cluster has an archive now');
    } catch (error) {
      this.#refusal = error instanceof Error ? error.message : String(error);
      if (!signal.aborted) this.#cancelRetry = systemClock.setTimer(RETRY_MILLIS, () => this.changed());
    } finally {
      this.#isNaming = false;
    }
  }
}

const isSameStore = (one: ArchiveSetting, other: ArchiveSetting | undefined): boolean =>
  one.url === other?.url && one.keyId === other.keyId;
