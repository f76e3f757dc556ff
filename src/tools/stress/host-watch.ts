/**
 * Samples the servers' memory and their hosts' processor load for the report of a stress run. The servers are asked for
 * these values, because this process may run on another machine.
 */
import { workerAt } from '../../net/address.ts';
import { type Peer, Peers } from '../../net/rpc/peers.ts';
import { askUsage, type Usage } from '../../net/rpc/probes.ts';
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import type { Servers } from './target.ts';

/**
 * The resident memory of this process, of the largest worker and of the largest scribe, `seconds` after the run began.
 * `workerBytes` or `scribeBytes` is null if no server of that kind has answered.
 */
type MemorySample = Readonly<
  Record<'seconds' | 'ownBytes', number> & Record<'workerBytes' | 'scribeBytes', number | null>
>;

export class HostWatch {
  readonly found = {
    /** For each second of the run, the processor load of the busiest host, from 0 to 1. 0 if no host answered. */
    busyShares: [] as number[],
    memory: [] as MemorySample[],
    /** The shortest round trip from this process to a server. Null until a server has answered. */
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

  /** Updates the list of scribes. Call it after each fault, because faults may change the membership. */
  async findScribes(): Promise<void> {
    const { scribes } = await new ClusterWatch().poll({ ...this.#servers, scribes: this.#scribes });
    this.#scribes = scribes.map(({ address }) => address);
  }

  /** Asks all servers for their usage, and fills `busyShares` up to now. `seconds` is the time since the run began. */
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
      // The processor load is computed from the difference of two samples. The counters restart from 0 at a reboot, so
      // a sample from before a reboot is useless.
      if (before === undefined || totalMillis <= before.totalMillis) return 0;
      return Math.round((100 * (busyMillis - before.busyMillis)) / (totalMillis - before.totalMillis)) / 100;
    };
    const shares = await Promise.all(
      this.#peers.at([...this.#servers.workers.map(workerAt), ...this.#scribes]).map(ask),
    );
    busyShares.fill(Math.min(1, Math.max(0, ...shares)), from, Math.round(seconds));
  }

  /** Adds a memory sample, from the latest usage that each server has reported. */
  noteMemory(seconds: number): void {
    const largest = (all: readonly string[]) =>
      Math.max(0, ...all.map((it) => this.#last.get(it)?.residentBytes ?? 0)) || null;
    const workerBytes = largest(this.#servers.workers.map(workerAt));
    const scribeBytes = largest(this.#scribes);
    this.found.memory.push({ seconds, ownBytes: process.memoryUsage.rss(), workerBytes, scribeBytes });
  }
}
