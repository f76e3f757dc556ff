/**
 * Runs a cluster on this machine, with one process per scribe and worker. If the directory already holds a cluster,
 * that cluster is started again. Failed processes are not restarted, so that the user sees the effect of a failure.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { ScriptoriumError } from '../../errors.ts';
import { type ClusterFile, createCluster, readClusterFile } from '../../operator/files/cluster-file.ts';
import { makeDirectory } from '../../operator/files/directories.ts';
import { makeCluster } from '../../operator/offline/new-cluster.ts';
import { MemberProcess } from './member-process.ts';

export interface LocalClusterOptions {
  /** Path of the `scriptorium` script. */
  readonly program: string;
  readonly directory: string;
  readonly host: string;
  /** Scribes use ports from `basePort` + 1 on, workers from `basePort` + 20 on. Default 7100 for a new cluster. */
  readonly basePort?: number | undefined;
  /** Number of scribes. Default 3 for a new cluster. */
  readonly scribes?: number | undefined;
  readonly workers: number;
  /** Module of the state machine. Default: the built-in key-value store with its Redis front end. */
  readonly machine?: string | undefined;
  /** Flags that give every worker a Redis server instead of a state machine. */
  readonly engineFlags?: readonly string[] | undefined;
  /** Timing of every scribe and worker in milliseconds, as in `WorkerNodeOptions`; undefined: the defaults. */
  readonly electionTimeoutMillis?: number | undefined;
  readonly heartbeatMillis?: number | undefined;
  readonly flags?: readonly string[];
  /** Whether scribes may store data on a file system without direct I/O (O_DIRECT). */
  readonly allowBuffered?: boolean;
}

export interface ScribeMemberProcess {
  readonly id: string;
  readonly pid: number;
  readonly address: string;
  readonly admin: string;
  readonly dir: string;
}

export interface WorkerMemberProcess {
  readonly id: string;
  readonly pid: number;
  readonly client: string;
  /** Address of the Redis front end. Null if the state machine is not the key-value store. */
  readonly resp: string | null;
  /** Address at which it answers like a Redis Sentinel. Only with an engine. */
  readonly sentinel?: string;
  readonly admin: string;
}

const DEFAULT_BASE_PORT = 7100;
const DEFAULT_SCRIBES = 3;
const WORKER_PORT_STEP = 10;
const FIRST_WORKER_PORT = 20;
/** Between the ports of two workers, there is one for a scribe. */
const FIRST_SCRIBE_ADMIN_PORT = 25;
export const MAX_LOCAL_WORKERS = 16;
const STOP_TIMEOUT_MILLIS = 10_000;

const scribeName = (position: number): string => String.fromCharCode('a'.charCodeAt(0) + position);

export class LocalCluster {
  readonly clusterId: string;
  readonly clusterFile: string;
  readonly #members = new Map<string, MemberProcess>();
  readonly #options: LocalClusterOptions;
  readonly #cluster: ClusterFile;
  readonly #basePort: number;

  private constructor(options: LocalClusterOptions, cluster: ClusterFile) {
    this.#options = options;
    this.#cluster = cluster;
    this.clusterId = cluster.clusterId;
    this.clusterFile = join(options.directory, 'cluster.json');
    this.#basePort = basePortOf(cluster);
  }

  static async start(options: LocalClusterOptions): Promise<LocalCluster> {
    const cluster = await openOrCreate(options);
    const local = new LocalCluster(options, cluster);
    makeDirectory(local.#path('logs'));
    try {
      await allStarted(cluster.scribes.map(({ scribeId }) => local.startScribe(scribeId)));
      await allStarted(local.#workerIds().map((workerId) => local.startWorker(workerId)));
    } catch (error) {
      await local.stop();
      throw error;
    }
    return local;
  }

  get scribes(): readonly ScribeMemberProcess[] {
    return this.#cluster.scribes.flatMap(({ scribeId: id, address }) => {
      const member = this.#members.get(id);
      if (member === undefined) return [];
      return [{ id, pid: member.pid, address, admin: this.#scribeAdmin(id), dir: this.#path(id) }];
    });
  }

  get workers(): readonly WorkerMemberProcess[] {
    return this.#workerIds().flatMap((id) => {
      const member = this.#members.get(id);
      return member === undefined ? [] : [{ id, pid: member.pid, ...this.#workerAddresses(id) }];
    });
  }

  member(id: string): MemberProcess {
    const member = this.#members.get(id);
    if (member === undefined) throw new ScriptoriumError('BAD_OPTION', `${id} is no scribe or worker of this cluster`);
    return member;
  }

  get members(): readonly MemberProcess[] {
    return [...this.#members.values()];
  }

  async startScribe(id: string): Promise<void> {
    const { flags = [], allowBuffered, electionTimeoutMillis } = this.#options;
    const buffered = allowBuffered === true ? ['--allow-buffered'] : [];
    const timing = millis('--election-timeout-millis', electionTimeoutMillis);
    const listen = this.#cluster.scribes.find(({ scribeId }) => scribeId === id)!.address;
    await this.#start(id, [
      'scribe',
      '--dir',
      this.#path(id),
      '--listen',
      listen,
      '--admin',
      this.#scribeAdmin(id),
      ...buffered,
      ...timing,
      ...flags,
    ]);
  }

  async startWorker(id: string): Promise<void> {
    const { client, resp, sentinel, admin } = this.#workerAddresses(id);
    const { machine, engineFlags = [], flags = [], electionTimeoutMillis, heartbeatMillis } = this.#options;
    const serving = [
      ...(resp === null ? [] : ['--resp', resp]),
      ...(machine === undefined ? [] : ['--machine', machine]),
      ...(sentinel === undefined ? [] : ['--sentinel', sentinel, ...engineFlags]),
    ];
    const addresses = ['--listen', client, '--admin', admin, ...serving];
    const timing = [
      ...millis('--election-timeout-millis', electionTimeoutMillis),
      ...millis('--heartbeat-millis', heartbeatMillis),
    ];
    await this.#start(id, ['worker', '--cluster', this.clusterFile, '--id', id, ...addresses, ...timing, ...flags]);
  }

  /** Stops the workers before the scribes, so that workers can still finish their commands. */
  async stop(): Promise<void> {
    const isScribe = (id: string): boolean => this.#cluster.scribes.some(({ scribeId }) => scribeId === id);
    const members = this.members;
    await Promise.all(members.filter(({ id }) => !isScribe(id)).map((member) => member.stop(STOP_TIMEOUT_MILLIS)));
    await Promise.all(members.filter(({ id }) => isScribe(id)).map((member) => member.stop(STOP_TIMEOUT_MILLIS)));
  }

  async #start(id: string, args: readonly string[]): Promise<void> {
    const logFile = this.#path('logs', `${id}.log`);
    this.#members.set(id, await MemberProcess.start({ id, args: [this.#options.program, ...args], logFile }));
  }

  #path(...parts: readonly string[]): string {
    return join(this.#options.directory, ...parts);
  }

  #workerIds(): readonly string[] {
    return Array.from({ length: this.#options.workers }, (_, position) => `w${position + 1}`);
  }

  #scribeAdmin(id: string): string {
    const position = this.#cluster.scribes.findIndex(({ scribeId }) => scribeId === id);
    return `${this.#options.host}:${this.#basePort + FIRST_SCRIBE_ADMIN_PORT + position * WORKER_PORT_STEP}`;
  }

  #workerAddresses(id: string): Pick<WorkerMemberProcess, 'client' | 'resp' | 'sentinel' | 'admin'> {
    const { host, machine, engineFlags } = this.#options;
    const first = this.#basePort + FIRST_WORKER_PORT + this.#workerIds().indexOf(id) * WORKER_PORT_STEP;
    const resp = machine === undefined ? `${host}:${first + 1}` : null;
    const sentinel = engineFlags === undefined ? {} : { sentinel: `${host}:${first + 3}` };
    return { client: `${host}:${first}`, resp, ...sentinel, admin: `${host}:${first + 2}` };
  }
}

const millis = (flag: string, value: number | undefined): readonly string[] =>
  value === undefined ? [] : [flag, `${value}`];

/** Waits until every start has succeeded or failed. Otherwise, a process that starts late would never be stopped. */
async function allStarted(starts: readonly Promise<void>[]): Promise<void> {
  const failed = (await Promise.allSettled(starts)).find((outcome) => outcome.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
}

const portOf = (address: string): number => Number(address.slice(address.lastIndexOf(':') + 1));

const basePortOf = (cluster: ClusterFile): number => portOf(cluster.scribes[0]!.address) - 1;

async function openOrCreate(options: LocalClusterOptions): Promise<ClusterFile> {
  const { directory, host, basePort, scribes, allowBuffered = false } = options;
  const path = join(directory, 'cluster.json');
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
      address: `${host}:${(basePort ?? DEFAULT_BASE_PORT) + 1 + position}`,
    })),
  );
  await makeCluster(directory, cluster, { allowBuffered });
  return cluster;
}
