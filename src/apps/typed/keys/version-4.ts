/**
 * The table of idempotency keys in version 4 of the typed runtime. Logs that were written with that version must replay
 * as they always did, so the behaviour of this file must not change. Later versions use table.ts.
 *
 * Each key is kept for `keepMillis`, with the outcome of its first call. A key is never forgotten early: when the table
 * is full, calls with new keys are refused.
 *
 * Each key is stored as one record in a `Tail`, the class in which a named log holds its newest records. A `Tail` packs
 * its records into a few large buffers, so the garbage collector has little to do.
 *
 * The timestamp in a record's header is the time at which the key expires. It is not the creation time, so that
 * deploying code with a shorter `keepMillis` does not shorten the life of existing keys. The header is followed by:
 *
 *   the key:             `u16 length` and UTF-8
 *   the command's name:  `u8 length` and ASCII
 *   the input:           `u8 length` and bytes, or for a long input `u8 HASHED` and its fingerprint
 *   the outcome:         `u8 status`, and its value up to the end of the record
 */

import { hash } from 'node:crypto';
import type { Bound } from '../../../base/alarms/bounds.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { frozenPieces, frozenValue, pieceOf, wrongSnapshot } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { u32 } from '../../../wire/codec.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../../logs/format/records.ts';
import { checksumOfRecords, Tail } from '../../logs/state/tiers/tail.ts';
import { CALL_NAME, type Call, type CallOutcome } from '../format/calls.ts';
import { hashOfKey } from '../values/hash.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import { copyBytes, utf8At, utf8Length, writeUtf8 } from '../values/text.ts';

/**
 * A call's input is remembered in order to detect a key that is reused with different input. Inputs are compared by a
 * hash, their "fingerprint". For an input above this size, only the fingerprint is stored. A smaller input is stored
 * whole, because copying is far cheaper than hashing, and is hashed only in the rare case that its key is used again.
 */
const MAX_KEPT_INPUT_BYTES = 160;
/** Stored in place of the input's length to say that a fingerprint follows. It is above MAX_KEPT_INPUT_BYTES. */
const HASHED = 255;
const FINGERPRINT_BYTES = 16;
const OUTCOME_BYTES_PER_KEY = 256;
/**
 * The stored outcomes together may take `maxKeys * OUTCOME_BYTES_PER_KEY` bytes or MIN_OUTCOME_BYTES, whichever is
 * more. The minimum leaves space for large outcomes even if `maxKeys` is small.
 */
const MIN_OUTCOME_BYTES = 16 * 1024 * 1024;
/** Limits how many expired keys one call removes, so that the first call after a long pause is not slow. */
const MAX_FORGOTTEN_AT_ONCE = 256;
const ALL = Number.POSITIVE_INFINITY;

/**
 * Hashes an input. The order of properties is ignored, because two processes may build the same input with its
 * properties in different orders.
 */
const fingerprintOf = (input: Uint8Array): Buffer =>
  hash('sha256', normalized(input), 'buffer').subarray(0, FINGERPRINT_BYTES);

function normalized(input: Uint8Array): Uint8Array {
  try {
    return encodeValue(sorted(decodeValue(input)));
  } catch (error) {
    rethrowFailedAllocation(error);
    return input; // The input is malformed. The call itself will report that error when it decodes the input.
  }
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [key, sorted(item)]));
  if (typeof value !== 'object' || value === null || ![Object.prototype, null].includes(Object.getPrototypeOf(value)))
    return value;
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, item]) => [key, sorted(item)]));
}

interface Options {
  readonly keepMillis: number;
  readonly maxKeys: number;
}

export class Version4Keys {
  readonly #options: Options;
  readonly #records = new Tail();
  /** For each key, the index of its record in `#records`. */
  readonly #byKey = new Map<string, number>();
  #outcomeBytes = 0;
  /** The sum of the hashes of all keys, for `digest`. */
  #sum = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#byKey.size >= this.#options.maxKeys || this.#outcomeBytes >= this.#maxOutcomeBytes;
  }

  get #maxOutcomeBytes(): number {
    return Math.max(MIN_OUTCOME_BYTES, this.#options.maxKeys * OUTCOME_BYTES_PER_KEY);
  }

  measureBounds(): Bound[] {
    const advice = {
      whenFull: 'all calls with new keys are refused',
      remedy: 'deploy the state machine again with this release of scriptorium, which forgets old keys to make room',
    };
    const keys = { name: 'idempotency-keys', counts: 'idempotency keys', used: this.#byKey.size };
    const bytes = { name: 'idempotency-bytes', counts: 'bytes for results of keyed calls', used: this.#outcomeBytes };
    return [
      { ...keys, limit: this.#options.maxKeys, ...advice },
      { ...bytes, limit: this.#maxOutcomeBytes, ...advice },
    ];
  }

  digest(): string {
    return `${this.#byKey.size} ${this.#sum}`;
  }

  /**
   * Returns the outcome of the first call with this key. Returns 'other' if that call had a different command name or
   * input, and null if the key is unknown.
   */
  recall({ name, key, input }: Call): CallOutcome | 'other' | null {
    const index = this.#byKey.get(key);
    if (index === undefined) return null;
    const [bytes] = this.#records.read(index, 1, ALL);
    const first = readRecord(bytes!, 0);
    const kept = bytes!.subarray(first.inputAt, first.statusAt);
    const isSame = first.name === name && fingerprintOf(input).equals(first.isHashed ? kept : fingerprintOf(kept));
    return isSame
      ? { status: bytes![first.statusAt]!, value: new Uint8Array(bytes!.subarray(first.statusAt + 1)) }
      : 'other';
  }

  remember({ name, key, input }: Call, { status, value }: CallOutcome, nowMillis: number): void {
    const isHashed = input.length > MAX_KEPT_INPUT_BYTES;
    const kept = isHashed ? fingerprintOf(input) : input;
    const keyBytes = utf8Length(key);
    const length = 2 + keyBytes + 1 + name.length + 1 + kept.length + 1 + value.length;
    this.#byKey.set(key, this.#records.nextIndex);
    this.#count(key, value.length, 1);
    const { bytes, end } = this.#records.appendBlank(length, nowMillis + this.#options.keepMillis);
    let at = writeUtf8(key, bytes, bytes.writeUInt16LE(keyBytes, end - length));
    bytes[at] = name.length;
    at = writeUtf8(name, bytes, at + 1);
    bytes[at] = isHashed ? HASHED : kept.length;
    at = copyBytes(kept, bytes, at + 1);
    bytes[at] = status;
    copyBytes(value, bytes, at + 1);
  }

  forgetExpired(nowMillis: number): void {
    const records = this.#records;
    if (records.oldestMillis >= nowMillis) return;
    let next = records.firstIndex;
    for (const { key, valueBytes, untilMillis } of this.#oldest(MAX_FORGOTTEN_AT_ONCE)) {
      if (untilMillis >= nowMillis) break;
      this.#byKey.delete(key);
      this.#count(key, valueBytes, -1);
      next++;
    }
    records.truncatePrefix(next - 1);
  }

  /**
   * The snapshot has one piece with the number of buffers, and then the buffers of records, oldest first. They need no
   * copy, because a tail never overwrites a record.
   */
  freeze(): FrozenState {
    const name = 'the idempotency keys of runtime 4';
    const runs = this.#records.runs();
    const expected = this.#records.checksum;
    return frozenPieces(function* () {
      yield* frozenValue(name, u32, runs.length).pieces();
      let checksum = 0;
      for (const run of runs) {
        checksum = (checksum + checksumOfRecords(run)) | 0;
        yield pieceOf(run.records);
      }
      if (checksum !== expected) throw wrongSnapshot(name);
    });
  }

  /** `head` is the first piece of the snapshot, and `next` returns the others. */
  restore(head: Uint8Array, next: () => Uint8Array): void {
    function* pieces(): Generator<Uint8Array> {
      for (let left = new ByteReader(head).u32(); left > 0; left--) yield next();
    }
    let index = 1;
    this.#records.restore(index, pieces());
    for (const { key, valueBytes } of this.#oldest(ALL)) {
      this.#byKey.set(key, index++);
      this.#count(key, valueBytes, 1);
    }
  }

  *#oldest(limit: number): Generator<ReturnType<typeof readRecord>> {
    for (const bytes of this.#records.read(this.#records.firstIndex, limit, ALL))
      for (let at = 0; at < bytes.length; at = recordAfter(bytes, at)) yield readRecord(bytes, at);
  }

  #count(key: string, valueBytes: number, sign: 1 | -1): void {
    this.#outcomeBytes += sign * valueBytes;
    this.#sum = (this.#sum + Math.imul(sign, hashOfKey(key))) | 0;
  }
}

function readRecord(bytes: Uint8Array, offset: number) {
  const end = recordAfter(bytes, offset);
  const reader = new ByteReader(bytes, offset + RECORD_HEADER_BYTES, end);
  const keyBytes = reader.u16();
  const key = utf8At(bytes, reader.skip(keyBytes), keyBytes);
  const name = reader.ascii(CALL_NAME);
  const inputBytes = reader.u8();
  const isHashed = inputBytes === HASHED;
  const inputAt = reader.skip(isHashed ? FINGERPRINT_BYTES : inputBytes);
  const statusAt = reader.skip(1);
  return {
    key,
    name,
    isHashed,
    inputAt,
    statusAt,
    valueBytes: end - reader.offset,
    untilMillis: recordTime(bytes, offset),
  };
}
