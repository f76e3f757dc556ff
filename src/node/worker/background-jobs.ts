/**
 * Starts and stops a worker's background work: snapshots, code deploys, state hashes and services. It also runs the
 * watch for poison entries, the reconciler of the members, the throttle for scribes that catch up, and the job that
 * moves the leadership to its preferred place. Each incarnation of the worker has its own jobs.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import type { SnapshotBase } from '../../core/types.ts';
import { isMisplaced } from '../../core/worker/leader-placement.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { PoisonWatch } from './apply/poison-watch.ts';
import { Deploys } from './code/deploys.ts';
import { BoundsWatch } from './health/bounds-watch.ts';
import type { FollowerDriver } from './placement/follower-driver.ts';
import { watchLeaderPlacement } from './placement/leader-watch.ts';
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
  readonly boundsWatch: BoundsWatch;
  /** Changes the members: shard 0 follows the peers and spares, and every other shard follows shard 0. */
  readonly reconciler: Pick<ReconcilerDriver, 'status' | 'askToJoin' | 'stop'> &
    Partial<Pick<ReconcilerDriver, 'checkAddition'>>;
  readonly guard: ReplayGuard;
  /** Null if the worker runs an engine, such as Redis. `EngineStateHashes` then writes the state hashes. */
  readonly stateHashWriter: StateHashWriter | null;
  readonly #jobs: { stop(): void }[];
  readonly #worker: RunningWorker;
  readonly #ending = new AbortController();

  /** `Follower` is null in shard 0, so that a cluster without named machines need not load that class. */
  constructor(
    parts: Omit<RunningWorker, 'peers' | 'signal' | 'alarms' | 'transferLeadership'>,
    start: SnapshotBase | null,
    Follower: typeof FollowerDriver | null,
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
    const { shard = 0 } = options.access;
    this.reconciler = Follower === null ? new ReconcilerDriver(worker) : new Follower(worker, shard);
    this.#jobs = [this.deploys, this.poisonWatch, this.scheduler, this.reconciler, throttleForCatchUp(worker)];
    this.boundsWatch = new BoundsWatch(worker, () => this.services.measureBounds());
    this.#jobs.push(this.boundsWatch);
    if (shard !== 0 || isMisplaced(options)) this.#jobs.push(watchLeaderPlacement(worker, shard));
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
