/**
 * Formats the overview of a cluster (overview.ts) as tiles and tables of text. The dashboard and the command `top` both
 * display the result, so they use the same words.
 */

import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { formatBytes, formatCount, formatMicros, formatSpan } from '../../../base/format.ts';
import type { Health, StatusTable, StatusTile } from '../../../net/status/services.ts';
import { describe } from '../health/kinds.ts';
import type { Charts } from './charts.ts';
import type { Overview } from './overview.ts';
import { SHARD_COLUMNS } from './shards-text.ts';
import { describeChange, type TimelineEvent } from './timeline.ts';
import { zoneColumn } from './zones-text.ts';

interface OverviewTile extends StatusTile {
  /** How long ago the event on this tile happened; null if the tile does not show an event. */
  readonly ageMillis: number | null;
}

/** All that the dashboard shows. */
export interface OverviewText {
  readonly clusterId: string;
  readonly health: Health;
  /** Each alarm in a few words. */
  readonly alarms: readonly string[];
  /** The entries of the manual that explain the alarms, the most severe first. */
  readonly docs: readonly string[];
  readonly tiles: readonly OverviewTile[];
  /** The scribes, the workers, and then the tables of services. */
  readonly tables: readonly StatusTable[];
  /** The shards of named machines; absent if the cluster has only shard 0. */
  readonly shards?: StatusTable;
  readonly charts: Charts;
  readonly events: readonly (TimelineEvent & { readonly ago: string })[];
}

const NONE = '–';
const orNone = <T>(value: T | null, format: (value: T) => string): string => (value === null ? NONE : format(value));

function leaderTile({ leader, knownMillis, shards }: Overview): OverviewTile {
  const label = shards.length === 0 ? 'Leader' : 'Leader of shard 0';
  if (leader === null) return { label, value: 'none', note: 'no worker leads', health: 'bad', ageMillis: null };
  const { change } = leader;
  const note = change === null ? `for at least ${formatSpan(knownMillis)}` : `for ${formatSpan(change.ageMillis)}`;
  return { label, value: leader.id, note, health: 'good', ageMillis: change?.ageMillis ?? null };
}

function failoverTile({ lastFailover, knownMillis, shards }: Overview): OverviewTile {
  const label = shards.length === 0 ? 'Last failover' : 'Last failover of shard 0';
  if (lastFailover === null)
    return { label, value: 'none', note: `in the last ${formatSpan(knownMillis)}`, health: 'good', ageMillis: null };
  const { ageMillis } = lastFailover;
  return {
    label,
    value: `${formatSpan(ageMillis)} ago`,
    note: describeChange(lastFailover),
    health: 'good',
    ageMillis,
  };
}

/** Returns a tile for the latest outage, or no tile if the servers remember no outage. */
function outageTiles({ events }: Overview): readonly OverviewTile[] {
  const outage = events.find(({ kind }) => kind === 'outage');
  if (outage === undefined) return [];
  const { ageMillis, label } = outage;
  return [{ label: 'Last outage', value: `${formatSpan(ageMillis)} ago`, note: label, health: 'good', ageMillis }];
}

function scribesTile({ scribes }: Overview): OverviewTile {
  const label = 'Scribes';
  const wrong = scribes.filter(({ state }) => state !== 'ok');
  if (wrong.length === 0)
    return { label, value: `all ${scribes.length} well`, note: 'none is slow', health: 'good', ageMillis: null };
  const health = wrong.some((one) => one.health === 'bad') ? 'bad' : 'warning';
  const value = wrong.map(({ id, state }) => `${id}: ${state}`).join(', ');
  const note = `${scribes.length - wrong.length} of ${scribes.length} are well`;
  return { label, value, note, health, ageMillis: null };
}

/** Returns a tile that sums up the shards of named machines, or no tile if there are none. */
function shardsTiles({ shards }: Overview): readonly OverviewTile[] {
  if (shards.length === 0) return [];
  const wrong = shards.filter(({ health }) => health !== 'good');
  const leaders = shards.flatMap(({ leader }) => leader ?? []).toSorted();
  const counts = [...new Set(leaders)].map((id) => `${id} leads ${leaders.filter((one) => one === id).length}`);
  return [
    {
      label: 'Shards',
      value:
        wrong.length === 0 ? `all ${shards.length} well` : `${shards.length - wrong.length} of ${shards.length} well`,
      note: counts.join(', ') || 'no worker leads',
      health: wrong.find(({ health }) => health === 'bad')?.health ?? wrong[0]?.health ?? 'good',
      ageMillis: null,
    },
  ];
}

const shardsTable = ({ shards }: Overview): StatusTable => ({
  title: 'Shards',
  head: [...SHARD_COLUMNS, 'writes/s'],
  rows: shards.map(({ health, why, cells, writesPerSecond }) => ({
    health,
    why,
    cells: [
      ...cells.map((cell) => (typeof cell === 'number' ? formatCount(cell) : cell)),
      orNone(writesPerSecond, formatCount),
    ],
  })),
});

function writesTiles({ writes, batchesInFlight, maxBatchesInFlight, sessions }: Overview): readonly OverviewTile[] {
  const plain = { health: 'good', ageMillis: null } as const;
  return [
    {
      ...plain,
      label: 'Writes',
      value: writes === null ? NONE : `${formatCount(writes.perSecond)}/s`,
      note:
        writes === null || writes.p50Micros === 0
          ? 'none in the last seconds'
          : `durable on a quorum in ${formatMicros(writes.p50Micros)}, 99 % in ${formatMicros(writes.p99Micros)}`,
    },
    {
      ...plain,
      label: 'Window',
      value: `${batchesInFlight} of ${maxBatchesInFlight}`,
      note: `batches in flight; sessions of clients: ${formatCount(sessions)}`,
    },
  ];
}

/**
 * Summarizes an alarm in a few words. The summary of an alarm about a server omits the details, because the server's
 * row in the table shows them.
 */
function summaryOf(alarm: Alarm): string {
  const { subject, server, state, code, shard } = alarm;
  if (shard !== undefined) return `shard ${shard}: ${code}`;
  if (server !== undefined) return `${server}: ${state ?? code}`;
  return subject === CLUSTER ? describe(alarm) : `${subject}: ${describe(alarm)}`;
}

export function describeOverview(overview: Overview): OverviewText {
  const { clusterId, health, alarms, scribes, workers, services, charts, events } = overview;
  const withZone = zoneColumn([...scribes, ...workers].map(({ zone }) => zone));
  return {
    clusterId,
    health,
    alarms: [...new Set(alarms.map(summaryOf))],
    docs: [...new Set(alarms.flatMap(({ docs }) => docs ?? []))],
    tiles: [
      leaderTile(overview),
      failoverTile(overview),
      ...outageTiles(overview),
      scribesTile(overview),
      ...shardsTiles(overview),
      ...writesTiles(overview),
      ...services.tiles.map((tile) => ({ ...tile, ageMillis: null })),
    ],
    tables: [
      {
        title: 'Scribes',
        head: withZone(
          [
            'scribe',
            'state',
            'tail',
            'behind',
            'confirms in',
            'disk p50',
            'disk p99',
            'log',
            'free',
            'snapshot',
            'address',
          ],
          'zone',
        ),
        rows: scribes.map((row) => ({
          health: row.health,
          why: row.why,
          cells: withZone(
            [
              row.id,
              row.state,
              orNone(row.tailIndex, formatCount),
              orNone(row.behindEntries, formatCount),
              orNone(row.delayMicros, formatMicros),
              orNone(row.p50Micros, formatMicros),
              orNone(row.p99Micros, formatMicros),
              orNone(row.logBytes, formatBytes),
              orNone(row.freeBytes, formatBytes),
              orNone(row.snapshotIndex, formatCount),
              row.address,
            ],
            row.zone,
          ),
        })),
      },
      {
        title: 'Workers',
        head: withZone(['worker', 'role', 'state', 'applied', 'behind', 'memory'], 'zone'),
        rows: workers.map((row) => ({
          health: row.health,
          why: row.why,
          cells: withZone(
            [
              row.id,
              row.role,
              row.state,
              orNone(row.appliedIndex, formatCount),
              orNone(row.behindEntries, formatCount),
              row.memory || NONE,
            ],
            row.zone,
          ),
        })),
      },
      ...services.tables,
    ],
    ...(overview.shards.length > 0 && { shards: shardsTable(overview) }),
    charts,
    events: events.map((event) => ({ ...event, ago: formatSpan(event.ageMillis) })),
  };
}
