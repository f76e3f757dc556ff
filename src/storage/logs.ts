/** What the readers of all logs in one directory share, whether it is open for writing or only for reading. */
import type { Extent, Pass } from '../base/addon/addon.ts';
import { BatchReads } from './batch-reads.ts';
import { LogState, type StateOf } from './log-state.ts';

/** An open journal, or a read-only view of one. `Journal` documents the methods that read. */
export interface LogSource {
  readonly directory: string;
  readonly sublog: StateOf;
  /** The numbers of the user's logs. */
  numbers(): number[];
  extent(sublog: number, fromIndex: number, maxBytes: number, toIndex: number): Extent | Promise<Extent>;
  read(sublog: number, fromIndex: number, maxBytes: number, memory?: Uint8Array): Promise<Uint8Array>;
  beginPass(): Pass | Promise<Pass>;
  readPass(pass: Pass, maxBytes: number): Promise<Uint8Array>;
  isClosed(): boolean;
  /** Resolves when `log` may have changed, or `signal` is aborted. Rejects if the log will get no more entries. */
  changed(log: LogState, signal: AbortSignal | undefined): Promise<void>;
  /** Only a view has this method. It finds the batches that the writer has moved. */
  refresh?(): Promise<void>;
}

export class Logs {
  readonly source: LogSource;
  readonly reads: BatchReads;
  /** The logs that have been used. Each has one state, so that all its readers learn of a change. */
  readonly states = new Map<number, LogState>();

  constructor(source: LogSource) {
    this.source = source;
    this.reads = new BatchReads(source);
  }

  stateOf(sublog: number): LogState {
    const state = this.states.get(sublog) ?? new LogState(this.source.sublog, sublog);
    this.states.set(sublog, state);
    return state;
  }

  /** Call this when the source has failed or was closed. */
  wakeReaders(): void {
    for (const { readers } of this.states.values()) readers.wake();
  }
}
