/**
 * Merges the recent events that each server reports in its status into one timeline of the cluster, for the dashboard
 * and `top`. Several servers usually report the same event, and the timeline shows it once. Times are ages in
 * milliseconds, so the servers' clocks need not agree; a larger age means an earlier event.
 */

import { formatSpan } from '../../../base/format.ts';
import type { EventKind, PastEvent } from '../../../net/status/event-history.ts';

/** The recent events of one server. `by` is that server's id. */
export interface ServerHistory {
  readonly by: string;
  readonly events: readonly PastEvent[];
}

/** An event, and the id of the server that has reported it. */
interface EventReport {
  readonly by: string;
  readonly event: PastEvent;
}

/** The moment at which the worker `to` became the leader. */
export interface LeaderChange {
  readonly to: string;
  readonly term: number;
  readonly ageMillis: number;
  /** The previous leader; null if no server remembers it. */
  readonly from: string | null;
  /** Only the worker `to` records how it became the leader, so this is `unknown` if that worker no longer runs. */
  readonly how: 'elected' | 'handed over' | 'unknown';
  /** The time from the loss of the old leader until the new one led; null if the loss was not observed. */
  readonly gapMillis: number | null;
}

export interface TimelineEvent {
  readonly kind: EventKind | 'outage';
  /** How long ago the event happened or, for an outage, began. */
  readonly ageMillis: number;
  /** The duration of an outage. Other events have none. */
  readonly lastedMillis?: number;
  /** A few words, for a chart. */
  readonly label: string;
  readonly text: string;
}

/** Reports that are less than this far apart are taken to describe the same event. */
const SAME_EVENT_MILLIS = 3000;
/** A lost link to the old leader counts as the cause of a leader change that follows within this time. */
const LOSS_MILLIS = 60_000;
const MAX_EVENTS = 60;

/** All changes of the leader that any server remembers, the newest first. */
export function leaderChanges(histories: readonly ServerHistory[]): readonly LeaderChange[] {
  const byTerm = new Map<number, { readonly event: PastEvent; readonly reports: readonly PastEvent[] }>();
  for (const { events: reports } of histories)
    for (const event of reports.filter(({ kind }) => kind === 'leader')) {
      const known = byTerm.get(event.term)?.event;
      // Prefer the new leader's own report, which is the only one with a `detail`. Otherwise take the earliest report.
      const isBetter = known === undefined || (known.detail === '' && event.ageMillis > known.ageMillis);
      if (isBetter || event.detail !== '') byTerm.set(event.term, { event, reports });
    }
  const leaders = [...byTerm.values()].toSorted((one, other) => one.event.term - other.event.term);
  return leaders
    .map(({ event: { who, term, ageMillis, detail }, reports }, at): LeaderChange => {
      const from = leaders[at - 1]?.event.who ?? null;
      // Measure the gap within one server's history, because ages from different servers are not exactly comparable.
      const gaps = reports
        .filter((lost) => lost.kind === 'lost' && lost.who === from)
        .map((lost) => lost.ageMillis - ageMillis)
        .filter((gap) => gap >= 0 && gap < LOSS_MILLIS);
      const how = detail === 'elected' || detail === 'handed over' ? detail : 'unknown';
      return { to: who, term, ageMillis, from, how, gapMillis: gaps.length === 0 ? null : Math.min(...gaps) };
    })
    .reverse();
}

export function describeChange({ to, from, how, gapMillis }: LeaderChange): string {
  if (from === null) return `${to} leads`;
  if (from === to) return `${to} leads again`;
  if (how === 'handed over') return `${to} leads: ${from} handed over`;
  const gap = gapMillis === null ? '' : `, ${formatSpan(gapMillis)} after ${from} was lost`;
  return `${to} leads instead of ${from}${gap}`;
}

/** Merges reports of snapshots or faults into one event if they have the same text and about the same time. */
function joinReports(reports: readonly EventReport[]): readonly TimelineEvent[] {
  const groups: { readonly event: PastEvent; readonly by: string[] }[] = [];
  for (const { by, event } of reports.toSorted((one, other) => other.event.ageMillis - one.event.ageMillis)) {
    const { kind, detail, ageMillis } = event;
    const isSame = (known: PastEvent): boolean =>
      known.kind === kind && known.detail === detail && known.ageMillis - ageMillis < SAME_EVENT_MILLIS;
    const same = groups.find((group) => isSame(group.event));
    if (same === undefined) groups.push({ event, by: [by] });
    else same.by.push(by);
  }
  return groups.map(({ event: { kind, ageMillis, detail }, by }) => {
    const servers = by.toSorted().join(', ');
    return {
      kind,
      ageMillis,
      label: kind === 'snapshot' ? kind : `${servers}: fault`,
      text: kind === 'snapshot' ? `snapshot ${detail} stored by ${servers}` : `${servers}: ${detail}`,
    };
  });
}

/** Returns the timeline of the cluster, newest event first. */
export function timelineOf(
  histories: readonly ServerHistory[],
  outages: readonly TimelineEvent[] = [],
): readonly TimelineEvent[] {
  const all = histories.flatMap(({ by, events }) => events.map((event) => ({ by, event })));
  const of = (...kinds: readonly EventKind[]): readonly EventReport[] =>
    all.filter(({ event }) => kinds.includes(event.kind));
  const changes = leaderChanges(histories);
  // Only failed elections are shown. An election is settled, and not shown, if some worker became the leader in the
  // same term or at about the same time.
  const isSettled = ({ event }: EventReport): boolean =>
    changes.some(({ term, ageMillis }) => {
      return term === event.term || Math.abs(event.ageMillis - ageMillis) < SAME_EVENT_MILLIS;
    });
  const links = [...joinLinkEvents('lost', of('lost')), ...joinLinkEvents('linked', of('linked'))];
  const events: readonly TimelineEvent[] = [
    ...changes.map(
      (change) =>
        ({
          kind: 'leader',
          ageMillis: change.ageMillis,
          label: `${change.to} leads`,
          text: describeChange(change),
        }) as const,
    ),
    ...of('election')
      .filter((election) => !isSettled(election))
      .map(({ by, event: { kind, ageMillis } }) => ({
        kind,
        ageMillis,
        label: `${by} not elected`,
        text: `${by} asked for votes but was not elected`,
      })),
    ...links.map(({ kind, ageMillis, server, others }) => {
      const what = kind === 'lost' ? 'lost' : 'up again';
      // If only one link is affected, either end may be at fault, so name the link instead of a server.
      const who = others.length === 1 ? `link ${server}–${others[0]}` : server;
      return { kind, ageMillis, label: `${who} ${what}`, text: `${server}: links to ${others.join(', ')} ${what}` };
    }),
    ...outages,
    ...joinReports(of('snapshot', 'fault')),
  ];
  return mergedTimelines([events]);
}

/** Merges lists of events into one timeline with the newest events, newest first. */
export const mergedTimelines = (lists: readonly (readonly TimelineEvent[])[]): readonly TimelineEvent[] =>
  lists
    .flat()
    .toSorted((one, other) => one.ageMillis - other.ageMillis)
    .slice(0, MAX_EVENTS);

/** The loss or the return of the links between `server` and `others`. */
interface LinkEvent {
  readonly kind: 'lost' | 'linked';
  readonly ageMillis: number;
  /** The server that the affected links have in common. */
  readonly server: string;
  readonly others: readonly string[];
}

/**
 * Turns reports of lost or restored links into one event per affected server. One failure causes many reports: a server
 * that fails loses all its links, and both ends of a link report the loss. `reports` must all be of the given `kind`.
 */
function joinLinkEvents(kind: LinkEvent['kind'], reports: readonly EventReport[]): readonly LinkEvent[] {
  const groups: EventReport[][] = [];
  for (const one of reports.toSorted((left, right) => right.event.ageMillis - left.event.ageMillis)) {
    const first = groups.at(-1)?.[0];
    const isSame = first !== undefined && first.event.ageMillis - one.event.ageMillis < SAME_EVENT_MILLIS;
    if (isSame) groups.at(-1)?.push(one);
    else groups.push([one]);
  }
  return groups.flatMap((group) => eventsIn(kind, group));
}

/**
 * Finds a small set of servers that explains a group of simultaneous link reports. It repeatedly picks the server with
 * the most affected links, emits an event for that server, and removes those links from the group.
 */
function eventsIn(kind: LinkEvent['kind'], group: readonly EventReport[]): readonly LinkEvent[] {
  const neighbours = new Map<string, Set<string>>();
  const join = (one: string, other: string): void => {
    neighbours.set(one, (neighbours.get(one) ?? new Set()).add(other));
  };
  for (const { by, event } of group) {
    join(event.who, by);
    join(by, event.who);
  }
  const events: LinkEvent[] = [];
  const ageMillis = group[0]?.event.ageMillis ?? 0;
  for (;;) {
    const [busiest] = [...neighbours].toSorted(([, one], [, other]) => other.size - one.size);
    if (busiest === undefined || busiest[1].size === 0) return events;
    const [server, others] = busiest;
    events.push({ kind, ageMillis, server, others: [...others].toSorted() });
    neighbours.delete(server);
    for (const left of neighbours.values()) left.delete(server);
  }
}
