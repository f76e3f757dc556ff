/**
 * Collects the appends to all logs of a directory and passes them to the journal together, so that they share disk
 * writes. This happens at the end of each event loop tick, or earlier when 32 KiB are collected.
 */

import { ScriptoriumError } from '../base/errors.ts';
import { MAX_BATCH_BYTES } from '../core/limits.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Journal } from './journal.ts';
import { type AppendOwner, PendingAppends } from './pending-appends.ts';

export interface Appender extends AppendOwner {
  readonly group: number;
  nextIndex: number;
}

/** Records that were passed to the journal in one call. `ticket` is the journal's number for the last record. */
interface Handed {
  readonly ticket: number;
  /** All appends before this queue position are durable once the journal record numbered `ticket` is durable. */
  readonly place: number;
  readonly bytes: number;
  /** Callback for records other than appends. It receives null when the record is durable, or an error on failure. */
  settle: ((error: ScriptoriumError | null) => void) | null;
  next: Handed | null;
}

/** A collected batch that is not in the journal yet. If the journal refuses it, later entries get its indexes. */
interface Staged {
  readonly appender: Appender;
  readonly firstIndex: number;
}

/** The Raft term in every entry of a local log. Always 1, because a local log has a single writer and no elections. */
export const TERM = 1;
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

  append(appender: Appender, entry: Uint8Array): Promise<number> {
    const bytes = ENTRY_HEADER_BYTES + entry.length;
    if (!this.#admits(bytes)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, bytes);
    this.#stage.add(entry);
    return this.#added(appender, 1, bytes);
  }

  /** Appends all entries to one batch. Resolves with the index of the last entry. `bytes`: total size with headers. */
  appendBatch(appender: Appender, entries: readonly Uint8Array[], bytes: number): Promise<number> {
    if (!this.#admits(bytes)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, bytes);
    for (const entry of entries) this.#stage.add(entry);
    return this.#added(appender, entries.length, bytes);
  }

  /** Like `appendBatch`, for `count` entries that are encoded already. */
  appendSection(appender: Appender, section: Uint8Array, count: number): Promise<number> {
    if (!this.#admits(section.length)) return Promise.reject(this.#whyNot());
    this.#prepare(appender, section.length);
    this.#stage.addSection(section, count);
    return this.#added(appender, count, section.length);
  }

  whenDurable(ticket: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error: ScriptoriumError | null): void => (error === null ? resolve() : reject(error));
      this.#track({ ticket, place: 0, bytes: 0, settle, next: null });
    });
  }

  submit(): void {
    if (this.#staged.length === 0) return;
    const place = this.#pending.place;
    this.#stage.close();
    try {
      const ticket = this.#journal().finishAndAppend(this.#stage.bytes, this.#stage.byteLength);
      this.#track({ ticket, place, bytes: this.#stagedBytes, settle: null, next: null });
    } catch (error) {
      this.#takeBack(error);
    }
    this.#stage.clear();
    this.#staged = [];
    this.#stagedBytes = 0;
    this.#stagedPlace = this.#pending.place;
    this.#current = null;
  }

  durable(ticket: number): void {
    let handed = this.#oldest;
    for (; handed !== null && handed.ticket <= ticket; handed = handed.next) {
      this.#pendingBytes -= handed.bytes;
      this.#pending.resolveBefore(handed.place);
      handed.settle?.(null);
    }
    this.#oldest = handed;
    if (handed === null) this.#newest = null;
  }

  /** Called when appended records wait for disk space. Their callers should not wait so long: they get an error now. */
  strand(shortage: ScriptoriumError): void {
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
    this.#stage.begin(appender.group, TERM, appender.nextIndex);
    this.#staged.push({ appender, firstIndex: appender.nextIndex });
    this.#current = appender;
    if (this.#turnEnds) return;
    this.#turnEnds = true;
    process.nextTick(this.#endOfTurn);
  }

  #added(appender: Appender, count: number, bytes: number): Promise<number> {
    appender.nextIndex += count;
    this.#pendingBytes += bytes;
    this.#stagedBytes += bytes;
    const promise = this.#pending.add(appender, appender.nextIndex - 1);
    if (this.#stage.byteLength >= SUBMIT_BYTES) {
      this.submit();
      this.#journal().flush();
    }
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
