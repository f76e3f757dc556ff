/**
 * Handles the writing requests of the Durable Streams protocol. POST (`Appender`) appends to a stream, closes it, or
 * both. PUT (`Creator`) creates a stream, or a fork: a stream that begins with the records of another. Each request
 * becomes one operation, and every check that depends on the stream's state is left to the state machine.
 */

import { pause, systemClock } from '../../base/clock.ts';
import { JSON_TYPE } from '../logs/format/json.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
import {
  type AppendToStream,
  type CreateStream,
  DEFAULT_SETTINGS,
  type Description,
  isOffsetOf,
  mediaTypeOf,
  type Producer,
  STREAM_OPERATION,
  STREAM_STATUS,
} from '../logs/format/streams.ts';
import { tailHeaders } from './headers.ts';
import type { Exchange } from './http/exchange.ts';
import { formatOffset, type Position, parseOffset } from './offsets.ts';
import { busy, malformed, Refusal, refusalOfAnswer } from './refusal.ts';
import {
  closesIn,
  contentTypeIn,
  expectedTailIn,
  expiryIn,
  integerIn,
  nameAt,
  producerIn,
  recordsIn,
  retentionIn,
  textIn,
} from './request.ts';
import type { StreamStore } from './store.ts';

/**
 * A producer's numbered appends can arrive out of order. An append that arrives early waits this long for its
 * predecessors, and the wait restarts whenever the producer makes progress.
 */
const REORDER_MILLIS = 500;

interface Early {
  readonly sequence: number;
  wake(hasProgressed: boolean): void;
}

export class Appender {
  readonly #store: StreamStore;
  /** The appends that wait for an earlier append of the same producer, by log name and producer id. */
  readonly #early = new Map<string, Set<Early>>();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  async append(exchange: Exchange, log: string): Promise<void> {
    const producer = producerIn(exchange);
    // An append that arrives before its predecessors is refused, and is attempted again below. Each attempt parses the
    // body anew, because the parsed messages would take far more memory during the wait than the raw body does.
    const attempt = (): Promise<Answer> => this.#store.apply(operationIn(exchange, log, producer), exchange);
    let answer = await attempt();
    if (producer !== null) {
      const key = `${log} ${producer.id}`;
      // A wait that times out is still followed by one last attempt. The preceding append may have been stored through
      // another worker, which cannot wake this request.
      for (let waits = true; waits && isEarly(answer) && !exchange.isAborted; ) {
        waits = await this.#progress(key, producer.sequence);
        answer = await attempt();
      }
      if (answer.status === STATUS.done) this.#wake(key);
    }
    respond(exchange, producer, answer);
  }

  /**
   * Resolves with true when this worker has stored another append of the producer, or with false after REORDER_MILLIS.
   */
  #progress(key: string, sequence: number): Promise<boolean> {
    return new Promise((resolve) => {
      const waiting = this.#early.get(key) ?? new Set();
      const wake = (hasProgressed: boolean): void => {
        cancel();
        if (waiting.delete(early) && waiting.size === 0) this.#early.delete(key);
        resolve(hasProgressed);
      };
      const early = { sequence, wake };
      const cancel = systemClock.setTimer(REORDER_MILLIS, () => wake(false));
      this.#early.set(key, waiting.add(early));
    });
  }

  /** Wakes a producer's waiting appends in sequence order, so that their retries are batched into one command. */
  #wake(key: string): void {
    const waiting = this.#early.get(key);
    if (waiting === undefined) return;
    for (const { wake } of [...waiting].sort((left, right) => left.sequence - right.sequence)) wake(true);
  }
}

const isEarly = ({ status }: Answer): boolean => status === STREAM_STATUS.gap || status === STREAM_STATUS.epochNotBegun;

function operationIn(exchange: Exchange, log: string, producer: Producer | null): AppendToStream {
  const closes = closesIn(exchange);
  const hasBody = exchange.body.length > 0;
  if (!hasBody && !closes) throw malformed('an append needs a body, or stream-closed: true');
  const contentType = hasBody ? contentTypeIn(exchange) : '';
  if (contentType === undefined) throw malformed('an append needs the content-type of its stream');
  const mediaType = mediaTypeOf(contentType);
  const records = recordsIn(exchange, mediaType);
  if (hasBody && records.length === 0) throw malformed('an empty array has no message to append');
  const tail = expectedTailIn(exchange);
  return {
    kind: STREAM_OPERATION.append,
    log,
    mediaType,
    streamSequence: textIn(exchange, 'stream-seq') ?? '',
    producer,
    at: tail?.index ?? 0,
    origin: tail?.origin ?? 0,
    closes,
    records,
  };
}

function respond(exchange: Exchange, producer: Producer | null, answer: Answer): void {
  const { status, value, details = [] } = answer;
  const [origin = 0, detail = 0, wasClosed = 0] = details;
  const isClosed = status === STATUS.done ? closesIn(exchange) : status === STREAM_STATUS.closed || wasClosed === 1;
  const headers = tailHeaders(formatOffset(value, origin), isClosed);
  if (status === STATUS.done || status === STREAM_STATUS.duplicate) {
    if (producer !== null) {
      headers['producer-epoch'] = String(producer.epoch);
      headers['producer-seq'] = String(status === STATUS.done ? producer.sequence : detail);
    }
    exchange.respond(producer !== null && status === STATUS.done && exchange.body.length > 0 ? 200 : 204, headers);
    return;
  }
  if (status === STREAM_STATUS.staleEpoch) headers['producer-epoch'] = String(detail);
  if (status === STREAM_STATUS.gap) {
    headers['producer-expected-seq'] = String(detail);
    headers['producer-received-seq'] = String(producer?.sequence);
  }
  throw refusalOfAnswer(answer, headers);
}

type Plan = Pick<CreateStream, 'settings' | 'fork' | 'records'>;

const FLUSH_WAIT_MILLIS = 100;

export class Creator {
  readonly #store: StreamStore;
  #lastFork: Promise<unknown> = Promise.resolve();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  async create(exchange: Exchange, log: string): Promise<void> {
    const source = exchange.header('stream-forked-from');
    const closes = closesIn(exchange);
    const retention = retentionIn(exchange) ?? {};
    const plan = source === undefined ? planStream(exchange) : await planFork(this.#store, exchange, source);
    const answer = await this.#apply({ kind: STREAM_OPERATION.create, log, closes, retention, ...plan }, exchange);
    const { status, value, details = [] } = answer;
    if (status === STREAM_STATUS.sourceChanged) return await this.create(exchange, log);
    if (status === STREAM_STATUS.softDeleted)
      throw new Refusal(409, 'a deleted stream keeps this name until its forks are deleted');
    if (status !== STATUS.done && status !== STREAM_STATUS.exists) throw refusalOfAnswer(answer);
    const headers = tailHeaders(formatOffset(value, details[0] ?? 0), closes);
    headers['content-type'] = plan.settings.contentType;
    if (status === STATUS.done) headers.location = locationOf(exchange);
    exchange.respond(status === STATUS.done ? 201 : 200, headers);
  }

  /**
   * Submits the operation that creates a stream or a fork.
   *
   * A fork copies the source's records that are not yet flushed to a data blob, and the copies take memory. To limit
   * that memory, this method submits one fork at a time, and the state machine refuses a fork while too many records
   * await a flush. A fork that is refused for this reason is retried until the client leaves.
   */
  #apply(operation: CreateStream, exchange: Exchange): Promise<Answer> {
    if (operation.fork === null) return this.#store.apply(operation, exchange);
    const answer = this.#lastFork.then(async () => {
      for (; !exchange.isAborted; await pause(FLUSH_WAIT_MILLIS)) {
        const answer = await this.#store.apply(operation, exchange);
        if (answer.status !== STREAM_STATUS.flushLags) return answer;
      }
      throw busy('the client has left');
    });
    this.#lastFork = answer.catch(() => {});
    return answer;
  }
}

/**
 * Returns the `Location` header for a new stream. If the handler is mounted in an application's HTTP server, the
 * external URL is unknown, so the location is relative.
 */
function locationOf(exchange: Exchange): string {
  if (exchange.via === 'mount') return `.${exchange.path.slice(exchange.path.lastIndexOf('/'))}`;
  const host = exchange.header('host') ?? '';
  return /^[\w.:[\]-]+$/.test(host) ? `${exchange.via}://${host}${exchange.path}` : exchange.path;
}

function planStream(exchange: Exchange): Plan {
  if ((exchange.header('stream-fork-offset') ?? exchange.header('stream-fork-sub-offset')) !== undefined)
    throw malformed('the offset of a fork needs stream-forked-from');
  const contentType = contentTypeIn(exchange) ?? DEFAULT_SETTINGS.contentType;
  const settings = { ...DEFAULT_SETTINGS, contentType, ...expiryIn(exchange) };
  return { settings, fork: null, records: recordsIn(exchange, mediaTypeOf(contentType)) };
}

async function planFork(store: StreamStore, exchange: Exchange, path: string): Promise<Plan> {
  const name = nameAt(path, exchange, 'read');
  const offset = exchange.header('stream-fork-offset');
  const position = offset === undefined ? null : parseOffset(offset, 'stream-fork-offset');
  const subOffset = integerIn(exchange, 'stream-fork-sub-offset') ?? 0;
  const wantedType = contentTypeIn(exchange);
  const wantedExpiry = expiryIn(exchange);
  const source = await store.describe(name, exchange);
  if (source === 'missing') throw new Refusal(404, `there is no stream ${name} to fork`);
  if (source === 'softDeleted') throw new Refusal(409, `the stream ${name} was deleted`);
  const { contentType, expiry, expiryValue } = source;
  const mediaType = mediaTypeOf(contentType);
  if (wantedType !== undefined && mediaTypeOf(wantedType) !== mediaType)
    throw new Refusal(409, `a fork must have the content type of its source, ${contentType}`);
  const index = forkIndex(source, position);
  // The fork takes the source's records before `index`, and then `subOffset` more units. In a JSON stream, the units
  // are whole records. In other streams, they are the first bytes of the record at `index`, which become a new record
  // of the fork.
  const lastIndex = index - 1 + (mediaType === JSON_TYPE ? subOffset : 0);
  if (lastIndex >= source.nextIndex) throw overshoot();
  const part =
    mediaType === JSON_TYPE || subOffset === 0 ? [] : [await partOf(store, exchange, name, index, subOffset)];
  return {
    settings: { contentType, expiry, expiryValue, ...wantedExpiry },
    fork: { source: name, sourceId: source.id, lastIndex, anchor: position?.index ?? 0, subOffset },
    records: [...part, ...recordsIn(exchange, mediaType)],
  };
}

function forkIndex(source: Description, position: Position | null): number {
  const { firstIndex, nextIndex } = source;
  if (position === null) return nextIndex;
  if (position.index > nextIndex || !isOffsetOf(source, position))
    throw malformed('stream-fork-offset is not an offset of the source');
  if (position.index < firstIndex) throw trimmed();
  return position.index;
}

/** Returns the first `length` bytes of the record at `index`. */
async function partOf(store: StreamStore, exchange: Exchange, log: string, index: number, length: number) {
  const [record] = (await store.page(log, index, 1, 0, exchange)).records;
  if (record === undefined || record.bytes.length < length) throw overshoot();
  if (record.index !== index) throw trimmed();
  return record.bytes.subarray(0, length);
}

const overshoot = (): Refusal => malformed('stream-fork-sub-offset is beyond the data after stream-fork-offset');
const trimmed = (): Refusal => new Refusal(410, 'the source was trimmed beyond stream-fork-offset');
