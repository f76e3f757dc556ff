/**
 * The consumer groups of all named logs, as part of the state machine. This file creates and deletes groups, enforces
 * the limits on their number, and routes operations and queries to the right `Group` (group.ts).
 */

import type { EntryContext } from '../../../node/machine/contract.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { encodeDeadLetter } from '../format/dead-letter.ts';
import {
  FROM_END,
  GROUP_LETTERS,
  GROUP_OPERATION,
  GROUP_QUERY,
  GROUP_STATS,
  GROUP_STATUS,
  GROUP_STATUS_QUERY,
  type GroupOperation,
  type GroupSettings,
  LAGGING,
  type Lagging,
  LETTERS_QUERY,
  type MoveDeadLetter,
  OFFER,
  OFFER_QUERY,
  type Open,
  RESERVED,
  RESERVED_QUERY,
} from '../format/groups.ts';
import { NAME, NAMES } from '../format/names.ts';
import { type Answer, STATUS } from '../format/operations.ts';
import type { NewRecords } from '../format/out-of-line.ts';
import { Group, type Span } from './group.ts';

/** The part of the table of named logs (table.ts) that groups use. */
interface Logs {
  readonly ledger: { readonly admitsCopies: boolean };
  readonly streams: { isJson(id: number): boolean; declareJson(name: string): void };
  at(name: string): {
    readonly id: number;
    readonly isClosed: boolean;
    readonly isOwned: boolean;
    readonly records: Span;
  };
  appendDeadLetter(name: string, records: NewRecords, context: EntryContext): boolean;
}

const DEFAULTS: GroupSettings = { ackMillis: 30_000, maxPending: 1000, maxDeliveries: 0, deadLetter: '' };
const MAX_GROUPS_IN_LOG = 100;
/**
 * The limit for the sum of `maxPending` over all groups. (`maxPending` is how many unacknowledged records a group may
 * have.) Opening a group reserves its full `maxPending`, used or not, so that no other group can starve it later.
 */
const MAX_RESERVED = 1_000_000;
/** A group with a smaller `maxPending` still counts this much towards MAX_RESERVED. This caps the number of groups. */
const MIN_RESERVED = 100;
/** Maximum number of groups that a worker's status lists. */
const MAX_SHOWN = 20;

export class Groups {
  readonly #logs: Logs;
  readonly #byLog = new Map<string, Group[]>();
  /**
   * A cache for `keepLettersIn`. Maps the name of a dead-letter log to the groups that use it or have used it. Null if
   * the cache must be rebuilt.
   */
  #byLetterLog: Map<string, Set<Group>> | null = null;
  #reserved = 0;
  /** The last number that `#nextNumber` has returned. */
  #lastNumber = 0;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  apply(operation: GroupOperation, context: EntryContext): Answer {
    const { log } = operation;
    if (operation.kind === GROUP_OPERATION.open) return this.#open(operation, context);
    if (operation.kind === GROUP_OPERATION.remove) {
      this.#remove(log, ({ name }) => name === operation.group);
      return done(0);
    }
    const group = this.#withId(log, operation.id);
    if (group === undefined) return { status: GROUP_STATUS.gone, value: 0 };
    const { records } = this.#logs.at(log);
    switch (operation.kind) {
      case GROUP_OPERATION.receive: {
        const token = this.#nextNumber(context);
        return done(group.reserve(records, operation.max, token, context.timestampMillis) ? token : 0);
      }
      case GROUP_OPERATION.deadLetter:
      case GROUP_OPERATION.longDeadLetter:
        return this.#moveDeadLetter(group, operation, context);
      case GROUP_OPERATION.sendBack:
        return done(group.sendBack(operation));
      case GROUP_OPERATION.skipTrimmed:
        return done(group.skipTrimmed(records));
      default:
        return done(Number(group.settle(operation, context.timestampMillis)));
    }
  }

  /**
   * Whether any group keeps its dead letters in the log `name`. Such a log refuses ordinary appends, because they could
   * forge a dead letter. A dead letter can be "sent back", which makes the group deliver its record again. With a
   * forged letter, the group would handle a record that never existed.
   */
  keepLettersIn(name: string): boolean {
    if (this.#byLog.size === 0) return false;
    this.#byLetterLog ??= this.#indexLetterLogs();
    const groups = this.#byLetterLog.get(name);
    return groups !== undefined && [...groups].some((group) => group.keepsLettersIn(name));
  }

  #indexLetterLogs(): Map<string, Set<Group>> {
    const index = new Map<string, Set<Group>>();
    for (const group of [...this.#byLog.values()].flat())
      for (const name of [group.settings.deadLetter, group.letters.log])
        index.set(name, (index.get(name) ?? new Set<Group>()).add(group));
    return index;
  }

  /** Removes the groups of a log that was deleted. */
  deleted(log: string): void {
    this.#remove(log, () => true);
  }

  answer(query: Uint8Array): Uint8Array {
    if (query[0] === GROUP_QUERY.lagging) return LAGGING.encode(this.#lagging());
    const reader = new ByteReader(query);
    const kind = reader.u8();
    const log = reader.ascii(NAME);
    const { id: logId, isClosed, records } = this.#logs.at(log);
    switch (kind) {
      case GROUP_QUERY.offer: {
        const { id, nowMillis } = OFFER_QUERY.decode(query);
        const group = this.#withId(log, id);
        if (group === undefined) return OFFER.encode(null);
        const isOver = isClosed && group.lag(records) === 0;
        return OFFER.encode({ logId, isOver, ...group.offer(records, nowMillis) });
      }
      case GROUP_QUERY.reserved: {
        const { id, token } = RESERVED_QUERY.decode(query);
        return RESERVED.encode(this.#withId(log, id)?.reserved(records, token) ?? []);
      }
      case GROUP_QUERY.letters: {
        const group = this.#named(log, LETTERS_QUERY.decode(query).group);
        return GROUP_LETTERS.encode(group === undefined ? null : { id: group.id, letters: group.letters });
      }
      case GROUP_QUERY.names:
        return NAMES.encode((this.#byLog.get(log) ?? []).map(({ name }) => name));
      case GROUP_QUERY.status:
        return GROUP_STATS.encode(this.#named(log, GROUP_STATUS_QUERY.decode(query).group)?.status(records) ?? null);
      default:
        throw new Error(`the named logs have no query ${kind}`);
    }
  }

  /** Yields the pieces of a snapshot: first `#lastNumber` and the number of groups, then one piece for each group. */
  *snapshot(): Generator<Uint8Array, void> {
    const head = new ByteWriter(12);
    head.u64(this.#lastNumber);
    head.u32([...this.#byLog.values()].flat().length);
    yield head.written();
    for (const [log, groups] of this.#byLog)
      for (const group of groups) {
        const writer = new ByteWriter(256);
        writer.ascii(log);
        group.write(writer);
        yield writer.written();
      }
  }

  restore(next: () => Uint8Array): void {
    const head = new ByteReader(next());
    this.#lastNumber = head.u64();
    for (let left = head.u32(); left > 0; left--) {
      const reader = new ByteReader(next());
      this.#add(reader.ascii(NAME), Group.read(this.#logs, reader));
    }
  }

  /**
   * Returns the number of groups, and the status of up to MAX_SHOWN of them. Stuck groups (see `Group.isStuck`) come
   * first, and then those that lag most.
   */
  #lagging(): Lagging {
    const all = [...this.#byLog].flatMap(([log, groups]) => {
      const { records } = this.#logs.at(log);
      return groups.map((group) => {
        const stopped = Number(group.isStuck(records));
        return { log, group, records, stopped, lag: group.lag(records) };
      });
    });
    const shown = all.sort((one, other) => other.stopped - one.stopped || other.lag - one.lag).slice(0, MAX_SHOWN);
    const lagging = shown.map(({ log, group, records }) => ({ log, name: group.name, ...group.status(records) }));
    return { count: all.length, lagging };
  }

  /** Creates the group, or updates an existing group with the settings that are given. */
  #open({ log, group: name, from, settings: given }: Open, context: EntryContext): Answer {
    const found = this.#named(log, name);
    const old = found?.settings ?? DEFAULTS;
    const settings = {
      ackMillis: given.ackMillis || old.ackMillis,
      maxPending: given.maxPending || old.maxPending,
      maxDeliveries: given.maxDeliveries || old.maxDeliveries,
      deadLetter: given.deadLetter || old.deadLetter,
    };
    if (this.#logs.at(given.deadLetter).isOwned) return { status: STATUS.owned, value: 0 };
    const needed = reservedBy(settings) - (found === undefined ? 0 : reservedBy(old));
    if (this.#reserved + needed > MAX_RESERVED) return { status: GROUP_STATUS.tooManyPending, value: MAX_RESERVED };
    if (found !== undefined) {
      if (settings.deadLetter !== old.deadLetter) this.#byLetterLog = null;
      found.settings = settings;
      this.#reserved += needed;
      return done(found.id);
    }
    if (this.#byLog.get(log)?.length === MAX_GROUPS_IN_LOG)
      return { status: GROUP_STATUS.tooManyInLog, value: MAX_GROUPS_IN_LOG };
    // Do not create a missing log here, because its writer may want to create it as a stream with a content type.
    const { firstIndex, nextIndex } = this.#logs.at(log).records;
    const start = from === FROM_END ? nextIndex : from || firstIndex;
    const group = new Group(this.#logs, this.#nextNumber(context), name, start, settings);
    this.#add(log, group);
    return done(group.id);
  }

  /**
   * Moves a record to the group's dead-letter log. Normally this takes one `deadLetter` operation, which carries the
   * record's bytes. If the record is too long for that, the consumer sends two operations:
   * 1. A `deadLetter` operation without the bytes, which moves nothing. The `details` of the answer give the number of
   *    deliveries, and say whether the dead-letter log holds JSON. The consumer needs both to encode the dead letter.
   * 2. A `longDeadLetter` operation, which appends the encoded dead letter.
   */
  #moveDeadLetter(group: Group, operation: MoveDeadLetter, context: EntryContext): Answer {
    const { log, index } = operation;
    const { deadLetter } = group.settings;
    const append = (records: NewRecords): boolean => this.#logs.appendDeadLetter(deadLetter, records, context);
    let details: number[] = [];
    const isMoved = group.moveDeadLetter(index, context.timestampMillis, 'records' in operation, (deliveries) => {
      if ('records' in operation) return append(operation.records);
      const { record: bytes } = operation;
      if (this.#logs.streams.isJson(this.#logs.at(log).id)) this.#logs.streams.declareJson(deadLetter);
      const asJson = this.#logs.streams.isJson(this.#logs.at(deadLetter).id);
      if (bytes === null) details = [deliveries, Number(asJson)];
      if (bytes === null || !this.#logs.ledger.admitsCopies) return false;
      return append([encodeDeadLetter({ log, group: group.name, index, deliveries, bytes }, asJson)]);
    });
    return details.length === 0 ? done(Number(isMoved)) : { ...done(0), details };
  }

  /**
   * Returns a new number, for use as a group's id or as the token that identifies a consumer's reservation of records.
   *
   * A cluster that is restored from a backup must not repeat a number that the original cluster gave out later. Log
   * indexes jump ahead after a restore, so the number is made at least as high as the index of the current entry.
   */
  #nextNumber({ index }: EntryContext): number {
    this.#lastNumber = Math.max(this.#lastNumber + 1, index);
    return this.#lastNumber;
  }

  #add(log: string, group: Group): void {
    this.#byLog.set(log, [...(this.#byLog.get(log) ?? []), group]);
    this.#reserved += reservedBy(group.settings);
    this.#byLetterLog = null;
  }

  #remove(log: string, isMeant: (group: Group) => boolean): void {
    const groups = this.#byLog.get(log) ?? [];
    for (const { settings } of groups.filter(isMeant)) this.#reserved -= reservedBy(settings);
    const left = groups.filter((group) => !isMeant(group));
    if (left.length < groups.length) this.#byLetterLog = null;
    if (left.length === 0) this.#byLog.delete(log);
    else this.#byLog.set(log, left);
  }

  #withId(log: string, id: number): Group | undefined {
    return this.#byLog.get(log)?.find((group) => group.id === id);
  }

  #named(log: string, name: string): Group | undefined {
    return this.#byLog.get(log)?.find((group) => group.name === name);
  }
}

const done = (value: number): Answer => ({ status: STATUS.done, value });
const reservedBy = ({ maxPending }: GroupSettings): number => Math.max(MIN_RESERVED, maxPending);
