/**
 * The launcher: it starts a cluster on this machine, with a child process for each server or node (layout.ts). `dev`, the
 * demo, `bench`, `tune`, `stress` and the tests of real processes all use it.
 *
 * The servers are started as a user would start them: on blank directories, with the list of their peers. They form the
 * cluster by themselves. The launcher then writes a cluster file, so that commands can find the cluster. A server that
 * dies is not restarted automatically, so that its failure can be observed.
 */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { flagsFor, type ServerSettings } from '../../embed/server-options.ts';
import type { NodeSettings } from '../../embed/settings.ts';
import { splitAddress } from '../../net/address.ts';
import { ANYBODY, scribeStatus, workerStatus } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import { Secret } from '../../net/tls/secret.ts';
import { askForCluster } from '../../ops/bootstrap/reach-cluster.ts';
import { readClusterFile, writeClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { makeDirectory, OWNER_ONLY } from '../../ops/operator/files/directories.ts';
import { DEFAULT_DAYS, writeCertificate } from '../../ops/operator/pki/certificates.ts';
import {
  clusterFileIn,
  type FixedPorts,
  type Layout,
  type LocalScribe,
  type LocalWorker,
  onFixedPorts,
  type Shape,
} from './layout.ts';
import { type ProcessOptions, ServerProcess } from './server-process.ts';
import { until } from './until.ts';

export interface ServerOptions extends Pick<ProcessOptions, 'program' | 'descriptors' | 'foreground'> {
  /** Module of the state machine. Default: the key-value store, with Redis ports. */
  readonly machine?: string | undefined;
  /** With more than 1, the workers serve `machine` as the named machine SHARDED_MACHINE, in this many shards. */
  readonly shards?: number | undefined;
  /** The settings of `machine`. */
  readonly machineSettings?: object | undefined;
  /** Options of `startNode` for all servers. Separate servers get them as flags. */
  readonly settings?: ServerSettings & Pick<NodeSettings, 'archive' | 'startEmptyBeside'>;
  /** Whether the state machine has named logs. Default: true if `machine` is `scriptorium/logs`. */
  readonly hasLogs?: boolean;
  /** Whether the servers open their admin ports. They start sooner without them. Default false. */
  readonly hasAdminPorts?: boolean;
  /** Further flags for separate servers: `flags` for every server, `scribeFlags` for every scribe, and `workerFlags` for every worker. */
  readonly flags?: readonly string[];
  readonly scribeFlags?: readonly string[];
  readonly workerFlags?: readonly string[];
  /** Further flags for the worker with this id. */
  flagsOf?(id: string, worker: LocalWorker): readonly string[];
  /** Flags for the Node.js executable: `nodeFlags` for every server, and `workerNodeFlags` for workers only. */
  readonly nodeFlags?: readonly string[];
  readonly workerNodeFlags?: readonly string[];
  /** Starts the first node in this process, in place of a child process. It may be called again, and must stop the node itself. */
  startFirstNode?(place: Pick<NodeSettings, 'directory' | 'address' | 'peers'> & { secret: Buffer }): Promise<unknown>;
  /** The output of each server is appended to `NAME.log` in this directory. */
  readonly logDirectory?: string;
  /** A prefix for the names of the log files, so that several clusters can share `logDirectory`. */
  readonly logPrefix?: string;
}

const STOP_TIMEOUT_MILLIS = 10_000;
/** The application that embeds a node. */
const NODE_PROGRAM = join(import.meta.dirname, 'node-main.js');

export const SHARDED_MACHINE = 'load';

/** Returns the numbers of the shards that run the state machine. A cluster numbers the shards of its first machine from 1. */
const shardNumbers = (shards = 1): number[] =>
  shards === 1 ? [0] : Array.from({ length: shards }, (_, position) => position + 1);

/** Returns the name by which the servers' logs and the commands know a shard other than 0. */
export const labelOf = (shard: number): string => `${SHARDED_MACHINE}/${shard - 1}`;

export const shardFlagsOf = (shard: number): readonly string[] => (shard === 0 ? [] : ['--shard', labelOf(shard)]);

const isBlank = ({ directory }: LocalScribe): boolean => !existsSync(join(directory, 'IDENTITY'));

export class LocalCluster {
  /** Empty until the cluster has formed. */
  clusterId = '';
  readonly shape: Shape;
  readonly directory: string;
  readonly clusterFile: string;
  readonly scribes: LocalScribe[];
  workers: readonly LocalWorker[];
  /** The list of peers that servers get from their next start on, unless `ownPeers` has a list for them. */
  peers: readonly string[];
  readonly ownPeers = new Map<string, readonly string[]>();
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
  constructor({ shape, directory, scribes, workers }: Layout, options: ServerOptions) {
    this.shape = shape;
    this.peers = scribes.map(({ address }) => address);
    this.directory = directory;
    this.clusterFile = clusterFileIn(directory);
    this.scribes = scribes;
    this.workers = workers;
    this.program = options.program;
    this.options = options;
  }

  /** The directory with the operator's certificate, if the cluster has certificates. */
  get tls(): string | undefined {
    const directory = join(this.directory, 'tls');
    return existsSync(directory) ? directory : undefined;
  }

  /**
   * Whether the workers serve HTTP. They do so only if the state machine has named logs. In a cluster with
   * certificates, they also need the flag `--http-tokens`.
   */
  get hasHttpPorts(): boolean {
    const { machine, workerFlags = [] } = this.options;
    const isOpen = this.tls === undefined;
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

  /**
   * Starts all scribes, and then the given workers. If one fails, the others may wait for it, so the caller must stop
   * the cluster.
   */
  async startAll(workers = this.workers): Promise<void> {
    const blank = this.scribes.filter(isBlank).map(({ id }) => id);
    if (existsSync(this.clusterFile) && 2 * blank.length >= this.scribes.length)
      throw new ScriptoriumError(
        'NOT_FORMATTED',
        `the scribes ${blank.join(', ')} of ${this.clusterFile} have no data, which leaves no quorum; ` +
          `bring their directories back, or remove ${this.directory} to start anew`,
      );
    await Promise.all(this.scribes.map(({ id }) => this.startScribe(id)));
    if (!existsSync(this.clusterFile)) await this.#writeClusterFile();
    this.clusterId = (await readClusterFile(this.clusterFile)).clusterId;
    await this.startWorkers(workers);
  }

  async startWorkers(workers: readonly LocalWorker[]): Promise<void> {
    await Promise.all(workers.map(({ id }) => this.startWorker(id)));
  }

  /** Resolves when the scribe runs. On a blank directory, it first waits for its peers. */
  async startScribe(id: string): Promise<void> {
    if (this.shape === 'nodes') return await this.#startNode(id);
    const scribe = this.scribes.find((it) => it.id === id)!;
    const { settings = {}, scribeFlags = [] } = this.options;
    // A formatted directory has its id, and version 0.3.0 would refuse the flag.
    await this.#launch(id, [
      ...['scribe', '--dir', scribe.directory, ...(isBlank(scribe) ? ['--id', id] : []), ...this.#networkFlags(scribe)],
      ...flagsFor('scribe', settings),
      ...scribeFlags,
    ]);
  }

  /** Resolves when the worker runs. It first waits until a scribe answers. */
  async startWorker(id: string, nodeFlags = this.options.workerNodeFlags ?? []): Promise<void> {
    if (this.shape === 'nodes') return await this.#startNode(id);
    const worker = this.workers.find((it) => it.id === id)!;
    const { settings = {}, workerFlags = [], flagsOf } = this.options;
    const args = [
      ...['worker', '--id', id, ...this.#networkFlags(worker), ...this.#certificateFlags(id)],
      ...this.#machineFlags(worker),
      ...(this.hasHttpPorts ? ['--http', worker.http] : []),
      ...flagsFor('worker', settings),
      ...archiveFlags(settings),
    ];
    await this.#launch(id, [...args, ...workerFlags, ...(flagsOf?.(id, worker) ?? [])], nodeFlags);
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

  #launch(name: string, args: readonly string[], ownNodeFlags: readonly string[] = []): Promise<void> {
    const nodeFlags = [...(this.options.nodeFlags ?? []), ...ownNodeFlags];
    const { flags = [], descriptors, foreground, logDirectory, logPrefix = '' } = this.options;
    const logFile = logDirectory === undefined ? undefined : join(logDirectory, `${logPrefix}${name}.log`);
    const { node, directory: runtimeDirectory } = this;
    const program = this.shape === 'nodes' ? NODE_PROGRAM : this.program;
    const options = { name, nodeFlags, descriptors, foreground, logFile, program, node, runtimeDirectory };
    const server = new ServerProcess([...args, ...flags], options);
    this.processes.set(name, server);
    return server.ready;
  }

  /** Starts a node, unless it is running or starting already. */
  #startNode(id: string): Promise<void> {
    if (this.processes.get(id)?.running === true) return this.process(id).ready;
    const { address, behind: listen, directory } = this.scribes.find((it) => it.id === id)!;
    const { machine, machineSettings, shards, settings } = this.options;
    if (!existsSync(this.#secretFile)) writeFileSync(this.#secretFile, randomHex(32), { mode: OWNER_ONLY });
    const { startFirstNode } = this.options;
    if (startFirstNode !== undefined && id === this.scribes[0]!.id)
      return startFirstNode({ directory, address, peers: this.peers, secret: readFileSync(this.#secretFile) }).then(
        () => {},
      );
    const own = {
      directory,
      address,
      listen,
      peers: this.ownPeers.get(id) ?? this.peers,
      secretFile: this.#secretFile,
      machine: {
        module: machine === undefined ? KEY_VALUE_STORE.module : pathToFileURL(machine),
        settings: machineSettings,
      },
      shards,
      http: splitAddress(this.workers.find((it) => it.id === id)!.http).port,
    };
    return this.#launch(id, [JSON.stringify({ ...settings, ...own })]);
  }

  get #secretFile(): string {
    return join(this.directory, 'secret');
  }

  /** Asks the scribes which cluster they have formed. For nodes, also derives the operator's certificate from the secret. */
  async #writeClusterFile(): Promise<void> {
    const secret = this.shape === 'nodes' ? await Secret.read(this.#secretFile) : null;
    const { security, release } = await openSecurity(secret === null ? this.tls : undefined);
    try {
      const { file } = await until('the scribes to answer', () =>
        askForCluster(this.peers, secret ?? security).catch(() => undefined),
      );
      if (secret !== null) {
        const name = { clusterId: file.clusterId, role: 'admin', id: 'operator' } as const;
        makeDirectory(join(this.directory, 'tls'));
        await writeCertificate(this.tls!, await secret.issue({ name, hosts: [], days: DEFAULT_DAYS }));
      }
      await writeClusterFile(this.clusterFile, file);
    } finally {
      secret?.close();
      release();
    }
  }

  #networkFlags({ id, address, behind, admin }: LocalScribe | LocalWorker): readonly string[] {
    return [
      ...[
        '--peers',
        (this.ownPeers.get(id) ?? this.peers).join(),
        '--listen',
        behind ?? address,
        '--advertise',
        address,
      ],
      ...(this.options.hasAdminPorts === true ? ['--admin', admin] : []),
    ];
  }

  /** Throws BAD_OPTION if the worker would wait in vain, because it lacks the certificate that the scribes require. */
  #certificateFlags(workerId: string): readonly string[] {
    const own = join(this.directory, workerId, 'tls');
    if (existsSync(own)) return ['--tls', own];
    if (this.tls === undefined || existsSync(join(this.tls, 'optional'))) return [];
    const remedy = `make it with \`scriptorium certificate worker ${workerId}\``;
    throw new ScriptoriumError(
      'BAD_OPTION',
      `this cluster requires certificates, but there is none in ${own}; ${remedy}`,
    );
  }

  #machineFlags({ redis }: LocalWorker): readonly string[] {
    const { machine, machineSettings, shards = 1 } = this.options;
    const settings = machineSettings && JSON.stringify(machineSettings);
    if (shards === 1 && this.hasRedisPorts) return ['--resp', redis];
    if (shards === 1) return [...flag('--machine', machine), ...flag('--machine-settings', settings)];
    // `--serve` separates its fields with commas, so it takes the settings only from a file.
    const file = join(this.directory, 'machine-settings.json');
    if (settings !== undefined && !existsSync(file)) writeFileSync(file, settings);
    const module = machine ?? fileURLToPath(KEY_VALUE_STORE.module);
    return [
      '--serve',
      `${SHARDED_MACHINE}=${module},shards=${shards}${settings === undefined ? '' : `,settings=${file}`}`,
    ];
  }

  /** Asks a server for the status of `shard` as a client would, but avoids any relay. */
  async #statusByLink(place: LocalScribe | LocalWorker): Promise<ScribeStatus | WorkerStatus | null> {
    const { shard } = this;
    const { security, release } = await openSecurity(this.tls);
    const ask = 'directory' in place ? scribeStatus : workerStatus;
    const { behind, address } = this.scribes.find(({ id }) => id === place.id) ?? place;
    return await ask(behind ?? address, { ...ANYBODY, security, shard }).finally(release);
  }

  async #status<T>(place: LocalScribe | LocalWorker): Promise<T | undefined> {
    try {
      // An admin server has only the status of shard 0.
      const hasPage = (this.options.hasAdminPorts === true || this.shape === 'nodes') && this.shard === 0;
      return ((await (hasPage ? statusPageOf(place) : this.#statusByLink(place))) as T | null) ?? undefined;
    } catch {
      return undefined;
    }
  }
}

async function statusPageOf({ admin }: LocalScribe | LocalWorker): Promise<unknown> {
  // The timeout is needed because a frozen process accepts the connection and never answers.
  const response = await fetch(`http://${admin}/status`, { signal: AbortSignal.timeout(1_000) });
  return await response.json();
}

/** Returns the arguments that pass a flag on to a server, or none if `value` is undefined. */
export const flag = (name: string, value: number | string | undefined): readonly string[] =>
  value === undefined ? [] : [name, `${value}`];

function archiveFlags({
  archive = {},
  startEmptyBeside = [],
}: NonNullable<ServerOptions['settings']>): readonly string[] {
  const { url, keyFile, retentionDays, tiering, readOnly } = archive;
  return [
    ...flag('--archive', url),
    ...flag('--archive-key', keyFile),
    ...flag('--archive-days', retentionDays),
    ...flag('--archive-tiering', tiering === undefined ? undefined : tiering ? 'on' : 'off'),
    ...(readOnly === true ? ['--archive-read-only'] : []),
    ...startEmptyBeside.flatMap((id) => flag('--start-empty-beside', id)),
  ];
}

export interface LocalClusterOptions extends FixedPorts, Omit<ServerOptions, 'foreground' | 'logDirectory'> {
  /** The directory of the cluster. It is created if it is missing. The servers' output goes to its folder `logs`. */
  readonly directory: string;
}

/** Opens the cluster that the directory holds, or lays out a new one, on fixed ports. Starts no server. */
export async function openLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const layout = await onFixedPorts(options.directory, options);
  const logDirectory = join(options.directory, 'logs');
  makeDirectory(logDirectory);
  return new LocalCluster(layout, { ...options, logDirectory, foreground: true });
}

/** Like `openLocalCluster`, and starts all servers. The caller must stop them. */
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
