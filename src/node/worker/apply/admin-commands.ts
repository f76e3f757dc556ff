/**
 * An admin command, or order, is a log entry that every worker obeys. There are two kinds. A code upgrade replaces the
 * code of the state machine. A skip order leaves out a poison entry, a command that kills the state machine (R33).
 *
 * On the leader, this file appends such orders and reports their outcome. On every worker, it carries out committed
 * skip orders.
 *
 * A worker is *stuck* when it has stopped applying entries just before a poison entry (poison-entries.ts). A stuck
 * leader still commits entries, so it can append the skip order. As long as the leader is stuck, this file also keeps
 * trying to transfer the leadership to another worker.
 */
import { announceChange } from '../../../base/changes.ts';
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { assert } from '../../../core/assert.ts';
import type { WorkerEffects, WorkerOptions } from '../../../core/effects.ts';
import { type Batch, type CodeUpgrade, type Index, lastIndex } from '../../../core/types.ts';
import { encodeCodeUpgradeBatch, encodeSkipBatch } from '../../../wire/batch/batch.ts';
import type { DriverObserver, WorkerDriver } from '../driver.ts';
import { stillUnknown } from '../health/cluster-view.ts';
import type { PoisonEntries } from './poison-entries.ts';

/**
 * A skip order can make a worker restart, to rebuild its state. The restart is delayed by this long, so that the reply
 * to the operator is sent first.
 */
const ANSWER_MILLIS = 100;
/** The time between two attempts of a stuck leader to transfer its leadership, in election timeouts. */
const TIMEOUTS_BETWEEN_OFFERS = 2;

interface AdminCommandsOptions {
  readonly poison: PoisonEntries;
  readonly timing: WorkerOptions;
  readonly clock: Clock;
  readonly log: Logger;
  /** Restarts the worker, in order to rebuild its state without a skipped entry. The caller stops the driver first. */
  restart(): void;
}

export class AdminCommands implements DriverObserver {
  readonly #driver: WorkerDriver;
  readonly #options: AdminCommandsOptions;
  /** The callers that wait for an order of this leader to take effect, by the log index of the order. */
  readonly #callers = new Map<Index, { resolve(): void; reject(error: ScriptoriumError): void }>();
  #cancelOffer: (() => void) | null = null;

  constructor(driver: WorkerDriver, options: AdminCommandsOptions) {
    this.#driver = driver;
    this.#options = options;
    driver.observe(this);
  }

  /**
   * Orders all workers to skip a log entry. Resolves when the order is committed. Rejects with CHANGE_REFUSED if this
   * worker is not stuck before that entry. Rejects with NOT_LEADER if this worker does not lead.
   */
  skip(index: Index): Promise<void> {
    const driver = this.#driver;
    if (driver.isStopped || !driver.core.canPropose) return Promise.reject(driver.notLeader());
    // If the entry is already skipped, this request is a retry after a lost answer.
    if (this.#options.poison.skipped.has(index)) return Promise.resolve();
    const refusal = this.#options.poison.whyNotSkip(index);
    return refusal === null ? this.#append(encodeSkipBatch(driver.nextPlace(), index)) : Promise.reject(refusal);
  }

  /** Orders all workers to upgrade their code. Resolves when this worker has upgraded. Rejects with NOT_LEADER. */
  upgradeCode(codeUpgrade: CodeUpgrade): Promise<void> {
    const driver = this.#driver;
    if (!driver.isServing || !driver.core.canPropose) return Promise.reject(driver.notLeader());
    return this.#append(encodeCodeUpgradeBatch(driver.nextPlace(), codeUpgrade));
  }

  committed(batches: readonly Batch[]): void {
    assert(batches.length > 0, 'observers are only called with at least one committed batch');
    for (const { skipped, firstIndex } of batches) {
      if (skipped === undefined) continue;
      this.#obeySkip(skipped, firstIndex);
      this.#done(firstIndex);
    }
    // A stuck worker applies neither the poison entry nor any later entry. Report those entries as applied anyway, so
    // that the core frees their memory. After a skip order, the worker rebuilds its state from the scribes' log.
    const last = lastIndex(batches[batches.length - 1] as Batch);
    const { stuckAt } = this.#options.poison;
    if (stuckAt !== null && stuckAt <= last) this.#driver.step({ kind: 'applied', index: last });
  }

  applied(batches: readonly Batch[]): void {
    const { poison, log } = this.#options;
    for (const { codeUpgrade, firstIndex } of batches) {
      if (codeUpgrade === undefined) continue;
      if (!poison.skipped.has(firstIndex)) log.info(codeUpgrade.to, 'the log names the state machine');
      this.#done(firstIndex);
      announceChange();
    }
  }

  stepped({ changed }: WorkerEffects): void {
    if (!changed) return;
    const { role, missingEntry } = this.#driver.core;
    if (role === 'leader') this.#offerLeadership();
    else this.#fail(outcomeUnknown);
    if (missingEntry !== null) this.#fail(stillUnknown);
  }

  stopped(gone: () => ScriptoriumError): void {
    this.#fail(gone);
    this.#cancelOffer?.();
  }

  /** Appends the order in `batch`. Resolves when the order has taken effect. */
  #append(batch: Batch): Promise<void> {
    assert(batch.count === 1, 'an order is a batch of exactly one entry');
    assert(!this.#callers.has(batch.firstIndex), 'no two pending orders have the same log index');
    const done = new Promise<void>((resolve, reject) => this.#callers.set(batch.firstIndex, { resolve, reject }));
    this.#driver.step({ kind: 'propose', batch });
    return done;
  }

  #done(index: Index): void {
    this.#callers.get(index)?.resolve();
    this.#callers.delete(index);
  }

  #fail(error: () => ScriptoriumError): void {
    for (const { reject } of this.#callers.values()) reject(error());
    this.#callers.clear();
  }

  /**
   * Carries out a skip order. If the state machine has already received the skipped entry, or the worker is stuck at or
   * beyond that entry, the worker restarts and rebuilds its state without the entry.
   * @param index The log index of the entry to skip.
   * @param order The log index of the skip order itself.
   */
  #obeySkip(index: Index, order: Index): void {
    const { poison, clock, restart } = this.#options;
    const hasReachedEntry = (poison.stuckAt ?? 0) >= index || this.#driver.applier.handed >= index;
    if (!poison.skip(index, order) || !hasReachedEntry) return;
    this.#driver.applier.discard();
    clock.setTimer(ANSWER_MILLIS, () => {
      if (this.#driver.isStopped) return;
      this.#driver.stop();
      restart();
    });
  }

  /** Keeps trying to transfer leadership while this leader is stuck. Another worker may survive the poison entry. */
  #offerLeadership(): void {
    const { poison, clock, timing } = this.#options;
    if (this.#driver.isStopped || this.#driver.core.role !== 'leader' || poison.stuckAt === null) return;
    this.#cancelOffer?.();
    this.#cancelOffer = clock.setTimer(TIMEOUTS_BETWEEN_OFFERS * timing.electionTimeoutMinMillis, () => {
      void this.#driver.transferLeadership();
      this.#offerLeadership();
    });
  }
}

/** Returns the error for an order that was in the log, but not committed, when this worker stopped leading. */
const outcomeUnknown = (): ScriptoriumError =>
  new ScriptoriumError(
    'LEADERSHIP_LOST',
    'this worker no longer leads, but the code upgrade or skip may still take effect; check `scriptorium status`',
  );
