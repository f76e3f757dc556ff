/**
 * A path may name another folder on each host, and then each leader fills an archive of its own. So every worker that follows
 * leaves a mark in its folder, and the leader looks for the marks in its own.
 */

import { PeriodicTask, warnIn } from '../../../base/periodic-task.ts';
import { keepsStore } from '../../../core/membership.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { RunningWorker } from '../../../node/worker/running-worker.ts';
import type { Archive } from '../archive.ts';
import { markKey } from '../format/names.ts';
import { openArchive } from './open.ts';

const POLL_MILLIS = 2000;
/** A worker that has just started, or has just led, needs a moment for its mark. */
const GRACE_POLLS = 3;

const isFolder = ({ url }: ArchiveSetting): boolean => url.startsWith('/');

/** Why the folder may not be the same for all workers that answer the leader; null if it is, or if the archive is a bucket. */
export async function whyNotShared(
  { peers, followers, signal }: RunningWorker,
  setting: ArchiveSetting,
  archive: Archive,
): Promise<string | null> {
  if (!isFolder(setting)) return null;
  const apart: WorkerStatus[] = [];
  for (const { status } of await peers.workers(followers()))
    if (!(await archive.has(markKey(status.incarnation), signal))) apart.push(status);
  if (apart.length === 0) return null;
  const names = apart.map(({ workerId }) => workerId).join(', ');
  return `${setting.url} is another folder for ${names}, or closed to them; mount one share on all workers, or use s3://`;
}

export class SharedFolder {
  readonly #worker: RunningWorker;
  readonly #task: PeriodicTask;
  #opened: { readonly setting: ArchiveSetting; readonly archive: Archive } | null = null;
  #why: string | null = null;
  #polls = 0;

  constructor(worker: RunningWorker) {
    this.#worker = worker;
    this.#task = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(worker.options.log));
  }

  /** At the leader: why the folder is not shared, if that has lasted. */
  get error(): string | null {
    return this.#polls >= GRACE_POLLS ? this.#why : null;
  }

  stop(): void {
    this.#task.stop();
    this.#close();
  }

  async #poll(): Promise<void> {
    // A store that fails is the uploader's to report, and a mark that cannot be put is missed by the leader.
    this.#why = await this.#markOrCheck().catch(() => null);
    this.#polls = this.#why === null ? 0 : this.#polls + 1;
  }

  async #markOrCheck(): Promise<string | null> {
    const { options, driver, incarnation, signal } = this.#worker;
    const { configuration } = driver.core.configuration;
    const setting = configuration.archive;
    if (this.#opened !== null && !keepsStore(configuration, this.#opened.setting)) this.#close();
    if (setting === undefined || !isFolder(setting) || signal.aborted) return null;
    this.#opened ??= { setting, archive: openArchive(setting, options) };
    const { archive } = this.#opened;
    if (driver.core.role === 'leader') return await whyNotShared(this.#worker, setting, archive);
    if (!(await archive.has(markKey(incarnation), signal))) await archive.putMark(incarnation, signal);
    return null;
  }

  #close(): void {
    this.#opened?.archive.close();
    this.#opened = null;
  }
}
