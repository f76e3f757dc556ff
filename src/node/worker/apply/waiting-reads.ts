/**
 * Holds linearizable reads while the core determines their read index: the log index that must be applied before they
 * are answered. The worker's driver then passes each read on to the applier (applier.ts), which runs the query.
 */
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { Reader } from './applier.ts';

interface Waiting {
  readonly query: Uint8Array;
  readonly until: number;
  readonly reader: Reader;
}

export class WaitingReads {
  readonly #maxBytes: number;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #waiting = new Map<number, Waiting>();
  #next = 1;
  #queryBytes = 0;

  /** `maxBytes` limits the total size of all unanswered queries. */
  constructor(maxBytes: number, clock: Pick<Clock, 'now'>) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
  }

  /**
   * Registers a read, and returns the request number under which to ask for its read index. If the unanswered queries
   * would exceed `maxBytes`, rejects `reader` with OVERLOADED and returns null.
   */
  add(query: Uint8Array, timeoutMillis: number, reader: Reader): number | null {
    if (this.#queryBytes + query.length > this.#maxBytes) {
      const waiting = `${this.#queryBytes} bytes of queries are waiting; the limit is ${this.#maxBytes}`;
      reader.reject(new ScriptoriumError('OVERLOADED', `${waiting}; slow down and retry`));
      return null;
    }
    this.#queryBytes += query.length;
    let isAnswered = false;
    const answered = (notifyReader: () => void): void => {
      assert(!isAnswered, 'a read gets exactly one answer');
      isAnswered = true;
      this.#queryBytes -= query.length;
      notifyReader();
    };
    const counted: Reader = {
      resolve: (answer) => answered(() => reader.resolve(answer)),
      reject: (error) => answered(() => reader.reject(error)),
    };
    this.#waiting.set(this.#next, { query, until: this.#clock.now() + timeoutMillis, reader: counted });
    return this.#next++;
  }

  /** Removes the read with this request number, whose read index is now known, and passes it to `ask`. */
  readable(request: number, ask: (query: Uint8Array, until: number, reader: Reader) => void): void {
    const waiting = this.#waiting.get(request);
    this.#waiting.delete(request);
    if (waiting !== undefined) ask(waiting.query, waiting.until, waiting.reader);
  }

  refuse(requests: Iterable<number>, error: () => ScriptoriumError): void {
    for (const request of requests) this.readable(request, (_query, _until, reader) => reader.reject(error()));
  }

  refuseAll(error: () => ScriptoriumError): void {
    this.refuse([...this.#waiting.keys()], error);
  }
}
