/**
 * What a leader knows about one follower (a scribe or a learner), and what it may send next. There are four modes:
 * `probe` searches for the last common entry, one message at a time. `replicate` streams entries within a bounded
 * window. `fetch` waits while the follower reads, from a scribe, entries that the leader no longer has in memory (R16).
 * `relay` sends no entries: each heartbeat names a scribe from which this learner reads the log.
 */
import type { WorkerOptions } from '../effects.ts';
import type { Index } from '../types.ts';

export class Progress {
  #mode: 'probe' | 'replicate' | 'fetch' | 'relay' = 'probe';
  /** Up to this index, the follower's log is known to equal the leader's. Never decreases within a term (R13). */
  match: Index = 0;
  next: Index;
  /** Highest ReadIndex round that the follower has answered in this term (R19). */
  round = 0;
  /** Number of the newest heartbeat that the scribe answered with a promise to elect nobody else for a while (R22). */
  promisedRound = 0;
  /** When the follower last answered (R8). */
  answeredAt: number;
  sentAt = Number.NEGATIVE_INFINITY;
  sentCommit: Index = 0;
  /** True while the leader waits for this follower to answer, or to read missing log entries from a scribe. */
  waiting = false;
  fetchUpTo: Index = 0;
  /** How many times the follower was told to read from a scribe. The count selects a different scribe each time. */
  fetches = 0;
  /** When the follower last made progress or was told to read from a scribe. After a timeout, it is told again. */
  movedAt: number;
  /** Appends that the follower has not answered, oldest first: last log index and size in bytes. */
  #inFlight: { lastIndex: Index; bytes: number }[] = [];
  #inFlightBytes = 0;
  /** Bytes that the follower has acknowledged since it was last probed. */
  #answeredBytes = 0;

  constructor(next: Index, now: number) {
    this.next = next;
    this.answeredAt = now;
    this.movedAt = now;
  }

  get mode(): 'probe' | 'replicate' | 'fetch' | 'relay' {
    return this.#mode;
  }

  /**
   * The window begins small and grows by what is acknowledged, as in TCP's slow start. Otherwise, a leader
   * would fill it at once for a follower that is far behind, and its clients would wait meanwhile.
   */
  hasSpace({ maxInflightMessages, maxInflightBytes, firstInflightBytes }: WorkerOptions): boolean {
    const windowBytes = Math.min(maxInflightBytes, firstInflightBytes + this.#answeredBytes);
    return this.#inFlight.length < maxInflightMessages && this.#inFlightBytes < windowBytes;
  }

  sent(lastIndex: Index, bytes: number): void {
    this.#inFlight.push({ lastIndex, bytes });
    this.#inFlightBytes += bytes;
    this.next = lastIndex + 1;
  }

  acknowledged(index: Index, now: number): void {
    if (index > this.match) {
      this.match = index;
      this.movedAt = now;
    }
    if (this.mode === 'fetch' && this.match >= this.fetchUpTo) this.waiting = false;
    this.next = Math.max(this.next, this.match + 1);
    while (this.#inFlight.length > 0 && (this.#inFlight[0] as { lastIndex: Index }).lastIndex <= this.match) {
      const { bytes } = this.#inFlight.shift() as { bytes: number };
      this.#inFlightBytes -= bytes;
      this.#answeredBytes += bytes;
    }
  }

  /** Probe again from `next`, after a reconnect or because the logs differ. Never go back below `match`. */
  restart(next: Index): void {
    this.#mode = 'probe';
    this.waiting = false;
    this.next = Math.max(this.match + 1, next);
    this.#inFlight = [];
    this.#inFlightBytes = 0;
    this.#answeredBytes = 0;
  }

  stream(): void {
    this.#mode = 'replicate';
    this.waiting = false;
  }

  fetch(): void {
    this.#mode = 'fetch';
  }

  relay(): void {
    this.#mode = 'relay';
  }
}
