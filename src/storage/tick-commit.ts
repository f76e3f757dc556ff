/**
 * Group commit for a `DurableLog`. A native call and a disk write for each append would be slow, so `TickCommit`
 * collects the appends to all logs of a directory. An append goes through three states:
 *
 * 1. Staged: it is copied into a buffer, where consecutive appends to one log form one batch.
 * 2. Submitted: the buffer is passed to the journal, at the end of the event loop tick or when it holds 32 KiB.
 * 3. Durable: the journal reports that the submitted buffer is on disk, and the append's promise resolves.
 *
 * Promises resolve in the order of the calls. Other changes, such as truncations, first submit the staged appends, so
 * they keep their place in that order.
 */

import { ScriptoriumError } from '../base/errors.ts';
import { assert } from '../core/assert.ts';
import { MAX_BATCH_BYTES } from '../core/limits.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Change, Journal } from './journal.ts';
import { TERM } from './journal-types.ts';

type Resolve = (index: number | Promise<never>) => void;

/** The log that an append belongs to. `durableThrough` is called just before the append's promise resolves. */
export interface AppendOwner {
  durableThrough(index: number): void;
}

const INITIAL_SLOTS = 64;

let capturedResolve: Resolve;
/**
 * A promise executor that leaves `resolve` in `capturedResolve`. All appends share it, because creating a closure for
 * each promise would cost as much as the promise itself.
 */
const captureResolve = (resolve: Resolve): void => {
  capturedResolve = resolve;
};

/** Returns a rejected promise. An empty handler prevents an `unhandledRejection` event if no caller awaits it. */
function rejected(error: Error): Promise<never> {
  const rejection = Promise.reject(error);
  rejection.catch(() => {});
  return rejection;
}

/** Promises of appends that are not durable yet. A ring buffer keeps each append cheap when many are pending. */
export class PendingAppends {
  #resolvers: (Resolve | null)[] = new Array<Resolve | null>(INITIAL_SLOTS).fill(null);
  #owners: (AppendOwner | null)[] = new Array<AppendOwner | null>(INITIAL_SLOTS).fill(null);
  #indexes = new Float64Array(INITIAL_SLOTS);
  /**
   * Appends are numbered in the order of their calls. An append's number is its queue position, whose low bits select a
   * slot in the ring. `#head` is the position of the oldest pending append. `#tail` is the position of the next append.
   */
  #head = 0;
  #tail = 0;

  /** Queue position of the next append. All appends added so far have lower positions. */
  get place(): number {
    return this.#tail;
  }

  /** Queues an append, and returns its promise, which will resolve with `index`. */
  add(owner: AppendOwner, index: number): Promise<number> {
    if (this.#tail - this.#head === this.#indexes.length) this.#grow();
    const promise = new Promise<number>(captureResolve);
    const slot = this.#tail & (this.#indexes.length - 1);
    this.#resolvers[slot] = capturedResolve;
    this.#owners[slot] = owner;
    this.#indexes[slot] = index;
    this.#tail += 1;
    return promise;
  }

  /** Resolves and removes the appends before the queue position `place`, which have become durable. */
  resolveBefore(place: number): void {
    assert(place <= this.#tail, 'only appends that are queued become durable');
    const mask = this.#indexes.length - 1;
    for (; this.#head < place; this.#head += 1) {
      const slot = this.#head & mask;
      const index = this.#indexes[slot] as number;
      const resolve = this.#resolvers[slot] as Resolve | null;
      this.#resolvers[slot] = null;
      (this.#owners[slot] as AppendOwner).durableThrough(index);
      resolve?.(index);
    }
  }

  /**
   * Rejects the promises of the appends before the queue position `place`. The appends stay in the queue, because their
   * entries may still become durable.
   */
  abandonBefore(place: number, error: Error): void {
    assert(place <= this.#tail, 'only appends that are queued are abandoned');
    if (place <= this.#head) return;
    const mask = this.#indexes.length - 1;
    const rejection = rejected(error);
    for (let at = this.#head; at < place; at += 1) {
      this.#resolvers[at & mask]?.(rejection);
      this.#resolvers[at & mask] = null;
    }
  }

  /** Rejects and removes the appends from the queue position `place` on. */
  rejectFrom(place: number, error: Error): void {
    const mask = this.#indexes.length - 1;
    const first = Math.max(place, this.#head);
    if (first >= this.#tail) return;
    // Resolving with a rejected promise has the effect of `reject`. So each append stores only its `resolve` function.
    const rejection = rejected(error);
    for (let at = first; at < this.#tail; at += 1) {
      const slot = at & mask;
      this.#resolvers[slot]?.(rejection);
      this.#resolvers[slot] = null;
    }
    this.#tail = first;
  }

  #grow(): void {
    const mask = this.#indexes.length - 1;
    const wider = (mask + 1) * 2 - 1;
    const resolvers = new Array<Resolve | null>(wider + 1).fill(null);
    const owners = new Array<AppendOwner | null>(wider + 1).fill(null);
    const indexes = new Float64Array(wider + 1);
    for (let at = this.#head; at < this.#tail; at += 1) {
      resolvers[at & wider] = this.#resolvers[at & mask] as Resolve;
      owners[at & wider] = this.#owners[at & mask] as AppendOwner;
      indexes[at & wider] = this.#indexes[at & mask] as number;
    }
    this.#resolvers = resolvers;
    this.#owners = owners;
    this.#indexes = indexes;
  }
}

/** One log as `TickCommit` sees it. `TickCommit` advances `nextIndex` as soon as it has staged an append. */
export interface Appender extends AppendOwner {
  readonly sublog: number;
  nextIndex: number;
}

/** Records that were passed to the journal in one call. `writeSequence` is the journal's number for the last record. */
interface Submission {
  readonly writeSequence: number;
  /** All appends before this queue position in `PendingAppends` are durable once this submission is. */
  readonly place: number;
  readonly bytes: number;
  /** Settles the promise of a change that is not an append: with null when it is durable, or with an error. */
  settle: ((error: ScriptoriumError | null) => void) | null;
  /**
   * Called when the records are durable, before any later append resolves. It is called even if the caller's promise
   * was already rejected because the disk was full (see `rejectBlocked`).
   */
  readonly onDurable: (() => void) | undefined;
  next: Submission | null;
}

/** A staged batch. If the journal refuses it, the log's `nextIndex` is reset to `firstIndex`. */
interface Staged {
  readonly appender: Appender;
  readonly firstIndex: number;
}

/**
 * New metadata for a log (see `Sublog.setValue`), to be stored atomically with an append. Such an append needs a batch
 * of its own, so the caller must first call `TickCommit.submit` to submit whatever is already staged.
 */
export interface AttachedValue {
  readonly value: Uint8Array;
  readonly onDurable: () => void;
}

/** When this many bytes are staged, the disk write starts without waiting for the end of the tick, to cut latency. */
const SUBMIT_BYTES = 32 * 1024;

export class TickCommit {
  readonly #journal: () => Journal;
  readonly #maxPendingBytes: number;
  readonly #stage = new BatchStage();
  readonly #pending = new PendingAppends();
  #staged: Staged[] = [];
  /** Size of the staged entries, without the headers of their batches. */
  #stagedBytes = 0;
  /** The queue position in `#pending` of the first staged append. */
  #stagedPlace = 0;
  /** The log whose batch is open in `#stage`, or null if nothing is staged. */
  #current: Appender | null = null;
  /** True while a submission is scheduled for the end of this tick. */
  #isSubmitScheduled = false;
  /** The error for all further changes, once the journal has failed or was closed. */
  #refusal: ScriptoriumError | null = null;
  /** Size of all entries that are staged or submitted, and not durable yet. */
  #pendingBytes = 0;
  /** The two ends of a linked list of the submissions that are not durable yet. */
  #oldest: Submission | null = null;
  #newest: Submission | null = null;

  /** `journal` is a function that returns the journal, because the journal is opened after this object is created. */
  constructor(journal: () => Journal, maxPendingBytes: number) {
    this.#journal = journal;
    this.#maxPendingBytes = maxPendingBytes;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get refusal(): ScriptoriumError | null {
    return this.#refusal;
  }

  /** Stages one entry. Resolves with its index once it is durable. */
  append(appender: Appender, entry: Uint8Array, attached?: AttachedValue): Promise<number> {
    const bytes = ENTRY_HEADER_BYTES + entry.length;
    const refusal = this.#whyNotAdmitted(appender, 1, bytes);
    if (refusal !== null) return Promise.reject(refusal);
    this.#prepare(appender, bytes);
    this.#stage.add(entry);
    return this.#added(appender, 1, bytes, attached);
  }

  /**
   * Appends all entries to one batch, and resolves with the index of the last entry. `bytes` is the total size of the
   * entries, including their headers.
   */
  appendBatch(
    appender: Appender,
    entries: readonly Uint8Array[],
    bytes: number,
    attached?: AttachedValue,
  ): Promise<number> {
    const refusal = this.#whyNotAdmitted(appender, entries.length, bytes);
    if (refusal !== null) return Promise.reject(refusal);
    this.#prepare(appender, bytes);
    for (const entry of entries) this.#stage.add(entry);
    return this.#added(appender, entries.length, bytes, attached);
  }

  /** Appends `count` encoded entries to one batch. Resolves with the index of the last. */
  appendSection(appender: Appender, section: Uint8Array, count: number, attached?: AttachedValue): Promise<number> {
    const refusal = this.#whyNotAdmitted(appender, count, section.length);
    if (refusal !== null) return Promise.reject(refusal);
    this.#prepare(appender, section.length);
    this.#stage.addSection(section, count);
    return this.#added(appender, count, section.length, attached);
  }

  /**
   * Passes `changes` to the journal after all earlier appends, and resolves when they are durable. Throws synchronously
   * if they are refused.
   */
  apply(changes: readonly Change[], onDurable?: () => void): Promise<void> {
    if (this.#refusal !== null) throw this.#refusal;
    this.submit();
    try {
      return this.whenDurable(this.#journal().apply(...changes), onDurable);
    } catch (error) {
      throw notExecuted(error);
    }
  }

  /** Resolves when the journal's record `writeSequence` is durable. */
  whenDurable(writeSequence: number, onDurable?: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error: ScriptoriumError | null): void => (error === null ? resolve() : reject(error));
      this.#track({ writeSequence, place: 0, bytes: 0, settle, onDurable, next: null });
    });
  }

  /** Passes the staged batches to the journal. If the journal refuses them, their appends are rejected. */
  submit(attached?: AttachedValue): void {
    if (this.#staged.length === 0) return;
    assert(this.#current !== null, 'staged batches end with an open batch');
    const place = this.#pending.place;
    this.#stage.close();
    try {
      const { bytes, byteLength } = this.#stage;
      const writeSequence =
        attached === undefined
          ? this.#journal().finishAndAppend(bytes, byteLength)
          : this.#journal().apply({
              sublog: this.#current.sublog,
              batch: bytes.subarray(0, byteLength),
              value: attached.value,
            });
      this.#track({
        writeSequence,
        place,
        bytes: this.#stagedBytes,
        settle: null,
        onDurable: attached?.onDurable,
        next: null,
      });
    } catch (error) {
      this.#rejectStaged(error);
    }
    this.#stage.clear();
    this.#staged = [];
    this.#stagedBytes = 0;
    this.#stagedPlace = this.#pending.place;
    this.#current = null;
  }

  /** Called by the journal when all records through `writeSequence` are durable. Resolves their promises in order. */
  durable(writeSequence: number): void {
    let submission = this.#oldest;
    for (; submission !== null && submission.writeSequence <= writeSequence; submission = submission.next) {
      this.#pendingBytes -= submission.bytes;
      this.#pending.resolveBefore(submission.place);
      submission.onDurable?.();
      submission.settle?.(null);
    }
    this.#oldest = submission;
    assert(this.#pendingBytes >= this.#stagedBytes, 'the pending bytes include the staged bytes');
    if (submission === null) this.#newest = null;
  }

  /**
   * Called when submitted records are blocked by a full disk. The wait could be arbitrarily long, so their promises
   * reject now. The outcome is `unknown`, because the records still become durable if space is freed.
   */
  rejectBlocked(shortage: ScriptoriumError): void {
    const unknown = new ScriptoriumError(shortage.code, shortage.message, { cause: shortage, outcome: 'unknown' });
    for (let submission = this.#oldest; submission !== null; submission = submission.next) {
      this.#pending.abandonBefore(submission.place, unknown);
      submission.settle?.(unknown);
      submission.settle = null;
    }
  }

  /** Called by the journal when it has failed. No further record becomes durable (R30). */
  fail(error: ScriptoriumError): void {
    this.stop(new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' }));
    const unknown = new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'unknown' });
    this.#pending.rejectFrom(0, unknown);
    for (let submission = this.#oldest; submission !== null; submission = submission.next) submission.settle?.(unknown);
    this.#oldest = null;
    this.#newest = null;
  }

  /** Submits the staged appends, and refuses all later changes with `refusal`. */
  stop(refusal: ScriptoriumError): void {
    this.submit();
    this.#refusal ??= refusal;
  }

  /** Returns the error for an append of `count` entries with `bytes` in all; null if the append may be staged. */
  #whyNotAdmitted({ nextIndex }: Appender, count: number, bytes: number): ScriptoriumError | null {
    if (this.#refusal !== null) return this.#refusal;
    // A log can run out of indexes, because `saveSnapshot` with the option `skipAhead` can move it to any index.
    if (nextIndex + count > Number.MAX_SAFE_INTEGER)
      return new ScriptoriumError('TOO_LARGE', 'an entry would get an index above 2^53 - 2; use another log');
    if (this.#pendingBytes + bytes <= this.#maxPendingBytes) return null;
    return new ScriptoriumError('OVERLOADED', 'writes waiting for the disk exceed maxPendingBytes');
  }

  /** Ensures that the open batch belongs to `appender` and has room for `bytes`, and that it will be submitted. */
  #prepare(appender: Appender, bytes: number): void {
    assert(this.#refusal === null, 'nothing is staged after the journal has failed or was closed');
    if (this.#stage.batchBytes + bytes > MAX_BATCH_BYTES) this.submit();
    if (this.#current === appender) return;
    this.#stage.begin(appender.sublog, TERM, appender.nextIndex);
    this.#staged.push({ appender, firstIndex: appender.nextIndex });
    this.#current = appender;
    if (this.#isSubmitScheduled) return;
    this.#isSubmitScheduled = true;
    process.nextTick(this.#onEndOfTick);
  }

  /** Accounts for `count` entries that were just staged, and returns the promise of their append. */
  #added(appender: Appender, count: number, bytes: number, attached: AttachedValue | undefined): Promise<number> {
    appender.nextIndex += count;
    assert(appender.nextIndex === this.#stage.nextIndex, 'staged entries have the indexes that their appends report');
    this.#pendingBytes += bytes;
    this.#stagedBytes += bytes;
    const promise = this.#pending.add(appender, appender.nextIndex - 1);
    const isLarge = this.#stage.byteLength >= SUBMIT_BYTES;
    if (isLarge || attached !== undefined) this.submit(attached);
    if (isLarge) this.#journal().flush();
    return promise;
  }

  readonly #onEndOfTick = (): void => {
    this.#isSubmitScheduled = false;
    this.submit();
  };

  #track(submission: Submission): void {
    assert(submission.place <= this.#pending.place, 'a submission covers only appends that are queued');
    if (this.#newest === null) this.#oldest = submission;
    else this.#newest.next = submission;
    this.#newest = submission;
  }

  /** Rejects the staged appends, because the journal refused them. Later appends reuse their indexes. */
  #rejectStaged(error: unknown): void {
    for (const { appender, firstIndex } of this.#staged.reverse()) appender.nextIndex = firstIndex;
    assert(this.#pendingBytes >= this.#stagedBytes, 'refused appends were counted as pending');
    this.#pendingBytes -= this.#stagedBytes;
    this.#pending.rejectFrom(this.#stagedPlace, notExecuted(error));
  }
}

function notExecuted(error: unknown): Error {
  if (!(error instanceof ScriptoriumError)) return error as Error;
  return new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' });
}
