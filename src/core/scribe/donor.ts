/**
 * Serves this scribe's durable log to workers and scribes that are catching up. A reader asks for the entries after a
 * given entry, `prev`, and gets them only if this log contains `prev` (R6).
 *
 * If the entry after `prev` is damaged on disk, the reply says so. The reply must not claim that the log ends at
 * `prev`. The damaged entry may be committed, and a candidate that believed the reply would lead without it (R29).
 */

import { assert } from '../assert.ts';
import type { ReadLog, Send } from '../effects.ts';
import { MAX_CATCH_UP_READS } from '../limits.ts';
import type { PeerKey, Read, ReadReply } from '../messages.ts';
import { type Batch, type EntryId, ORIGIN } from '../types.ts';
import type { ScribeLog } from './log.ts';
import type { ScribeRepair } from './repair.ts';

/** Maximum size in bytes of the log entries in one reply, even if the reader asks for more. */
const MAX_READ_BYTES = 4 * 1024 * 1024;

/** A peer's request whose journal read is in progress. */
interface Pending {
  readonly to: PeerKey;
  readonly read: Read;
  /** How often the log had been truncated when the read began. After another truncation, the result may be stale. */
  readonly truncations: number;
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
  request(to: PeerKey, read: Read, commit: EntryId): { send: Send | null; read: ReadLog | null } {
    const now = (outcome: ReadReply['outcome'], hint: EntryId = ORIGIN) => ({
      send: { to, message: reply(read, outcome, [], hint, commit) },
      read: null,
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
    this.#pending.set(token, { to, read, truncations: this.#log.truncations });
    const maxBytes = Math.min(read.maxBytes, MAX_READ_BYTES);
    const range = { token, from: read.prev.index + 1, to: damaged === null ? last : damaged - 1, maxBytes };
    assert(range.from > terms.base.index && range.from <= range.to, 'a read covers entries that are in the log');
    assert(range.to <= durableTail.index, 'only durable entries are served');
    // A stub is a bulk batch without its content. Only committed batches are sent as stubs, because the reader may
    // become leader, and must then replicate the uncommitted batches with their full content.
    return { send: null, read: read.takesStubs === true ? { ...range, stubsThrough: commit.index } : range };
  }

  /** Turns the result of a journal read into the reply. Returns no reply if the reader's link has closed since. */
  answer(token: number, batches: readonly Batch[], commit: EntryId): readonly Send[] {
    const pending = this.#pending.get(token);
    if (pending === undefined) return [];
    this.#pending.delete(token);
    const sound = batches.length > 0 && pending.truncations === this.#log.truncations;
    const message = reply(pending.read, sound ? 'entries' : 'unable', sound ? batches : [], ORIGIN, commit);
    return [{ to: pending.to, message }];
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
