/**
 * A cluster on this machine, with one process per scribe and worker, on ports and directories that they keep over
 * restarts. Restarts nothing by itself, so that the effect of a failure is seen.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { allEnded } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { splitAddress } from '../../net/address.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import { type ClusterFile, createCluster, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { makeDirectory } from '../../ops/operator/files/directories.ts';
import { makeCluster } from '../../ops/operator/offline/new-cluster.ts';
import { type ProcessOptions, ServerProcess } from './server-process.ts';

/** What stays of a server when its process is killed and started again. */
interface LocalServer {
  readonly id: string;
  /** `host:port` for links and clients. */
  readonly address: string;
  /** `host:port`, and perhaps a path, before /status. */
  readonly admin: string;
  /** Where it listens behind a relay; without it, at its address. */
  readonly behind?: string;
}

export interface LocalScribe extends LocalServer {
  /** May be changed before the scribe is started, to one on another disk. */
  directory: string;
}

export interface LocalWorker extends LocalServer {
  /** `host:port` for Redis clients. Nobody listens there if the workers have a `machine`. */
  readonly redis: string;
  /** `host:port` for Durable Streams. Nobody listens there unless the cluster `hasHttpPorts`. */
  readonly http: string;
  /** `host:port` at which it answers like a Redis Sentinel. Only with an engine. */
  readonly sentinel?: string;
}

export interface ServerOptions extends Pick<ProcessOptions, 'program' | 'descriptors' | 'foreground'> {
  /** Module of the state machine. Default: the key-value store, with Redis ports. */
  readonly machine?: string | undefined;
  /** Whether it has named logs. Default: if it is the built-in one. */
  readonly hasLogs?: boolean;
  /** Further flags for every server, for every scribe, and for every worker. */
  readonly flags?: readonly string[];
  readonly scribeFlags?: readonly string[];
  readonly workerFlags?: readonly string[];
  /** Further flags for the worker with this id. */
  flagsOf?(id: string): readonly string[];
  /** Flags for Node itself in every server, and in every worker. */
  readonly nodeFlags?: readonly string[];
  readonly workerNodeFlags?: readonly string[];
  /** What each server prints is added to a file of its name there. */
  readonly logDirectory?: string;
  /** Begins the names of these files, where clusters share that directory. */
  readonly logPrefix?: string;
}

export interface Layout {
  readonly clusterId: string;
  /** Holds the cluster file. */
  readonly directory: string;
  readonly scribes: LocalScribe[];
  readonly workers: readonly LocalWorker[];
}

const STOP_TIMEOUT_MILLIS = 10_000;

export const scribeName = (position: number): string => String.fromCharCode('a'.charCodeAt(0) + position);
export const clusterFileIn = (directory: string): string => join(directory, 'cluster.json');

export class LocalCluster {
  clusterId: string;
  readonly directory: string;
  readonly clusterFile: string;
  readonly scribes: LocalScribe[];
  readonly workers: readonly LocalWorker[];
  /** The process last started under each name. */
  readonly processes = new Map<string, ServerProcess>();
  /** The script that servers run from their next start on. */
  program: string | undefined;
  /** The same for the program of Node.js. */
  node: string | undefined;
  readonly options: ServerOptions;

  /** Starts nothing. */
  constructor({ clusterId, directory, scribes, workers }: Layout, options: ServerOptions) {
    this.clusterId = clusterId;
    this.directory = directory;
    this.clusterFile = clusterFileIn(directory);
    this.scribes = scribes;
    this.workers = workers;
    this.program = options.program;
    this.options = options;
  }

  /** Workers with named logs serve HTTP. With certificates they need tokens for that. */
  get hasHttpPorts(): boolean {
    const { machine, workerFlags = [] } = this.options;
    const isOpen = !existsSync(join(this.directory, 'tls'));
    return (
      (this.options.hasLogs ?? machine === 'scriptorium/logs') && (isOpen || workerFlags.includes('--http-tokens'))
    );
  }

  /** Starts the scribes, and then these workers. */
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
    await this.launch(id, ['scribe', '--dir', scribe.directory, ...addressFlags(scribe), ...moreFlags, ...scribeFlags]);
  }

  async startWorker(id: string, nodeFlags = this.options.workerNodeFlags ?? []): Promise<void> {
    const worker = this.workers.find((it) => it.id === id)!;
    const { machine, workerFlags = [], flagsOf } = this.options;
    const args = [
      ...['worker', '--cluster', this.clusterFile, '--id', id, ...addressFlags(worker)],
      ...(machine === undefined ? ['--resp', worker.redis] : ['--machine', machine]),
      ...(this.hasHttpPorts ? ['--http', worker.http] : []),
      ...(worker.sentinel === undefined ? [] : ['--sentinel', worker.sentinel]),
    ];
    await this.launch(id, [...args, ...workerFlags, ...(flagsOf?.(id) ?? [])], nodeFlags);
  }

  /** The process last started for this scribe or worker. */
  process(id: string): ServerProcess {
    const server = this.processes.get(id);
    if (server === undefined) throw new Error(`${id} was never started`);
    return server;
  }

  /** What it says of itself; undefined when it does not answer. */
  async workerStatus(id: string): Promise<WorkerStatus | undefined> {
    return await this.#status<WorkerStatus>(this.workers.find((place) => place.id === id)!);
  }

  async scribeStatus(id: string): Promise<ScribeStatus | undefined> {
    return await this.#status<ScribeStatus>(this.scribes.find((place) => place.id === id)!);
  }

  /** Stops the workers before the scribes, so that workers can still finish their commands. Kills those that hang. */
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
    const options = { name, nodeFlags, descriptors, foreground, logFile, program: this.program, node: this.node };
    this.processes.set(name, await ServerProcess.start([...args, ...flags], options));
  }

  async #status<T>(place: LocalScribe | LocalWorker): Promise<T | undefined> {
    try {
      // A frozen process takes the connection and says nothing.
      const response = await fetch(`http://${place.admin}/status`, { signal: AbortSignal.timeout(1_000) });
      return ((await response.json()) as T | null) ?? undefined;
    } catch {
      return undefined;
    }
  }
}

const addressFlags = ({ address, behind, admin }: LocalServer): readonly string[] =>
  behind === undefined
    ? ['--listen', address, '--admin', admin]
    : ['--listen', behind, '--advertise', address, '--admin', admin];

export interface LocalClusterOptions extends Pick<ServerOptions, 'machine' | 'hasLogs' | 'flags' | 'workerFlags'> {
  readonly directory: string;
  /** Scribes use ports from `basePort` + 1 on, workers from `basePort` + 20 on. Default 7100 for a new cluster. */
  readonly basePort?: number | undefined;
  /** Number of scribes. Default 3 for a new cluster. */
  readonly scribes?: number | undefined;
  readonly workers: number;
  /** Flags that give every worker a Redis server instead of a state machine. */
  readonly engineFlags?: readonly string[] | undefined;
  /** Whether scribes may store data on a file system without direct I/O (O_DIRECT). */
  readonly allowBuffered?: boolean;
}

const HOST = '127.0.0.1';
const DEFAULT_BASE_PORT = 7100;
const DEFAULT_SCRIBES = 3;
const FIRST_WORKER_PORT = 20;
/** Between the ports of two workers, there is one for a scribe. */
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
  const { directory, engineFlags, workerFlags = [], allowBuffered = false } = options;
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
    ...(engineFlags !== undefined && { sentinel: at(FIRST_WORKER_PORT + 3, position) }),
  }));
  const logDirectory = join(directory, 'logs');
  makeDirectory(logDirectory);
  const flags = {
    scribeFlags: allowBuffered ? ['--allow-buffered'] : [],
    workerFlags: [...(engineFlags ?? []), ...workerFlags],
  };
  const layout = { clusterId: file.clusterId, directory, scribes, workers };
  return new LocalCluster(layout, { ...options, ...flags, logDirectory, foreground: true });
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

/** The flags that hand the settings of its state machine to a worker's process. */
export const settingsFlags = (settings: object | undefined): string[] =>
  settings === undefined ? [] : ['--machine-settings', JSON.stringify(settings)];
