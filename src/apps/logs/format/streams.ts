/**
 * Binary format of what Durable Streams adds to named logs. Texts are a `u8 length` and ASCII; what was not given is 0 or
 * empty. An operation is a `u8 kind`, the name of the log, and then:
 *
 *   create: the settings, the retention, u8 closed, the name of the source and if there is one u64 its id, u64 last index to inherit,
 *     u64 anchor and u64 sub-offset; the records.
 *     Settings: content type, u8 kind of expiry, u64 its seconds or milliseconds. Records: u32 count, each `u32 length, bytes`.
 *   append: media type, Stream-Seq, the producer's id and if there is one u64 epoch and u64 number, u64 expected next index,
 *     u64 expected origin, u8 closes, the records.
 *   part: u32 length of an operation that is too long for one command, u32 offset in it, u32 length, and so many of its bytes.
 *     The parts are consecutive commands, and the last gets the answer of the whole.
 *   retain: the retention, as in tiers.ts. delete, renew, expire: nothing.
 *
 * The value of every answer is the log's next index, and its first detail the log's id. Queries:
 *
 *   describe: name. Answer: u8 presence, and for a stream u64 id, first index, next index and deadline, u8 count of
 *     ancestors and for each u64 id and end index, u8 closed,
 *     the settings and the retention.
 *   due: u64 time. Answer: u8 whether any stream has a deadline, and names of streams whose deadline has come.
 */
import { ByteReader, ByteWriter, badFrame } from '../../../service.ts';
import { NAME, NAME_OR_NOTHING } from './names.ts';
import { type Retention, readRetention, writeRetention } from './tiers.ts';

export const STREAM_OPERATION = {
  create: 48,
  append: 49,
  delete: 50,
  renew: 51,
  expire: 52,
  retain: 53,
  part: 54,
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
  /** `part`: the parts make no operation. */
  badParts: 62,
  /** `create`: a fork must wait until more records have left memory. */
  packingLags: 63,
} as const;

export const EXPIRY = { never: 0, ttl: 1, at: 2 } as const;
const PRESENCE = { missing: 0, softDeleted: 1, present: 2 } as const;
/** A content type, a Stream-Seq, or the id of a producer. */
export const TEXT = /^[ -~]{0,255}$/;

const PART_BYTES = 1_000_000;

/** What is fixed when a stream is created. */
export interface Settings {
  readonly contentType: string;
  readonly expiry: number;
  /** Seconds for EXPIRY.ttl, milliseconds since 1970 for EXPIRY.at. */
  readonly expiryValue: number;
}

/** Those of a log that was not created as a stream. */
export const DEFAULT_SETTINGS: Settings = {
  contentType: 'application/octet-stream',
  expiry: EXPIRY.never,
  expiryValue: 0,
};

export interface Fork {
  readonly source: string;
  readonly sourceId: number;
  readonly lastIndex: number;
  /** The index at which the request's offset points, 0 if it had none. With `subOffset`, it tells a repeated request. */
  readonly anchor: number;
  readonly subOffset: number;
}

export interface Producer {
  readonly id: string;
  readonly epoch: number;
  readonly sequence: number;
}

export interface CreateStream {
  readonly kind: typeof STREAM_OPERATION.create;
  readonly log: string;
  readonly settings: Settings;
  readonly retention: Retention;
  readonly closes: boolean;
  readonly fork: Fork | null;
  readonly records: readonly Uint8Array[];
}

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
  readonly records: readonly Uint8Array[];
}

export interface Part {
  readonly kind: typeof STREAM_OPERATION.part;
  readonly log: string;
  readonly total: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export type StreamOperation =
  | Part
  | CreateStream
  | AppendToStream
  | { readonly kind: typeof STREAM_OPERATION.retain; readonly log: string; readonly retention: Retention }
  | { readonly kind: (typeof STREAM_OPERATION)['delete' | 'renew' | 'expire']; readonly log: string };

/** A stream with which a fork shares the records before `endIndex`. */
export interface Ancestor {
  readonly id: number;
  readonly endIndex: number;
}

/** A fork refuses the offsets of remoter ancestors. */
export const MAX_ANCESTORS = 64;

/** Whether the offset before the record `index`, as the stream `origin` has given it out, means the same in this one. */
export const isOffsetOf = (
  { id, ancestors }: Pick<Description, 'id' | 'ancestors'>,
  { index, origin }: { readonly index: number; readonly origin: number },
): boolean => origin === 0 || origin === id || ancestors.some((one) => one.id === origin && index <= one.endIndex);

export interface Description extends Settings {
  readonly id: number;
  /** The nearest first. */
  readonly ancestors: readonly Ancestor[];
  readonly firstIndex: number;
  readonly nextIndex: number;
  /** When it expires unless it is renewed, on the leader's clock; 0: never. */
  readonly deadlineMillis: number;
  readonly isClosed: boolean;
  readonly retention: Retention;
}

/** A content type without parameters, in lower case. */
export function mediaTypeOf(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

/** A stream outlasts its TTL by this much. So one renewal covers all reads that follow within this time. */
export const graceMillis = (ttlSeconds: number): number => Math.min(ttlSeconds * 100, 60_000);

export const isStreamKind = (kind: number): kind is StreamOperation['kind'] =>
  kind >= STREAM_OPERATION.create && kind <= STREAM_OPERATION.part;

export const isStreamOperation = (operation: { readonly kind: number }): operation is StreamOperation =>
  isStreamKind(operation.kind);

export function encodeStreamOperation(operation: StreamOperation): Uint8Array {
  const records = 'records' in operation ? operation.records : null;
  const writer = new ByteWriter(records?.reduce((sum, { length }) => sum + 4 + length, 160) ?? 64);
  writer.u8(operation.kind);
  writer.ascii(operation.log);
  if (operation.kind === STREAM_OPERATION.create) writeCreate(writer, operation);
  if (operation.kind === STREAM_OPERATION.append) writeAppend(writer, operation);
  if (operation.kind === STREAM_OPERATION.retain) writeRetention(writer, operation.retention);
  if (operation.kind === STREAM_OPERATION.part) {
    for (const value of [operation.total, operation.offset, operation.bytes.length]) writer.u32(value);
    writer.raw(operation.bytes);
  }
  if (records !== null) {
    writer.u32(records.length);
    for (const record of records) {
      writer.u32(record.length);
      writer.raw(record);
    }
  }
  return writer.written();
}

/** The commands that carry an encoded operation of any length. */
export function encodeParts(log: string, operation: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < operation.length; offset += PART_BYTES) {
    const bytes = operation.subarray(offset, offset + PART_BYTES);
    parts.push(encodeStreamOperation({ kind: STREAM_OPERATION.part, log, total: operation.length, offset, bytes }));
  }
  return parts;
}

function writeCreate(writer: ByteWriter, { settings, retention, closes, fork }: CreateStream): void {
  writeSettings(writer, settings);
  writeRetention(writer, retention);
  writer.u8(Number(closes));
  writer.ascii(fork?.source ?? '');
  if (fork !== null)
    for (const value of [fork.sourceId, fork.lastIndex, fork.anchor, fork.subOffset]) writer.u64(value);
}

function writeAppend(writer: ByteWriter, append: AppendToStream): void {
  const { producer } = append;
  writer.ascii(append.mediaType);
  writer.ascii(append.streamSequence);
  writer.ascii(producer?.id ?? '');
  if (producer !== null) {
    writer.u64(producer.epoch);
    writer.u64(producer.sequence);
  }
  writer.u64(append.at);
  writer.u64(append.origin);
  writer.u8(Number(append.closes));
}

/** Reads what follows the kind. */
export function readStreamOperation(kind: StreamOperation['kind'], reader: ByteReader): StreamOperation {
  const log = reader.ascii(NAME);
  if (kind === STREAM_OPERATION.create) {
    const [settings, retention] = [readSettings(reader), readRetention(reader)];
    const [closes, source] = [reader.flag(), reader.ascii(NAME_OR_NOTHING)];
    const fork =
      source === ''
        ? null
        : { source, sourceId: reader.u64(), lastIndex: reader.u64(), anchor: reader.u64(), subOffset: reader.u64() };
    return { kind, log, settings, retention, closes, fork, records: readRecords(reader) };
  }
  if (kind === STREAM_OPERATION.part)
    return { kind, log, total: reader.u32(), offset: reader.u32(), bytes: reader.raw(reader.u32()) };
  if (kind === STREAM_OPERATION.retain) return { kind, log, retention: readRetention(reader) };
  if (kind !== STREAM_OPERATION.append) return { kind, log };
  const [mediaType, streamSequence, id] = [reader.ascii(TEXT), reader.ascii(TEXT), reader.ascii(TEXT)];
  const producer = id === '' ? null : { id, epoch: reader.u64(), sequence: reader.u64() };
  const [at, origin, closes] = [reader.u64(), reader.u64(), reader.flag()];
  return { kind, log, mediaType, streamSequence, producer, at, origin, closes, records: readRecords(reader) };
}

function readRecords(reader: ByteReader): Uint8Array[] {
  const records: Uint8Array[] = [];
  for (let left = reader.u32(); left > 0; left--) records.push(reader.raw(reader.u32()));
  return records;
}

export function writeSettings(writer: ByteWriter, { contentType, expiry, expiryValue }: Settings): void {
  writer.ascii(contentType);
  writer.u8(expiry);
  writer.u64(expiryValue);
}

export function readSettings(reader: ByteReader): Settings {
  const settings = { contentType: reader.ascii(TEXT), expiry: reader.u8(), expiryValue: reader.u64() };
  if (settings.expiry > EXPIRY.at) throw badFrame('an unknown kind of expiry');
  return settings;
}

export function encodeDescribe(log: string): Uint8Array {
  const writer = new ByteWriter(2 + log.length);
  writer.u8(STREAM_QUERY.describe);
  writer.ascii(log);
  return writer.written();
}

export type Absence = 'missing' | 'softDeleted';

export function encodeDescription(description: Description | Absence): Uint8Array {
  if (typeof description === 'string') return Uint8Array.of(PRESENCE[description]);
  const { id, ancestors, firstIndex, nextIndex, deadlineMillis, isClosed } = description;
  const writer = new ByteWriter(96);
  writer.u8(PRESENCE.present);
  for (const value of [id, firstIndex, nextIndex, deadlineMillis]) writer.u64(value);
  writer.u8(ancestors.length);
  for (const value of ancestors.flatMap((one) => [one.id, one.endIndex])) writer.u64(value);
  writer.u8(Number(isClosed));
  writeSettings(writer, description);
  writeRetention(writer, description.retention);
  return writer.written();
}

export function decodeDescription(answer: Uint8Array): Description | Absence {
  const reader = new ByteReader(answer);
  const presence = reader.u8();
  if (presence !== PRESENCE.present) return presence === PRESENCE.missing ? 'missing' : 'softDeleted';
  const [id, firstIndex, nextIndex, deadlineMillis] = [reader.u64(), reader.u64(), reader.u64(), reader.u64()];
  const ancestors = Array.from({ length: reader.u8() }, () => ({ id: reader.u64(), endIndex: reader.u64() }));
  const isClosed = reader.flag();
  return {
    id,
    ancestors,
    firstIndex,
    nextIndex,
    deadlineMillis,
    isClosed,
    ...readSettings(reader),
    retention: readRetention(reader),
  };
}

export interface Due {
  readonly hasDeadlines: boolean;
  readonly names: readonly string[];
}

export function encodeDueQuery(timeMillis: number): Uint8Array {
  const writer = new ByteWriter(9);
  writer.u8(STREAM_QUERY.due);
  writer.u64(timeMillis);
  return writer.written();
}

export function encodeDue({ hasDeadlines, names }: Due): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u8(Number(hasDeadlines));
  for (const name of names) writer.ascii(name);
  return writer.written();
}

export function decodeDue(answer: Uint8Array): Due {
  const reader = new ByteReader(answer);
  const hasDeadlines = reader.flag();
  const names: string[] = [];
  while (!reader.isAtEnd) names.push(reader.ascii(NAME));
  return { hasDeadlines, names };
}
