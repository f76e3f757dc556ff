/** POST: appends to a stream, closes it, or both. That is one operation, and the state machine checks all that needs state. */
import { systemClock } from '../../service.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
import {
  type AppendToStream,
  mediaTypeOf,
  type Producer,
  STREAM_OPERATION,
  STREAM_STATUS,
} from '../logs/format/streams.ts';
import { tailHeaders } from './headers.ts';
import type { Exchange } from './http/exchange.ts';
import { malformed, refusalOfAnswer } from './refusal.ts';
import { closesIn, contentTypeIn, expectedTailIn, producerIn, recordsIn, textIn } from './request.ts';
import type { StreamStore } from './store.ts';

/** How long a producer's append waits for an earlier one that it has overtaken, while the producer makes no progress. */
const REORDER_MILLIS = 500;

interface Early {
  readonly sequence: number;
  wake(hasProgressed: boolean): void;
}

export class Appender {
  readonly #store: StreamStore;
  /** The appends that have come too early, by log and producer. */
  readonly #early = new Map<string, Set<Early>>();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  async append(exchange: Exchange, log: string): Promise<void> {
    const producer = producerIn(exchange);
    // The body is split anew for each attempt, because its messages take far more memory than it does.
    const attempt = (): Promise<Answer> => this.#store.apply(operationIn(exchange, log, producer), exchange);
    let answer = await attempt();
    if (producer !== null) {
      const key = `${log} ${producer.id}`;
      // The earlier append may go through another worker, so there is a last attempt when the time is up.
      for (let waits = true; waits && isEarly(answer) && !exchange.isAborted; ) {
        waits = await this.#progress(key, producer.sequence);
        answer = await attempt();
      }
      if (answer.status === STATUS.done) this.#wake(key);
    }
    respond(exchange, producer, answer);
  }

  /** Resolves with true when another append of the producer was stored, and with false if none is for a while. */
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

  /** They are sent again in their order, so one command takes them all. */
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
  const headers = tailHeaders(value, origin, isClosed);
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
