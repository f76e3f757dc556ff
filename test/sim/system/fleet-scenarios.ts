/**
 * Random lives of a fleet. Hosts are replaced, added, removed and moved, with a fault at any step. The operator runs no
 * command, and only waits for readiness. In the end the voters must be exactly the listed hosts, with every write.
 */
import type { Random } from '../../../src/tools/stress/random.ts';
import { Fleet, type Host } from './fleet.ts';
import { addressOf } from './nodes.ts';
import { disturb, PROGRESS } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const ACTS_IN_A_LIFE = 5;
const SIZES = [1, 2, 3, 3, 3, 4, 5];
const FAULT_CHANCE = 0.3;
/** Longer than the time for which the leader waits before it takes a silent voter for dead. */
const LONG_PARTITION_MILLIS = 45_000;

class Life {
  readonly #world: World;
  readonly #random: Random;
  readonly #fleet: Fleet;
  readonly #workload: Workload;
  /** The hosts that have left the fleet, with the volumes that they had then. */
  #kept: Host[] = [];
  /** Every list of peers that the fleet has had. */
  readonly #lists: (readonly string[])[] = [];

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#fleet = new Fleet(world);
    this.#workload = new Workload(this.#fleet);
  }

  /** Forms a cluster of `size` hosts, goes through the acts, and checks the result. */
  async run(size: number, acts: readonly Act[]): Promise<void> {
    const fleet = this.#fleet;
    const hosts = Array.from({ length: size }, () => fleet.newHost());
    for (const host of hosts) fleet.launch(host, hosts.map(addressOf));
    await fleet.awaitAll();
    this.#workload.commandBytes = 2048;
    this.#workload.write();
    await this.#workload.demandWrites(5, PROGRESS);
    for (const act of acts) {
      this.#lists.push(this.#hosts.map(addressOf));
      await this[act]();
      await fleet.awaitAll();
    }
    await fleet.demandListedVoters();
    await this.#workload.demandWrites(5, PROGRESS);
    await this.#workload.check();
  }

  get #hosts(): Host[] {
    return this.#random.shuffled(this.#fleet.workers);
  }

  /** A host with a new address takes the place of another host, which may stop before or after the new one starts. */
  async replaceHost(): Promise<void> {
    const [old, ...staying] = this.#hosts as [Host, ...Host[]];
    const fresh = this.#fleet.newHost();
    const hosts = [...staying, fresh];
    this.#fleet.beginChange(`${old.name} is replaced`, hosts);
    // Without a quorum of other hosts, the old host has to stay until the new one has the log.
    const isOldFirst = staying.length >= 2 && this.#random.chance(0.5);
    if (isOldFirst) await this.#retire(old);
    if (!isOldFirst && (staying.length < 2 || this.#random.chance(0.5))) {
      await this.#rollOut([...hosts, old]);
      await this.#fleet.awaitAll();
    }
    await this.#rollOut(hosts);
    if (!isOldFirst) await this.#retireWhenReady([old], hosts);
  }

  /** A host gets a blank volume. */
  async loseVolume(): Promise<void> {
    const hosts = this.#hosts;
    const host = hosts[0]!;
    if (hosts.length < 3) return;
    this.#fleet.beginChange(`${host.name} loses its volume`, hosts, host);
    this.#fleet.wipe(host);
    await this.#step();
    this.#fleet.launch(host, hosts.map(addressOf));
    await this.#step();
  }

  /** The fleet grows or shrinks. A host that comes back has the volume with which it left, or a blank one. */
  async scale(): Promise<void> {
    const before = this.#hosts;
    const size = this.#random.pick(SIZES.filter((other) => other !== before.length));
    const hosts = before.slice(0, size);
    while (hosts.length < size) hosts.push(this.#returningHost() ?? this.#fleet.newHost());
    this.#fleet.beginChange('the fleet is scaled', hosts);
    const leaving = before.slice(size);
    const isOldFirst = 2 * size > before.length && this.#random.chance(0.5);
    if (isOldFirst) for (const host of leaving) await this.#retire(host);
    // If the leaving hosts are half of the fleet or more, they must agree first. Their old lists would look as if the
    // lists of the staying hosts were stale.
    if (leaving.length >= size) for (const host of leaving) await this.#relist(host, hosts);
    await this.#rollOut(hosts);
    if (!isOldFirst) await this.#retireWhenReady(leaving, hosts);
  }

  /** Some hosts stop, and each comes back at the address of the next. */
  async exchangeAddresses(): Promise<void> {
    const hosts = this.#hosts;
    if (hosts.length < 2) return;
    const moving = hosts.slice(0, this.#random.integer(2, hosts.length + 1));
    const ports = moving.map(({ port }) => port);
    this.#fleet.beginChange(`${moving.map(({ name }) => name)} exchange their addresses`, hosts);
    for (const host of moving) await this.#fleet.shutDown(host);
    for (const [at, host] of moving.entries()) host.port = ports[(at + 1) % ports.length]!;
    for (const host of moving) {
      this.#fleet.launch(host, hosts.map(addressOf));
      await this.#world.sleep(this.#random.skewed(1, 5000));
    }
    await this.#step();
  }

  /** For a long time, one host is cut off, while another runs with a list from which the first is missing. */
  async staleList(): Promise<void> {
    const hosts = this.#hosts;
    if (hosts.length < 3) return;
    const [cutOff, ...others] = hosts as [Host, ...Host[]];
    const stale = others.slice(0, this.#random.integer(1, others.length));
    const earlier = this.#lists.filter(
      (list) => !list.includes(addressOf(cutOff)) && stale.every((host) => list.includes(addressOf(host))),
    );
    const list = this.#random.pick([others.map(addressOf), ...earlier]);
    this.#fleet.beginChange(`${stale.map(({ name }) => name)} get a stale list, and ${cutOff.name} is cut off`, hosts);
    for (const host of stale) this.#fleet.launch(host, list);
    await this.#world.sleep(this.#random.skewed(1, 5000));
    cutOff.process!.isCutOff = true;
    await this.#world.sleep(LONG_PARTITION_MILLIS);
    cutOff.process!.isCutOff = false;
    for (const host of stale) this.#fleet.launch(host, hosts.map(addressOf));
  }

  /** Gives each of `hosts` the list of them all, one host at a time, and waits for each restarted host. */
  async #rollOut(hosts: readonly Host[]): Promise<void> {
    const running = [...this.#fleet.workers];
    for (const host of this.#random.shuffled(hosts)) {
      await this.#relist(host, hosts);
      if (running.includes(host)) await this.#fleet.awaitReady([host]);
    }
  }

  async #relist(host: Host, listed: readonly Host[]): Promise<void> {
    if (host.process !== null) await this.#fleet.shutDown(host);
    this.#fleet.launch(host, listed.map(addressOf));
    await this.#step();
  }

  async #retireWhenReady(leaving: readonly Host[], staying: readonly Host[]): Promise<void> {
    await this.#fleet.awaitReady(staying);
    for (const host of leaving) await this.#retire(host);
  }

  async #retire(host: Host): Promise<void> {
    await this.#fleet.retire(host);
    this.#kept.push(host);
    await this.#step();
  }

  #returningHost(): Host | undefined {
    const taken = this.#fleet.workers.map(addressOf);
    const host = this.#random.shuffled(this.#kept).find((kept) => !taken.includes(addressOf(kept)));
    if (host === undefined || this.#random.chance(0.25)) return undefined;
    this.#kept = this.#kept.filter((kept) => kept.port !== host.port);
    if (this.#random.chance(0.3)) this.#fleet.wipe(host);
    return host;
  }

  /** Lets some time pass between two steps of the operator, and often adds a crash, a pause or a partition. */
  async #step(): Promise<void> {
    const world = this.#world;
    const random = this.#random;
    await world.sleep(random.skewed(1, 3000));
    if (!random.chance(FAULT_CHANCE) || this.#fleet.workers.some(({ process }) => process === null)) return;
    if (random.chance(0.6)) return await disturb({ world, random, cluster: this.#fleet });
    const hosts = this.#hosts;
    const side = hosts.splice(0, random.integer(1, hosts.length + 1));
    world.note(`fault: ${side.map(({ name }) => name)} cannot reach ${hosts.map(({ name }) => name)}`);
    for (const one of side) for (const other of hosts) world.network.part(one.name, other.name);
    await world.sleep(random.skewed(500, LONG_PARTITION_MILLIS));
    world.network.heal();
  }
}

const ACTS = ['replaceHost', 'replaceHost', 'loseVolume', 'scale', 'scale', 'exchangeAddresses', 'staleList'] as const;
type Act = (typeof ACTS)[number];

/** A fleet of any size goes through random acts. */
export function fleetLife(world: World): Promise<void> {
  const acts = Array.from({ length: ACTS_IN_A_LIFE }, () => world.random.pick(ACTS));
  return new Life(world).run(world.random.pick(SIZES), acts);
}

/** Three hosts go through every act once, in a random order. */
export const everyFleetAct = (world: World): Promise<void> =>
  new Life(world).run(3, world.random.shuffled([...new Set(ACTS)]));
