/**
 * Checks that all workers use the same archive store, and can read it. The same path or bucket name may mean a
 * different store on each host, and credentials and keys may differ too. This matters most with tiering, where the
 * archive may hold the only copy of a data blob.
 *
 * Each learner writes a mark to its store: an empty object named after the learner's incarnation. The learner
 * periodically checks that the mark exists, tries a read, and reports the result in its status. The leader looks for
 * each learner's mark in the leader's own store. If the mark is there, the two workers share that store.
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
/**
 * A problem is reported only after this many consecutive polls have found it. A new learner needs time to write its
 * mark, and a single request may fail by chance.
 */
const GRACE_POLLS = 3;

export class ArchiveAccessCheck {
  /** Whether this worker is a learner whose latest test of the store succeeded. */
  isVerified = false;
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #open: (setting: ArchiveSetting) => Archive;
  readonly #task: PeriodicTask;
  /** The number of consecutive polls that have found a problem. */
  #failedPolls = 0;
  /** The URL of the archive that this worker tests as a learner. Undefined while it leads, or without an archive. */
  #url: string | undefined;
  /** The clock time since which `check` has been failing, or Infinity if its last call succeeded. */
  #failingSince = Infinity;

  constructor(worker: BuiltInContext, own: OwnArchive, open: (setting: ArchiveSetting) => Archive) {
    this.#worker = worker;
    this.#own = own;
    this.#open = open;
    this.#task = periodicJob(worker.alarms, 'access to the archive cannot be checked', POLL_MILLIS, () => this.#poll());
  }

  /**
   * Returns whether every worker that the scribes know of can read the leader's store. The leader calls this before it
   * lets data blobs become cold. A worker that does not answer counts as unable to read. Once the answer has been false
   * for `GRACE_POLLS * POLL_MILLIS`, this method rejects instead, with STORE_FAILED and the reason.
   */
  async check(setting: ArchiveSetting): Promise<boolean> {
    const { scribeStatuses, workerId } = this.#worker;
    const [scribes, learners] = await Promise.all([scribeStatuses(), this.#learners()]);
    const answering = new Set([workerId, ...learners.map((peer) => peer.workerId)]);
    const unconfirmed = [
      ...learners.filter((peer) => archiveStats(peer)?.isReachable !== true),
      ...scribes.flatMap(({ workers }) => workers).filter((peer) => !answering.has(peer.workerId)),
    ];
    const names = [...new Set(unconfirmed.map((peer) => peer.workerId))].join(', ');
    const why =
      names === ''
        ? await this.#describeUnsharedStore(setting, learners)
        : `read access to the archive is not confirmed for ${names}`;
    this.#failingSince = why === null ? Infinity : Math.min(this.#failingSince, systemClock.now());
    if (systemClock.now() - this.#failingSince < GRACE_POLLS * POLL_MILLIS) return why === null;
    throw new ScriptoriumError('STORE_FAILED', `no data blob leaves the scribes: ${why}`);
  }

  /**
   * Reacts to a change of role or configuration. A new learner tests the store now, without waiting for the next poll.
   * This is urgent, because no data blob can become cold until the test succeeds. Scribes with full disks may be
   * waiting for data blobs to become cold, so that they can delete them.
   */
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

  /** Returns a message that names the learners whose marks are not in this worker's store, or null if all marks are. */
  async #describeUnsharedStore(setting: ArchiveSetting, learners: readonly WorkerStatus[]): Promise<string | null> {
    const withoutMark: string[] = [];
    for (const { incarnation, workerId } of learners)
      if (!(await this.#open(setting).has(markKey(incarnation), this.#worker.signal))) withoutMark.push(workerId);
    if (withoutMark.length === 0) return null;
    const [other, remedy] = setting.url.startsWith('/')
      ? ['folder', 'mount the same shared folder on all workers, or use an s3:// URL']
      : ['bucket', 'give all workers the same endpoint'];
    return `${setting.url} refers to another ${other} on ${withoutMark.join(', ')} than on the leader; ${remedy}`;
  }

  async #poll(): Promise<void> {
    const { archive: setting } = this.#worker.configuration();
    const leads = this.#worker.isLeader();
    // A missing encryption key has its own alarm, so it is not reported here.
    const mayOpen = setting !== undefined && keyState(setting, this.#own) !== 'missing';
    let why: string | null = null;
    if (mayOpen && leads) {
      // Skip the learners that cannot reach their store, because they raise their own alarm. If the leader cannot reach
      // its own store, the search for marks fails. Ignore that error, because the uploads to the archive report it too.
      const reachable = (await this.#learners()).filter((peer) => archiveStats(peer)?.isReachable);
      why = await this.#describeUnsharedStore(setting, reachable).catch(() => null);
    } else if (mayOpen)
      why = await this.#tryStore(setting).then(
        () => null,
        (error: Error) => error.message,
      );
    this.isVerified = mayOpen && !leads && !this.#own.isReadOnly && why === null;
    this.#failedPolls = why === null ? 0 : this.#failedPolls + 1;
    const { alarms } = this.#worker;
    const hasLasted = this.#failedPolls >= GRACE_POLLS;
    if (hasLasted && leads) alarms.raise(FAILING_ARCHIVE, 'the workers use different archive stores', { cause: why });
    else alarms.clear(FAILING_ARCHIVE);
    if (hasLasted && !leads)
      alarms.raise(UNREACHABLE_ARCHIVE, 'the worker cannot use the archive store', { cause: why });
    else alarms.clear(UNREACHABLE_ARCHIVE);
  }

  async #tryStore(setting: ArchiveSetting): Promise<void> {
    const { configuration, liveDataBlobs, incarnation, signal } = this.#worker;
    const archive = this.#open(setting);
    if (!(await archive.has(markKey(incarnation), signal)) && !this.#own.isReadOnly)
      await archive.putMark(incarnation, signal);
    // Also read a data blob: this worker may be allowed to read its own mark, but not objects that other workers wrote.
    const dataBlob = configuration().coldThrough ?? (setting.tiering ? (await liveDataBlobs(0))?.live[0] : undefined);
    if (dataBlob !== undefined) await archive.has(dataBlobKey(dataBlob), signal);
  }
}
