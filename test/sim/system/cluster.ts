/** Starts, stops and queries the servers of a simulated cluster, through the same calls that an application uses. */
import { pathToFileURL } from 'node:url';
import type { Client, ClusterFile, WorkerNode } from '../../../src/index.ts';
import { PortShare } from '../../../src/net/shared-port.ts';
import type { ScribeNode } from '../../../src/node/scribe/node.ts';
import type { ScribeNodeOptions } from '../../../src/node/scribe/options.ts';
import type { Contacts } from '../../../src/ops/operator/control/members.ts';
import type { WorkerNodeOptions } from '../../../src/start-worker.ts';
import type { Disk } from './edges/disk.ts';
import { Process } from './edges/process.ts';
import { sourceOf, type Traits } from './ledger.ts';
import type { World } from './world.ts';

export const SNAPSHOT_LOG_BYTES = 1024 * 1024;
const HOST = '127.0.0.1';
/** The timeout is long because heartbeats make up most of the events of a run. */
const ELECTION_TIMEOUT_MILLIS = 1000;
const RESTART_MILLIS = 1000;

export interface Server<Node> {
  readonly name: string;
  /** The default is 127.0.0.1. */
  readonly ip?: string;
  readonly port: number;
  process: Process | null;
  /** Null until it has started. */
  node: Node | null;
  /** This server's own options, in addition to the options of all servers. */
  options?: Pick<WorkerNodeOptions, 'zone' | 'leaderZone' | 'share'>;
}

export type Scribe = Server<ScribeNode>;
export type Worker = Server<WorkerNode>;

const servers = <Node>(prefix: string, firstPort: number, count: number): Server<Node>[] =>
  Array.from({ length: count }, (_, at) => ({
    name: prefix + (at + 1),
    port: firstPort + at,
    process: null,
    node: null,
  }));
export const addressOf = ({ ip = HOST, port }: Server<unknown>): string => `${ip}:${port}`;

export class Cluster {
  readonly world: World;
  /** The prefix of the cluster's process names. It is empty, or ends with a slash (see edges/network.ts). */
  readonly site: string;
  /** The shard that `workers` serve, and that clients and contacts address (see `forShard`). */
  readonly shard: number = 0;
  readonly scribes: Scribe[];
  readonly workers: Worker[];
  /** The process from which the scenario acts. */
  readonly operator: Process;
  file: ClusterFile;
  /** The code with which workers are started from now on. */
  image: Traits;
  workerOptions: Partial<WorkerNodeOptions> = {};
  scribeOptions: Partial<ScribeNodeOptions> = {};

  constructor(world: World, image: Traits, workers: number, scribes = 3, site = '') {
    this.site = site;
    this.world = world;
    this.image = image;
    this.scribes = servers<ScribeNode>('s', 7101, scribes);
    this.workers = servers<WorkerNode>('w', 7201, workers);
    this.operator = new Process(world, `${site}operator`);
    this.file = this.newFile();
  }

  get scribeContacts(): Pick<Contacts, 'clusterId' | 'scribes' | 'shard'> {
    return { clusterId: this.file.clusterId, scribes: this.scribes.map(addressOf), ...this.#ofShard };
  }

  get contacts(): Contacts {
    return { ...this.scribeContacts, workers: [] };
  }

  get #ofShard(): { readonly shard?: number } {
    return this.shard === 0 ? {} : { shard: this.shard };
  }

  /** Returns the same cluster as another shard sees it: with the same scribes, but with workers of its own. */
  forShard(shard: number, workers: number): Cluster {
    const { scribes, operator, file, scribeOptions } = this;
    return Object.assign(new Cluster(this.world, this.image, 0, scribes.length, this.site), {
      ...{ shard, scribes, operator, file, scribeOptions },
      workers: servers<WorkerNode>(`shard${shard}w`, 7201 + 100 * shard, workers),
    });
  }

  newFile(): ClusterFile {
    const members = this.scribes.map((scribe) => ({ scribeId: scribe.name, address: addressOf(scribe) }));
    return this.operator.load('ops/operator/files/cluster-file.js').createCluster(members);
  }

  directoryOf({ name }: Scribe): string {
    return `/simulated/${this.file.clusterId}/${this.site}${name}`;
  }

  diskOf(scribe: Scribe): Disk {
    return this.world.disks.get(this.directoryOf(scribe)) as Disk;
  }

  async format(): Promise<void> {
    const { formatScribe } = this.operator.load('ops/operator/files/cluster-file.js');
    for (const scribe of this.scribes) await formatScribe(this.file, scribe.name, this.directoryOf(scribe));
  }

  /** Starts the servers that do not run. */
  startAll(): void {
    for (const scribe of this.scribes) if (scribe.process === null) this.startScribe(scribe);
    for (const worker of this.workers) if (worker.process === null) this.startWorker(worker);
  }

  startScribe(scribe: Scribe): void {
    const directory = this.directoryOf(scribe);
    this.#start(scribe, (process) =>
      process
        .load('node/scribe/node.js')
        .ScribeNode.start({ ...this.#common(scribe, process), directory, ...this.scribeOptions }),
    );
  }

  /** From their next start on, each worker and a scribe listen on one port, as in a node. */
  sharePorts(): void {
    for (const [at, scribe] of this.scribes.entries()) {
      const sharing = (role: PortShare['role']) => ({ share: new PortShare(role, addressOf(scribe)) });
      scribe.options = sharing('scribe');
      this.workers[at] = { ...this.workers[at]!, port: scribe.port, options: sharing('worker') };
    }
  }

  /** Adds a worker without starting it. */
  addWorker(): Worker {
    const worker = servers<WorkerNode>('w', 7201, this.workers.length + 1).at(-1) as Worker;
    this.workers.push(worker);
    return worker;
  }

  startWorker(worker: Worker): void {
    const module = this.install(worker, this.image);
    const options = { ...this.scribeContacts, workerId: worker.name, snapshotLogBytes: SNAPSHOT_LOG_BYTES };
    this.#start(worker, (process) =>
      process
        .load('start-worker.js')
        .launchWorker({ ...this.#common(worker, process), ...options, machine: { module }, ...this.workerOptions }),
    );
  }

  /** Replaces the state machine's module on the worker's host, whether or not the worker is running. */
  install({ name }: Worker, image: Traits): URL {
    const path = `/simulated/${name}/ledger.js`;
    this.world.files.write(path, sourceOf(image));
    return pathToFileURL(path);
  }

  kill(server: Server<unknown>): void {
    this.world.note(`${server.name} ends`);
    server.process?.kill();
    server.process = null;
    server.node = null;
  }

  /** Stops a server as a supervisor would: it asks first, and kills the process after ten seconds. */
  async stop(server: Scribe | Worker): Promise<void> {
    this.world.note(`${server.name} is told to stop`);
    await Promise.race([server.node?.stop(), this.world.sleep(10_000)]);
    this.kill(server);
  }

  /** Connects a client in the given process, or in a new process with the given name. */
  connect(owner: Process | string): Promise<Client> {
    const process = typeof owner === 'string' ? new Process(this.world, this.site + owner) : owner;
    return process
      .load('node/client/client.js')
      .Client.connect({ workers: this.workers.map(addressOf), ...this.#ofShard });
  }

  /** Returns the codes of the alarms that `status`, `check` and the dashboard would show. */
  async alarms(): Promise<readonly string[]> {
    const { ClusterWatch } = this.operator.load('ops/operator/monitor/cluster-status.js');
    const { clusterId, scribes } = this.contacts;
    const status = await new ClusterWatch().poll({ access: { clusterId }, scribes, workers: [] });
    const overview = this.operator.load('ops/operator/monitor/overview.js').overviewOf(status);
    const alarms = overview.alarms.map(({ code }) => code);
    this.world.note(`status: ${overview.health} ${alarms}`);
    return alarms;
  }

  #common({ port, options }: Server<unknown>, { logger }: Process) {
    return { host: HOST, port, logger, electionTimeoutMillis: ELECTION_TIMEOUT_MILLIS, ...options };
  }

  /** A server that gives up is started again, as a supervisor would do it. */
  #start<Node extends ScribeNode | WorkerNode>(server: Server<Node>, start: (process: Process) => Promise<Node>): void {
    const process = new Process(this.world, this.site + server.name);
    this.world.note(`${server.name} starts`);
    server.process = process;
    this.world.spawn(async () => {
      const node = await start(process);
      if (server.process === process) server.node = node;
      this.world.note(`${server.name} gives up: ${await node.failed}`);
      await this.world.sleep(RESTART_MILLIS);
      if (server.process !== process) return;
      this.kill(server);
      this.#start(server, start);
    });
  }
}
