/**
 * Writes and reads the state hashes of an engine. `ReplayGuard` acts on a difference, as it does for a state machine.
 *
 * A state machine hashes its whole state at a mark in the log. An engine cannot do that: the leader's server is ahead of the log, and
 * its state may be too large to hash at once. So the server hashes one part after another, and puts each state hash at the place among
 * its effects where that holds. One such series over the whole state is a pass. This file decides when a pass is due: after a change of
 * the state, and for a worker that has joined or caught up. Nothing else leads to a pass, so an idle log comes to rest.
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
/** A leader that has stopped before a state hash tries so often to pass the lead on. The others may need a moment to link to it. */
const TRANSFER_ATTEMPTS = 3;
const TRANSFER_PAUSE_MILLIS = 1000;

export class EngineStateHashes implements DriverObserver {
  readonly #worker: RunningWorker;
  readonly #guard: EngineGuard;
  readonly #server: EngineServer;
  /** Whether the state has changed, or a worker has joined, since the last pass began. */
  #isDue = true;
  /** Whether some learner was behind when the last pass began. State hashes may expire, so it gets another pass when it has caught up. */
  #awaitsLearner = false;
  /** The term in which a pass is about to begin or under way; null if none is. */
  #passTerm: Term | null = null;
  /** The term in which this server last appended a state hash. It need not verify its own. */
  #appendedTerm: Term | null = null;
  #cancelPause: () => void = () => {};
  readonly #transfers: PeriodicTask | null;
  #failedTransfers = 0;

  constructor(worker: RunningWorker, guard: EngineGuard, server: EngineServer) {
    this.#worker = worker;
    this.#guard = guard;
    this.#server = server;
    this.#transfers =
      worker.options.poison.divergence === null
        ? null
        : periodicJob(worker.alarms, 'it cannot find a worker to lead', TRANSFER_PAUSE_MILLIS, () =>
            this.#passLeadOn(),
          );
    worker.driver.observe(this);
  }

  /** See `EngineLog.requestStateHashes`. */
  request(): void {
    this.#isDue = true;
    this.#schedule();
  }

  /** See `EngineLog.appendStateHash`. */
  append(term: Term, hashes: Uint8Array): boolean {
    const { driver } = this.#worker;
    if (hashes.length > MAX_STATE_HASH_BYTES) {
      const message = `a state hash has ${hashes.length} bytes, and at most ${MAX_STATE_HASH_BYTES} are allowed; hash smaller parts`;
      throw new ScriptoriumError('TOO_LARGE', message);
    }
    if (!this.#leadsIn(term) || !driver.core.canPropose) return false;
    this.#appendedTerm = term;
    driver.step({ kind: 'propose', batch: encodeNoteBatch(driver.nextPlace(), { kind: 'engine', hashes }) });
    return true;
  }

  /** Whether the server is to verify a state hash that was logged in this term. */
  mustVerify(term: Term): boolean {
    return term !== this.#appendedTerm && this.#server.verifyStateHash !== undefined;
  }

  /** The server must have applied the log up to `entry`, and no further. If its state differs, the worker's driver stops. */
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
        .attempt(FAILING_JOB, 'it cannot log a state hash', () => this.#pass(term, applied))
        .catch(() => {
          this.#isDue = true;
        });
      if (this.#passTerm === term) this.#passTerm = null;
      this.#schedule();
    });
  }

  /** `applied`: what this worker had applied before the pause. A learner that has not come so far counts as behind. */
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
   * This worker has stopped before a state hash. If it leads, no other can give it a snapshot, so it passes the lead to one that has not
   * stopped. If there is none, the state of the old leader is lost. The log still has every committed effect, so the cluster goes on with
   * what these give, rather than with nothing.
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
    const what = `${divergence}, and no other worker can lead; the state that the log gives counts now`;
    options.alarms.raise(ACCEPTED_DIFFERENCE, what, { forMillis: NOTABLE_MILLIS });
  }
}
