/** Asks the servers what they and their hosts use. The machine of the clients may be another, and says nothing about them. */
import { workerAt } from '../../net/address.ts';
import { type Peer, Peers } from '../../net/rpc/peers.ts';
import { askUsage, type Usage } from '../../net/rpc/probes.ts';
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import type { Servers } from './target.ts';

/** Resident memory, in seconds since the run began. Of workers and of scribes the largest counts; null if none tells. */
type MemorySample = Readonly<
  Record<'seconds' | 'ownBytes', number> & Record<'workerBytes' | 'scribeBytes', number | null>
>;

export class HostWatch {
  readonly found = {
    /** For each second, how busy the processors of the busiest host that answered were, up to 1; 0 if none did. */
    busyShares: [] as number[],
    memory: [] as MemorySample[],
    /** The shortest, from the clients to a server. */
    roundTripMillis: null as number | null,
  };
  readonly #servers: Servers;
  readonly #peers: Peers;
  readonly #last = new Map<string, Usage>();
  #scribes: readonly string[] = [];

  constructor(servers: Servers) {
    this.#servers = servers;
    this.#peers = new Peers(servers.access);
  }

  close(): void {
    this.#peers.close();
  }

  /** Faults may change the members. */
  async findScribes(): Promise<void> {
    const { scribes } = await new ClusterWatch().poll({ ...this.#servers, scribes: this.#scribes });
    this.#scribes = scribes.map(({ address }) => address);
  }

  async sample(seconds: number): Promise<void> {
    const { busyShares } = this.found;
    const from = busyShares.length;
    while (busyShares.length < Math.round(seconds)) busyShares.push(0);
    const ask = async (peer: Peer): Promise<number> => {
      const start = performance.now();
      const before = this.#last.get(peer.address)?.processors;
      const usage = await askUsage(peer);
      if (usage === null) return 0;
      this.found.roundTripMillis = Math.min(this.found.roundTripMillis ?? Infinity, performance.now() - start);
      this.#last.set(peer.address, usage);
      const { busyMillis, totalMillis } = usage.processors;
      if (before === undefined || totalMillis <= before.totalMillis) return 0; // it counts from the boot
      return Math.round((100 * (busyMillis - before.busyMillis)) / (totalMillis - before.totalMillis)) / 100;
    };
    const shares = await Promise.all(
      this.#peers.at([...this.#servers.workers.map(workerAt), ...this.#scribes]).map(ask),
    );
    busyShares.fill(Math.min(1, Math.max(0, ...shares)), from, Math.round(seconds));
  }

  noteMemory(seconds: number): void {
    const largest = (all: readonly string[]) =>
      Math.max(0, ...all.map((it) => this.#last.get(it)?.residentBytes ?? 0)) || null;
    const workerBytes = largest(this.#servers.workers.map(workerAt));
    const scribeBytes = largest(this.#scribes);
    this.found.memory.push({ seconds, ownBytes: process.memoryUsage.rss(), workerBytes, scribeBytes });
  }
}
