/**
 * The session table, which makes commands take effect exactly once. All workers have the same sessions and answers, because only
 * log entries change them. Only how many results a worker keeps depends on its memory.
 *
 * A client opens a session and numbers its calls. A call consists of one or more commands, each in its own log entry.
 * For each call that has taken effect, the table remembers an *answer*: the call's place in the log, and the *results*
 * of its commands. If the client sends a call again, it gets that answer, and the call is not applied again (C01).
 */

import type { Bound } from '../../base/alarms/bounds.ts';
import { RecentCount } from '../../base/alarms/recent-count.ts';
import type { SessionHeader } from '../../wire/batch/session-header.ts';
import { ByteReader } from '../../wire/byte-reader.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import { withoutLargeResults } from '../../wire/results.ts';
import type { PieceReader } from '../../wire/snapshot-format.ts';

/** Maximum number of sessions. */
export const MAX_SESSIONS = 65_536;
/**
 * Maximum memory of the table. Beyond this limit or MAX_SESSIONS, the least recently used session is forgotten.
 *
 * The results of commands do not count towards this limit, because their sizes may differ between versions of a state
 * machine. If results counted, two versions could forget different sessions while applying the same log.
 */
const MAX_TABLE_BYTES = 64 * 1024 * 1024;
/**
 * A client opens a new session after it has been idle for this long (src/node/client/proposer.ts). Forgetting an older
 * session does no harm, so only the sessions that were used within this time count for the bound `sessions`.
 */
const ACTIVE_MILLIS = 600_000;
/** The estimated memory of a session without its answers. */
const SESSION_BYTES = 400;
/** The estimated memory of an answer without its results. */
const ANSWER_BYTES = 200;
/** The memory of one element of `Session.answers`, whether or not the element holds an answer. */
const SLOT_BYTES = 8;
/** Limits how far a call's number may run ahead of the oldest call that its client is still waiting for. */
const MAX_SPAN = 256 * 1024;

/**
 * Maximum size of all kept results. Beyond it, the results of the least recently used sessions are dropped. Those
 * sessions still detect repeated calls.
 */
export const MAX_RESULTS_BYTES = 64 * 1024 * 1024;
/** In a shard with a quota, the kept results take at most this share of it. */
const MEMORY_SHARE = 1 / 8;
/** An answer leaves out any result that is larger than this. The command is still not applied twice. */
export const MAX_KEPT_ANSWER_BYTES = 64 * 1024;
/** Consecutive equal results of up to this size share one copy. */
const MAX_SHARED_BYTES = 32;
/** A session's array of answers is shortened once this many answers at its start are forgotten. */
const COMPACT_AFTER = 4096;

export interface KeptAnswer {
  /** Log index of the first entry of the call. */
  readonly firstIndex: number;
  /** Number of log entries of the call. */
  readonly count: number;
  /** The encoded results of the call; null if they were dropped to save memory. */
  readonly results: Uint8Array | null;
}

interface Session {
  /** The log index of the entry that opened the session. */
  readonly id: number;
  /**
   * A random number that the client chooses, and sends with each call. Two clusters may give out the same session id,
   * and the key tells such sessions apart.
   */
  readonly key: number;
  /** The lowest call number that the client still waits for. Answers to earlier calls are no longer needed. */
  firstOpen: number;
  /** The answer to call `base + i` is at position i. Using a Map would cost more time than applying a small command. */
  answers: (KeptAnswer | undefined)[];
  base: number;
  /** The timestamp of the session's last entry; 0 if unknown. Not replicated, and not stored in snapshots. */
  usedMillis: number;
}

/** The session table as it was at one moment. */
interface FrozenSessions {
  /** Yields what `Sessions.snapshot` would have yielded at that moment. Throws if it notices a later change. */
  pieces(): Generator<Uint8Array, void>;
  /** Ends the copying on write. It may be called more than once. */
  release(): void;
}

/**
 * What to do with a call:
 * - `apply`: the call is new.
 * - a `KeptAnswer`: the call has taken effect before, so repeat this answer.
 * - `expired`: refuse the call, because its session was forgotten, or its number is beyond MAX_SPAN. The call of a
 *   forgotten session may or may not have taken effect.
 */
export type Verdict = 'apply' | 'expired' | KeptAnswer;

/** A placeholder answer for a repeated call whose client no longer waits for it. */
const NO_ANSWER: KeptAnswer = { firstIndex: 0, count: 0, results: null };
const NO_BYTES = new Uint8Array(0);

export class Sessions {
  /** The sessions by id, least recently used first. */
  readonly #sessions = new Map<number, Session>();
  #lastUsed: Session | null = null;
  /** While the table is frozen: for each session that has changed since, a copy from before the change. */
  #preserved: Map<Session, Session> | null = null;
  #tableBytes = 0;
  #resultsBytes = 0;
  readonly #maxResultsBytes: number;
  #lastKept: Uint8Array = NO_BYTES;
  readonly #active = new RecentCount(ACTIVE_MILLIS);
  /** The timestamp of the entries that are being applied. Only `measureBounds` depends on it. */
  nowMillis = 0;

  /** @param memoryBytes - The memory that the table lives in. */
  constructor(memoryBytes = Number.POSITIVE_INFINITY) {
    this.#maxResultsBytes = Math.min(MAX_RESULTS_BYTES, memoryBytes * MEMORY_SHARE);
  }

  /** The estimated memory of the table without its results, in bytes. */
  get tableBytes(): number {
    return this.#tableBytes + SESSION_BYTES * this.#sessions.size;
  }

  get size(): number {
    return this.#sessions.size;
  }

  measureBounds(nowMillis: number): readonly Bound[] {
    return [
      {
        name: 'sessions',
        counts: 'sessions that clients have used within ten minutes',
        used: this.#active.at(nowMillis),
        limit: MAX_SESSIONS,
        whenFull: 'sessions that are still in use are forgotten, and their next call fails with SESSION_EXPIRED',
        remedy: 'share one client within each process, and do not connect anew for each request',
      },
    ];
  }

  open(index: number, key: number): void {
    this.#sessions.set(index, { id: index, key, firstOpen: 1, answers: [], base: 1, usedMillis: this.nowMillis });
    this.#active.add(this.nowMillis);
    this.#lastUsed = null;
    this.#shrink();
  }

  /** Decides what to do with the call in `header`. If the verdict is `apply`, call `applied` after applying it. */
  begin({ session: number, key, sequence, firstOpen, count }: SessionHeader): Verdict {
    const session = this.#sessions.get(number);
    if (session === undefined || session.key !== key) return 'expired';
    if (session !== this.#lastUsed) {
      this.#lastUsed = session;
      this.#sessions.delete(number);
      this.#sessions.set(number, session);
    }
    if (session.usedMillis !== this.nowMillis) {
      this.#active.move(session.usedMillis, this.nowMillis);
      session.usedMillis = this.nowMillis;
    }
    if (sequence < session.firstOpen) return NO_ANSWER;
    const answer = session.answers[sequence - session.base];
    if (answer !== undefined) return answer.count === count ? answer : NO_ANSWER;
    this.#forget(session, firstOpen);
    return sequence - session.base < MAX_SPAN ? 'apply' : 'expired';
  }

  /** Remembers the answer to an applied call. Its encoded results are the bytes of `results` from `start` to `end`. */
  applied(header: SessionHeader, firstIndex: number, results: Buffer, start = 0, end = results.length): void {
    const { session: number, sequence, count } = header;
    const session = this.#sessions.get(number);
    if (session === undefined) return;
    let kept: Uint8Array | null = null;
    if (end - start <= MAX_KEPT_ANSWER_BYTES) kept = this.#keep(results, start, end);
    // A call may combine the commands of unrelated callers, so keep the small results and drop only the oversized ones.
    else if (count > 1)
      kept = this.#keep(withoutLargeResults(results.subarray(start, end), count, MAX_KEPT_ANSWER_BYTES));
    this.#add(session, sequence - session.base, { firstIndex, count, results: kept });
    if (this.#tableBytes > MAX_TABLE_BYTES) this.#shrink();
  }

  /** Yields the table in pieces: the number of sessions, then each session, followed by its answers. */
  *snapshot(): Generator<Uint8Array, void> {
    yield encodeSize(this.#sessions.size);
    for (const session of this.#sessions.values()) yield* encodeSession(session);
  }

  /** Keeps the table readable as it is now, while calls go on. A session is copied just before its next change. */
  freeze(): FrozenSessions {
    const preserved = new Map<Session, Session>();
    const sessions = [...this.#sessions.values()];
    const bytes = this.#tableBytes + this.#resultsBytes;
    this.#preserved = preserved;
    const release = (): void => {
      if (this.#preserved === preserved) this.#preserved = null;
      preserved.clear();
    };
    function* pieces(): Generator<Uint8Array, void> {
      let encodedBytes = 0;
      yield encodeSize(sessions.length);
      for (const session of sessions) {
        // Calls may change the session between two of its pieces, so an unchanged session is copied too.
        const frozen = preserved.get(session) ?? copyOf(session);
        encodedBytes += memoryOf(frozen);
        yield* encodeSession(frozen);
      }
      release();
      if (encodedBytes !== bytes) throw new Error('the frozen session table has changed');
    }
    return { pieces, release };
  }

  /** Fills an empty table from the pieces that `snapshot` has yielded. Throws if they do not form a valid table. */
  restore(pieces: PieceReader): void {
    const next = (): ByteReader => new ByteReader(pieces.next() ?? NO_BYTES);
    const count = next().u32();
    while (this.#sessions.size < count) {
      const head = next();
      const number = head.u64();
      const fields = { key: head.u32(), firstOpen: head.u64() };
      const session: Session = { id: number, ...fields, answers: [], base: head.u64(), usedMillis: 0 };
      if (count > MAX_SESSIONS || this.#sessions.has(number) || session.base > session.firstOpen) throw damaged();
      this.#sessions.set(number, session);
      for (let left = head.u32(); left > 0; left--) {
        const { position, answer } = decodeAnswer(next());
        if (position < session.answers.length || position >= MAX_SPAN) throw damaged();
        const { results } = answer;
        this.#add(session, position, { ...answer, results: results === null ? null : this.#keep(results) });
      }
      if (this.#tableBytes > MAX_TABLE_BYTES) throw damaged();
    }
  }

  /** Must be called before every change of a session's replicated fields. */
  #preserve(session: Session): void {
    if (this.#preserved?.has(session) === false) this.#preserved.set(session, copyOf(session));
  }

  #add(session: Session, position: number, answer: KeptAnswer): void {
    this.#preserve(session);
    this.#tableBytes += ANSWER_BYTES + SLOT_BYTES * Math.max(0, position + 1 - session.answers.length);
    while (session.answers.length < position) session.answers.push(undefined);
    session.answers[position] = answer;
    this.#resultsBytes += answer.results?.length ?? 0;
    if (this.#resultsBytes > this.#maxResultsBytes) this.#dropResults();
  }

  /** Returns a copy of the results. Successive calls with the same short result, such as OK, share one copy. */
  #keep(results: Uint8Array, start = 0, end = results.length): Uint8Array {
    const last = this.#lastKept;
    let equal = end - start === last.length && last.length <= MAX_SHARED_BYTES;
    for (let at = 0; equal && at < last.length; at++) equal = results[start + at] === last[at];
    // Copy into a plain Uint8Array. A small Buffer would keep Node's whole 8 KiB pool alive.
    if (!equal) this.#lastKept = new Uint8Array(results.subarray(start, end));
    return this.#lastKept;
  }

  #shrink(): void {
    while (this.#sessions.size > MAX_SESSIONS || (this.#tableBytes > MAX_TABLE_BYTES && this.#sessions.size > 0)) {
      const [oldest, session] = this.#sessions.entries().next().value as [number, Session];
      this.#forget(session, Number.POSITIVE_INFINITY);
      this.#sessions.delete(oldest);
      this.#active.remove(session.usedMillis);
      this.#lastUsed = null;
    }
  }

  /** Drops results until a quarter of their room is free, so that this scan is seldom needed. */
  #dropResults(): void {
    for (const session of this.#sessions.values()) {
      for (const [position, answer] of session.answers.entries()) {
        if (answer === undefined || answer.results === null) continue;
        this.#preserve(session);
        this.#resultsBytes -= answer.results.length;
        session.answers[position] = { firstIndex: answer.firstIndex, count: answer.count, results: null };
        if (this.#resultsBytes <= (this.#maxResultsBytes * 3) / 4) return;
      }
    }
  }

  /** Forgets the answers to all calls before `firstOpen`. */
  #forget(session: Session, firstOpen: number): void {
    if (firstOpen <= session.firstOpen) return;
    this.#preserve(session);
    const { answers, base } = session;
    const end = Math.min(firstOpen - base, answers.length);
    for (let position = session.firstOpen - base; position < end; position++) {
      const answer = answers[position];
      if (answer === undefined) continue;
      this.#tableBytes -= ANSWER_BYTES;
      this.#resultsBytes -= answer.results?.length ?? 0;
      answers[position] = undefined;
    }
    session.firstOpen = firstOpen;
    if (end < answers.length && end < COMPACT_AFTER) return;
    session.answers = answers.slice(end);
    this.#tableBytes -= SLOT_BYTES * end;
    session.base = end < answers.length ? base + end : firstOpen;
  }
}

const copyOf = (session: Session): Session => ({ ...session, answers: session.answers.slice() });

/** Returns what the session counts towards the table's memory and the size of all kept results. */
function memoryOf({ answers }: Session): number {
  let bytes = SLOT_BYTES * answers.length;
  for (const answer of answers) if (answer !== undefined) bytes += ANSWER_BYTES + (answer.results?.length ?? 0);
  return bytes;
}

function encodeSize(sessions: number): Uint8Array {
  const size = new ByteWriter(4);
  size.u32(sessions);
  return size.written();
}

function* encodeSession({ id, key, firstOpen, base, answers }: Session): Generator<Uint8Array, void> {
  const head = new ByteWriter(32);
  head.u64(id);
  head.u32(key);
  head.u64(firstOpen);
  head.u64(base);
  head.u32(answers.filter((answer) => answer !== undefined).length);
  yield head.written();
  for (const [position, answer] of answers.entries()) {
    if (answer !== undefined) yield encodeAnswer(position, answer);
  }
}

function encodeAnswer(position: number, { firstIndex, count, results }: KeptAnswer): Uint8Array {
  const writer = new ByteWriter(32 + (results?.length ?? 0));
  writer.u32(position);
  writer.u64(firstIndex);
  writer.u32(count);
  writer.u8(results === null ? 0 : 1);
  writer.raw(results ?? NO_BYTES);
  return writer.written();
}

function decodeAnswer(reader: ByteReader): { readonly position: number; readonly answer: KeptAnswer } {
  const position = reader.u32();
  const firstIndex = reader.u64();
  const count = reader.u32();
  return { position, answer: { firstIndex, count, results: reader.flag() ? reader.rest() : null } };
}

const damaged = (): Error => new Error('the snapshot contains an invalid session table');
