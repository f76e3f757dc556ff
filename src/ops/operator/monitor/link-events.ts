/** Tells which server lost its links. Both ends of a link report its loss, and one server often loses several at once. */
import type { PastEvent } from '../../../net/status/event-history.ts';

export interface LinkEvent {
  readonly kind: 'lost' | 'linked';
  readonly ageMillis: number;
  /** The server that most of the links lead to. */
  readonly server: string;
  readonly others: readonly string[];
}

/** Links that are lost, or back, within this time belong to one event. */
const SAME_EVENT_MILLIS = 3000;

interface Told {
  readonly by: string;
  readonly event: PastEvent;
}

/** `told`: all reports of one kind. */
export function joinLinkEvents(kind: LinkEvent['kind'], told: readonly Told[]): readonly LinkEvent[] {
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
    const [max] = [...neighbours].toSorted(([, one], [, other]) => other.size - one.size);
    if (max === undefined || max[1].size === 0) return events;
    const [server, others] = max;
    events.push({ kind, ageMillis, server, others: [...others].toSorted() });
    neighbours.delete(server);
    for (const left of neighbours.values()) left.delete(server);
  }
}
