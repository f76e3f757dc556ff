/**
 * Random lives of a fleet, in which the simulator plays the operator. Hosts are replaced, added, removed, moved, cloned
 * and rolled back, with a fault at any step. The nodes know their peers by a fixed list, or by one DNS name. The operator
 * runs no command, and follows docs/reference/membership.md. The acts that this page lists as beyond any protocol are
 * left out. fleet.ts has the invariants.
 */
import type { Random } from '../../../src/tools/stress/random.ts';
import { demand } from '../violation.ts';
import { addressOf } from './cluster.ts';
import type { Disk } from './edges/disk.ts';
import { Fleet, type Host, NAME, type Options } from './fleet.ts';
import { PROGRESS } from './stage.ts';
import type { World } from './world.ts';

const ACTS_IN_A_LIFE = 4;
const SIZES = [1, 2, 3, 3, 3, 4, 5];
const FAULT_CHANCE = 0.3;
/** Longer than any time limit of the leader, except the time after which a spare replaces a dead voter. */
const LONG_PARTITION_MILLIS = 35_000;
/** The time in which all nodes notice a change of the DNS name, and their readiness shows that change. */
const DNS_MILLIS = 6000;

const names = (hosts: readonly Host[]): string => hosts.map(({ name }) => name).join();
const without = (hosts: readonly Host[], others: readonly Host[]): Host[] =>
  hosts.filter((host) => !others.includes(host));

class Life {
  readonly #world: World;
  readonly #random: Random;
  readonly #fleet: Fleet;
  readonly #hasName: boolean;
  /** The hosts that have left the fleet, with the volumes that they had then. */
  #kept: Host[] = [];
  /** Copies of the volumes, made before each act. */
  readonly #images: { readonly host: Host; readonly disk: Disk }[] = [];

  constructor(world: World, hasName: boolean) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#fleet = new Fleet(world);
    this.#hasName = hasName;
  }

  /** Forms a cluster of `size` hosts, goes through the acts, and checks the result. */
  async run(size: number, acts: readonly Act[]): Promise<void> {
    const fleet = this.#fleet;
    fleet.voters = Array.from({ length: size }, () => fleet.newHost());
    fleet.resolveTo(fleet.voters);
    for (const host of fleet.voters) fleet.launch(host, this.#optionsFor(fleet.voters));
    await fleet.awaitAll();
    await fleet.workload.demandWrites(5, PROGRESS);
    for (const act of acts) {
      for (const host of fleet.voters) this.#images.push({ host, disk: fleet.copyOf(host) });
      await this[act]();
      await fleet.awaitAll();
    }
    await fleet.awaitSettled();
    await fleet.check();
  }

  /** A host with a new address takes the place of another host, which may stop before or after the new one starts. */
  async replaceHost(): Promise<void> {
    const [old, ...staying] = this.#voters as [Host, ...Host[]];
    const fresh = this.#fleet.newHost();
    const before = this.#fleet.voters;
    this.#fleet.beginAct(`${old.name} is replaced`, [...staying, fresh]);
    if (this.#hasName && staying.length >= 2 && this.#random.chance(0.5)) {
      // A platform starts the new host first, gives up the old host once the new one is ready, and then corrects the name.
      this.#fleet.resolveTo([...before, fresh]);
      await this.#relaunch(fresh);
      await this.#fleet.awaitReady([fresh]);
      await this.#retire(old);
      await this.#publishVoters();
    } else await this.#declare(before);
  }

  /** The declared number of voters changes. A host that comes back has the volume with which it left, or a blank one. */
  async resize(): Promise<void> {
    const before = this.#voters;
    const size = this.#random.pick(SIZES.filter((other) => other !== before.length));
    const voters = before.slice(0, size);
    while (voters.length < size) voters.push(this.#returningHost() ?? this.#fleet.newHost());
    this.#fleet.beginAct('the cluster is resized', voters);
    await this.#declare(before);
  }

  /** All hosts are exchanged at once. The blank hosts list only each other. */
  async switchAllHosts(): Promise<void> {
    const fleet = this.#fleet;
    const blue = this.#voters;
    if (blue.length === 1 && !this.#hasName) return;
    const green = blue.map(() => fleet.newHost());
    fleet.beginAct('all hosts are switched', green);
    // Blank hosts that a fault hides from the old hosts cannot know of them, so only `neverForm` allows faults now.
    const neverForm = this.#random.chance(0.5);
    if (!this.#hasName) for (const host of blue) await this.#relaunch(host);
    await fleet.awaitReady(blue);
    if (neverForm || this.#random.chance(0.5)) fleet.resolveTo(green);
    for (const host of green) {
      fleet.launch(host, { ...this.#optionsFor(green), neverForm });
      await (neverForm ? this.#step() : this.#world.sleep(this.#random.skewed(1, 3000)));
    }
    await this.#publishVoters();
    await fleet.awaitAll();
    for (const host of blue) await this.#retire(host);
  }

  /** Further copies of the program come and go: hosts of an autoscaling group, or jobs with the options of a node. */
  async scaleOutAndIn(): Promise<void> {
    const fleet = this.#fleet;
    const random = this.#random;
    const extras = Array.from({ length: random.integer(1, 4) }, () => fleet.newHost());
    const all = [...fleet.voters, ...extras];
    fleet.beginAct(`${names(extras)} come and go`);
    if (random.chance(0.7)) fleet.resolveTo(all);
    for (const host of extras) {
      fleet.launch(host, this.#optionsFor(this.#hasName || random.chance(0.5) ? fleet.voters : all));
      await this.#step();
    }
    await (fleet.voters.length >= 3 ? fleet.awaitReady(extras) : this.#world.sleep(DNS_MILLIS));
    if (random.chance(0.5)) fleet.resolveTo(fleet.voters);
    await Promise.all(extras.map((host) => fleet.retire(host)));
    await this.#step();
    fleet.resolveTo(fleet.voters);
  }

  /** For a long time, one host is cut off, while a minority has wrong peers that name an extra host in its place. */
  async misleadMinority(): Promise<void> {
    const fleet = this.#fleet;
    const [cutOff, ...others] = this.#voters as [Host, ...Host[]];
    if (others.length < 2) return;
    const misled = others.slice(0, Math.floor(fleet.voters.length / 2));
    const extra = fleet.newHost();
    const wrong = this.#random.pick([others, [...others, extra], [...misled, extra]]);
    fleet.beginAct(`${names(misled)} get the peers ${names(wrong)}`);
    fleet.resolveTo(wrong, [...misled, extra]);
    const options = this.#optionsFor(this.#hasName ? fleet.voters : wrong);
    for (const host of this.#hasName ? [extra] : [extra, ...misled]) fleet.launch(host, options);
    await this.#world.sleep(this.#random.skewed(1, 5000));
    fleet.part([cutOff]);
    await this.#world.sleep(LONG_PARTITION_MILLIS);
    fleet.part([]);
    await fleet.retire(extra);
    fleet.resolveTo(fleet.voters);
    if (!this.#hasName) for (const host of misled) await this.#relaunch(host);
  }

  /** A host gets a blank volume. */
  async loseVolume(): Promise<void> {
    const host = this.#voters[0]!;
    if (this.#fleet.voters.length < 3) return;
    this.#fleet.beginAct(`${host.name} loses its volume`, this.#fleet.voters, host);
    this.#fleet.wipe(host);
    await this.#step();
    await this.#relaunch(host);
  }

  /** Some hosts stop, and each comes back at the address of the next. */
  async exchangeAddresses(): Promise<void> {
    const fleet = this.#fleet;
    if (fleet.voters.length < 2) return;
    await fleet.awaitSettled();
    const moving = this.#voters.slice(0, this.#random.integer(2, fleet.voters.length + 1));
    const ips = moving.map(({ ip }) => ip);
    fleet.beginAct(`${names(moving)} exchange their addresses`);
    for (const host of moving) await fleet.shutDown(host);
    for (const [at, host] of moving.entries()) host.ip = ips[(at + 1) % ips.length]!;
    for (const host of moving) {
      fleet.launch(host, this.#optionsFor(fleet.voters));
      await this.#world.sleep(this.#random.skewed(1, 5000));
    }
    await this.#step();
  }

  /** A host is cloned with its options. The clone starts while the original is paused, or across a partition. */
  async cloneHost(): Promise<void> {
    const fleet = this.#fleet;
    const random = this.#random;
    await fleet.awaitSettled();
    const [original, ...others] = this.#voters as [Host, ...Host[]];
    const clone = fleet.newHost();
    fleet.beginAct(`${original.name} is cloned as ${clone.name}`);
    const isPaused = random.chance(0.5);
    if (isPaused) original.process!.pause();
    fleet.wipe(clone, fleet.copyOf(original));
    fleet.outdated.add(clone);
    if (random.chance(0.5)) fleet.resolveTo([...fleet.voters, clone]);
    // A list of peers may leave out the node's own address.
    fleet.launch(
      clone,
      this.#optionsFor(this.#hasName || others.length === 0 || random.chance(0.5) ? fleet.voters : others),
    );
    if (isPaused) await this.#world.sleep(random.integer(0, 10_000));
    original.process!.resume();
    if (isPaused) await this.#world.sleep(random.pick([0, 10_000]));
    fleet.part([clone, ...others.slice(0, Math.ceil(others.length / 2))]);
    await this.#world.sleep(15_000);
    fleet.part([]);
    await fleet.retire(clone);
    fleet.resolveTo(fleet.voters);
  }

  /** A frozen host is given up, and a copy of its volume moves to a new host. The frozen host wakes up in a partition. */
  async reviveMovedHost(): Promise<void> {
    const fleet = this.#fleet;
    if (fleet.voters.length < 3) return;
    await fleet.awaitSettled();
    const [original, ...others] = this.#voters as [Host, ...Host[]];
    const twin = fleet.newHost();
    fleet.beginAct(`${original.name} moves to ${twin.name}, and wakes up`, [...others, twin]);
    original.process!.pause();
    fleet.outdated.add(original);
    fleet.wipe(twin, fleet.copyOf(original));
    fleet.resolveTo(fleet.voters);
    fleet.launch(twin, this.#optionsFor(fleet.voters));
    const hasRecord = (host: Host): boolean =>
      fleet.statusOf(host)?.configuration.scribes.some(({ address }) => address === addressOf(twin)) === true;
    demand(await this.#world.until(60_000, () => others.every(hasRecord)), PROGRESS, () => 'the move is not recorded');
    // The original finds a quorum on its side, which may have lost all that its workers knew.
    const side = others.slice(0, Math.ceil(others.length / 2));
    fleet.part([original, ...side]);
    if (this.#random.chance(0.5)) for (const host of [original, ...side]) fleet.kill(host);
    original.process?.resume();
    fleet.startAll();
    await this.#world.sleep(15_000);
    fleet.part([]);
    await fleet.demandFailure([original], 'WRONG_IDENTITY', 'copy-votes');
    await fleet.retire(original);
    if (!this.#hasName) for (const host of others) await this.#relaunch(host);
  }

  /** A host boots from an old image while its peers are silent. The operator later gives it a blank volume. */
  async bootOldImage(): Promise<void> {
    const fleet = this.#fleet;
    if (fleet.voters.length < 3) return;
    const images = this.#images.filter(({ host }) => fleet.voters.includes(host));
    const { host, disk } = this.#random.pick([images[0]!, this.#random.pick(images)]);
    fleet.beginAct(`${host.name} boots from an old image`, fleet.voters, host);
    const lost = fleet.statusOf(host)!;
    fleet.kill(host);
    // A write that only the rolled-back disk and a silent disk have is beyond any protocol.
    const hasAll = (other: Host): boolean => other === host || fleet.statusOf(other)!.commitIndex > lost.tail.index;
    demand(await this.#world.until(60_000, () => fleet.voters.every(hasAll)), PROGRESS, () => 'a voter lags');
    fleet.wipe(host, disk);
    fleet.outdated.add(host);
    fleet.part([host]);
    fleet.launch(host, this.#optionsFor(fleet.voters));
    await this.#world.sleep(this.#random.integer(0, 10_000));
    fleet.part([]);
    await this.#step();
    await fleet.workload.demandWrites(5, 'stale-copy-harms-others');
    await fleet.awaitReady(without(fleet.voters, [host]));
    fleet.wipe(host);
    fleet.outdated.delete(host);
    await this.#relaunch(host);
  }

  get #voters(): Host[] {
    return this.#random.shuffled([...this.#fleet.voters]);
  }

  #optionsFor(hosts: readonly Host[]): Options {
    return this.#hasName ? { peers: [NAME], peerCount: hosts.length } : { peers: hosts.map(addressOf) };
  }

  /** Tells the nodes that the voters are to change from `before` to those of the act, and retires the hosts that leave. */
  async #declare(before: readonly Host[]): Promise<void> {
    const fleet = this.#fleet;
    const { voters } = fleet;
    const leaving = without(before, voters);
    const coming = without(voters, before);
    const staying = without(before, leaving);
    const keepsQuorum = 2 * staying.length > before.length;
    const isOldFirst = keepsQuorum && this.#random.chance(0.5);
    if (isOldFirst) for (const host of leaving) await this.#retire(host);
    fleet.resolveTo(keepsQuorum ? voters : [...before, ...coming]);
    // A cluster of one does not serve before its peers run. If the hosts that stay are no majority, the others must agree.
    const isNewFirst = before.length === 1 || !keepsQuorum || this.#random.chance(0.5);
    const mustRestart = !this.#hasName || before.length !== voters.length;
    if (isNewFirst) for (const host of coming) await this.#relaunch(host);
    if (mustRestart && !keepsQuorum) for (const host of leaving) await this.#relaunch(host);
    for (const host of mustRestart ? staying : []) {
      await this.#relaunch(host);
      await fleet.awaitReady([host]);
    }
    if (!isNewFirst) for (const host of coming) await this.#relaunch(host);
    await this.#publishVoters();
    // A spare is ready, so only `members list` shows that the cluster has grown.
    await (voters.length > before.length ? fleet.awaitSettled() : fleet.awaitAll());
    if (!isOldFirst) for (const host of leaving) await this.#retire(host);
  }

  /** Makes the DNS name have the voters of the present act, and waits until the readiness of the nodes shows that. */
  async #publishVoters(): Promise<void> {
    this.#fleet.resolveTo(this.#fleet.voters);
    if (this.#hasName) await this.#world.sleep(DNS_MILLIS);
  }

  /** Starts or restarts a host with the options for the voters of the present act, as the guide for production says. */
  async #relaunch(host: Host): Promise<void> {
    if (host.process !== null) await this.#fleet.shutDown(host);
    this.#fleet.launch(host, { ...this.#optionsFor(this.#fleet.voters), neverForm: true });
    await this.#step();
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
    this.#kept = this.#kept.filter((kept) => kept.ip !== host.ip);
    if (this.#random.chance(0.3)) this.#fleet.wipe(host);
    return host;
  }

  /** Lets some time pass between two steps of the operator, and often adds a crash, a pause or a partition. */
  async #step(): Promise<void> {
    const world = this.#world;
    const random = this.#random;
    const fleet = this.#fleet;
    await world.sleep(random.skewed(1, 3000));
    if (!random.chance(FAULT_CHANCE) || fleet.workers.some(({ process }) => process === null)) return;
    const hosts = random.shuffled(fleet.workers);
    const some = hosts.slice(0, random.pick([1, 1, random.integer(1, hosts.length + 1)]));
    const fault = random.pick(['crash', 'pause', 'partition']);
    world.note(`fault: ${fault} of ${names(some)}`);
    if (fault === 'partition') fleet.part(some);
    else for (const host of some) fault === 'crash' ? fleet.kill(host) : host.process!.pause();
    await world.sleep(random.skewed(500, fault === 'partition' ? LONG_PARTITION_MILLIS : 8000));
    fleet.part([]);
    for (const host of some) host.process?.resume();
    fleet.startAll();
    await world.sleep(random.integer(0, 3000));
  }
}

const ACTS = [
  'replaceHost',
  'resize',
  'switchAllHosts',
  'scaleOutAndIn',
  'misleadMinority',
  'loseVolume',
  'exchangeAddresses',
  'cloneHost',
  'reviveMovedHost',
  'bootOldImage',
] as const;
type Act = (typeof ACTS)[number];

/** A fleet of any size goes through random acts. Those that change the voters are the most likely. */
export function fleetLife(world: World): Promise<void> {
  const { random } = world;
  const acts = Array.from({ length: ACTS_IN_A_LIFE }, () =>
    random.pick<Act>([...ACTS, 'replaceHost', 'resize', 'resize']),
  );
  return new Life(world, random.chance(0.5)).run(random.pick(SIZES), acts);
}

/** Three hosts go through one act. Twenty consecutive seeds have every act, with a fixed list and with a DNS name. */
export function fleetAct(world: World): Promise<void> {
  const act = ACTS[world.seed % ACTS.length]!;
  return new Life(world, Math.floor(world.seed / ACTS.length) % 2 === 1).run(3, [act]);
}
