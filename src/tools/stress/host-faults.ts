/**
 * The faults in which the hosts of embedded nodes come and go. Each fault acts as an operator who only starts and stops
 * nodes, chooses their lists of peers, and waits for readiness. The cluster's members must follow by themselves.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isStable } from '../../core/membership.ts';
import type { NodeCluster } from '../cluster/node-cluster.ts';
import { until } from '../cluster/until.ts';
import { WrongAnswer } from './answers.ts';
import type { Random } from './random.ts';

/** The numbers of nodes to which a cluster is scaled. The other faults need a cluster that survives one loss. */
const SIZES = [3, 4, 5];
/** Longer than the time for which the leader waits before it removes a silent voter that was taken off the lists. */
const CUT_OFF_MILLIS = 6000;

export class Operator {
  readonly #cluster: NodeCluster;
  readonly #random: Random;
  readonly #betweenSteps: () => Promise<void>;

  /** `betweenSteps` is called after each step of the operator, and may inject another fault. */
  constructor(cluster: NodeCluster, random: Random, betweenSteps: () => Promise<void>) {
    this.#cluster = cluster;
    this.#random = random;
    this.#betweenSteps = betweenSteps;
  }

  /** A host with a new address takes the place of another host, which stops before or after the new host starts. */
  async replaceHost(): Promise<string> {
    const [old, ...staying] = this.#hosts() as [string, ...string[]];
    const fresh = await this.#cluster.newHost();
    const order = await this.#changeTo([...staying, fresh], [old]);
    this.#cluster.eraseVolume(old);
    return `${old} by ${fresh}; ${order}`;
  }

  /** The cluster grows or shrinks. A host that comes back has the volume with which it left, or a blank volume. */
  async scale(): Promise<string> {
    const cluster = this.#cluster;
    const before = this.#hosts();
    const size = this.#random.pick(SIZES.filter((other) => other !== before.length));
    if (size < before.length)
      return `down to ${size} nodes; ${await this.#changeTo(before.slice(0, size), before.slice(size))}`;
    const added = cluster.stoppedHosts.slice(0, size - before.length);
    const kept = added.filter(() => this.#random.chance(0.7));
    for (const id of added) if (!kept.includes(id)) cluster.eraseVolume(id);
    while (before.length + added.length < size) added.push(await cluster.newHost());
    await this.#changeTo([...before, ...added], []);
    return `up to ${size} nodes, ${kept.length} of them on a kept volume`;
  }

  /** Some hosts stop, and each volume comes back at the address of the next host. */
  async exchangeAddresses(): Promise<string> {
    const cluster = this.#cluster;
    const hosts = this.#hosts();
    const moving = hosts.slice(0, this.#random.integer(2, hosts.length + 1));
    // The hosts stop together. Without a quorum, each orderly stop waits for its calls in flight until its drain time is
    // over, so stopping them in turn would add these waits to the outage.
    await Promise.all(moving.map((id) => this.#stop(id)));
    cluster.rotateVolumes(moving);
    await Promise.all(moving.map((id) => pause(this.#random.integer(0, 2000)).then(() => cluster.startScribe(id))));
    await this.#betweenSteps();
    await cluster.untilReady(hosts);
    return `${moving.join(', ')} exchanged their addresses`;
  }

  /** One host is cut off, while another host runs with a list from which the first is missing. */
  async staleList(): Promise<string> {
    const cluster = this.#cluster;
    const hosts = this.#hosts();
    const [cutOff, stale] = hosts as [string, string];
    const uuidOf = () =>
      until(`the status of ${cutOff}`, async () => (await cluster.scribeStatus(cutOff))?.storageUuid);
    const before = await uuidOf();
    await this.#restart(stale, hosts.slice(1));
    cluster.split([cutOff]);
    await pause(CUT_OFF_MILLIS);
    cluster.heal();
    await this.#restart(stale, hosts);
    await cluster.untilReady(hosts);
    if ((await uuidOf()) !== before) throw new WrongAnswer(`${cutOff} was removed, although another node listed it`);
    return `${stale} did not list ${cutOff}, which was cut off for ${CUT_OFF_MILLIS / 1000} s`;
  }

  /** Returns the running hosts in a random order. */
  #hosts(): string[] {
    return this.#random.shuffled(this.#cluster.scribes.map(({ id }) => id));
  }

  /** Gives each of `hosts` the list of them all, one host at a time, and stops `leaving` before or after that. */
  async #changeTo(hosts: readonly string[], leaving: readonly string[]): Promise<string> {
    const cluster = this.#cluster;
    const isOldFirst = this.#random.chance(0.5);
    if (isOldFirst) await this.#retire(leaving);
    for (const id of this.#random.shuffled(hosts)) {
      // A new node is not waited for yet, because it may need the other nodes to get the new list first.
      if (cluster.isRunning(id)) await this.#restart(id, hosts);
      else await cluster.startHost(id, hosts);
      await this.#betweenSteps();
    }
    if (!isOldFirst) {
      await cluster.untilReady(hosts);
      await this.#retire(leaving);
    }
    await cluster.untilReady(hosts);
    return `${leaving.join(', ')} stopped ${isOldFirst ? 'before' : 'after'} the rollout`;
  }

  async #restart(id: string, peers: readonly string[]): Promise<void> {
    await this.#stop(id);
    await this.#cluster.startHost(id, peers);
    await this.#cluster.untilReady([id]);
  }

  async #retire(ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      await this.#stop(id);
      await this.#cluster.retireHost(id);
      await this.#betweenSteps();
    }
  }

  async #stop(id: string): Promise<void> {
    const server = this.#cluster.process(id);
    await (this.#random.chance(0.5) ? server.stop() : server.killHard());
  }
}

/** Rejects with `WrongAnswer` unless the voters come to be exactly the disks of the running nodes, at their addresses. */
export async function checkVoters(cluster: NodeCluster): Promise<void> {
  let seen = '';
  const areListed = async (): Promise<true | undefined> => {
    const configuration = (await cluster.workerStatus((await cluster.leader()).id))?.configuration;
    const disks = cluster.scribes.map(
      async ({ id, address }) => `${(await cluster.scribeStatus(id))?.storageUuid} at ${address}`,
    );
    const listed = (await Promise.all(disks)).sort().join(', ');
    const voters = configuration?.scribes.map(({ storageUuid, address }) => `${storageUuid} at ${address}`);
    seen = `the nodes are ${listed}, but the configuration is ${JSON.stringify(configuration)}`;
    return (
      (configuration !== undefined && isStable(configuration) && voters?.sort().join(', ') === listed) || undefined
    );
  };
  await until('the voters to be the listed nodes', areListed).catch((error: Error) => {
    throw seen === '' ? error : new WrongAnswer(seen);
  });
}
