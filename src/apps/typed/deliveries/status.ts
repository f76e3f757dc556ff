/** The status and the alarms with which the leader of a receiving shard reports on its deliveries. */
import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatCount, formatCounted, formatSpan } from '../../../base/format.ts';
import type { ServiceStatus } from '../../../net/status/services.ts';

/** What the leader knows about the delivery from one source. */
export interface SourceState {
  /** The name of the source. While the sending machine has not been found, it names the machine instead of a shard. */
  readonly source: string;
  /** How many records the source had beyond the last one that was dealt with, when it was last read. */
  waiting: number;
  /** The time of the oldest such record, or else of the first of the current failures. Null if all is delivered. */
  behindSinceMillis: number | null;
  stuckAt: number | null;
  /** How many attempts in a row have failed, and the error of the last one. */
  failures: number;
  cause: unknown;
}

export const newSourceState = (source: string): SourceState => ({
  source,
  waiting: 0,
  behindSinceMillis: null,
  stuckAt: null,
  failures: 0,
  cause: null,
});

const LATE_MILLIS = 30_000;

const STUCK_DELIVERY: AlarmKind = {
  code: 'stuck-delivery',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the later events of that source wait; nothing is skipped',
  remedy:
    'deploy code that accepts the event, correct `receives`, or give up what is in the way with `deliveries skip`',
};

const LATE_DELIVERY: AlarmKind = {
  code: 'late-delivery',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the receiver acts late, and the sender must keep its events until then',
  remedy: 'fix what the error names; if there is no error, the sender emits more than the receiver can run',
};

const lateMillisOf = ({ behindSinceMillis }: SourceState, nowMillis: number): number =>
  Math.max(0, nowMillis - (behindSinceMillis ?? nowMillis));
const others = ({ length }: readonly unknown[]): string =>
  length > 1 ? `, and ${formatCounted(length - 1, 'other source')} too` : '';

export function updateDeliveryAlarms(alarms: Alarms, sources: readonly SourceState[], nowMillis: number): void {
  const stuck = sources.filter(({ stuckAt }) => stuckAt !== null);
  const [first] = stuck;
  const stuckText = first && `the delivery from ${first.source} is stuck at event ${first.stuckAt}${others(stuck)}`;
  alarms.update(STUCK_DELIVERY, stuckText ?? null, { cause: first?.cause });
  const late = sources
    .filter((source) => source.stuckAt === null && lateMillisOf(source, nowMillis) >= LATE_MILLIS)
    .sort((one, other) => lateMillisOf(other, nowMillis) - lateMillisOf(one, nowMillis));
  const [latest] = late;
  const lateText =
    latest &&
    `the delivery from ${latest.source} is late by ${formatSpan(lateMillisOf(latest, nowMillis))}${others(late)}`;
  alarms.update(LATE_DELIVERY, lateText ?? null, { cause: latest?.cause });
}

export function deliveriesStatus(sources: readonly SourceState[], nowMillis: number): ServiceStatus {
  const stats = {
    sources: sources.length,
    waiting: sources.reduce((sum, { waiting }) => sum + waiting, 0),
    stuck: sources.filter(({ stuckAt }) => stuckAt !== null).length,
    lateMillis: Math.max(0, ...sources.map((source) => lateMillisOf(source, nowMillis))),
  };
  const parts = [`deliveries from ${formatCounted(stats.sources, 'source')}`, `${formatCount(stats.waiting)} waiting`];
  if (stats.stuck > 0) parts.push(`${formatCount(stats.stuck)} STUCK, see \`deliveries list\``);
  return { stats, lines: [parts.join('; ')] };
}
