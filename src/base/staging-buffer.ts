/**
 * Carries bytes from one thread to another. The usual way is to allocate an `ArrayBuffer` and to transfer it in a
 * message. That copies nothing, but both threads must register the buffer with their garbage collectors, which costs far
 * more than copying a few kilobytes. So small payloads travel in memory that the two threads share, and the message only
 * says where they are.
 *
 * One thread writes, and one thread reads. The reader copies each payload out of the shared memory, so nothing that it
 * keeps can change later. The writer begins at the front again whenever the reader has taken everything. If the shared
 * memory is full, or a payload is large, the payload gets a buffer of its own. So the writer never waits.
 */
import { bufferView } from './bytes.ts';

/** The guards of a typed state machine later replace this function with a slower one, which fills buffers with zeros. */
const { allocUnsafeSlow } = Buffer;

const CAPACITY_BYTES = 128 * 1024;
/** Above this size, transferring a buffer costs less than copying it. */
const MAX_STAGED_BYTES = 32 * 1024;
/**
 * The memory begins with a word that counts the payloads which the reader has not taken yet. Each payload follows a word
 * that holds its length. A word takes eight bytes, which keeps the payloads aligned (see `copyInto` in bytes.ts).
 */
const WORD_BYTES = 8;
const UNREAD = 0;

/** What a message holds in place of a payload: its offset in the shared memory, which is never 0, or its own buffer. */
export type Parcel = number | ArrayBuffer;

const NOTHING: readonly ArrayBuffer[] = [];

/** Returns the buffers that must be transferred with a message that holds `parcel`. */
export const transferListOf = (parcel: Parcel): readonly ArrayBuffer[] =>
  typeof parcel === 'number' ? NOTHING : [parcel];

export class StagingBuffer {
  /** Pass this memory to the other thread, which makes its own `StagingBuffer` of it. */
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;
  /** Where the writer's last payload ends. */
  #end = WORD_BYTES;

  constructor(memory = new SharedArrayBuffer(CAPACITY_BYTES)) {
    this.memory = memory;
    this.#words = new Int32Array(memory);
  }

  /** For the writer: returns room for a payload, in the shared memory if possible. Fill it, and send `parcelOf(room)`. */
  readonly allocate = (length: number): Buffer => this.reserve(length) ?? allocUnsafeSlow(length);

  /** For the writer: returns room in the shared memory, at a multiple of eight bytes. Returns null if there is none. */
  reserve(length: number): Buffer | null {
    if (length > MAX_STAGED_BYTES) return null;
    const start = (Atomics.load(this.#words, UNREAD) === 0 ? WORD_BYTES : this.#end) + WORD_BYTES;
    if (start + length > CAPACITY_BYTES) return null;
    this.#end = start + Math.ceil(length / WORD_BYTES) * WORD_BYTES;
    this.#words[lengthWordOf(start)] = length;
    Atomics.add(this.#words, UNREAD, 1);
    return bufferView(this.memory, start, length);
  }

  /** For the writer: returns the parcel for a result of `allocate`. */
  parcelOf({ buffer, byteOffset }: Uint8Array): Parcel {
    return buffer === this.memory ? byteOffset : (buffer as ArrayBuffer);
  }

  /** For the reader: returns the payload in memory of the reader's own. Each parcel must be opened exactly once. */
  open(parcel: Parcel): Buffer {
    if (typeof parcel !== 'number') return bufferView(parcel, 0, parcel.byteLength);
    const length = this.lengthAt(parcel);
    const copy = Buffer.allocUnsafe(length);
    copy.set(new Uint8Array(this.memory, parcel, length));
    this.release();
    return copy;
  }

  /** For a reader that makes its own copy: returns the length of the payload at this offset of `memory`. */
  lengthAt(offset: number): number {
    return Atomics.load(this.#words, lengthWordOf(offset));
  }

  /** For a reader that makes its own copy: declares that it has finished with one payload. */
  release(): void {
    Atomics.sub(this.#words, UNREAD, 1);
  }
}

const lengthWordOf = (start: number): number => (start - WORD_BYTES) / Int32Array.BYTES_PER_ELEMENT;

/**
 * Call this when a thread starts that is going to transfer buffers. Until a thread's first transfer, V8 compiles code that
 * assumes that no buffer is ever detached. That transfer then discards all optimized code that uses a typed array. Small
 * payloads are staged, so the first transfer would otherwise come late and under load, for example with a snapshot.
 */
export function expectTransfers(): void {
  const buffer = new ArrayBuffer(1);
  structuredClone(buffer, { transfer: [buffer] });
}
