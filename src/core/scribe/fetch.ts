/**
 * Copies entries from another scribe, when this scribe is so far behind that the leader no longer has them in memory
 * (R16). The leader names a source scribe and a committed entry, `upTo`. The source sends entries only if its log
 * contains `upTo`, which proves that its log matches the leader's up to that entry. To limit memory use, each chunk
 * must be durable before the next is requested. After any failure the fetch stops, and the leader names another source.
 */

import { assert } from '../assert.ts';
import type { ScribeOptions, Send } from '../effects.ts';
import { type Fetch, type PeerKey, type ReadReply, scribeKey } from '../messages.ts';
import { type Batch, type EntryId, lastIndex, sameId } from '../types.ts';
import type { ScribeLog } from './log.ts';

/** Maximum bytes of old log entries to request at once. A larger reply would delay new entries from the leader. */
const CHUNK_BYTES = 128 * 1024;

interface Task {
  readonly source: PeerKey;
  readonly upTo: EntryId;
  /** The entry after which the next chunk begins. If it is not in the source's log, an earlier entry is tried. */
  prev: EntryId;
  /** Number of the request that awaits its reply. Null if the next request has not been sent yet. */
  request: number | null;
  /** The time at which to stop waiting for the source. The leader then names another source. */
  deadline: number;
}

export class ScribeFetch {
  readonly #log: ScribeLog;
  readonly #timeoutMillis: number;
  #task: Task | null = null;
  #nextRequest = 1;

  constructor(log: ScribeLog, options: ScribeOptions) {
    this.#log = log;
    this.#timeoutMillis = options.electionTimeoutMinMillis;
  }

  get wakeAt(): number {
    return this.#task?.deadline ?? Number.POSITIVE_INFINITY;
  }

  get isActive(): boolean {
    return this.#task !== null;
  }

  start({ source, upTo }: Fetch, now: number): void {
    const key = scribeKey(source);
    if (this.#task?.source === key && this.#task.upTo.index === upTo.index) return;
    const prev = this.#log.terms.hintFor(upTo);
    this.#task = { source: key, upTo, prev, request: null, deadline: now + this.#timeoutMillis };
  }

  stop(): void {
    this.#task = null;
  }

  /** Call this when a link to `peer` opens. If `peer` is the source, the request on its old link is sent again. */
  linkUp(peer: PeerKey): void {
    if (this.#task?.source === peer) this.#task.request = null;
  }

  /** Call this when part of a large reply has arrived. The source is then alive, so the deadline is extended. */
  moving(from: PeerKey, now: number): void {
    if (this.#task?.source === from) this.#task.deadline = now + this.#timeoutMillis;
  }

  /** Handles a reply. Returns the batches to store and the entry before them, or null if no batch is usable. */
  receive(from: PeerKey, reply: ReadReply, now: number): { prev: EntryId; batches: readonly Batch[] } | null {
    const task = this.#task;
    if (task === null || task.source !== from || task.request !== reply.request) return null;
    task.request = null;
    task.deadline = now + this.#timeoutMillis;
    if (reply.outcome === 'conflict') return this.#stepBack(task, reply.hint);
    const batches = reply.batches.filter((batch) => lastIndex(batch) <= task.upTo.index);
    const first = batches[0];
    if (reply.outcome !== 'entries' || first === undefined || first.firstIndex !== task.prev.index + 1) {
      this.#task = null;
      return null;
    }
    const last = batches[batches.length - 1] as Batch;
    const { prev } = task;
    assert(lastIndex(last) <= task.upTo.index, 'a fetch stops at the entry that the leader named');
    task.prev = { index: lastIndex(last), term: last.term };
    return { prev, batches };
  }

  /**
   * Returns the next request, if one is due. Ends the fetch if it is complete or has timed out.
   *
   * @param drained true if no journal write is in progress, which means that the previous chunk is durable.
   */
  poll(now: number, drained: boolean): readonly Send[] {
    const task = this.#task;
    if (task === null) return [];
    if (now >= task.deadline || sameId(task.prev, task.upTo)) {
      this.#task = null;
      return [];
    }
    if (task.request !== null || !drained) return [];
    task.request = this.#nextRequest++;
    const { source, prev, upTo, request } = task;
    return [{ to: source, message: { kind: 'read', request, prev, asOf: upTo, maxBytes: CHUNK_BYTES } }];
  }

  /** Moves `prev` back, because the source's log does not contain it. `hint` is the source's suggestion. */
  #stepBack(task: Task, hint: EntryId): null {
    const prev = this.#log.terms.hintFor(hint);
    if (prev.index < task.prev.index) task.prev = prev;
    else this.#task = null; // the reply is faulty: it names no earlier entry to retry from
    return null;
  }
}
