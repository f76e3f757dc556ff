/** A value that is not plain data, or exceeds a limit. The message says where in the value, and what to do instead. */
export class UnstorableValue extends TypeError {
  /** How many this thread has made. An outcome has only the message, and `checkMachine` must tell them from other errors. */
  static count = 0;
  override readonly name = 'UnstorableValue';
  readonly #reason: string;
  #path = '';

  constructor(reason: string) {
    super(reason);
    this.#reason = reason;
    UnstorableValue.count++;
  }

  /** Puts `step` before the path. Paths are built while the error travels up, so a walk that succeeds pays nothing. */
  static under(step: string, error: unknown): unknown {
    if (!(error instanceof UnstorableValue)) return error;
    error.#path = step + error.#path;
    const path = error.#path.length > 200 ? `${error.#path.slice(0, 120)}…${error.#path.slice(-60)}` : error.#path;
    error.message = `${path} ${error.#reason}`;
    return error;
  }
}

/** Bytes that no `encodeValue` or `Store.snapshot` of this version has made. */
export class MalformedValue extends Error {
  override readonly name = 'MalformedValue';
}
