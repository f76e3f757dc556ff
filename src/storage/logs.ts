/** What the readers of all logs in one directory share, whether it is open for writing or only for reading. */
import { BatchReads } from './batch-reads.ts';
import type { LogSource } from './log-source.ts';
import { LogState } from './log-state.ts';
import { SnapshotHolds } from './snapshot-holds.ts';

export class Logs {
  readonly source: LogSource;
  readonly reads: BatchReads;
  readonly holds = new SnapshotHolds<number>();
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
