/**
 * Describes the hardware under a benchmark: the hosts, each scribe's disk, and the network link to each scribe. These
 * are measured without a load, and serve as the baseline for the benchmark's results.
 */
import { statSync } from 'node:fs';
import type { LinkStats } from '../../net/rpc/probes.ts';
import { type HostStatus, hostStatus } from '../../net/status/process-status.ts';
import { deviceOf } from '../../storage/device.ts';
import { type DiskProbe, probeDisk, QUICK_PROBE } from '../../storage/journal-tools.ts';

export interface Disk {
  /** The rate of durable 4 KiB writes, one at a time. A program without group commit would get this rate. */
  readonly writesPerSecond: number;
  /** The median and the p99 latency of those writes. */
  readonly p50Micros: number;
  readonly p99Micros: number;
  /** The bandwidth of durable 1 MiB writes, several at a time. */
  readonly bytesPerSecond: number;
  readonly fileSystem: string;
  /** A description such as `nvme0n1 (Samsung SSD 990, write back, FUA)`. Null if the device is unknown. */
  readonly device: string | null;
}

type Host = Pick<HostStatus, 'name' | 'cpu' | 'cores' | 'memoryBytes' | 'kernel'>;

/** The hardware of one scribe. `disk` and `link` are null if they could not be measured. */
export interface ScribeHardware {
  readonly id: string;
  readonly host: string;
  readonly disk: Disk | null;
  /** The link from the leader to this scribe. */
  readonly link: LinkStats | null;
  /**
   * True if the scribe had neither prepared segments nor dropped any of its log, so that a load meets segment files that
   * were never written. Absent for a local log, and in the reports of earlier versions.
   */
  readonly hasFreshSegments?: boolean;
}

export interface Hardware {
  readonly hosts: readonly Host[];
  /** The voting scribes. A local log without a cluster is listed as a single scribe. */
  readonly scribes: readonly ScribeHardware[];
  readonly commitQuorum: number;
  readonly leader: { readonly id: string; readonly host: string } | null;
  /** The load generator's host, and its link to the leader. The link is null unless the leader is another process. */
  readonly load: { readonly host: string; readonly link: LinkStats | null };
}

export const hostOf = ({ name, cpu, cores, memoryBytes, kernel }: Host): Host => ({
  name,
  cpu,
  cores,
  memoryBytes,
  kernel,
});

/** Summarizes a disk probe. Returns null if no write mode works on that file system. */
export function diskIn({ rows, fileSystem }: DiskProbe, device: string | null = null): Disk | null {
  const working = rows.filter(({ failure }) => failure === null);
  const single = working.filter(({ inFlight, bytes }) => inFlight === 1 && bytes === working[0]?.bytes);
  const [best] = single.sort((left, right) => left.p50Micros - right.p50Micros);
  if (best === undefined) return null;
  // Take the bandwidth from the last two measurements, which have the largest writes. A throttled disk has used up any
  // burst allowance by then, so these two show the rate that the disk can sustain.
  const bytesPerSecond = Math.round(Math.max(...working.slice(-2).map((row) => row.writesPerSecond * row.bytes)));
  const { writesPerSecond, p50Micros, p99Micros } = best;
  return { writesPerSecond, p50Micros, p99Micros, bytesPerSecond, fileSystem, device };
}

/** Returns those of `scribes` that are known to store their logs on `device` of `host`. */
export const scribesOn = (scribes: readonly ScribeHardware[], host: string, device: string | null): ScribeHardware[] =>
  device === null ? [] : scribes.filter((it) => it.host === host && it.disk?.device === device);

/** Returns all scribes on the drive of `scribe`, including that scribe. */
export function sharersOf({ scribes }: Hardware, scribe: ScribeHardware): ScribeHardware[] {
  const all = scribesOn(scribes, scribe.host, scribe.disk?.device ?? null);
  return all.length === 0 ? [scribe] : all;
}

/** Returns the first scribe of each drive. */
export const onePerDrive = (hardware: Hardware): ScribeHardware[] =>
  hardware.scribes.filter((it) => sharersOf(hardware, it)[0] === it);

/** Names the drive of a scribe: `disk of a on vm1`, or `shared disk of a, b, c on vm1`. */
export function driveName(hardware: Hardware, scribe: ScribeHardware): string {
  const ids = sharersOf(hardware, scribe).map(({ id }) => id);
  return `${ids.length > 1 ? 'shared ' : ''}disk of ${ids.join(', ')} on ${scribe.host}`;
}

/** Warns if `directory` is on the root file system, because a cloud's fast drive must usually be mounted first. */
export const doubtsAboutPlace = (directory: string): string[] =>
  statSync(directory, { throwIfNoEntry: false })?.dev === statSync('/').dev
    ? [`${directory} is on the root file system. If you meant another drive, press Ctrl+C and mount it.`]
    : [];

/** The scribe id under which a local log appears in reports. */
export const LOCAL_LOG = 'log';

/** Measures this machine for a log in `directory`. If `directory` is null, no disk is measured. */
export async function localHardware(directory: string | null): Promise<Hardware> {
  const host = hostOf(hostStatus(undefined));
  const disk = directory === null ? null : diskIn(await probeDisk(directory, ...QUICK_PROBE), deviceOf(directory));
  const here = { host: host.name, link: null };
  return { hosts: [host], scribes: [{ ...here, id: LOCAL_LOG, disk }], commitQuorum: 1, leader: null, load: here };
}

/**
 * Returns the scribe that determines how long a commit takes: the slowest member of the fastest commit quorum. With a
 * quorum of two, that is the scribe with the second lowest `costOf`. Returns null if too few costs are known.
 */
export function lastOfQuorum(
  { scribes, commitQuorum }: Hardware,
  costOf: (scribe: ScribeHardware) => number | undefined,
): (ScribeHardware & { readonly cost: number }) | null {
  const known = scribes.map((it) => ({ ...it, cost: costOf(it) ?? Number.NaN })).filter((it) => !Number.isNaN(it.cost));
  return known.sort((left, right) => left.cost - right.cost)[commitQuorum - 1] ?? null;
}

/** Returns a notice if every commit needed a scribe with fresh segments, which are slower to write. */
export function freshSegmentsOf({ scribes, commitQuorum }: Hardware): string[] {
  const fresh = scribes.filter(({ hasFreshSegments }) => hasFreshSegments === true).length;
  if (fresh === 0 || scribes.length - fresh >= commitQuorum) return [];
  return [
    'The cluster was new, so the load began on fresh segment files, which can be slower than prepared or reused files. To avoid that, measure a running cluster that has been idle for two minutes.',
  ];
}

type DiskMetric = Exclude<keyof Disk, 'fileSystem' | 'device'>;

/**
 * Returns the value of `metric` that limits a commit. With a quorum of two, that is the second best value among the
 * scribes' disks. Disks are ranked separately for each metric. Returns undefined if too few disks were measured.
 */
export function quorumDisk(hardware: Hardware, metric: DiskMetric): number | undefined {
  const sign = metric.endsWith('Micros') ? 1 : -1;
  return lastOfQuorum(hardware, ({ disk }) => (disk === null ? undefined : sign * disk[metric]))?.disk?.[metric];
}
