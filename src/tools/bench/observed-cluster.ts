/**
 * Describes a cluster to a benchmark: the speed of its disks and links, which server has which role, and events such as
 * elections. It uses only network requests, so it works for a temporary cluster and for one that was already running.
 */
import { commitQuorumOf } from '../../core/quorum.ts';
import { workerAt } from '../../net/address.ts';
import { linksOf, measureLinks } from '../../net/rpc/probes.ts';
import { askEach, probeDiskOf, scribesAmong } from '../../net/rpc/status-queries.ts';
import { hostStatus } from '../../net/status/process-status.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { timelineOf } from '../../ops/operator/monitor/timeline.ts';
import { diskIn, type Hardware, hostOf, type ScribeHardware, scribesOn } from '../load/hardware.ts';
import { type HostNames, HostObserver } from '../load/host-observer.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import type { Reading } from '../load/utilization.ts';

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
  const observer = new HostObserver(contacts, names);
  const { here, peers } = observer;
  const hostAt = (server: string): string => observer.hostAt(server);

  async function readLeader(): Promise<Reading[]> {
    const read = await observer.read(
      leader.status.workerId,
      leader.address,
      isEmbedded ? ['leader', 'load'] : ['leader'],
    );
    if (read[0]?.usage.leadingTerm === undefined) leader = await findLeader(contacts).catch(() => leader);
    return read;
  }

  async function readings(): Promise<Reading[]> {
    const all = await Promise.all([
      isEmbedded ? [] : [observer.readOwn()],
      readLeader(),
      ...found.map(({ address, status }) => observer.read(status.scribeId, address, ['scribe'])),
    ]);
    return all.flat();
  }

  async function followers(): Promise<Reading[]> {
    const workers = leader.status.workers.map(({ address }) => workerAt(address));
    const all = await Promise.all(workers.filter((it) => it !== leader.address).map((it) => observer.read(it, it, [])));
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
  return { hardware, readings, followers, events, close: () => observer.close() };
}
