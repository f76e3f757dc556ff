/**
 * Binary format of log entries, queries and answers of the key-value store. Integers are little-endian. A command such
 * as `SET key value` is a list of words: `u32 count`, then `u32 length, bytes` for each word.
 *
 * A log entry begins with its kind, a `u8`. What follows depends on the kind:
 *   0 (tick): nothing. 1 (command): one command. 6 (pipeline): `u32 count`, then the commands.
 *   4 (transaction): `u32 count`, watched keys as `u8 database, u32 length, key, f64 log index`, then as for kind 6.
 * Up to two settings may come before the kind: `u8 5, u32 memory limit in MiB`, then `u8 3, u8 database`.
 * Query: `u8 kind, u8 database, f64 time in ms, u32 count`, then read commands (kind 0) or keys to watch (kind 2).
 * Answer: `u8`, 1 if an expired key must be deleted first. Then `u32 count` and the replies; for WATCH `f64 log index`.
 */

/** Kinds of log entries. */
export const ENTRY = {
  tick: 0,
  command: 1,
  place: 3,
  transaction: 4,
  memory: 5,
  pipeline: 6,
} as const;
export const QUERY = { commands: 0, watch: 2 } as const;

/** In a group of logged commands, PING and others that need no data are replaced by an empty name and their reply. */
export const REPLY = Buffer.alloc(0);

export interface Watch {
  readonly database: number;
  readonly key: Buffer;
  /** Index of the last log entry that was applied when the client watched the key. */
  readonly index: number;
}

export const TICK: Uint8Array = Uint8Array.of(ENTRY.tick);

/** Settings at the start of a log entry: the database to use, and the memory limit in MiB (0: no change). */
export interface Setting {
  readonly database: number;
  readonly maxMemory: number;
}

const NO_SETTING: Setting = { database: 0, maxMemory: 0 };

export function sizeOfWords(words: readonly Uint8Array[]): number {
  let size = 4;
  for (const word of words) size += 4 + word.length;
  return size;
}

export const sizeOfWatch = (key: Uint8Array): number => 1 + 4 + key.length + 8;

const sizeOfSetting = ({ database, maxMemory }: Setting): number => (maxMemory > 0 ? 5 : 0) + (database > 0 ? 2 : 0);

export const sizeOfCommand = (words: readonly Uint8Array[], setting: Setting): number =>
  sizeOfSetting(setting) + 1 + sizeOfWords(words);

export function encodeCommand(words: readonly Uint8Array[], setting = NO_SETTING): Buffer {
  const writer = Writer.at(setting, 1 + sizeOfWords(words));
  writer.byte(ENTRY.command);
  writer.words(words);
  return writer.bytes;
}

export function encodeTransaction(
  watches: readonly Watch[],
  commands: readonly (readonly Uint8Array[])[],
  setting = NO_SETTING,
): Buffer {
  let size = 1 + 4 + 4;
  for (const { key } of watches) size += sizeOfWatch(key);
  for (const words of commands) size += sizeOfWords(words);
  const writer = Writer.at(setting, size);
  writer.byte(ENTRY.transaction);
  writer.count(watches.length);
  for (const { database: where, key, index } of watches) {
    writer.byte(where);
    writer.word(key);
    writer.float(index);
  }
  writer.count(commands.length);
  for (const words of commands) writer.words(words);
  return writer.bytes;
}

export function encodePipeline(commands: readonly { words: readonly Uint8Array[] }[], setting: Setting): Buffer {
  let size = 1 + 4;
  for (const { words } of commands) size += sizeOfWords(words);
  const writer = Writer.at(setting, size);
  writer.byte(ENTRY.pipeline);
  writer.count(commands.length);
  for (const { words } of commands) writer.words(words);
  return writer.bytes;
}

/** Encode a query with read commands. `clock`: the reader's time in ms, which decides whether keys have expired. */
export function encodeQuery(clock: number, commands: readonly (readonly Uint8Array[])[], database = 0): Buffer {
  let size = 1 + 1 + 8 + 4;
  for (const words of commands) size += sizeOfWords(words);
  const writer = new Writer(size);
  writer.byte(QUERY.commands);
  writer.byte(database);
  writer.float(clock);
  writer.count(commands.length);
  for (const words of commands) writer.words(words);
  return writer.bytes;
}

export function encodeWatchQuery(clock: number, keys: readonly Uint8Array[], database = 0): Buffer {
  const writer = new Writer(1 + 1 + 8 + sizeOfWords(keys));
  writer.byte(QUERY.watch);
  writer.byte(database);
  writer.float(clock);
  writer.words(keys);
  return writer.bytes;
}

export interface Answer {
  /** True if the query stopped at an expired key. After a later log entry deletes it, the query can go on. */
  readonly clockBehind: boolean;
  /** Number of commands that were answered. The remaining commands must be sent again. */
  readonly answered: number;
  readonly replies: Uint8Array;
}

export function encodeAnswer(clockBehind: boolean, answered: number, replies: string): Buffer {
  const bytes = Buffer.allocUnsafe(5 + replies.length);
  bytes[0] = clockBehind ? 1 : 0;
  bytes.writeUInt32LE(answered, 1);
  bytes.write(replies, 5, 'latin1');
  return bytes;
}

export function decodeAnswer(answer: Uint8Array): Answer {
  const reader = new WordReader(answer);
  return { clockBehind: reader.byte() === 1, answered: reader.count(), replies: answer.subarray(5) };
}

/** Answer WATCH with null if a key has expired but still exists. Deleting the key after WATCH would make EXEC fail. */
export function encodeWatchAnswer(index: number | null): Buffer {
  const writer = new Writer(9);
  writer.byte(index === null ? 1 : 0);
  writer.float(index ?? 0);
  return writer.bytes;
}

export function decodeWatchAnswer(answer: Uint8Array): number | null {
  const reader = new WordReader(answer);
  const isBehind = reader.byte() === 1;
  const index = reader.float();
  return isBehind ? null : index;
}

class Writer {
  readonly bytes: Buffer;
  #offset = 0;

  constructor(size: number) {
    this.bytes = Buffer.allocUnsafe(size);
  }

  static at(setting: Setting, size: number): Writer {
    const { database, maxMemory } = setting;
    const writer = new Writer(sizeOfSetting(setting) + size);
    if (maxMemory > 0) {
      writer.byte(ENTRY.memory);
      writer.count(maxMemory);
    }
    if (database > 0) {
      writer.byte(ENTRY.place);
      writer.byte(database);
    }
    return writer;
  }

  byte(value: number): void {
    this.#offset = this.bytes.writeUInt8(value, this.#offset);
  }

  count(value: number): void {
    this.#offset = this.bytes.writeUInt32LE(value, this.#offset);
  }

  float(value: number): void {
    this.#offset = this.bytes.writeDoubleLE(value, this.#offset);
  }

  word(word: Uint8Array): void {
    this.count(word.length);
    this.bytes.set(word, this.#offset);
    this.#offset += word.length;
  }

  words(words: readonly Uint8Array[]): void {
    this.count(words.length);
    for (const word of words) this.word(word);
  }
}

/** These methods of Buffer work on any Uint8Array. Making a Buffer of each log entry would take as long as a SET. */
const { latin1Slice, readDoubleLE, readUInt32LE } = Buffer.prototype as Buffer & {
  latin1Slice(start: number, end: number): string;
};

/** Decodes log entries and queries. Every length is checked before the bytes are read or memory is allocated. */
export class WordReader {
  readonly #bytes: Uint8Array;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  byte(): number {
    this.#need(1);
    return this.#bytes[this.#offset++] as number;
  }

  count(): number {
    this.#need(4);
    const value = readUInt32LE.call(this.#bytes, this.#offset);
    this.#offset += 4;
    return value;
  }

  /** Reads a `u64`. A small value becomes a small integer, which takes JavaScript half the memory of a float. */
  integer(): number {
    const low = this.count();
    const high = this.count();
    return high === 0 ? low : low + high * 2 ** 32;
  }

  float(): number {
    this.#need(8);
    const value = readDoubleLE.call(this.#bytes, this.#offset);
    this.#offset += 8;
    return value;
  }

  word(): string {
    const length = this.count();
    this.#need(length);
    const start = this.#offset;
    this.#offset += length;
    return latin1Slice.call(this.#bytes, start, this.#offset);
  }

  words(): string[] {
    // Not by `list`: almost every log entry comes here, and its callback would cost as much as a word.
    const count = this.count();
    this.#need(4 * count);
    const words = new Array<string>(count);
    for (let at = 0; at < count; at++) words[at] = this.word();
    return words;
  }

  list<T>(item: () => T): T[] {
    const count = this.count();
    this.#need(4 * count); // every item takes at least 4 bytes
    const items: T[] = [];
    for (let read = 0; read < count; read++) items.push(item());
    return items;
  }

  end(): void {
    if (!this.isAtEnd) throw new Error('bytes after the end of the command');
  }

  #need(length: number): void {
    if (this.#offset + length > this.#bytes.length) throw new Error('the command ends too early');
  }
}
