/**
 * The session table, which makes commands take effect exactly once. All workers have the same sessions and answers,
 * because only log entries change them.
 *
 * A client opens a session and numbers its calls. A call consists of one or more commands, each in its own log entry.
 * For each call that has taken effect, the table remembers an *answer*: the call's place in the log, and the *results*
 * of its commands. If the client sends a call again, it gets that answer, and the call is not applied again (C01).
 *
 * Clients seldom close their sessions, so the table fills up with sessions that nobody uses. It cannot forget them
 * sooner in a small memory, because every worker and every reader of the log must forget the same sessions. But what it
 * remembers can take less room. Two things therefore depend on the memory, and neither changes which calls are applied:
 * - Beyond a share of the memory, the oldest results are dropped.
 * - Beyond another share, the least recently used sessions are *packed* into a few bytes each, without their results.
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
/** The share of the memory for the kept results. The sessions that are not packed have a share of the same size. */
const MEMORY_SHARE = 1 / 8;
/**
 * Only a session that has been idle for this long is packed. Otherwise each call might have to unpack its session, and
 * a retry after a failover might find its result gone.
 */
const PACK_AFTER_MILLIS = 10_000;
/** A restore packs after this many sessions. V8 is slow to find the first entry of a Map from which many were deleted. */
const PACK_EVERY = 1024;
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

/** A session as `pack` has encoded it. A string has the least overhead of all that can hold bytes. */
type PackedSession = string;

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
  /** The packed sessions by id, least recently used first. All of them were used before those in `#sessions`. */
  readonly #packed = new Map<number, PackedSession>();
  /** The other sessions by id, least recently used first. */
  readonly #sessions = new Map<number, Session>();
  #lastUsed: Session | null = null;
  /** While the table is frozen: for each session that has changed since, a copy from before the change. */
  #preserved: Map<Session, Session> | null = null;
  #tableBytes = 0;
  /** The part of `#tableBytes` that stands for packed sessions. */
  #packedTableBytes = 0;
  readonly #maxUnpackedBytes: number;
  #resultsBytes = 0;
  readonly #maxResultsBytes: number;
  #lastKept: Uint8Array = NO_BYTES;
  readonly #active = new RecentCount(ACTIVE_MILLIS);
  #nowMillis = 0;

  /** @param memoryBytes - The memory that the table lives in. */
  constructor(memoryBytes = Number.POSITIVE_INFINITY) {
    this.#maxUnpackedBytes = memoryBytes * MEMORY_SHARE;
    this.#maxResultsBytes = Math.min(MAX_RESULTS_BYTES, memoryBytes * MEMORY_SHARE);
  }

  get size(): number {
    return this.#packed.size + this.#sessions.size;
  }

  /** Call this before each batch of the log, with its timestamp. No verdict depends on the time. */
  advance(nowMillis: number): void {
    this.#nowMillis = nowMillis;
    this.#packIdle(nowMillis - PACK_AFTER_MILLIS);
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
    this.#sessions.set(index, { id: index, key, firstOpen: 1, answers: [], base: 1, usedMillis: this.#nowMillis });
    this.#active.add(this.#nowMillis);
    this.#lastUsed = null;
    this.#shrink();
  }

  /** Decides what to do with the call in `header`. If the verdict is `apply`, call `applied` after applying it. */
  begin({ session: number, key, sequence, firstOpen, count }: SessionHeader): Verdict {
    const session = this.#sessions.get(number) ?? this.#unpack(number, key);
    if (session === undefined || session.key !== key) return 'expired';
    if (session !== this.#lastUsed) {
      this.#lastUsed = session;
      this.#sessions.delete(number);
      this.#sessions.set(number, session);
    }
    if (session.usedMillis !== this.#nowMillis) {
      this.#active.move(session.usedMillis, this.#nowMillis);
      session.usedMillis = this.#nowMillis;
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
    yield encodeSize(this.size);
    for (const packed of this.#packed.values()) yield* encodeSession(unpack(packed));
    for (const session of this.#sessions.values()) yield* encodeSession(session);
  }

  /** Keeps the table readable as it is now, while calls go on. A session is copied just before its next change. */
  freeze(): FrozenSessions {
    const preserved = new Map<Session, Session>();
    const sessions = [...this.#packed.values(), ...this.#sessions.values()];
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
        const frozen = typeof session === 'string' ? unpack(session) : (preserved.get(session) ?? copyOf(session));
        encodedBytes += tableBytesOf(frozen) + resultsBytesOf(frozen);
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
    while (this.size < count) {
      if (this.size % PACK_EVERY === 0) this.#packIdle(0);
      const head = next();
      const number = head.u64();
      const fields = { key: head.u32(), firstOpen: head.u64() };
      const session: Session = { id: number, ...fields, answers: [], base: head.u64(), usedMillis: 0 };
      const isRepeated = this.#sessions.has(number) || this.#packed.has(number);
      if (count > MAX_SESSIONS || isRepeated || session.base > session.firstOpen) throw damaged();
      this.#sessions.set(number, session);
      for (let left = head.u32(); left > 0; left--) {
        const { position, answer } = decodeAnswer(next());
        if (position < session.answers.length || position >= MAX_SPAN) throw damaged();
        const { results } = answer;
        this.#add(session, position, { ...answer, results: results === null ? null : this.#keep(results) });
      }
      if (this.#tableBytes > MAX_TABLE_BYTES) throw damaged();
    }
    this.#packIdle(0);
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
    while (this.size > MAX_SESSIONS || (this.#tableBytes > MAX_TABLE_BYTES && this.size > 0)) {
      const [packed] = this.#packed.values();
      const session = packed === undefined ? this.#sessions.values().next().value! : this.#takePacked(unpack(packed));
      this.#forget(session, Number.POSITIVE_INFINITY);
      this.#sessions.delete(session.id);
      this.#active.remove(session.usedMillis);
      this.#lastUsed = null;
    }
  }

  get #needsPacking(): boolean {
    return SESSION_BYTES * this.#sessions.size + this.#tableBytes - this.#packedTableBytes > this.#maxUnpackedBytes;
  }

  /** While the unpacked sessions take too much memory, packs those that were last used at `idleMillis` or earlier. */
  #packIdle(idleMillis: number): void {
    if (!this.#needsPacking) return;
    for (const session of this.#sessions.values()) {
      if (!this.#needsPacking || session.usedMillis > idleMillis) return;
      this.#sessions.delete(session.id);
      this.#packed.set(session.id, pack(session));
      this.#packedTableBytes += tableBytesOf(session);
      this.#resultsBytes -= resultsBytesOf(session);
      this.#lastUsed = null;
    }
  }

  /** Makes a packed session the most recently used one. Returns undefined if no packed session has this id and key. */
  #unpack(id: number, key: number): Session | undefined {
    const packed = this.#packed.get(id);
    const session = packed === undefined ? undefined : unpack(packed);
    if (session?.key !== key) return undefined;
    this.#sessions.set(id, this.#takePacked(session));
    return session;
  }

  #takePacked(session: Session): Session {
    this.#packed.delete(session.id);
    this.#packedTableBytes -= tableBytesOf(session);
    return session;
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

const tableBytesOf = ({ answers }: Session): number =>
  answers.reduce((bytes, answer) => bytes + SLOT_BYTES + (answer === undefined ? 0 : ANSWER_BYTES), 0);

const resultsBytesOf = ({ answers }: Session): number =>
  answers.reduce((bytes, answer) => bytes + (answer?.results?.length ?? 0), 0);

/** Encodes a session without its results. This encoding never leaves the memory of this thread. */
function pack({ id, key, firstOpen, base, usedMillis, answers }: Session): PackedSession {
  const writer = new ByteWriter(64);
  for (const number of [id, key, firstOpen, base, usedMillis]) writer.u64(number);
  for (const [position, answer] of answers.entries()) {
    if (answer === undefined) continue;
    writer.u32(position);
    writer.u64(answer.firstIndex);
    writer.u32(answer.count);
  }
  return Buffer.from(writer.written()).toString('latin1');
}

function unpack(packed: PackedSession): Session {
  const reader = new ByteReader(Buffer.from(packed, 'latin1'));
  const ids = { id: reader.u64(), key: reader.u64(), firstOpen: reader.u64() };
  const session: Session = { ...ids, answers: [], base: reader.u64(), usedMillis: reader.u64() };
  while (!reader.isAtEnd) {
    const position = reader.u32();
    while (session.answers.length < position) session.answers.push(undefined);
    session.answers.push({ firstIndex: reader.u64(), count: reader.u32(), results: null });
  }
  return session;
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
