/**
 * Reads the appends of one leader and writes the replies to it, at fixed offsets and without building messages. The
 * layouts are those of frame.ts, message.ts and batch/batch.ts.
 */
import { crc32c } from '../base/addon/addon.ts';
import { MAX_FRAME_BYTES, MAX_INTEGER } from '../core/limits.ts';
import { type EntryId, type Index, ORIGIN, type Term } from '../core/types.ts';
import { BATCH_HEADER_BYTES } from './batch/batch.ts';
import { countEntries } from './batch/entries.ts';
import { u32At } from './byte-reader.ts';
import { putU32, putU64 } from './byte-writer.ts';
import { encodeMessage } from './message.ts';

const FRAME = { checked: 4, frameBytes: 12 } as const;
const APPEND = { prevIndex: 48, prevTerm: 56, commit: 64, round: 72, echo: 80, lease: 81, timeout: 85 } as const;
const REPLY = { index: 48, term: 56, round: 65, lease: 73, fsync: 77 } as const;
const BATCH = { kind: 5, sublog: 8, term: 16, firstIndex: 24, timestamp: 32, count: 40, bodyBytes: 44 } as const;
const COMMAND = 1;
const SYNTHETIC = 5;
const TWO_32 = 2 ** 32;
/** The batches of an append begin at this offset. */
export const APPEND_HEAD_BYTES = 89;

export class FastPathFrames {
  readonly term: Term;
  /** The fields of the append that `read` has last accepted. `count`: the entries of all its batches. */
  count = 0;
  commit: Index = 0;
  round = 0;
  leaseMillis = 0;
  leaderTimeoutMillis = 0;
  readonly #append: Uint8Array;
  readonly #reply: Uint8Array;

  constructor(term: Term, incarnation: string) {
    const both = { term, incarnation, round: 0, leaseMillis: 0 };
    const append = { prev: ORIGIN, batches: [], commit: 0, echo: false, leaderTimeoutMillis: 0 };
    this.term = term;
    this.#append = encodeMessage({ kind: 'append', ...both, ...append });
    this.#reply = encodeMessage({ kind: 'appendReply', ...both, durable: ORIGIN, conflict: null, fsyncMicros: 0 });
  }

  /**
   * True if the frame is a valid append of this leader, without `echo`, that continues its entry `tail` with commands or
   * synthetic load of its term. The magic, version, flags, size limit and checksums of the batches are left to the journal.
   */
  read(frame: Uint8Array, tail: Index): boolean {
    const { length } = frame;
    if (length <= APPEND_HEAD_BYTES || length > MAX_FRAME_BYTES) return false;
    const append = this.#append;
    for (let at: number = FRAME.checked; at < APPEND.prevIndex; at += 4)
      if (u32At(frame, at) !== (at === FRAME.frameBytes ? length : u32At(append, at))) return false;
    if (u64At(frame, APPEND.prevIndex) !== tail || u64At(frame, APPEND.prevTerm) !== this.term) return false;
    if (frame[APPEND.echo] !== 0 || u32At(frame, 0) !== crc32c(frame, FRAME.checked, APPEND_HEAD_BYTES)) return false;
    this.commit = u64At(frame, APPEND.commit);
    this.round = u64At(frame, APPEND.round);
    this.leaseMillis = u32At(frame, APPEND.lease);
    this.leaderTimeoutMillis = u32At(frame, APPEND.timeout);
    this.count = this.#countCommands(frame, tail);
    return this.count > 0 && this.commit <= MAX_INTEGER && this.round <= MAX_INTEGER;
  }

  /** Each reply has its own memory, since a link may keep a frame until it can send it. */
  reply(durable: EntryId, round: number, leaseMillis: number, fsyncMicros: number): Uint8Array {
    const frame = Buffer.allocUnsafe(this.#reply.length);
    frame.set(this.#reply);
    putU64(frame, REPLY.index, durable.index);
    putU64(frame, REPLY.term, durable.term);
    putU64(frame, REPLY.round, round);
    putU32(frame, REPLY.lease, leaseMillis);
    putU64(frame, REPLY.fsync, Math.round(fsyncMicros));
    putU32(frame, 0, crc32c(frame, FRAME.checked, frame.length));
    return frame;
  }

  /** Returns 0 unless all batches hold commands or synthetic load of this term, and follow `tail` without a gap. */
  #countCommands(frame: Uint8Array, tail: Index): number {
    let total = 0;
    for (let at = APPEND_HEAD_BYTES; at < frame.length; ) {
      const body = at + BATCH_HEADER_BYTES;
      if (body > frame.length || u64At(frame, at + BATCH.sublog) !== 0) return 0;
      if (frame[at + BATCH.kind] !== COMMAND && frame[at + BATCH.kind] !== SYNTHETIC) return 0;
      if (u64At(frame, at + BATCH.term) !== this.term || u64At(frame, at + BATCH.firstIndex) !== tail + total + 1)
        return 0;
      const count = u32At(frame, at + BATCH.count);
      const end = body + u32At(frame, at + BATCH.bodyBytes);
      if (end > frame.length || u64At(frame, at + BATCH.timestamp) > MAX_INTEGER) return 0;
      if (countEntries(frame.subarray(body, end)) !== count) return 0;
      total += count;
      at = end;
    }
    return total;
  }
}

/** Inexact from 2^53 on, but never less than that. */
const u64At = (bytes: Uint8Array, at: number): number => u32At(bytes, at) + u32At(bytes, at + 4) * TWO_32;
