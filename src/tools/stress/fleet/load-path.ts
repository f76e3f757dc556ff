/**
 * Finds out whether the path from this machine to a fleet limits the load of records. The clients of a stress run stay on
 * this machine, because they must outlive the hosts. Behind a slow path they would leave the disks nearly idle, and the
 * user could take a valid run for a hard one.
 */
import { formatSpeed } from '../../../base/format.ts';
import { type LinkStats, measureLinks } from '../../../net/rpc/probes.ts';
import { tunnels } from '../../../net/tunnels.ts';
import type { Contacts } from '../../../ops/operator/control/members.ts';
import { joinCluster } from '../../bench/target-cluster.ts';
import { lastOfQuorum } from '../../load/hardware.ts';
import { meanAppendBytesOf, meanRecordBytesOf, type RecordOptions } from '../records/plan.ts';

interface Path {
  /** The links from this machine to the scribes, measured all at once. */
  readonly links: readonly LinkStats[];
  /** What the disks of a quorum and their links from the leader can take. Undefined if it was not measured. */
  readonly fleetBytesPerSecond: number | undefined;
  readonly isTunnelled: boolean;
}

/** Measures the path and the fleet, which takes a few seconds. No load may run meanwhile. */
export async function measurePath(contacts: Contacts, tls: string | undefined): Promise<Path> {
  const cluster = await joinCluster(contacts, tls, 'synthetic');
  const hardware = await cluster.hardware().finally(cluster.close);
  const slowest = lastOfQuorum(hardware, ({ disk, link }) =>
    disk === null ? undefined : -Math.min(disk.bytesPerSecond, link?.bytesPerSecond ?? Infinity),
  );
  const links = Object.values(await measureLinks(contacts.scribes, contacts));
  return { links, fleetBytesPerSecond: slowest ? -slowest.cost : undefined, isTunnelled: tunnels.size > 0 };
}

/** Returns a doubt if the path carries less than the fleet could take, or less than the rate that the user has given. */
export function doubtsAboutPath(
  { links, fleetBytesPerSecond, isTunnelled }: Path,
  load: Pick<RecordOptions, 'rate' | 'blockSizes' | 'queueDepth'>,
): string[] {
  const path = isTunnelled ? 'The ssh tunnels' : 'The links from this machine';
  const wanted = load.rate === null ? fleetBytesPerSecond : load.rate * meanRecordBytesOf(load);
  if (links.length === 0 || wanted === undefined)
    return [`${path} may limit the load: their comparison with the fleet failed.`];
  // Each record is read back from every scribe, so each link must carry the whole load.
  const bandwidth = Math.min(...links.map((link) => link.bytesPerSecond));
  const roundTripSeconds = Math.max(...links.map((link) => link.roundTripMicros)) / 1e6;
  const carried = Math.min(bandwidth, (load.queueDepth * meanAppendBytesOf(load)) / roundTripSeconds);
  if (carried >= wanted) return [];
  const other = load.rate === null ? "the fleet's disks and links take" : '--rate asks for';
  const remedy = carried < bandwidth ? 'Raise --queue-depth.' : "Run stress on a fast machine in the fleet's network.";
  return [`${path} limit the load to at most ${formatSpeed(carried)}; ${other} ${formatSpeed(wanted)}. ${remedy}`];
}
