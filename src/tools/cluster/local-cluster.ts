/**
 * A cluster on this machine, with one process for each scribe and each worker. `scriptorium dev`, benchmarks and stress
 * tests use it. A server keeps its ports and its directory across restarts. A server that dies is not restarted
 * automatically, so that its failure can be observed.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { allEnded } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { splitAddress } from '../../net/address.ts';
import { ANYBODY, scribeStatus, workerStatus } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import { type ClusterFile, createCluster, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { makeDirectory } from '../../ops/operator/files/directories.ts';
import { makeCluster } from '../../ops/operator/offline/new-cluster.ts';
import { type ProcessOptions, ServerProcess } from './server-process.ts';

/** The identity and addresses of a server, which stay the same when its process is restarted. */
interface LocalServer {
  readonly id: string;
  /** `host:port` for links and clients. */
  readonly address: string;
  /**
   * `host:port` of the admin server, optionally followed by a path. The status is at `http://${admin}/status`. The port
   * is opened only with the option `hasAdminPorts`.
   */
  readonly admin: string;
  /** The address at which the server really listens, if a test has put a TCP relay at `address`. Default: `address`. */
  readonly behind?: string;
}

export interface LocalScribe extends LocalServer {
  /** The scribe's data directory. The caller may change it before the scribe starts, to use another disk. */
  directory: string;
}

export interface LocalWorker extends LocalServer {
  /** `host:port` for Redis clients. The port is opened only if `LocalCluster.hasRedisPorts` is true. */
  readonly redis: string;
  /** `host:port` for Durable Streams. The port is opened only if `LocalCluster.hasHttpPorts` is true. */
  readonly http: string;
  /** The addresses that `dev` gives to an engine. */
  readonly engine?: readonly string[];
}

export interface ServerOptions extends Pick<ProcessOptions, 'program' | 'descriptors' | 'foreground'> {
  /** Module of the state machine. Default: the key-value store, with Redis ports. */
  readonly machine?: string | undefined;
  /** With more than 1, the workers serve `machine` as the named machine SHARDED_MACHINE, in this many shards. */
  readonly shards?: number | undefined;
  /** With `shards`: a JSON file with the settings of `machine`. */
  readonly settingsFile?: string | undefined;
  /** Whether the state machine has named logs. Default: true if `machine` is `scriptorium/logs`. */
  readonly hasLogs?: boolean;
  /** Whether the servers open their admin ports. They start sooner without them. Default false. */
  readonly hasAdminPorts?: boolean;
  /** Further flags: `flags` for every server, `scribeFlags` for every scribe, and `workerFlags` for every worker. */
  readonly flags?: readonly string[];
  readonly scribeFlags?: readonly string[];
  readonly workerFlags?: readonly string[];
  /** Further flags for the worker with this id. */
  flagsOf?(id: string, worker: LocalWorker): readonly string[];
  /** Flags for the Node.js executable: `nodeFlags` for every server, and `workerNodeFlags` for workers only. */
  readonly nodeFlags?: readonly string[];
  readonly workerNodeFlags?: readonly string[];
  /** The output of each server is appended to `NAME.log` in this directory. */
  readonly logDirectory?: string;
  /** A prefix for the names of the log files, so that several clusters can share `logDirectory`. */
  readonly logPrefix?: string;
}

export interface Layout {
  readonly clusterId: string;
  /** The directory that holds the cluster file. */
  readonly directory: string;
  readonly scribes: LocalScribe[];
  readonly workers: readonly LocalWorker[];
}

const STOP_TIMEOUT_MILLIS = 10_000;

export const SHARDED_MACHINE = 'load';

/** Returns the numbers of the shards that run the state machine. A cluster numbers the shards of its first machine from 1. */
const shardNumbers = (shards = 1): number[] =>
  shards === 1 ? [0] : Array.from({ length: shards }, (_, position) => position + 1);

/** Returns the name by which the servers' logs and the commands know a shard other than 0. */
export const labelOf = (shard: number): string => `${SHARDED_MACHINE}/${shard - 1}`;

export const shardFlagsOf = (shard: number): readonly string[] => (shard === 0 ? [] : ['--shard', labelOf(shard)]);

export const scribeName = (position: number): string => String.fromCharCode('a'.charCodeAt(0) + position);
export const clusterFileIn = (directory: string): string => join(directory, 'cluster.json');

export class LocalCluster {
  clusterId: string;
  readonly directory: string;
  readonly clusterFile: string;
  readonly scribes: LocalScribe[];
  workers: readonly LocalWorker[];
  /** The process last started under each name. */
  readonly processes = new Map<string, ServerProcess>();
  /** The script that servers run from their next start on. */
  program: string | undefined;
  /** The Node.js executable that servers run from their next start on. */
  node: string | undefined;
  readonly options: ServerOptions;
  /** The shard whose statuses and leader the methods return. */
  shard = 0;

  /** Starts no server. Call `startAll` for that. */
  constructor({ clusterId, directory, scribes, workers }: Layout, options: ServerOptions) {
    this.clusterId = clusterId;
    this.directory = directory;
    this.clusterFile = clusterFileIn(directory);
    this.scribes = scribes;
    this.workers = workers;
    this.program = options.program;
    this.options = options;
  }

  /**
   * Whether the workers serve HTTP. They do so only if the state machine has named logs. In a cluster with
   * certificates, they also need the flag `--http-tokens`.
   */
  get hasHttpPorts(): boolean {
    const { machine, workerFlags = [] } = this.options;
    const isOpen = !existsSync(join(this.directory, 'tls'));
    return (
      this.shards.length === 1 &&
      (this.options.hasLogs ?? machine === 'scriptorium/logs') &&
      (isOpen || workerFlags.includes('--http-tokens'))
    );
  }

  /** Whether the workers serve the key-value store to Redis clients. They do so if they were given nothing else to run. */
  get hasRedisPorts(): boolean {
    const { machine, workerFlags = [] } = this.options;
    return machine === undefined && !workerFlags.includes('--engine') && !workerFlags.includes('--serve');
  }

  /** The numbers of the shards that run the state machine. */
  get shards(): readonly number[] {
    return shardNumbers(this.options.shards);
  }

  /** `shards`, and shard 0 even if it runs no state machine. */
  get allShards(): readonly number[] {
    return [...new Set([0, ...this.shards])];
  }

  /** The flags that make an operator's command act on `shard`. */
  get shardFlags(): readonly string[] {
    return shardFlagsOf(this.shard);
  }

  /** Calls `step` for one of the `shards` after the other, with `shard` set to it. */
  async inEachShard<T>(step: () => Promise<T>, shards = this.shards): Promise<T[]> {
    const before = this.shard;
    const results: T[] = [];
    try {
      for (this.shard of shards) results.push(await step());
    } catch (error) {
      if (this.shard !== 0) (error as Error).message = `in shard ${labelOf(this.shard)}: ${(error as Error).message}`;
      throw error;
    } finally {
      this.shard = before;
    }
    return results;
  }

  /** Starts all scribes, and then the given workers. */
  async startAll(workers = this.workers): Promise<void> {
    await allEnded(this.scribes.map(({ id }) => this.startScribe(id)));
    await this.startWorkers(workers);
  }

  async startWorkers(workers: readonly LocalWorker[]): Promise<void> {
    await allEnded(workers.map(({ id }) => this.startWorker(id)));
  }

  async startScribe(id: string, moreFlags: readonly string[] = []): Promise<void> {
    const scribe = this.scribes.find((it) => it.id === id)!;
    const { scribeFlags = [] } = this.options;
    await this.launch(id, [
      'scribe',
      '--dir',
      scribe.directory,
      ...this.#addressFlags(scribe),
      ...moreFlags,
      ...scribeFlags,
    ]);
  }

  async startWorker(id: string, nodeFlags = this.options.workerNodeFlags ?? []): Promise<void> {
    const worker = this.workers.find((it) => it.id === id)!;
    const { workerFlags = [], flagsOf } = this.options;
    const args = [
      ...['worker', '--cluster', this.clusterFile, '--id', id, ...this.#addressFlags(worker)],
      ...this.#machineFlags(worker),
      ...(this.hasHttpPorts ? ['--http', worker.http] : []),
    ];
    await this.launch(id, [...args, ...workerFlags, ...(flagsOf?.(id, worker) ?? [])], nodeFlags);
  }

  /** The process last started for this scribe or worker. */
  process(id: string): ServerProcess {
    const server = this.processes.get(id);
    if (server === undefined) throw new Error(`${id} was never started`);
    return server;
  }

  /** Returns the status of a worker, or undefined if the worker does not answer. */
  async workerStatus(id: string): Promise<WorkerStatus | undefined> {
    return await this.#status<WorkerStatus>(this.workers.find((place) => place.id === id)!);
  }

  async scribeStatus(id: string): Promise<ScribeStatus | undefined> {
    return await this.#status<ScribeStatus>(this.scribes.find((place) => place.id === id)!);
  }

  /** Stops all servers, the workers first so that they can finish their commands. Kills a server that hangs. */
  async stop(): Promise<void> {
    const stopOrKill = async (server: ServerProcess): Promise<void> => {
      const timer = setTimeout(() => server.kill('SIGKILL'), STOP_TIMEOUT_MILLIS);
      await server.stop();
      clearTimeout(timer);
    };
    for (const servers of [this.workers, this.scribes])
      await Promise.all(servers.flatMap(({ id }) => this.processes.get(id) ?? []).map(stopOrKill));
  }

  protected async launch(name: string, args: readonly string[], ownNodeFlags: readonly string[] = []): Promise<void> {
    const nodeFlags = [...(this.options.nodeFlags ?? []), ...ownNodeFlags];
    const { flags = [], descriptors, foreground, logDirectory, logPrefix = '' } = this.options;
    const logFile = logDirectory === undefined ? undefined : join(logDirectory, `${logPrefix}${name}.log`);
    const { program, node, directory: runtimeDirectory } = this;
    const options = { name, nodeFlags, descriptors, foreground, logFile, program, node, runtimeDirectory };
    this.processes.set(name, await ServerProcess.start([...args, ...flags], options));
  }

  #addressFlags({ address, behind, admin }: LocalServer): readonly string[] {
    return [
      ...(behind === undefined ? ['--listen', address] : ['--listen', behind, '--advertise', address]),
      ...(this.options.hasAdminPorts === true ? ['--admin', admin] : []),
    ];
  }

  #machineFlags({ redis }: LocalWorker): readonly string[] {
    const { machine, shards = 1, settingsFile } = this.options;
    if (shards === 1 && this.hasRedisPorts) return ['--resp', redis];
    if (shards === 1) return machine === undefined ? [] : ['--machine', machine];
    const settings = settingsFile === undefined ? '' : `,settings=${settingsFile}`;
    return [
      '--serve',
      `${SHARDED_MACHINE}=${machine ?? fileURLToPath(KEY_VALUE_STORE.module)},shards=${shards}${settings}`,
    ];
  }

  /** Asks a server for the status of `shard` as a client would, but avoids any relay. */
  async #statusByLink(place: LocalScribe | LocalWorker): Promise<ScribeStatus | WorkerStatus | null> {
    const { shard } = this;
    const tls = join(this.directory, 'tls');
    const { security, release } = await openSecurity(existsSync(tls) ? tls : undefined);
    const ask = 'directory' in place ? scribeStatus : workerStatus;
    const { behind, address } = this.scribes.find(({ id }) => id === place.id) ?? place;
    return await ask(behind ?? address, { ...ANYBODY, security, shard }).finally(release);
  }

  async #status<T>(place: LocalScribe | LocalWorker): Promise<T | undefined> {
    try {
      // An admin server has only the status of shard 0.
      const hasPage = this.options.hasAdminPorts === true && this.shard === 0;
      return ((await (hasPage ? statusPageOf(place) : this.#statusByLink(place))) as T | null) ?? undefined;
    } catch {
      return undefined;
    }
  }
}

async function statusPageOf({ admin }: LocalServer): Promise<unknown> {
  // The timeout is needed because a frozen process accepts the connection and never answers.
  const response = await fetch(`http://${admin}/status`, { signal: AbortSignal.timeout(1_000) });
  return await response.json();
}

export interface LocalClusterOptions
  extends Pick<
    ServerOptions,
    'machine' | 'shards' | 'hasLogs' | 'hasAdminPorts' | 'flags' | 'workerFlags' | 'flagsOf'
  > {
  readonly directory: string;
  /** Scribes use ports from `basePort` + 1 on, workers from `basePort` + 20 on. Default 7100 for a new cluster. */
  readonly basePort?: number | undefined;
  /** Number of scribes. Default 3 for a new cluster. */
  readonly scribes?: number | undefined;
  readonly workers: number;
  /** Whether scribes may store data on a file system without direct I/O (O_DIRECT). */
  readonly allowBuffered?: boolean;
}

const HOST = '127.0.0.1';
const DEFAULT_BASE_PORT = 7100;
const DEFAULT_SCRIBES = 3;
const FIRST_WORKER_PORT = 20;
/**
 * The admin port of the first scribe, as an offset from the base port. The scribes' admin ports (25, 35, …) lie in the
 * gaps between the workers' ports (20 to 24, 30 to 34, …).
 */
const FIRST_SCRIBE_ADMIN_PORT = 25;
const PORT_STEP = 10;
export const MAX_LOCAL_WORKERS = 16;

/** Starts the cluster that the directory holds, or a new one, on fixed ports. The caller must stop it. */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const cluster = await openLocalCluster(options);
  try {
    await cluster.startAll();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

/** Opens the cluster that the directory holds, or makes a new one. Starts no server. */
export async function openLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const { directory, allowBuffered = false } = options;
  const file = await openOrCreate(options);
  const at = (offset: number, position: number): string =>
    `${HOST}:${basePortOf(file) + offset + position * PORT_STEP}`;
  const scribes = file.scribes.map(({ scribeId: id, address }, position) => {
    return { id, address, admin: at(FIRST_SCRIBE_ADMIN_PORT, position), directory: join(directory, id) };
  });
  const workers = Array.from({ length: options.workers }, (_, position) => ({
    id: `w${position + 1}`,
    address: at(FIRST_WORKER_PORT, position),
    redis: at(FIRST_WORKER_PORT + 1, position),
    admin: at(FIRST_WORKER_PORT + 2, position),
    http: at(FIRST_WORKER_PORT + 4, position),
    engine: [at(FIRST_WORKER_PORT + 1, position), at(FIRST_WORKER_PORT + 3, position)],
  }));
  const logDirectory = join(directory, 'logs');
  makeDirectory(logDirectory);
  const scribeFlags = allowBuffered ? ['--allow-buffered'] : [];
  const layout = { clusterId: file.clusterId, directory, scribes, workers };
  return new LocalCluster(layout, { ...options, scribeFlags, logDirectory, foreground: true });
}

const basePortOf = (cluster: ClusterFile): number => splitAddress(cluster.scribes[0]!.address).port - 1;

async function openOrCreate(options: LocalClusterOptions): Promise<ClusterFile> {
  const { directory, basePort, scribes, allowBuffered = false } = options;
  const path = clusterFileIn(directory);
  if (existsSync(path)) {
    const cluster = await readClusterFile(path);
    if (scribes !== undefined && scribes !== cluster.scribes.length)
      throw new ScriptoriumError('BAD_OPTION', `${path} has ${cluster.scribes.length} scribes, not ${scribes}`);
    if (basePort !== undefined && basePort !== basePortOf(cluster))
      throw new ScriptoriumError(
        'BAD_OPTION',
        `${path} was made with base port ${basePortOf(cluster)}, not ${basePort}`,
      );
    return cluster;
  }
  const count = Math.min(scribes ?? DEFAULT_SCRIBES, MAX_SCRIBES);
  const cluster = createCluster(
    Array.from({ length: count }, (_, position) => ({
      scribeId: scribeName(position),
      address: `${HOST}:${(basePort ?? DEFAULT_BASE_PORT) + 1 + position}`,
    })),
  );
  await makeCluster(directory, cluster, { allowBuffered });
  return cluster;
}

/** Returns the flags that pass the state machine's settings to a worker. */
export const settingsFlags = (settings: object | undefined): string[] =>
  settings === undefined ? [] : ['--machine-settings', JSON.stringify(settings)];
