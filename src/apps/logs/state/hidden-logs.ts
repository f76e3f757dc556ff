/**
 * Snapshots and imports of named logs. Both are built from ordinary logs that clients do not see, called hidden logs. So
 * they are flushed, replicated, checked and archived like any other records, and add nothing to the state.
 *
 * - A hidden log belongs to one log, its owner. Its name has the owner's id (../format/hidden-logs.ts).
 * - A hidden log has a fence from its start. So an append can never create it again once it is deleted.
 * - A hidden log that is closed is its owner's snapshot, and its records are the pieces. Its first index is the one behind
 *   the last record that the snapshot covers.
 * - Any other hidden log is unfinished. Its writer may have died, so it is deleted as soon as it can no longer be committed,
 *   or when its owner has too many.
 */

import {
  HIDDEN_OPERATION,
  HIDDEN_STATUS,
  type HiddenOperation,
  hiddenNameOf,
  hiddenPrefixOf,
  type StoredSnapshot,
} from '../format/hidden-logs.ts';
import { type Answer, OPERATION, type Operation, STATUS } from '../format/operations.ts';
import { RECORD_HEADER_BYTES } from '../format/records.ts';
import { KEEP_ALL } from '../format/tiers.ts';
import type { Records } from './records.ts';

/** What this file needs of one log. table.ts explains the fields. */
interface Log {
  readonly id: number;
  readonly isClosed: boolean;
  readonly fence: number;
  readonly records: Records;
  readonly trimIndex: number;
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
  /** Drops the records up to `index`, as far as the log's readers allow. */
  trim(name: string, index: number): void;
  close(name: string): void;
  delete(name: string): void;
}

type Commit = Extract<HiddenOperation, { kind: typeof HIDDEN_OPERATION.commit }>;

/** A further hidden log replaces the oldest unfinished one. An import needs two. */
const MAX_UNFINISHED = 4;
/** An import may begin at most here, so that no index can leave the safe integers. */
const MAX_FIRST_INDEX = 2 ** 52;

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
    const hiddenLog = this.#namesOf(owner.id).find((each) => this.#logs.at(each).isClosed);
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

  apply(operation: HiddenOperation): Answer {
    const { fence } = this.#logs.at(operation.log);
    if (operation.writerFence !== fence) return { status: STATUS.fenced, value: fence };
    return operation.kind === HIDDEN_OPERATION.begin
      ? this.#begin(operation.log, operation.index)
      : this.#commit(operation);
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

  #commit(operation: Commit): Answer {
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
    if (pieces !== null) this.#switchTo(name, pieces);
    return { status: STATUS.done, value: 0 };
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
  #switchTo(name: string, pieces: string): void {
    const logs = this.#logs;
    const { firstIndex } = logs.at(pieces).records;
    for (const other of this.#namesOf(logs.at(name).id))
      if (other !== pieces && logs.at(other).records.firstIndex <= firstIndex) logs.delete(other);
    logs.close(pieces);
    logs.trim(name, firstIndex - 1);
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
