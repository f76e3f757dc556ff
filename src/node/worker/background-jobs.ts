/**
 * Starts and stops a worker's background work: snapshots, code deploys, state hashes and services. It also runs the
 * watch for poison entries, the reconciler of the members, the throttle for scribes that catch up, and the job that
 * moves the leadership into the preferred zone. Each incarnation of the worker has its own jobs.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import type { SnapshotBase } from '../../core/types.ts';
import { isMisplaced } from '../../core/worker/leader-zone.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { PoisonWatch } from './apply/poison-watch.ts';
import { Deploys } from './code/deploys.ts';
import { watchLeaderZone } from './placement/leader-watch.ts';
import { ReconcilerDriver } from './placement/reconciler-driver.ts';
import { throttleForCatchUp } from './proposals/catch-up-throttle.ts';
import { ReplayGuard } from './replay/replay-guard.ts';
import { StateHashWriter } from './replay/state-hash-writer.ts';
import type { RunningWorker } from './running-worker.ts';
import { Services } from './services.ts';
import { SnapshotScheduler } from './snapshots/scheduler.ts';
import { Snapshots } from './snapshots/snapshots.ts';

export class BackgroundJobs {
  readonly snapshots: Snapshots;
  readonly scheduler: SnapshotScheduler;
  readonly deploys: Deploys;
  readonly poisonWatch: PoisonWatch;
  readonly services: Services;
  readonly reconciler: ReconcilerDriver;
  readonly guard: ReplayGuard;
  /** Null if the worker runs an engine, such as Redis. `EngineStateHashes` then writes the state hashes. */
  readonly stateHashWriter: StateHashWriter | null;
  readonly #jobs: { stop(): void }[];
  readonly #worker: RunningWorker;
  readonly #ending = new AbortController();

  constructor(
    parts: Omit<RunningWorker, 'peers' | 'signal' | 'alarms' | 'transferLeadership'>,
    start: SnapshotBase | null,
  ) {
    const { options, host } = parts;
    const peers = new Peers(options.access);
    const { signal } = this.#ending;
    const worker: RunningWorker = {
      ...parts,
      peers,
      signal,
      alarms: options.alarms.until(signal),
      transferLeadership: (to) => (this.stateHashWriter ?? parts.driver).transferLeadership(to),
    };
    this.#worker = worker;
    const guard = new ReplayGuard(worker);
    this.guard = guard;
    this.stateHashWriter =
      host.copy !== null
        ? null
        : new StateHashWriter(worker, guard, {
            isHeld: () => this.deploys.holdsWrites,
            takeSnapshot: () =>
              this.snapshots.status.logBytes === null
                ? null
                : this.snapshots.urgently(() => this.snapshots.takeApplied()),
          });
    this.snapshots = new Snapshots(worker, guard, this.stateHashWriter);
    this.scheduler = new SnapshotScheduler(worker, this.snapshots);
    this.poisonWatch = new PoisonWatch(worker);
    this.services = new Services(worker, this.snapshots, this.scheduler);
    this.deploys = new Deploys(worker, this.snapshots, this.services);
    this.reconciler = new ReconcilerDriver(worker);
    this.#jobs = [this.deploys, this.poisonWatch, this.scheduler, this.reconciler, throttleForCatchUp(worker)];
    if (isMisplaced(options)) this.#jobs.push(watchLeaderZone(worker));
    host.begin(worker, start, this.services, guard);
  }

  get holdsWrites(): boolean {
    return this.deploys.holdsWrites || this.stateHashWriter?.holdsWrites === true;
  }

  /**
   * Lets the services finish their work before a planned stop. Returns null if no service has a `flush` hook.
   *
   * The archive is written by one of these services. A state hash is logged before they flush, so that the archive
   * gets a hash that covers the last commands.
   */
  flush(): Promise<unknown> | null {
    if (!this.services.canFlush) return null;
    return this.stateHashWriter?.logStateHashNow().then(() => this.services.flush()) ?? this.services.flush();
  }

  /** Stops all jobs. Resolves when the services have stopped and no temporary copy of the state is left. */
  async stop(): Promise<void> {
    this.#ending.abort(new ScriptoriumError('CLOSED', 'the worker stopped or restarted', { outcome: 'unknown' }));
    for (const job of this.#jobs) job.stop();
    const servicesEnded = this.services.stop();
    this.#worker.peers.close();
    await this.snapshots.ended();
    await servicesEnded;
  }
}
