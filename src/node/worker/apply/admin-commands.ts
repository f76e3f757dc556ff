/**
 * Admin commands are log entries that all workers obey: to replace the state machine (M07), or to skip an entry that ends it (R33).
 * This file gives them as leader, and keeps a worker useful that has stopped before such a poison entry.
 */
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { WorkerEffects, WorkerOptions } from '../../../core/effects.ts';
import { type Batch, type CodeUpgrade, type Index, lastIndex } from '../../../core/types.ts';
import { encodeCodeUpgradeBatch, encodeSkipBatch } from '../../../wire/batch/batch.ts';
import type { DriverObserver, WorkerDriver } from '../driver.ts';
import { stillUnknown } from '../health/cluster-view.ts';
import type { PoisonEntries } from './poison-entries.ts';

/** Time for the answer to an order to skip an entry to leave, before the links are closed for a restart. */
const ANSWER_MILLIS = 100;
/** A leader that has stopped before a poison entry asks another worker to lead every so many election timeouts. */
const TIMEOUTS_BETWEEN_OFFERS = 2;

interface AdminCommandsOptions {
  readonly poison: PoisonEntries;
  readonly timing: WorkerOptions;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called when the driver has stopped, because the state machine must be rebuilt without a skipped entry. */
  restart(): void;
}

export class AdminCommands implements DriverObserver {
  readonly #driver: WorkerDriver;
  readonly #options: AdminCommandsOptions;
  /** Who waits for an order of this leader to take effect, by its place in the log. */
  readonly #callers = new Map<Index, { resolve(): void; reject(error: ScriptoriumError): void }>();
  #cancelOffer: (() => void) | null = null;

  constructor(driver: WorkerDriver, options: AdminCommandsOptions) {
    this.#driver = driver;
    this.#options = options;
    driver.observe(this);
  }

  /**
   * Orders all workers to skip a log entry. Resolves when the order is committed. Rejects with CHANGE_REFUSED if this
   * worker has not stopped before that entry, and with NOT_LEADER.
   */
  skip(index: Index): Promise<void> {
    const driver = this.#driver;
    if (driver.isStopped || !driver.core.canPropose) return Promise.reject(driver.notLeader());
    if (this.#options.poison.skipped.has(index)) return Promise.resolve(); // the answer to the first request was lost
    const refusal = this.#options.poison.whyNotSkip(index);
    return refusal === null ? this.#give(encodeSkipBatch(driver.nextPlace(), index)) : Promise.reject(refusal);
  }

  /** Orders all workers to replace the state machine. Resolves when this one has. Rejects with NOT_LEADER. */
  upgradeCode(codeUpgrade: CodeUpgrade): Promise<void> {
    const driver = this.#driver;
    if (!driver.isServing || !driver.core.canPropose) return Promise.reject(driver.notLeader());
    return this.#give(encodeCodeUpgradeBatch(driver.nextPlace(), codeUpgrade));
  }

  committed(batches: readonly Batch[]): void {
    for (const { skipped, firstIndex } of batches) {
      if (skipped === undefined) continue;
      this.#obeySkip(skipped, firstIndex);
      this.#done(firstIndex);
    }
    // Nothing after a poison entry is applied here. It need not be kept either: the state is rebuilt from the log.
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
    }
  }

  stepped({ changed }: WorkerEffects): void {
    if (!changed) return;
    const { role, missingEntry } = this.#driver.core;
    if (role === 'leader') this.#letOthersTry();
    else this.#fail(unsettled);
    if (missingEntry !== null) this.#fail(stillUnknown);
  }

  stopped(gone: () => ScriptoriumError): void {
    this.#fail(gone);
    this.#cancelOffer?.();
  }

  #give(batch: Batch): Promise<void> {
    const given = new Promise<void>((resolve, reject) => this.#callers.set(batch.firstIndex, { resolve, reject }));
    this.#driver.step({ kind: 'propose', batch });
    return given;
  }

  #done(index: Index): void {
    this.#callers.get(index)?.resolve();
    this.#callers.delete(index);
  }

  #fail(error: () => ScriptoriumError): void {
    for (const { reject } of this.#callers.values()) reject(error());
    this.#callers.clear();
  }

  /** If the state machine has applied the entry, or has stopped before it, it must start again without it. */
  #obeySkip(index: Index, order: Index): void {
    const { poison, clock, restart } = this.#options;
    const hasMet = (poison.stuckAt ?? 0) >= index || this.#driver.applier.handed >= index;
    if (!poison.skip(index, order) || !hasMet) return;
    this.#driver.applier.discard();
    clock.setTimer(ANSWER_MILLIS, () => {
      if (this.#driver.isStopped) return;
      this.#driver.stop();
      restart();
    });
  }

  /** While this worker leads and has stopped before a poison entry, another one may be able to apply it. */
  #letOthersTry(): void {
    const { poison, clock, timing } = this.#options;
    if (this.#driver.isStopped || this.#driver.core.role !== 'leader' || poison.stuckAt === null) return;
    this.#cancelOffer?.();
    this.#cancelOffer = clock.setTimer(TIMEOUTS_BETWEEN_OFFERS * timing.electionTimeoutMinMillis, () => {
      void this.#driver.transferLeadership();
      this.#letOthersTry();
    });
  }
}

/** The outcome of an order that was in the log, but not committed, when this worker stopped leading. */
const unsettled = (): ScriptoriumError =>
  new ScriptoriumError(
    'LEADERSHIP_LOST',
    'another worker may lead now; the order may still take effect, which `status` shows',
  );
