/** The interface through which a `DurableLog` and a `ReadOnlyLog` give their readers access to a journal. */
import type { Extent, Pass } from '../base/addon/addon.ts';
import type { LogState, StateOf } from './log-state.ts';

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
