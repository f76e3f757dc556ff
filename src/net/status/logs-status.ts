/** What a worker reports of its named logs. Its size does not grow with their number. */

/** One named log in a `LogsStatus`. */
export interface LogFigures {
  readonly name: string;
  /** Records that it holds now, and their bytes with 12 of header for each. */
  readonly records: number;
  readonly bytes: number;
  /** Appended in about the last second. 0 also if the log was not measured a second ago. */
  readonly recordsPerSecond: number;
}

/** One consumer group in a `LogsStatus`. The numbers are those of `GroupStatus`. */
export interface GroupFigures {
  readonly log: string;
  readonly name: string;
  readonly floor: number;
  readonly lag: number;
  readonly pending: number;
  readonly trimmed: number;
  readonly refused: number;
  readonly deadLetters: number;
}

/** A summary of the named logs. It is about a second old; `bytes` and `largest` one more for each 5,000 logs. */
export interface LogsStatus {
  readonly count: number;
  /** Of the records of all logs, in memory or on disks. */
  readonly bytes: number;
  /** Where the records are: bytes in the memory of each worker, and the packs. */
  readonly storage?: {
    readonly tailBytes: number;
    readonly packs: number;
    readonly packBytes: number;
    /** The part of `packBytes` that is only in the archive, if any. Each scribe keeps the rest. */
    readonly coldBytes?: number;
  };
  /** Only at a leader that fails to pack records or to free their space: why. If that lasts, appends are refused. */
  readonly packingError?: string;
  /** Up to ten logs each, the largest or busiest first. Among very many busy logs, `busiest` comes from a sample. */
  readonly largest: readonly LogFigures[];
  readonly busiest: readonly LogFigures[];
  /** If there are consumer groups: up to 20 of them, first those that trimming has stopped, then by lag. */
  readonly groups?: { readonly count: number; readonly lagging: readonly GroupFigures[] } | undefined;
}
