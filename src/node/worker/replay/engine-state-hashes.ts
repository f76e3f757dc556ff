/**
 * Logs and verifies the state hashes of an engine, such as Redis. "Server" here means the engine's server. A worker has
 * "diverged" if its server's state does not match a logged hash. `ReplayGuard` then restarts that worker.
 *
 * A state machine hashes its whole state at one index of the log. An engine cannot do that: the leader's server
 * executes commands before they are logged, and its state may be too large to hash in one step. So the server hashes
 * one part of the state after another. It appends each hash to the log right after the last change that the hash
 * covers. One such series of hashes over the whole state is called a pass.
 *
 * This file decides when a pass is due: after a change of the state, and when a worker has joined or caught up.
 * Nothing else starts a pass, so the log of an idle cluster stops growing.
 */

import { ACCEPTED_DIFFERENCE, FAILING_JOB, NOTABLE_MILLIS } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { WorkerEffects, WorkerEvent } from '../../../core/effects.ts';
import type { Batch, Index, Term } from '../../../core/types.ts';
import { encodeNoteBatch } from '../../../wire/batch/batch.ts';
import { MAX_STATE_HASH_BYTES } from '../../../wire/batch/replay-note.ts';
import type { DriverObserver } from '../driver.ts';
import type { EngineServer } from '../engine.ts';
import type { EngineGuard, RunningWorker } from '../running-worker.ts';

/** The pause before each pass. */
const PAUSE_MILLIS = 1000;
/** A diverged leader tries this many times to transfer its leadership. Other workers may need a moment to connect. */
const TRANSFER_ATTEMPTS = 3;
const TRANSFER_PAUSE_MILLIS = 1000;

export class EngineStateHashes implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #guard: EngineGuard;
  readonly #server: EngineServer;
  /** Whether the state has changed, or a worker has joined, since the last pass began. */
  #isDue = true;
  /**
   * Whether a learner was lagging when the last pass began. Such a learner reaches the hashes late, and an engine may
   * be unable to verify a hash that is old. Another pass therefore runs once the learner has caught up.
   */
  #awaitsLearner = false;
  /** The term in which a pass is about to begin or under way; null if none is. */
  #passTerm: Term | null = null;
  /**
   * The term in which this server last appended a state hash; null if it never has. The hashes of that term are the
   * server's own, so the server does not verify them.
   */
  #appendedTerm: Term | null = null;
  #cancelPause: () => void = () => {};
  /**
   * The periodic job that transfers leadership away from a diverged worker. Null if this worker has not diverged.
   *
   * The constructor is the only place that starts the job. A worker that diverges restarts, remembers the divergence,
   * and creates a new `EngineStateHashes`.
   */
  readonly #transfers: PeriodicTask | null;
  #failedTransfers = 0;

  constructor(worker: RunningWorker, guard: EngineGuard, server: EngineServer) {
    this.#worker = worker;
    this.#guard = guard;
    this.#server = server;
    this.#transfers =
      worker.options.poison.divergence === null
        ? null
        : periodicJob(worker.alarms, 'the worker cannot find another worker to lead', TRANSFER_PAUSE_MILLIS, () =>
            this.#passLeadOn(),
          );
    worker.driver.observe(this);
  }

  /** Makes a pass due, and schedules it if this worker leads. */
  request(): void {
    this.#isDue = true;
    this.#schedule();
  }

  /**
   * Appends `hashes` to the log immediately. Returns false if this worker does not lead in `term`, or cannot accept
   * another proposal right now.
   */
  append(term: Term, hashes: Uint8Array): boolean {
    const { driver } = this.#worker;
    if (hashes.length > MAX_STATE_HASH_BYTES) {
      const message = `a state hash has ${hashes.length} bytes, but the limit is ${MAX_STATE_HASH_BYTES}; hash the state in smaller parts`;
      throw new ScriptoriumError('TOO_LARGE', message);
    }
    if (!this.#leadsIn(term) || !driver.canPropose) return false;
    this.#appendedTerm = term;
    driver.step({ kind: 'propose', batch: encodeNoteBatch(driver.nextPlace(), { kind: 'engine', hashes }) });
    return true;
  }

  /** Returns whether the server must verify a state hash that was logged in `term`. */
  mustVerify(term: Term): boolean {
    return term !== this.#appendedTerm && this.#server.verifyStateHash !== undefined;
  }

  /**
   * Asks the server to verify `hashes`, and reports any difference to `ReplayGuard`. The server must have applied the
   * log exactly up to `entry`.
   */
  async compare(entry: Index, hashes: Uint8Array): Promise<void> {
    const difference = (await this.#server.verifyStateHash?.(hashes)) ?? null;
    if (difference !== null && !this.#worker.driver.isStopped) this.#guard.engineDiffers(entry, difference);
  }

  applied(batches: readonly Batch[]): void {
    this.#isDue ||= batches.some(({ kind }) => kind === 'command' || kind === 'noop');
    this.#schedule();
  }

  stepped(_effects: WorkerEffects, event: WorkerEvent): void {
    if (event.kind === 'linkUp' && event.peer.role === 'worker') this.request();
  }

  stopped(): void {
    this.#cancelPause();
    this.#transfers?.stop();
  }

  #leadsIn(term: Term): boolean {
    const { core, isServing } = this.#worker.driver;
    return core.role === 'leader' && core.term === term && core.missingEntry === null && isServing;
  }

  #schedule(): void {
    const { driver, host, learners } = this.#worker;
    const { term } = driver.core;
    if (this.#passTerm === term || !(this.#isDue || this.#awaitsLearner)) return;
    if (!this.#leadsIn(term) || driver.appliedTerm !== term || !host.isNamed) return;
    if (this.#server.logStateHashes === undefined || learners().length === 0) return;
    const { applied } = driver;
    this.#passTerm = term;
    this.#cancelPause();
    this.#cancelPause = systemClock.setTimer(PAUSE_MILLIS, async () => {
      await this.#worker.alarms
        .attempt(FAILING_JOB, 'the worker cannot log a state hash', () => this.#pass(term, applied))
        .catch(() => {
          this.#isDue = true;
        });
      if (this.#passTerm === term) this.#passTerm = null;
      this.#schedule();
    });
  }

  /**
   * Runs a pass if one is still due.
   * @param applied The index that this worker had applied when the pass was scheduled, `PAUSE_MILLIS` ago. A learner
   * that has not reached it yet counts as lagging.
   */
  async #pass(term: Term, applied: Index): Promise<void> {
    const { peers, learners } = this.#worker;
    const addresses = learners();
    const current = (await peers.workers(addresses)).filter(({ status }) => status.appliedIndex >= applied);
    this.#awaitsLearner = current.length < addresses.length;
    if (!this.#leadsIn(term) || (this.#awaitsLearner && !this.#isDue)) return;
    this.#isDue = false;
    await this.#server.logStateHashes?.();
  }

  /**
   * Recovers a leader that has halted because its state differs from a logged state hash. A diverged worker is normally
   * repaired from the leader's snapshot, so this leader first tries to hand leadership to a worker that has not halted.
   *
   * If the handover fails, no worker is known to have the state that was hashed. But the log still has every committed
   * change. So the leader orders all workers to skip the entry with the state hash, and the cluster continues with the
   * state that results from replaying the log.
   */
  async #passLeadOn(): Promise<void> {
    const { driver, peers, learners, adminCommands, options } = this.#worker;
    const { stuckAt, divergence } = options.poison;
    if (driver.core.role !== 'leader' || stuckAt === null || divergence === null) {
      this.#failedTransfers = 0;
      return;
    }
    const others = await peers.workers(learners());
    const fit = others.find(({ status }) => status.notReady?.startsWith('HALTED') !== true);
    if (fit !== undefined && (await driver.transferLeadership(fit.status.incarnation))) return;
    if (++this.#failedTransfers < TRANSFER_ATTEMPTS) return;
    await adminCommands.skip(stuckAt);
    const what = `${divergence}, and no other worker can lead; the cluster continues with the state rebuilt from the log`;
    options.alarms.raise(ACCEPTED_DIFFERENCE, what, { forMillis: NOTABLE_MILLIS });
  }
}
