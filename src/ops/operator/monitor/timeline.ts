/** Joins what the servers of a cluster remember into one timeline. Several servers see the same event, and tell it once. */

import { formatSpan } from '../../../base/format.ts';
import type { EventKind, PastEvent } from '../../../net/status/event-history.ts';

/** What one server remembers. `by`: its id. */
export interface ServerHistory {
  readonly by: string;
  readonly events: readonly PastEvent[];
}

interface Told {
  readonly by: string;
  readonly event: PastEvent;
}

export interface LeaderChange {
  readonly to: string;
  readonly term: number;
  readonly ageMillis: number;
  /** The leader before; null if it is not remembered. */
  readonly from: string | null;
  /** `unknown` if the new leader does not run any more, so that nobody knows. */
  readonly how: 'elected' | 'handed over' | 'unknown';
  /** How long nobody led, from the loss of the old leader on; null if its loss was not seen. */
  readonly gapMillis: number | null;
}

export interface TimelineEvent {
  readonly kind: EventKind | 'outage';
  /** Of an outage: since its beginning. */
  readonly ageMillis: number;
  /** Only of an outage. */
  readonly lastedMillis?: number;
  /** A few words, for a chart. */
  readonly label: string;
  readonly text: string;
}

/** Reports of one event differ by less than this. So do the losses, or returns, of links that belong to one. */
const SAME_EVENT_MILLIS = 3000;
/** The loss of a leader explains an election that begins within this time. */
const LOSS_MILLIS = 60_000;
const MAX_EVENTS = 60;

/** All changes of the leader that any server remembers, the newest first. */
export function leaderChanges(histories: readonly ServerHistory[]): readonly LeaderChange[] {
  const byTerm = new Map<number, { readonly event: PastEvent; readonly told: readonly PastEvent[] }>();
  for (const { events: told } of histories)
    for (const event of told.filter(({ kind }) => kind === 'leader')) {
      const known = byTerm.get(event.term)?.event;
      // The leader itself knows best. Of the others, the first to hear of it does.
      const isBetter = known === undefined || (known.detail === '' && event.ageMillis > known.ageMillis);
      if (isBetter || event.detail !== '') byTerm.set(event.term, { event, told });
    }
  const leaders = [...byTerm.values()].toSorted((one, other) => one.event.term - other.event.term);
  return leaders
    .map(({ event: { who, term, ageMillis, detail }, told }, at): LeaderChange => {
      const from = leaders[at - 1]?.event.who ?? null;
      // Only the ages of one server can be compared to the millisecond.
      const gaps = told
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

/** Joins reports of snapshots, or of faults, that say the same at about the same time. */
function joinReports(told: readonly Told[]): readonly TimelineEvent[] {
  const groups: { readonly event: PastEvent; readonly by: string[] }[] = [];
  for (const { by, event } of told.toSorted((one, other) => other.event.ageMillis - one.event.ageMillis)) {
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

/** The newest first. */
export function timelineOf(
  histories: readonly ServerHistory[],
  outages: readonly TimelineEvent[] = [],
): readonly TimelineEvent[] {
  const all = histories.flatMap(({ by, events }) => events.map((event) => ({ by, event })));
  const of = (...kinds: readonly EventKind[]): readonly Told[] => all.filter(({ event }) => kinds.includes(event.kind));
  const changes = leaderChanges(histories);
  const isSettled = ({ event }: Told): boolean =>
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
        text: `${by} asked for votes in vain`,
      })),
    ...links.map(({ kind, ageMillis, server, others }) => {
      const what = kind === 'lost' ? 'lost' : 'up again';
      // Of a single link, nobody knows which end is at fault.
      const who = others.length === 1 ? `link ${server}–${others[0]}` : server;
      return { kind, ageMillis, label: `${who} ${what}`, text: `${server}: links to ${others.join(', ')} ${what}` };
    }),
    ...outages,
    ...joinReports(of('snapshot', 'fault')),
  ];
  return events.toSorted((one, other) => one.ageMillis - other.ageMillis).slice(0, MAX_EVENTS);
}

interface LinkEvent {
  readonly kind: 'lost' | 'linked';
  readonly ageMillis: number;
  /** The server that most of the links lead to. */
  readonly server: string;
  readonly others: readonly string[];
}

interface Told {
  readonly by: string;
  readonly event: PastEvent;
}

/**
 * Tells which server lost its links. Both ends of a link report its loss, and one server often loses several at once.
 * `told`: all reports of one kind.
 */
function joinLinkEvents(kind: LinkEvent['kind'], told: readonly Told[]): readonly LinkEvent[] {
  const groups: Told[][] = [];
  for (const one of told.toSorted((left, right) => right.event.ageMillis - left.event.ageMillis)) {
    const first = groups.at(-1)?.[0];
    const isSame = first !== undefined && first.event.ageMillis - one.event.ageMillis < SAME_EVENT_MILLIS;
    if (isSame) groups.at(-1)?.push(one);
    else groups.push([one]);
  }
  return groups.flatMap((group) => eventsIn(kind, group));
}

function eventsIn(kind: LinkEvent['kind'], group: readonly Told[]): readonly LinkEvent[] {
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
