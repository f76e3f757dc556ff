/**
 * Runs the servers of a `testCluster`. A kill, a restart or a deploy resolves only when the cluster is serving again.
 */

import { addon } from '../../base/addon/addon.ts';
import { type Clock, pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { WRONG_MACHINE } from '../../net/status/status.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { WorkerNodeOptions } from '../../start-worker.ts';
import type { Release } from '../typed/release/release.ts';
import { Rig } from './rig.ts';

/** One worker leads, and the other can take over. One scribe is enough, as scribes never run the state machine. */
const WORKERS = ['w1', 'w2'];
const POLL_MILLIS = 5;
const TIMEOUT_MILLIS = 60_000;

export interface ServersOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly services: WorkerNodeOptions['services'];
}

/** Throws NOT_BUILT if servers cannot run here, as on a Mac, and names the tools that can. */
function checkAddon(): void {
  try {
    addon();
  } catch (cause) {
    if (!isScriptoriumError(cause) || cause.code !== 'NOT_BUILT') throw cause;
    const message = `${cause.message}. testMachine and checkMachine work without it, on any system`;
    throw new ScriptoriumError('NOT_BUILT', message, { cause });
  }
}

type ShardPlace = Pick<WorkerNodeOptions, 'shard' | 'receiving'>;

/** The scribe and the workers of shard 0, or the workers of another shard. */
export class Servers {
  readonly #options: ServersOptions;
  readonly #rig: Rig;
  readonly #place: ShardPlace;
  /** The ids of this shard's workers. */
  readonly #ids: readonly string[];
  /** In the servers of shard 0: those of the other shards. */
  readonly #others: Servers[] = [];
  /** Null for the idle workers of a shard 0 that has no state machine. */
  #release: Release | null;
  #failure: { readonly cause: unknown } | null = null;

  private constructor(release: Release | null, rig: Rig, options: ServersOptions, place: ShardPlace = {}) {
    this.#options = options;
    this.#release = release;
    this.#rig = rig;
    this.#place = place;
    this.#ids = WORKERS.map((id) => (place.shard === undefined ? id : `${id}-shard-${place.shard}`));
  }

  /** Resolves when a worker leads. */
  static async start(release: Release | null, options: ServersOptions): Promise<Servers> {
    checkAddon();
    const rig = await Rig.create();
    const servers = new Servers(release, rig, options);
    try {
      await rig.format();
      await servers.#startAll();
      return servers;
    } catch (error) {
      await servers.close();
      throw error;
    }
  }

  /** Starts the workers of a shard that the cluster lists. They are restarted and closed together with those of shard 0. */
  async addShard(release: Release, place: ShardPlace): Promise<Servers> {
    const servers = new Servers(release, this.#rig, { ...this.#options, services: undefined }, place);
    this.#others.push(servers);
    await servers.#startWorkers();
    return servers;
  }

  get addresses(): readonly string[] {
    return this.#ids.map((id) => this.#rig.workers.get(id)!.address);
  }

  get workers(): readonly WorkerNode[] {
    return this.#ids.flatMap((id) => this.#rig.workers.get(id) ?? []);
  }

  /** Resolves with the worker that leads, once it serves. */
  leader(): Promise<WorkerNode> {
    return this.#until('no worker leads', () =>
      this.workers.find((worker) => worker.whyNotReady() === null && worker.status().role === 'leader'),
    );
  }

  async killLeader(): Promise<void> {
    await this.#allReady();
    const leader = await this.leader();
    const { workerId } = leader.status();
    this.#rig.workers.delete(workerId);
    await leader.kill();
    await this.leader();
    await this.#startWorker(workerId);
    await this.#allReady();
  }

  async restart(): Promise<void> {
    for (const servers of [this, ...this.#others]) {
      const leader = await servers.leader();
      if (servers.#release !== null && leader.status().snapshots.logBytes !== null)
        await leader.takeSnapshot({ compact: true });
    }
    await this.#rig.stopAll();
    await this.#startAll();
    for (const servers of this.#others) await servers.#startWorkers();
  }

  /** Restarts the workers one at a time with the release `next`. If the deploy fails, returns to the old release. */
  async deploy(next: Release): Promise<void> {
    const old = this.#release;
    try {
      await this.#roll(next);
      await this.#until('the new code is not deployed', () => {
        const statuses = this.workers.map((worker) => worker.status());
        const refusal = statuses.find(({ deploy }) => deploy?.refusal)?.deploy?.refusal;
        if (refusal) throw new ScriptoriumError('CHANGE_REFUSED', refusal);
        return statuses.every(({ code }) => code === next.bundle.hash) || undefined;
      });
    } catch (error) {
      // CODE_MISSING means that the new machine's name differs from the name in the log. Only the restarted worker is
      // affected, and the other still serves. `#watch` may have recorded the error in `#failure`. Clear that field, or
      // the return to the old release would reject with the same error.
      const isOtherMachine = isScriptoriumError(error) && error.code === 'CODE_MISSING';
      if (isOtherMachine) this.#failure = null;
      await this.#roll(old);
      throw isOtherMachine ? new ScriptoriumError('CHANGE_REFUSED', error.message, { cause: error }) : error;
    }
  }

  /** Makes all waiting operations, such as a deploy, reject with CLOSED, so that the test cluster can close at once. */
  interrupt(): void {
    for (const servers of this.#others) servers.interrupt();
    this.#failure = { cause: new ScriptoriumError('CLOSED', 'the test cluster was closed', { outcome: 'unknown' }) };
  }

  close(): Promise<void> {
    return this.#rig.close();
  }

  async #roll(release: Release | null): Promise<void> {
    this.#release = release;
    for (const id of this.#ids) {
      await this.#rig.workers.get(id)?.stop();
      this.#rig.workers.delete(id); // so that nothing waits for the stopped worker if its restart fails
      await this.#startWorker(id);
      await this.#allReady();
    }
  }

  async #startAll(): Promise<void> {
    this.#watch(await this.#rig.startScribe(0, { transport: 'ws', logger: this.#options.logger }));
    await this.#startWorkers();
  }

  async #startWorkers(): Promise<void> {
    // Let all starts settle before reporting a failure, because `close` cannot stop a worker that is still starting.
    const starts = this.#ids.map((id) => this.#startWorker(id));
    await Promise.allSettled(starts);
    await Promise.all(starts);
    await this.leader();
  }

  async #startWorker(id: string): Promise<void> {
    const { clock, logger, services } = this.#options;
    const release = this.#release;
    const machine = release && { module: release.module };
    const overrides = { clock, ...(release && { bundle: release.bundle }) };
    this.#watch(
      await this.#rig.startWorker(id, { transport: 'ws', machine, logger, services, ...this.#place }, overrides),
    );
  }

  #watch(server: Pick<WorkerNode, 'failed'>): void {
    void server.failed.then((cause) => (this.#failure ??= { cause }));
  }

  async #allReady(): Promise<void> {
    await this.#until('a worker is not ready', () => {
      const reasons = this.workers.flatMap((worker) => worker.whyNotReady() ?? []);
      const [, mismatch] = reasons.find((reason) => reason.includes(WRONG_MACHINE))?.split(`${WRONG_MACHINE}: `) ?? [];
      if (mismatch !== undefined) throw new ScriptoriumError('CODE_MISSING', mismatch);
      return reasons.length === 0 || undefined;
    });
  }

  /**
   * Polls `find` until it returns a value. Rejects with the cause if a server has failed. After TIMEOUT_MILLIS, rejects
   * with NO_LEADER and a message that begins with `otherwise`.
   */
  async #until<T>(otherwise: string, find: () => T | undefined): Promise<T> {
    for (const end = systemClock.now() + TIMEOUT_MILLIS; systemClock.now() < end; await pause(POLL_MILLIS)) {
      if (this.#failure !== null) throw this.#failure.cause;
      const found = find();
      if (found !== undefined) return found;
    }
    const reasons = this.workers.flatMap((worker) => worker.whyNotReady() ?? []);
    const message = [`${otherwise} after ${TIMEOUT_MILLIS / 1000} s`, ...reasons].join('; ');
    throw new ScriptoriumError('NO_LEADER', message, { outcome: 'unknown' });
  }
}
