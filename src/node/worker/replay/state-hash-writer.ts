/**
 * Writes the state hashes of a state machine, with which `ReplayGuard` compares every worker's state. While this worker leads, it logs a
 * mark, at which every worker hashes its state, and then its own hashes. So no write waits for a hash. Only a change of the state, or a
 * worker that joins, leads to a state hash, so an idle log comes to rest.
 *
 * It also passes the lead on in such a way that no other version of Node.js has to compute this worker's answers unchecked.
 */
import { FAILING_JOB, NOTABLE_MILLIS, UNVERIFIED_REPLAY } from '../../../base/alarms/kinds.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import type { WorkerEffects, WorkerEvent } from '../../../core/effects.ts';
import type { Incarnation, Index, ReplayNote } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import { encodeNoteBatch } from '../../../wire/batch/batch.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { DriverObserver } from '../driver.ts';
import type { RunningWorker } from '../running-worker.ts';
import { NODE_MAJOR, nodeMajorOf } from './node-version.ts';
import type { ReplayGuard } from './replay-guard.ts';

const STATE_HASH_MILLIS = 1000;
/** Time for the other workers to find a new leader. */
const FOLLOWERS_MILLIS = 500;
/** For so long, the lead is offered again to a worker that may still be reading the log. */
const OFFER_MILLIS = 5000;
/** Writes wait at most so long for the state hash before a transfer. */
const TRANSFER_MILLIS = 1000;
/** The same for the snapshot before a stop. */
const STOP_MILLIS = 8000;
/** If nobody takes over then, the snapshot gets so much more. Supervisors commonly kill after 30 seconds. */
const LAST_WORKER_MILLIS = 17_000;

/** Resolves when `work` has ended, however it does, or after `millis`. */
const atMost = (millis: number, work: Promise<unknown>): Promise<void> =>
  new Promise((resolve) => {
    const cancel = systemClock.setTimer(millis, resolve);
    void work.then(cancel, cancel).then(resolve);
  });

interface StateHashWriterOptions {
  /** True while the log is to stay as it is. */
  isHeld(): boolean;
  /** Null if this worker takes no snapshots by itself. */
  takeSnapshot(): Promise<Snapshot> | null;
}

export class StateHashWriter implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #options: StateHashWriterOptions;
  /** Set from when a state hash is due until it is logged. */
  #cancelTimer: (() => void) | null = null;
  #turn: Promise<unknown> = Promise.resolve();
  #waiting: (() => void)[] = [];
  #holds = 0;
  /** Whether a worker has linked to this one since this one, as leader, last looked whether that calls for a state hash. */
  #hasNewcomer = false;
  /** Whether a state hash is due for such a worker, although the state has not changed. */
  #owesStateHash = false;
  #lastSnapshot: Promise<Snapshot> | null = null;

  constructor(worker: RunningWorker, guard: ReplayGuard, options: StateHashWriterOptions) {
    this.#worker = worker;
    this.#guard = guard;
    this.#options = options;
    worker.driver.observe(this);
  }

  /** A leader answers no command before the log names its version. */
  get holdsWrites(): boolean {
    return this.#holds > 0 || (this.#guard.followsOtherVersion && this.#leads);
  }

  applied(): void {
    if (this.#cancelTimer !== null || !this.#isInCharge || !(this.#isDue || this.#hasNewcomer)) return;
    this.#cancelTimer = systemClock.setTimer(this.#guard.followsOtherVersion ? 0 : STATE_HASH_MILLIS, async () => {
      await this.#worker.alarms
        .attempt(FAILING_JOB, 'it cannot log a state hash', async () => {
          await this.#considerNewcomers();
          await this.#logStateHash();
        })
        .catch(() => pause(STATE_HASH_MILLIS));
      this.#cancelTimer = null;
      this.applied();
    });
  }

  stepped(_effects: WorkerEffects, event: WorkerEvent): void {
    this.#wake();
    if (event.kind !== 'linkUp' || event.peer.role !== 'worker') return;
    this.#hasNewcomer = true;
    this.applied();
  }

  stopped(): void {
    this.#cancelTimer?.();
    this.#wake();
  }

  /** Logs the state hash that is due, unless that takes too long. Never rejects. */
  logStateHashNow(): Promise<void> {
    return atMost(TRANSFER_MILLIS, this.#logStateHash());
  }

  /** Waits a while for this leader to make its state that of the cluster, or to pass the lead on. Never rejects. */
  awaitTakeOver(): Promise<void> {
    return atMost(2 * OFFER_MILLIS, this.#logStateHash());
  }

  /**
   * Like `WorkerDriver.transferLeadership`, after a state hash of all that this worker has answered. It refuses a worker of another
   * version: that one needs a snapshot, and only a stop is worth holding writes for so long.
   */
  async transferLeadership(to: Incarnation): Promise<boolean> {
    const isAlike = !this.#guard.dependsOnNodeVersion || (await this.#learnersOn(NODE_MAJOR)).includes(to);
    return isAlike && (await this.#transferToAlike(to));
  }

  /** Before a planned stop. Unless a worker of this version takes over, the next one may be of another, and needs a snapshot. */
  async retire(): Promise<void> {
    if (!this.#leads) return void (await this.#worker.driver.transferLeadership());
    if (!this.#guard.dependsOnNodeVersion) return void (await this.#transferToAlike(null));
    const [alike] = await this.#learnersOn(NODE_MAJOR);
    if (alike !== undefined && (await this.#transferToAlike(alike))) return;
    this.#holds++; // for good: the snapshot is to have all that this worker has answered
    const isTransferred = await this.#transferAfter(STOP_MILLIS, () => this.#leaveSnapshot(), null);
    if (!isTransferred && this.#lastSnapshot !== null) await atMost(LAST_WORKER_MILLIS, this.#lastSnapshot);
  }

  get #leads(): boolean {
    const { isServing, core } = this.#worker.driver;
    return core.role === 'leader' && core.missingEntry === null && isServing;
  }

  get #isInCharge(): boolean {
    const { appliedTerm, core } = this.#worker.driver;
    return this.#leads && appliedTerm === core.term;
  }

  get #isDue(): boolean {
    return (
      this.#guard.changedAt > this.#guard.verifiedThrough || this.#guard.followsOtherVersion || this.#owesStateHash
    );
  }

  #wake(): void {
    if (this.#waiting.length > 0) for (const wake of this.#waiting.splice(0)) wake();
  }

  /**
   * A worker that starts from a snapshot behind the last mark meets no state hash in an idle log, so it gets one of its own. Without a
   * `digest` that would tell nothing, since the checksum of results comes from the snapshot.
   */
  async #considerNewcomers(): Promise<void> {
    const { driver, host } = this.#worker;
    if (!this.#hasNewcomer || !this.#isInCharge) return;
    this.#hasNewcomer = false;
    if (this.#isDue) return;
    try {
      const { digest } = await driver.live.whilePaused(() => host.asThread().stateHash());
      this.#owesStateHash = digest !== null && (await this.#newestSnapshot()) >= (this.#guard.marked?.index ?? 1);
    } catch {
      this.#owesStateHash = true; // the scribes do not tell, and a needless state hash does no harm
    }
  }

  #transferToAlike(to: Incarnation | null): Promise<boolean> {
    return this.#transferAfter(TRANSFER_MILLIS, () => this.#logStateHash(), to);
  }

  async #transferAfter(millis: number, work: () => Promise<void>, to: Incarnation | null): Promise<boolean> {
    const { driver, alarms } = this.#worker;
    this.#holds++;
    const { index } = driver.core.tail;
    const working = alarms.attempt(FAILING_JOB, 'it cannot leave its state to the next leader', async () => {
      if (await this.#until(() => driver.applied >= index)) await work();
    });
    await atMost(millis, working);
    const isTransferred = await driver.transferLeadership(to);
    this.#holds--;
    driver.step({ kind: 'tick' });
    return isTransferred;
  }

  async #leaveSnapshot(): Promise<void> {
    const { learners, host } = this.#worker;
    await this.#logStateHash();
    if (!this.#isInCharge || this.#guard.changedAt === 0 || !host.canSnapshot) return;
    if (learners().length === 0 && (await this.#newestSnapshot()) >= this.#guard.changedAt) return;
    this.#lastSnapshot = this.#options.takeSnapshot();
    const snapshot = await this.#lastSnapshot;
    if (snapshot !== null && learners().length > 0) await this.#log({ kind: 'snapshot', index: snapshot.id.index });
  }

  /** Its index; 0 if there is none. */
  async #newestSnapshot(): Promise<Index> {
    const { options, members, signal } = this.#worker;
    return (await listSnapshots(options.access, members.scribeAddresses, signal))[0]?.snapshot.id.index ?? 0;
  }

  /** One at a time, since workers remember only their last mark. */
  #logStateHash(): Promise<void> {
    const turn = this.#turn.then(async () => {
      const guard = this.#guard;
      if (!this.#isInCharge || !this.#isDue) return;
      if (guard.followsOtherVersion && !(await this.#takeOver())) return;
      this.#owesStateHash = false;
      if (!(await this.#log({ kind: 'mark', nodeMajor: NODE_MAJOR })) || guard.marked === null) return;
      await this.#log({ kind: 'stateHash', ...guard.marked });
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  /**
   * Before this version answers in place of another, it looks for a truer state than a replay gives: that of a worker of the other
   * version, or else the newest snapshot. Resolves with false if this worker no longer leads.
   */
  async #takeOver(): Promise<boolean> {
    const { driver, alarms } = this.#worker;
    const { answeredBy, unverified, isUnconfirmed } = this.#guard;
    const { term } = driver.core;
    const stillLeads = (): boolean => this.#leads && driver.core.term === term;
    for (const end = systemClock.now() + OFFER_MILLIS; isUnconfirmed && stillLeads() && systemClock.now() < end; ) {
      await pause(FOLLOWERS_MILLIS);
      const [successor] = await this.#learnersOn(answeredBy);
      if (successor === undefined) break;
      await driver.transferLeadership(successor);
    }
    const index = await this.#newestSnapshot();
    if (index > 0 && stillLeads()) await this.#log({ kind: 'snapshot', index });
    if (!stillLeads()) return false;
    if (unverified === null) return true;
    const what = `Node.js ${NODE_MAJOR} has replayed ${unverified}, which Node.js ${answeredBy} has answered and no state hash covers`;
    alarms.raise(UNVERIFIED_REPLAY, what, { forMillis: NOTABLE_MILLIS });
    return true;
  }

  /** Those that have not halted; first the one that has come furthest. */
  async #learnersOn(nodeMajor: number): Promise<readonly Incarnation[]> {
    const { peers, learners } = this.#worker;
    try {
      const fit = (await peers.workers(learners()))
        .map(({ status }) => status)
        .filter((status) => nodeMajorOf(status) === nodeMajor && status.notReady?.startsWith('HALTED') !== true);
      return fit.toSorted((one, other) => other.appliedIndex - one.appliedIndex).map(({ incarnation }) => incarnation);
    } catch {
      return []; // a status is malformed
    }
  }

  /** Resolves with true when the note is applied, and with false if the lead is lost before. */
  async #log(note: ReplayNote): Promise<boolean> {
    const { driver } = this.#worker;
    const mayAppend = (): boolean => driver.core.canPropose && !this.#options.isHeld();
    this.#holds++; // or commands would take all room in a busy log
    while (!mayAppend() && (await this.#until(mayAppend)));
    this.#holds--;
    const batch = this.#isInCharge && mayAppend() ? encodeNoteBatch(driver.nextPlace(), note) : null;
    driver.step(batch === null ? { kind: 'tick' } : { kind: 'propose', batch });
    return batch !== null && (await this.#until(() => driver.applied >= batch.firstIndex));
  }

  /** Resolves with false if this term's lead ends first. */
  async #until(holds: () => boolean): Promise<boolean> {
    const { core } = this.#worker.driver;
    for (const { term } = core; this.#leads && core.term === term; ) {
      if (holds()) return true;
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    return false;
  }
}
