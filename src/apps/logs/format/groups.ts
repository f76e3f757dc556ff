/**
 * Binary format of the operations and queries of consumer groups. Each begins with a `u8 kind`.
 *
 * A consumer first asks for an offer, which says whether there is work. It then reserves records with `receive`, and
 * gets a token. With that token it sends `deliver` when it passes a record to a handler. Finally it sends `ack` if the
 * record is done, or `release` if the record needs another attempt.
 *
 * A record is "pending" from its reservation until its ack or release. After `maxDeliveries` failed deliveries, it is
 * "exhausted", and is moved to the group's dead-letter log. Its copy there is a dead letter, or "letter" for short.
 * ../state/group.ts has the rules.
 */

import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import type { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { NAME, NAME_FIELD, NAME_OR_NOTHING_FIELD, readFields } from './names.ts';
import { RECORDS } from './out-of-line.ts';

const { custom, repeated, struct, tagged, trailing, u32, u64, u8, union } = codec;

export const GROUP_OPERATION = {
  open: 32,
  remove: 33,
  receive: 34,
  ack: 35,
  extend: 36,
  release: 37,
  deadLetter: 38,
  skipTrimmed: 39,
  longDeadLetter: 40,
  /** Turns a reservation into a delivery, which counts towards `maxDeliveries`. */
  deliver: 41,
  /**
   * Like `deliver`, from a consumer that handles other records at the same time. After a `deliver` with the same token,
   * it says that the record no longer runs alone.
   */
  deliverShared: 42,
  /** Like `extend`, sets a new deadline for a record. Unlike `extend`, it never moves the deadline earlier. */
  renew: 43,
  /** Gives back a record that no handler has begun, or whose handler a stop has cut short. No delivery is counted. */
  cancel: 44,
  sendBack: 45,
} as const;
export const GROUP_QUERY = { offer: 32, reserved: 33, status: 34, lagging: 35, letters: 36, names: 47 } as const;
export const GROUP_STATUS = { gone: 32, tooManyInLog: 33, tooManyPending: 34 } as const;
/**
 * The answers to `sendBack`, the operation that makes a group deliver a dead letter's record again.
 * - `needless`: there is nothing to send back.
 * - `later`: an older dead letter must go first, or the group is already retrying MAX_PENDING dead letters.
 */
export const SEND_BACK = { needless: 0, done: 1, later: 2 } as const;

export const MAX_PENDING = 10_000;
/**
 * A silence is a delivery whose deadline has passed without a word from its consumer (see ../state/blame.ts). After this
 * many silences in a row, a record runs alone under all circumstances.
 */
export const MAX_SILENCES = 7;
/** Each further silence divides the number of records that may run together with a suspect by this factor. */
export const NARROWING = 4;

/** Whether a record with this many silences in a row is suspected of crashing its consumers. */
export const isSuspect = (silences: number): boolean => silences >= 2;

/** The most records that may run together if one of them has `silences`, in a consumer that has room for `capacity`. */
export function crowdLimitOf(silences: number, capacity: number): number {
  if (!isSuspect(silences)) return Number.POSITIVE_INFINITY;
  return silences >= MAX_SILENCES ? 1 : Math.max(1, Math.floor(capacity / NARROWING ** (silences - 1)));
}

/** The value of `from` that starts a new group at the end of its log. */
export const FROM_END = Number.MAX_SAFE_INTEGER;

/** The size in bytes of a `deadLetter` operation, not counting the log's name and the record. */
const DEAD_LETTER_BYTES = 22;
/** The length that is encoded for a record that does not fit into a `deadLetter` operation. */
const TOO_LONG = 2 ** 32 - 1;

const SETTINGS = struct({
  ackMillis: u32,
  maxPending: u32,
  /** 0 means no limit. In that case `deadLetter`, the name of the dead-letter log, must be empty. */
  maxDeliveries: u32,
  deadLetter: NAME_OR_NOTHING_FIELD,
});
export type GroupSettings = codec.ValueOf<typeof SETTINGS>;

export const GROUP_SETTINGS = custom((reader) => {
  const settings = SETTINGS.read(reader);
  const { maxPending, maxDeliveries, deadLetter } = settings;
  if (maxPending > MAX_PENDING) throw new Error(`a group has at most ${MAX_PENDING} pending records`);
  if ((maxDeliveries === 0) !== (deadLetter === '')) throw new Error('maxDeliveries and deadLetter go together');
  return settings;
}, SETTINGS.write);

/** The bytes of the record in a `deadLetter` operation. Null if the record is too long to fit into a command. */
const DEAD_LETTER = custom(
  (reader) => {
    const length = reader.u32();
    return length === TOO_LONG ? null : reader.raw(length);
  },
  (writer, record) => {
    writer.u32(record?.length ?? TOO_LONG);
    if (record !== null) writer.raw(record);
  },
);

const BY_NAME = { log: NAME_FIELD, group: NAME_FIELD };
const BY_ID = { log: NAME_FIELD, id: u64 };

const OPERATIONS = {
  /** Creates a group or changes its settings, and answers with its id. A setting of 0 or '' means "not given". */
  [GROUP_OPERATION.open]: struct({ ...BY_NAME, from: u64, settings: GROUP_SETTINGS }),
  [GROUP_OPERATION.remove]: struct(BY_NAME),
  /** Reserves up to `max` records. Answers with the reservation's token, or with 0 if no record is available. */
  [GROUP_OPERATION.receive]: struct({ ...BY_ID, max: u32 }),
  /**
   * Moves an exhausted record to the dead-letter log, and answers with 1 on success.
   *
   * If the record is too long for a command, `record` is null and nothing moves. The answer's `details` then hold two
   * numbers that the consumer needs for `longDeadLetter`. The first is the record's number of deliveries. The second is
   * 1 if the dead-letter log is a JSON stream.
   */
  [GROUP_OPERATION.deadLetter]: struct({ ...BY_ID, index: u64, record: DEAD_LETTER }),
  /**
   * The second step for a record that is too long for `deadLetter`. It carries the finished dead letter, which the
   * consumer has built from the `details` in the answer to `deadLetter`.
   */
  [GROUP_OPERATION.longDeadLetter]: struct({ ...BY_ID, index: u64, records: RECORDS }),
  /** Skips records that were trimmed before the group handled them. Answers with their number. */
  [GROUP_OPERATION.skipTrimmed]: struct(BY_ID),
  /**
   * Makes the group deliver a dead letter's record again.
   * - `logId` is the id of the dead-letter log.
   * - `after` is the index of the group's previous letter, or 0 if there is none.
   * - `letter` is the index of this letter.
   * - `index` is the index of the original record in the group's log.
   *
   * Letters must be sent back in order. Until the previous letter has been sent back, the answer is `later`.
   */
  [GROUP_OPERATION.sendBack]: struct({ ...BY_ID, logId: u64, after: u64, letter: u64, index: u64 }),
};
const DECLARED = union(u8, OPERATIONS);

const SETTLEMENTS = ['ack', 'extend', 'release', 'deliver', 'deliverShared', 'renew', 'cancel'] as const;
const isSettlement = (kind: number): kind is Settle['kind'] =>
  SETTLEMENTS.some((name) => GROUP_OPERATION[name] === kind);

/**
 * An operation on one reserved or delivered record. Answers with 1, or with 0 if the token is stale. `millis` is the
 * time until the record's new deadline or, for `release`, the delay before the next attempt.
 *
 * These operations are sent for every record, so their codec is written by hand for speed.
 */
export interface Settle extends codec.StructOf<typeof BY_ID> {
  readonly kind: (typeof GROUP_OPERATION)[(typeof SETTLEMENTS)[number]];
  readonly index: number;
  readonly token: number;
  readonly millis: number;
}

export type GroupOperation = codec.ValueOf<typeof DECLARED> | Settle;
export type Open = Extract<GroupOperation, { kind: typeof GROUP_OPERATION.open }>;
export type SendBack = Extract<GroupOperation, { kind: typeof GROUP_OPERATION.sendBack }>;
export type MoveDeadLetter = Extract<
  GroupOperation,
  { kind: typeof GROUP_OPERATION.deadLetter | typeof GROUP_OPERATION.longDeadLetter }
>;

/** Whether the number of an operation, a query or a status is in the range that belongs to consumer groups. */
export const isGroupKind = (kind: number): boolean => kind >= 32 && kind < 48;
export const isGroupOperation = (operation: { readonly kind: number }): operation is GroupOperation =>
  isGroupKind(operation.kind);

/** Whether a `deadLetter` operation with this record of `log` fits into a command. */
export const fitsDeadLetter = (log: string, { length }: Uint8Array): boolean =>
  DEAD_LETTER_BYTES + log.length + length <= MAX_ENTRY_BYTES;

export function encodeGroupOperation(operation: GroupOperation): Uint8Array {
  if (!('token' in operation)) return DECLARED.encode(operation);
  const writer = new ByteWriter(64);
  writer.u8(operation.kind);
  writer.ascii(operation.log);
  writer.u64(operation.id);
  writer.u64(operation.index);
  writer.u64(operation.token);
  writer.u32(operation.millis);
  return writer.written();
}

export function readGroupOperation(kind: number, reader: ByteReader): GroupOperation {
  if (kind in OPERATIONS) {
    const operation = readFields(OPERATIONS, kind, reader);
    if (operation.kind === GROUP_OPERATION.open && operation.settings.deadLetter === operation.log)
      throw new Error('a log cannot take its own dead letters');
    return operation;
  }
  const log = reader.ascii(NAME);
  if (isSettlement(kind))
    return { kind, log, id: reader.u64(), index: reader.u64(), token: reader.u64(), millis: reader.u32() };
  throw new Error(`the named logs have no operation ${kind}`);
}

/** Asks for an OFFER. The worker fills in `nowMillis`, the time against which deadlines are checked. */
export const OFFER_QUERY = tagged(GROUP_QUERY.offer, struct({ ...BY_ID, nowMillis: u64, max: u32, waitMillis: u32 }));
export type OfferQuery = codec.ValueOf<typeof OFFER_QUERY>;

/**
 * Where a group's dead letters are: from the index `from` up to, but not including, `end` of a dead-letter log. Letters
 * that have been sent back lie before `from`.
 */
export const DEAD_LETTER_RANGE = struct({ log: NAME_OR_NOTHING_FIELD, logId: u64, from: u64, end: u64 });
export type DeadLetterRange = codec.ValueOf<typeof DEAD_LETTER_RANGE>;

export const LETTERS_QUERY = tagged(GROUP_QUERY.letters, struct(BY_NAME));
/** The answer to LETTERS_QUERY: the group's id and where its dead letters are. Null if there is no such group. */
export const GROUP_LETTERS = trailing(struct({ id: u64, letters: DEAD_LETTER_RANGE }), null);

/**
 * Where the bytes of the record `index` are. Normally they are in the group's log, and `letter` is 0. But a record that
 * was sent back may already have been trimmed from that log. Its bytes are then in the dead-letter log, at the index
 * `letter`.
 */
const LOCATED = { index: u64, letter: u64 };
export type Located = codec.StructOf<typeof LOCATED>;

/** What a consumer would get if it asked now. Null if there is no such group. */
export const OFFER = trailing(
  struct({
    logId: u64,
    letters: DEAD_LETTER_RANGE,
    ackMillis: u32,
    /** Number of records that can be reserved now. */
    ready: u64,
    /**
     * Number of records that were trimmed before the group handled them. Until `skipTrimmed` has skipped these records,
     * no record can be reserved.
     */
    trimmed: u64,
    /**
     * Running total of the records that consumers have reserved, or have tried to move to the dead-letter log. A rise
     * shows the worker that consumers are acting on its offers.
     */
    taken: u64,
    /** The time at which the next deadline or delay of a pending record ends; 0 if there is none. */
    dueMillis: u64,
    /** The log is closed, and the group is done with all of its records. */
    isOver: u64.convert((value) => value === 1, Number),
    /** Some of the exhausted records. The consumer should move them to the dead-letter log. */
    exhausted: repeated(struct(LOCATED)),
  }),
  null,
);
export type Offer = NonNullable<codec.ValueOf<typeof OFFER>>;

/** Asks for the records that are reserved with this token. */
export const RESERVED_QUERY = tagged(GROUP_QUERY.reserved, struct({ ...BY_ID, token: u64 }));
/**
 * The silences of a suspect, or 0 for any other record. MAX_SILENCES, at which the record must run alone, is
 * written as 1.
 */
const SILENCES = u8.convert(
  (value) => (value === 1 ? MAX_SILENCES : value),
  (silences) => (silences >= MAX_SILENCES ? 1 : silences * Number(isSuspect(silences))),
);
export const RESERVED = repeated(struct({ ...LOCATED, deliveries: u32, silences: SILENCES }));
export type Reserved = codec.ValueOf<typeof RESERVED>[number];

/** Asks for the names of the groups of a log. The answer is encoded as `NAMES` (names.ts). */
export const GROUP_NAMES_QUERY = tagged(GROUP_QUERY.names, NAME_FIELD);

/** The state of a consumer group. */
export interface GroupStatus {
  /**
   * Every record up to this index was acknowledged or has a dead letter, so the group holds only the later records.
   */
  readonly floor: number;
  /** Number of records that the group has yet to finish, including `pending` and `trimmed`. */
  readonly lag: number;
  /** Number of records that consumers have taken and not acknowledged, including those that wait for a retry. */
  readonly pending: number;
  /** Number of records that the log dropped before the group was done with them. See `skipTrimmed`. */
  readonly trimmed: number;
  /** Number of records that the dead-letter log has refused, for example because it is closed. The move is retried. */
  readonly refused: number;
  /** Number of records that were moved to the dead-letter log so far. */
  readonly deadLetters: number;
}

const STATS_FIELDS = { floor: u64, lag: u64, pending: u64, trimmed: u64, refused: u64, deadLetters: u64 };

export const GROUP_STATUS_QUERY = tagged(GROUP_QUERY.status, struct(BY_NAME));
/** The answer to GROUP_STATUS_QUERY. Null if there is no such group. */
export const GROUP_STATS: codec.Codec<GroupStatus | null> = trailing(struct(STATS_FIELDS), null);

/** The answer to GROUP_QUERY.lagging: the total number of groups, and the status of the stuck or most lagging ones. */
export const LAGGING = struct({
  count: u32,
  lagging: repeated(struct({ log: NAME_FIELD, name: NAME_FIELD, ...STATS_FIELDS, waiting: u64 })),
});
export type Lagging = codec.ValueOf<typeof LAGGING>;
