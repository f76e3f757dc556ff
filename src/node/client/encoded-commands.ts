/** The commands of one call, copied when they are proposed, and kept until the call ends so that it can be sent again. */
import { BufferPool } from '../../base/buffer-pool.ts';
import { assert } from '../../core/assert.ts';
import { MAX_SECTION_BYTES } from '../../wire/batch/batch.ts';
import { OUT_OF_LINE_PIECE_BYTES, type OutOfLineValue } from '../../wire/batch/bulk.ts';
import { checkEncodedSize, countEncoded } from '../../wire/batch/encoded-records.ts';
import { ENTRY_HEADER_BYTES, type EntryWriter } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES, type SessionHeader } from '../../wire/batch/session-header.ts';
import { encodePieces } from '../../wire/blob.ts';
import { putU32 } from '../../wire/byte-writer.ts';
import { PROPOSAL_HEAD_BYTES } from '../../wire/client-protocol.ts';
import { checkCommands } from './commands.ts';

const pool = new BufferPool(8 * 1024 * 1024);
const outOfLinePool = new BufferPool(24 * 1024 * 1024);
const RELEASED = Buffer.alloc(0);

export class EncodedCommands {
  #buffer: Buffer;
  readonly #isPooled: boolean;
  #end: number;
  count: number;
  /** Of its one command. Each piece has room for the proposal in front of it, so that it is sent from where it is. */
  outOfLineValue: OutOfLineValue | undefined;
  /** True while a link may read the pieces. They are then neither written to nor reused. */
  isOutOfLineValueLent = false;
  #outOfLineMemory: Buffer[] | null = null;

  /** Takes the size to begin with, which grows as needed; or the `section` and `count` of another, to which nothing is added. */
  constructor(from: number | Buffer, count = 0) {
    this.#isPooled = typeof from === 'number';
    this.#buffer = typeof from === 'number' ? pool.take(from) : from;
    this.#end = this.#isPooled ? 0 : this.#buffer.length;
    this.count = count;
  }

  /** Throws BAD_OPTION or TOO_LARGE. */
  static of(commands: readonly Uint8Array[]): EncodedCommands {
    const encoded = new EncodedCommands(checkCommands(commands) - SESSION_HEADER_BYTES);
    for (const command of commands) encoded.add(command);
    return encoded;
  }

  /** Throws BAD_OPTION or TOO_LARGE. The copy is checked, because another thread could change shared memory. */
  static ofEncoded(records: Uint8Array): EncodedCommands {
    checkEncodedSize(records, MAX_SECTION_BYTES - SESSION_HEADER_BYTES);
    const encoded = new EncodedCommands(records.length);
    encoded.#buffer.set(records);
    encoded.#end = records.length;
    encoded.count = countEncoded(encoded.#buffer.subarray(0, encoded.#end));
    return encoded;
  }

  /** Size in a frame or batch, with the session header. */
  get bytes(): number {
    return SESSION_HEADER_BYTES + this.#end;
  }

  /** Valid until `release`. */
  get section(): Buffer {
    return this.#buffer.subarray(0, this.#end);
  }

  /** `command` must have been checked. */
  add(command: Uint8Array): void {
    const { length } = command;
    const start = this.#end;
    const end = start + ENTRY_HEADER_BYTES + length;
    if (end > this.#buffer.length) this.#grow(end);
    const buffer = this.#buffer;
    putU32(buffer, start, length);
    if (length > 0) buffer.set(command, start + ENTRY_HEADER_BYTES);
    this.#end = end;
    this.count++;
  }

  /** `bytes` must have been checked. */
  addOutOfLineValue(bytes: Uint8Array): void {
    const headroom = PROPOSAL_HEAD_BYTES + this.bytes;
    const memory: Buffer[] = [];
    const allocate = (length: number): Uint8Array => {
      memory.push(outOfLinePool.take(headroom + length));
      return memory.at(-1)!.subarray(headroom, headroom + length);
    };
    this.outOfLineValue = {
      length: bytes.length,
      pieces: [...encodePieces([bytes], OUT_OF_LINE_PIECE_BYTES, allocate)],
    };
    this.#outOfLineMemory = memory;
  }

  writeTo(writer: EntryWriter, session: SessionHeader | null): void {
    assert(this.#buffer !== RELEASED, 'the commands of a call that has ended are not sent');
    writer.appendSection(this.section, this.count, session);
  }

  /** Gives the memory to later calls. */
  release(): void {
    if (this.#isPooled) pool.give(this.#buffer);
    this.#buffer = RELEASED;
    if (this.#outOfLineMemory !== null && !this.isOutOfLineValueLent)
      for (const buffer of this.#outOfLineMemory.splice(0)) outOfLinePool.give(buffer);
  }

  #grow(bytes: number): void {
    const grown = pool.take(Math.max(bytes, 2 * this.#buffer.length));
    this.#buffer.copy(grown, 0, 0, this.#end);
    pool.give(this.#buffer);
    this.#buffer = grown;
  }
}
