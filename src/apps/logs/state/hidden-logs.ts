/**
 * Snapshots and imports of named logs. Both are built from ordinary logs that clients do not see, called hidden logs. So
 * they are flushed, replicated, checked and archived like any other records, and add nothing to the state.
 *
 * - A hidden log belongs to one log, its owner. Its name has the owner's id (../format/hidden-logs.ts).
 * - A hidden log has a fence from its start. So an append can never create it again once it is deleted.
 * - A hidden log that is closed is its owner's snapshot, and its records are the pieces. Its first index is the one behind
 *   the last record that the snapshot covers. If several are closed, the older ones stay only for their readers.
 * - Any other hidden log is unfinished. Its writer may have died, so it is deleted as soon as it can no longer be committed,
 *   or when its owner has too many.
 *
 * From version 8 on, a snapshot leaves to readers what they hold (src/storage/snapshot-holds.ts). The holds are stored with
 * the owner. Its `trimIndex` says which records go when they have ended, and `LogTable.firstIndexOf` hides those records.
 */

import { HOLD_MILLIS, maxHeldBytesOf, STRETCH_BYTES } from '../../../storage/snapshot-holds.ts';
import {
  HIDDEN_OPERATION,
  HIDDEN_STATUS,
  type HiddenOperation,
  hiddenNameOf,
  hiddenPrefixOf,
  type StoredSnapshot,
} from '../format/hidden-logs.ts';
import { type Answer, END_OF_HOLD, OPERATION, type Operation, STATUS } from '../format/operations.ts';
import { RECORD_HEADER_BYTES } from '../format/records.ts';
import { KEEP_ALL } from '../format/tiers.ts';
import type { Records } from './records.ts';
import type { SnapshotHold } from './snapshot/rows.ts';

/** What this file needs of one log. table.ts explains the fields. */
interface Log {
  readonly id: number;
  readonly isClosed: boolean;
  readonly fence: number;
  readonly records: Records;
  readonly trimIndex: number;
  readonly snapshotHolds: readonly SnapshotHold[];
}

/** What this file needs of the table of logs. */
interface Logs {
  at(name: string): Log;
  namesFrom(name: string): Iterable<string>;
  /** Returns the refusal if the limit on the number of logs does not allow `count` more. */
  refusalOfMore(count: number): Answer | null;
  /** Whether a client may append any record to the log. */
  isPlain(name: string): boolean;
  newFence(): number;
  /** Creates the log if it is missing, and returns its id. */
  open(name: string): number;
  create(name: string, fence: number, firstIndex: number): void;
  /** Gives the empty log `name` the records of `source`, with their indexes. */
  adopt(name: string, source: string): void;
  /** Drops the records up to `index`, as far as the log's readers and holds allow. */
  trim(name: string, index: number): void;
  /** Whether the version has holds on snapshots. */
  hasHolds(): boolean;
  setHolds(name: string, holds: readonly SnapshotHold[]): void;
  close(name: string): void;
  delete(name: string): void;
}

type Commit = Extract<HiddenOperation, { kind: typeof HIDDEN_OPERATION.commit }>;
type HoldSnapshot = Extract<HiddenOperation, { kind: typeof HIDDEN_OPERATION.holdSnapshot }>;

/** The id of a snapshot's own hold on the last records that it covers. */
const STRETCH_ID = 0;
/** The most holds of readers that one log has. Further readers go on without. */
const MAX_HOLDS = 1000;
/** A further hidden log replaces the oldest unfinished one. An import needs two. */
const MAX_UNFINISHED = 4;
/** An import may begin at most here, so that no index can leave the safe integers. */
const MAX_FIRST_INDEX = 2 ** 52;

const DONE: Answer = { status: STATUS.done, value: 0 };
const SUPERSEDED: Answer = { status: HIDDEN_STATUS.superseded, value: 0 };

const byteLengthOf = ({ byteLength, firstIndex, nextIndex }: Records): number =>
  byteLength - RECORD_HEADER_BYTES * (nextIndex - firstIndex);

export class HiddenLogs {
  readonly #logs: Logs;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /** Whether a client may apply `operation` to a hidden log. It may only fill or abandon one that is unfinished. */
  allows(operation: Operation): boolean {
    const isOwnChange =
      operation.kind === OPERATION.delete || (operation.kind === OPERATION.append && !operation.cursor);
    return isOwnChange && operation.fence !== 0 && !this.#logs.at(operation.log).isClosed;
  }

  snapshotOf(name: string): StoredSnapshot | null {
    const owner = this.#logs.at(name);
    const [hiddenLog] = this.#snapshotsOf(owner.id);
    if (hiddenLog === undefined) return null;
    const { records } = this.#logs.at(hiddenLog);
    // A trim may pass an empty snapshot, which then covers the trimmed records too.
    const index = Math.max(records.firstIndex, owner.records.firstIndex) - 1;
    return { hiddenLog, index, count: records.nextIndex - records.firstIndex, byteLength: byteLengthOf(records) };
  }

  /** Whether dropping the record `index` would leave a gap behind a snapshot. An empty snapshot needs no record. */
  isNeeded(name: string, index = Number.POSITIVE_INFINITY): boolean {
    const snapshot = this.snapshotOf(name);
    return snapshot !== null && snapshot.byteLength > 0 && index > snapshot.index;
  }

  /** Called when the log with this id has got a new writer. */
  acquired(ownerId: number): void {
    for (const name of this.#unfinishedOf(ownerId)) this.#logs.delete(name);
  }

  /** Called when the log with this id was deleted. */
  deleted(ownerId: number): void {
    for (const name of this.#namesOf(ownerId)) this.#logs.delete(name);
  }

  /** Called when the leader has found that a hold on the log has expired, and when a trim has passed the holds. */
  endStaleHolds(name: string, timeMillis: number): void {
    const { snapshotHolds, records } = this.#logs.at(name);
    const holds = snapshotHolds.filter(
      (hold) => hold.untilMillis > timeMillis && hold.position + 1 >= records.firstIndex,
    );
    if (holds.length < snapshotHolds.length) this.#keepOnly(name, holds);
  }

  apply(operation: HiddenOperation, timeMillis: number): Answer {
    if (operation.kind === HIDDEN_OPERATION.holdSnapshot) return this.#hold(operation, timeMillis);
    const { fence } = this.#logs.at(operation.log);
    if (operation.writerFence !== fence) return { status: STATUS.fenced, value: fence };
    return operation.kind === HIDDEN_OPERATION.begin
      ? this.#begin(operation.log, operation.index)
      : this.#commit(operation, timeMillis);
  }

  #hold({ log: name, id, snapshot, position }: HoldSnapshot, timeMillis: number): Answer {
    const logs = this.#logs;
    const { id: ownerId, records, snapshotHolds } = logs.at(name);
    if (id === STRETCH_ID || this.snapshotOf(name) === null) return SUPERSEDED;
    const others = snapshotHolds.filter((hold) => hold.id !== id);
    if (position === END_OF_HOLD) this.#keepOnly(name, others);
    else if (others.length > MAX_HOLDS) return { status: STATUS.full, value: MAX_HOLDS };
    else if (position + 1 < records.firstIndex) return SUPERSEDED;
    else if (snapshot !== 0 && !logs.at(hiddenNameOf(ownerId, snapshot)).isClosed) return SUPERSEDED;
    else this.#keepOnly(name, [...others, { id, snapshot, position, untilMillis: timeMillis + HOLD_MILLIS }]);
    return DONE;
  }

  /** Replaces the holds of a log, and drops what they no longer need. */
  #keepOnly(name: string, holds: readonly SnapshotHold[]): void {
    const logs = this.#logs;
    const { id, trimIndex } = logs.at(name);
    logs.setHolds(name, holds);
    for (const replaced of this.#snapshotsOf(id).slice(1))
      if (!holds.some(({ snapshot }) => snapshot === logs.at(replaced).fence)) logs.delete(replaced);
    logs.trim(name, trimIndex);
  }

  /** Returns the holds that a log has once its snapshot at `index` is closed: a new stretch, and those within bounds. */
  #holdsBehind(name: string, index: number, timeMillis: number): SnapshotHold[] {
    const logs = this.#logs;
    const { id, records, snapshotHolds } = logs.at(name);
    const [newest, ...replaced] = this.#snapshotsOf(id).map((each) => logs.at(each));
    const maxBytes = maxHeldBytesOf(Math.max(newest!.records.byteLength, replaced[0]?.records.byteLength ?? 0));
    let holds = snapshotHolds.filter((hold) => hold.id !== STRETCH_ID && hold.untilMillis > timeMillis);
    const lowest = holds.length === 0 ? 0 : records.positionWithin(index, maxBytes);
    holds = holds.filter(({ position }) => position >= lowest);
    let bytes = 0;
    for (const { fence, records: pieces } of replaced) {
      if (holds.some(({ snapshot }) => snapshot === fence)) bytes += pieces.byteLength;
      if (bytes > maxBytes) holds = holds.filter(({ snapshot }) => snapshot !== fence);
    }
    const position = records.positionWithin(index, STRETCH_BYTES);
    if (position < index) holds.push({ id: STRETCH_ID, snapshot: 0, position, untilMillis: timeMillis + HOLD_MILLIS });
    return holds;
  }

  #begin(name: string, index: number): Answer {
    const logs = this.#logs;
    const { id, records } = logs.at(name);
    if (index >= Math.max(MAX_FIRST_INDEX, records.nextIndex))
      return { status: STATUS.beyondTail, value: records.nextIndex - 1 };
    const refusal = logs.refusalOfMore(id === 0 ? 2 : 1);
    if (refusal !== null) return refusal;
    const ownerId = logs.open(name);
    const newestFirst = this.#unfinishedOf(ownerId).sort((one, other) => logs.at(other).fence - logs.at(one).fence);
    for (const oldest of newestFirst.slice(MAX_UNFINISHED - 1)) logs.delete(oldest);
    const number = logs.newFence();
    logs.create(hiddenNameOf(ownerId, number), number, index + 1);
    return { status: STATUS.done, value: number, details: [ownerId] };
  }

  #commit(operation: Commit, timeMillis: number): Answer {
    const logs = this.#logs;
    const { log: name } = operation;
    const { id } = logs.at(name);
    const imported = operation.imported === 0 ? null : hiddenNameOf(id, operation.imported);
    const pieces = operation.pieces === 0 ? null : hiddenNameOf(id, operation.pieces);
    const unfinished = this.#unfinishedOf(id);
    if (imported === pieces || [imported, pieces].some((each) => each !== null && !unfinished.includes(each)))
      return SUPERSEDED;
    const refusal =
      (imported === null ? null : this.#refusalOfImport(name)) ??
      (pieces === null
        ? null
        : this.#refusalOfSnapshot(name, logs.at(pieces).records, logs.at(imported ?? name).records));
    if (refusal !== null) return refusal;
    if (imported !== null) {
      logs.adopt(name, imported);
      // The others are left over from imports that were interrupted. The records of `imported` live on in the log.
      for (const other of unfinished) if (other !== pieces) logs.delete(other);
    }
    if (pieces !== null) this.#switchTo(name, pieces, timeMillis);
    return DONE;
  }

  #refusalOfImport(name: string): Answer | null {
    const { nextIndex } = this.#logs.at(name).records;
    if (nextIndex > 1 || this.snapshotOf(name) !== null) return { status: STATUS.indexTaken, value: nextIndex };
    return this.#logs.isPlain(name) ? null : { status: HIDDEN_STATUS.notPlain, value: 0 };
  }

  /** `records` are those that the log has by the time that the snapshot takes effect. */
  #refusalOfSnapshot(name: string, pieces: Records, records: Records): Answer | null {
    const owner = this.#logs.at(name);
    const index = pieces.firstIndex - 1;
    if (index >= records.nextIndex) return { status: STATUS.beyondTail, value: records.nextIndex - 1 };
    if (index < (this.snapshotOf(name)?.index ?? 0)) return SUPERSEDED;
    const keptIndex = Math.max(records.firstIndex, owner.trimIndex + 1);
    if (index + 1 < keptIndex) return { status: HIDDEN_STATUS.gap, value: keptIndex };
    const wouldExpire = owner.records.retention !== KEEP_ALL && byteLengthOf(pieces) > 0;
    return wouldExpire ? { status: STATUS.neededBySnapshot, value: 0 } : null;
  }

  /** Makes the hidden log `pieces` the snapshot of the log `name`, and drops all that it replaces. */
  #switchTo(name: string, pieces: string, timeMillis: number): void {
    const logs = this.#logs;
    const { firstIndex } = logs.at(pieces).records;
    const { id } = logs.at(name);
    for (const other of logs.hasHolds() ? this.#unfinishedOf(id) : this.#namesOf(id))
      if (other !== pieces && logs.at(other).records.firstIndex <= firstIndex) logs.delete(other);
    logs.close(pieces);
    if (logs.hasHolds()) this.#keepOnly(name, this.#holdsBehind(name, firstIndex - 1, timeMillis));
    logs.trim(name, firstIndex - 1);
  }

  /** Returns the closed hidden logs, the newest first. Of two with the same index, the later one has the higher number. */
  #snapshotsOf(ownerId: number): string[] {
    const closed = this.#namesOf(ownerId).filter((name) => this.#logs.at(name).isClosed);
    return closed.sort((oneName, otherName) => {
      const one = this.#logs.at(oneName);
      const other = this.#logs.at(otherName);
      return other.records.firstIndex - one.records.firstIndex || other.fence - one.fence;
    });
  }

  #namesOf(ownerId: number): string[] {
    const prefix = hiddenPrefixOf(ownerId);
    const names: string[] = [];
    for (const name of this.#logs.namesFrom(prefix)) {
      if (!name.startsWith(prefix)) break;
      names.push(name);
    }
    return names;
  }

  #unfinishedOf(ownerId: number): string[] {
    return this.#namesOf(ownerId).filter((name) => !this.#logs.at(name).isClosed);
  }
}
