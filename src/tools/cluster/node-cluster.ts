/**
 * A cluster of embedded nodes, at first three, into which faults can be injected. Each node runs in an application that
 * calls `startNode` (node-main.ts). One id names the node's scribe, its worker, and the host that both run on. A host
 * keeps its addresses, but may be stopped for good, or get another volume or another list of peers.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { randomHex } from '../../base/random.ts';
import { isStable } from '../../core/membership.ts';
import { isVoter } from '../../core/quorum.ts';
import type { NodeSettings } from '../../embed/settings.ts';
import { splitAddress } from '../../net/address.ts';
import { freePorts } from '../../net/free-ports.ts';
import { peersAt } from '../../ops/bootstrap/peers.ts';
import { readClusterFile, writeContacts } from '../../ops/operator/files/cluster-file.ts';
import { Cluster, type ClusterOptions, makeHome } from './cluster.ts';
import { mustRun } from './command.ts';
import type { LocalScribe, LocalWorker } from './local-cluster.ts';
import { until } from './until.ts';

interface NodeClusterOptions
  extends Pick<ClusterOptions, 'machine' | 'shards' | 'lazyDisk' | 'parentDirectory' | 'logDirectory'> {
  readonly machineSettings: object | undefined;
  readonly settings: NodeSettings;
}

const NODES = 3;
/** How long a blank node may take to rejoin. It must copy the log and data blobs, which can take minutes under load. */
const JOIN_MILLIS = 600_000;
const PROBE_MILLIS = 2000;
const program = join(import.meta.dirname, 'node-main.js');

interface Host {
  readonly scribe: LocalScribe;
  readonly worker: LocalWorker;
}

/** Chooses the addresses of a host, and names its volume in `directory`. */
async function layOutHost(directory: string): Promise<Host> {
  const [address, http, behind] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [string, string, string];
  const id = peersAt([address])[0]!.scribeId;
  return {
    scribe: { id, address, admin: `${http}/scribe`, behind, directory: join(directory, id) },
    worker: { id, address, http, admin: `${http}/worker`, redis: '' },
  };
}

export class NodeCluster extends Cluster {
  declare readonly options: Cluster['options'] & Pick<NodeClusterOptions, 'machineSettings' | 'settings'>;
  readonly #secretFile = join(this.machineDirectory, 'secret');
  /** The addresses of the nodes. The array is updated in place, so that its users follow when hosts come and go. */
  readonly addresses = this.scribes.map(({ address }) => address);
  /** The HTTP addresses of three of the applications. This array is updated in place too. */
  readonly httpAddresses = this.workers.map(({ http }) => http);
  /** The list of peers with which each host starts. */
  readonly #peers = new Map(this.scribes.map(({ id }) => [id, [...this.addresses]]));
  /** The hosts that do not belong to the cluster now. */
  readonly #outside = new Map<string, Host>();
  readonly #starting = new Map<string, Promise<void>>();

  /** Starts the nodes. Resolves when they have formed a cluster, and its cluster file and admin certificate exist. */
  static async startNodes(options: NodeClusterOptions): Promise<NodeCluster> {
    const { scratch, directory, disk } = await makeHome(options);
    const hosts: Host[] = [];
    while (hosts.length < NODES) hosts.push(await layOutHost(directory));
    const scribes = hosts.map(({ scribe }) => scribe);
    const workers = hosts.map(({ worker }) => worker);
    const layout = { clusterId: '', directory, scribes, workers };
    return await new NodeCluster(layout, { ...options, program, tls: true }, scratch, disk).formOrEnd();
  }

  protected override async form(): Promise<void> {
    writeFileSync(this.#secretFile, randomHex(32), { mode: 0o600 });
    this.startRelays();
    await super.form();
    const where = ['--peers', this.addresses.join(), '--secret-file', this.#secretFile, '--out-dir', this.directory];
    await mustRun(['certificate', 'from-secret', 'stress', '--role', 'admin', ...where]);
    this.clusterId = (await readClusterFile(this.clusterFile)).clusterId;
  }

  /** Starts the node, unless it is already running or starting. */
  override async startScribe(id: string): Promise<void> {
    if (!this.isRunning(id) && !this.#starting.has(id))
      this.#starting.set(
        id,
        this.#start(id).finally(() => this.#starting.delete(id)),
      );
    await this.#starting.get(id);
  }

  override startWorker(id: string): Promise<void> {
    return this.startScribe(id);
  }

  /** Restarts a node on a blank disk, and waits until it votes again. The node must rejoin without an operator. */
  override async replaceDisk(id: string): Promise<void> {
    await this.process(id).killHard();
    this.eraseVolume(id);
    await this.startScribe(id);
    const votes = async (): Promise<true | undefined> => {
      const status = await this.scribeStatus(id);
      if (status === undefined) return undefined;
      const { configuration, storageUuid, commitIndex } = status;
      const isSettled = isStable(configuration) && commitIndex >= configuration.index;
      return (isSettled && isVoter(configuration, storageUuid)) || undefined;
    };
    await until(`${id} to vote again with its blank disk`, votes, JOIN_MILLIS);
  }

  /** Makes a host with new addresses and a blank volume, and returns its id. Call `startHost` to start it. */
  async newHost(): Promise<string> {
    const host = await layOutHost(this.directory);
    this.startRelay(host.scribe);
    this.#outside.set(host.scribe.id, host);
    return host.scribe.id;
  }

  /** The ids of the hosts that have left the cluster, and still have their volumes. */
  get stoppedHosts(): string[] {
    return [...this.#outside].filter(([, { scribe }]) => existsSync(scribe.directory)).map(([id]) => id);
  }

  /** Starts a host with the hosts `peers` as its list of peers. It gets the same list at each later start. */
  async startHost(id: string, peers: readonly string[]): Promise<void> {
    this.#peers.set(
      id,
      peers.map((peer) => this.#scribeOf(peer).address),
    );
    const host = this.#outside.get(id);
    if (host !== undefined) {
      this.#outside.delete(id);
      this.scribes.push(host.scribe);
      this.workers = [...this.workers, host.worker];
    }
    await this.startScribe(id);
    await this.#publishAddresses();
  }

  /** Takes a host that has been stopped out of the cluster. The host keeps its volume, and may be started again. */
  async retireHost(id: string): Promise<void> {
    const at = this.scribes.findIndex((scribe) => scribe.id === id);
    this.#outside.set(id, { scribe: this.scribes.splice(at, 1)[0]!, worker: this.workers[at]! });
    this.workers = this.workers.toSpliced(at, 1);
    await this.#publishAddresses();
  }

  /** Deletes the directory of a host that has been stopped. */
  eraseVolume(id: string): void {
    rmSync(this.#scribeOf(id).directory, { recursive: true });
  }

  /** Gives each of these hosts the volume of the next. The hosts must have been stopped. */
  rotateVolumes(ids: readonly string[]): void {
    const directories = ids.map((id) => this.#scribeOf(id).directory);
    for (const [at, id] of ids.entries()) this.#scribeOf(id).directory = directories[(at + 1) % ids.length]!;
  }

  /** Waits until these nodes all pass their readiness probes. The error of a timeout has their reasons. */
  async untilReady(ids: readonly string[]): Promise<void> {
    let reasons: readonly string[] = [];
    const whyNot = async (id: string): Promise<string[]> => {
      if (!this.isRunning(id)) throw new Error(`${id} has ended:\n${this.process(id).output}`);
      const { http } = this.workers.find((worker) => worker.id === id)!;
      const why = await fetch(`http://${http}/notReady`, { signal: AbortSignal.timeout(PROBE_MILLIS) })
        .then((response) => response.json())
        .catch(() => 'it does not answer');
      return why === null ? [] : [`${id}: ${why}`];
    };
    const areReady = async (): Promise<true | undefined> => {
      reasons = (await Promise.all(ids.map(whyNot))).flat();
      return reasons.length === 0 || undefined;
    };
    await until(`${ids.join(', ')} to be ready`, areReady, JOIN_MILLIS).catch((cause: Error) => {
      throw new Error([cause.message, ...reasons].join('\n'), { cause });
    });
  }

  #scribeOf(id: string): LocalScribe {
    return this.scribes.find((scribe) => scribe.id === id) ?? this.#outside.get(id)!.scribe;
  }

  /** Tells the clients and the operator's commands where the nodes are now, as DNS or a load balancer would. */
  async #publishAddresses(): Promise<void> {
    const { workers, addresses, httpAddresses } = this;
    addresses.splice(0, addresses.length, ...workers.map(({ address }) => address));
    for (const at of httpAddresses.keys()) httpAddresses[at] = workers[at % workers.length]!.http;
    await writeContacts(this.clusterFile, addresses);
  }

  #start(id: string): Promise<void> {
    const { address, behind: listen, directory } = this.scribes.find((it) => it.id === id)!;
    const http = splitAddress(this.workers.find((it) => it.id === id)!.http).port;
    const machine = { module: pathToFileURL(this.options.machine!), settings: this.options.machineSettings };
    const own = {
      directory,
      address,
      listen,
      peers: this.#peers.get(id),
      secretFile: this.#secretFile,
      machine,
      shards: this.options.shards,
      http,
    };
    return this.launch(id, [JSON.stringify({ ...this.options.settings, ...own })]);
  }
}
