/**
 * Group commit for a `DurableLog`. A native call and a disk write for each append would be slow, so `TickCommit`
 * collects the appends to all logs of a directory. An append goes through three states:
 *
 * 1. Staged: it is copied into a buffer, where consecutive appends to one log form batches (batch-stage.ts).
 * 2. Submitted: the buffer is passed to the journal, at the end of the event loop tick or earlier if it is large.
 * 3. Durable: the journal reports that the submitted buffer is on disk, and the append's promise resolves.
 *
 * Promises resolve in the order of the calls. Other changes, such as truncations, first submit the staged appends, so
 * they keep their place in that order. What happens while too many bytes are pending, or after a refusal, is decided in
 * change-order.ts.
 */

import { ScriptoriumError } from '../base/errors.ts';
import { assert } from '../core/assert.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import type { Change, Journal } from './journal.ts';
import { TERM } from './journal-types.ts';

/**
 * Settles the promise of an append. Resolving with a rejected promise has the effect of `reject`, so each append stores
 * only this one function.
 */
export type Resolve = (index: number | Promise<never>) => void;

/** The log that an append belongs to. */
export interface AppendOwner {
  /** Called just before the promise of an append resolves. */
  durableThrough(index: number): void;
  /** Called for each staged append that the journal has refused, in order. The owner must reject its promise. */
  refused(resolve: Resolve, error: Error): void;
}

/** What one append stores: one entry, several entries, or entries that are encoded already. */
export type Entries = Uint8Array | readonly Uint8Array[] | { readonly section: Uint8Array };

const INITIAL_SLOTS = 64;

/** Returns a rejected promise. An empty handler prevents an `unhandledRejection` event if no caller awaits it. */
export function rejected(error: unknown): Promise<never> {
  const rejection = Promise.reject(error);
  rejection.catch(() => {});
  return rejection;
}

/** Promises of appends that are not durable yet. A ring buffer keeps each append cheap when many are pending. */
export class PendingAppends {
  #resolvers: (Resolve | null)[] = new Array<Resolve | null>(INITIAL_SLOTS).fill(null);
  #owners: (AppendOwner | null)[] = new Array<AppendOwner | null>(INITIAL_SLOTS).fill(null);
  /** The index of each append's first entry, and the number of its entries. */
  #indexes = new Float64Array(INITIAL_SLOTS);
  #counts = new Uint32Array(INITIAL_SLOTS);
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

  /** Queues an append of `count` entries. Its promise will resolve with `index`, the index of the first entry. */
  add(owner: AppendOwner, index: number, count: number, resolve: Resolve): void {
    if (this.#tail - this.#head === this.#indexes.length) this.#grow();
    const slot = this.#tail & (this.#indexes.length - 1);
    this.#resolvers[slot] = resolve;
    this.#owners[slot] = owner;
    this.#indexes[slot] = index;
    this.#counts[slot] = count;
    this.#tail += 1;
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
      (this.#owners[slot] as AppendOwner).durableThrough(index + (this.#counts[slot] as number) - 1);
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

  /** Removes the appends from the queue position `place` on, and returns those whose promises are not settled. */
  removeFrom(place: number): { readonly owner: AppendOwner; readonly resolve: Resolve }[] {
    const mask = this.#indexes.length - 1;
    const first = Math.min(Math.max(place, this.#head), this.#tail);
    const removed = [];
    for (let at = first; at < this.#tail; at += 1) {
      const resolve = this.#resolvers[at & mask];
      if (resolve) removed.push({ owner: this.#owners[at & mask] as AppendOwner, resolve });
      this.#resolvers[at & mask] = null;
    }
    this.#tail = first;
    return removed;
  }

  #grow(): void {
    const mask = this.#indexes.length - 1;
    const wider = (mask + 1) * 2 - 1;
    const resolvers = new Array<Resolve | null>(wider + 1).fill(null);
    const owners = new Array<AppendOwner | null>(wider + 1).fill(null);
    const indexes = new Float64Array(wider + 1);
    const counts = new Uint32Array(wider + 1);
    for (let at = this.#head; at < this.#tail; at += 1) {
      counts[at & wider] = this.#counts[at & mask] as number;
      resolvers[at & wider] = this.#resolvers[at & mask] as Resolve;
      owners[at & wider] = this.#owners[at & mask] as AppendOwner;
      indexes[at & wider] = this.#indexes[at & mask] as number;
    }
    this.#resolvers = resolvers;
    this.#owners = owners;
    this.#indexes = indexes;
    this.#counts = counts;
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
 * New metadata for a log (see `Sublog.setValue`), to be stored atomically with an append. Such an append is
 * submitted by itself.
 */
export interface AttachedValue {
  readonly value: Uint8Array;
  readonly onDurable: () => void;
}

/**
 * A large tick is submitted in parts, so that the disk writes one part while the callers fill the next. But each part
 * costs a system call. So a part is as large as what the disk still has to write, within these limits. Many callers that
 * each wait for their append then settle into two or three groups, which take turns.
 */
const MIN_PART_BYTES = 32 * 1024;
const MAX_PART_BYTES = 128 * 1024;

export class TickCommit {
  readonly #journal: () => Journal;
  readonly #maxPendingBytes: number;
  readonly #stage = new BatchStage();
  readonly #pending = new PendingAppends();
  #staged: Staged[] = [];
  /** The queue position in `#pending` of the first staged append. */
  #stagedPlace = 0;
  /** The log whose batch is open in `#stage`, or null if nothing is staged. */
  #current: Appender | null = null;
  /** True while a submission is scheduled for the end of this tick. */
  #isSubmitScheduled = false;
  /** The error for all further changes, once the journal has failed or was closed. */
  #refusal: ScriptoriumError | null = null;
  /** Size of all batches that are submitted, and not durable yet. */
  #submittedBytes = 0;
  /** The write sequence number of the newest record that was reported to wait for disk space. */
  #blockedThrough = 0;
  /** The two ends of a linked list of the submissions that are not durable yet. */
  #oldest: Submission | null = null;
  #newest: Submission | null = null;

  /** `journal` is a function that returns the journal, because the journal is opened after this object is created. */
  constructor(journal: () => Journal, maxPendingBytes: number) {
    this.#journal = journal;
    this.#maxPendingBytes = maxPendingBytes;
  }

  get pendingBytes(): number {
    return this.#submittedBytes + this.#stage.byteLength;
  }

  get refusal(): ScriptoriumError | null {
    return this.#refusal;
  }

  /**
   * False while further appends should wait for the disk. A journal that has failed or waits for disk space makes no
   * progress, so appends then go ahead and are refused.
   */
  get hasRoom(): boolean {
    return this.pendingBytes < this.#maxPendingBytes || this.#isBlocked || this.#refusal !== null;
  }

  /**
   * Stages `count` entries, which will be written atomically. Calls `resolve` with the index of the first entry once they
   * are durable. Before an append with `attached`, call `submit`, and check that the earlier appends were not refused.
   */
  append(appender: Appender, entries: Entries, count: number, resolve: Resolve, attached?: AttachedValue): void {
    assert(this.#refusal === null, 'nothing is staged after the journal has failed or was closed');
    if (this.#current !== appender) this.#beginBatch(appender);
    if (ArrayBuffer.isView(entries)) this.#stage.add(entries);
    else if (Array.isArray(entries)) for (let at = 0; at < count; at++) this.#stage.add(entries[at], at);
    else this.#stage.addSection((entries as { section: Uint8Array }).section);
    this.#pending.add(appender, appender.nextIndex, count, resolve);
    appender.nextIndex += count;
    assert(appender.nextIndex === this.#stage.nextIndex, 'staged entries have the indexes that their appends report');
    const staged = this.#stage.byteLength;
    const isLarge = staged >= MIN_PART_BYTES && (staged >= MAX_PART_BYTES || staged >= this.#submittedBytes);
    if (isLarge || attached !== undefined) this.submit(attached);
    if (isLarge) this.#journal().flush();
  }

  /** Calls `callback` when the promises of all changes so far have been resolved or rejected, which may be now. */
  afterSettled(callback: () => void): void {
    this.submit();
    if (this.#newest === null || this.#isBlocked) callback();
    else this.whenDurable(this.#newest.writeSequence).then(callback, callback);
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

  /** Passes the staged batches to the journal. If the journal refuses them, their owners are told. */
  submit(attached?: AttachedValue): void {
    if (this.#staged.length === 0) return;
    assert(this.#current !== null, 'staged batches end with an open batch');
    const place = this.#pending.place;
    this.#stage.close();
    let refusal: Error | null = null;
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
      this.#submittedBytes += byteLength;
      this.#track({
        writeSequence,
        place,
        bytes: byteLength,
        settle: null,
        onDurable: attached?.onDurable,
        next: null,
      });
    } catch (error) {
      refusal = notExecuted(error);
    }
    const refused = refusal === null ? [] : this.#unstage();
    this.#stage.clear();
    this.#staged = [];
    this.#stagedPlace = this.#pending.place;
    this.#current = null;
    // The owners are told last, because they call `submit` again.
    for (const { owner, resolve } of refused) owner.refused(resolve, refusal as Error);
  }

  /** Called by the journal when all records through `writeSequence` are durable. Resolves their promises in order. */
  durable(writeSequence: number): void {
    let submission = this.#oldest;
    for (; submission !== null && submission.writeSequence <= writeSequence; submission = submission.next) {
      this.#submittedBytes -= submission.bytes;
      this.#pending.resolveBefore(submission.place);
      submission.onDurable?.();
      submission.settle?.(null);
    }
    this.#oldest = submission;
    assert(this.#submittedBytes >= 0, 'only bytes that were submitted become durable');
    if (submission === null) this.#newest = null;
  }

  /**
   * Called when submitted records are blocked by a full disk. The wait could be arbitrarily long, so their promises
   * reject now. The outcome is `unknown`, because the records still become durable if space is freed.
   */
  rejectBlocked(shortage: ScriptoriumError): void {
    this.#blockedThrough = this.#newest?.writeSequence ?? 0;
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
    const rejection = rejected(unknown);
    for (const { resolve } of this.#pending.removeFrom(0)) resolve(rejection);
    for (let submission = this.#oldest; submission !== null; submission = submission.next) submission.settle?.(unknown);
    this.#oldest = null;
    this.#newest = null;
  }

  /** Submits the staged appends, and refuses all later changes with `refusal`. */
  stop(refusal: ScriptoriumError): void {
    this.submit();
    this.#refusal ??= refusal;
  }

  /** True while records that were reported to wait for disk space are not durable. */
  get #isBlocked(): boolean {
    return this.#oldest !== null && this.#oldest.writeSequence <= this.#blockedThrough;
  }

  /** Opens a batch for `appender`, and ensures that it will be submitted. */
  #beginBatch(appender: Appender): void {
    this.#stage.begin(appender.sublog, TERM, appender.nextIndex);
    this.#staged.push({ appender, firstIndex: appender.nextIndex });
    this.#current = appender;
    if (this.#isSubmitScheduled) return;
    this.#isSubmitScheduled = true;
    process.nextTick(this.#onEndOfTick);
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

  /** Takes back the staged appends, because the journal refused them. Later appends reuse their indexes. */
  #unstage(): ReturnType<PendingAppends['removeFrom']> {
    for (const { appender, firstIndex } of this.#staged.reverse()) appender.nextIndex = firstIndex;
    return this.#pending.removeFrom(this.#stagedPlace);
  }
}

function notExecuted(error: unknown): Error {
  if (!(error instanceof ScriptoriumError)) return error as Error;
  return new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' });
}
