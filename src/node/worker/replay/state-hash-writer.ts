/**
 * Logs the leader's state hashes, against which `ReplayGuard` checks every worker's state. Each hash takes two log
 * entries, so that no write has to wait while the hash is computed:
 * 1. The leader logs a mark. Every worker hashes its state when it applies the mark.
 * 2. When the leader has applied the mark, it logs the hash that it got there.
 *
 * A hash is logged only after the state has changed or a worker has joined, so the log of an idle cluster stops
 * growing.
 *
 * This file also handles a change of leader between workers on different major versions of Node.js. The two may compute
 * different results from the same log, but the state that clients have seen must survive the change:
 * - Before a leader transfers leadership, it logs a state hash. If it is stopping, and its successor may run another
 *   version, it also takes a snapshot (`retire`).
 * - A new leader that runs another version than its predecessor first looks for a worker or a snapshot that has the
 *   state as the predecessor's version computed it (`#takeOver`).
 */
import { FAILING_JOB, NOTABLE_MILLIS, UNVERIFIED_REPLAY } from '../../../base/alarms/kinds.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';
import type { WorkerEffects, WorkerEvent } from '../../../core/effects.ts';
import type { Incarnation, Index, ReplayNote } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import { encodeNoteBatch } from '../../../wire/batch/batch.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { DriverObserver } from '../driver.ts';
import type { RunningWorker } from '../running-worker.ts';
import { NODE_MAJOR, nodeMajorOf } from './node-version.ts';
import type { ReplayGuard } from './replay-guard.ts';

/** Delay between a change of the state and the state hash that covers it. */
const STATE_HASH_MILLIS = 1000;
/** Time that a new leader waits for the other workers to connect to it. */
const FOLLOWERS_MILLIS = 500;
/**
 * A new leader whose predecessor ran another version of Node.js offers leadership to a worker on that version, for at
 * most this long. One offer may not be enough, because that worker may still be catching up.
 */
const OFFER_MILLIS = 5000;
/** Before a transfer of leadership, writes are held back while a state hash is logged, but for at most this long. */
const TRANSFER_MILLIS = 1000;
/** Longest time that a stopping leader waits for its final snapshot before it tries to transfer leadership. */
const STOP_MILLIS = 8000;
/**
 * If the transfer after STOP_MILLIS fails, the stopping leader waits at most this much longer for its snapshot. The
 * two waits together stay below the 30 seconds after which process supervisors commonly kill a process.
 */
const LAST_WORKER_MILLIS = 17_000;
/** A stopping scribe may fail a request a moment before its goodbye arrives. The goodbye is awaited for this long. */
const GOODBYE_MILLIS = 500;

/** Resolves when `work` has resolved or rejected, or after `millis` at the latest. */
const atMost = (millis: number, work: Promise<unknown>): Promise<void> =>
  new Promise((resolve) => {
    const cancel = systemClock.setTimer(millis, resolve);
    void work.then(cancel, cancel).then(resolve);
  });

interface StateHashWriterOptions {
  /** Returns true while nothing may be appended, because a deploy is testing new code on the latest state. */
  isHeld(): boolean;
  /** Takes a snapshot of the applied state. Returns null if automatic snapshots are off. */
  takeSnapshot(): Promise<Snapshot> | null;
}

export class StateHashWriter implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #options: StateHashWriterOptions;
  /** Cancels the timer for the next state hash. Non-null from when a state hash is due until it is logged. */
  #cancelTimer: (() => void) | null = null;
  /** Resolves when the last call of `#logStateHash` has ended. */
  #turn: Promise<unknown> = Promise.resolve();
  /** Number of operations that are holding new commands back. */
  #holds = 0;
  /** Whether another worker has connected since `#considerNewcomers` last ran. */
  #hasNewcomer = false;
  /** Whether a state hash is due for a newly connected worker, although the state has not changed. */
  #owesStateHash = false;
  #lastSnapshot: Promise<Snapshot> | null = null;

  constructor(worker: RunningWorker, guard: ReplayGuard, options: StateHashWriterOptions) {
    this.#worker = worker;
    this.#guard = guard;
    this.#options = options;
    worker.driver.observe(this);
  }

  /**
   * True while new commands must wait. One reason to wait is that the leader's version of Node.js has changed. The log
   * must show which version answered each command, so the new leader first logs a mark with its own version.
   */
  get holdsWrites(): boolean {
    return this.#holds > 0 || (this.#guard.followsOtherVersion && this.#leads);
  }

  applied(): void {
    if (this.#cancelTimer !== null || !this.#isInCharge || !(this.#isDue || this.#hasNewcomer)) return;
    this.#cancelTimer = systemClock.setTimer(this.#guard.followsOtherVersion ? 0 : STATE_HASH_MILLIS, async () => {
      await this.#worker.alarms
        .attempt(FAILING_JOB, 'the worker cannot log a state hash', async () => {
          await this.#considerNewcomers();
          await this.#logStateHash();
        })
        .catch(() => pause(STATE_HASH_MILLIS));
      this.#cancelTimer = null;
      this.applied();
    });
  }

  stepped(_effects: WorkerEffects, event: WorkerEvent): void {
    if (event.kind !== 'linkUp' || event.peer.role !== 'worker') return;
    this.#hasNewcomer = true;
    this.applied();
  }

  stopped(): void {
    this.#cancelTimer?.();
  }

  /** Logs a state hash if one is due, and waits at most TRANSFER_MILLIS for that. Never rejects. */
  logStateHashNow(): Promise<void> {
    return atMost(TRANSFER_MILLIS, this.#logStateHash());
  }

  /**
   * For a new leader whose predecessor ran another version of Node.js: waits until this worker has logged its first
   * mark, or has given up leading (see `#takeOver`). The wait is limited, and never rejects.
   */
  awaitTakeOver(): Promise<void> {
    return atMost(2 * OFFER_MILLIS, this.#logStateHash());
  }

  /**
   * Logs a state hash that covers every command that this worker has answered, and then transfers leadership to `to`.
   *
   * Resolves with false and does neither if `to` runs another version of Node.js and results may depend on the version.
   * `to` would then need a snapshot of this worker's state, and making one would hold writes back for too long.
   */
  async transferLeadership(to: Incarnation): Promise<boolean> {
    const isAlike = !this.#guard.dependsOnNodeVersion || (await this.#learnersOn(NODE_MAJOR)).includes(to);
    return isAlike && (await this.#transferToAlike(to));
  }

  /**
   * Gives up leadership before a planned stop. Prefers a successor on the same version of Node.js. If there is none,
   * takes a snapshot first, because the next leader may run another version.
   */
  async retire(): Promise<void> {
    if (!this.#leads) return void (await this.#worker.driver.transferLeadership());
    if (!this.#guard.dependsOnNodeVersion) return void (await this.#transferToAlike(null));
    const [alike] = await this.#learnersOn(NODE_MAJOR);
    if (alike !== undefined && (await this.#transferToAlike(alike))) return;
    this.#holds++; // never released, because the snapshot must include every command that this worker has answered
    const isTransferred = await this.#transferAfter(STOP_MILLIS, () => this.#leaveSnapshotIfPossible(), null);
    if (!isTransferred && this.#lastSnapshot !== null) await atMost(LAST_WORKER_MILLIS, this.#lastSnapshot);
  }

  get #leads(): boolean {
    const { isServing, core } = this.#worker.driver;
    return core.role === 'leader' && core.missingEntry === null && isServing;
  }

  /** Until the log names its code, each worker has the initial state of its own code, which no other worker must match. */
  get #isInCharge(): boolean {
    const { driver, host } = this.#worker;
    return this.#leads && driver.appliedTerm === driver.core.term && host.isNamed;
  }

  get #isDue(): boolean {
    return (
      this.#guard.changedAt > this.#guard.verifiedThrough || this.#guard.followsOtherVersion || this.#owesStateHash
    );
  }

  /**
   * Decides whether to log a state hash only so that a newly connected worker can check its state. That worker starts
   * from the newest snapshot. If the snapshot already covers the last mark, the worker needs a new mark, and on an idle
   * cluster none would come.
   *
   * This is useful only if the state machine provides `digest`. Otherwise a state hash is just a checksum of the
   * commands' results. The new worker has restored that checksum from the snapshot, so it would always match.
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
      this.#owesStateHash = true; // the scribes may not have answered, and an unneeded state hash does no harm
    }
  }

  #transferToAlike(to: Incarnation | null): Promise<boolean> {
    return this.#transferAfter(TRANSFER_MILLIS, () => this.#logStateHash(), to);
  }

  /**
   * Holds back writes, waits until the whole log is applied, and runs `work`. When `work` has finished, or after
   * `millis` at the latest, transfers leadership to `to`.
   */
  async #transferAfter(millis: number, work: () => Promise<void>, to: Incarnation | null): Promise<boolean> {
    const { driver, alarms } = this.#worker;
    this.#holds++;
    const { index } = driver.core.tail;
    const failure = 'the worker cannot log a state hash or take a snapshot before it transfers leadership';
    const working = alarms.attempt(FAILING_JOB, failure, async () => {
      if (await this.#until(() => driver.applied >= index)) await work();
    });
    await atMost(millis, working);
    const isTransferred = await driver.transferLeadership(to);
    assert(this.#holds >= 1, 'writes stay held until the transfer of leadership has ended');
    this.#holds--;
    driver.step({ kind: 'tick' });
    return isTransferred;
  }

  /** Leaves a snapshot, unless the whole cluster is being stopped and too few scribes are left to store one. */
  async #leaveSnapshotIfPossible(): Promise<void> {
    const { readiness, log } = this.#worker.options;
    try {
      if (!readiness.isClusterStopping) return await this.#leaveSnapshot();
    } catch (error) {
      if (!readiness.isClusterStopping) await pause(GOODBYE_MILLIS);
      if (!readiness.isClusterStopping) throw error;
    }
    log.info({}, 'most scribes have stopped, so this worker leaves no snapshot; the next start replays the log');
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

  /** Returns the index of the newest snapshot on the scribes; 0 if there is none. */
  async #newestSnapshot(): Promise<Index> {
    const { options, members, signal } = this.#worker;
    return (await listSnapshots(options.access, members.scribeAddresses, signal))[0]?.snapshot.id.index ?? 0;
  }

  /** Logs a mark and its state hash, if one is due. Calls run one at a time, since workers remember only one mark. */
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
   * Prepares this leader to take over from a leader that ran another version of Node.js. This worker's replay of the
   * log may have produced a different state than clients have seen. To preserve what they have seen:
   *
   * 1. This worker offers leadership to a worker that runs the previous leader's version.
   * 2. If none takes over, this worker announces the newest snapshot in the log. A worker restarts from that snapshot
   *    if its own replay of the covered entries may be wrong (replay-guard.ts).
   *
   * Resolves with false if this worker no longer leads.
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
    const what =
      `Node.js ${NODE_MAJOR} has replayed ${unverified}, which Node.js ${answeredBy} originally applied; ` +
      'no state hash verifies the result';
    alarms.raise(UNVERIFIED_REPLAY, what, { forMillis: NOTABLE_MILLIS });
    return true;
  }

  /** Returns the learners that run Node.js `nodeMajor` and have not halted, the most up-to-date first. */
  async #learnersOn(nodeMajor: number): Promise<readonly Incarnation[]> {
    const { peers, learners } = this.#worker;
    try {
      const fit = (await peers.workers(learners()))
        .map(({ status }) => status)
        .filter((status) => nodeMajorOf(status) === nodeMajor && status.notReady?.startsWith('HALTED') !== true);
      return fit
        .toSorted((left, right) => right.appliedIndex - left.appliedIndex)
        .map(({ incarnation }) => incarnation);
    } catch {
      return []; // a status is malformed
    }
  }

  /** Appends `note` to the log. Resolves with true when it is applied, or with false if leadership is lost first. */
  async #log(note: ReplayNote): Promise<boolean> {
    const { driver } = this.#worker;
    const mayAppend = (): boolean => driver.core.canPropose && !this.#options.isHeld();
    // Hold new commands back until the core accepts the note. On a busy leader, they could otherwise starve the note.
    this.#holds++;
    while (!mayAppend() && (await this.#until(mayAppend)));
    this.#holds--;
    const batch = this.#isInCharge && mayAppend() ? encodeNoteBatch(driver.nextPlace(), note) : null;
    driver.step(batch === null ? { kind: 'tick' } : { kind: 'propose', batch });
    return batch !== null && (await this.#until(() => driver.applied >= batch.firstIndex));
  }

  /** Waits until `holds` returns true. Resolves with false if this worker's leadership of the term ends first. */
  async #until(holds: () => boolean): Promise<boolean> {
    const { core } = this.#worker.driver;
    for (const { term } = core; this.#leads && core.term === term; ) {
      if (holds()) return true;
      await this.#worker.driver.nextStep();
    }
    return false;
  }
}
