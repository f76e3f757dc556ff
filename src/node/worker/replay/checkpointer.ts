/**
 * While this worker leads, logs checkpoints of what it has answered, and passes the lead on so that no other version of Node.js
 * has to compute those answers unchecked. Only a change of the state leads to a checkpoint, so an idle log comes to rest.
 */
import { pause, systemClock } from '../../../base/clock.ts';
import { FAILING_JOB, NOTABLE_MILLIS, UNVERIFIED_REPLAY } from '../../../base/troubles/kinds.ts';
import type { Incarnation, ReplayNote } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import { encodeNoteBatch } from '../../../wire/batch/batch.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { DriverObserver } from '../driver.ts';
import type { RunningWorker } from '../running-worker.ts';
import { NODE_MAJOR, nodeMajorOf } from './node-version.ts';
import type { ReplayGuard } from './replay-guard.ts';

const CHECKPOINT_MILLIS = 1000;
/** Time for the other workers to find a new leader. */
const FOLLOWERS_MILLIS = 500;
/** Writes wait at most so long for the checkpoint before a transfer. */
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

interface CheckpointerOptions {
  /** True while the log is to stay as it is. */
  isHeld(): boolean;
  /** Null if this worker takes no snapshots by itself. */
  takeSnapshot(): Promise<Snapshot> | null;
}

export class Checkpointer implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #options: CheckpointerOptions;
  /** Set from when a checkpoint is due until it is logged. */
  #cancelTimer: (() => void) | null = null;
  #turn: Promise<unknown> = Promise.resolve();
  #waiting: (() => void)[] = [];
  #holds = 0;
  #lastSnapshot: Promise<Snapshot> | null = null;

  constructor(worker: RunningWorker, guard: ReplayGuard, options: CheckpointerOptions) {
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
    if (this.#cancelTimer !== null || !this.#isInCharge || !this.#isDue) return;
    this.#cancelTimer = systemClock.setTimer(this.#guard.followsOtherVersion ? 0 : CHECKPOINT_MILLIS, async () => {
      await this.#worker.troubles
        .attempt(FAILING_JOB, 'it cannot log a checkpoint', () => this.#checkpoint())
        .catch(() => pause(CHECKPOINT_MILLIS));
      this.#cancelTimer = null;
      this.applied();
    });
  }

  stepped(): void {
    if (this.#waiting.length > 0) for (const wake of this.#waiting.splice(0)) wake();
  }

  stopped(): void {
    this.#cancelTimer?.();
    this.stepped();
  }

  /** Like `WorkerDriver.transferLeadership`, after a checkpoint of all that this worker has answered. */
  transferLeadership(to: Incarnation | null = null): Promise<boolean> {
    return this.#transferAfter(TRANSFER_MILLIS, () => this.#checkpoint(), to);
  }

  /** Before a planned stop. Unless a worker of this version takes over, the next one may be of another, and needs a snapshot. */
  async retire(): Promise<void> {
    if (!this.#leads) return void (await this.#worker.driver.transferLeadership());
    const alike = await this.#followerOn(NODE_MAJOR);
    if (alike !== null && (await this.transferLeadership(alike))) return;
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
    return this.#guard.changedAt > this.#guard.verifiedThrough || this.#guard.followsOtherVersion;
  }

  async #transferAfter(millis: number, work: () => Promise<void>, to: Incarnation | null): Promise<boolean> {
    const { driver, troubles } = this.#worker;
    this.#holds++;
    const { index } = driver.core.tail;
    const working = troubles.attempt(FAILING_JOB, 'it cannot leave its state to the next leader', async () => {
      if (await this.#until(() => driver.applied >= index)) await work();
    });
    await atMost(millis, working);
    const isTransferred = await driver.transferLeadership(to);
    this.#holds--;
    driver.step({ kind: 'tick' });
    return isTransferred;
  }

  async #leaveSnapshot(): Promise<void> {
    const { options, members, signal, followers, host } = this.#worker;
    await this.#checkpoint();
    if (!this.#isInCharge || this.#guard.changedAt === 0 || !host.canSnapshot) return;
    const [newest] = await listSnapshots(options.access, members.scribeAddresses, signal);
    if (followers().length === 0 && (newest?.snapshot.id.index ?? 0) >= this.#guard.changedAt) return;
    this.#lastSnapshot = this.#options.takeSnapshot();
    const snapshot = await this.#lastSnapshot;
    if (snapshot !== null && followers().length > 0) await this.#log({ kind: 'snapshot', index: snapshot.id.index });
  }

  /** One at a time, since workers remember only their last mark. */
  #checkpoint(): Promise<void> {
    const turn = this.#turn.then(async () => {
      const guard = this.#guard;
      if (!this.#isInCharge || !this.#isDue) return;
      if (guard.followsOtherVersion && guard.unverified !== null && !(await this.#mustAdopt())) return;
      if (!(await this.#log({ kind: 'mark', nodeMajor: NODE_MAJOR })) || guard.marked === null) return;
      await this.#log({ kind: 'checkpoint', ...guard.marked });
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  /** A leader of another version has died after its last checkpoint. Only a worker of that version knows what it has answered. */
  async #mustAdopt(): Promise<boolean> {
    const { driver, troubles } = this.#worker;
    const { answeredBy, unverified } = this.#guard;
    const { term } = driver.core;
    await pause(FOLLOWERS_MILLIS);
    const witness = await this.#followerOn(answeredBy);
    if (witness !== null) await driver.transferLeadership(witness);
    if (!this.#leads || driver.core.term !== term) return false;
    const what = `Node.js ${NODE_MAJOR} has replayed ${unverified}, which Node.js ${answeredBy} has answered and no checkpoint covers`;
    troubles.report(UNVERIFIED_REPLAY, what, { forMillis: NOTABLE_MILLIS });
    return true;
  }

  /** The one that has come furthest of those that have not halted. */
  async #followerOn(nodeMajor: number): Promise<Incarnation | null> {
    const { peers, followers } = this.#worker;
    try {
      const fit = (await peers.workers(followers()))
        .map(({ status }) => status)
        .filter((status) => nodeMajorOf(status) === nodeMajor && status.notReady?.startsWith('HALTED') !== true);
      return fit.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0]?.incarnation ?? null;
    } catch {
      return null; // a status is malformed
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
