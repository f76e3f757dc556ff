/**
 * A server's recent history for its status: events such as elections and lost links, and samples of its load and
 * latency. The history is kept in memory and has a fixed maximum size. Times are reported as ages, because the clocks
 * of two servers may differ.
 */
import type { Clock } from '../../base/clock.ts';
import type { Durations } from '../../base/durations.ts';
import { schedule } from '../../base/scheduler.ts';
import type { Peer } from '../../core/effects.ts';
import type { PeerKey } from '../../core/messages.ts';
import { LOG_READER } from '../links/permission.ts';

/**
 * The kinds of `PastEvent`:
 * - `leader`: the worker `who` became the leader of `term`.
 * - `election`: this server asked for votes in `term`.
 * - `lost`, `linked`: the link to the server `who` broke, or came back.
 * - `snapshot`: this server stored a new snapshot.
 * - `fault`: something on this server failed, or works again.
 */
export type EventKind = 'leader' | 'election' | 'lost' | 'linked' | 'snapshot' | 'fault';

/** Something that a server remembers for the cluster's timeline. */
export interface PastEvent {
  /** What has happened. */
  readonly kind: EventKind;
  /** How long ago the event happened. */
  readonly ageMillis: number;
  /** The id of the worker or scribe that the event is about; empty if the event concerns only the reporting server. */
  readonly who: string;
  /** The term of a `leader` or `election` event; 0 for other kinds. */
  readonly term: number;
  /**
   * Further information as text. For `leader`, it is `elected` or `handed over` if the reporting server is that leader,
   * and otherwise empty. For `lost` and `linked`, it is the other server's role: `worker` or `scribe`.
   */
  readonly detail: string;
}

/** A server's load and latency in intervals of equal length. Each array has one value per interval, oldest first. */
export interface Activity {
  /** The length of each interval. */
  readonly intervalMillis: number;
  /** Time since the end of the newest interval. */
  readonly ageMillis: number;
  /** On a worker, the number of entries that it committed as leader. On a scribe, the number that it saw committed. */
  readonly amounts: readonly number[];
  /**
   * The median latency. A worker measures the time to commit a batch, and a scribe the time of a disk write. The value
   * is 0 for an interval without measurements.
   */
  readonly p50Micros: readonly number[];
  /** The 99th percentile of the latency in each interval. */
  readonly p99Micros: readonly number[];
  /**
   * The maximum latency. It reveals outages that `p99Micros` hides: under load, the few batches that wait during an
   * outage are less than 1 % of all batches.
   */
  readonly maxMicros: readonly number[];
}

/** The recent past of a server. It is kept in memory, so a restart empties it. */
export interface HistoryStatus {
  /** How long this server has been running. It knows of no earlier event. */
  readonly runsMillis: number;
  /** The recent events, oldest first. At most 16 of each kind are kept. */
  readonly events: readonly PastEvent[];
  /** The server's load and latency over the last four minutes. */
  readonly activity: Activity;
}

const KEPT_EVENTS = 16;
const INTERVAL_MILLIS = 2000;
/** With intervals of 2 s, this covers four minutes. */
const KEPT_INTERVALS = 120;

type Noted = Omit<PastEvent, 'ageMillis'> & { readonly at: number };

export class History {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #startedAt: number;
  readonly #events = new Map<EventKind, Noted[]>();
  readonly #names = new Map<PeerKey, { readonly name: string; readonly role: Peer['role'] }>();
  /** The role and id of each server whose link was lost. A new link is recorded as `linked` only for these servers. */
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

  /** Records that `workerId` leads in `term`, unless that was the last leader recorded. */
  led(workerId: string, term: number, detail = ''): void {
    const leader = `${workerId} ${term}`;
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.note('leader', { who: workerId, term, detail });
  }

  linkUp(key: PeerKey, peer: Peer): void {
    const name = peer.role === 'scribe' ? peer.scribeId : peer.identity.workerId;
    if (name === LOG_READER) return; // A client that reads the log is not a server, so its links are not recorded.
    this.#names.set(key, { name, role: peer.role });
    // `#lost` stores the role with the name, because the scribe and the worker of a node have the same name.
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

  /**
   * Starts to record one sample per interval.
   * @param total - Returns a running count. A sample holds the increase of that count during the interval.
   * @param durations - The latencies. A sample holds percentiles of those that were added during the interval.
   * @param intervalEnds - Called after each sample.
   */
  sample(total: () => number, durations: Durations, intervalEnds: () => void = () => {}): void {
    let before = total();
    let known = durations.copy();
    const keep = (list: number[], value: number): number[] => [...list, value].slice(-KEPT_INTERVALS);
    const poll = (): void => {
      this.#cancel = schedule(this.#clock, INTERVAL_MILLIS, poll);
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
    this.#cancel = schedule(this.#clock, INTERVAL_MILLIS, poll);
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
