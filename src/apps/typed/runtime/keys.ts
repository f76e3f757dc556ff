/** The idempotency keys that a machine remembers. None is forgotten before its time: when there are too many, new ones are refused. */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter } from '../../../service.ts';
import type { CallOutcome } from '../format/calls.ts';
import type { IdempotencyOptions } from '../format/definition.ts';
import { decodeValue, encodeValue } from '../values/index.ts';

const FINGERPRINT_CHARACTERS = 22;
const OUTCOME_BYTES_PER_KEY = 256;
/** So that a small `maxKeys` leaves space for large outcomes. */
const MIN_OUTCOME_BYTES = 16 * 1024 * 1024;
/** So that the first command after a long pause does not pay for all of them. */
const MAX_FORGOTTEN_AT_ONCE = 256;
const PIECE_BYTES = 256 * 1024;

interface Remembered {
  readonly key: string;
  readonly fingerprint: string;
  /** Fixed at first use, so that new code with a shorter `keepMillis` breaks no promise. */
  readonly untilMillis: number;
  readonly status: number;
  /** In Latin-1: a short string needs a fraction of the memory of a Uint8Array. */
  readonly value: string;
  next: Remembered | null;
}

/** Stands for a call. The order of an object's properties does not count: two processes may build the same input differently. */
export function fingerprintOf(name: string, input: Uint8Array): string {
  const bytes = Buffer.concat([Buffer.from(`${name} `), normalized(input)]);
  return hash('sha256', bytes, 'base64').slice(0, FINGERPRINT_CHARACTERS);
}

function normalized(input: Uint8Array): Uint8Array {
  try {
    return encodeValue(sorted(decodeValue(input)));
  } catch {
    return input; // The call itself fails, and says why.
  }
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [key, sorted(item)]));
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, item]) => [key, sorted(item)]));
}

export class IdempotencyKeys {
  readonly #options: Required<IdempotencyOptions>;
  readonly #byKey = new Map<string, Remembered>();
  #oldest: Remembered | null = null;
  #newest: Remembered | null = null;
  #outcomeBytes = 0;
  #checksum = 0;

  constructor(options: Required<IdempotencyOptions>) {
    this.#options = options;
  }

  get isFull(): boolean {
    const { maxKeys } = this.#options;
    const maxBytes = Math.max(MIN_OUTCOME_BYTES, maxKeys * OUTCOME_BYTES_PER_KEY);
    return this.#byKey.size >= maxKeys || this.#outcomeBytes >= maxBytes;
  }

  digest(): string {
    return `${this.#byKey.size} ${this.#checksum}`;
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** The outcome of the first call with this key; 'other' if that had another fingerprint. */
  recall(key: string, fingerprint: string): CallOutcome | 'other' | null {
    const found = this.#byKey.get(key);
    if (found === undefined) return null;
    return found.fingerprint === fingerprint
      ? { status: found.status, value: Buffer.from(found.value, 'latin1') }
      : 'other';
  }

  remember(key: string, fingerprint: string, { status, value }: CallOutcome, nowMillis: number): void {
    const untilMillis = nowMillis + this.#options.keepMillis;
    this.#add({ key, fingerprint, untilMillis, status, value: textOf(value, 'latin1'), next: null });
  }

  forgetExpired(nowMillis: number): void {
    for (let left = MAX_FORGOTTEN_AT_ONCE; left > 0; left--) {
      const oldest = this.#oldest;
      if (oldest === null || oldest.untilMillis >= nowMillis) return;
      this.#byKey.delete(oldest.key);
      this.#count(oldest, -1);
      this.#oldest = oldest.next;
      if (oldest.next === null) this.#newest = null;
    }
  }

  /** Yields the number of keys, and then pieces of keys, the oldest first. */
  *snapshot(): Generator<Uint8Array, void> {
    let writer = new ByteWriter(4);
    writer.u32(this.#byKey.size);
    yield writer.written();
    for (let one = this.#oldest; one !== null; ) {
      writer = new ByteWriter(1024);
      for (; one !== null && writer.length < PIECE_BYTES; one = one.next) {
        const key = Buffer.from(one.key);
        writer.u16(key.length);
        writer.raw(key);
        writer.ascii(one.fingerprint);
        writer.u64(one.untilMillis);
        writer.u8(one.status);
        writer.u32(one.value.length);
        writer.raw(Buffer.from(one.value, 'latin1'));
      }
      yield writer.written();
    }
  }

  restore(next: () => Uint8Array): void {
    const count = new ByteReader(next()).u32();
    while (this.#byKey.size < count)
      for (const reader = new ByteReader(next()); !reader.isAtEnd; )
        this.#add({
          key: textOf(reader.raw(reader.u16()), 'utf8'),
          fingerprint: reader.ascii(/^[\w+/]+$/),
          untilMillis: reader.u64(),
          status: reader.u8(),
          value: textOf(reader.raw(reader.u32()), 'latin1'),
          next: null,
        });
  }

  #add(one: Remembered): void {
    this.#byKey.set(one.key, one);
    this.#count(one, 1);
    if (this.#newest === null) this.#oldest = one;
    else this.#newest.next = one;
    this.#newest = one;
  }

  #count({ key, value }: Remembered, sign: 1 | -1): void {
    this.#outcomeBytes += sign * value.length;
    this.#checksum = (this.#checksum + sign * crc32(key)) | 0;
  }
}

const textOf = ({ buffer, byteOffset, length }: Uint8Array, encoding: BufferEncoding): string =>
  Buffer.from(buffer, byteOffset, length).toString(encoding);
