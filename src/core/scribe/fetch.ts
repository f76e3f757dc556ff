/**
 * Copies entries from another scribe, when this scribe is so far behind that the leader no longer has them in memory
 * (R16). The leader names a source scribe and a committed entry, `upTo`. The source sends entries only if its log
 * contains `upTo`, which shows that its log matches the leader's up to that entry. After any failure the fetch stops,
 * and the leader names another source.
 *
 * The copy must be faster than the writers, so the source's disk, the link and this disk all work at the same time:
 * - One request, called a step, asks for up to 16 MiB. The source streams a step in several replies (donor.ts).
 * - Each reply goes to the journal at once, and the journal syncs whatever has arrived in one group commit.
 * - The next step is requested while the previous step is still being written. At most two steps are not durable yet,
 *   which bounds the memory.
 *
 * On a slow link, a large step would hold up the link's pings, and the leader would see no progress for too long. So
 * steps start small, and grow only while they arrive quickly.
 */

import { assert } from '../assert.ts';
import type { ScribeOptions, Send } from '../effects.ts';
import { FETCH_STEP_BYTES } from '../limits.ts';
import { type Fetch, type PeerKey, type ReadReply, scribeKey } from '../messages.ts';
import { type Batch, type EntryId, type Index, lastIndex, sameId } from '../types.ts';
import type { ScribeLog } from './log.ts';

/** A step is quick if it arrives within this time, and within an election timeout. It is slow at twice that time. */
const QUICK_MILLIS = 500;

/** One request to the source. */
interface Step {
  readonly request: number;
  readonly sentAt: number;
  /** The bytes of the batches that have arrived so far. */
  bytes: number;
}

interface Task {
  readonly source: PeerKey;
  readonly upTo: EntryId;
  /** The entry after which the next reply begins. If it is not in the source's log, an earlier entry is tried. */
  prev: EntryId;
  /** The step that awaits replies. Null if the next step has not been requested yet. */
  step: Step | null;
  /** The index after which the latest step began; infinite before the first step. */
  stepStart: Index;
  /** True if batches have arrived since the leader last named a source. */
  isMoving: boolean;
  /** The time at which to stop waiting for the source. The leader then names another source. */
  deadline: number;
}

export class ScribeFetch {
  readonly #log: ScribeLog;
  readonly #timeoutMillis: number;
  #stepBytes: number = FETCH_STEP_BYTES.min;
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

  /**
   * Starts a fetch, unless the current fetch is making progress. The leader cannot always see that progress, because a
   * joining scribe holds back its acknowledgements. A change of the source would waste the replies that are under way.
   */
  start({ source, upTo }: Fetch, now: number): void {
    const key = scribeKey(source);
    const task = this.#task;
    if (task !== null && (task.isMoving || (task.source === key && task.upTo.index === upTo.index))) {
      task.isMoving = false;
      return;
    }
    if (task?.step != null) this.#resize(1 / 2);
    this.#task = {
      source: key,
      upTo,
      prev: this.#log.terms.hintFor(upTo),
      step: null,
      stepStart: Number.POSITIVE_INFINITY,
      isMoving: false,
      deadline: now + this.#timeoutMillis,
    };
  }

  stop(): void {
    this.#task = null;
  }

  /** Call this when a snapshot has replaced the start of the log. Stops a fetch that no longer continues the log. */
  stopIfOvertaken(): void {
    if (this.#task !== null && !this.#log.terms.holds(this.#task.prev)) this.stop();
  }

  /** Call this when a link to `peer` opens. If `peer` is the source, the request on its old link is sent again. */
  linkUp(peer: PeerKey): void {
    if (this.#task?.source === peer) this.#task.step = null;
  }

  /** Call this when part of a large reply has arrived. The source is then alive, so the deadline is extended. */
  moving(from: PeerKey, now: number): void {
    if (this.#task?.source === from) this.#task.deadline = now + this.#timeoutMillis;
  }

  /** Handles a reply. Returns the batches to store and the entry before them, or null if no batch is usable. */
  receive(from: PeerKey, reply: ReadReply, now: number): { prev: EntryId; batches: readonly Batch[] } | null {
    const task = this.#task;
    const step = task?.step;
    if (task?.source !== from || step?.request !== reply.request) return null;
    task.step = null;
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
    task.isMoving = true;
    for (const { bytes } of batches) step.bytes += bytes.length;
    // A faulty source might announce further replies forever. So a step also ends when it has the requested size.
    if (sameId(reply.hint, task.prev) && step.bytes < this.#stepBytes) task.step = step;
    else this.#adaptTo(step, now);
    return { prev, batches };
  }

  /**
   * Returns the next request, if one is due. Ends the fetch if it is complete or has timed out.
   *
   * @param mayAsk false if the fetch must pause, so that the journal can finish its writes.
   */
  poll(now: number, mayAsk: boolean): readonly Send[] {
    const task = this.#task;
    if (task === null) return [];
    if (now >= task.deadline || sameId(task.prev, task.upTo)) {
      this.#task = null;
      return [];
    }
    const hasRoom = this.#log.drained || this.#log.durableTail.index >= task.stepStart;
    if (task.step !== null || !hasRoom || !mayAsk) return [];
    const request = this.#nextRequest++;
    const { source, prev, upTo } = task;
    task.step = { request, sentAt: now, bytes: 0 };
    task.stepStart = prev.index;
    return [{ to: source, message: { kind: 'read', request, prev, asOf: upTo, maxBytes: this.#stepBytes } }];
  }

  /** Chooses the size of the next step. A step that was far from full says nothing about larger steps. */
  #adaptTo({ sentAt, bytes }: Step, now: number): void {
    const quickMillis = Math.min(QUICK_MILLIS, this.#timeoutMillis);
    if (now - sentAt > 2 * quickMillis) this.#resize(1 / 2);
    else if (now - sentAt < quickMillis && bytes >= this.#stepBytes / 2) this.#resize(2);
  }

  #resize(factor: number): void {
    this.#stepBytes = Math.min(FETCH_STEP_BYTES.max, Math.max(FETCH_STEP_BYTES.min, factor * this.#stepBytes));
  }

  /** Moves `prev` back, because the source's log does not contain it. `hint` is the source's suggestion. */
  #stepBack(task: Task, hint: EntryId): null {
    const prev = this.#log.terms.hintFor(hint);
    if (prev.index < task.prev.index) task.prev = prev;
    else this.#task = null; // the reply is faulty: it names no earlier entry to retry from
    return null;
  }
}
