/**
 * A throwaway cluster on this machine, into which `scriptorium stress` and the end-to-end tests inject faults. It uses
 * a temporary directory and free ports.
 *
 * This folder runs real servers as child processes, in three layers:
 * - server-process.ts starts and stops one server.
 * - local-cluster.ts launches a cluster of separate servers or of nodes, at the addresses that layout.ts chooses.
 * - This file adds the faults. node-cluster.ts adds hosts that come and go.
 *
 * Network faults need TCP relays in front of the servers (relay.ts, wire.ts). Disk faults need the "lazy disk", a FUSE
 * file system that keeps writes in memory until they are synced (lazy-disk.ts). Both are optional. clock-jump.ts is
 * loaded into a server's process, to shift its clock.
 */
import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isStable } from '../../core/membership.ts';
import { isVoter } from '../../core/quorum.ts';
import { flagsFor } from '../../embed/server-options.ts';
import { type CertifiedRole, newRealm } from '../../net/tls/certified-name.ts';
import { writeContacts } from '../../ops/operator/files/cluster-file.ts';
import { Authority } from '../../ops/operator/pki/authority.ts';
import { certificateAt, certify, certifyCluster, DEFAULT_DAYS } from '../../ops/operator/pki/certificates.ts';
import { mustRun } from './command.ts';
import {
  type Layout,
  type LayoutOptions,
  type LocalScribe,
  type LocalWorker,
  onFreePorts,
  scribeOnFreePorts,
} from './layout.ts';
import { type DiskCondition, LazyDisk, NORMAL_SYNC_MILLIS } from './lazy-disk.ts';
import { LocalCluster, type ServerOptions } from './local-cluster.ts';
import type { Cut } from './relay.ts';
import { type RelayControl, RelayThread } from './relay-thread.ts';
import { scratchDirectory } from './scratch.ts';
import { ownersOf } from './socket-owners.ts';
import { until } from './until.ts';
import type { LinkSpeed } from './wire.ts';

export interface ClusterOptions extends LayoutOptions, Omit<ServerOptions, 'machine' | 'foreground'> {
  /**
   * The module of the state machine, or a function that writes the module into the given directory and returns its
   * path. Default: the key-value store, with Redis ports.
   */
  readonly machine?: string | ((directory: string) => string);
  /**
   * Whether separate servers have certificates. They then have admin ports too, where polling a status needs neither a valid
   * certificate nor a TLS handshake.
   */
  readonly tls?: boolean;
  /** Restores the cluster from an archive: the flags for `init`, which begin with `--from`. */
  readonly restore?: readonly string[];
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
/** How long a blank scribe may take to join. It must copy the log and data blobs, which can take minutes under load. */
export const JOIN_MILLIS = 600_000;

type Scratch = ReturnType<typeof scratchDirectory>;

/** What a cluster is made of before it has any server. */
interface Site {
  readonly scratch: Scratch;
  readonly disk: LazyDisk | null;
  readonly layout: Layout;
}

/** The smallest segments. A scribe fills its first segments with zeros, so small segments make it start sooner. */
export const SMALL_SEGMENTS = { segmentBytes: 16 * 1024 * 1024 } as const;

/** Fills the scribes' directories from an archive, as an operator would. */
function restoreInto({ directory, scribes }: Layout, { restore = [], settings = {}, tls, program }: ClusterOptions) {
  const { segmentBytes, allowBuffered } = settings;
  const flags = [
    ...['--dir', directory, ...scribes.flatMap(({ id, address }) => ['--scribe', `${id}=${address}`])],
    ...flagsFor('scribe', { segmentBytes, allowBuffered }),
    ...(tls === true ? ['--certificates'] : []),
  ];
  return mustRun(['init', ...restore, ...flags], program);
}

/** Creates the temporary directory of a cluster, with what its options ask for: a lazy disk, restored data, certificates. */
export async function prepareSite(options: ClusterOptions): Promise<Site> {
  const { lazyDisk = false, relayed = false, tls = false } = options;
  const scratch = scratchDirectory(options.parentDirectory);
  const directory = lazyDisk ? join(scratch.path, 'lazy') : scratch.path;
  const disk = lazyDisk ? await LazyDisk.mount(directory, join(scratch.path, 'synced')) : null;
  const layout = await onFreePorts(directory, options, relayed);
  if (options.restore !== undefined) await restoreInto(layout, options);
  else if (tls) {
    const scribes = layout.scribes.map(({ id, address }) => ({ scribeId: id, address }));
    await certifyCluster({ clusterId: newRealm(), scribes }, directory, join(directory, 'ca'));
  }
  return { scratch, disk, layout };
}

export class Cluster extends LocalCluster {
  /** The directory for the modules of the state machine. */
  readonly machineDirectory: string;
  readonly #speed: LinkSpeed | undefined;
  /** The relays in front of the scribes, by scribe id. */
  readonly #relays = new Map<string, RelayControl>();
  readonly #workerRelays = new Map<string, RelayControl>();
  readonly #remove: () => void;
  readonly #disk: LazyDisk | null;
  #relayThread: RelayThread | null = null;
  #addedScribes = 0;

  protected constructor({ layout, scratch, disk }: Site, options: ClusterOptions) {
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
    for (const scribe of this.scribes) this.startRelay(scribe);
    for (const { id, address, behind } of this.workers)
      if (behind !== undefined) this.#workerRelays.set(id, this.#relay(address, behind));
  }

  /** Creates the certificates of a cluster and starts its relays, but starts no server. `startAll` forms the cluster. */
  static async create(options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = new Cluster(await prepareSite(options), options);
    if (options.tls === true) for (const { id } of cluster.workers) await cluster.certify('worker', id);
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
    const { clusterId } = (await certificateAt(this.tls!))!.name;
    const request = { name: { clusterId, role, id: name }, hosts: [], days: DEFAULT_DAYS };
    await certify(await Authority.open(join(this.directory, 'ca')), directory, request);
    return directory;
  }

  /** Gives a scribe that has never run another directory, such as one on another disk. */
  moveTo(id: string, directory: string): void {
    const scribe = this.scribeOf(id);
    const tls = join(scribe.directory, 'tls');
    if (existsSync(tls)) cpSync(tls, join(directory, 'tls'), { recursive: true });
    scribe.directory = directory;
  }

  /** Deletes the data of a scribe that has been stopped. The scribe keeps its certificate. */
  eraseVolume(id: string): void {
    const { directory } = this.scribeOf(id);
    const hasCertificate = existsSync(join(directory, 'tls'));
    const paths = hasCertificate ? readdirSync(directory).filter((name) => name !== 'tls') : [''];
    for (const path of paths) rmSync(join(directory, path), { recursive: true, force: true });
  }

  /** Restarts a scribe on a blank disk, and waits until it votes again. The scribe must rejoin without an operator. */
  async replaceDisk(id: string): Promise<void> {
    await this.process(id).killHard();
    this.eraseVolume(id);
    await this.startScribe(id);
    await this.#untilVotes(id);
  }

  /**
   * Replaces a separate scribe with one at a new address, as an operator would: starts the new scribe, and restarts the
   * others one at a time with the new list of peers. Resolves with the new scribe's id, which is s1, s2 and so on.
   */
  async replaceScribe(old: string): Promise<string> {
    const fresh = await scribeOnFreePorts(this.directory, `s${++this.#addedScribes}`, this.#relays.size > 0);
    const leaving = this.scribeOf(old);
    const staying = this.scribes.filter((scribe) => scribe !== leaving);
    this.scribes.push(fresh);
    this.peers = [...staying, fresh].map(({ address }) => address);
    this.startRelay(fresh);
    if (this.tls !== undefined) await this.certify('scribe', fresh.id);
    await this.startScribe(fresh.id);
    for (const { id } of staying) {
      await this.process(id).stop();
      await this.startScribe(id);
      await until(
        `${id} to be ready`,
        async () => (await this.scribeStatus(id))?.notReady === null || undefined,
        JOIN_MILLIS,
      );
    }
    await this.#untilVotes(fresh.id);
    await this.process(old).killHard();
    this.eraseVolume(old);
    this.scribes.splice(this.scribes.indexOf(leaving), 1);
    await writeContacts(this.clusterFile, this.peers);
    return fresh.id;
  }

  /** Waits until the scribe is a voter in all shards, and the change that has made it one is complete. */
  async #untilVotes(id: string): Promise<void> {
    const votes = async (): Promise<true | undefined> => {
      const status = await this.scribeStatus(id);
      if (status === undefined) return undefined;
      const { configuration, storageUuid, commitIndex } = status;
      const isSettled = isStable(configuration) && commitIndex >= configuration.index;
      return (isSettled && isVoter(configuration, storageUuid)) || undefined;
    };
    await this.inEachShard(() => until(`${id} to vote with its blank disk`, votes, JOIN_MILLIS), this.allShards);
  }

  protected scribeOf(id: string): LocalScribe {
    return this.scribes.find((scribe) => scribe.id === id)!;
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
