/**
 * Encodes and decodes the log entries, queries and answers of the key-value store (machine.ts).
 *
 * Integers are little-endian. A word is `u32 length, bytes`, and a list is `u32 count, items`. A command such as
 * `SET key value` is a list of words. Replies are in the Redis protocol.
 */

import { keepShape } from '../../base/keep-shape.ts';
import { ByteReader } from '../../wire/byte-reader.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';

/** The first byte of a log entry. */
export const ENTRY = {
  /** One command follows. The result is its reply. */
  command: 1,
  /** A list of commands follows. The result is an array of their replies. */
  transaction: 2,
  /**
   * One word follows, and is returned unchanged as the result. The word is a reply that is known in advance, such as
   * the reply to PING. Sending it through the log keeps it in order with the replies to the client's other requests.
   */
  reply: 3,
  /** A list of entries of the other kinds follows. The result is an `Answer`. */
  pipeline: 4,
} as const;

/** The first byte of a query. */
export const QUERY = {
  /** A list of read commands follows, which all see the same state. The result is an `Answer`. */
  commands: 1,
  /** `u32 end` follows (see `encodeKeysQuery`). The result is a `KeyPage`, as `u32 start` and a list of words. */
  keys: 2,
} as const;

/**
 * The work for one request of a Redis client. Words are byte arrays in a step that is to be encoded, and latin1 strings
 * in a step that was decoded.
 */
export type Step<Word = Uint8Array> =
  | { readonly kind: 'command'; readonly words: readonly Word[] }
  | { readonly kind: 'transaction'; readonly commands: readonly (readonly Word[])[] }
  | { readonly kind: 'reply'; readonly reply: string };

/**
 * A step that is already encoded for the log. It takes far less memory than a `Step` with many small words. And it does
 * not keep socket buffers alive, whereas the words of a `Step` are views of such buffers.
 */
export type Encoded = { readonly kind: 'encoded'; readonly bytes: Uint8Array };

/**
 * The result of a pipeline or a query: `u32 answered`, then that many replies. The store stops early if the replies
 * grow large, and the caller must send the unanswered requests again.
 */
interface Answer {
  readonly answered: number;
  readonly replies: Uint8Array;
}

/**
 * One page of the store's keys. The store lists its keys in the order of their creation, and `start` is the position of
 * the page's first key in that list. Long keys are truncated.
 */
interface KeyPage {
  readonly start: number;
  readonly keys: readonly string[];
}

type Words = readonly Uint8Array[];

function sizeOfList<Item>(items: readonly Item[], sizeOf: (item: Item) => number): number {
  let size = 4;
  for (const item of items) size += sizeOf(item);
  return size;
}

const sizeOfWord = (word: Uint8Array): number => 4 + word.length;

export const sizeOfWords = (words: Words): number => sizeOfList(words, sizeOfWord);

export function sizeOfStep(step: Step | Encoded): number {
  if (step.kind === 'encoded') return step.bytes.length;
  if (step.kind === 'command') return 1 + sizeOfWords(step.words);
  return 1 + (step.kind === 'transaction' ? sizeOfList(step.commands, sizeOfWords) : 4 + step.reply.length);
}

function writeList<Item>(writer: ByteWriter, items: readonly Item[], write: (writer: ByteWriter, item: Item) => void) {
  writer.u32(items.length);
  for (const item of items) write(writer, item);
}

function writeWord(writer: ByteWriter, word: Uint8Array): void {
  writer.u32(word.length);
  writer.raw(word);
}

export const writeWords = (writer: ByteWriter, words: Words): void => writeList(writer, words, writeWord);

function writeStep(writer: ByteWriter, step: Step | Encoded): void {
  if (step.kind !== 'encoded') writer.u8(ENTRY[step.kind]);
  if (step.kind === 'encoded') writer.raw(step.bytes);
  else if (step.kind === 'command') writeWords(writer, step.words);
  else if (step.kind === 'transaction') writeList(writer, step.commands, writeWords);
  else writeWord(writer, Buffer.from(step.reply, 'latin1'));
}

export function encodeStep(step: Step | Encoded): Buffer {
  const bytes = Buffer.allocUnsafe(sizeOfStep(step));
  writeStep(new ByteWriter(bytes), step);
  return bytes;
}

export const encodeCommand = (words: Words): Buffer => encodeStep({ kind: 'command', words });

export const encodeTransaction = (commands: readonly Words[]): Buffer => encodeStep({ kind: 'transaction', commands });

/** Encodes a transaction of `count` commands. `commands` holds the output of `writeWords` for each command. */
export function transactionOf(count: number, commands: Uint8Array): Encoded {
  const bytes = Buffer.alloc(5 + commands.length, ENTRY.transaction);
  bytes.set(commands, bytes.writeUInt32LE(count, 1));
  return { kind: 'encoded', bytes };
}

export function encodePipeline(steps: readonly (Step | Encoded)[]): Uint8Array {
  const writer = new ByteWriter(1 + sizeOfList(steps, sizeOfStep));
  writer.u8(ENTRY.pipeline);
  writeList(writer, steps, writeStep);
  return writer.written();
}

export function encodeQuery(commands: readonly Words[]): Uint8Array {
  const writer = new ByteWriter(1 + sizeOfList(commands, sizeOfWords));
  writer.u8(QUERY.commands);
  writeList(writer, commands, writeWords);
  return writer.written();
}

export function encodeAnswer(answered: number, replies: string): Buffer {
  const bytes = Buffer.allocUnsafe(4 + replies.length);
  bytes.write(replies, bytes.writeUInt32LE(answered), 'latin1');
  return bytes;
}

export function decodeAnswer(answer: Uint8Array): Answer {
  const reader = new ByteReader(answer);
  return { answered: reader.u32(), replies: reader.rest() };
}

/**
 * Encodes a query for the page of keys before position `end`, by default for the last page.
 *
 * A caller that reads the pages from last to first misses no key that exists the whole time. The reason is that a
 * deletion can move other keys only to lower positions, so an unread key never moves into a page that was already read.
 */
export function encodeKeysQuery(end = 0xffff_ffff): Buffer {
  const bytes = Buffer.alloc(5, QUERY.keys);
  bytes.writeUInt32LE(end, 1);
  return bytes;
}

export function encodeKeyPage({ start, keys }: KeyPage): Uint8Array {
  const writer = new ByteWriter(4);
  writer.u32(start);
  writer.raw(encodeTexts(keys));
  return writer.written();
}

export function decodeKeyPage(answer: Uint8Array): KeyPage {
  const reader = new WordReader(answer);
  return { start: reader.u32(), keys: reader.words() };
}

/** Encodes latin1 texts as a list of words. */
function encodeTexts(texts: readonly string[]): Buffer {
  const bytes = Buffer.allocUnsafe(sizeOfList(texts, (text) => 4 + text.length));
  let offset = bytes.writeUInt32LE(texts.length);
  for (const text of texts) {
    offset = bytes.writeUInt32LE(text.length, offset);
    offset += bytes.write(text, offset, 'latin1');
  }
  return bytes;
}

/** Reads words as latin1 text. Every length is checked before bytes are read or memory is allocated. */
export class WordReader extends ByteReader {
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    super(bytes);
    this.#bytes = bytes;
  }

  word(): string {
    return this.latin1();
  }

  words(): string[] {
    // This could be `this.list(() => this.word())`, but the loop is written out for speed. Almost every log entry is
    // read here, and each call of a callback would take as long as reading a word.
    const words = new Array<string>(this.#count());
    for (let at = 0; at < words.length; at++) words[at] = this.word();
    return words;
  }

  list<Item>(read: () => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.#count(); left > 0; left--) items.push(read());
    return items;
  }

  /** Reads one step. The caller has already read its first byte, `kind`. */
  step(kind: number): Step<string> {
    if (kind === ENTRY.command) return { kind: 'command', words: this.words() };
    if (kind === ENTRY.transaction) return { kind: 'transaction', commands: this.list(() => this.words()) };
    if (kind === ENTRY.reply) return { kind: 'reply', reply: this.word() };
    throw new Error('not an entry of the key-value store');
  }

  /**
   * Reads the count of a list. Every item takes at least 4 bytes, so a count that the remaining bytes cannot hold is
   * refused.
   */
  #count(): number {
    const count = this.u32();
    if (4 * count > this.#bytes.length - this.offset) throw new Error('the list ends too early');
    return count;
  }
}
keepShape(new WordReader(new Uint8Array(0)));
