/**
 * Runs the core's `ShardFollower` in a worker of any shard but shard 0. While the worker leads, the driver asks the
 * scribes what they know of shard 0's voters, and requests the change that the follower decides on.
 *
 * A cluster may have 64 shards, and its members seldom change. So a leader at rest asks only one scribe at a time, and
 * takes the scribes in turn. It asks all scribes when a link or its role changes, and while it has something to do.
 */

import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { WorkerEffects, WorkerEvent } from '../../../core/effects.ts';
import { scribeKey } from '../../../core/messages.ts';
import { membersOf } from '../../../core/quorum.ts';
import { shardNumbered } from '../../../core/shards.ts';
import { ShardFollower, type ShardObservation } from '../../../core/worker/shard-follower.ts';
import type { FoundScribe } from '../../../net/rpc/status-queries.ts';
import { clusterIn } from '../../../net/status/shard-reports.ts';
import { ONLY_IN_FIRST_SHARD } from '../change-members.ts';
import type { DriverObserver } from '../driver.ts';
import type { RunningWorker } from '../running-worker.ts';
import { ChangeRequests } from './change-requests.ts';

/** The pauses between two polls while there is something to do, and once that has lasted for long. */
const PAUSE_MILLIS = { busy: 1000, overdue: 4000 };
/** A leader at rest asks each scribe once in this time. After a longer time, `Peers` would close the idle link. */
const ROUND_MILLIS = 12_000;
const ARCHIVE_FAILURE = "the shard cannot take over the archive's setting from shard 0, and keeps its own";

export class FollowerDriver implements DriverObserver {
  /** Only shard 0 tracks zones and spares. */
  readonly status = {};
  readonly #worker: RunningWorker;
  readonly #shard: number;
  readonly #follower = new ShardFollower();
  readonly #requests: ChangeRequests;
  #turn: number;
  #isChangingArchive = false;
  #hasArchiveFailed = false;
  #isPolling = false;
  /** True if something has happened since the last poll began, so that the next poll must ask all scribes. */
  #isDue = false;
  #cancelTimer = (): void => {};

  constructor(worker: RunningWorker, shard: number) {
    this.#worker = worker;
    this.#shard = shard;
    this.#turn = shard;
    this.#requests = new ChangeRequests(worker, () => this.#pollSoon());
    worker.driver.observe(this);
    this.#pollSoon();
  }

  askToJoin(): Promise<never> {
    return Promise.reject(new ScriptoriumError('CHANGE_REFUSED', ONLY_IN_FIRST_SHARD));
  }

  stepped({ changed }: WorkerEffects, event: WorkerEvent): void {
    const isScribeLink = (event.kind === 'linkUp' || event.kind === 'linkDown') && event.from.startsWith('scribe:');
    if ((changed || isScribeLink) && (this.#leads || !this.#requests.isAtRest)) this.#pollSoon();
  }

  stop(): void {
    this.#cancelTimer();
  }

  get #leads(): boolean {
    const { driver, signal } = this.#worker;
    return driver.core.role === 'leader' && !signal.aborted;
  }

  #pollSoon(): void {
    this.#isDue = true;
    if (!this.#isPolling) this.#pollAfter(0);
  }

  #pollAfter(millis: number): void {
    this.#cancelTimer();
    if (!this.#worker.signal.aborted) this.#cancelTimer = systemClock.setTimer(millis, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const { alarms, members } = this.#worker;
    const asksAll = this.#isDue || !this.#requests.isAtRest;
    this.#isDue = false;
    this.#isPolling = true;
    const failure = "the worker cannot compare the shard's members with the voters of the cluster";
    await alarms.attempt(FAILING_JOB, failure, () => this.#follow(asksAll)).catch(() => {});
    this.#isPolling = false;
    if (this.#isDue) this.#pollAfter(0);
    else if (!this.#requests.isAtRest) this.#pollAfter(PAUSE_MILLIS[this.#requests.isOverdue ? 'overdue' : 'busy']);
    else if (this.#leads) this.#pollAfter(ROUND_MILLIS / members.voterAddresses.length);
  }

  async #follow(asksAll: boolean): Promise<void> {
    const { members, peers } = this.#worker;
    const follower = this.#follower;
    if (!this.#leads) return this.#requests.carryOut({ kind: 'none' });
    const before = follower.goal;
    const all = [...members.memberAddresses, ...(before?.voters.scribes.map(({ address }) => address) ?? [])];
    const voters = members.voterAddresses;
    const scribes = await peers.scribes(asksAll ? all : [voters[this.#turn++ % voters.length]!]);
    for (const { status } of scribes) {
      const cluster = status.cluster?.index === follower.goal?.index ? null : clusterIn(status);
      // A configuration that does not list this shard is older than the shard, or the shard is being deleted.
      if (cluster !== null && shardNumbered(cluster, this.#shard) !== undefined) follower.hear(cluster);
    }
    if (!this.#leads) return this.#requests.carryOut({ kind: 'none' });
    // A decision needs the answers of all scribes, including those that the new voters name.
    if (follower.goal !== before) this.#isDue = true;
    else if (asksAll) this.#requests.carryOut(follower.observe(this.#observe(scribes), systemClock.now()));
    this.#followArchive();
  }

  /** Requests the change without waiting for it. A refused change is requested again after the next poll. */
  #followArchive(): void {
    const { driver, alarms, changeMembers, options } = this.#worker;
    const change = this.#follower.archiveChange(driver.core.configuration.configuration);
    if (change === null) this.#hasArchiveFailed = false;
    if (change === null || this.#isChangingArchive) return;
    this.#isChangingArchive = true;
    changeMembers(change)
      .then(
        () => {
          options.log.info({}, "the shard has taken over the archive's setting from shard 0");
          this.#pollSoon();
        },
        (cause: unknown) => {
          // A worker that has lost its leadership leaves the change to the next leader.
          if (!this.#leads) return;
          // The first attempt of a new leader may come before the leader can change its configuration.
          const alarm = { key: ARCHIVE_FAILURE, cause, forMillis: 2 * ROUND_MILLIS };
          if (this.#hasArchiveFailed) alarms.raise(FAILING_JOB, ARCHIVE_FAILURE, alarm);
          else if (!this.#isPolling) this.#pollAfter(PAUSE_MILLIS.busy);
          this.#hasArchiveFailed = true;
        },
      )
      .finally(() => (this.#isChangingArchive = false));
  }

  #observe(scribes: readonly FoundScribe[]): ShardObservation {
    const { core } = this.#worker.driver;
    const { id, configuration } = core.configuration;
    const members = membersOf(configuration).map(({ storageUuid }) => storageUuid);
    return {
      configuration,
      isCommitted: core.commit >= id.index,
      linked: new Set(members.filter((uuid) => core.linked(scribeKey(uuid)))),
      scribes: scribes.map(({ address, status }) => ({
        storageUuid: status.storageUuid,
        address,
        progress: status.receivedBytes ?? status.durableIndex,
        canStore: !status.noSpace && status.state !== 'failed',
      })),
    };
  }
}
