/**
 * Binary format of what consumer groups ask of the named logs. Each operation and query is a `u8 kind`, the name of the
 * log, and then:
 *
 *   open: name of the group, u64 from, u32 ackMillis, maxPending and maxDeliveries, name of the dead-letter log. What
 *     was not given is 0 or empty. Value: the id of the group.
 *   remove: name of the group.
 *   receive: u64 id, u32 most records. Value: the token of the delivery; 0 if there was nothing.
 *   ack, extend, release: u64 id, index and token, u32 milliseconds. Value: 1, or 0 if the token is stale.
 *   deadLetter: u64 id and index, u32 length, the record; or only 2^32 - 1 if it is too long. Value: 1 if it was moved.
 *   skipTrimmed: u64 id. Value: the number of records that were given up.
 *
 *   offer: u64 id and time, u32 most records and milliseconds to wait. Answer: nothing if there is no such group, else
 *     the numbers of `Offer` and `isOver` as u64, and then the indexes of exhausted records.
 *   delivery: u64 id and token. Answer: u64 index and u32 deliveries for each record that has this token.
 *   names: nothing. Answer: the names of the log's groups.
 *   status: name of the group. Answer: nothing if there is no such group, else the numbers of `GroupStatus` as u64.
 *   lagging: has no name of a log. Answer: u32 number of all groups, and for some the names of log and group, and the
 *     status.
 */
import { ByteReader, ByteWriter, MAX_ENTRY_BYTES } from '../../../service.ts';
import { NAME, NAME_OR_NOTHING } from './names.ts';

export const GROUP_OPERATION = {
  open: 32,
  remove: 33,
  receive: 34,
  ack: 35,
  extend: 36,
  release: 37,
  deadLetter: 38,
  skipTrimmed: 39,
} as const;
export const GROUP_QUERY = { offer: 32, delivery: 33, status: 34, lagging: 35, names: 47 } as const;
export const GROUP_STATUS = { gone: 32, tooManyInLog: 33, tooManyPending: 34 } as const;

export const MAX_PENDING = 10_000;
/** The value of `from` that means the record that is appended next. */
export const FROM_END = Number.MAX_SAFE_INTEGER;

/** Bytes of the operation `deadLetter`, besides the name of the log and the record. */
const DEAD_LETTER_BYTES = 22;
const TOO_LONG = 2 ** 32 - 1;

export interface GroupSettings {
  readonly ackMillis: number;
  readonly maxPending: number;
  /** 0: no bound, and then `deadLetter` is empty. */
  readonly maxDeliveries: number;
  readonly deadLetter: string;
}

type Kind = typeof GROUP_OPERATION;
type Of<Name extends keyof Kind, Fields> = { readonly kind: Kind[Name]; readonly log: string } & Readonly<Fields>;
export type Open = Of<'open', { group: string; from: number; settings: GroupSettings }>;
export type Settle = Of<'ack' | 'extend' | 'release', { id: number; index: number; token: number; millis: number }>;
export type MoveDeadLetter = Of<'deadLetter', { id: number; index: number; record: Uint8Array | null }>;
export type GroupOperation =
  | Open
  | Settle
  | MoveDeadLetter
  | Of<'remove', { group: string }>
  | Of<'receive', { id: number; max: number }>
  | Of<'skipTrimmed', { id: number }>;

export interface OfferQuery {
  readonly log: string;
  readonly id: number;
  /** The time by which deadlines are judged. The worker fills it in. */
  readonly nowMillis: number;
  readonly max: number;
  readonly waitMillis: number;
}

/** What a consumer would get if it asked now. */
export interface Offer {
  readonly logId: number;
  /** The log is closed, and the group is done with all of its records. */
  readonly isOver: boolean;
  readonly ready: number;
  readonly trimmed: number;
  /** Counts what consumers have taken of all offers so far. */
  readonly taken: number;
  /** When the next deadline or delay ends; 0 if there is none. */
  readonly dueMillis: number;
  /** Indexes of some of the records that belong in the dead-letter log. */
  readonly exhausted: readonly number[];
}

export interface Delivered {
  readonly index: number;
  readonly deliveries: number;
}

/** The state of a consumer group. */
export interface GroupStatus {
  /** The group is done with every record up to this index, so it does not mind `truncatePrefix(floor)`. */
  readonly floor: number;
  /** Number of records that the group is not done with, `pending` and `trimmed` among them. */
  readonly lag: number;
  /** Number of records that were delivered and are not acknowledged. */
  readonly pending: number;
  /** Number of records that the log dropped before the group was done with them. See `skipTrimmed`. */
  readonly trimmed: number;
  /** Number of records that the dead-letter log has refused, say because it is closed. They are offered to it again. */
  readonly refused: number;
  /** Number of records that were moved to the dead-letter log so far. */
  readonly deadLetters: number;
}

export interface Lagging {
  readonly count: number;
  readonly lagging: readonly (GroupStatus & { readonly log: string; readonly name: string })[];
}

const OFFER_NUMBERS = ['logId', 'ready', 'trimmed', 'taken', 'dueMillis'] as const;
const STATUS_NUMBERS = ['floor', 'lag', 'pending', 'trimmed', 'refused', 'deadLetters'] as const;

/** Whether an operation, a query or a status is one of consumer groups. */
export const isGroupKind = (kind: number): boolean => kind >= 32 && kind < 48;
export const isGroupOperation = (operation: { readonly kind: number }): operation is GroupOperation =>
  isGroupKind(operation.kind);

/** Whether a command has room for a record as a dead letter of `log`. */
export const fitsDeadLetter = (log: string, { length }: Uint8Array): boolean =>
  DEAD_LETTER_BYTES + log.length + length <= MAX_ENTRY_BYTES;

export function encodeGroupOperation(operation: GroupOperation): Uint8Array {
  const writer = begin(operation.kind, operation.log);
  if ('group' in operation) writer.ascii(operation.group);
  else writer.u64(operation.id);
  if ('index' in operation) writer.u64(operation.index);
  if (operation.kind === GROUP_OPERATION.open) {
    writer.u64(operation.from);
    writeSettings(writer, operation.settings);
  } else if (operation.kind === GROUP_OPERATION.receive) writer.u32(operation.max);
  else if (operation.kind === GROUP_OPERATION.deadLetter) {
    writer.u32(operation.record?.length ?? TOO_LONG);
    if (operation.record !== null) writer.raw(operation.record);
  } else if ('token' in operation) {
    writer.u64(operation.token);
    writer.u32(operation.millis);
  }
  return writer.written();
}

export function readGroupOperation(kind: number, reader: ByteReader): GroupOperation {
  const log = reader.ascii(NAME);
  switch (kind) {
    case GROUP_OPERATION.open: {
      const open = { kind, log, group: reader.ascii(NAME), from: reader.u64(), settings: readSettings(reader) };
      if (open.settings.deadLetter === log) throw new Error('a log cannot take its own dead letters');
      return open;
    }
    case GROUP_OPERATION.remove:
      return { kind, log, group: reader.ascii(NAME) };
    case GROUP_OPERATION.receive:
      return { kind, log, id: reader.u64(), max: reader.u32() };
    case GROUP_OPERATION.ack:
    case GROUP_OPERATION.extend:
    case GROUP_OPERATION.release:
      return { kind, log, id: reader.u64(), index: reader.u64(), token: reader.u64(), millis: reader.u32() };
    case GROUP_OPERATION.deadLetter: {
      const [id, index, length] = [reader.u64(), reader.u64(), reader.u32()];
      return { kind, log, id, index, record: length === TOO_LONG ? null : reader.raw(length) };
    }
    case GROUP_OPERATION.skipTrimmed:
      return { kind, log, id: reader.u64() };
    default:
      throw new Error(`the named logs have no operation ${kind}`);
  }
}

export function writeSettings(writer: ByteWriter, settings: GroupSettings): void {
  for (const value of [settings.ackMillis, settings.maxPending, settings.maxDeliveries]) writer.u32(value);
  writer.ascii(settings.deadLetter);
}

export function readSettings(reader: ByteReader): GroupSettings {
  const [ackMillis, maxPending, maxDeliveries] = [reader.u32(), reader.u32(), reader.u32()];
  const deadLetter = reader.ascii(NAME_OR_NOTHING);
  if (maxPending > MAX_PENDING) throw new Error(`a group has at most ${MAX_PENDING} pending records`);
  if ((maxDeliveries === 0) !== (deadLetter === '')) throw new Error('maxDeliveries and deadLetter go together');
  return { ackMillis, maxPending, maxDeliveries, deadLetter };
}

export function encodeOfferQuery({ log, id, nowMillis, max, waitMillis }: OfferQuery): Uint8Array {
  const writer = begin(GROUP_QUERY.offer, log);
  writer.u64(id);
  writer.u64(nowMillis);
  writer.u32(max);
  writer.u32(waitMillis);
  return writer.written();
}

export function decodeOfferQuery(query: Uint8Array): OfferQuery {
  const reader = new ByteReader(query, 1);
  const [log, id, nowMillis] = [reader.ascii(NAME), reader.u64(), reader.u64()];
  return { log, id, nowMillis, max: reader.u32(), waitMillis: reader.u32() };
}

export const encodeOffer = (offer: Offer | null): Uint8Array =>
  encodeNumbers(
    offer === null ? [] : [...OFFER_NUMBERS.map((name) => offer[name]), Number(offer.isOver), ...offer.exhausted],
  );

export function decodeOffer(answer: Uint8Array): Offer | null {
  if (answer.length === 0) return null;
  const reader = new ByteReader(answer);
  const offer = { ...readNumbers(reader, OFFER_NUMBERS), isOver: reader.u64() === 1, exhausted: [] as number[] };
  while (!reader.isAtEnd) offer.exhausted.push(reader.u64());
  return offer;
}

export function encodeDeliveryQuery(log: string, id: number, token: number): Uint8Array {
  const writer = begin(GROUP_QUERY.delivery, log);
  writer.u64(id);
  writer.u64(token);
  return writer.written();
}

export function encodeDelivery(records: readonly Delivered[]): Uint8Array {
  const writer = new ByteWriter(256);
  for (const { index, deliveries } of records) {
    writer.u64(index);
    writer.u32(deliveries);
  }
  return writer.written();
}

export function decodeDelivery(answer: Uint8Array): Delivered[] {
  const reader = new ByteReader(answer);
  const records: Delivered[] = [];
  while (!reader.isAtEnd) records.push({ index: reader.u64(), deliveries: reader.u32() });
  return records;
}

export const encodeGroupNamesQuery = (log: string): Uint8Array => begin(GROUP_QUERY.names, log).written();

export function encodeGroupStatusQuery(log: string, group: string): Uint8Array {
  const writer = begin(GROUP_QUERY.status, log);
  writer.ascii(group);
  return writer.written();
}

export const encodeGroupStatus = (status: GroupStatus | null): Uint8Array =>
  encodeNumbers(status === null ? [] : STATUS_NUMBERS.map((name) => status[name]));

export const decodeGroupStatus = (answer: Uint8Array): GroupStatus | null =>
  answer.length === 0 ? null : readNumbers(new ByteReader(answer), STATUS_NUMBERS);

export function encodeLagging({ count, lagging }: Lagging): Uint8Array {
  const writer = new ByteWriter(1024);
  writer.u32(count);
  for (const group of lagging) {
    writer.ascii(group.log);
    writer.ascii(group.name);
    writer.raw(encodeGroupStatus(group));
  }
  return writer.written();
}

export function decodeLagging(answer: Uint8Array): Lagging {
  const reader = new ByteReader(answer);
  const count = reader.u32();
  const lagging: Lagging['lagging'][number][] = [];
  while (!reader.isAtEnd)
    lagging.push({ log: reader.ascii(NAME), name: reader.ascii(NAME), ...readNumbers(reader, STATUS_NUMBERS) });
  return { count, lagging };
}

function encodeNumbers(numbers: readonly number[]): Uint8Array {
  const writer = new ByteWriter(64);
  for (const value of numbers) writer.u64(value);
  return writer.written();
}

const readNumbers = <Name extends string>(reader: ByteReader, names: readonly Name[]): Record<Name, number> =>
  Object.fromEntries(names.map((name) => [name, reader.u64()])) as Record<Name, number>;

function begin(kind: number, log: string): ByteWriter {
  const writer = new ByteWriter(64);
  writer.u8(kind);
  writer.ascii(log);
  return writer;
}
