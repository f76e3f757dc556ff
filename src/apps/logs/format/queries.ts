/**
 * Binary format of queries to the named logs' state machine, and of their answers. A query begins with a `u8 kind`.
 *
 * The most frequent query is `read`, so its codec is written by hand. Its answer is a page, which consists of a head
 * that describes the log, followed by some consecutive records of that log.
 *
 *   read  log name, u64 first wanted index (0: the oldest), u64 earliest wanted time, u32 maximum number of records,
 *         u32 milliseconds to wait, and optionally u32 `readTokenBytes`
 *   page  u64 id of the log, u8 isClosed, u64 its first index, u64 its next index, its EPOCHS, u64 index of the page's
 *         first record, and the records in the format of records.ts
 *
 * There are two special answers:
 * - If the first wanted record is long (over 2 MiB), the page holds only that record's header. The reader fetches the
 *   record's bytes with PART_QUERY.
 * - If the records are in data blobs, the answer may have read tokens in place of records. The reader then fetches the
 *   records directly from the scribes (flushed-page.ts).
 */

import { asBuffer } from '../../../base/bytes.ts';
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

/** Each value implies those before it. `hasBodies` means that a body was applied (src/wire/batch/body.ts). */
export const ABILITY = { marks: 1, takesBodies: 2, hasBodies: 3 } as const;

export const QUERY = {
  read: 1,
  part: 2,
  status: 3,
  list: 4,
  /**
   * The one query that every version answers with what it can do. The answer is a u8 of ABILITY. Without fields, the
   * answer is always `marks`: a client of release 0.3.0 asks so before it sends a `SequenceMark`.
   */
  abilities: 5,
  readers: 6,
  snapshot: 7,
  catalog: 16,
  plan: 17,
  flushed: 18,
  changes: 64,
  sizes: 80,
  traces: 96,
} as const;

export interface ReadQuery {
  readonly log: string;
  readonly from: number;
  readonly sinceMillis: number;
  readonly limit: number;
  /** If no record is available yet, how long the worker may wait for one before it answers. */
  readonly waitMillis: number;
  /**
   * Allows the worker to answer with read tokens, for about this many bytes of records. If this field is absent, the
   * worker must send the records themselves.
   */
  readonly readTokenBytes?: number;
}

/** A record of a named log, as `read` and `follow` yield it. */
export interface LogRecord extends RecordPlace {
  /**
   * When the record was appended, by the cluster's clock, in milliseconds since 1970. It never decreases within a log.
   */
  readonly timestampMillis: number;
  /**
   * The record's bytes. You may keep them: they hold at most 8 KiB of memory, or four times their size. Below 4 KiB
   * they may share a buffer that cannot be transferred, like any small Buffer. Transfer `new Uint8Array(bytes)` then.
   */
  readonly bytes: Buffer;
}

/** The answer to one read. `firstIndex` and `nextIndex` describe the whole log, not just the page. */
export interface Page extends Lineage {
  /** Whether the log is closed, so that no more records can be appended. */
  readonly isClosed: boolean;
  readonly firstIndex: number;
  readonly nextIndex: number;
  readonly records: readonly LogRecord[];
  /** The index after the last record of the page. */
  readonly end: number;
  /** Set if the page is empty because the next record is too long for a page. Fetch that record with PART_QUERY. */
  readonly long?: { readonly length: number; readonly timestampMillis: number };
}

/** The state of one named log. */
export interface LogStatus {
  /** Index of the oldest record. If the log is empty, the index that the next record will get. */
  readonly firstIndex: number;
  /** Index of the newest record, or `firstIndex - 1` if there is none. */
  readonly lastIndex: number;
  /**
   * The `logId` of the record at `lastIndex`, or 0 if the log does not exist. Pass it together with `lastIndex` to name
   * that record in the option `after` or `basedOn`.
   */
  readonly logId: number;
  /** The newest fence that `acquire` has returned, or 0 if `acquire` was never called. */
  readonly fence: number;
  /**
   * Total size of the records, plus 12 bytes for each record. May be too high for a few seconds after a trim or a fork.
   * Includes the records that a snapshot has left to readers.
   */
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

/** A page without its records. `start` is the index of the page's first record. */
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

/** Decodes the consecutive records in the buffers `runs`. Each record's `bytes` is a view of its buffer. */
export function decodeRecords(log: Lineage, firstIndex: number, runs: readonly Uint8Array[]): LogRecord[] {
  const records: LogRecord[] = [];
  for (const run of runs)
    for (const reader = new ByteReader(run); !reader.isAtEnd; ) {
      const length = reader.u32();
      const index = firstIndex + records.length;
      records.push({
        logId: logIdAt(log, index),
        index,
        timestampMillis: reader.u64(),
        bytes: asBuffer(reader.raw(length)),
      });
    }
  return records;
}

/** Asks a worker for part of a long record, from the byte `offset` on. The answer is empty if the record is gone. */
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
  /** Decoded into a new object, because the application may modify it, and `RETENTION.read` may return a shared one. */
  retention: custom((reader) => ({ ...RETENTION.read(reader) }), RETENTION.write),
  cursors: repeated(struct({ name: NAME_FIELD, position: u64 })).convert(
    (cursors) => new Map(cursors.map(({ name, position }) => [name, position])),
    (cursors) => [...cursors].map(([name, position]) => ({ name, position })),
  ),
});

/** Asks for the snapshot of a log. The answer is SNAPSHOT of hidden-logs.ts. Since version 7. */
export const SNAPSHOT_QUERY = tagged(QUERY.snapshot, NAME_FIELD);

/** Asks for the names that begin with `prefix` and come after `after`. The answer is NAMES. */
export const LIST_QUERY = tagged(QUERY.list, struct({ prefix: NAME_OR_NOTHING_FIELD, after: NAME_OR_NOTHING_FIELD }));

/**
 * How much of one data blob is in use. `usedBytes` is the total size of the extents in the data blob. An extent that
 * several logs share is counted once for each log.
 */
const DATA_BLOB_USAGE = struct({ id: u64, bytes: u32, usedBytes: u64, hasOutOfLineValues: flag });
export type DataBlobUsage = codec.ValueOf<typeof DATA_BLOB_USAGE>;

/** Lists the data blobs that the named logs still need, so that scribes can delete the others (see `through`). */
export const CATALOG = struct({
  /** Index of the log entry that holds the most recently applied operation. A newer catalog has a higher index. */
  index: u64,
  /**
   * The highest data blob id that the catalog covers. A data blob with an id up to `through` will never be needed again
   * unless it is in `dataBlobs`, `writing` or `outOfLineDataBlob`.
   */
  through: u64,
  /** Ids of the data blobs that a leader has opened and may still commit. */
  writing: list(u32, u64),
  /** Id of the data blob that currently receives out-of-line values; 0 if there is none. */
  outOfLineDataBlob: u64,
  /** The size of the records of all logs. */
  storedBytes: u64,
  /** The part of `storedBytes` that is in memory. */
  tailBytes: u64,
  /** In order of their ids. */
  dataBlobs: list(u32, DATA_BLOB_USAGE),
});
export type Catalog = codec.ValueOf<typeof CATALOG>;

export const encodeCatalogQuery = (): Uint8Array => Uint8Array.of(QUERY.catalog);

/**
 * Decodes a catalog, and adds the two lists of ids that scribes need. `live` lists the data blobs in `dataBlobs`, and
 * `open` lists the data blobs that are still being written.
 */
export function decodeCatalog(answer: Uint8Array): Catalog & DataBlobCatalog {
  const catalog = CATALOG.decode(answer);
  const open = [...catalog.writing, catalog.outOfLineDataBlob].filter((id) => id !== 0);
  return { ...catalog, open, live: catalog.dataBlobs.map(({ id }) => id) };
}

/**
 * What the state machine reports to the worker's `LogServer` after each batch of entries. Normally this is the names of
 * the changed logs, separated by spaces, or null if no command was applied. While the cluster is on hold after a
 * restore, that value is wrapped in an object. The normal case has no wrapper, because a string is cheaper to send.
 */
export type LogsReport = string | null | { readonly isHeld: true; readonly changed: string | null };

/**
 * Asks which logs have records in the data blobs whose ids are given. One query examines a limited number of logs
 * (SLICE_LOGS), starting after the name `after`.
 */
export const FLUSHED_QUERY = tagged(QUERY.flushed, struct({ after: NAME_OR_NOTHING_FIELD, dataBlobs: list(u32, u64) }));
export type FlushedQuery = codec.ValueOf<typeof FLUSHED_QUERY>;

/** The indexes of a log's first and last record in the data blobs that FLUSHED_QUERY asked about. */
const FLUSHED_RANGE = struct({ log: NAME_FIELD, firstIndex: u64, lastIndex: u64 });
export type FlushedRange = codec.ValueOf<typeof FLUSHED_RANGE>;
/** The answer to FLUSHED_QUERY. `last` is the `after` for the next query, or empty if all logs were visited. */
export const FLUSHED_RANGES = struct({ last: NAME_OR_NOTHING_FIELD, ranges: repeated(FLUSHED_RANGE) });

/**
 * A mark is a client's position in one worker's list of changed logs (server/change-notifier.ts). `notifier` is the
 * random id of that list, and `sequence` is the number of the last change that the client has seen. A mark is valid
 * only on that worker, until the worker restarts. It is unrelated to the mark of a state hash.
 */
const MARK = struct({ notifier: u64, sequence: u64 });
export type Mark = codec.ValueOf<typeof MARK>;
/** A mark that no worker knows. */
export const NO_MARK: Mark = { notifier: 0, sequence: 0 };

/** Asks which logs have changed since `mark`. The worker answers this itself, without the state machine. */
export const CHANGES_QUERY = tagged(
  QUERY.changes,
  struct({ prefix: NAME_OR_NOTHING_FIELD, mark: MARK, waitMillis: u32 }),
);
export type ChangesQuery = codec.ValueOf<typeof CHANGES_QUERY>;

/** The answer to CHANGES_QUERY. `logs` is null if the worker does not know which logs have changed. */
export const CHANGES = struct({ mark: MARK, logs: nullable(NAMES) });
export type Changes = codec.ValueOf<typeof CHANGES>;

/** A scan of all logs is split into queries that each visit at most this many logs. Such a group of logs is a slice. */
export const SLICE_LOGS = 5000;
/** The most logs that one SIZES_QUERY may ask about by name. */
export const MAX_MEASURED_LOGS = 500;
/** How many logs a worker's status lists as the largest, and how many as the busiest. */
export const TOP_LOGS = 10;

/**
 * Asks for the sizes of the logs in `names`, and of the slice of logs that begins after the name `after`. A worker uses
 * the answer for its status.
 */
export const SIZES_QUERY = tagged(
  QUERY.sizes,
  struct({ after: NAME_OR_NOTHING_FIELD, names: repeated(NAME_FIELD, MAX_MEASURED_LOGS) }),
);
export type SizesQuery = codec.ValueOf<typeof SIZES_QUERY>;

export const SIZES = struct({
  /** The total number of logs. */
  count: u64,
  sliceBytes: u64,
  /** The name after which the next slice begins, or empty if this slice reached the end. */
  last: NAME_OR_NOTHING_FIELD,
  /** The sizes of the logs in `names` that exist, followed by the sizes of the slice's largest logs. */
  sizes: repeated(struct({ name: NAME_FIELD, id: u64, firstIndex: u64, nextIndex: u64, bytes: u64 })),
});
export type Sizes = codec.ValueOf<typeof SIZES>;
export type LogSize = Sizes['sizes'][number];
