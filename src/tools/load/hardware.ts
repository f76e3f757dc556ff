/** What the hardware allows without a load: the hosts, the disk of each scribe, and the link to it. */
import type { LinkStats } from '../../net/rpc/probes.ts';
import { type HostStatus, hostStatus } from '../../net/status/process-status.ts';
import { deviceOf } from '../../storage/device.ts';
import { type DiskProbe, probeDisk, QUICK_PROBE } from '../../storage/journal-tools.ts';

export interface Disk {
  /** One durable write of 4 KiB at a time: what a program gets without group commit. */
  readonly writesPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  /** Durable writes of 1 MiB, several at a time. */
  readonly bytesPerSecond: number;
  readonly fileSystem: string;
  /** As in `nvme0n1 (Samsung SSD 990, write back, FUA)`; null if the system does not tell. */
  readonly device: string | null;
}

type Host = Pick<HostStatus, 'name' | 'cpu' | 'cores' | 'memoryBytes' | 'kernel'>;

/** What was not told is null. */
export interface ScribeHardware {
  readonly id: string;
  readonly host: string;
  readonly disk: Disk | null;
  /** From the leader. */
  readonly link: LinkStats | null;
}

export interface Hardware {
  readonly hosts: readonly Host[];
  /** The voters. A log without a cluster counts as one. */
  readonly scribes: readonly ScribeHardware[];
  readonly commitQuorum: number;
  readonly leader: { readonly id: string; readonly host: string } | null;
  /** Where the load is made, and its link to a leader in another process. */
  readonly load: { readonly host: string; readonly link: LinkStats | null };
}

export const hostOf = ({ name, cpu, cores, memoryBytes, kernel }: Host): Host => ({
  name,
  cpu,
  cores,
  memoryBytes,
  kernel,
});

/** Null if no write mode works on this file system. */
export function diskIn({ rows, fileSystem }: DiskProbe, device: string | null = null): Disk | null {
  const working = rows.filter(({ failure }) => failure === null);
  const single = working.filter(({ inFlight, bytes }) => inFlight === 1 && bytes === working[0]?.bytes);
  const [best] = single.sort((left, right) => left.p50Micros - right.p50Micros);
  if (best === undefined) return null;
  // The last rows have the largest blocks, and those before them have spent what a throttle lets pass at once.
  const bytesPerSecond = Math.round(Math.max(...working.slice(-2).map((row) => row.writesPerSecond * row.bytes)));
  const { writesPerSecond, p50Micros, p99Micros } = best;
  return { writesPerSecond, p50Micros, p99Micros, bytesPerSecond, fileSystem, device };
}

export const LOCAL_LOG = 'log';

/** For a log in `directory` of this machine; null if its disk is not known. */
export async function localHardware(directory: string | null): Promise<Hardware> {
  const host = hostOf(hostStatus(undefined));
  const disk = directory === null ? null : diskIn(await probeDisk(directory, ...QUICK_PROBE), deviceOf(directory));
  const here = { host: host.name, link: null };
  return { hosts: [host], scribes: [{ ...here, id: LOCAL_LOG, disk }], commitQuorum: 1, leader: null, load: here };
}

/**
 * The scribe that a commit waits for by this cost: the last of the cheapest quorum, such as the second of three. Null if
 * too few have a cost.
 */
export function lastOfQuorum(
  { scribes, commitQuorum }: Hardware,
  costOf: (scribe: ScribeHardware) => number | undefined,
): (ScribeHardware & { readonly cost: number }) | null {
  const known = scribes.map((it) => ({ ...it, cost: costOf(it) ?? Number.NaN })).filter((it) => !Number.isNaN(it.cost));
  return known.sort((left, right) => left.cost - right.cost)[commitQuorum - 1] ?? null;
}

type DiskMetric = Exclude<keyof Disk, 'fileSystem' | 'device'>;

/** What the disks of a quorum reach. Each metric is chosen by itself, so they may be those of different disks. */
export function quorumDisk(hardware: Hardware, metric: DiskMetric): number | undefined {
  const sign = metric.endsWith('Micros') ? 1 : -1;
  return lastOfQuorum(hardware, ({ disk }) => (disk === null ? undefined : sign * disk[metric]))?.disk?.[metric];
}
