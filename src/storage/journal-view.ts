/**
 * The TypeScript interface to a read-only view of a journal (native/journal/journal_view.h). Another process may be
 * writing to the journal. The writer does not know of the view, so the view has to look for new entries by itself.
 */
import { resolve } from 'node:path';
import { addon, type Extent, type NativeView, type Pass, type ViewedLog } from '../base/addon/addon.ts';
import { systemClock } from '../base/clock.ts';
import { retry } from '../base/shortage.ts';
import { translateErrors, translateErrorsAsync } from './journal-errors.ts';
import { DURABLE_LOG_OWNER } from './journal-types.ts';
import { visibleLogs } from './log-snapshots.ts';
import type { LogSource } from './log-source.ts';
import type { LogState, StateOf } from './log-state.ts';
import { Logs } from './logs.ts';

const UNUSED = { logStart: { index: 0, term: 0 }, tail: { index: 0, term: 0 } };
/** While a reader waits, the pause between two looks doubles from the first of these times to the second. */
const MIN_PAUSE_MILLIS = 1;
const MAX_PAUSE_MILLIS = 100;

export class JournalView implements LogSource {
  readonly directory: string;
  readonly logs: Logs = new Logs(this);
  readonly #native: NativeView;
  readonly #states: Map<number, ViewedLog>;
  #isClosed = false;
  /** The refresh that is under way, and the refresh that will follow it. */
  #refreshing: Promise<void> | null = null;
  #nextRefresh: Promise<void> | null = null;
  /** The calls that wait for `#refreshing`. They go before the next refresh, or a loop of refreshes would starve them. */
  readonly #waitingCalls: (() => void)[] = [];
  /** The error of the last refresh, after which the native view shows nothing. Null if it has succeeded. */
  #failure: unknown = null;
  #waitingReaders = 0;
  #pauseMillis = MIN_PAUSE_MILLIS;
  /** Cancels the next look for new entries. Null if none is planned or under way. */
  #cancelLook: (() => void) | null = null;

  private constructor(directory: string, native: NativeView, states: readonly ViewedLog[]) {
    this.directory = directory;
    this.#native = native;
    this.#states = new Map(states.map((state) => [state.sublog, state]));
  }

  /** Opens the directory of a `DurableLog`. */
  static async open(directory: string): Promise<JournalView> {
    const native = new (addon().NativeView)();
    const open = () => native.open(resolve(directory), DURABLE_LOG_OWNER);
    return new JournalView(directory, native, (await retry(() => translateErrorsAsync(open))).sublogs);
  }

  readonly sublog: StateOf = (sublog) => this.#states.get(sublog) ?? UNUSED;

  numbers(): number[] {
    return visibleLogs([...this.#states.keys()]);
  }

  extent(sublog: number, fromIndex: number, maxBytes: number, toIndex: number): Promise<Extent> {
    return this.#betweenRefreshes(() => this.#native.extent(sublog, fromIndex, maxBytes, toIndex));
  }

  read(sublog: number, fromIndex: number, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#betweenRefreshes(() => this.#native.read(sublog, fromIndex, maxBytes, memory));
  }

  beginPass(): Promise<Pass> {
    return this.#betweenRefreshes(() => this.#native.beginPass());
  }

  readPass(pass: Pass, maxBytes: number): Promise<Uint8Array> {
    return this.#betweenRefreshes(() => this.#native.readPass(pass, maxBytes));
  }

  /**
   * Copies the journal as the view shows it. `close` abandons the copy. Resolves with the reason why the file system of
   * `directory` may lose the copy in a power cut, or with an empty string.
   */
  copyTo(directory: string): Promise<string> {
    return this.#betweenRefreshes(() => this.#native.copyTo(resolve(directory)));
  }

  /** How much of its work `copyTo` has done, from 0 to 1. */
  get copiedShare(): number {
    return translateErrors(() => this.#native.copiedShare());
  }

  /** Resolves when the view has all changes that the writer has acknowledged before this call. */
  refresh(): Promise<void> {
    if (this.#refreshing === null) {
      this.#refreshing = this.#refresh().finally(() => {
        this.#refreshing = null;
        for (const call of this.#waitingCalls.splice(0)) call();
      });
      return this.#refreshing;
    }
    // The refresh under way may already have passed the place of such a change.
    const again = (): Promise<void> => {
      this.#nextRefresh = null;
      return this.#refreshing ?? this.refresh();
    };
    this.#nextRefresh ??= this.#refreshing.then(again, again);
    return this.#nextRefresh;
  }

  async changed(log: LogState, signal: AbortSignal | undefined): Promise<void> {
    this.#waitingReaders += 1;
    this.#planLook();
    await log.readers.wait(signal);
    if (--this.#waitingReaders === 0) this.#stopLooking();
    if (this.#failure !== null && !this.#isClosed && signal?.aborted !== true) throw this.#failure;
  }

  isClosed(): boolean {
    return this.#isClosed;
  }

  close(): void {
    this.#isClosed = true;
    this.#native.close();
    this.logs.reads.close();
    this.logs.wakeReaders();
  }

  async #refresh(): Promise<void> {
    try {
      const changes = await retry(() => translateErrorsAsync(() => this.#native.refresh()));
      this.#failure = null;
      for (const state of changes) this.#states.set(state.sublog, state);
      for (const { sublog, cutFrom } of changes) {
        const log = this.logs.states.get(sublog);
        if (cutFrom !== undefined) log?.cut(cutFrom);
      }
      for (const sublog of visibleLogs(changes.map((state) => state.sublog))) {
        const log = this.logs.states.get(sublog);
        log?.load();
        log?.readers.wake();
      }
      this.#pauseMillis = changes.length > 0 ? MIN_PAUSE_MILLIS : Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS);
    } catch (error) {
      this.#failure = error;
      this.logs.wakeReaders();
      throw error;
    }
  }

  #planLook(): void {
    this.#cancelLook ??= systemClock.setTimer(this.#pauseMillis, async () => {
      await this.refresh().catch(() => {}); // The readers get the error.
      this.#stopLooking();
      if (this.#waitingReaders > 0) this.#planLook();
    });
  }

  #stopLooking(): void {
    this.#cancelLook?.();
    this.#cancelLook = null;
  }

  /** A refresh changes the native index on another thread. `call` runs when the logs' states agree with that index. */
  async #betweenRefreshes<T>(call: () => T | Promise<T>): Promise<T> {
    if (this.#failure !== null && !this.#isClosed) await this.refresh();
    const run = (): Promise<T> =>
      translateErrorsAsync(async () =>
        this.#failure === null || this.#isClosed ? call() : Promise.reject(this.#failure),
      );
    if (this.#refreshing === null) return await run();
    return await new Promise((resolve) => this.#waitingCalls.push(() => resolve(run())));
  }
}
