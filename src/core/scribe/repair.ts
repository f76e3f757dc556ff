/**
 * Repairs the parts of a scribe's log that the disk cannot read (R29), by requesting the lost batches from other
 * scribes. A part counts as damaged until its repair is durable. Meanwhile the scribe can still vote, because it knows
 * the indexes and terms of the damaged entries.
 *
 * One *attempt* asks one peer for one damaged range. To bound memory, only one attempt runs at a time. In one *round*
 * of attempts, every peer is asked for every damaged range.
 */

import { assert } from '../assert.ts';
import type { ScribeOptions, Send } from '../effects.ts';
import type { PeerKey, ReadReply } from '../messages.ts';
import { type Batch, type Index, lastIndex } from '../types.ts';
import type { ScribeLog } from './log.ts';

/** Maximum bytes of entries in one request. */
const CHUNK_BYTES = 128 * 1024;
/**
 * The number of the first `read` request that a repair sends. The scribe also sends `read` requests to catch up
 * (fetch.ts, R16), and numbers those from 1. Repairs start far higher, so that the replies cannot be confused.
 */
const FIRST_REQUEST = 2 ** 32;

/** The log indexes from `from` to `to`, both included. */
interface Range {
  readonly from: Index;
  readonly to: Index;
}

/** One attempt to get a damaged range from one peer. */
interface Task {
  readonly range: Range;
  readonly peer: PeerKey;
  /** Number of the request that awaits its reply, or null. */
  request: number | null;
  /** True once the peer has answered. The batches that it sent may still have to be written to disk. */
  answered: boolean;
  /** When this attempt counts as failed, unless the range has been repaired. */
  deadline: number;
  /**
   * True for the last attempt of a round. This attempt lasts until its deadline even if the peer answers that it has
   * nothing, so that there is a pause before the next round.
   */
  readonly isLast: boolean;
}

export class ScribeRepair {
  readonly #log: ScribeLog;
  readonly #timeoutMillis: number;
  /** Damaged parts of the log, in ascending order and without overlaps. All lie within the log. */
  #damaged: Range[] = [];
  #task: Task | null = null;
  /** Number of failed attempts. It determines which peer is asked next, and for which range. */
  #failures = 0;
  #nextRequest = FIRST_REQUEST;

  constructor(log: ScribeLog, options: ScribeOptions) {
    this.#log = log;
    this.#timeoutMillis = options.electionTimeoutMinMillis;
  }

  get wakeAt(): number {
    return this.#task?.deadline ?? Number.POSITIVE_INFINITY;
  }

  get damaged(): readonly Range[] {
    return this.#damaged;
  }

  /** The first damaged index from `from` to `to`, or null if there is none. */
  firstIn(from: Index, to: Index): Index | null {
    const range = this.#damaged.find((each) => each.to >= from);
    return range === undefined || range.from > to ? null : Math.max(range.from, from);
  }

  /** Records a damaged part of the log. Entries that are no longer in the log are ignored. */
  damage(from: Index, to: Index): void {
    const range = { from: Math.max(from, this.#log.terms.base.index + 1), to: Math.min(to, this.#log.tail.index) };
    if (range.from > range.to) return;
    this.#remove(range.from, range.to);
    this.#damaged.push(range);
    this.#damaged.sort((left, right) => left.from - right.from);
  }

  /** Notes that the entries from `from` to `to` are no longer damaged. */
  repaired(from: Index, to: Index): void {
    this.#remove(from, to);
    if (this.#task !== null && !this.#damaged.includes(this.#task.range)) this.#task = null;
  }

  /** Forgets the damage of entries that are no longer in the log, at its start or at its end. */
  forgetDropped(): void {
    this.repaired(0, this.#log.terms.base.index);
    this.repaired(this.#log.tail.index + 1, Number.POSITIVE_INFINITY);
  }

  /** Called when `peer` has reconnected. A request that was sent to it on the old link is lost, and is sent again. */
  linkUp(peer: PeerKey): void {
    if (this.#task?.peer === peer) this.#task.request = null;
  }

  /** Called when part of a large reply has arrived. The peer is thus alive, so the attempt's deadline is extended. */
  moving(from: PeerKey, now: number): void {
    if (this.#task?.peer === from && !this.#task.answered) this.#task.deadline = now + this.#timeoutMillis;
  }

  /** Returns the batches of a peer's reply that can replace damaged ones: those with the same index and term. */
  receive(from: PeerKey, reply: ReadReply, now: number): readonly Batch[] {
    const task = this.#task;
    if (task === null || task.peer !== from || task.request !== reply.request) return [];
    const batches = reply.batches[0]?.firstIndex === task.range.from ? reply.batches : [];
    const found = batches.filter(
      (batch) => lastIndex(batch) <= task.range.to && this.#log.terms.termAt(batch.firstIndex) === batch.term,
    );
    task.request = null;
    task.answered = true;
    task.deadline = found.length === 0 && !task.isLast ? now : now + this.#timeoutMillis;
    return found;
  }

  /** Returns those of the leader's `batches` that can replace a damaged batch in this scribe's log. */
  offered(batches: readonly Batch[]): readonly Batch[] {
    if (this.#damaged.length === 0) return [];
    return batches.filter(
      (batch) =>
        this.firstIn(batch.firstIndex, lastIndex(batch)) !== null &&
        this.#log.terms.termAt(batch.firstIndex) === batch.term,
    );
  }

  /** Ends an attempt that has timed out, and returns the next request, if one is due. */
  poll(now: number, peers: readonly PeerKey[]): readonly Send[] {
    if (this.#task !== null && now >= this.#task.deadline) {
      this.#task = null;
      this.#failures++;
    }
    if (this.#task === null && this.#damaged.length > 0 && peers.length > 0) {
      // Take the damaged parts in turn: a part that no peer can supply must not block the others.
      const range = this.#damaged[Math.floor(this.#failures / peers.length) % this.#damaged.length] as Range;
      const peer = peers[this.#failures % peers.length] as PeerKey;
      const isLast = (this.#failures + 1) % (peers.length * this.#damaged.length) === 0;
      this.#task = { range, peer, request: null, answered: false, deadline: now + this.#timeoutMillis, isLast };
    }
    const task = this.#task;
    if (task === null || task.answered || task.request !== null) return [];
    task.request = this.#nextRequest++;
    const { terms } = this.#log;
    assert(task.range.from > terms.base.index, 'dropped entries are not repaired');
    assert(task.range.to <= terms.tail.index, 'truncated entries are not repaired');
    const prev = terms.idAt(Math.max(task.range.from - 1, terms.base.index));
    const asOf = terms.idAt(task.range.to);
    return [{ to: task.peer, message: { kind: 'read', request: task.request, prev, asOf, maxBytes: CHUNK_BYTES } }];
  }

  #remove(from: Index, to: Index): void {
    this.#damaged = this.#damaged.flatMap((range) => {
      if (range.to < from || range.from > to) return [range];
      const left = { from: range.from, to: from - 1 };
      const right = { from: to + 1, to: range.to };
      return [left, right].filter((rest) => rest.from <= rest.to);
    });
  }
}
