/** Puts the hosts of a running cluster into a table, and says what their disks and links allow. */
import { formatCount, formatMicros } from '../../../base/format.ts';
import type { Table } from '../../../ops/web/report-page.ts';
import type { BenchReport } from '../report.ts';
import type { ClusterFigures } from './profile.ts';

const megabytes = (bytesPerSecond: number): string => {
  const figure = bytesPerSecond / 1e6;
  return `${figure < 10 ? figure.toFixed(2) : formatCount(figure)} MB/s`;
};

const UNKNOWN = '?';

/** The end of a title, such as ` on vm1, vm2, vm3`; empty without a running cluster. */
export const onHosts = (cluster: ClusterFigures | undefined): string =>
  cluster === undefined ? '' : ` on ${cluster.hosts.map(({ name }) => name).join(', ')}`;

export function hostsTable(cluster: ClusterFigures): Table {
  const { hosts, leader } = cluster;
  return {
    title: 'Hosts, right before the load',
    note: hostsLegend(cluster)
      .map(([name, meaning]) => `${name}: ${meaning}.`)
      .join(' '),
    head: ['host', 'servers', 'cores', 'disk', 'alone: p50', 'p99', 'at most', 'round trip'],
    rows: hosts.map(({ name, servers, cores, disk, roundTripMicros }) => [
      name,
      servers.map((id) => (id === leader ? `${id} (leads)` : id)).join(', '),
      String(cores ?? UNKNOWN),
      ...(disk === null
        ? [UNKNOWN, '', '', '']
        : [
            disk.device === null ? disk.fileSystem : `${disk.fileSystem} on ${disk.device}`,
            formatMicros(disk.latencyMicros.p50),
            formatMicros(disk.latencyMicros.p99),
            megabytes(disk.bytesPerSecond),
          ]),
      roundTripMicros === null ? UNKNOWN : roundTripMicros === 0 ? 'same host' : formatMicros(roundTripMicros),
    ]),
  };
}

/** Says how the figures of the hosts were measured. Each row is a name and its meaning. */
export function hostsLegend({ loadHost, loadRoundTripMicros, roundTripsBy }: ClusterFigures): string[][] {
  const away = `a round trip of ${formatMicros(loadRoundTripMicros)} from the leader, which is part of every call`;
  const how =
    roundTripsBy === 'handshakes'
      ? 'the shortest of several TCP handshakes'
      : 'as its kernel estimates it: too high if a scribe is busy';
  return [
    ['load', `made on ${loadHost}, ${loadRoundTripMicros === 0 ? 'beside the leader' : away}`],
    ['alone', 'each disk before the load: durable writes of 4 KiB, one at a time; at most: in large blocks'],
    ['round trip', `from the leader, ${how}`],
  ];
}

/** What the load could reach if the servers took no time. Null if a quorum of the disks or round trips is not known. */
export function allowedOf({ cluster, load }: BenchReport): string | null {
  const { networkMicros = null, latencyMicros = null, diskBytesPerSecond = null } = cluster?.allows ?? {};
  if (latencyMicros === null || latencyMicros === 0) return null;
  const byLatency = (load.outstanding * load.batch * 1e6) / latencyMicros;
  const byBytes = (diskBytesPerSecond ?? Number.POSITIVE_INFINITY) / load.valueBytes;
  const writes = `${formatCount(Math.min(byLatency, byBytes))} writes/s`;
  const bound = byBytes < byLatency ? `, by the ${megabytes(byBytes * load.valueBytes)} of the disks` : '';
  const network = networkMicros ? ` (${formatMicros(networkMicros)} of round trips)` : '';
  return `disks and links allow about ${formatMicros(latencyMicros)} a call${network} and ${writes}${bound}`;
}

/** Nothing here fills a link, which would harm whoever shares it. So the highest load only gives a lower bound. */
export function bandwidthOf(steps: readonly BenchReport[]): string | null {
  if (!steps.some(({ cluster }) => cluster !== undefined && cluster.hosts.length > 1)) return null;
  const carried = Math.max(...steps.map(({ result, load }) => result.throughput * load.valueBytes));
  return `not measured; the links to a quorum carried ${megabytes(carried)} of records each, so they allow at least that`;
}
