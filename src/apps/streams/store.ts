/**
 * The storage behind the HTTP handlers: reads and writes of named logs. Its calls outlast elections: they go on for as
 * long as somebody waits for them.
 */

import { pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { LogService } from '../../node/client/log-service.ts';
import { PageFetcher } from '../logs/client/page-fetcher.ts';
import { Sender } from '../logs/client/sender.ts';
import { isOutOfLine } from '../logs/format/out-of-line.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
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

/** Whoever waits for a call. */
interface Waiter {
  readonly isAborted: boolean;
}

/** Within this time, the session of the worker sends an operation again and again without doubling it. */
const WRITE_MILLIS = 300_000;
const READ_MILLIS = 10_000;
const RETRY_MILLIS = 100;
/** Operations whose clients have left still wait for a quorum, so the port's own bounds do not hold them. */
const MAX_PENDING_BYTES = 96 * 1024 * 1024;
const OVERHEAD_BYTES = { operation: 1024, record: 128 };
/** So many of the longest answers are still kept for a command that is sent again. */
const MAX_TOGETHER = 1900;
const MAX_REMEMBERED_RENEWALS = 10_000;
/** For a call that many share. */
const ONE_ATTEMPT: Waiter = { isAborted: true };

export class StreamStore {
  readonly #service: LogService;
  readonly #sender: Sender;
  readonly #pages: PageFetcher;
  /** By id: this worker's last renewal of a TTL, and until when it covers reads. */
  readonly #renewals = new Map<number, { readonly until: number; readonly answer: Promise<Answer> }>();
  readonly #closing = new AbortController();
  #turn: { readonly end: Promise<void>; count: number } | null = null;
  #pendingBytes = 0;

  constructor(service: LogService) {
    this.#service = service;
    this.#pages = new PageFetcher(service, {});
    this.#sender = new Sender(service, { deadlineMillis: WRITE_MILLIS });
  }

  async apply(operation: StreamOperation, waiter: Waiter): Promise<Answer> {
    const records = 'records' in operation && !isOutOfLine(operation.records) ? operation.records : [];
    const bytes = records.reduce((sum, { length }) => sum + length + OVERHEAD_BYTES.record, OVERHEAD_BYTES.operation);
    if (this.#pendingBytes + bytes > MAX_PENDING_BYTES) throw busy('too many writes wait for the cluster');
    this.#pendingBytes += bytes;
    try {
      await this.#endOfTurn();
      return await persist(() => this.#sender.send(operation), waiter, mayRepeat(operation));
    } finally {
      this.#pendingBytes -= bytes;
    }
  }

  /** Ends the reads that wait for records, for which a node that stops would wait in turn. */
  close(): void {
    this.#closing.abort();
  }

  /** A linearizable query. */
  #query(query: Uint8Array, waiter: Waiter, waitMillis = 0): Promise<Uint8Array> {
    const options = {
      deadlineMillis: waitMillis + READ_MILLIS,
      ...(waitMillis > 0 && { signal: this.#closing.signal }),
    };
    return persist(() => this.#service.read(query, options), waiter, true);
  }

  /** The log's clock decides whether a stream has expired, so this worker's clock only makes it ask. */
  async describe(log: string, waiter: Waiter): Promise<Description | Absence> {
    const ask = async () => DESCRIPTION.decode(await this.#query(DESCRIBE_QUERY.encode(log), waiter));
    const stream = await ask();
    if (typeof stream === 'string' || stream.deadlineMillis === 0 || stream.deadlineMillis > systemClock.wallMillis())
      return stream;
    await this.apply({ kind: STREAM_OPERATION.expire, log }, waiter);
    return await ask();
  }

  /** `from` 0 is the oldest record. */
  async page(log: string, from: number, limit: number, waitMillis: number, waiter: Waiter): Promise<Page> {
    const query = { log, from, sinceMillis: 0, limit, waitMillis };
    const ask = (question: Uint8Array) => this.#query(question, waiter, waitMillis);
    // Those who wait at the end share the worker's page. Others get the buffers that the scribes have sent.
    return await (waitMillis > 0 ? this.#pages.fromWorker(ask, query) : this.#pages.forReader(ask)(query));
  }

  /** Resolves when the stream is sure to last for its TTL from now on; with false if it is too late for that. */
  async renew(log: string, stream: Description, waiter: Waiter): Promise<boolean> {
    if (stream.expiry !== EXPIRY.ttl) return true;
    return (await persist(() => this.#renewal(log, stream), waiter, true)).status === STATUS.done;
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

  /** Each request is an event of its own. Those of one turn of the event loop wait for each other, and become one command. */
  #endOfTurn(): Promise<void> {
    if (this.#turn === null || this.#turn.count === MAX_TOGETHER) {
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

/** Whether it does no harm if the operation is applied twice, and the second answer is as true as the first. */
const mayRepeat = (operation: StreamOperation): boolean =>
  operation.kind === STREAM_OPERATION.append ? operation.producer !== null : operation.kind !== STREAM_OPERATION.delete;

/** Repeats `call` while that is safe, may help, and is still wanted. Once an outcome was unknown, a failure says so. */
async function persist<Result>(call: () => Promise<Result>, waiter: Waiter, isIdempotent: boolean): Promise<Result> {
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
    if (waiter.isAborted) throw unknown ?? new ScriptoriumError('DEADLINE_BEFORE_SEND', 'nobody waits any more');
  }
}

function isWorthRepeating({ code, outcome, retriable }: ScriptoriumError, isIdempotent: boolean): boolean {
  if (code === 'HALTED' || code === 'BAD_FRAME' || code === 'COMMAND_FAILED') return false;
  if (outcome !== 'not-executed') return isIdempotent;
  // The next call opens another session.
  return retriable || code === 'DEADLINE_BEFORE_SEND' || code === 'SESSION_EXPIRED';
}
