/**
 * A throwaway cluster on this machine, into which `scriptorium stress` and the end-to-end tests inject faults. It uses
 * a temporary directory and free ports.
 *
 * This folder runs real servers as child processes, in three layers:
 * - server-process.ts starts and stops one server.
 * - local-cluster.ts gives each server its addresses and its directory, which stay the same across restarts.
 * - This file adds the faults. node-cluster.ts does the same for nodes that are embedded in applications.
 *
 * Network faults need TCP relays in front of the servers (relay.ts, wire.ts). Disk faults need the "lazy disk", a FUSE
 * file system that keeps writes in memory until they are synced (lazy-disk.ts). Both are optional. clock-jump.ts and
 * other-network.ts are loaded into a server's process, to shift its clock or to redirect its connections.
 */
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Quorums } from '../../core/types.ts';
import { freePorts } from '../../net/free-ports.ts';
import type { CertifiedRole } from '../../net/tls/certified-name.ts';
import {
  createCluster,
  type FormatOptions,
  formatScribe,
  readClusterFile,
} from '../../ops/operator/files/cluster-file.ts';
import { makeCluster } from '../../ops/operator/offline/new-cluster.ts';
import { Authority } from '../../ops/operator/pki/authority.ts';
import { certify, certifyCluster, DEFAULT_DAYS } from '../../ops/operator/pki/certificates.ts';
import { mustRun, scriptorium } from './command.ts';
import { type DiskCondition, LazyDisk, NORMAL_SYNC_MILLIS } from './lazy-disk.ts';
import {
  clusterFileIn,
  type Layout,
  LocalCluster,
  type LocalScribe,
  type LocalWorker,
  type ServerOptions,
  scribeName,
} from './local-cluster.ts';
import type { Cut } from './relay.ts';
import { type RelayControl, RelayThread } from './relay-thread.ts';
import { scratchDirectory } from './scratch.ts';
import { ownersOf } from './socket-owners.ts';
import { until } from './until.ts';
import type { LinkSpeed } from './wire.ts';

export interface ClusterOptions extends Omit<ServerOptions, 'machine' | 'foreground'> {
  /** Default 3. */
  readonly scribes?: number;
  /** Default 3. */
  readonly workers?: number;
  /**
   * The module of the state machine, or a function that writes the module into the given directory and returns its
   * path. Default: the key-value store, with Redis ports.
   */
  readonly machine?: string | ((directory: string) => string);
  /**
   * Whether all servers have certificates. They then have admin ports too, where polling a status needs neither a valid
   * certificate nor a TLS handshake.
   */
  readonly tls?: boolean;
  /** How the scribes' directories are formatted. */
  readonly format?: FormatOptions;
  /** The first quorum sizes of an empty cluster. Default: majorities. */
  readonly quorums?: Quorums;
  /** Restores the cluster from an archive: the flags for `init`, which begin with `--from`. */
  readonly restore?: readonly string[];
  /** Replaces the step that makes the cluster file, the scribes' directories and their certificates. */
  make?(layout: Omit<Layout, 'clusterId'>): Promise<void>;
  /**
   * `true` puts a relay in front of each scribe, so that workers can be cut off from the scribes. `'all'` also puts a
   * relay in front of each worker.
   */
  readonly relayed?: boolean | 'all';
  /** The delay and bandwidth of the relays. */
  readonly speed?: LinkSpeed;
  /** Puts the scribes' data on a lazy disk, for disk faults. Needs root and FUSE; `noLazyDisk` checks for both. */
  readonly lazyDisk?: boolean;
  /** Where to make the cluster's temporary directory. Default: the system's temporary directory. */
  readonly parentDirectory?: string | undefined;
}

/**
 * How long `losePower` lets the disks hang before it cuts their power. No fsync completes in this time. That exposes a
 * faulty server that acknowledges writes without waiting for the fsync, because the power cut then loses those writes.
 */
const STALL_MILLIS = 250;

type Scratch = ReturnType<typeof scratchDirectory>;

/** Creates the temporary directory of a cluster, and mounts a lazy disk in it if the options ask for that. */
export async function makeHome({
  lazyDisk = false,
  parentDirectory,
}: Pick<ClusterOptions, 'lazyDisk' | 'parentDirectory'>) {
  const scratch = scratchDirectory(parentDirectory);
  const directory = lazyDisk ? join(scratch.path, 'lazy') : scratch.path;
  return { scratch, directory, disk: lazyDisk ? await LazyDisk.mount(directory, join(scratch.path, 'synced')) : null };
}

/** Chooses the id, the ports and the directory of each server. */
async function layOut(directory: string, options: ClusterOptions): Promise<Omit<Layout, 'clusterId'>> {
  const { scribes = 3, workers = 3, relayed = false } = options;
  const ports = await freePorts(3 * scribes + 5 * workers);
  const take = (): string => `127.0.0.1:${ports.pop()}`;
  const addresses = (isRelayed: boolean) => ({ address: take(), admin: take(), ...(isRelayed && { behind: take() }) });
  return {
    directory,
    scribes: Array.from({ length: scribes }, (_, position) => {
      const id = scribeName(position);
      return { id, ...addresses(relayed !== false), directory: join(directory, id) };
    }),
    workers: Array.from({ length: workers }, (_, position) => {
      return { id: `w${position + 1}`, ...addresses(relayed === 'all'), redis: take(), http: take() };
    }),
  };
}

/** The smallest segments. A scribe fills its first segments with zeros, so small segments make it start sooner. */
export const SMALL_SEGMENTS = { segmentBytes: 16 * 1024 * 1024 } as const;

/** Returns the flags that tell `init` the scribes of a layout, and where their directories go. */
const initFlagsOf = ({ directory, scribes }: Omit<Layout, 'clusterId'>): string[] => [
  ...['--dir', directory],
  ...scribes.flatMap(({ id, address }) => ['--scribe', `${id}=${address}`]),
];

/**
 * Makes the cluster file, the scribes' directories and their certificates. An empty cluster is formatted in this
 * process, so that a test can start any of its scribes alone, under a short name. Peers would wait for each other.
 */
async function makeFiles(layout: Omit<Layout, 'clusterId'>, options: ClusterOptions): Promise<void> {
  const { tls = false, format = {}, quorums, restore } = options;
  const { directory, scribes } = layout;
  if (restore !== undefined) {
    const flags = [
      ...(format.segmentBytes === undefined ? [] : ['--segment-mebibytes', `${format.segmentBytes / 2 ** 20}`]),
      ...(format.allowBuffered === true ? ['--allow-buffered'] : []),
      ...(tls ? ['--certificates'] : []),
    ];
    return await mustRun(['init', ...restore, ...initFlagsOf(layout), ...flags], options.program);
  }
  const members = scribes.map(({ id, address }) => ({ scribeId: id, address }));
  const file = createCluster(members, quorums);
  await makeCluster(directory, file, format);
  if (tls) await certifyCluster(file, directory, join(directory, 'ca'));
}

export class Cluster extends LocalCluster {
  /** The directory for the modules of the state machine. */
  readonly machineDirectory: string;
  /** The directory with the operator's certificate, if the servers have any. */
  readonly tls: string | undefined;
  readonly #speed: LinkSpeed | undefined;
  /** The relays in front of the scribes, by scribe id. */
  readonly #relays = new Map<string, RelayControl>();
  readonly #workerRelays = new Map<string, RelayControl>();
  readonly #remove: () => void;
  readonly #disk: LazyDisk | null;
  #relayThread: RelayThread | null = null;
  #nonVoters = 0;

  protected constructor(layout: Layout, options: ClusterOptions, scratch: Scratch, disk: LazyDisk | null) {
    const { machine } = options;
    super(layout, {
      hasAdminPorts: options.tls === true,
      ...options,
      machine: typeof machine === 'function' ? machine(scratch.path) : machine,
    });
    this.machineDirectory = scratch.path;
    this.#remove = scratch.remove;
    this.#speed = options.speed;
    this.#disk = disk;
    this.tls = options.tls === true ? join(this.directory, 'tls') : undefined;
  }

  /** Creates the directories and certificates of a cluster and starts its relays, but starts no server. */
  static async create(options: ClusterOptions = {}): Promise<Cluster> {
    const { tls = false, make = makeFiles } = options;
    const { scratch, directory, disk } = await makeHome(options);
    const layout = await layOut(directory, options);
    await make(layout, options);
    const { clusterId } = await readClusterFile(clusterFileIn(directory));
    const cluster = new Cluster({ clusterId, ...layout }, options, scratch, disk);
    if (tls) for (const { id } of cluster.workers) await cluster.certify('worker', id);
    cluster.startRelays();
    return cluster;
  }

  /** Creates and starts a cluster. Resolves when a worker leads and all other workers follow that leader. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    return await (await Cluster.create(options)).formOrEnd();
  }

  protected async formOrEnd(): Promise<this> {
    try {
      await this.form();
      if (this.shards.length > 1) await this.inEachShard(() => this.leader());
    } catch (error) {
      await this.end();
      throw error;
    }
    return this;
  }

  /** Starts a cluster, calls `use`, and ends the cluster. */
  static async with(options: ClusterOptions, use: (cluster: Cluster) => Promise<void>): Promise<void> {
    await (await Cluster.start(options)).endAfter(use);
  }

  /** Calls `use` and ends the cluster. If `use` fails, the servers' output is appended to its error message. */
  async endAfter<T>(use: (cluster: Cluster) => Promise<T>): Promise<T> {
    try {
      return await use(this);
    } catch (error) {
      throw new Error(`${(error as Error).message}\n${this.output()}`, { cause: error });
    } finally {
      await this.end();
    }
  }

  /** Makes a certificate for the server whose directory is `home`. Returns the directory of the certificate. */
  async certify(role: CertifiedRole, name: string, home = join(this.directory, name)): Promise<string> {
    const directory = join(home, 'tls');
    const request = { name: { clusterId: this.clusterId, role, id: name }, hosts: [], days: DEFAULT_DAYS };
    await certify(await Authority.open(join(this.directory, 'ca')), directory, request);
    return directory;
  }

  /** Moves a scribe that has never run to another disk, by formatting `directory` for it. */
  async formatIn(id: string, directory: string, format: FormatOptions = SMALL_SEGMENTS): Promise<void> {
    await formatScribe(await readClusterFile(this.clusterFile), id, directory, format);
    this.scribes.find((place) => place.id === id)!.directory = directory;
  }

  /** How many times `startNonVoter` has started a scribe on a blank directory. */
  get nonVoters(): number {
    return this.#nonVoters;
  }

  /**
   * Starts a scribe on a blank directory, without making it a member. It takes over the address of the scribe whose id
   * is `like`, or gets a new address if `like` is omitted.
   */
  async startNonVoter(id: string, like?: string): Promise<LocalScribe> {
    const [port = 0, adminPort = 0, portBehind = 0] = await freePorts(3);
    const old = this.scribes.find((place) => place.id === like);
    const isRelayed = this.#relays.size > 0;
    const behind = old?.behind ?? `127.0.0.1:${portBehind}`;
    const address = old?.address ?? `127.0.0.1:${port}`;
    this.#nonVoters += 1;
    const place: LocalScribe = {
      id,
      address,
      admin: `127.0.0.1:${adminPort}`,
      directory: join(this.directory, `${id}-${this.#nonVoters}`),
      ...(isRelayed ? { behind } : {}),
    };
    if (isRelayed && old === undefined) this.#relays.set(id, this.#relay(address, behind));
    const known = this.scribes.findIndex((one) => one.id === id);
    this.scribes.splice(known < 0 ? this.scribes.length : known, known < 0 ? 0 : 1, place);
    if (this.tls !== undefined) await this.certify('scribe', id, place.directory);
    await this.startScribe(id, ['--cluster', this.clusterFile, '--id', id]);
    return place;
  }

  /** Replaces a scribe's disk with a blank one, by the same steps that an operator would take. */
  async replaceDisk(id: string): Promise<void> {
    await this.process(id).killHard();
    await rm(this.scribes.find((place) => place.id === id)!.directory, { recursive: true, force: true });
    await this.startNonVoter(id, id);
    await until(`${id} to be replaced`, async () => {
      const { code } = await scriptorium('members', 'replace', '--id', id, '--cluster', this.clusterFile);
      return code === 0 ? true : undefined;
    });
  }

  /** Kills a scribe that has been removed from the membership, and deletes its directory. */
  async forgetScribe(id: string): Promise<void> {
    await this.process(id).killHard();
    const at = this.scribes.findIndex((place) => place.id === id);
    await rm(this.scribes.splice(at, 1)[0]!.directory, { recursive: true });
  }

  /**
   * Blocks the traffic between the worker `id` and the scribes, in one or both directions, until `heal` is called. The
   * connections stay open. Needs the option `relayed`.
   */
  cutOff(id: string, cut: Cut = 'both'): void {
    for (const relay of this.#relays.values()) relay.cutOff([this.process(id).pid], cut);
  }

  /**
   * Partitions the network until `heal` is called: the servers in `side` cannot reach the other servers. The
   * connections stay open, and clients reach both sides. Needs `relayed: 'all'`.
   */
  split(side: readonly string[]): void {
    const everybody = [...this.scribes, ...this.workers].map(({ id }) => ({ id, pid: this.process(id).pid }));
    const owners = ownersOf(everybody.map(({ pid }) => pid));
    for (const [id, relay] of [...this.#relays, ...this.#workerRelays]) {
      const others = everybody.filter((other) => side.includes(other.id) !== side.includes(id));
      relay.cutOff(
        others.map(({ pid }) => pid),
        'both',
        owners,
      );
    }
  }

  /** Gives all relays this delay and bandwidth, until `heal` is called. */
  slowDown(speed: LinkSpeed): void {
    for (const relay of this.#allRelays()) relay.slowDown(speed);
  }

  /**
   * Cuts the power of these scribes: they are killed, and lose their unsynced writes. Their disks first hang for
   * STALL_MILLIS.
   * @param share The fraction of the unsynced sectors that survives, from 0 to 1.
   */
  async losePower(ids: readonly string[], share: number): Promise<void> {
    this.setDisks(ids, 'frozen');
    await pause(STALL_MILLIS);
    for (const disk of this.#disksOf(ids)) this.#disk?.cutPower(disk, share);
    await Promise.all(ids.map((id) => this.process(id).killHard()));
    this.setDisks(ids, 'good');
  }

  /** Sets how the disks of these scribes behave. Needs `lazyDisk`. */
  setDisks(ids: readonly string[], condition: DiskCondition): void {
    for (const disk of this.#disksOf(ids)) this.#disk?.setCondition(disk, condition);
  }

  /** Sets how long each fsync of each scribe takes. Without an argument, restores the default. Needs `lazyDisk`. */
  setSyncMillis(millis = NORMAL_SYNC_MILLIS): void {
    this.#disk?.setSyncMillis(millis);
  }

  /** Ends all partitions and slowdowns of the network. */
  heal(): void {
    for (const relay of this.#allRelays()) relay.heal();
  }

  isRunning(id: string): boolean {
    return this.processes.get(id)?.running === true;
  }

  /** Waits for a leader that has applied all committed entries, and returns it. Ignores the workers in `except`. */
  async leader(except: readonly string[] = []): Promise<LocalWorker> {
    return await until('a leader', async () => {
      const candidates = this.workers.filter(({ id }) => this.isRunning(id) && !except.includes(id));
      const statuses = await Promise.all(candidates.map(({ id }) => this.workerStatus(id)));
      const leading = statuses
        .filter((status) => status?.role === 'leader' && status.appliedIndex >= status.commitIndex)
        .toSorted((left, right) => right!.term - left!.term)[0];
      return leading && candidates[statuses.indexOf(leading)];
    });
  }

  /**
   * Starts all servers, and waits until all workers follow the same leader. It is not enough to wait until some worker
   * leads: if two workers become candidates together, the first winner may lead only for a moment.
   */
  protected async form(): Promise<void> {
    await this.startAll();
    await until('a leader that all workers follow', async () => {
      const leader = await this.leader();
      const statuses = await Promise.all(this.workers.map(({ id }) => this.workerStatus(id)));
      return statuses.every((it) => it?.leader?.workerId === leader.id && it.role !== 'candidate') || undefined;
    }).catch(async (cause: Error) => {
      const roles = this.workers.map(async ({ id }) => `${id}: ${(await this.workerStatus(id))?.role ?? 'no status'}`);
      throw new Error([cause.message, ...(await Promise.all(roles)), this.output()].join('\n'), { cause });
    });
  }

  /** Returns what the servers have printed, under a heading for each server. */
  output(): string {
    const printed = [...this.processes].filter(([, server]) => server.output !== '');
    return printed.map(([id, server]) => `--- ${id}\n${server.output}`).join('\n');
  }

  /** Kills the servers that still run, and removes the cluster's directory. */
  async end(): Promise<void> {
    await Promise.all([...this.processes.values()].map((server) => server.killHard()));
    await this.#relayThread?.close();
    await this.#disk?.unmount();
    this.#remove();
  }

  /** Does what `end` can do without waiting, for a process that is exiting. A mounted lazy disk stays. */
  abandon(): void {
    for (const server of this.processes.values()) server.kill('SIGKILL');
    if (this.#disk === null) this.#remove();
  }

  protected startRelays(): void {
    for (const scribe of this.scribes) this.startRelay(scribe);
    for (const { id, address, behind } of this.workers)
      if (behind !== undefined) this.#workerRelays.set(id, this.#relay(address, behind));
  }

  protected startRelay({ id, address, behind }: LocalScribe): void {
    if (behind !== undefined) this.#relays.set(id, this.#relay(address, behind));
  }

  #relay(from: string, to: string): RelayControl {
    this.#relayThread ??= new RelayThread();
    return this.#relayThread.start(from, to, this.#speed);
  }

  #disksOf(ids: readonly string[]): readonly string[] {
    return this.scribes.filter(({ id }) => ids.includes(id)).map((place) => relative(this.directory, place.directory));
  }

  #allRelays(): readonly RelayControl[] {
    return [...this.#relays.values(), ...this.#workerRelays.values()];
  }
}
