/**
 * Serves this scribe's durable log to workers and scribes that are catching up. A reader asks for the entries after a
 * given entry, `prev`, and gets them only if this log contains `prev` (R6).
 *
 * If the entry after `prev` is damaged on disk, the reply says so. The reply must not claim that the log ends at
 * `prev`. The damaged entry may be committed, and a candidate that believed the reply would lead without it (R29).
 *
 * A scribe that catches up asks for many megabytes at once (fetch.ts). Such a request is answered in several replies,
 * so that this disk reads the next reply while the link carries the previous reply.
 */

import { assert } from '../assert.ts';
import type { ReadLog, Send } from '../effects.ts';
import { FETCH_STEP_BYTES, MAX_CATCH_UP_READS } from '../limits.ts';
import type { PeerKey, Read, ReadReply } from '../messages.ts';
import { type Batch, type EntryId, lastIndex, ORIGIN } from '../types.ts';
import type { ScribeLog } from './log.ts';
import type { ScribeRepair } from './repair.ts';

/** Maximum size in bytes of the log entries in one reply, even if the reader asks for more. */
const MAX_READ_BYTES = 4 * 1024 * 1024;
/** A scribe's large request is answered in about this many replies. */
const REPLIES = 8;

/** A peer's request whose journal read is in progress. */
interface Pending {
  readonly to: PeerKey;
  readonly read: Read;
  readonly portion: Portion;
  /** How often the log had been truncated when the read began. After another truncation, the result may be stale. */
  readonly truncations: number;
}

/** The size of one reply, and the bytes that are still to be sent in this reply and in the replies after it. */
interface Portion {
  readonly replyBytes: number;
  readonly leftBytes: number;
}

/** What a step of a request leads to: a reply to send now, a journal read for the driver to perform, or both. */
export interface Served {
  readonly sends: readonly Send[];
  readonly reads: readonly ReadLog[];
}

/** Only a scribe gets several replies to one request. Workers and tools expect a single reply. */
function firstPortion(to: PeerKey, { maxBytes }: Read): Portion {
  if (!to.startsWith('scribe:') || maxBytes <= FETCH_STEP_BYTES.min)
    return { replyBytes: Math.min(maxBytes, MAX_READ_BYTES), leftBytes: 0 };
  const leftBytes = Math.min(maxBytes, FETCH_STEP_BYTES.max);
  return { replyBytes: Math.max(FETCH_STEP_BYTES.min, Math.ceil(leftBytes / REPLIES)), leftBytes };
}

export class ScribeReads {
  readonly #log: ScribeLog;
  readonly #repair: ScribeRepair;
  /** The journal reads in progress, by their id (`ReadLog.token`). At most `MAX_CATCH_UP_READS` for each peer. */
  readonly #pending = new Map<number, Pending>();
  #nextToken = 1;

  constructor(log: ScribeLog, repair: ScribeRepair) {
    this.#log = log;
    this.#repair = repair;
  }

  /**
   * Handles a peer's read request. Returns either a reply to send immediately, or a journal read for the driver to
   * perform. The driver must pass the result of that read to `answer`.
   * @param commit The highest entry that this scribe knows to be committed.
   */
  request(to: PeerKey, read: Read, commit: EntryId, portion = firstPortion(to, read)): Served {
    const now = (outcome: ReadReply['outcome'], hint: EntryId = ORIGIN) => ({
      sends: [{ to, message: reply(read, outcome, [], hint, commit) }],
      reads: [],
    });
    const { terms, durableTail } = this.#log;
    // If this log does not contain `prev`, the reply is normally `conflict`, and names an earlier entry to retry from.
    // But a retry cannot start before `terms.base`, the last entry that this log has dropped. So the reply is `gone` if
    // `prev` lies before `terms.base`, or has the index of `terms.base` but a different term.
    const isAtStart = read.prev.index === terms.base.index && !terms.holds(read.prev);
    if (read.prev.index < terms.base.index || isAtStart) return now('gone', terms.base);
    if (read.asOf !== null && !this.#holdsDurably(read.asOf)) return now('unable');
    if (!this.#holdsDurably(read.prev)) {
      return now('conflict', terms.hintFor({ ...read.prev, index: Math.min(read.prev.index, durableTail.index) }));
    }
    const last = Math.min(durableTail.index, read.asOf?.index ?? durableTail.index);
    if (read.prev.index >= last) return now('entries');
    const damaged = this.#repair.firstIn(read.prev.index + 1, last);
    if (damaged === read.prev.index + 1) return now('unknown');
    if (this.#countFor(to) >= MAX_CATCH_UP_READS) return now('unable');
    const token = this.#nextToken++;
    this.#pending.set(token, { to, read, portion, truncations: this.#log.truncations });
    const maxBytes = portion.replyBytes;
    const range = { token, from: read.prev.index + 1, to: damaged === null ? last : damaged - 1, maxBytes };
    assert(range.from > terms.base.index && range.from <= range.to, 'a read covers entries that are in the log');
    assert(range.to <= durableTail.index, 'only durable entries are served');
    // A stub is a bulk batch without its content. Only committed batches are sent as stubs, because the reader may
    // become leader, and must then replicate the uncommitted batches with their full content.
    return { sends: [], reads: [read.takesStubs === true ? { ...range, stubsThrough: commit.index } : range] };
  }

  /**
   * Turns the result of a journal read into a reply, and starts the next read if the request asks for more. Returns
   * nothing if the reader's link has closed since.
   */
  answer(token: number, batches: readonly Batch[], commit: EntryId): Served {
    const pending = this.#pending.get(token);
    if (pending === undefined) return { sends: [], reads: [] };
    this.#pending.delete(token);
    const { to, read, portion } = pending;
    const last = batches.at(-1);
    if (last === undefined || pending.truncations !== this.#log.truncations)
      return { sends: [{ to, message: reply(read, 'unable', [], ORIGIN, commit) }], reads: [] };
    const end = { index: lastIndex(last), term: last.term };
    const leftBytes = batches.reduce((left, { bytes }) => left - bytes.length, portion.leftBytes);
    const continues = leftBytes > 0 && end.index < (read.asOf?.index ?? 0);
    const send = { to, message: reply(read, 'entries', batches, continues ? end : ORIGIN, commit) };
    if (!continues) return { sends: [send], reads: [] };
    const next = this.request(to, { ...read, prev: end }, commit, { ...portion, leftBytes });
    return { sends: [send, ...next.sends], reads: next.reads };
  }

  /** Forgets the reads of a peer whose link has closed or was replaced. */
  forget(peer: PeerKey): void {
    for (const [token, pending] of this.#pending) if (pending.to === peer) this.#pending.delete(token);
  }

  #holdsDurably(id: EntryId): boolean {
    return id.index <= this.#log.durableTail.index && this.#log.terms.holds(id);
  }

  #countFor(peer: PeerKey): number {
    let count = 0;
    for (const pending of this.#pending.values()) if (pending.to === peer) count++;
    return count;
  }
}

const reply = (
  read: Read,
  outcome: ReadReply['outcome'],
  batches: readonly Batch[],
  hint: EntryId,
  commit: EntryId,
): ReadReply => ({ kind: 'readReply', request: read.request, outcome, batches, hint, commit });
