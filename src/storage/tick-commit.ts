/**
 * Group commit: collects the appends to all logs of a directory and passes them to the journal together, so that they share disk
 * writes. This happens at the end of each event loop tick, or earlier when 32 KiB are collected.
 */

import { ScriptoriumError } from '../base/errors.ts';
import { MAX_BATCH_BYTES } from '../core/limits.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Change, Journal } from './journal.ts';
import { TERM } from './journal-types.ts';

type Resolve = (index: number | Promise<never>) => void;

export interface AppendOwner {
  durableThrough(index: number): void;
}

const INITIAL_SLOTS = 64;

let handedOut: Resolve;
/** All promises share this function, because creating one function per promise would cost as much as the promise. */
const handOut = (resolve: Resolve): void => {
  handedOut = resolve;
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
  /** Queue positions of the oldest pending append and of the next append. The low bits select a slot in the ring. */
  #head = 0;
  #tail = 0;

  /** Queue position of the next append. All appends added so far have lower positions. */
  get place(): number {
    return this.#tail;
  }

  add(owner: AppendOwner, index: number): Promise<number> {
    if (this.#tail - this.#head === this.#indexes.length) this.#grow();
    const promise = new Promise<number>(handOut);
    const slot = this.#tail & (this.#indexes.length - 1);
    this.#resolvers[slot] = handedOut;
    this.#owners[slot] = owner;
    this.#indexes[slot] = index;
    this.#tail += 1;
    return promise;
  }

  resolveBefore(place: number): void {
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

  /** Rejects the promises of appends before queue position `place`. The entries may still become durable. */
  abandonBefore(place: number, error: Error): void {
    if (place <= this.#head) return;
    const mask = this.#indexes.length - 1;
    const rejection = rejected(error);
    for (let at = this.#head; at < place; at += 1) {
      this.#resolvers[at & mask]?.(rejection);
      this.#resolvers[at & mask] = null;
    }
  }

  rejectFrom(place: number, error: Error): void {
    const mask = this.#indexes.length - 1;
    const first = Math.max(place, this.#head);
    if (first >= this.#tail) return;
    // `resolve` with a rejected promise works like `reject`. So an append needs to store only the `resolve` function.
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

export interface Appender extends AppendOwner {
  readonly sublog: number;
  nextIndex: number;
}

/** Records that were passed to the journal in one call. `writeSequence` is the journal's number for the last record. */
interface Handed {
  readonly writeSequence: number;
  /** All appends before this queue position are durable once the journal record numbered `writeSequence` is durable. */
  readonly place: number;
  readonly bytes: number;
  /** Callback for records other than appends. It receives null when the record is durable, or an error on failure. */
  settle: ((error: ScriptoriumError | null) => void) | null;
  /** Called when the records are durable, before any later append resolves, and even if their caller got an error. */
  readonly onDurable: (() => void) | undefined;
  next: Handed | null;
}

/** A collected batch that is not in the journal yet. If the journal refuses it, later entries get its indexes. */
interface Staged {
  readonly appender: Appender;
  readonly firstIndex: number;
}

/** A value that is stored atomically with an append. Call `submit` first: such an append needs a batch of its own. */
export interface AttachedValue {
  readonly value: Uint8Array;
  readonly onDurable: () => void;
}

/** When this many bytes are collected, the disk write starts before the event loop tick ends, to reduce latency. */
const SUBMIT_BYTES = 32 * 1024;

export class TickCommit {
  readonly #journal: () => Journal;
  readonly #maxPendingBytes: number;
  readonly #stage = new BatchStage();
  readonly #pending = new PendingAppends();
  #staged: Staged[] = [];
  #stagedBytes = 0;
  #stagedPlace = 0;
  #current: Appender | null = null;
  #turnEnds = false;
  #refusal: ScriptoriumError | null = null;
  #pendingBytes = 0;
  #oldest: Handed | null = null;
  #newest: Handed | null = null;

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

  append(appender: Appender, entry: Uint8Array, attached?: AttachedValue): Promise<number> {
    const bytes = ENTRY_HEADER_BYTES + entry.length;
    if (!this.#admits(bytes)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, bytes);
    this.#stage.add(entry);
    return this.#added(appender, 1, bytes, attached);
  }

  /** Appends all entries to one batch. Resolves with the index of the last entry. `bytes`: total size with headers. */
  appendBatch(
    appender: Appender,
    entries: readonly Uint8Array[],
    bytes: number,
    attached?: AttachedValue,
  ): Promise<number> {
    if (!this.#admits(bytes)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, bytes);
    for (const entry of entries) this.#stage.add(entry);
    return this.#added(appender, entries.length, bytes, attached);
  }

  /** Appends `count` encoded entries to one batch. Resolves with the index of the last. */
  appendSection(appender: Appender, section: Uint8Array, count: number, attached?: AttachedValue): Promise<number> {
    if (!this.#admits(section.length)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, section.length);
    this.#stage.addSection(section, count);
    return this.#added(appender, count, section.length, attached);
  }

  /** Passes `changes` to the journal, behind all earlier appends. Throws at once if they are refused. */
  apply(changes: readonly Change[], onDurable?: () => void): Promise<void> {
    if (this.#refusal !== null) throw this.#refusal;
    this.submit();
    try {
      return this.whenDurable(this.#journal().apply(...changes), onDurable);
    } catch (error) {
      throw notExecuted(error);
    }
  }

  whenDurable(writeSequence: number, onDurable?: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error: ScriptoriumError | null): void => (error === null ? resolve() : reject(error));
      this.#track({ writeSequence, place: 0, bytes: 0, settle, onDurable, next: null });
    });
  }

  submit(attached?: AttachedValue): void {
    if (this.#staged.length === 0) return;
    const place = this.#pending.place;
    this.#stage.close();
    try {
      const { bytes, byteLength } = this.#stage;
      const writeSequence =
        attached === undefined
          ? this.#journal().finishAndAppend(bytes, byteLength)
          : this.#journal().apply({
              sublog: this.#current!.sublog,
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
      this.#takeBack(error);
    }
    this.#stage.clear();
    this.#staged = [];
    this.#stagedBytes = 0;
    this.#stagedPlace = this.#pending.place;
    this.#current = null;
  }

  durable(writeSequence: number): void {
    let handed = this.#oldest;
    for (; handed !== null && handed.writeSequence <= writeSequence; handed = handed.next) {
      this.#pendingBytes -= handed.bytes;
      this.#pending.resolveBefore(handed.place);
      handed.onDurable?.();
      handed.settle?.(null);
    }
    this.#oldest = handed;
    if (handed === null) this.#newest = null;
  }

  /** Called when appended records wait for disk space. Their callers should not wait so long: they get an error now. */
  rejectBlocked(shortage: ScriptoriumError): void {
    const unknown = new ScriptoriumError(shortage.code, shortage.message, { cause: shortage, outcome: 'unknown' });
    for (let handed = this.#oldest; handed !== null; handed = handed.next) {
      this.#pending.abandonBefore(handed.place, unknown);
      handed.settle?.(unknown);
      handed.settle = null;
    }
  }

  /** Called by the journal when it has failed. No further record becomes durable (R30). */
  fail(error: ScriptoriumError): void {
    this.stop(new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' }));
    const unknown = new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'unknown' });
    this.#pending.rejectFrom(0, unknown);
    for (let handed = this.#oldest; handed !== null; handed = handed.next) handed.settle?.(unknown);
    this.#oldest = null;
    this.#newest = null;
  }

  stop(refusal: ScriptoriumError): void {
    this.submit();
    this.#refusal ??= refusal;
  }

  #admits(bytes: number): boolean {
    return this.#refusal === null && this.#pendingBytes + bytes <= this.#maxPendingBytes;
  }

  #whyNot(): ScriptoriumError {
    return this.#refusal ?? new ScriptoriumError('OVERLOADED', 'more than maxPendingBytes wait for the disk');
  }

  #prepare(appender: Appender, bytes: number): void {
    if (this.#stage.batchBytes + bytes > MAX_BATCH_BYTES) this.submit();
    if (this.#current === appender) return;
    this.#stage.begin(appender.sublog, TERM, appender.nextIndex);
    this.#staged.push({ appender, firstIndex: appender.nextIndex });
    this.#current = appender;
    if (this.#turnEnds) return;
    this.#turnEnds = true;
    process.nextTick(this.#endOfTurn);
  }

  #added(appender: Appender, count: number, bytes: number, attached: AttachedValue | undefined): Promise<number> {
    appender.nextIndex += count;
    this.#pendingBytes += bytes;
    this.#stagedBytes += bytes;
    const promise = this.#pending.add(appender, appender.nextIndex - 1);
    const isLarge = this.#stage.byteLength >= SUBMIT_BYTES;
    if (isLarge || attached !== undefined) this.submit(attached);
    if (isLarge) this.#journal().flush();
    return promise;
  }

  readonly #endOfTurn = (): void => {
    this.#turnEnds = false;
    this.submit();
  };

  #track(handed: Handed): void {
    if (this.#newest === null) this.#oldest = handed;
    else this.#newest.next = handed;
    this.#newest = handed;
  }

  /** Rejects the collected appends, because the journal refused them. Later appends reuse their indexes. */
  #takeBack(error: unknown): void {
    for (const { appender, firstIndex } of this.#staged.reverse()) appender.nextIndex = firstIndex;
    this.#pendingBytes -= this.#stagedBytes;
    this.#pending.rejectFrom(this.#stagedPlace, notExecuted(error));
  }
}

function notExecuted(error: unknown): Error {
  if (!(error instanceof ScriptoriumError)) return error as Error;
  return new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'not-executed' });
}
