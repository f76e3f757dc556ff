/**
 * Reads and writes named logs for the HTTP handlers. Calls are retried across leader changes for as long as that is
 * safe and the HTTP client is still connected. Writes that arrive in the same turn of the event loop are batched into
 * one command.
 */

import { pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { LogService } from '../../node/client/log-service.ts';
import { PageFetcher } from '../logs/client/page-fetcher.ts';
import { Sender } from '../logs/client/sender.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
import { isOutOfLine } from '../logs/format/out-of-line.ts';
import type { Page } from '../logs/format/queries.ts';
import {
  type Absence,
  DESCRIBE_QUERY,
  DESCRIPTION,
  type Description,
  EXPIRY,
  graceMillis,
  STREAM_OPERATION,
  type StreamOperation,
} from '../logs/format/streams.ts';
import { busy } from './refusal.ts';

/** The party that waits for a call, usually an HTTP request. Retries stop once it is aborted. */
interface Waiter {
  readonly isAborted: boolean;
}

/**
 * The deadline of one write. Until the deadline, the write is resent within its client session, which ensures that the
 * cluster applies it at most once.
 */
const WRITE_MILLIS = 300_000;
const READ_MILLIS = 10_000;
const RETRY_MILLIS = 100;
/**
 * The maximum memory for writes that are waiting for the cluster. The HTTP port's own limits are not enough, because a
 * write keeps waiting for a quorum after its client has disconnected.
 */
const MAX_PENDING_BYTES = 96 * 1024 * 1024;
/** The estimated memory that each pending operation and record takes beyond its data. */
const OVERHEAD_BYTES = { operation: 1024, record: 128 };
/**
 * The maximum number of operations in one command. The client session keeps a command's result in case the command is
 * resent, but only if the result has at most 64 KiB. The answers to this many operations always fit into that size.
 */
const MAX_BATCHED_OPERATIONS = 1900;
const MAX_REMEMBERED_RENEWALS = 10_000;
/** Turns off retries, for a call that many requests share. Each of those requests does its own retrying. */
const ONE_ATTEMPT: Waiter = { isAborted: true };

export class StreamStore {
  readonly #service: LogService;
  readonly #sender: Sender;
  readonly #pages: PageFetcher;
  /**
   * This worker's last TTL renewal of each stream, by stream id. Every read must renew the TTL, but a renewal is a
   * write. To save writes, the reads within `graceMillis` after a renewal share that renewal; `until` is the end of
   * that period. A stream lives `graceMillis` beyond its TTL, so it still lasts a full TTL after the last such read.
   */
  readonly #renewals = new Map<number, { readonly until: number; readonly answer: Promise<Answer> }>();
  readonly #closing = new AbortController();
  /** The operations of the current turn that will be sent together: the promise that they await, and their number. */
  #turn: { readonly end: Promise<void>; count: number } | null = null;
  #pendingBytes = 0;
  readonly #maxPendingBytes: number;

  /** @param shards The number of stores that divide MAX_PENDING_BYTES, so that a stuck shard cannot take all of it. */
  constructor(service: LogService, shards = 1) {
    this.#maxPendingBytes = MAX_PENDING_BYTES / shards;
    this.#service = service;
    this.#pages = new PageFetcher(service, {});
    this.#sender = new Sender(service, { deadlineMillis: WRITE_MILLIS });
  }

  /**
   * Submits an operation, and resolves with the state machine's answer. Throws a 429 refusal if too many writes are
   * pending.
   */
  async apply(operation: StreamOperation, waiter: Waiter): Promise<Answer> {
    const records = 'records' in operation && !isOutOfLine(operation.records) ? operation.records : [];
    const bytes = records.reduce((sum, { length }) => sum + length + OVERHEAD_BYTES.record, OVERHEAD_BYTES.operation);
    // One write may be larger than a shard's part.
    const maxBytes = this.#pendingBytes === 0 ? MAX_PENDING_BYTES : this.#maxPendingBytes;
    if (this.#pendingBytes + bytes > maxBytes) throw busy('too many writes are waiting for the cluster');
    this.#pendingBytes += bytes;
    try {
      await this.#endOfTurn();
      return await withRetries(() => this.#sender.send(operation), waiter, mayRepeat(operation));
    } finally {
      this.#pendingBytes -= bytes;
    }
  }

  /** Aborts the reads that wait for new records. Otherwise they would delay the node's shutdown. */
  close(): void {
    this.#closing.abort();
  }

  /** Runs a linearizable query, with retries. `waitMillis` is how long the query itself may wait for records. */
  #query(query: Uint8Array, waiter: Waiter, waitMillis = 0): Promise<Uint8Array> {
    const options = {
      deadlineMillis: waitMillis + READ_MILLIS,
      ...(waitMillis > 0 && { signal: this.#closing.signal }),
    };
    return withRetries(() => this.#service.read(query, options), waiter, true);
  }

  /**
   * Returns a stream's description, or the reason why the stream is absent. This worker's clock cannot decide that a
   * stream has expired; only the time in the replicated log can. So if the stream looks expired, this method submits an
   * `expire` operation and then queries again.
   */
  async describe(log: string, waiter: Waiter): Promise<Description | Absence> {
    const ask = async () => DESCRIPTION.decode(await this.#query(DESCRIBE_QUERY.encode(log), waiter));
    const stream = await ask();
    if (typeof stream === 'string' || stream.deadlineMillis === 0 || stream.deadlineMillis > systemClock.wallMillis())
      return stream;
    await this.apply({ kind: STREAM_OPERATION.expire, log }, waiter);
    return await ask();
  }

  /**
   * Reads up to `limit` records from index `from`, where 0 means the oldest record. Waits up to `waitMillis` if there
   * are none yet.
   */
  async page(log: string, from: number, limit: number, waitMillis: number, waiter: Waiter): Promise<Page> {
    const query = { log, from, sinceMillis: 0, limit, waitMillis };
    const ask = (question: Uint8Array) => this.#query(question, waiter, waitMillis);
    // Waiting readers get their page from the worker, which builds the page once for all identical reads. Other readers
    // fetch stored records directly from the scribes.
    return await (waitMillis > 0 ? this.#pages.fromWorker(ask, query) : this.#pages.forReader(ask)(query));
  }

  /**
   * Renews a stream's TTL, if it has one. Resolves with true when the renewal has taken effect, and with false if the
   * stream is already gone.
   */
  async renew(log: string, stream: Description, waiter: Waiter): Promise<boolean> {
    if (stream.expiry !== EXPIRY.ttl) return true;
    return (await withRetries(() => this.#renewal(log, stream), waiter, true)).status === STATUS.done;
  }

  #renewal(log: string, { id, expiryValue }: Description): Promise<Answer> {
    const now = systemClock.now();
    let renewal = this.#renewals.get(id);
    if (renewal === undefined || renewal.until <= now) {
      if (this.#renewals.size === MAX_REMEMBERED_RENEWALS) this.#renewals.clear();
      const answer = this.apply({ kind: STREAM_OPERATION.renew, log }, ONE_ATTEMPT);
      answer.catch(() => this.#renewals.delete(id));
      renewal = { until: now + graceMillis(expiryValue), answer };
      this.#renewals.set(id, renewal);
    }
    return renewal.answer;
  }

  /**
   * Resolves at the end of the current turn of the event loop. Each HTTP request arrives in its own callback, so
   * waiting here lets the sender batch the operations of one turn into one command.
   */
  #endOfTurn(): Promise<void> {
    if (this.#turn === null || this.#turn.count === MAX_BATCHED_OPERATIONS) {
      const end = new Promise<void>((resolve) =>
        systemClock.soon(() => {
          this.#turn = null;
          resolve();
        }),
      );
      this.#turn = { end, count: 0 };
    }
    this.#turn.count++;
    return this.#turn.end;
  }
}

/**
 * Returns whether an operation may be sent again after an unknown outcome. That is allowed if applying the operation
 * twice does no harm, and the second answer is still correct.
 */
const mayRepeat = (operation: StreamOperation): boolean =>
  operation.kind === STREAM_OPERATION.append ? operation.producer !== null : operation.kind !== STREAM_OPERATION.delete;

/**
 * Retries `call` as long as a retry is safe, a retry can help, and the waiter is not aborted. If it gives up and any
 * attempt had an unknown outcome, it throws that attempt's error, because the operation may have been applied.
 */
async function withRetries<Result>(
  call: () => Promise<Result>,
  waiter: Waiter,
  isIdempotent: boolean,
): Promise<Result> {
  let unknown: ScriptoriumError | null = null;
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      if (error.outcome === 'unknown') unknown = error;
      if (waiter.isAborted || !isWorthRepeating(error, isIdempotent)) throw unknown ?? error;
    }
    await pause(RETRY_MILLIS);
    if (waiter.isAborted)
      throw unknown ?? new ScriptoriumError('DEADLINE_BEFORE_SEND', 'the HTTP client disconnected before the retry');
  }
}

function isWorthRepeating({ code, outcome, retriable }: ScriptoriumError, isIdempotent: boolean): boolean {
  if (code === 'HALTED' || code === 'BAD_FRAME' || code === 'COMMAND_FAILED') return false;
  if (outcome !== 'not-executed') return isIdempotent;
  // An expired session is worth a retry, because the next attempt opens a new session.
  return retriable || code === 'DEADLINE_BEFORE_SEND' || code === 'SESSION_EXPIRED';
}
