/**
 * Looks after the archive of a run that has the load of records.
 *
 * The leader archives each large record twice, in the log and in a data blob, and can be much slower at that than the
 * cluster is at writing. An archive that is always on would thus either set the pace of the whole run, or fall behind
 * until the disk is full. So the archive is on only during its own faults, which end each round, and for the restore.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Access } from '../../../../src/net/security.ts';
import { archiveStats } from '../../../../src/ops/archive/service/status.ts';
import { findLeader } from '../../../../src/ops/operator/control/members.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { command } from '../../../../src/tools/stress/faults.ts';
import { archivedThrough, leaderStatus } from './archived.ts';
import type { FaultyStore } from './faulty-store.ts';

const MAX_LAG_MILLIS = 10_000;
const POLL_MILLIS = 2000;
const POLLS_BETWEEN_PRUNES = 5;

export class ArchiveUnderLoad {
  /** True while the load must slow down, because the scribes keep all that is not archived yet. */
  isBehind = false;
  readonly #cluster: Cluster;
  readonly #store: FaultyStore;
  readonly #access: Access;
  #isOn = false;
  #stopping = new AbortController();
  #watching = Promise.resolve();
  #failure: Error | null = null;

  constructor(cluster: Cluster, store: FaultyStore, access: Access) {
    this.#cluster = cluster;
    this.#store = store;
    this.#access = access;
  }

  /** Begins a new archive and waits for its first upload, or ends and deletes the archive. */
  async turn(isOn: boolean): Promise<void> {
    if (this.#failure !== null) throw new Error(`the archive could not be pruned: ${this.#failure.message}`);
    if (isOn === this.#isOn) return;
    this.#isOn = isOn;
    const cluster = this.#cluster;
    if (!isOn) {
      await this.stopWatching();
      await command(cluster, 'archive', 'off');
      return await this.#store.renew();
    }
    this.#stopping = new AbortController();
    this.#watching = this.#watch(this.#stopping.signal);
    await command(cluster, 'archive', 'set', this.#store.url);
    const begun = async () => await archivedThrough(cluster, (await leaderStatus(cluster)).configuration.index);
    await cluster.inEachShard(begun, cluster.allShards);
  }

  /** Resolves when nothing more is being deleted from the archive. */
  async stopWatching(): Promise<void> {
    this.#stopping.abort();
    await this.#watching;
    this.isBehind = false;
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { clusterId, shards } = this.#cluster;
    for (let polls = 1; await pause(POLL_MILLIS, true, { signal }).catch(() => false); polls += 1) {
      this.isBehind = (await Promise.all(shards.map((shard) => this.#lags(shard)))).includes(true);
      if (polls % POLLS_BETWEEN_PRUNES !== 0) continue;
      this.#failure = null;
      for (const shard of shards) await this.#store.prune(clusterId, shard).catch((error) => (this.#failure = error));
    }
  }

  async #lags(shard: number): Promise<boolean> {
    const workers = this.#cluster.workers.map(({ address }) => address);
    const leader = await findLeader({ ...this.#access, shard, workers, scribes: [] }, 0).catch(() => null);
    return leader === null ? this.isBehind : (archiveStats(leader.status)?.progress?.lagMillis ?? 0) > MAX_LAG_MILLIS;
  }
}
