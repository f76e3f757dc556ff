/**
 * Holds a client's copy of the commands of one call, in the format in which they are sent: each command as a u32 length
 * and its bytes. The copy is made when the commands are proposed, so the caller may reuse its buffers immediately. The
 * copy is kept until the call ends, so that a retry can send it again. `release` then returns its memory to a pool.
 */
import { BufferPool } from '../../base/buffer-pool.ts';
import { copyInto } from '../../base/bytes.ts';
import { assert } from '../../core/assert.ts';
import { MAX_SECTION_BYTES } from '../../wire/batch/batch.ts';
import { checkEncodedSize, countEncoded } from '../../wire/batch/encoded-records.ts';
import { ENTRY_HEADER_BYTES, type EntryWriter } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES, type SessionHeader } from '../../wire/batch/session-header.ts';
import { u32At } from '../../wire/byte-reader.ts';
import { putU32 } from '../../wire/byte-writer.ts';
import { checkCommands } from './commands.ts';

/** Where the memory for commands comes from. An embedded node has a pool in memory that its threads share. */
export type CommandPool = Pick<BufferPool, 'take' | 'give'>;

const ownPool = new BufferPool(32 * 1024 * 1024);
const RELEASED = Buffer.alloc(0);

export class EncodedCommands {
  #buffer: Buffer;
  /** The pool to which `#buffer` must be returned; null if it is not this object's to return. */
  #pool: CommandPool | null;
  #end: number;
  count: number;
  /** The out-of-line value, if the call has one. Such a call has exactly one command, and the value lies behind it. */
  outOfLineValue: Uint8Array | undefined;

  /**
   * @param from - Either the capacity in bytes of a new, empty instance, or a buffer of encoded commands. Such a buffer
   * is used without a copy, and no commands may be added to it.
   * @param count - The number of commands in `from`, if that is a buffer.
   */
  constructor(from: number | Buffer, count = 0, pool: CommandPool = ownPool) {
    this.#pool = typeof from === 'number' ? pool : null;
    this.#buffer = typeof from === 'number' ? pool.take(from) : from;
    this.#end = typeof from === 'number' ? 0 : this.#buffer.length;
    this.count = count;
  }

  /** Checks and copies `commands`. Throws BAD_OPTION or TOO_LARGE. */
  static of(given: readonly Uint8Array[], pool?: CommandPool): EncodedCommands {
    // Read the caller's array only once. If it has getters or a custom iterator, a second read could differ.
    const commands: readonly Uint8Array[] = Array.isArray(given) ? [...given] : [];
    const encoded = new EncodedCommands(checkCommands(commands) - SESSION_HEADER_BYTES, 0, pool);
    for (const command of commands) encoded.add(command);
    return encoded;
  }

  /**
   * Copies commands that the caller has already encoded. Throws BAD_OPTION or TOO_LARGE. The copy is validated rather
   * than the original, because the original may be in shared memory, where another thread could still change it.
   */
  static ofEncoded(records: Uint8Array, pool?: CommandPool): EncodedCommands {
    checkEncodedSize(records, MAX_SECTION_BYTES - SESSION_HEADER_BYTES);
    const encoded = new EncodedCommands(records.length, 0, pool);
    copyInto(encoded.#buffer, 0, records);
    encoded.#end = records.length;
    try {
      encoded.count = countEncoded(encoded.section);
    } catch (error) {
      encoded.release();
      throw error;
    }
    return encoded;
  }

  /** The reverse of `withValue`, without a copy: `bytes` holds one encoded command, and then its out-of-line value. */
  static ofValued(bytes: Buffer): EncodedCommands {
    const encoded = new EncodedCommands(bytes, 1);
    encoded.#end = ENTRY_HEADER_BYTES + u32At(bytes, 0);
    encoded.outOfLineValue = bytes.subarray(encoded.#end);
    return encoded;
  }

  /** The number of bytes that the commands take in a frame or batch, including the session header. */
  get bytes(): number {
    return SESSION_HEADER_BYTES + this.#end;
  }

  /** The encoded commands, without a session header. The view is valid until `release`. */
  get section(): Buffer {
    return this.#buffer.subarray(0, this.#end);
  }

  /** Like `section`, but followed by the out-of-line value, if there is one. */
  get withValue(): Buffer {
    return this.#buffer.subarray(0, this.#end + (this.outOfLineValue?.length ?? 0));
  }

  /** Appends a copy of `command`, which must have passed `checkCommand`. */
  add(command: Uint8Array): void {
    const { length } = command;
    const start = this.#end;
    const end = start + ENTRY_HEADER_BYTES + length;
    if (end > this.#buffer.length) this.#grow(end);
    const buffer = this.#buffer;
    putU32(buffer, start, length);
    if (length > 0) copyInto(buffer, start + ENTRY_HEADER_BYTES, command);
    this.#end = end;
    this.count++;
  }

  /** Attaches a copy of an out-of-line value, which must have passed `checkOutOfLineValue`. */
  addOutOfLineValue(bytes: Uint8Array): void {
    assert(this.count === 1, 'an out-of-line value belongs to a call with exactly one command');
    const end = this.#end + bytes.length;
    if (end > this.#buffer.length) this.#grow(end);
    copyInto(this.#buffer, this.#end, bytes);
    this.outOfLineValue = this.#buffer.subarray(this.#end, end);
  }

  writeTo(writer: EntryWriter, session: SessionHeader | null): void {
    assert(this.#buffer !== RELEASED, 'the commands of a call that has ended are not sent');
    writer.appendSection(this.section, this.count, session);
  }

  /** Returns the buffer of the commands. The caller must give it back to the pool, which `release` no longer does. */
  takeOverBuffer(): Buffer {
    this.#pool = null;
    return this.#buffer;
  }

  /** Returns the memory to the pools. Call this when the call has ended. A second call does nothing. */
  release(): void {
    this.#pool?.give(this.#buffer);
    this.#pool = null;
    this.#buffer = RELEASED;
  }

  #grow(bytes: number): void {
    const pool = this.#pool;
    assert(pool !== null, 'commands are added only to a buffer from a pool');
    const grown = pool.take(Math.max(bytes, 2 * this.#buffer.length));
    copyInto(grown, 0, this.section);
    pool.give(this.#buffer);
    this.#buffer = grown;
  }
}
