/**
 * Calls the state machine for the tasks that its thread receives (see executor.ts): applies committed entries in order,
 * answers queries, and takes and restores snapshots.
 *
 * An error that a command throws becomes the result of that command (R33), unless it is a failed allocation
 * (failed-allocation.ts).
 *
 * Besides the state machine's state, the runner keeps replicated state of its own:
 * - The table of client sessions, which ensures that a call is applied only once, even if the client sends it twice.
 * - A running checksum of all results, with which workers detect that they have diverged.
 */

import { crc32 } from 'node:zlib';
import { assert } from '../../core/assert.ts';
import { MAX_BATCH_RESULTS_BYTES } from '../../core/limits.ts';
import type { RestoreMark } from '../../core/types.ts';
import {
  commandStart,
  ENTRY_HEADER_BYTES,
  entryLength,
  outOfLineValueAt,
  sessionHeaderAt,
} from '../../wire/batch/entries.ts';
import type { SessionHeader } from '../../wire/batch/session-header.ts';
import { ByteReader } from '../../wire/byte-reader.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import { encodeResults } from '../../wire/results.ts';
import { encodeBlocks, PieceReader } from '../../wire/snapshot-format.ts';
import { codeOfThrown } from '../../wire/thrown-error.ts';
import { type BuiltInStateMachine, RESTORE_IN_STEPS } from './built-in-contract.ts';
import type { CodeChange, EntryContext } from './contract.ts';
import type { CrashLocation } from './crash-location.ts';
import { Entry } from './entry.ts';
import { rethrowFailedAllocation } from './failed-allocation.ts';
import type { FrozenPiece } from './frozen-state.ts';
import { ResultWriter, textOf } from './result-writer.ts';
import { Sessions, type Verdict } from './sessions.ts';
import type { StateHash } from './state-hash.ts';
import type { ApplyOutcome, ApplyTask, PlacedBatch, ReadOutcome, ReadTask, Reports, StateBounds } from './tasks.ts';
import { ThrownErrors } from './thrown-errors.ts';

/**
 * The runner stops answering a task's queries when the answers reach this size. The caller of `MachineHost.read` must
 * then send the remaining queries again.
 */
const ENOUGH_ANSWER_BYTES = 16 * 1024 * 1024;

export const MAX_DIGEST_CHARACTERS = 64;

/** The encoded result of an entry that opens a session. */
const SESSION_OPENED = encodeResults([{ failed: false, bytes: new Uint8Array(0) }]);

const SKIPPED = 'this command was not applied: it ended the state machine, and an operator had it skipped';

/** Yields only the state machine's own pieces of a snapshot, which follow the session table and the checksum. */
export function* machinePieces(blocks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  const pieces = new PieceReader(blocks);
  new Sessions().restore(pieces);
  pieces.next();
  yield* pieces.rest();
}

function* restoringOf(
  machine: BuiltInStateMachine,
  pieces: Iterable<Uint8Array>,
  change?: CodeChange,
): Generator<void, void> {
  const steps = machine.restore![RESTORE_IN_STEPS];
  if (steps === undefined) machine.restore!(pieces, change);
  else yield* steps(pieces);
}

/** A `FrozenState` of the runner and its state machine together. The runner's own pieces are plain bytes. */
export interface FrozenRunner {
  /** The last entry that the frozen state includes. */
  readonly index: number;
  pieces(): Iterable<FrozenPiece | Uint8Array>;
  release(): void;
}

export class Runner {
  #machine: BuiltInStateMachine;
  readonly #crashLocation: CrashLocation;
  readonly #isCopy: boolean;
  readonly #results = new ResultWriter();
  readonly #thrown = new ThrownErrors();
  readonly #sessions: Sessions;
  #appliedIndex = 0;
  /** The marks of restores that this runner has applied. */
  readonly #restores: { readonly mark: RestoreMark; readonly entry: Entry }[] = [];
  /** The CRC32 of all results so far (`StateHash.results`). It is stored in snapshots. */
  #checksum = 0;
  /** The offset in `#results` up to which the results are already included in `#checksum`. */
  #summed = 0;
  /** The leader's major version of Node.js, as last recorded in the log; 0 if none. It is stored in snapshots. */
  nodeMajor = 0;
  /**
   * No applied command has a higher index than this. The value is stored in snapshots. A log reader that wants only
   * commands above this index can start from the snapshot without missing any.
   */
  lastCommandIndex = 0;

  /**
   * @param isCopy - True for a temporary second copy of the state, which serves no clients.
   * @param memoryBytes - The memory that the state lives in. Omit it for no limit.
   */
  constructor(machine: BuiltInStateMachine, crashLocation: CrashLocation, isCopy = false, memoryBytes?: number) {
    this.#sessions = new Sessions(memoryBytes);
    this.#isCopy = isCopy;
    this.#machine = machine;
    this.#crashLocation = crashLocation;
  }

  get sessions(): number {
    return this.#sessions.size;
  }

  /** Applies the batches, which must directly follow the last applied entry. `allocate` makes room for the results. */
  apply({ run, batches, bytes }: ApplyTask, allocate?: (length: number) => Buffer): ApplyOutcome {
    const sectionBytes: (number | null)[] = [];
    let offset = 0;
    let stateHashes: StateHash[] | null = null;
    for (const batch of batches) {
      assert(batch.firstIndex === this.#appliedIndex + 1, `index ${batch.firstIndex} follows ${this.#appliedIndex}`);
      this.#sessions.advance(batch.timestampMillis);
      if (batch.opens !== undefined)
        this.#machine.packOpened?.(batch.opens, new Entry(batch.firstIndex, batch.term, batch.timestampMillis));
      if (batch.sectionBytes === null) {
        sectionBytes.push(null);
        if (batch.nodeMajor !== undefined) this.#recordNodeVersion(batch.nodeMajor);
        if (batch.restored !== undefined)
          this.#applyRestoreMark(batch.restored, new Entry(batch.firstIndex, batch.term, batch.timestampMillis));
      } else {
        const before = this.#results.byteLength;
        this.#summed = before;
        this.#results.allow(MAX_BATCH_RESULTS_BYTES);
        this.#thrown.advance(batch.timestampMillis);
        this.#applySection(run, batch, bytes.subarray(offset, offset + batch.sectionBytes));
        this.#sumUpTo(this.#results.byteLength);
        if (!batch.wantsResults) this.#results.cut(before);
        sectionBytes.push(batch.wantsResults ? this.#results.byteLength - before : null);
        offset += batch.sectionBytes;
      }
      this.#appliedIndex += batch.count;
      if (batch.sectionBytes !== null || batch.restored) this.lastCommandIndex = this.#appliedIndex;
      if (batch.nodeMajor === undefined) continue;
      stateHashes ??= [];
      stateHashes.push(this.stateHash());
    }
    this.#crashLocation.end();
    const reports = this.reports();
    return { bytes: this.#results.take(allocate), sectionBytes, stateHashes, thrown: this.#thrown.take(), reports };
  }

  #applyRestoreMark(mark: RestoreMark, entry: Entry): void {
    this.#restores.push({ mark, entry });
    this.#machine.clusterRestored?.(mark, entry);
  }

  /**
   * Records the major version of Node.js that a log entry names.
   *
   * The first such entry also resets the checksum, because the log before it may come from an older release of
   * scriptorium, which computed the checksum differently. Without the reset, a worker that restored a snapshot of that
   * release would disagree with a worker that replayed the log.
   */
  #recordNodeVersion(nodeMajor: number): void {
    if (this.nodeMajor === 0) {
      this.#checksum = 0;
      this.lastCommandIndex = this.#appliedIndex;
    }
    this.nodeMajor = nodeMajor;
  }

  reports(): Reports {
    if (this.#machine.requiredServices === undefined) return null;
    try {
      return this.#machine.report?.() ?? null;
    } catch (error) {
      return textOf(error);
    }
  }

  deferredHeapBytes(): number {
    return this.#machine.deferredHeapBytes?.() ?? 0;
  }

  measureBounds(nowMillis: number): StateBounds {
    const ofKernel = this.#sessions.measureBounds(nowMillis);
    try {
      // Cloning here turns a result that cannot be sent to the worker's thread into an error of the state machine.
      return { ofKernel, ofMachine: structuredClone(this.#machine.measureBounds?.(nowMillis) ?? []) };
    } catch (error) {
      return { ofKernel, ofMachine: textOf(error) };
    }
  }

  stateHash(): StateHash {
    const digest = this.#machine.digest === undefined ? null : this.#digest();
    return { index: this.#appliedIndex, results: this.#checksum, digest };
  }

  read({ run, minimumIndex, queries }: ReadTask): ReadOutcome {
    assert(this.#appliedIndex >= minimumIndex, `a read at ${minimumIndex} on the state of ${this.#appliedIndex}`);
    this.#results.allow(Number.POSITIVE_INFINITY);
    let count = 0;
    for (const query of queries) {
      if (this.#results.byteLength >= ENOUGH_ANSWER_BYTES) break;
      this.#crashLocation.begin(run, count++);
      this.#read(query);
    }
    this.#crashLocation.end();
    return { bytes: this.#results.take(), count, thrown: this.#thrown.take() };
  }

  /**
   * Yields a snapshot of the sessions, the checksum and the machine's state, in blocks (see snapshot-format.ts). Do not
   * call `apply` until the generator has ended. Errors of the state machine are rethrown.
   */
  snapshot(): Generator<Uint8Array<ArrayBuffer>, void> {
    return encodeBlocks(this.#pieces());
  }

  *#pieces(): Generator<Uint8Array, void> {
    assert(this.#machine.snapshot !== undefined, 'only a state machine with `snapshot` is asked for one');
    yield* this.#sessions.snapshot();
    yield this.#encodeChecksum();
    yield* this.#machine.snapshot();
  }

  /**
   * Freezes the sessions, the checksum and the machine's state, all at the last applied entry. The pieces are in the
   * same order as those of `snapshot`. Returns null if the machine cannot freeze its state.
   */
  freeze(): FrozenRunner | null {
    const machine = this.#machine.freeze?.() ?? null;
    if (machine === null) return null;
    const sessions = this.#sessions.freeze();
    const checksum = this.#encodeChecksum();
    return {
      index: this.#appliedIndex,
      *pieces() {
        yield* sessions.pieces();
        yield checksum;
        yield* machine.pieces();
      },
      release() {
        sessions.release();
        machine.release();
      },
    };
  }

  #encodeChecksum(): Uint8Array {
    const checksum = new ByteWriter(14);
    checksum.u32(this.#checksum);
    if (this.nodeMajor > 0) {
      checksum.u16(this.nodeMajor);
      checksum.u64(this.lastCommandIndex);
    }
    return checksum.written();
  }

  /**
   * Restores a snapshot of the state after the entry `index`. Must be called before the first `apply`. If it throws,
   * the state is unusable. Like `upgrading`, it yields wherever the work may pause.
   */
  *restoring(index: number, blocks: Iterable<Uint8Array>): Generator<void, void> {
    assert(this.#machine.restore !== undefined && this.#appliedIndex === 0, 'a new state machine is restored');
    const pieces = new PieceReader(blocks);
    this.#restoreOwn(index, pieces);
    yield* restoringOf(this.#machine, pieces.rest());
    pieces.end();
  }

  /** Restores only the sessions and the checksum of a snapshot. This is for log readers that run no state machine. */
  restoreSessions(index: number, blocks: Iterable<Uint8Array>): void {
    this.#restoreOwn(index, new PieceReader(blocks));
  }

  #restoreOwn(index: number, pieces: PieceReader): void {
    this.#sessions.restore(pieces);
    const checksum = new ByteReader(pieces.next() ?? new Uint8Array(0));
    this.#checksum = checksum.u32();
    this.nodeMajor = checksum.isAtEnd ? 0 : checksum.u16();
    this.lastCommandIndex = checksum.isAtEnd ? index : checksum.u64();
    this.#appliedIndex = index;
  }

  /**
   * Replaces the state machine with `machine`, which restores a snapshot of the old one. If either machine throws, this
   * rethrows, and the old machine stays in use.
   * @param isFirst - True if no command has been applied yet. `machine` then starts from its own initial state.
   */
  *upgrading(machine: BuiltInStateMachine, isFirst = false, change?: CodeChange): Generator<void, void> {
    // A log that was restored empty has its mark before the entry that names its code. A worker that was started with
    // that code has applied the mark to the machine that it keeps, so a worker that replaces its machine must do so too.
    if (isFirst) for (const { mark, entry } of this.#restores) machine.clusterRestored?.(mark, entry);
    if (!isFirst && this.#appliedIndex > 0) {
      assert(machine.restore !== undefined, 'the new state machine has `restore`');
      assert(this.#machine.snapshot !== undefined, 'the old state machine has `snapshot`');
      const pieces = new PieceReader(encodeBlocks(this.#machine.snapshot()));
      yield* restoringOf(machine, pieces.rest(), change);
      pieces.end();
    }
    this.#machine = machine;
  }

  codeLogged(hash: string): void {
    this.#machine.codeLogged?.(hash);
  }

  /** Returns the machine's digest. If `digest` throws, returns a fixed text, as errors may differ between workers. */
  #digest(): string {
    try {
      return String(this.#machine.digest?.()).slice(0, MAX_DIGEST_CHARACTERS);
    } catch (error) {
      rethrowFailedAllocation(error);
      return '`digest` has thrown';
    }
  }

  /** Applies the encoded entries of one batch. A call is one or more consecutive entries under one session header. */
  #applySection(run: number, batch: PlacedBatch, section: Uint8Array): void {
    const { firstIndex, term, timestampMillis, count, skipped } = batch;
    const { buffer, byteOffset } = section; // views are made by hand below, because `subarray` is slower
    const end = firstIndex + count;
    const isReported = batch.wantsResults && !this.#isCopy;
    let index = firstIndex;
    let offset = 0;
    while (index < end && offset < section.length) {
      const header = sessionHeaderAt(section, offset);
      const verdict = header === null ? 'apply' : this.#begin(header, index);
      const before = this.#results.byteLength;
      const callStart = index;
      for (const callEnd = index + (header?.count ?? 1); index < callEnd; index++) {
        const start = commandStart(section, offset);
        const outOfLineValue = outOfLineValueAt(section, offset);
        offset += ENTRY_HEADER_BYTES + entryLength(section, offset);
        if (verdict !== 'apply') continue;
        const command = new Uint8Array(buffer, byteOffset + start, offset - start);
        if (skipped?.includes(index) === true) this.#skip(command, new Entry(index, term, timestampMillis));
        else this.#apply(run, command, new Entry(index, term, timestampMillis, outOfLineValue, isReported));
      }
      if (header === null) continue;
      if (verdict === 'apply')
        this.#sessions.applied(header, callStart, this.#results.bytes, before, this.#results.byteLength);
      else if (verdict === 'expired') this.#results.refuse(header.count);
      else {
        this.#results.repeat(verdict, header.count);
        // The checksum included these results when the call was first applied. For the repeat, add only a fixed text.
        if (header.session > 0) this.#sumInstead(before, 'repeated');
      }
    }
    assert(index === end && offset === section.length, `the batch at ${firstIndex} does not have ${count} entries`);
  }

  /**
   * Decides what to do with the call at the entry `index`: apply it, refuse it, or give a ready-made answer.
   *
   * A header with session 0 asks to open a session. The new session's id is `index`, which the client gets as the
   * answer's `firstIndex`.
   */
  #begin(header: SessionHeader, index: number): Verdict {
    if (header.session > 0) return this.#sessions.begin(header);
    this.#sessions.open(index, header.key);
    return { firstIndex: index, count: 1, results: SESSION_OPENED };
  }

  #skip(command: Uint8Array, context: EntryContext): void {
    this.#machine.skipped?.(context, command);
    this.#results.threw(SKIPPED);
  }

  #apply(run: number, command: Uint8Array, context: EntryContext): void {
    this.#crashLocation.beginEntry(run, context.index);
    const before = this.#results.byteLength;
    let result: unknown;
    try {
      result = this.#machine.apply(command, context);
    } catch (error) {
      rethrowFailedAllocation(error);
      this.#results.threw(error);
      this.#sumInstead(before, `thrown ${codeOfThrown(error)}`);
      this.#thrown.note(error, context.index);
      return;
    }
    this.#results.returned(result);
    if (this.#machine.comparable === undefined || !(result instanceof Uint8Array)) return;
    const compared = this.#machine.comparable(result, command);
    if (compared !== result) this.#sumInstead(before, compared);
  }

  #sumUpTo(end: number): void {
    if (end > this.#summed) this.#checksum = crc32(this.#results.bytes.subarray(this.#summed, end), this.#checksum);
  }

  /** Adds `substitute` to the checksum in place of the results that were recorded from the offset `start` on. */
  #sumInstead(start: number, substitute: Uint8Array | string): void {
    this.#sumUpTo(start);
    if (substitute.length > 0) this.#checksum = crc32(substitute, this.#checksum);
    this.#summed = this.#results.byteLength;
  }

  #read(query: Uint8Array): void {
    let answer: unknown;
    try {
      answer = this.#machine.read(query);
    } catch (error) {
      this.#results.threw(error);
      this.#thrown.note(error, null);
      return;
    }
    this.#results.returned(answer);
  }
}
