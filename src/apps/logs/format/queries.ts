/**
 * Binary format of queries to the named logs and of their answers. Integers are little-endian, names are a `u8 length`
 * and ASCII text. A query is a `u8 kind`, and then:
 *
 *   read: name, u64 first index that is wanted (0: the oldest), u64 first time that is wanted, u32 most records,
 *     u32 milliseconds to wait. Answer: u64 id of the log, u8 closed, u64 its first and next index, u64 index of the first record in the answer, and the records as
 *     records.ts keeps them.
 *   status: name. Answer: u64 first index, next index, fence and bytes, the retention (see tiers.ts), and the cursors.
 *   list: how the wanted names begin, and the name that they come after; both may be empty. Answer: names.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { NAME, readCursor } from './operations.ts';
import { type Retention, readRetention } from './tiers.ts';

export const QUERY = { read: 1, status: 3, list: 4, catalog: 16, plan: 17 } as const;

export interface ReadQuery {
  readonly log: string;
  readonly from: number;
  readonly sinceMillis: number;
  readonly limit: number;
  /** How long a worker may wait until the page has a record. */
  readonly waitMillis: number;
}

/** What `read` and `follow` yield. */
export interface LogRecord {
  readonly index: number;
  /** The leader's clock when it was appended, in milliseconds since 1970. It never decreases. */
  readonly timestampMillis: number;
  /** View of a buffer of a mebibyte and more. Copy the bytes if you keep them for long. */
  readonly bytes: Uint8Array;
}

export interface Page {
  /** A log that is deleted and made again gets another one. 0: there is no such log. */
  readonly id: number;
  /** Whether the log takes no more records. */
  readonly isClosed: boolean;
  readonly firstIndex: number;
  readonly nextIndex: number;
  readonly records: readonly LogRecord[];
  /** The index after the last record of the page. */
  readonly end: number;
}

/** The state of one named log. */
export interface LogStatus {
  /** Index of the oldest record; if there is none, of the next one. */
  readonly firstIndex: number;
  /** Index of the newest record, or `firstIndex - 1` if there is none. */
  readonly lastIndex: number;
  /** The newest fence that `acquire` has given out; 0 if nobody has called it. */
  readonly fence: number;
  /** Size of the records, counting 12 bytes more for each. After a trim or a fork it may be too high for a few seconds. */
  readonly bytes: number;
  readonly retention: Retention;
  readonly cursors: ReadonlyMap<string, number>;
}

export function encodeRead({ log, from, sinceMillis, limit, waitMillis }: ReadQuery): Uint8Array {
  const writer = begin(QUERY.read, log);
  writer.u64(from);
  writer.u64(sinceMillis);
  writer.u32(limit);
  writer.u32(waitMillis);
  return writer.written();
}

export function decodeRead(query: Uint8Array): ReadQuery {
  const reader = new ByteReader(query, 1);
  const [log, from, sinceMillis] = [reader.ascii(NAME), reader.u64(), reader.u64()];
  return { log, from, sinceMillis, limit: reader.u32(), waitMillis: reader.u32() };
}

/** A page without its records. `start`: the index of the first one. */
export type PageHead = Omit<Page, 'records' | 'end'> & { readonly start: number };

export const decodePageHead = (answer: Uint8Array): PageHead => readPageHead(new ByteReader(answer));

function readPageHead(reader: ByteReader): PageHead {
  const [id, isClosed, firstIndex, nextIndex] = [reader.u64(), reader.flag(), reader.u64(), reader.u64()];
  return { id, isClosed, firstIndex, nextIndex, start: reader.u64() };
}

export function decodePage(answer: Uint8Array): Page {
  const reader = new ByteReader(answer);
  const { id, isClosed, firstIndex, nextIndex, start } = readPageHead(reader);
  const records: LogRecord[] = [];
  let end = start;
  while (reader.offset < answer.length) {
    const length = reader.u32();
    records.push({ index: end++, timestampMillis: reader.u64(), bytes: reader.raw(length) });
  }
  return { id, isClosed, firstIndex, nextIndex, records, end };
}

export const encodeStatus = (log: string): Uint8Array => begin(QUERY.status, log).written();

export function decodeStatus(answer: Uint8Array): LogStatus {
  const reader = new ByteReader(answer);
  const numbers = { firstIndex: reader.u64(), lastIndex: reader.u64() - 1, fence: reader.u64(), bytes: reader.u64() };
  const retention = { ...readRetention(reader) };
  const cursors = new Map<string, number>();
  while (reader.offset < answer.length) {
    const { name, position } = readCursor(reader);
    cursors.set(name, position);
  }
  return { ...numbers, retention, cursors };
}

export function encodeList(prefix: string, after: string): Uint8Array {
  const writer = begin(QUERY.list, prefix);
  writer.ascii(after);
  return writer.written();
}

export function decodeNames(answer: Uint8Array): readonly string[] {
  const reader = new ByteReader(answer);
  const names: string[] = [];
  while (reader.offset < answer.length) names.push(reader.ascii(NAME));
  return names;
}

function begin(kind: number, name: string): ByteWriter {
  const writer = new ByteWriter(256);
  writer.u8(kind);
  writer.ascii(name);
  return writer;
}
