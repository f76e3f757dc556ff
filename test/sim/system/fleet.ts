/**
 * A fleet of simulated hosts, as its operator sees it. The operator starts and stops nodes, chooses their peers, edits a
 * DNS name, and reads the nodes' readiness. The cluster's members must follow by themselves.
 *
 * Meanwhile, a program on every host writes through that host's node, and `Fleet` checks what the operator was promised.
 */
import { isVoteQuorum, votersOf } from '../../../src/core/quorum.ts';
import type { Configuration, StorageUuid } from '../../../src/core/types.ts';
import { demand } from '../violation.ts';
import { addressOf, type Worker } from './cluster.ts';
import { Process } from './edges/process.ts';
import { Nodes } from './nodes.ts';
import { PROGRESS } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

/** A host with a volume. The volume stays with the host's name, while the host's IP address may change. */
export type Host = Worker & { ip: string };

/** What the options of a node say about its peers. */
export interface Options {
  readonly peers: readonly string[];
  readonly peerCount?: number;
  readonly neverForm?: boolean;
}

const PORT = 7200;
export const NAME = `peers.test:${PORT}`;
const READY_MILLIS = 180_000;
const WATCH_MILLIS = 250;
/** The longest that writes may stop while a quorum of the voters runs and is connected. */
const OUTAGE_MILLIS = 20_000;

const describe = ({ scribes, outgoing, target }: Configuration): string =>
  JSON.stringify([scribes, outgoing?.scribes, target?.scribes].map((set) => set?.map(({ address }) => address)));

/** What the operator expects of every configuration during one act. */
interface Expectation {
  /** The index of the configuration with which the act began. */
  readonly since: number;
  /** The hosts that are voters both before and after the act, with their disks. */
  readonly staying: ReadonlyMap<Host, StorageUuid>;
  readonly fewest: number;
  readonly most: number;
}

export class Fleet extends Nodes {
  declare readonly workers: Host[];
  readonly workload = new Workload(this);
  /** The hosts that the operator wants as voters. The other hosts in `workers` are spares, strays or leaving. */
  voters: readonly Host[] = [];
  /** The hosts that run on an outdated copy of a volume. Nothing is promised that would need them. */
  readonly outdated = new Set<Host>();
  readonly #options = new Map<Worker, Options>();
  /** The storage uuid that each host's scribe has reported last. */
  readonly #uuids = new Map<Worker, StorageUuid>();
  /** The hosts on one side of the present partition. */
  #apart: readonly Host[] = [];
  #expectation: Expectation | null = null;
  /** The answer that each position in the ledger was acknowledged with. */
  readonly #answers = new Map<number, string>();
  #checkedCount = 0;
  /** When a write was last acknowledged, or the cluster last had no quorum. */
  #servedAt = 0;
  #writers: Promise<void>[] = [];
  #isWriting = true;
  #hostCount = 0;

  constructor(world: World) {
    super(world);
    this.workers.length = 0;
    this.workload.commandBytes = 8192;
    world.spawn(async () => {
      for (; ; await world.sleep(WATCH_MILLIS)) this.#watch();
    });
  }

  /** Returns a host with a blank volume and an address that was never used. The host is not part of the fleet yet. */
  newHost(): Host {
    const number = ++this.#hostCount;
    return { name: `n${number}`, ip: `127.0.0.${number}`, port: PORT, process: null, node: null };
  }

  /** Starts a host, or restarts it, with these options. It gets the same options after each crash. */
  launch(host: Host, options: Options): void {
    if (this.workers.includes(host)) this.kill(host);
    else {
      this.workers.push(host);
      const writer = this.#writeThrough(host);
      this.#writers.push(writer);
      this.world.spawn(() => writer);
    }
    this.#options.set(host, options);
    this.startWorker(host);
  }

  override startWorker(host: Worker): void {
    const options = this.#options.get(host)!;
    this.world.note(`operator: ${host.name} is at ${addressOf(host)}, with ${JSON.stringify(options)}`);
    super.startWorker(host, { address: addressOf(host), ...options });
  }

  /** Makes the DNS name resolve to these hosts, for all askers or only for `askers`. */
  resolveTo(hosts: readonly Host[], askers?: readonly Host[]): void {
    const names = (some: readonly Host[]) => some.map(({ name }) => name);
    this.world.note(`operator: the name has ${names(hosts)}${askers ? ` for ${names(askers)}` : ''}`);
    const { answers } = this.world.network;
    if (askers === undefined) answers.clear();
    for (const asker of askers ? names(askers) : [null])
      answers.set(
        asker,
        hosts.map(({ ip }) => ip),
      );
  }

  /** Cuts these hosts off from all other hosts of the fleet. With no hosts, ends the partition. */
  part(side: readonly Host[]): void {
    const { world } = this;
    world.note(side.length > 0 ? `fault: ${side.map(({ name }) => name)} are cut off` : 'the partition ends');
    world.network.heal();
    this.#apart = side;
    this.#servedAt = world.schedule.now;
    for (const one of side)
      for (const other of this.workers) if (!side.includes(other)) world.network.part(one.name, other.name);
  }

  /** Ends a host's process, in an orderly way or by a kill. */
  async shutDown(host: Host): Promise<void> {
    const { world } = this;
    if (host.process?.isAlive && world.random.chance(0.5))
      await Promise.race([this.serversOf(host)?.stop(), world.sleep(10_000)]);
    this.kill(host);
  }

  /** Takes a host out of the fleet. Its volume is kept, and the host may be launched again. */
  async retire(host: Host): Promise<void> {
    this.world.note(`operator: ${host.name} is retired`);
    await this.shutDown(host);
    this.workers.splice(this.workers.indexOf(host), 1);
  }

  /** Says that `voters` are to be the voters next. Call this only after `awaitAll`. */
  beginAct(what: string, voters: readonly Host[] = this.voters, losingVolume?: Host): void {
    this.world.note(`operator: ${what}; the voters are to be ${voters.map(({ name }) => name)}`);
    const staying = voters.filter((host) => host !== losingVolume && this.voters.includes(host));
    const sizes = [voters.length, this.voters.length];
    // The only voter counts itself beside the hosts that it lists, until one of those has a vote too.
    const isHandedOver = this.voters.length === 1 && staying.length === 0;
    this.#expectation = {
      since: this.newest().index,
      staying: new Map(staying.map((host) => [host, this.#uuids.get(host)!])),
      fewest: Math.min(...sizes),
      most: Math.max(...sizes) + Number(isHandedOver),
    };
    this.voters = voters;
  }

  async awaitReady(hosts: readonly Worker[]): Promise<void> {
    const whyNot = (host: Worker) => (host.process?.isAlive ? this.serversOf(host)?.whyNotReady() : 'it has ended');
    const isReady = await this.world.until(READY_MILLIS, () => hosts.every((host) => whyNot(host) === null), 20);
    demand(isReady, PROGRESS, () => `${describe(this.newest())} ${hosts.map((it) => `${it.name}: ${whyNot(it)}`)}`);
  }

  /**
   * Waits until the nodes of all wanted voters are ready. The operator may then give up any other host and its volume,
   * so no other volume may count any more, and every wanted host must have a vote.
   */
  async awaitAll(): Promise<void> {
    await this.awaitReady(this.voters);
    demand(
      this.#hasWantedVoters(),
      'ready-too-early',
      () => `${this.voters.map(addressOf)} in ${describe(this.newest())}`,
    );
  }

  /** Waits until the configuration has exactly the wanted voters at their addresses, and no change is under way. */
  async awaitSettled(): Promise<void> {
    const isSettled = (): boolean => {
      const { scribes, outgoing, target } = this.newest();
      const isRecorded = (host: Host): boolean =>
        scribes.some(
          ({ address, storageUuid }) => address === addressOf(host) && storageUuid === this.#uuids.get(host),
        );
      return this.#hasWantedVoters() && (outgoing ?? target) === undefined && this.voters.every(isRecorded);
    };
    demand(await this.world.until(READY_MILLIS, isSettled), 'voters-not-as-declared', () => describe(this.newest()));
    await this.awaitReady(this.voters);
  }

  /** Ends the writes, and checks that the cluster has all that it has acknowledged. */
  async check(): Promise<void> {
    await this.workload.demandWrites(5, PROGRESS);
    this.#isWriting = false;
    await Promise.all(this.#writers);
    await this.workload.check();
  }

  statusOf(host: Host) {
    return host.process?.isAlive ? this.serversOf(host)?.scribe?.status() : undefined;
  }

  newest() {
    const known = this.workers.flatMap((host) => (this.outdated.has(host) ? [] : (this.statusOf(host) ?? [])));
    const [newest] = known.map(({ configuration }) => configuration).sort((one, other) => other.index - one.index);
    return newest ?? { index: 0, scribes: [] };
  }

  #hasWantedVoters(): boolean {
    this.#noteDisks();
    const voters = votersOf(this.newest()).map(({ storageUuid }) => storageUuid);
    return voters.length === this.voters.length && this.voters.every((host) => voters.includes(this.#uuids.get(host)!));
  }

  /** The writer's process has the name of its host, so a partition cuts off both. */
  async #writeThrough(host: Host): Promise<void> {
    const { world } = this;
    const random = world.random.fork();
    const { Client } = new Process(world, host.name).load('node/client/client.js');
    const isOn = (): boolean => this.#isWriting && this.workers.includes(host);
    while (isOn()) {
      const { ip, process } = host;
      const client =
        this.serversOf(host)?.worker && (await Client.connect({ workers: [addressOf(host)] }).catch(() => null));
      await world.sleep(WATCH_MILLIS);
      while (client && isOn() && host.ip === ip && host.process === process) {
        await this.workload.propose(client, 3000);
        await world.sleep(random.integer(0, 1500));
      }
      await client?.close();
    }
  }

  #noteDisks(): void {
    for (const host of this.workers) {
      const status = this.statusOf(host);
      if (status !== undefined) this.#uuids.set(host, status.storageUuid);
    }
  }

  #watch(): void {
    this.#watchWrites();
    const expected = this.#expectation;
    for (const host of this.workers) {
      const scribe = host.process?.isAlive ? this.serversOf(host)?.scribe : null;
      if (!scribe || expected === null || this.outdated.has(host)) continue;
      const { configuration, storageUuid } = scribe.status();
      this.#uuids.set(host, storageUuid);
      if (configuration.index <= expected.since) continue;
      const detail = (): string => describe(configuration);
      for (const { scribes } of [configuration, configuration.target ?? configuration]) {
        for (const [{ name }, uuid] of expected.staying) {
          const isKept = scribes.some((scribe) => scribe.storageUuid === uuid);
          demand(isKept, 'healthy-voter-evicted', () => `${name} is not in ${detail()}`);
        }
        demand(scribes.length >= expected.fewest, 'tolerance-lowered', detail);
        demand(scribes.length <= expected.most, 'more-voters-than-declared', detail);
      }
    }
  }

  #watchWrites(): void {
    const { now } = this.world.schedule;
    const fresh = this.workload.told.slice(this.#checkedCount);
    this.#checkedCount += fresh.length;
    for (const { answer } of fresh) {
      const position = Number.parseInt(answer, 10);
      const other = this.#answers.get(position);
      demand(other === undefined, 'two-sides-acknowledge', () => `"${other}" and "${answer}"`);
      this.#answers.set(position, answer);
    }
    if (fresh.length > 0 || !this.#isWriting || !this.#hasQuorum()) this.#servedAt = now;
    demand(now - this.#servedAt < OUTAGE_MILLIS, PROGRESS, () => `a quorum of ${describe(this.newest())} is up`);
  }

  /** True if one side of the partition has a worker, and a quorum of each configuration that may be in force. */
  #hasQuorum(): boolean {
    const up = this.workers.filter(
      (host) =>
        host.process?.isAlive && !host.process.isPaused && !this.outdated.has(host) && this.serversOf(host)?.scribe,
    );
    return [true, false].some((isApart) => {
      const side = up.filter((host) => this.#apart.includes(host) === isApart);
      const isThere = (uuid: StorageUuid): boolean => side.some((host) => this.#uuids.get(host) === uuid);
      const voting = side
        .map((host) => ({ host, ...this.serversOf(host)!.scribe!.summary }))
        .filter(({ host, configuration }) =>
          votersOf(configuration).some((it) => it.storageUuid === this.#uuids.get(host)),
        );
      const isVoting = (uuid: StorageUuid): boolean => voting.some(({ host }) => this.#uuids.get(host) === uuid);
      return (
        side.some((host) => this.serversOf(host)!.worker !== null) &&
        voting.length > 0 &&
        voting.every(
          ({ configuration, settledVoters: scribes }) =>
            isVoteQuorum(configuration, isVoting) && isVoteQuorum({ scribes }, isThere),
        )
      );
    });
  }
}
