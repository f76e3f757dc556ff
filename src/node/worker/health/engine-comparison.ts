/**
 * Keeps the engines of all workers equal to the leader's, whose answers the clients have seen. The leader logs checks of its
 * state whenever any engine has changed. A worker that fails one says so in its status; the leader then takes a snapshot, and that
 * worker starts again from it. See docs/decisions/0040-redis-engine.md.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask, warnIn } from '../../../base/periodic-task.ts';
import type { Index } from '../../../core/types.ts';
import { listSnapshots } from '../../../net/rpc/snapshots.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { EngineHost } from '../apply/engine.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

const POLL_MILLIS = 1000;
/** A leader that differs tries so often to pass the lead on. The others may need a moment to link to it. */
const TRANSFER_ATTEMPTS = 3;
/** Snapshots for mending take at most this part of the time, should differences come again and again. */
const MENDING_SHARE = 1 / 10;

const differsAt = ({ engine }: WorkerStatus): Index => engine?.contents?.difference?.index ?? 0;

export class EngineComparison {
  readonly #worker: RunningWorker;
  readonly #engine: EngineHost;
  readonly #snapshots: Snapshots;
  readonly #polls: PeriodicTask;
  /** The term in which checks are being logged. */
  #comparingIn: number | null = null;
  /** Stands for the states of all engines when the last comparison began. */
  #compared = '';
  #isCounted = false;
  #transfers = 0;
  /** The entry that the last snapshot for mending covers, and when the next may begin. */
  #mended = { index: 0, nextAt: 0 };

  constructor(worker: RunningWorker, engine: EngineHost, snapshots: Snapshots) {
    this.#worker = worker;
    this.#engine = engine;
    this.#snapshots = snapshots;
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(worker.options.log));
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    const { peers, followers, driver, options } = this.#worker;
    const others = (await peers.workers(followers())).map(({ status }) => status);
    const { difference } = this.#engine.contents;
    const leads = driver.core.role === 'leader';
    if (difference !== null && !this.#isCounted) options.metrics.differences += 1;
    this.#isCounted = difference !== null;
    if (difference === null || !leads) this.#transfers = 0;
    if (difference !== null) await (leads ? this.#passLeadOn(others) : this.#reload(difference.index));
    else if (leads && others.length > 0) {
      this.#compare(others);
      await this.#mend(Math.max(...others.map(differsAt)));
    }
  }

  #compare(others: readonly WorkerStatus[]): void {
    const { driver, options } = this.#worker;
    const { term } = driver.core;
    const changes = others.map(({ incarnation, engine }) => `${incarnation}:${engine?.contents?.changes}`);
    const states = [term, this.#engine.contents.changes, ...changes.sort()].join();
    // An older worker would exit at the first check.
    const areAble = others.every(({ engine }) => engine?.contents !== undefined);
    if (!areAble || this.#comparingIn === term || states === this.#compared) return;
    const comparing = this.#engine.logChecks();
    if (comparing === null) return;
    this.#comparingIn = term;
    this.#compared = states;
    void comparing
      .then(() => {
        options.metrics.comparisons += 1;
      }, warnIn(options.log))
      .finally(() => {
        if (this.#comparingIn === term) this.#comparingIn = null;
      });
  }

  async #mend(needed: Index): Promise<void> {
    const began = systemClock.now();
    if (needed <= this.#mended.index || began < this.#mended.nextAt || this.#worker.driver.applied < needed) return;
    try {
      this.#mended.index = (await this.#snapshots.takeApplied()).id.index;
      this.#worker.options.log.warn(
        { index: this.#mended.index },
        'stored a snapshot for a worker whose engine differs',
      );
    } finally {
      this.#mended.nextAt = began + (systemClock.now() - began) / MENDING_SHARE;
    }
  }

  async #reload(index: Index): Promise<void> {
    const { options, driver, members, signal, restart } = this.#worker;
    const snapshots = await listSnapshots(options.access, members.scribeAddresses, signal);
    if (!snapshots.some(({ snapshot, isWhole }) => isWhole && snapshot.id.index >= index)) return;
    if (driver.core.role === 'leader' || this.#engine.contents.difference === null) return;
    restart(new ScriptoriumError('STATE_MACHINE_FAILED', "the engine differs from the leader's"), index);
  }

  /** If no engine is known to be right, the cluster goes on with this one rather than with none. */
  async #passLeadOn(others: readonly WorkerStatus[]): Promise<void> {
    const { driver, options } = this.#worker;
    const right = others.find(({ engine }) => engine?.contents?.difference === null);
    if (right !== undefined && (await driver.transferLeadership(right.incarnation))) return;
    if (++this.#transfers < TRANSFER_ATTEMPTS || driver.core.role !== 'leader') return;
    options.log.error({}, "this engine differs from the last leader's, and no other can lead; its state counts now");
    this.#engine.acceptDifference();
  }
}
