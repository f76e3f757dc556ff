/**
 * Records in shared memory which command or query the state machine's thread is running. The worker's thread (see
 * host.ts) reads the record to notice that the state machine is stuck, and to find the cause of a crash.
 */
import type { EntryNotes } from './replay-file.ts';

/**
 * The shared memory holds `run` and `at` (see `Place`), and then `timeLimits`. `run` is 0 while the state machine's code
 * is not running.
 */
const FIELDS = 3;
/** Bounds `timeLimits`, so that no state machine can switch the watchdog off. */
const MAX_TIME_LIMITS = 1000;

export interface Place {
  /** The number of the task that the thread is working on. Tasks are numbered from 1; see tasks.ts. */
  readonly run: number;
  /** For a command, its log index. For a query, its position in the list of queries that were sent to the thread. */
  readonly at: number;
}

export class CrashLocation {
  readonly memory: SharedArrayBuffer;
  /** If set, the entry that is being applied is noted in a file too, which outlasts a crash of the process. */
  notes: EntryNotes | null = null;
  #fields: Float64Array;

  constructor(memory = new SharedArrayBuffer(FIELDS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#fields = new Float64Array(memory);
  }

  /** Records which command or query runs next. Must be called right before the state machine is called. */
  begin(run: number, at: number): void {
    this.#fields[1] = at;
    this.#fields[0] = run;
  }

  /** Like `begin`, for the log entry `index`. */
  beginEntry(run: number, index: number): void {
    this.begin(run, index);
    this.notes?.note(index);
  }

  /** Like `begin`, and sets `timeLimits` until the next call of this method. */
  beginLong(run: number, at: number, timeLimits: number): void {
    this.begin(run, at);
    this.#fields[2] = timeLimits;
  }

  /** Leaves the present record in the shared memory for good. Later calls of this object no longer change it. */
  detach(): void {
    this.#fields = new Float64Array(FIELDS);
  }

  /** How many times its usual time limit the running step may take: a whole number, at least 1. */
  get timeLimits(): number {
    const given = this.#fields[2]!;
    return given > 1 ? Math.min(Math.ceil(given), MAX_TIME_LIMITS) : 1;
  }

  end(): void {
    this.#fields[0] = 0;
    this.notes?.note(0);
  }

  get now(): Place | null {
    const [run = 0, at = 0] = this.#fields;
    return run === 0 ? null : { run, at };
  }
}
