/**
 * Whether every worker can use the archive. A path or a bucket's name may mean another store on each host, and credentials and keys
 * may differ. So each worker that follows leaves a mark and tries a read, and the leader looks for the marks in its own store.
 */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import type { Archive } from '../archive.ts';
import { dataBlobKey, markKey } from '../format/names.ts';
import { keyState, type OwnArchive } from './open.ts';
import { archiveStats, FAILING_ARCHIVE, UNREACHABLE_ARCHIVE } from './status.ts';

const POLL_MILLIS = 2000;
/** A worker that has just started, or has just led, needs a moment for its mark, and any request may fail once. */
const GRACE_POLLS = 3;

export class ArchiveAccessCheck {
  /** Whether this worker's last try as a learner has succeeded. */
  isVerified = false;
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #open: (setting: ArchiveSetting) => Archive;
  readonly #task: PeriodicTask;
  #polls = 0;
  #url: string | undefined;
  #doubtedSince = Infinity;

  constructor(worker: BuiltInContext, own: OwnArchive, open: (setting: ArchiveSetting) => Archive) {
    this.#worker = worker;
    this.#own = own;
    this.#open = open;
    this.#task = periodicJob(worker.alarms, 'the reach of the archive cannot be checked', POLL_MILLIS, () =>
      this.#poll(),
    );
  }

  /**
   * At the leader: whether each worker that a scribe knows of reads this very store. Silence does not count as a yes. Rejects with STORE_FAILED
   * once the doubt has lasted.
   */
  async check(setting: ArchiveSetting): Promise<boolean> {
    const { scribeStatuses, workerId } = this.#worker;
    const [scribes, learners] = await Promise.all([scribeStatuses(), this.#learners()]);
    const answering = new Set([workerId, ...learners.map((one) => one.workerId)]);
    const doubtful = [
      ...learners.filter((one) => archiveStats(one)?.isReachable !== true),
      ...scribes.flatMap(({ workers }) => workers).filter((one) => !answering.has(one.workerId)),
    ];
    const names = [...new Set(doubtful.map((one) => one.workerId))].join(', ');
    const why =
      names === '' ? await this.#whyApart(setting, learners) : `it is not known that ${names} can read the archive`;
    this.#doubtedSince = why === null ? Infinity : Math.min(this.#doubtedSince, systemClock.now());
    if (systemClock.now() - this.#doubtedSince < GRACE_POLLS * POLL_MILLIS) return why === null;
    throw new ScriptoriumError('STORE_FAILED', `no data blob leaves the scribes: ${why}`);
  }

  /** A worker that begins to follow does not wait for the next poll, since full disks may wait for its verification. */
  changed(): void {
    const url = this.#worker.isLeader() ? undefined : this.#worker.configuration().archive?.url;
    if (url === this.#url) return;
    this.#url = url;
    this.isVerified = false;
    if (url !== undefined) void this.#poll();
  }

  stop(): void {
    this.#task.stop();
  }

  async #learners(): Promise<readonly WorkerStatus[]> {
    return (await this.#worker.learners()).map(({ status }) => status);
  }

  async #whyApart(setting: ArchiveSetting, learners: readonly WorkerStatus[]): Promise<string | null> {
    const apart: string[] = [];
    for (const { incarnation, workerId } of learners)
      if (!(await this.#open(setting).has(markKey(incarnation), this.#worker.signal))) apart.push(workerId);
    if (apart.length === 0) return null;
    const [other, remedy] = setting.url.startsWith('/')
      ? ['folder', 'mount one share on all workers, or use s3://']
      : ['bucket', 'give all workers the same endpoint'];
    return `${setting.url} is another ${other} for ${apart.join(', ')}; ${remedy}`;
  }

  async #poll(): Promise<void> {
    const { archive: setting } = this.#worker.configuration();
    const leads = this.#worker.isLeader();
    // A missing key has an alarm of its own.
    const mayOpen = setting !== undefined && keyState(setting, this.#own) !== 'missing';
    let why: string | null = null;
    if (mayOpen && leads) {
      // The others report themselves, and a store that fails here is the uploader's to report.
      const marking = (await this.#learners()).filter((one) => archiveStats(one)?.isReachable);
      why = await this.#whyApart(setting, marking).catch(() => null);
    } else if (mayOpen)
      why = await this.#tryStore(setting).then(
        () => null,
        (error: Error) => error.message,
      );
    this.isVerified = mayOpen && !leads && !this.#own.isReadOnly && why === null;
    this.#polls = why === null ? 0 : this.#polls + 1;
    const { alarms } = this.#worker;
    const hasLasted = this.#polls >= GRACE_POLLS;
    if (hasLasted && leads) alarms.raise(FAILING_ARCHIVE, 'the workers do not share one store', { cause: why });
    else alarms.clear(FAILING_ARCHIVE);
    if (hasLasted && !leads)
      alarms.raise(UNREACHABLE_ARCHIVE, 'it cannot use the store of the archive', { cause: why });
    else alarms.clear(UNREACHABLE_ARCHIVE);
  }

  async #tryStore(setting: ArchiveSetting): Promise<void> {
    const { configuration, liveDataBlobs, incarnation, signal } = this.#worker;
    const archive = this.#open(setting);
    if (!(await archive.has(markKey(incarnation), signal)) && !this.#own.isReadOnly)
      await archive.putMark(incarnation, signal);
    // What another worker has written may be closed to this one, although its own mark is not.
    const dataBlob = configuration().coldThrough ?? (setting.tiering ? (await liveDataBlobs(0))?.live[0] : undefined);
    if (dataBlob !== undefined) await archive.has(dataBlobKey(dataBlob), signal);
  }
}
