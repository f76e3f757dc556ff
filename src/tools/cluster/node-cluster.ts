/**
 * A cluster of nodes whose hosts come and go. One id names a node's scribe, its worker, and the host that both run on. A
 * host keeps its addresses, but may be stopped for good, or get another volume or another list of peers.
 */
import { existsSync } from 'node:fs';
import { writeContacts } from '../../ops/operator/files/cluster-file.ts';
import { Cluster, type ClusterOptions, JOIN_MILLIS, prepareSite } from './cluster.ts';
import { type LocalNode, type LocalScribe, nodeOnFreePorts } from './layout.ts';
import { until } from './until.ts';

const PROBE_MILLIS = 2000;

export class NodeCluster extends Cluster {
  /** The addresses of the nodes. The array is updated in place, so that its users follow when hosts come and go. */
  readonly addresses = this.scribes.map(({ address }) => address);
  /** The HTTP addresses of three of the applications. This array is updated in place too. */
  readonly httpAddresses = this.workers.map(({ http }) => http);
  /** The hosts that do not belong to the cluster now. */
  readonly #outside = new Map<string, LocalNode>();

  /** Starts the nodes behind relays. Resolves when they have formed a cluster. */
  static override async start(given: ClusterOptions = {}): Promise<NodeCluster> {
    const options = { ...given, shape: 'nodes', relayed: true, tls: false } as const;
    return await new NodeCluster(await prepareSite(options), options).formOrEnd();
  }

  /** Makes a host with new addresses and a blank volume, and returns its id. Call `startHost` to start it. */
  async newHost(): Promise<string> {
    const host = await nodeOnFreePorts(this.directory, true);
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
    this.ownPeers.set(
      id,
      peers.map((peer) => this.scribeOf(peer).address),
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

  /** Gives each of these hosts the volume of the next. The hosts must have been stopped. */
  rotateVolumes(ids: readonly string[]): void {
    const directories = ids.map((id) => this.scribeOf(id).directory);
    for (const [at, id] of ids.entries()) this.scribeOf(id).directory = directories[(at + 1) % ids.length]!;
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

  protected override scribeOf(id: string): LocalScribe {
    return this.#outside.get(id)?.scribe ?? super.scribeOf(id);
  }

  /** Tells the clients and the operator's commands where the nodes are now, as DNS or a load balancer would. */
  async #publishAddresses(): Promise<void> {
    const { workers, addresses, httpAddresses } = this;
    addresses.splice(0, addresses.length, ...workers.map(({ address }) => address));
    for (const at of httpAddresses.keys()) httpAddresses[at] = workers[at % workers.length]!.http;
    await writeContacts(this.clusterFile, addresses);
  }
}
