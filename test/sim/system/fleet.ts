/**
 * A fleet of simulated hosts, and the operator who looks after it. The operator only starts and stops nodes, chooses
 * their lists of peers, and reads their readiness. The cluster's members must follow by themselves.
 *
 * Meanwhile, `Fleet` watches every configuration that a scribe holds, and checks what the operator was promised.
 */
import { votersOf } from '../../../src/core/quorum.ts';
import type { Configuration, StorageUuid } from '../../../src/core/types.ts';
import { demand } from '../violation.ts';
import type { Worker } from './cluster.ts';
import { addressOf, Nodes } from './nodes.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

/** A host with a volume. The volume stays with the host's name, while the host's port may change. */
export type Host = Omit<Worker, 'port'> & { port: number };

const READY_MILLIS = 180_000;
const WATCH_MILLIS = 250;

/** How many of so many voters may be lost before writes stop. */
const lossesOf = (voters: number): number => Math.floor((voters - 1) / 2);
const describe = ({ scribes, outgoing, target }: Configuration): string =>
  JSON.stringify([scribes, outgoing?.scribes, target?.scribes].map((set) => set?.map(({ address }) => address)));

export class Fleet extends Nodes {
  /** The list of peers that each host is started with. */
  readonly #lists = new Map<Worker, readonly string[]>();
  /** The storage uuid that each host's scribe has reported last. */
  readonly #uuids = new Map<Worker, StorageUuid>();
  /** The index of the configuration with which the present change of the fleet began. */
  #since = Number.POSITIVE_INFINITY;
  /** The hosts that are in the fleet both before and after the present change. */
  #staying = new Map<Worker, StorageUuid>();
  #leastLosses = 0;
  #hostCount = 0;

  constructor(world: World) {
    super(world);
    this.workers.length = 0;
    world.spawn(async () => {
      for (; ; await world.sleep(WATCH_MILLIS)) this.#watch();
    });
  }

  /** Returns a host with a blank volume and an address that was never used. The host is not part of the fleet yet. */
  newHost(): Host {
    const number = ++this.#hostCount;
    return { name: `n${number}`, port: 7200 + number, process: null, node: null };
  }

  /** Starts a host, or restarts it, with these peers. It gets the same list after each crash. */
  launch(host: Host, peers: readonly string[]): void {
    if (this.workers.includes(host)) this.kill(host);
    else this.workers.push(host);
    this.#lists.set(host, peers);
    this.startWorker(host);
  }

  override startWorker(host: Worker): void {
    const peers = this.#lists.get(host)!;
    this.world.note(`operator: ${host.name} is at ${addressOf(host)}, and lists ${peers}`);
    super.startWorker(host, { address: addressOf(host), peers });
  }

  /** Ends a host's process, in an orderly way or by a kill. */
  async shutDown(host: Host): Promise<void> {
    const { world } = this;
    if (world.random.chance(0.5)) await Promise.race([this.serversOf(host)?.stop(), world.sleep(10_000)]);
    this.kill(host);
  }

  /** Takes a host out of the fleet. Its volume is kept, and the host may be launched again. */
  async retire(host: Host): Promise<void> {
    this.world.note(`operator: ${host.name} is retired`);
    await this.shutDown(host);
    this.workers.splice(this.workers.indexOf(host), 1);
  }

  /** Says that the fleet is to consist of `hosts` next. Call this only after `awaitAll`. */
  beginChange(what: string, hosts: readonly Host[], losingVolume?: Host): void {
    this.world.note(`operator: ${what}, to ${hosts.map(({ name }) => name)}`);
    const staying = hosts.filter((host) => host !== losingVolume && this.workers.includes(host));
    this.#staying = new Map(staying.map((host) => [host, this.#uuids.get(host)!]));
    this.#leastLosses = lossesOf(Math.min(hosts.length, this.workers.length));
    this.#since = this.#newest().index;
  }

  async awaitReady(hosts: readonly Worker[]): Promise<void> {
    const whyNot = (host: Worker) => this.serversOf(host)?.whyNotReady();
    const isReady = await this.world.until(READY_MILLIS, () => hosts.every((host) => whyNot(host) === null), 20);
    demand(isReady, PROGRESS, () => `${describe(this.#newest())} ${hosts.map((it) => `${it.name}: ${whyNot(it)}`)}`);
  }

  /**
   * Waits until all nodes are ready. The operator may then give up the next host, so no volume that was given up before
   * may count any more, and every host must have a vote.
   */
  async awaitAll(): Promise<void> {
    await this.awaitReady(this.workers);
    this.#watch();
    const newest = this.#newest();
    const voters = votersOf(newest).map(({ storageUuid }) => storageUuid);
    const isExact =
      voters.length === this.workers.length && this.workers.every((host) => voters.includes(this.#uuids.get(host)!));
    demand(isExact, 'ready-too-early', () => `${this.workers.map(addressOf)} are ready in ${describe(newest)}`);
  }

  /** Waits until the configuration names exactly the listed addresses, and no change is under way. */
  async demandListedVoters(): Promise<void> {
    const isSettled = (): boolean => {
      const { scribes, outgoing, target } = this.#newest();
      const isListed = (host: Worker): boolean =>
        scribes.some(
          ({ address, storageUuid }) => address === addressOf(host) && storageUuid === this.#uuids.get(host),
        );
      return (
        (outgoing ?? target) === undefined && scribes.length === this.workers.length && this.workers.every(isListed)
      );
    };
    demand(await this.world.until(READY_MILLIS, isSettled), 'voters-not-as-listed', () => describe(this.#newest()));
  }

  #configurations() {
    return this.workers.flatMap((host) => this.serversOf(host)?.scribe?.status().configuration ?? []);
  }

  #newest() {
    return this.#configurations().sort((one, other) => other.index - one.index)[0] ?? { index: 0, scribes: [] };
  }

  #watch(): void {
    for (const host of this.workers) {
      const scribe = this.serversOf(host)?.scribe;
      if (scribe) this.#uuids.set(host, scribe.status().storageUuid);
    }
    for (const configuration of this.#configurations().filter(({ index }) => index > this.#since))
      for (const { scribes } of [configuration, configuration.target ?? configuration]) {
        for (const [{ name }, uuid] of this.#staying) {
          const isKept = scribes.some(({ storageUuid }) => storageUuid === uuid);
          demand(isKept, 'healthy-voter-evicted', () => `${name} is not in ${describe(configuration)}`);
        }
        demand(lossesOf(scribes.length) >= this.#leastLosses, 'tolerance-lowered', () => describe(configuration));
      }
  }
}
