/**
 * Binary format of what Durable Streams adds to named logs. Each operation and query begins with a `u8 kind`. What was not given
 * is 0 or empty. The value of the answer to an operation is the log's next index, and its first detail the `logId` of the record before.
 */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { type NewRecords, RECORDS } from './out-of-line.ts';
import { EPOCHS, logIdAt } from './epochs.ts';
import { NAME, NAME_FIELD, NAME_OR_NOTHING, NAMES, readFields } from './names.ts';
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
  /** A record for a JSON stream is no JSON. */
  notJson: 49,
  missing: 50,
  /** It was deleted, and keeps its name until its last fork is deleted. */
  softDeleted: 51,
  /** `create`: it is there already, just as it was asked for. */
  exists: 52,
  /** `create`: it is there already, with other settings. */
  differs: 53,
  otherType: 54,
  sequenceRegressed: 55,
  /** Further details: the producer's last number, and 1 if the stream is closed. */
  duplicate: 56,
  /** Further detail: the producer's epoch. */
  staleEpoch: 57,
  /** A new epoch must begin with number 0. */
  epochNotBegun: 58,
  /** Further detail: the number that is expected. */
  gap: 59,
  tooManyProducers: 60,
  /** `create`: the source is not the log that the caller has seen, or was trimmed since. */
  sourceChanged: 61,
  /** `create`: a fork must wait until more records have left memory. */
  flushLags: 63,
} as const;

export const EXPIRY = { never: 0, ttl: 1, at: 2 } as const;
const PRESENCE = codec.choice(['missing', 'softDeleted', 'present']);
/** A content type, a Stream-Seq, or the id of a producer. */
export const TEXT = /^[ -~]{0,255}$/;

/** What is fixed when a stream is created. */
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

/** Those of a log that was not created as a stream. */
export const DEFAULT_SETTINGS: Settings = {
  contentType: 'application/octet-stream',
  expiry: EXPIRY.never,
  expiryValue: 0,
};

const FORK_POINT = struct({
  sourceId: u64,
  /** The last index to inherit. */
  lastIndex: u64,
  /** The index at which the request's offset points, 0 if it had none. With `subOffset`, it tells a repeated request. */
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

/** It is written by hand, since there is one for every request. */
export interface AppendToStream {
  readonly kind: typeof STREAM_OPERATION.append;
  readonly log: string;
  readonly mediaType: string;
  readonly streamSequence: string;
  readonly producer: Producer | null;
  /** The index that the first record must get, and the stream that has given out this offset; 0: any. */
  readonly at: number;
  readonly origin: number;
  readonly closes: boolean;
  readonly records: NewRecords;
}

export type StreamOperation = codec.ValueOf<typeof DECLARED> | AppendToStream;
export type CreateStream = Extract<StreamOperation, { kind: typeof STREAM_OPERATION.create }>;

/** A stream with which a fork shares the records before `endIndex`. */
const ANCESTOR = struct({ id: u64, epochs: EPOCHS, endIndex: u64 });
export type Ancestor = codec.ValueOf<typeof ANCESTOR>;

/** A fork refuses the offsets of remoter ancestors. */
export const MAX_ANCESTORS = 64;

/** Whether the offset before the record `index`, as the epoch `origin` has given it out, means the same in this stream. */
export const isOffsetOf = (
  stream: Pick<Description, 'id' | 'epochs' | 'ancestors'>,
  { index, origin }: { readonly index: number; readonly origin: number },
): boolean =>
  origin === 0 ||
  origin === logIdAt(stream, index - 1) ||
  stream.ancestors.some((one) => index <= one.endIndex && origin === logIdAt(one, index - 1));

const DESCRIBED = withKnownExpiry(
  struct({
    id: u64,
    epochs: EPOCHS,
    firstIndex: u64,
    nextIndex: u64,
    /** When it expires unless it is renewed, on the log's clock; 0: never, or not before a hold is released. */
    deadlineMillis: u64,
    /** The nearest first. */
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

/** A stream outlasts its TTL by this much. So one renewal covers all reads that follow within this time. */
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

/** Reads what follows the kind. */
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

/** Asks for the streams whose deadline has come at this time. `hasDeadlines`: whether any stream has one. */
export const DUE_QUERY = tagged(STREAM_QUERY.due, u64);
export const DUE = struct({ hasDeadlines: flag, names: NAMES });
export type Due = codec.ValueOf<typeof DUE>;
