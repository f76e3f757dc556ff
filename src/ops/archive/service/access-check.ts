/**
 * Checks that all workers use the same archive store, and can read it. The same path or bucket name may mean a
 * different store on each host, and credentials and keys may differ too. This matters most with tiering, where the
 * archive may hold the only copy of a data blob.
 *
 * Each worker writes a mark to its store: an empty object named after the worker's incarnation. A learner periodically
 * checks that its mark exists, tries a read, and reports the result in its status. The leader looks for each worker's
 * mark in the leader's own store. If the mark is there, the two workers share that store.
 *
 * The leader does not look only at the workers that are connected now. With tiering, or once a worker was found to use
 * another store, the log lists the workers (archive-workers.ts). No data blob leaves the scribes unless the leader's
 * store has the mark of every listed worker.
 *
 * The leader also checks, once, that a restore would find the archive in its store.
 */

import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { commitQuorumOf } from '../../../core/quorum.ts';
import type { ArchiveSetting, ArchiveWorker, Configuration, ScribeMember } from '../../../core/types.ts';
import type { ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import { HEX_128, ID_PATTERN } from '../../../wire/fields.ts';
import type { Archive } from '../archive.ts';
import { dataBlobKey, markKey } from '../format/names.ts';
import { type Survey, sharingWorkerIn, workersToList } from './archive-workers.ts';
import { keyState, type OwnArchive } from './open.ts';
import { archiveStats, FAILING_ARCHIVE, UNLISTED_ARCHIVE, UNREACHABLE_ARCHIVE } from './status.ts';

/** A worker that has been away for this long counts as gone for good. */
export const REMEMBERED_MILLIS = 10 * 60_000;
const POLL_MILLIS = 2000;
/**
 * A problem is reported only after this many consecutive polls have found it. A new learner needs time to write its
 * mark, and a single request may fail by chance.
 */
const GRACE_POLLS = 3;
/** Stands in the log for a worker that has not answered the leader yet. No mark has this name. */
const UNKNOWN_INCARNATION = '0'.repeat(32);

/** The result of one look at all workers by the leader. */
interface SurveyResult {
  /** The ids of the connected workers that have not confirmed that they can use their store. */
  readonly unconfirmed: readonly string[];
  /** Names the connected workers that use another store; null if there are none. Ignore it after an `error`. */
  readonly apart: string | null;
  /** Any other reason not to trust the store with the only copy of a data blob. Ignore it after an `error`. */
  readonly doubt: string | null;
  /** Why the leader could not use its store. */
  readonly error: Error | null;
  /** Why the leader could not write the list of workers to the log, for example because a server is too old for it. */
  readonly listingError: Error | null;
}

export class ArchiveAccessCheck {
  /** Whether this worker is a learner whose latest test of the store succeeded. */
  isVerified = false;
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #open: (setting: ArchiveSetting) => Archive;
  /** Whether this leader knows that the archive has some of the cluster's history. */
  readonly #hasArchived: () => boolean;
  /** The URL at which this worker has found the archive as a restore would. */
  #foundAt: string | null = null;
  /** The number of consecutive polls that have not found it. */
  #notFoundPolls = 0;
  #whyNotFound: string | null = null;
  readonly #task: PeriodicTask;
  /** The number of consecutive polls that have found a problem. */
  #failedPolls = 0;
  /** The number of consecutive polls in which this leader has found a worker with another store, or with none. */
  #amissPolls = 0;
  readonly #surveys = new Semaphore(1);
  /** For each listed worker that is not connected, the clock time at which this leader first missed the worker. */
  #absentSince = new Map<string, number>();
  /** The URL of the archive that this worker tests as a learner. Undefined while it leads, or without an archive. */
  #url: string | undefined;
  /** The clock time since which `check` has been failing, or Infinity if its last call succeeded. */
  #failingSince = Infinity;

  constructor(
    worker: BuiltInContext,
    own: OwnArchive,
    open: (setting: ArchiveSetting) => Archive,
    hasArchived: () => boolean,
  ) {
    this.#hasArchived = hasArchived;
    this.#worker = worker;
    this.#own = own;
    this.#open = open;
    this.#task = periodicJob(worker.alarms, 'access to the archive cannot be checked', POLL_MILLIS, () => this.#poll());
  }

  /**
   * Returns whether the leader's store may get the only copy of a data blob. A connected worker that does not answer
   * counts as unable to read the store. Once the answer has been false for `GRACE_POLLS * POLL_MILLIS`, this method
   * rejects instead, with STORE_FAILED and the reason.
   */
  async check(setting: ArchiveSetting): Promise<boolean> {
    const { unconfirmed, apart, doubt, error, listingError } = await this.#survey(setting, true);
    const why =
      unconfirmed.length > 0
        ? `read access to the archive is not confirmed for ${unconfirmed.join(', ')}`
        : (error?.message ?? listingError?.message ?? apart ?? doubt ?? this.#whyNotFound);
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
    if (!this.#worker.isLeader()) this.#absentSince.clear();
    const url = this.#worker.isLeader() ? undefined : this.#worker.configuration().archive?.url;
    if (url === this.#url) return;
    this.#url = url;
    this.isVerified = false;
    if (url !== undefined) void this.#poll();
  }

  stop(): void {
    this.#task.stop();
  }

  async #poll(): Promise<void> {
    const { archive: setting, archiveWorkers } = this.#worker.configuration();
    const leads = this.#worker.isLeader();
    // A missing encryption key has its own alarm, so it is not reported here.
    const mayOpen = setting !== undefined && keyState(setting, this.#own) !== 'missing';
    let why: string | null = null;
    let isAmiss = false;
    if (mayOpen && leads) {
      const lists = setting.tiering === true || archiveWorkers !== undefined || this.#amissPolls >= GRACE_POLLS - 1;
      const { unconfirmed, apart, doubt, error } = await this.#survey(setting, lists && !this.#own.isReadOnly);
      // A learner that cannot reach its store raises its own alarm. If the leader cannot reach its own store, the
      // uploads to the archive report that.
      if (error === null) why = apart ?? (setting.tiering && !this.#own.isReadOnly ? doubt : null);
      isAmiss = why !== null || unconfirmed.length > 0;
    } else if (mayOpen)
      why = await this.#tryStore(setting).then(
        () => null,
        (error: Error) => error.message,
      );
    this.isVerified = mayOpen && !leads && !this.#own.isReadOnly && why === null;
    this.#failedPolls = why === null ? 0 : this.#failedPolls + 1;
    this.#amissPolls = isAmiss ? this.#amissPolls + 1 : 0;
    const { alarms } = this.#worker;
    const hasLasted = this.#failedPolls >= GRACE_POLLS;
    if (hasLasted && leads)
      alarms.raise(FAILING_ARCHIVE, 'the workers are not known to share the archive store', { cause: why });
    else alarms.clear(FAILING_ARCHIVE);
    if (hasLasted && !leads)
      alarms.raise(UNREACHABLE_ARCHIVE, 'the worker cannot use the archive store', { cause: why });
    else alarms.clear(UNREACHABLE_ARCHIVE);
    await this.#lookForArchive(mayOpen && leads ? setting : null);
  }

  async #lookForArchive(setting: ArchiveSetting | null): Promise<void> {
    const { alarms, signal } = this.#worker;
    let why: string | null = null;
    if (setting !== null && setting.url !== this.#foundAt && this.#hasArchived()) {
      why = await this.#open(setting)
        .whyNotFound(signal)
        .catch((error: Error) => error.message);
      if (why === null) this.#foundAt = setting.url;
    }
    this.#whyNotFound = why;
    this.#notFoundPolls = why === null ? 0 : this.#notFoundPolls + 1;
    const hasLasted = this.#notFoundPolls >= GRACE_POLLS;
    alarms.update(UNLISTED_ARCHIVE, hasLasted ? 'a restore would not find the archive' : null, { cause: why });
  }

  /**
   * Finds out which workers share the leader's store. If `lists` is true, also brings the list in the log up to date.
   * Surveys run one at a time, so that none of them overwrites the list with an older one.
   */
  #survey(setting: ArchiveSetting, lists: boolean): Promise<SurveyResult> {
    return this.#surveys.run(1, async () => {
      const { configuration, scribeStatuses, listArchiveWorkers, workerId, incarnation } = this.#worker;
      const [scribes, answers] = await Promise.all([lists ? scribeStatuses() : [], this.#worker.learners()]);
      const learners = answers.map(({ status }) => status);
      const own = { workerId, incarnation, host: hostIdOf(hostname()) };
      const connected = new Set([...learners, ...scribes.flatMap(({ workers }) => workers)].map(idOf));
      connected.delete(workerId);
      const confirmed = learners.filter((learner) => archiveStats(learner)?.isReachable === true).map(idOf);
      const listed = configuration().archiveWorkers;
      const others = othersAmong(learners, connected, listed ?? [], workerId);
      const marks = new Set<string>();
      // A failing store must not keep a worker out of the log, so its error is only noted.
      const error = await errorOf(this.#findMarks(setting, others, lists, marks));
      const isMarked = (worker: ArchiveWorker): boolean => marks.has(worker.incarnation);
      const survey = { own, others, isMarked, hasLeft: this.#timeAbsences(others, connected) };
      const list = async (): Promise<void> => {
        // An operator may have turned tiering off and on meanwhile, in order to forget a worker. Do not list it again.
        if (JSON.stringify(configuration().archiveWorkers) !== JSON.stringify(listed))
          throw new Error("the list of the archive's workers has changed meanwhile");
        await listArchiveWorkers(setting, workersToList(survey));
      };
      const listingError = lists ? await errorOf(list()) : null;
      const unmarked = others.filter((worker) => !isMarked(worker)).map(idOf);
      const apart = unmarked.filter((id) => confirmed.includes(id));
      const absent = unmarked.filter((id) => !connected.has(id));
      return {
        unconfirmed: [...connected].filter((id) => !confirmed.includes(id)),
        apart: whyApart(setting, apart),
        doubt: whyInDoubt(setting, absent, survey) ?? whyTiedToHost(setting, survey, scribes, configuration()),
        error,
        listingError,
      };
    });
  }

  /** Adds to `marks` the incarnations of the `workers` whose marks are in this worker's store. */
  async #findMarks(
    setting: ArchiveSetting,
    workers: readonly ArchiveWorker[],
    needsOwnMark: boolean,
    marks: Set<string>,
  ): Promise<void> {
    if (needsOwnMark) await this.#putMark(this.#open(setting));
    for (const { incarnation } of workers)
      if (await this.#open(setting).has(markKey(incarnation), this.#worker.signal)) marks.add(incarnation);
  }

  /** Notes since when each of the `workers` is not connected. Returns whether a worker has left for good. */
  #timeAbsences(workers: readonly ArchiveWorker[], connected: ReadonlySet<string>): Survey['hasLeft'] {
    const now = systemClock.now();
    const absent = workers.map(idOf).filter((id) => !connected.has(id));
    const since = new Map(absent.map((id) => [id, this.#absentSince.get(id) ?? now]));
    this.#absentSince = since;
    return ({ workerId }) => now - (since.get(workerId) ?? now) >= REMEMBERED_MILLIS;
  }

  async #putMark(archive: Archive): Promise<void> {
    const { incarnation, signal } = this.#worker;
    if (!(await archive.has(markKey(incarnation), signal)) && !this.#own.isReadOnly)
      await archive.putMark(incarnation, signal);
  }

  async #tryStore(setting: ArchiveSetting): Promise<void> {
    const { configuration, liveDataBlobs, signal } = this.#worker;
    const archive = this.#open(setting);
    await this.#putMark(archive);
    // Also read a data blob: this worker may be allowed to read its own mark, but not objects that other workers wrote.
    const dataBlob = configuration().coldThrough ?? (setting.tiering ? (await liveDataBlobs(0))?.live[0] : undefined);
    if (dataBlob !== undefined) await archive.has(dataBlobKey(dataBlob), signal);
  }
}

const errorOf = (work: Promise<unknown>): Promise<Error | null> =>
  work.then(
    () => null,
    (error: Error) => error,
  );

const idOf = ({ workerId }: { readonly workerId: string }): string => workerId;

/** Shortens a host's name to the number that stands for the host in the log. */
const hostIdOf = (name: string): number => createHash('sha256').update(name).digest().readUInt32LE();

/**
 * Returns one entry for each worker except the leader: first the `learners`, then the other `listed` workers, and then
 * the workers that only a scribe has reported as `connected`. The incarnation of the latter is not known yet.
 */
function othersAmong(
  learners: readonly WorkerStatus[],
  connected: ReadonlySet<string>,
  listed: readonly ArchiveWorker[],
  leaderId: string,
): readonly ArchiveWorker[] {
  const all = [
    // A learner that is rebuilding its state reports no incarnation.
    ...learners
      .filter(({ incarnation }) => HEX_128.test(incarnation))
      .map(({ workerId, incarnation, host }) => ({ workerId, incarnation, host: hostIdOf(`${host.name}`) })),
    ...listed,
    ...[...connected].map((workerId) => ({ workerId, incarnation: UNKNOWN_INCARNATION, host: 0 })),
  ];
  // The ids come from other servers' statuses. An id that the log cannot hold is left out.
  const isValid = (id: unknown): boolean => typeof id === 'string' && ID_PATTERN.test(id) && id !== leaderId;
  return all.filter(({ workerId }, at) => isValid(workerId) && all.findIndex((it) => it.workerId === workerId) === at);
}

const isFolder = ({ url }: ArchiveSetting): boolean => url.startsWith('/');
const remedyFor = (setting: ArchiveSetting): string =>
  isFolder(setting)
    ? 'mount the same shared folder on all workers, or use an s3:// URL'
    : 'give all workers the same endpoint';

/** Names the learners that can use their own store, but whose marks are not in the leader's store. */
function whyApart(setting: ArchiveSetting, apart: readonly string[]): string | null {
  if (apart.length === 0) return null;
  const other = isFolder(setting) ? 'folder' : 'bucket';
  return `${setting.url} refers to another ${other} on ${apart.join(', ')} than on the leader; ${remedyFor(setting)}`;
}

/** Names the listed workers that are not connected, and whose marks are not in the leader's store. */
function whyInDoubt(setting: ArchiveSetting, absent: readonly string[], survey: Survey): string | null {
  if (absent.length === 0) return null;
  const ifGone =
    sharingWorkerIn(survey) === undefined
      ? 'to forget a worker that has left for good, turn tiering off and on again'
      : `a worker that has left for good is forgotten after ${REMEMBERED_MILLIS / 60_000} minutes`;
  const what = `the leader's ${setting.url} is not known to be shared by ${absent.join(', ')}, not connected now`;
  return `${what}; ${remedyFor(setting)}; ${ifGone}`;
}

/**
 * A folder may lie on the disk of the leader's host, unless a worker on another host has seen it. That is acceptable
 * only if a commit quorum of the scribes is on that host too, because the cluster then does not outlive the host
 * anyway.
 */
function whyTiedToHost(
  setting: ArchiveSetting,
  survey: Survey,
  scribes: readonly ScribeStatus[],
  configuration: Configuration,
): string | null {
  const { own } = survey;
  if (!isFolder(setting) || (sharingWorkerIn(survey) ?? own).host !== own.host) return null;
  const isHere = ({ storageUuid }: ScribeMember): boolean =>
    scribes.some((scribe) => scribe.storageUuid === storageUuid && hostIdOf(`${scribe.host.name}`) === own.host);
  if (configuration.scribes.filter(isHere).length >= commitQuorumOf(configuration)) return null;
  const remedy = 'run a worker on another host with the same shared folder, at least once, or use an s3:// URL';
  return `only the host of ${own.workerId} is known to have ${setting.url}, so the folder may be lost with it; ${remedy}`;
}
