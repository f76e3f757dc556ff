/**
 * Binary format of the operations and queries for streams. A stream is a named log as seen through the HTTP protocol
 * Durable Streams, which adds content types, expiry, closing, idempotent producers and forks. A fork is a stream that
 * starts with the records of another stream, its source. ../state/streams.ts has the rules.
 *
 * Each operation and query begins with a `u8 kind`. Omitted fields are 0 or empty.
 *
 * The `Answer` to an operation (operations.ts) has these fields:
 * - `status` is one of STREAM_STATUS, or one of the general statuses of named logs (STATUS).
 * - `value` is the log's next index.
 * - `details` begins with the id of the log epoch (epochs.ts) that holds the log's last record. Some statuses add
 *   further details.
 */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { EPOCHS, logIdAt } from './epochs.ts';
import { NAME, NAME_FIELD, NAME_OR_NOTHING, NAMES, readFields } from './names.ts';
import { type NewRecords, RECORDS } from './out-of-line.ts';
import { RETENTION } from './tiers.ts';

const { ascii, custom, flag, list, struct, tagged, u64, u8, union } = codec;

export const STREAM_OPERATION = {
  create: 48,
  append: 49,
  delete: 50,
  renew: 51,
  expire: 52,
  retain: 53,
} as const;
export const STREAM_QUERY = { describe: 48, due: 49 } as const;
export const STREAM_STATUS = {
  /** The log takes no more records. */
  closed: 48,
  /** A record for a JSON stream is not valid JSON. */
  notJson: 49,
  missing: 50,
  /** The stream was deleted, but its name stays taken until its last fork is deleted. */
  softDeleted: 51,
  /** For `create`: the stream already exists with the requested settings. */
  exists: 52,
  /** For `create`: the stream already exists with different settings. */
  differs: 53,
  /** The append's media type is not the stream's. */
  otherType: 54,
  /** The append's Stream-Seq header is not greater than that of an earlier append. */
  sequenceRegressed: 55,
  /**
   * The producer has sent this append before. Further details: the producer's last sequence number, and a flag that is
   * 1 if the stream is closed.
   */
  duplicate: 56,
  /** The producer has since begun a newer producer epoch. Further detail: that epoch. */
  staleEpoch: 57,
  /** The producer began a new epoch with a sequence number other than 0. */
  epochNotBegun: 58,
  /** The producer skipped a sequence number. Further detail: the expected number. */
  gap: 59,
  tooManyProducers: 60,
  /** For `create` of a fork: the source was deleted, replaced or trimmed since the caller looked at it. */
  sourceChanged: 61,
  /**
   * For `create` of a fork: too many records in memory are waiting for a flush. The fork would add more, because it
   * copies the unflushed records of its source. Retry later.
   */
  flushLags: 63,
} as const;

export const EXPIRY = { never: 0, ttl: 1, at: 2 } as const;
const PRESENCE = codec.choice(['missing', 'softDeleted', 'present']);
/** Pattern of a content type, a Stream-Seq header, or the id of a producer. */
export const TEXT = /^[ -~]{0,255}$/;

/** The settings that are fixed when a stream is created. */
const SETTINGS = {
  contentType: ascii(TEXT),
  expiry: u8,
  /** Seconds for EXPIRY.ttl, milliseconds since 1970 for EXPIRY.at. */
  expiryValue: u64,
};
export type Settings = codec.StructOf<typeof SETTINGS>;

const withKnownExpiry = <Value extends Settings>(format: codec.Codec<Value>): codec.Codec<Value> =>
  format.refuse('an unknown kind of expiry', ({ expiry }) => expiry > EXPIRY.at);

export const STREAM_SETTINGS = withKnownExpiry(struct(SETTINGS));

/** The settings of a log that was not created as a stream. */
export const DEFAULT_SETTINGS: Settings = {
  contentType: 'application/octet-stream',
  expiry: EXPIRY.never,
  expiryValue: 0,
};

const FORK_POINT = struct({
  sourceId: u64,
  /** Index of the last record that the fork inherits. */
  lastIndex: u64,
  /**
   * The fork point as the client requested it. `anchor` is the index in the HTTP header `stream-fork-offset`, or 0
   * without that header. `subOffset` is the value of `stream-fork-sub-offset`. Both are stored so that a repeated
   * `create` can be recognized.
   */
  anchor: u64,
  subOffset: u64,
});
export type Fork = { readonly source: string } & codec.ValueOf<typeof FORK_POINT>;

const FORK = custom<Fork | null>(
  (reader) => {
    const source = reader.ascii(NAME_OR_NOTHING);
    return source === '' ? null : { source, ...FORK_POINT.read(reader) };
  },
  (writer, fork) => {
    writer.ascii(fork?.source ?? '');
    if (fork !== null) FORK_POINT.write(writer, fork);
  },
);

const OPERATIONS = {
  [STREAM_OPERATION.create]: struct({
    log: NAME_FIELD,
    settings: STREAM_SETTINGS,
    retention: RETENTION,
    closes: flag,
    fork: FORK,
    records: RECORDS,
  }),
  [STREAM_OPERATION.delete]: struct({ log: NAME_FIELD }),
  [STREAM_OPERATION.renew]: struct({ log: NAME_FIELD }),
  [STREAM_OPERATION.expire]: struct({ log: NAME_FIELD }),
  [STREAM_OPERATION.retain]: struct({ log: NAME_FIELD, retention: RETENTION }),
};
const DECLARED = union(u8, OPERATIONS);

export interface Producer {
  readonly id: string;
  readonly epoch: number;
  readonly sequence: number;
}

/** An append to a stream. Its codec is written by hand for speed, because every HTTP append uses it. */
export interface AppendToStream {
  readonly kind: typeof STREAM_OPERATION.append;
  readonly log: string;
  readonly mediaType: string;
  readonly streamSequence: string;
  readonly producer: Producer | null;
  /** The index that the first record must get. 0 accepts any index. */
  readonly at: number;
  /**
   * The id of the log epoch that must hold the record before `at`. 0 accepts any epoch. A client's offset supplies both
   * `at` and `origin` (see `isOffsetOf`).
   */
  readonly origin: number;
  readonly closes: boolean;
  readonly records: NewRecords;
}

export type StreamOperation = codec.ValueOf<typeof DECLARED> | AppendToStream;
export type CreateStream = Extract<StreamOperation, { kind: typeof STREAM_OPERATION.create }>;

/** A stream with which a fork shares the records before `endIndex`. */
const ANCESTOR = struct({ id: u64, epochs: EPOCHS, endIndex: u64 });
export type Ancestor = codec.ValueOf<typeof ANCESTOR>;

/** A fork accepts offsets from at most this many ancestors: its source, the source of that source, and so on. */
export const MAX_ANCESTORS = 64;

/**
 * Whether a client's offset is valid in `stream`. An offset has two parts: `index` is the next record, and `origin` is
 * the id of the log epoch that holds the record before it. The offset is valid if `stream` has that earlier record from
 * the same epoch, either as its own or inherited from an ancestor. An `origin` of 0 is always valid.
 */
export const isOffsetOf = (
  stream: Pick<Description, 'id' | 'epochs' | 'ancestors'>,
  { index, origin }: { readonly index: number; readonly origin: number },
): boolean =>
  origin === 0 ||
  origin === logIdAt(stream, index - 1) ||
  stream.ancestors.some((ancestor) => index <= ancestor.endIndex && origin === logIdAt(ancestor, index - 1));

const DESCRIBED = withKnownExpiry(
  struct({
    id: u64,
    epochs: EPOCHS,
    firstIndex: u64,
    nextIndex: u64,
    /**
     * When the stream expires unless it is renewed, by the cluster's clock. 0 if it never expires, or while expiry is
     * on hold after a restore.
     */
    deadlineMillis: u64,
    /** The stream's source, the source of that source, and so on. */
    ancestors: list(u8, ANCESTOR),
    isClosed: flag,
    ...SETTINGS,
    retention: RETENTION,
  }),
);
export type Description = codec.ValueOf<typeof DESCRIBED>;

/** A content type without parameters, in lower case. */
export function mediaTypeOf(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

/**
 * Returns the grace period that a stream lives beyond its TTL: a tenth of the TTL, and at most a minute.
 *
 * A stream must live for a full TTL after its last read, but renewing the TTL costs a write to the log. Thanks to the
 * grace period, a server that has just renewed the TTL can serve reads for this long without renewing it again.
 */
export const graceMillis = (ttlSeconds: number): number => Math.min(ttlSeconds * 100, 60_000);

export const isStreamKind = (kind: number): kind is StreamOperation['kind'] =>
  kind >= STREAM_OPERATION.create && kind <= STREAM_OPERATION.retain;

export const isStreamOperation = (operation: { readonly kind: number }): operation is StreamOperation =>
  isStreamKind(operation.kind);

export function encodeStreamOperation(operation: StreamOperation, memory: number | Buffer = 256): Uint8Array {
  if (operation.kind !== STREAM_OPERATION.append) return DECLARED.encode(operation);
  const { producer, records } = operation;
  const writer = new ByteWriter(memory);
  writer.u8(operation.kind);
  writer.ascii(operation.log);
  writer.ascii(operation.mediaType);
  writer.ascii(operation.streamSequence);
  writer.ascii(producer?.id ?? '');
  if (producer !== null) {
    writer.u64(producer.epoch);
    writer.u64(producer.sequence);
  }
  writer.u64(operation.at);
  writer.u64(operation.origin);
  writer.u8(Number(operation.closes));
  RECORDS.write(writer, records);
  return writer.written();
}

/** Decodes an operation whose `kind` was already read. */
export function readStreamOperation(kind: StreamOperation['kind'], reader: ByteReader): StreamOperation {
  if (kind !== STREAM_OPERATION.append) return readFields(OPERATIONS, kind, reader);
  const log = reader.ascii(NAME);
  const mediaType = reader.ascii(TEXT);
  const streamSequence = reader.ascii(TEXT);
  const id = reader.ascii(TEXT);
  const producer = id === '' ? null : { id, epoch: reader.u64(), sequence: reader.u64() };
  const at = reader.u64();
  const origin = reader.u64();
  const closes = reader.flag();
  return { kind, log, mediaType, streamSequence, producer, at, origin, closes, records: RECORDS.read(reader) };
}

export const DESCRIBE_QUERY = tagged(STREAM_QUERY.describe, NAME_FIELD);

export type Absence = 'missing' | 'softDeleted';

export const DESCRIPTION = custom<Description | Absence>(
  (reader) => {
    const presence = PRESENCE.read(reader);
    return presence === 'present' ? DESCRIBED.read(reader) : presence;
  },
  (writer, description) => {
    PRESENCE.write(writer, typeof description === 'string' ? description : 'present');
    if (typeof description !== 'string') DESCRIBED.write(writer, description);
  },
);

/**
 * Asks which streams have expired at the given time. In the answer, `hasDeadlines` says whether any stream can expire.
 */
export const DUE_QUERY = tagged(STREAM_QUERY.due, u64);
export const DUE = struct({ hasDeadlines: flag, names: NAMES });
export type Due = codec.ValueOf<typeof DUE>;
