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

/** A summary of the named logs. It is about a second old; `bytes` and `largest` one more for each 5,000 logs. */
export interface LogsStatus {
  readonly count: number;
  /** Of the records of all logs, in memory or on disks. */
  readonly bytes: number;
  /** Up to ten logs each, the largest or busiest first. Among very many busy logs, `busiest` comes from a sample. */
  readonly largest: readonly LogFigures[];
  readonly busiest: readonly LogFigures[];
}
