/**
 * The consumer groups of all named logs, as part of the state machine. This file creates and deletes groups, enforces
 * the limits on their number, and routes operations and queries to the right `Group` (group.ts).
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { Fullest } from '../../../base/alarms/fullest.ts';
import type { EntryContext } from '../../../node/machine/contract.ts';
import { Checksum } from '../../../node/machine/freezing/checksum.ts';
import { isBoundary, Partitions } from '../../../node/machine/freezing/partitions.ts';
import { frozenValue, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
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
import type { LogReader } from '../format/readers.ts';
import type { Retention } from '../format/tiers.ts';
import {
  ALL_WAITING_RETRIES,
  boundOfLog,
  DEAD_LETTERS,
  GROUP_RESERVATIONS,
  GROUPS_OF_LOG,
  WAITING_RETRIES,
} from './bounds.ts';
import { Group, MAX_WAITING, MAX_WAITING_IN_ALL, type Span, type Totals } from './group.ts';
import { formatOf, misplacedRow, ROW, type RowOf } from './snapshot/rows.ts';

/** The part of the table of named logs (table.ts) that groups use. */
interface Logs {
  /** No id or token that the entry being applied gives out may be lower than this. */
  readonly lowestNumber: number;
  readonly ledger: { readonly admitsCopies: boolean };
  readonly streams: { isJson(id: number): boolean; declareJson(name: string): void };
  firstIndexOf(name: string): number;
  at(name: string): {
    readonly id: number;
    readonly isClosed: boolean;
    readonly isOwned: boolean;
    readonly records: Span & { readonly retention: Retention };
  };
  appendDeadLetter(name: string, records: NewRecords, context: EntryContext): boolean;
}

const DEFAULTS: GroupSettings = { ackMillis: 30_000, maxPending: 1000, maxDeliveries: 0, deadLetter: '' };
const MAX_GROUPS_IN_LOG = 100;
/**
 * `total` limits the sum of `maxPending` over all groups. (`maxPending` is how many unacknowledged records a group may
 * have.) Opening a group reserves its full `maxPending`, used or not, so that no other group can starve it later. A
 * group with a smaller `maxPending` still reserves `least`, which caps the number of groups.
 */
const RESERVATIONS = { total: 50_000_000, least: 1000 };
/**
 * The limit of the bound `dead-letters`. It is not enforced, because a refused letter would hold up its group, and a
 * dropped letter would be lost. A log with this many letters and no retention has most likely been forgotten.
 */
const MANY_DEAD_LETTERS = 1_000_000;
/** Maximum number of groups that a worker's status lists. */
const MAX_SHOWN = 20;

const FORMAT = formatOf('the consumer groups', (group: Group) => group.rows());

export class Groups {
  readonly #logs: Logs;
  readonly #byLog = new Map<string, Group[]>();
  /**
   * A cache for `keepLettersIn`. Maps the name of a dead-letter log to the groups that use it or have used it. Null if
   * the cache must be rebuilt.
   */
  #byLetterLog: Map<string, Set<Group>> | null = null;
  #reserved = 0;
  readonly #mostGroups = new Fullest(MAX_GROUPS_IN_LOG);
  readonly #mostLetters = new Fullest(MANY_DEAD_LETTERS);
  readonly #totals: Totals = { waiting: { count: 0 }, checksum: new Checksum() };
  readonly #partitions = new Partitions(FORMAT);
  /** During a restore, the group to which the next rows belong. */
  #restoring: Group | null = null;
  readonly #mostWaiting = new Fullest(MAX_WAITING);
  /** The last number that `#nextNumber` has returned. */
  #lastNumber = 0;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  measureBounds(): readonly Bound[] {
    const mostWaiting = this.#mostWaiting.find();
    return [
      { ...WAITING_RETRIES, used: mostWaiting?.used ?? 0, limit: MAX_WAITING, fullest: mostWaiting?.name },
      { ...ALL_WAITING_RETRIES, used: this.#totals.waiting.count, limit: MAX_WAITING_IN_ALL },
      boundOfLog(GROUPS_OF_LOG, this.#mostGroups.find(), MAX_GROUPS_IN_LOG),
      { ...GROUP_RESERVATIONS, used: this.#reserved, limit: RESERVATIONS.total },
      boundOfLog(DEAD_LETTERS, this.#mostLetters.find(), MANY_DEAD_LETTERS),
    ];
  }

  #reservedBy({ maxPending }: GroupSettings): number {
    return Math.max(RESERVATIONS.least, maxPending);
  }

  #waitingGrew(log: string, group: Group): void {
    if (group.waiting > 0) this.#mostWaiting.grew(`group ${group.name} of ${log}`, () => group.waiting);
  }

  #lettersGrew(log: string): void {
    this.#mostLetters.grew(log, () => {
      const { firstIndex, nextIndex, retention } = this.#logs.at(log).records;
      return retention.maxAgeMillis === undefined && retention.maxBytes === undefined ? nextIndex - firstIndex : 0;
    });
  }

  apply(operation: GroupOperation, context: EntryContext): Answer {
    const { log } = operation;
    if (operation.kind === GROUP_OPERATION.open) return this.#open(operation);
    if (operation.kind === GROUP_OPERATION.remove) {
      this.#remove(log, ({ name }) => name === operation.group);
      return done(0);
    }
    const group = this.#withId(log, operation.id);
    if (group === undefined) return { status: GROUP_STATUS.gone, value: 0 };
    this.#partitions.changing(group);
    const { records } = this.#logs.at(log);
    switch (operation.kind) {
      case GROUP_OPERATION.receive: {
        const token = this.#nextNumber();
        return done(group.reserve(records, operation.max, token, context.timestampMillis) ? token : 0);
      }
      case GROUP_OPERATION.deadLetter:
      case GROUP_OPERATION.longDeadLetter:
        return this.#moveDeadLetter(group, operation, context);
      case GROUP_OPERATION.sendBack:
        return done(group.sendBack(operation));
      case GROUP_OPERATION.skipTrimmed:
        return done(group.skipTrimmed(records));
      case GROUP_OPERATION.release: {
        const isReleased = group.settle(operation, context.timestampMillis);
        this.#waitingGrew(log, group);
        return done(Number(isReleased));
      }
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

  /** Yields the groups that hold the log `name`: its own groups, and those that are retrying dead letters from it. */
  *readersOf(name: string): Generator<LogReader, void> {
    if (this.#byLog.size === 0) return;
    for (const group of this.#byLog.get(name) ?? [])
      yield { kind: 'group', name: group.name, log: name, position: group.floor };
    this.#byLetterLog ??= this.#indexLetterLogs();
    for (const group of this.#byLetterLog.get(name) ?? []) {
      const letter = group.letters.logId === this.#logs.at(name).id ? group.neededLetter : null;
      if (letter !== null) yield { kind: 'group', name: group.name, log: group.log, position: letter - 1 };
    }
  }

  #indexLetterLogs(): Map<string, Set<Group>> {
    const index = new Map<string, Set<Group>>();
    for (const group of [...this.#byLog.values()].flat()) addToIndex(index, group);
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

  freeze(): FrozenState {
    const counter = frozenValue(FORMAT.name, ROW, { kind: 'groupCounter', lastNumber: this.#lastNumber });
    return joinFrozen([counter, this.#partitions.freeze(this.#totals.checksum.value)]);
  }

  restore(row: RowOf<'groupCounter' | 'group' | 'pending' | 'waiting' | 'sentBack'>): void {
    if (row.kind === 'groupCounter') this.#lastNumber = row.lastNumber;
    else if (row.kind === 'group') {
      this.#restoring = new Group(this.#logs, this.#totals, row);
      this.#restoring.restore(row);
      this.#add(this.#restoring);
    } else {
      const group = this.#restoring;
      if (group?.id !== row.owner) throw misplacedRow();
      group.restore(row);
      if (row.kind === 'waiting') this.#waitingGrew(group.log, group);
    }
  }

  /**
   * Returns the number of groups, and the status of up to MAX_SHOWN of them. Stuck groups (see `Group.isStuck`) come
   * first, then those that lag most, and then the oldest.
   */
  #lagging(): Lagging {
    // There may be 50,000 groups, and this runs each second. So it sorts only the groups that it shows.
    const shown: { log: string; group: Group; records: Span; stopped: number; lag: number }[] = [];
    let count = 0;
    for (const [log, groups] of this.#byLog) {
      const { records } = this.#logs.at(log);
      for (const group of groups) {
        count++;
        const stopped = Number(group.isStuck(records));
        const lag = group.lag(records);
        const rank =
          shown.findLastIndex(
            (other) => (other.stopped - stopped || other.lag - lag || group.id - other.group.id) >= 0,
          ) + 1;
        if (rank === MAX_SHOWN) continue;
        shown.splice(rank, 0, { log, group, records, stopped, lag });
        shown.splice(MAX_SHOWN);
      }
    }
    const lagging = shown.map(({ log, group, records }) => ({
      log,
      name: group.name,
      waiting: group.waiting,
      ...group.status(records),
    }));
    return { count, lagging };
  }

  /** Creates the group, or updates an existing group with the settings that are given. */
  #open({ log, group: name, from, settings: given }: Open): Answer {
    const found = this.#named(log, name);
    const old = found?.settings ?? DEFAULTS;
    const settings = {
      ackMillis: given.ackMillis || old.ackMillis,
      maxPending: given.maxPending || old.maxPending,
      maxDeliveries: given.maxDeliveries || old.maxDeliveries,
      deadLetter: given.deadLetter || old.deadLetter,
    };
    if (this.#logs.at(given.deadLetter).isOwned) return { status: STATUS.owned, value: 0 };
    const needed = this.#reservedBy(settings) - (found === undefined ? 0 : this.#reservedBy(old));
    const { total } = RESERVATIONS;
    if (this.#reserved + needed > total) return { status: GROUP_STATUS.tooManyPending, value: total };
    if (found !== undefined) {
      if (settings.deadLetter !== old.deadLetter) this.#byLetterLog = null;
      this.#partitions.changing(found);
      found.configure(settings);
      this.#reserved += needed;
      return done(found.id);
    }
    if (this.#byLog.get(log)?.length === MAX_GROUPS_IN_LOG)
      return { status: GROUP_STATUS.tooManyInLog, value: MAX_GROUPS_IN_LOG };
    // Do not create a missing log here, because its writer may want to create it as a stream with a content type.
    const start = from === FROM_END ? this.#logs.at(log).records.nextIndex : from || this.#logs.firstIndexOf(log);
    const id = this.#nextNumber();
    this.#add(new Group(this.#logs, this.#totals, { id, log, name, nextIndex: start, settings }));
    return done(id);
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
    if (isMoved) this.#lettersGrew(deadLetter);
    return details.length === 0 ? done(Number(isMoved)) : { ...done(0), details };
  }

  /** Returns a new number, for use as a group's id or as the token of a consumer's reservation of records. */
  #nextNumber(): number {
    this.#lastNumber = Math.max(this.#lastNumber + 1, this.#logs.lowestNumber);
    return this.#lastNumber;
  }

  #add(group: Group): void {
    const { log } = group;
    this.#partitions.add(group, isBoundary(group.id));
    this.#byLog.set(log, [...(this.#byLog.get(log) ?? []), group]);
    this.#reserved += this.#reservedBy(group.settings);
    if (this.#byLetterLog !== null) addToIndex(this.#byLetterLog, group);
    this.#mostGroups.grew(log, () => this.#byLog.get(log)?.length ?? 0);
    if (group.letters.log !== '') this.#lettersGrew(group.letters.log);
  }

  #remove(log: string, isMeant: (group: Group) => boolean): void {
    const groups = this.#byLog.get(log) ?? [];
    for (const group of groups.filter(isMeant)) {
      this.#reserved -= this.#reservedBy(group.settings);
      this.#partitions.remove(group);
      group.deleted();
    }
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

function addToIndex(byLetterLog: Map<string, Set<Group>>, group: Group): void {
  for (const name of [group.settings.deadLetter, group.letters.log])
    byLetterLog.set(name, (byLetterLog.get(name) ?? new Set<Group>()).add(group));
}

const done = (value: number): Answer => ({ status: STATUS.done, value });
