/**
 * Builds the report tables about hardware: the hosts, the speed of disks and links, and the processor use of threads.
 * "Alone" means that a disk or link was measured by itself, while no benchmark load was running.
 */
import { formatBytes, formatMicros, formatShare, formatSpeed } from '../../base/format.ts';
import type { LinkStats } from '../../net/rpc/probes.ts';
import type { Table } from '../../ops/web/report-page.ts';
import { QUICK_PROBE } from '../../storage/journal-tools.ts';
import {
  driveName,
  type Hardware,
  lastOfQuorum,
  onePerDrive,
  quorumDisk,
  type ScribeHardware,
  sharersOf,
} from '../load/hardware.ts';
import type { Utilization } from '../load/utilization.ts';

const shown = (value: number | undefined, format: (value: number) => string): string =>
  value === undefined ? '' : format(value);

const bandwidthOf = (link: LinkStats | null | undefined): string =>
  (link?.isLowerBound ? '≥ ' : '') + shown(link?.bytesPerSecond, formatSpeed);

/** The column headings for the measurements of disks and links. */
export const ALONE = ['disk p50', 'disk p99', 'disk bandwidth', 'round trip', 'link bandwidth'];

/**
 * Returns a cell for each column of ALONE. Each cell shows the value of the scribe that completes a commit quorum,
 * because a commit waits for that scribe. With a commit quorum of two, it is the second fastest scribe.
 */
export const quorumCells = (hardware: Hardware): string[] => [
  shown(quorumDisk(hardware, 'p50Micros'), formatMicros),
  shown(quorumDisk(hardware, 'p99Micros'), formatMicros),
  shown(quorumDisk(hardware, 'bytesPerSecond'), formatSpeed),
  shown(lastOfQuorum(hardware, ({ link }) => link?.roundTripMicros)?.cost, formatMicros),
  bandwidthOf(lastOfQuorum(hardware, ({ link }) => (link === null ? undefined : -link.bytesPerSecond))?.link),
];

/** Returns a suffix for a title that lists the hosts, such as ` on vm1, vm2, vm3`. */
export const onHosts = ({ hosts }: Hardware): string => ` on ${hosts.map(({ name }) => name).join(', ')}`;

export function hostsTable({ hosts, scribes }: Hardware): Table {
  const rows = hosts.map(({ name, cpu, cores, memoryBytes, kernel }) => {
    const disks = scribes.flatMap(({ host, disk }) => (host === name && disk !== null ? disk : []));
    const listed = (field: 'fileSystem' | 'device'): string =>
      [...new Set(disks.map((disk) => disk[field]))].join(', ');
    return [name, `${cores} × ${cpu}`, formatBytes(memoryBytes), kernel, listed('fileSystem'), listed('device')];
  });
  return { title: 'Hosts', head: ['host', 'processor', 'memory', 'kernel', 'file system', 'drive'], rows };
}

/** Makes the table of each scribe's disk and link. `when` says if they were measured `before` or `after` the load. */
export function aloneTable(hardware: Hardware, when = 'before'): Table {
  const { scribes, commitQuorum, leader, load } = hardware;
  const all = load.link === null ? scribes : [...scribes, { ...load, id: 'load', disk: null }];
  const isShared = (it: ScribeHardware): boolean => sharersOf(hardware, it).length > 1;
  const cells = (it: ScribeHardware): string[] => quorumCells({ ...hardware, scribes: [it], commitQuorum: 1 });
  const shared = onePerDrive(hardware).filter(isShared);
  const rows = [
    ...shared.map((it) => [driveName(hardware, it), ...cells({ ...it, link: null })]),
    ...all.map((it) => [`${it.id} on ${it.host}`, ...cells(isShared(it) ? { ...it, disk: null } : it)]),
  ];
  const sharing = shared.length === 0 ? '' : ' A shared disk stores each write once for each of its scribes.';
  const measured = rows.filter(([, ...cells]) => cells.some(Boolean));
  const links =
    leader === null
      ? ''
      : ` Links: with the leader, ${leader.id} on ${leader.host}, all scribes at once; ≥ if its processor could not fill one.`;
  return {
    title: `Idle disks and links, ${when} the load`,
    note: `Disks: up to ${QUICK_PROBE[0]} samples of durable 4 KiB writes at queue depth 1, and 1 MiB writes for the bandwidth.${sharing}${links}`,
    head: ['disk or link', ...ALONE],
    rows: scribes.length === 1 ? measured : [...rows, [`a quorum of ${commitQuorum}`, ...quorumCells(hardware)]],
  };
}

/** A thread that ran for less than this share of the time is omitted, unless it is the busiest of its process. */
const NOTABLE = 0.03;

/** Makes the table of each thread's processor use. `load` names the load in the title. */
export function threadsTable(utilization: readonly Utilization[], load: string): Table {
  const threads = utilization.flatMap((use) =>
    use.threads.flatMap((thread, at) => (at > 0 && thread.running < NOTABLE ? [] : { ...use, ...thread })),
  );
  return {
    title: `Processors by thread: ${load}`,
    note: 'Shares of the time. A thread that always runs or waits for a processor can do no more.',
    head: ['process', 'thread', 'running', 'waiting', 'host', 'host busy'],
    rows: threads.map(({ host, processors, id, roles, name, running, waiting }) => [
      id === 'load' ? id : `${id} (${roles.join(', ')})`,
      name,
      formatShare(running),
      formatShare(waiting),
      host,
      formatShare(processors.busy),
    ]),
    bars: threads.map(({ running }) => running),
  };
}
