/**
 * Scenarios for particular rules of the reconciler: replaced hosts, newcomers that never join, and removed nodes that
 * come back. fleet-scenarios.ts mixes such acts at random.
 */
import type { MembershipChange } from '../../../src/core/membership.ts';
import { demand } from '../violation.ts';
import { addressOf, type Worker } from './cluster.ts';
import { Nodes } from './nodes.ts';
import { PROGRESS } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const UNNOTICED = 'mistake-unnoticed';

/** Three nodes that have formed a cluster, and what the scenarios do with them. */
class Site {
  readonly cluster: Nodes;
  readonly workload: Workload;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
    this.cluster = new Nodes(world);
    this.workload = new Workload(this.cluster);
  }

  async form(): Promise<[Worker, Worker, Worker]> {
    await this.cluster.complete();
    await this.write();
    return this.#world.random.shuffled(this.cluster.workers) as [Worker, Worker, Worker];
  }

  /** Makes a few writes. The cluster is idle in between, which keeps the long waits cheap. */
  async write(count = 5): Promise<void> {
    this.workload.write();
    await this.workload.demandWrites(count, PROGRESS);
    await this.workload.rest();
  }

  /** Returns a host with a blank disk that is not part of the cluster. */
  host(number: number): Worker {
    return { name: `h${number}`, port: 7400 + number, process: null, node: null };
  }

  restart(node: Worker, peers: readonly Worker[], more: object = {}): void {
    this.cluster.kill(node);
    this.cluster.startWorker(node, { address: addressOf(node), peers: peers.map(addressOf), ...more });
  }

  /** Restarts `nodes` one at a time with these peers. */
  async relist(nodes: readonly Worker[], peers: readonly Worker[]): Promise<void> {
    for (const node of nodes) {
      this.restart(node, peers);
      await this.demandThat(
        PROGRESS,
        `${node.name} follows`,
        () => this.cluster.serversOf(node)?.scribe?.status().leader,
      );
    }
  }

  /** Waits until `node` has a vote, and is ready. */
  demandVote(node: Worker): Promise<void> {
    const servers = () => this.cluster.serversOf(node);
    const votes = () => servers()?.scribe?.status().state === 'ok' && servers()?.whyNotReady() === null;
    return this.demandThat(PROGRESS, `${node.name} votes`, votes);
  }

  configurationOf(node: Worker) {
    return this.cluster.serversOf(node)!.worker!.status().configuration;
  }

  async demandThat(invariant: string, what: string, holds: () => unknown, millis = 60_000): Promise<void> {
    demand(await this.#world.until(millis, () => Boolean(holds())), invariant, () => `expected that ${what}`);
  }

  demandReason(node: Worker, reason: RegExp): Promise<void> {
    const says = () => reason.test(this.cluster.serversOf(node)?.whyNotReady() ?? '');
    return this.demandThat(UNNOTICED, `${node.name} says ${reason}`, says);
  }

  demandAlarm(nodes: readonly Worker[], role: 'scribe' | 'worker', code: string): Promise<void> {
    const alarms = () => nodes.flatMap((node) => this.cluster.serversOf(node)?.[role]?.summary.alarms ?? []);
    return this.demandThat(UNNOTICED, `${code} is raised`, () => alarms().some((alarm) => alarm.code === code));
  }

  /** Asks for a change as an operator's command does, from the process of `node`, and does not wait for the end. */
  request(node: Worker, change: MembershipChange): void {
    const servers = this.cluster.serversOf(node)!;
    const { clusterId, leader } = servers.worker!.status();
    this.#world.spawn(async () => {
      const { Client } = node.process!.load('node/client/client.js');
      const tls = await servers.operatorIn(clusterId);
      const client = await Client.connect({ workers: [leader!.address], clusterId, tls });
      await client.changeMembers(change, { deadlineMillis: 5000 }).catch(() => {});
      await client.close();
    });
  }
}

/** All three hosts are replaced by hosts with new addresses. Each old host stops before the others get the new list. */
export async function replacedHosts(world: World): Promise<void> {
  const site = new Site(world);
  const { cluster } = site;
  for (const [number, old] of (await site.form()).entries()) {
    const fresh = site.host(number);
    cluster.kill(old);
    cluster.workers.splice(cluster.workers.indexOf(old), 1);
    const staying = [...cluster.workers];
    cluster.workers.push(fresh);
    cluster.startWorker(fresh);
    await site.demandReason(fresh, /give the new list to/);
    demand(site.configurationOf(staying[0]!).scribes.length === 3, 'dead-voter-stays', () => 'there are four voters');
    await site.relist(staying, cluster.workers);
    await cluster.complete();
    await site.write();
  }
  const dialled = () =>
    cluster.workers.flatMap((node) => cluster.serversOf(node)!.worker!.status().links?.wanted ?? []);
  const isListed = (address: string) => cluster.workers.some((node) => address.startsWith(addressOf(node)));
  await site.demandThat('replaced-scribe-called', 'no worker dials an old host', () =>
    dialled().every(({ address }) => isListed(address)),
  );
  await site.workload.check();
}

/** Newcomers that cannot join change nothing, are reported, and do not hold up the replacement of a lost disk. */
export async function abandonedNewcomers(world: World): Promise<void> {
  const site = new Site(world);
  const { cluster } = site;
  const nodes = await site.form();
  const [a, b] = nodes;
  const { index } = site.configurationOf(a);
  // The first newcomer claims the address of a running node, and the second an address that nobody can reach.
  for (const [number, address, reason] of [
    [1, addressOf(a), /another scribe answers at/],
    [2, addressOf(site.host(9)), /the leader cannot reach this node/],
  ] as const) {
    const stray = site.host(number);
    site.restart(stray, nodes, { address, listen: addressOf(stray), roles: ['scribe'] });
    await site.demandReason(stray, reason);
    cluster.kill(stray);
  }
  demand(site.configurationOf(a).index === index, 'change-never-ends', () => 'an unreachable newcomer was admitted');

  const member = { scribeId: 'gone', storageUuid: 'f'.repeat(32), address: addressOf(site.host(9)) };
  site.request(a, { kind: 'add', member });
  await world.sleep(5000);
  demand(site.configurationOf(a).index === index, 'more-voters-than-declared', () => 'an unlisted scribe was added');
  await site.relist(nodes, [...nodes, site.host(9)]);
  const addGone = async (): Promise<void> => {
    site.request(a, { kind: 'add', member });
    await site.demandThat(PROGRESS, 'the change begins', () => site.configurationOf(a).target);
  };
  await addGone();
  await site.demandAlarm(nodes, 'worker', 'open-change');
  await site.demandThat('change-never-ends', 'the change is cancelled', () => !site.configurationOf(a).target);
  await world.sleep(1000);
  await addGone();
  cluster.wipe(b);
  cluster.startWorker(b);
  const isReady = () => cluster.serversOf(b)?.whyNotReady() === null;
  await site.demandThat('change-never-ends', 'the lost disk does not wait for the time limit', isReady, 20_000);
  await site.write();
  await site.workload.check();
}

/** A node is removed by commands and by shorter lists. Each time, it comes back as a new member. */
export async function returningNode(world: World): Promise<void> {
  const site = new Site(world);
  const { cluster } = site;
  const nodes = await site.form();
  const [a, b, c] = nodes;
  const statusOfC = () => cluster.serversOf(c)!.scribe!.status();
  const demandStaysOut = async (storageUuid: string): Promise<void> => {
    await world.sleep(5000);
    const isOut = site.configurationOf(a).scribes.length === 2 && statusOfC().storageUuid === storageUuid;
    demand(isOut, 'removal-undone', () => `${c.name} has come back`);
  };
  const demandReturn = async (storageUuid: string): Promise<void> => {
    await cluster.complete();
    demand(statusOfC().storageUuid !== storageUuid, 'copy-votes', () => `${c.name} votes with its removed disk`);
    await site.write();
  };
  const relist = (peers: readonly Worker[]) => site.relist([a, b], peers);

  const first = statusOfC();
  site.request(a, { kind: 'remove', scribeId: first.scribeId });
  await site.demandAlarm([c], 'scribe', 'not-a-member');
  await site.demandAlarm([a, b, c], 'worker', 'open-change');
  await demandStaysOut(first.storageUuid);
  site.restart(c, nodes);
  await demandReturn(first.storageUuid);

  const second = statusOfC();
  await relist([a, b]);
  await site.demandReason(c, /the voters do not list it/);
  // Without its peers, the removed node finds the leader through the members in its log.
  site.restart(c, []);
  await site.demandReason(c, /the voters do not list it/);
  site.restart(c, nodes);
  await demandStaysOut(second.storageUuid);
  await relist(nodes);
  await demandReturn(second.storageUuid);

  // This time the removed node keeps running until the others list it again.
  const third = statusOfC();
  await relist([a, b]);
  await site.demandReason(c, /the voters do not list it/);
  await relist(nodes);
  await demandReturn(third.storageUuid);

  // The node is removed while it is down. Its log does not show the removal, and is far behind when it comes back.
  const fourth = statusOfC();
  cluster.kill(c);
  await site.write();
  site.request(a, { kind: 'remove', scribeId: fourth.scribeId });
  await site.demandThat(PROGRESS, `${c.name} is removed`, () => site.configurationOf(a).scribes.length === 2);
  await site.write(150);
  for (const node of nodes) site.restart(node, nodes);
  await demandReturn(fourth.storageUuid);
  await site.workload.check();
}

/** A newcomer dies with a part of the log. Its addition is cancelled, and later it restarts. */
export async function halfCopiedNewcomer(world: World): Promise<void> {
  const site = new Site(world);
  const { cluster } = site;
  const nodes = await site.form();
  const fresh = site.host(1);
  await site.relist(nodes, [...nodes, fresh]);
  site.restart(fresh, [...nodes, fresh]);
  const hasEntries = () => (cluster.serversOf(fresh)?.scribe?.status().durableIndex ?? 0) > 0;
  demand(await world.until(60_000, hasEntries, 0.1), PROGRESS, () => `${fresh.name} copies nothing`);
  cluster.kill(fresh);
  await site.demandThat(PROGRESS, `${fresh.name} is no member`, () => {
    const { scribes, outgoing, target } = site.configurationOf(nodes[0]);
    return scribes.length === 3 && (outgoing ?? target) === undefined;
  });
  site.restart(fresh, [...nodes, fresh]);
  await site.demandVote(fresh);
  await site.workload.check();
}

/** All other nodes are restored from copies that were made before a node joined. That node has the only full log. */
export async function rolledBackMajority(world: World): Promise<void> {
  const site = new Site(world);
  const { cluster } = site;
  const nodes = await site.form();
  const copies = nodes.map((node) => cluster.copyOf(node));
  const fresh = site.host(1);
  const statusOf = (node: Worker) => cluster.serversOf(node)?.scribe?.status();
  await site.relist([...nodes, fresh], [...nodes, fresh]);
  await site.demandVote(fresh);
  await site.write();
  const { storageUuid, tail } = statusOf(fresh)!;
  cluster.kill(fresh);
  for (const [at, node] of nodes.entries()) cluster.wipe(node, copies[at]);
  // Each election adds a term and an entry, so the restored nodes overtake the lost history in both.
  while ((statusOf(nodes[0])?.commitIndex ?? 0) <= tail.index || statusOf(nodes[0])!.term <= tail.term) {
    for (const node of nodes) site.restart(node, [...nodes, fresh]);
    await site.demandThat(
      PROGRESS,
      'the restored nodes serve',
      () => cluster.serversOf(nodes[0])?.whyNotReady() === null,
    );
  }
  site.restart(fresh, [...nodes, fresh]);
  await site.demandReason(fresh, /keeps its data, because it has committed entries that the voters lack/);
  demand(statusOf(fresh)!.storageUuid === storageUuid, UNNOTICED, () => `${fresh.name} has emptied its directory`);
}
