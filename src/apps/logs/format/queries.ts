/**
 * Binary format of queries to the named logs and of their answers. A query begins with a `u8 kind`. Reads are written by hand,
 * since they are the frequent ones:
 *
 *   read: name, u64 first index that is wanted (0: the oldest), u64 first time that is wanted, u32 most records,
 *     u32 milliseconds to wait, and from a reader that takes read tokens, u32 bytes that it wants them for. Answer: u64 id of the log,
 *     u8 closed, u64 its first and next index, its EPOCHS, u64 index of the first record in the answer, and the records as
 *     records.ts keeps them; or read tokens, as in flushed-page.ts. Of a long record the answer has only the header: see PART_QUERY.
 */

import { ByteReader, u32At } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import type { DataBlobCatalog } from '../../../wire/data-blob.ts';
import { EPOCHS, type Lineage, logIdAt, type RecordPlace } from './epochs.ts';
import { NAME_FIELD, NAME_OR_NOTHING_FIELD, NAMES } from './names.ts';
import { NAME } from './operations.ts';
import { RECORD_HEADER_BYTES, recordTime } from './records.ts';
import { RETENTION, type Retention } from './tiers.ts';

const { custom, flag, list, nullable, repeated, struct, tagged, u32, u64 } = codec;

export const QUERY = {
  read: 1,
  part: 2,
  status: 3,
  list: 4,
  catalog: 16,
  plan: 17,
  flushed: 18,
  changes: 64,
  sizes: 80,
} as const;

export interface ReadQuery {
  readonly log: string;
  readonly from: number;
  readonly sinceMillis: number;
  readonly limit: number;
  /** How long a worker may wait until the page has a record. */
  readonly waitMillis: number;
  /** The worker may answer with read tokens for about so many bytes. Absent if it must send the records itself. */
  readonly readTokenBytes?: number;
}

/** What `read` and `follow` yield. */
export interface LogRecord extends RecordPlace {
  /** The log's time when it was appended, in milliseconds since 1970. It never decreases. */
  readonly timestampMillis: number;
  /** View of a buffer of a mebibyte and more. Copy the bytes if you keep them for long. */
  readonly bytes: Uint8Array;
}

export interface Page extends Lineage {
  /** Whether the log takes no more records. */
  readonly isClosed: boolean;
  readonly firstIndex: number;
  readonly nextIndex: number;
  readonly records: readonly LogRecord[];
  /** The index after the last record of the page. */
  readonly end: number;
  /** Set if the page has no records, because the next one is long. */
  readonly long?: { readonly length: number; readonly timestampMillis: number };
}

/** The state of one named log. */
export interface LogStatus {
  /** Index of the oldest record; if there is none, of the next one. */
  readonly firstIndex: number;
  /** Index of the newest record, or `firstIndex - 1` if there is none. */
  readonly lastIndex: number;
  /** That of the record `lastIndex`, for `after` and `basedOn`; 0 if there is no such log. */
  readonly logId: number;
  /** The newest fence that `acquire` has given out; 0 if nobody has called it. */
  readonly fence: number;
  /** Size of the records, counting 12 bytes more for each. After a trim or a fork it may be too high for a few seconds. */
  readonly bytes: number;
  /** The age and size beyond which old records are dropped. */
  readonly retention: Retention;
  /** The position of each cursor, by its name. */
  readonly cursors: ReadonlyMap<string, number>;
}

export function encodeRead({ log, from, sinceMillis, limit, waitMillis, readTokenBytes }: ReadQuery): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u8(QUERY.read);
  writer.ascii(log);
  writer.u64(from);
  writer.u64(sinceMillis);
  writer.u32(limit);
  writer.u32(waitMillis);
  if (readTokenBytes !== undefined) writer.u32(readTokenBytes);
  return writer.written();
}

export function decodeRead(query: Uint8Array): ReadQuery {
  const reader = new ByteReader(query, 1);
  const log = reader.ascii(NAME);
  const from = reader.u64();
  const sinceMillis = reader.u64();
  const read = { log, from, sinceMillis, limit: reader.u32(), waitMillis: reader.u32() };
  return reader.isAtEnd ? read : { readTokenBytes: reader.u32(), ...read };
}

/** A page without its records. `start`: the index of the first one. */
export type PageHead = Omit<Page, 'records' | 'end'> & { readonly start: number };

export const decodePageHead = (answer: Uint8Array): PageHead => readPageHead(new ByteReader(answer));

function readPageHead(reader: ByteReader): PageHead {
  const id = reader.u64();
  const isClosed = reader.flag();
  const firstIndex = reader.u64();
  const nextIndex = reader.u64();
  return { id, isClosed, firstIndex, nextIndex, epochs: EPOCHS.read(reader), start: reader.u64() };
}

export function decodePage(answer: Uint8Array): Page {
  const reader = new ByteReader(answer);
  const head = readPageHead(reader);
  const { id, epochs, isClosed, firstIndex, nextIndex, start } = head;
  const rest = reader.rest();
  if (rest.length === RECORD_HEADER_BYTES && u32At(rest, 0) > 0) {
    const long = { length: u32At(rest, 0), timestampMillis: recordTime(rest, 0) };
    return { id, epochs, isClosed, firstIndex, nextIndex, records: [], end: start, long };
  }
  const records = decodeRecords(head, start, [rest]);
  return { id, epochs, isClosed, firstIndex, nextIndex, records, end: start + records.length };
}

/** The records in `runs`, which follow each other, as views. */
export function decodeRecords(log: Lineage, firstIndex: number, runs: readonly Uint8Array[]): LogRecord[] {
  const records: LogRecord[] = [];
  for (const run of runs)
    for (const reader = new ByteReader(run); !reader.isAtEnd; ) {
      const length = reader.u32();
      const index = firstIndex + records.length;
      records.push({ logId: logIdAt(log, index), index, timestampMillis: reader.u64(), bytes: reader.raw(length) });
    }
  return records;
}

/** Asks a worker for the bytes of a long record from `offset` on. The answer has some of them, or none if the record is gone. */
export const PART_QUERY = tagged(QUERY.part, struct({ log: NAME_FIELD, id: u64, index: u64, offset: u32 }));
export type PartQuery = codec.ValueOf<typeof PART_QUERY>;

export const STATUS_QUERY = tagged(QUERY.status, NAME_FIELD);
export const LOG_STATUS: codec.Codec<LogStatus> = struct({
  firstIndex: u64,
  lastIndex: u64.convert(
    (next) => next - 1,
    (last) => last + 1,
  ),
  logId: u64,
  fence: u64,
  bytes: u64,
  /** A copy, since the caller may change it. */
  retention: custom((reader) => ({ ...RETENTION.read(reader) }), RETENTION.write),
  cursors: repeated(struct({ name: NAME_FIELD, position: u64 })).convert(
    (cursors) => new Map(cursors.map(({ name, position }) => [name, position])),
    (cursors) => [...cursors].map(([name, position]) => ({ name, position })),
  ),
});

/** Asks for the names that begin with `prefix` and come after `after`. The answer is NAMES. */
export const LIST_QUERY = tagged(QUERY.list, struct({ prefix: NAME_OR_NOTHING_FIELD, after: NAME_OR_NOTHING_FIELD }));

/** `usedBytes`: those of the extents that lie in the data blob. What forks share counts for each of them. */
const DATA_BLOB_USAGE = struct({ id: u64, bytes: u32, usedBytes: u64, hasOutOfLineValues: flag });
export type DataBlobUsage = codec.ValueOf<typeof DATA_BLOB_USAGE>;

/** Which data blobs the named logs need. */
export const CATALOG = struct({
  /** Index of the entry with the last operation. */
  index: u64,
  /** No data blob up to this id will ever be added, but for those that are open. */
  through: u64,
  /** The data blobs that a leader may be writing, and the one that out-of-line values go to, or 0. */
  writing: list(u32, u64),
  outOfLineDataBlob: u64,
  /** Bytes of the records of all logs, and of those among them that are in memory. */
  storedBytes: u64,
  tailBytes: u64,
  /** In order of their ids. */
  dataBlobs: list(u32, DATA_BLOB_USAGE),
});
export type Catalog = codec.ValueOf<typeof CATALOG>;

export const encodeCatalogQuery = (): Uint8Array => Uint8Array.of(QUERY.catalog);

/** `live` has the ids of `dataBlobs`. */
export function decodeCatalog(answer: Uint8Array): Catalog & DataBlobCatalog {
  const catalog = CATALOG.decode(answer);
  const open = [...catalog.writing, catalog.outOfLineDataBlob].filter((id) => id !== 0);
  return { ...catalog, open, live: catalog.dataBlobs.map(({ id }) => id) };
}

/**
 * What the state machine reports to its service. `changed`: the logs that commands have changed, with spaces between them; null if
 * no command was applied. Every batch has a report, so the usual one is no object.
 */
export type LogsReport = string | null | { readonly isHeld: true; readonly changed: string | null };

/** Asks which of the next SLICE_LOGS logs after the name `after` have records in these data blobs. */
export const FLUSHED_QUERY = tagged(QUERY.flushed, struct({ after: NAME_OR_NOTHING_FIELD, dataBlobs: list(u32, u64) }));
export type FlushedQuery = codec.ValueOf<typeof FLUSHED_QUERY>;

/** The first and the last such record of a log. */
const FLUSHED_RANGE = struct({ log: NAME_FIELD, firstIndex: u64, lastIndex: u64 });
export type FlushedRange = codec.ValueOf<typeof FLUSHED_RANGE>;
/** `last`: the last name of the slice; empty if the slice is not full. */
export const FLUSHED_RANGES = struct({ last: NAME_OR_NOTHING_FIELD, ranges: repeated(FLUSHED_RANGE) });

/** How far somebody has heard of changes. Only the worker that gave it out knows it, and only until it restarts. */
const MARK = struct({ notifier: u64, sequence: u64 });
export type Mark = codec.ValueOf<typeof MARK>;
/** A mark that no worker knows. */
export const NO_MARK: Mark = { notifier: 0, sequence: 0 };

/** Asks for the names of logs that have changed. A worker answers it itself, since it is no part of the state. */
export const CHANGES_QUERY = tagged(
  QUERY.changes,
  struct({ prefix: NAME_OR_NOTHING_FIELD, mark: MARK, waitMillis: u32 }),
);
export type ChangesQuery = codec.ValueOf<typeof CHANGES_QUERY>;

/** `logs` is null if the worker cannot tell: any log may have changed. */
export const CHANGES = struct({ mark: MARK, logs: nullable(NAMES) });
export type Changes = codec.ValueOf<typeof CHANGES>;

export const SLICE_LOGS = 5000;
export const MAX_MEASURED_LOGS = 500;
/** Length of a list of the largest or busiest logs. */
export const TOP_LOGS = 10;

/** For a worker's summary: measures the logs in `names`, and the slice of all logs that begins after the name `after`. */
export const SIZES_QUERY = tagged(
  QUERY.sizes,
  struct({ after: NAME_OR_NOTHING_FIELD, names: repeated(NAME_FIELD, MAX_MEASURED_LOGS) }),
);
export type SizesQuery = codec.ValueOf<typeof SIZES_QUERY>;

export const SIZES = struct({
  /** Number of all logs. */
  count: u64,
  sliceBytes: u64,
  /** The last name of the slice; empty if the slice is not full. */
  last: NAME_OR_NOTHING_FIELD,
  /** Of the named logs that exist, and of the largest in the slice. */
  sizes: repeated(struct({ name: NAME_FIELD, id: u64, firstIndex: u64, nextIndex: u64, bytes: u64 })),
});
export type Sizes = codec.ValueOf<typeof SIZES>;
export type LogSize = Sizes['sizes'][number];
