/**
 * Runs the requests of an archive's store under a deadline, and turns their failures into `ScriptoriumError`s. The
 * caller gets an answer by the deadline even if the store or its client library hangs.
 */
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, type Outcome, ScriptoriumError } from '../../../base/errors.ts';
import type { StoreOptions } from './store.ts';

const DEFAULT_TIMEOUT_MILLIS = 10_000;
const MIN_BYTES_PER_MILLI = (256 * 1024) / 1000;
const MAX_REASON_LENGTH = 300;

export interface Deadline {
  /** Aborted when the request has failed or timed out, or when the caller has stopped waiting for it. */
  readonly signal: AbortSignal;
  /** Extends the deadline by the time allowed for transferring this many bytes. */
  allow(bytes: number): void;
}

export type Verb = 'write' | 'read' | 'list' | 'delete';

export class Requests {
  readonly #url: string;
  readonly #timeoutMillis: number;
  readonly #closed = new AbortController();

  constructor(url: string, { timeoutMillis = DEFAULT_TIMEOUT_MILLIS }: StoreOptions) {
    this.#url = url;
    this.#timeoutMillis = timeoutMillis;
  }

  /**
   * Runs `work` as one request. Rejects with STORE_FAILED if it fails or times out, with ABORTED if `signal` is
   * aborted, and with CLOSED after `close`. `verb` and `key` describe the request in the error message.
   */
  run<T>(verb: Verb, key: string, signal: AbortSignal | undefined, work: (deadline: Deadline) => Promise<T>) {
    const { promise, resolve, reject } = resolvers<T>();
    const request = new AbortController();
    let outcome: Outcome = 'not-executed';
    const fail = (code: 'STORE_FAILED' | 'ABORTED' | 'CLOSED', why: string, cause?: unknown): void => {
      reject(new ScriptoriumError(code, `cannot ${verb} ${this.#url}/${key}: ${why}`, { outcome, cause }));
      request.abort();
    };
    const abort = (): void => fail('ABORTED', 'the caller stopped waiting');
    const close = (): void => fail('CLOSED', 'the archive was closed');
    if (signal?.aborted) abort();
    if (this.#closed.signal.aborted) close();
    if (request.signal.aborted) return promise;

    if (verb === 'write' || verb === 'delete') outcome = 'unknown';
    const startedMillis = systemClock.now();
    let allowedMillis = this.#timeoutMillis;
    const check = (): void => {
      const leftMillis = startedMillis + allowedMillis - systemClock.now();
      if (leftMillis > 0) cancelTimer = systemClock.setTimer(leftMillis, check);
      else fail('STORE_FAILED', `timed out after ${Math.round(allowedMillis)} ms`);
    };
    let cancelTimer = systemClock.setTimer(allowedMillis, check);
    const cancels = [() => cancelTimer(), onAbort(signal, abort), onAbort(this.#closed.signal, close)];
    const allow = (bytes: number): void => {
      allowedMillis += bytes / MIN_BYTES_PER_MILLI;
    };
    work({ signal: request.signal, allow }).then(resolve, (cause) =>
      isScriptoriumError(cause) ? reject(cause) : fail('STORE_FAILED', reasonOf(cause), cause),
    );
    return promise.finally(() => {
      for (const cancel of cancels) cancel();
    });
  }

  close(): void {
    this.#closed.abort();
  }
}

/** Node.js 20 has no `Promise.withResolvers`. */
function resolvers<T>() {
  let resolve!: (value: T) => void;
  let reject!: (error: unknown) => void;
  const promise = new Promise<T>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  return { promise, resolve, reject };
}

/** Describes an error for logs and terminals. The text may come from a remote store, so it is cut and sanitized. */
function reasonOf(cause: unknown): string {
  const { name, message, code } = Object(cause) as Partial<NodeJS.ErrnoException>;
  const text = [name === 'Error' ? '' : name, message || code].filter(Boolean).join(': ');
  return text.slice(0, MAX_REASON_LENGTH).replaceAll(/\p{Cc}/gu, ' ');
}
