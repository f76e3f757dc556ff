/** The servers of a test cluster: real ones, in this process. It must leave no directory, port or thread behind. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { freePorts } from '../../hosting.ts';
import { type ClusterFile, createCluster, formatScribe, ScribeNode, WorkerNode } from '../../index.ts';
import { type Clock, type Logger, pause, ScriptoriumError, systemClock } from '../../service.ts';
import type { Release } from './release.ts';

const HOST = '127.0.0.1';
/** One to lead, and one to take over. A second scribe would show nothing of a state machine. */
const WORKERS = 2;
const SMALLEST_SEGMENT_BYTES = 16 * 1024 * 1024;
const POLL_MILLIS = 5;
const TIMEOUT_MILLIS = 60_000;

export interface ServersOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The argument of the state machine's factory. */
  readonly machineOptions: unknown;
}

export class Servers {
  readonly #options: ServersOptions;
  readonly #directory = mkdtempSync(join(tmpdir(), 'scriptorium-test-'));
  readonly #file: ClusterFile;
  readonly #scribePort: number;
  readonly #workerPorts: readonly number[];
  /** The log is for one name, whatever the files of later releases are called. */
  readonly #machineName: string;
  #release: Release;
  #scribe: ScribeNode | null = null;
  readonly #workers = new Map<number, WorkerNode>();
  #failure: { readonly cause: unknown } | null = null;

  private constructor(release: Release, [scribePort, ...workerPorts]: readonly number[], options: ServersOptions) {
    this.#options = options;
    this.#release = release;
    this.#machineName = decodeURIComponent(basename(release.module.pathname));
    this.#scribePort = scribePort!;
    this.#workerPorts = workerPorts;
    const file = createCluster([{ scribeId: 's1', address: `${HOST}:${scribePort}` }]);
    this.#file = { ...file, createdMillis: options.clock.wallMillis() };
    process.once('exit', this.#removeDirectory);
  }

  /** Resolves when a worker leads. */
  static async start(release: Release, options: ServersOptions): Promise<Servers> {
    const servers = new Servers(release, await freePorts(1 + WORKERS), options);
    try {
      const format = { allowBuffered: true, segmentBytes: SMALLEST_SEGMENT_BYTES };
      await formatScribe(servers.#file, 's1', join(servers.#directory, 's1'), format);
      await servers.#startAll();
      return servers;
    } catch (error) {
      await servers.close();
      throw error;
    }
  }

  get addresses(): readonly string[] {
    return this.#workerPorts.map((port) => `${HOST}:${port}`);
  }

  get workers(): readonly WorkerNode[] {
    return [...this.#workers.values()];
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
    const [port] = [...this.#workers].find(([, worker]) => worker === leader)!;
    this.#workers.delete(port);
    await leader.kill();
    await this.leader();
    await this.#startWorker(port);
    await this.#allReady();
  }

  async restart(): Promise<void> {
    const leader = await this.leader();
    if (leader.status().snapshots.logBytes !== null) await leader.takeSnapshot({ compact: true });
    await this.#stopAll();
    await this.#startAll();
  }

  /** Restarts one worker after the other with `next`. If the cluster refuses it, they go back to the old release. */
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
      await this.#roll(old);
      throw error;
    }
  }

  /** Makes all that waits for the servers reject, so that they can be closed. */
  interrupt(): void {
    this.#failure = { cause: new ScriptoriumError('CLOSED', 'the test cluster was closed', { outcome: 'unknown' }) };
  }

  async close(): Promise<void> {
    await this.#stopAll();
    process.off('exit', this.#removeDirectory);
    this.#removeDirectory();
  }

  readonly #removeDirectory = (): void => rmSync(this.#directory, { recursive: true, force: true });

  async #roll(release: Release): Promise<void> {
    this.#release = release;
    for (const port of this.#workerPorts) {
      await this.#workers.get(port)?.stop();
      this.#workers.delete(port);
      await this.#startWorker(port);
      await this.#allReady();
    }
  }

  async #startAll(): Promise<void> {
    const { logger } = this.#options;
    const directory = join(this.#directory, 's1');
    const place = { host: HOST, port: this.#scribePort, transport: 'ws' } as const;
    this.#scribe = this.#watched(await ScribeNode.start({ ...place, directory, allowBuffered: true, logger }));
    // A worker that is still starting when another fails could not be stopped.
    const starts = this.#workerPorts.map((port) => this.#startWorker(port));
    await Promise.allSettled(starts);
    await Promise.all(starts);
    await this.leader();
  }

  async #startWorker(port: number): Promise<void> {
    const { clock, logger, machineOptions } = this.#options;
    const { module, bundle } = this.#release;
    const worker = await WorkerNode.start(
      {
        workerId: `w${this.#workerPorts.indexOf(port) + 1}`,
        clusterId: this.#file.clusterId,
        scribes: this.#file.scribes.map(({ address }) => address),
        host: HOST,
        port,
        transport: 'ws',
        machine: { module, name: this.#machineName, options: machineOptions },
        logger,
      },
      // A bundle needs none of a test runner's loaders, and with them each thread would take a second to start.
      { clock, bundle, execArgv: [] },
    );
    this.#workers.set(port, this.#watched(worker));
  }

  #watched<Server extends ScribeNode | WorkerNode>(server: Server): Server {
    void server.failed.then((cause) => (this.#failure ??= { cause }));
    return server;
  }

  async #stopAll(): Promise<void> {
    const workers = this.workers;
    this.#workers.clear();
    await Promise.all(workers.map((worker) => worker.kill()));
    await this.#scribe?.stop();
    this.#scribe = null;
  }

  async #allReady(): Promise<void> {
    await this.#until('a worker is not ready', () => this.workers.every((one) => !one.whyNotReady()) || undefined);
  }

  /** Servers announce no change of their status, so it is polled. Rejects with the cause if one has given up. */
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
