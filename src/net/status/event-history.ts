/**
 * What a server remembers of the last minutes, within a fixed size: events, and how much it did. Times are told as ages,
 * since the clocks of two servers may differ.
 */
import type { Clock } from '../../base/clock.ts';
import type { Durations } from '../../base/durations.ts';
import type { Peer } from '../../core/effects.ts';
import type { PeerKey } from '../../core/messages.ts';
import { LOG_READER } from '../links/permission.ts';

/**
 * `leader`: `who` leads in `term`. `election`: this server asked for votes in `term`. `lost`, `linked`: the link to `who` broke,
 * or is there again. `snapshot`: this server has stored a new one. `fault`: something failed here, or works again.
 */
export type EventKind = 'leader' | 'election' | 'lost' | 'linked' | 'snapshot' | 'fault';

/** Something that a server remembers for the cluster's timeline. */
export interface PastEvent {
  /** What has happened. */
  readonly kind: EventKind;
  /** How long ago. An age needs no agreement between clocks. */
  readonly ageMillis: number;
  /** Id of another worker or scribe; empty for what concerns this server alone. */
  readonly who: string;
  /** For `leader` and `election`, else 0. */
  readonly term: number;
  /**
   * More about it, in words. For a `leader`: `elected` or `handed over`, if this server is the leader, else empty. For
   * `lost` and `linked`: `worker` or `scribe`.
   */
  readonly detail: string;
}

/** What a server did in equal intervals, the oldest first. */
export interface Activity {
  /** The length of each interval. */
  readonly intervalMillis: number;
  /** Time since the end of the newest interval. */
  readonly ageMillis: number;
  /** On a worker, log entries that it committed as leader. On a scribe, entries that it learned to be committed. */
  readonly amounts: readonly number[];
  /** On a worker, how long its batches took to commit. On a scribe, how long its disk took for a write. 0 without any. */
  readonly p50Micros: readonly number[];
  /** The 99th percentile of the latency in each interval. */
  readonly p99Micros: readonly number[];
  /** The longest of them. Under load, the few batches that waited through an outage are fewer than 1 %. */
  readonly maxMicros: readonly number[];
}

/** The recent past of a server. It is kept in memory, so a restart empties it. */
export interface HistoryStatus {
  /** How long this server has been running. It knows of no earlier event. */
  readonly runsMillis: number;
  /** The oldest first. At most 16 of each kind are kept. */
  readonly events: readonly PastEvent[];
  /** Its load and latency over time. */
  readonly activity: Activity;
}

const KEPT_EVENTS = 16;
const INTERVAL_MILLIS = 2000;
/** Four minutes. */
const KEPT_INTERVALS = 120;

type Noted = Omit<PastEvent, 'ageMillis'> & { readonly at: number };

export class History {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #startedAt: number;
  readonly #events = new Map<EventKind, Noted[]>();
  readonly #names = new Map<PeerKey, { readonly name: string; readonly role: Peer['role'] }>();
  readonly #lost = new Set<string>();
  #amounts: number[] = [];
  #p50: number[] = [];
  #p99: number[] = [];
  #max: number[] = [];
  #sampledAt: number;
  #leader = '';
  #cancel: () => void = () => {};

  constructor(clock: Pick<Clock, 'now' | 'setTimer'>) {
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#sampledAt = this.#startedAt;
  }

  note(
    kind: EventKind,
    { who = '', term = 0, detail = '' }: Partial<Pick<PastEvent, 'who' | 'term' | 'detail'>>,
  ): void {
    const events = this.#events.get(kind) ?? [];
    this.#events.set(kind, events);
    events.push({ kind, who, term, detail, at: this.#clock.now() });
    if (events.length > KEPT_EVENTS) events.shift();
  }

  /** Notes a leader once for each term. */
  led(workerId: string, term: number, detail = ''): void {
    const leader = `${workerId} ${term}`;
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.note('leader', { who: workerId, term, detail });
  }

  linkUp(key: PeerKey, peer: Peer): void {
    const name = peer.role === 'scribe' ? peer.scribeId : peer.identity.workerId;
    if (name === LOG_READER) return; // comes and goes
    this.#names.set(key, { name, role: peer.role });
    // The scribe and the worker of a node have the same name.
    if (this.#lost.delete(`${peer.role} ${name}`)) this.note('linked', { who: name, detail: peer.role });
  }

  linkDown(key: PeerKey): void {
    const { name, role = '' } = this.#names.get(key) ?? {};
    this.#names.delete(key);
    if (name === undefined) return;
    if (this.#lost.size >= KEPT_EVENTS) this.#lost.clear();
    this.#lost.add(`${role} ${name}`);
    this.note('lost', { who: name, detail: role });
  }

  /** From now on, keeps how much `total` grows in each interval, and the percentiles of the new `durations`. */
  sample(total: () => number, durations: Durations, intervalEnds: () => void = () => {}): void {
    let before = total();
    let known = durations.copy();
    const keep = (list: number[], value: number): number[] => [...list, value].slice(-KEPT_INTERVALS);
    const poll = (): void => {
      this.#cancel = this.#clock.setTimer(INTERVAL_MILLIS, poll);
      const now = total();
      const recent = durations.since(known);
      this.#amounts = keep(this.#amounts, Math.max(0, now - before));
      this.#p50 = keep(this.#p50, recent.percentile(50));
      this.#p99 = keep(this.#p99, recent.percentile(99));
      this.#max = keep(this.#max, recent.percentile(100));
      this.#sampledAt = this.#clock.now();
      before = now;
      known = durations.copy();
      intervalEnds();
    };
    this.#cancel = this.#clock.setTimer(INTERVAL_MILLIS, poll);
  }

  stop(): void {
    this.#cancel();
  }

  status(): HistoryStatus {
    const now = this.#clock.now();
    const age = (at: number): number => Math.round(now - at);
    return {
      runsMillis: age(this.#startedAt),
      events: [...this.#events.values()]
        .flat()
        .sort((one, other) => one.at - other.at)
        .map(({ at, ...event }) => ({ ...event, ageMillis: age(at) })),
      activity: {
        intervalMillis: INTERVAL_MILLIS,
        ageMillis: age(this.#sampledAt),
        amounts: this.#amounts,
        p50Micros: this.#p50,
        p99Micros: this.#p99,
        maxMicros: this.#max,
      },
    };
  }
}
