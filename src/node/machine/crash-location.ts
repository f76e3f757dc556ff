/** Records in shared memory what the state machine's thread is doing, so that the host can read it after a crash. */

/** The shared memory holds two numbers: the current request (0: none), and which command or query in it is running. */
const FIELDS = 2;

export interface Place {
  readonly run: number;
  /** For a command, its log index. For a query, its position in the list of queries that were sent to the thread. */
  readonly at: number;
}

export class CrashLocation {
  readonly memory: SharedArrayBuffer;
  readonly #fields: Float64Array;

  constructor(memory = new SharedArrayBuffer(FIELDS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#fields = new Float64Array(memory);
  }

  /** Records which command or query runs next. Must be called right before the state machine is called. */
  begin(run: number, at: number): void {
    this.#fields[1] = at;
    this.#fields[0] = run;
  }

  end(): void {
    this.#fields[0] = 0;
  }

  get now(): Place | null {
    const [run = 0, at = 0] = this.#fields;
    return run === 0 ? null : { run, at };
  }
}
