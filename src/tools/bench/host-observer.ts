/**
 * Observes a cluster during a benchmark. It queries the servers for the speed of their disks and network links, for
 * their use of processors and disks, and for events such as elections. It uses only network requests, so it works both
 * for a temporary local cluster and for a cluster that was already running.
 */
import { hostname, networkInterfaces } from 'node:os';
import { commitQuorumOf } from '../../core/quorum.ts';
import { isLoopback, splitAddress, workerAt } from '../../net/address.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { askUsage, linksOf, measureLinks } from '../../net/rpc/probes.ts';
import { askEach, probeDiskOf, scribesAmong } from '../../net/rpc/status-queries.ts';
import { hostStatus } from '../../net/status/process-status.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { timelineOf } from '../../ops/operator/monitor/timeline.ts';
import { diskIn, type Hardware, hostOf, type ScribeHardware, scribesOn } from '../load/hardware.ts';
import { type MeasuredSystem, ownReading } from '../load/subject.ts';
import type { Reading } from '../load/utilization.ts';

/** Maps the address of a host to the name that reports show for it. */
export type HostNames = Readonly<Record<string, string>>;

/** Returns the name of this host in reports, and a function that names the host of a server. */
export function hostNaming(names: HostNames): { readonly here: string; hostAt(server: string): string } {
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  const here = own.flatMap((address) => names[address] ?? [])[0] ?? hostname();
  // Name each host by its address, because hosts made from one machine image may all report the same host name.
  const hostAt = (server: string): string => {
    const { host } = splitAddress(server);
    return names[host] ?? (isLoopback(host) || own.includes(host) ? here : host);
  };
  return { here, hostAt };
}

export type Observer = Required<Pick<MeasuredSystem, 'hardware' | 'readings' | 'followers' | 'events'>> & {
  close(): void;
};

/**
 * Connects to the cluster and returns its observer. `isEmbedded` is true if the leader runs in this process.
 * `isOnOneDrive` is true if the scribes are known to share a drive, even if Linux has no name for that drive.
 * Rejects with NO_LEADER, UNREACHABLE, or the error with which a server refuses the request.
 */
export async function observe(
  contacts: Contacts,
  names: HostNames,
  isEmbedded: boolean,
  isOnOneDrive = false,
): Promise<Observer> {
  let leader = await findLeader(contacts);
  const { configuration } = leader.status;
  const addresses = configuration.scribes.map(({ address }) => address);
  const found = scribesAmong(await askEach(addresses, contacts));
  const { here, hostAt } = hostNaming(names);
  const peers = new Peers(contacts);
  const tried = new Set<string>();

  /** Reads the resource counters of one server. Returns an empty list if the server does not answer. */
  async function read(id: string, address: string, roles: Reading['roles']): Promise<Reading[]> {
    const peer = peers.at([address])[0]!;
    const asked = askUsage(peer).finally(() => tried.add(address));
    // Do not wait for a server that is probably down, because that would delay each load of the benchmark. A server is
    // probably down if it was tried before and its link is not open. The request still runs in the background, and
    // reopens the link if it can.
    const usage = roles[0] !== 'leader' && tried.has(address) && !peer.isOpen ? null : await asked;
    if (roles.includes('leader') && usage?.leadingTerm === undefined)
      leader = await findLeader(contacts).catch(() => leader);
    return usage === null ? [] : [{ id, host: hostAt(address), roles, usage }];
  }

  async function readings(): Promise<Reading[]> {
    const all = await Promise.all([
      isEmbedded ? [] : [{ ...ownReading(), host: here }],
      read(leader.status.workerId, leader.address, isEmbedded ? ['leader', 'load'] : ['leader']),
      ...found.map(({ address, status }) => read(status.scribeId, address, ['scribe'])),
    ]);
    return all.flat();
  }

  async function followers(): Promise<Reading[]> {
    const workers = leader.status.workers.map(({ address }) => workerAt(address));
    const all = await Promise.all(workers.filter((it) => it !== leader.address).map((it) => read(it, it, [])));
    return all.flat();
  }

  async function hardware(): Promise<Hardware> {
    const before = await readings(); // opens the connections before any load, and notices if the leader has changed
    const links = await linksOf(leader.address, contacts);
    const [link = null] = isEmbedded ? [] : Object.values(await measureLinks([leader.address], contacts));
    const scribes: ScribeHardware[] = [];
    // Measure each drive once. Measure one at a time, because scribes may share a drive without our knowing.
    for (const { scribeId: id, address } of configuration.scribes) {
      const status = found.find((it) => it.address === address)?.status;
      const device = status?.disk.device ?? (isOnOneDrive ? 'unnamed' : null);
      const [sharer] = scribesOn(scribes, hostAt(address), device);
      const probe = status && !sharer && (await probeDiskOf(address, contacts).catch(() => null));
      const disk = probe ? diskIn(probe, device) : (sharer?.disk ?? null);
      const usage = before.find((it) => it.id === id && it.roles[0] === 'scribe')?.usage;
      const hasFreshSegments = status?.logStart.index === 0 && usage?.freeSegments === 0;
      scribes.push({ id, host: hostAt(address), disk, link: links.get(address) ?? null, hasFreshSegments });
    }
    const hosts = new Map([...found, leader].map(({ address, status }) => [hostAt(address), status.host]));
    if (!hosts.has(here)) hosts.set(here, hostStatus(undefined));
    return {
      hosts: [...hosts].map(([name, host]) => hostOf({ ...host, name })),
      scribes,
      commitQuorum: commitQuorumOf(configuration),
      leader: { id: leader.status.workerId, host: hostAt(leader.address) },
      load: { host: here, link },
    };
  }

  const events = async () =>
    timelineOf(
      (await peers.scribes(addresses)).map(({ status }) => ({ by: status.scribeId, events: status.history.events })),
    );
  return { hardware, readings, followers, events, close: peers.close };
}
