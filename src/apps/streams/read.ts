/**
 * Handles GET requests of the Durable Streams protocol. A read has one of three modes. A catch-up read returns the
 * records that exist now. A long poll waits until there is a record. Server-sent events (SSE) deliver records for as
 * long as the client stays. The last two are "live" reads.
 *
 * The `StreamStore` returns records in pages, and a `Chunk` encodes a page for HTTP. Live readers at the same position
 * share one waiting query of the store, and the chunk that results from it (see `Feeds`).
 */

import { systemClock } from '../../base/clock.ts';
import { restoredEndOf } from '../logs/format/epochs.ts';
import { JSON_TYPE, joinMessages } from '../logs/format/json.ts';
import type { Page } from '../logs/format/queries.ts';
import { joined } from '../logs/format/records.ts';
import { type Description, EXPIRY, isOffsetOf, mediaTypeOf } from '../logs/format/streams.ts';
import { CONTENT, nextCursor, tailHeaders } from './headers.ts';
import type { Exchange, ResponseHeaders } from './http/exchange.ts';
import { offsetIn, type Position, parseOffset } from './offsets.ts';
import { absent, malformed, Refusal, refusalOf } from './refusal.ts';
import { asSent, parseInteger } from './request.ts';
import type { StreamStore } from './store.ts';

/**
 * How long a long poll waits for a record. The default equals that of the protocol's reference server. Do not lower it:
 * a poll that times out is answered with status 204, which some clients mistake for the end of the stream.
 */
const LONG_POLL_SECONDS = { default: 30, max: 60 };
/**
 * The time limit for computing a `Content-Length`. The records of a large response are read twice: first to measure
 * them, and then to send them. The response includes only the records that were measured within this limit.
 *
 * The headers cannot be sent until the measuring ends. To keep a proxy from giving up meanwhile, the limit is half of
 * nginx's default timeout for response headers.
 */
const MEASURING_MILLIS = 30_000;
/** The most records requested in one page. The store also ends a page at one mebibyte. */
const MAX_RECORDS = 100_000;

interface ReadRequest {
  readonly log: string;
  readonly from: Position | 'oldest' | 'now';
  readonly live: 'long-poll' | 'sse' | null;
  /** The last `stream-cursor` response header, as the client sent it back in its URL (see `nextCursor`), or 0. */
  readonly cursor: number;
  readonly timeoutMillis: number;
}

/** The range of records in one response. */
interface Span {
  /** The index of the first record. */
  readonly start: number;
  /** The index after the last record. */
  readonly end: number;
  /** Whether the span reaches the current end of the stream. */
  readonly isUpToDate: boolean;
  /** Whether the span reaches the end of a closed stream, so that nothing will ever follow. */
  readonly isLast: boolean;
}

/** The state of one live read. */
interface LiveReader {
  /** True once the read must end: the long poll has timed out, the client has left, or the server is stopping. */
  isDismissed: boolean;
  /** Ends the current wait, which is either for new records or for the client to take what was written. */
  interrupt(): void;
}

export class Reader {
  readonly #store: StreamStore;
  readonly #feeds: Feeds;
  readonly #live = new Set<LiveReader>();
  #isClosed = false;

  constructor(store: StreamStore) {
    this.#store = store;
    this.#feeds = new Feeds(store);
  }

  async read(exchange: Exchange, log: string): Promise<void> {
    const request = requestIn(exchange, log);
    if (request.live === null) return await this.#catchUp(exchange, request);
    const reader: LiveReader = { isDismissed: this.#isClosed, interrupt: () => {} };
    exchange.onAbort = () => dismiss(reader);
    this.#live.add(reader);
    try {
      const [stream, first] = await this.#first(exchange, request);
      if (request.live === 'sse') await this.#sendEvents(exchange, request, reader, stream, first);
      else await this.#longPoll(exchange, request, reader, stream, first);
    } finally {
      this.#live.delete(reader);
    }
  }

  /** Answers all long polls and ends all event streams, because the port is stopping. */
  close(): void {
    this.#isClosed = true;
    for (const reader of this.#live) dismiss(reader);
  }

  /**
   * Reads the stream's description and the first chunk. Throws a refusal if the stream or the offset does not exist.
   */
  async #first(exchange: Exchange, request: ReadRequest): Promise<[Description, Chunk]> {
    const { log, from, live } = request;
    const index = typeof from === 'string' ? 0 : from.index;
    const [stream, found] = await Promise.all([
      this.#store.describe(log, exchange),
      from === 'now' ? null : this.#store.page(log, index, MAX_RECORDS, 0, exchange),
    ]);
    if (typeof stream === 'string') throw absent(stream);
    const page: Page = found ?? { ...stream, records: [], end: stream.nextIndex };
    // Start again if the two queries disagree. Between them, the stream may have been created or deleted, or its first
    // record may have set its content type.
    if (page.id !== stream.id || (stream.nextIndex === 1 && page.nextIndex > 1))
      return await this.#first(exchange, request);
    if (!(await this.#store.renew(log, stream, exchange))) throw absent('missing');
    if (typeof from !== 'string') checkPosition(stream, page, from);
    return [stream, new Chunk(stream, page, live === 'sse' ? LIVE_CHUNK_BYTES : undefined)];
  }

  /**
   * Answers a catch-up read with all records up to the current end of the stream, in one response. The standard clients
   * send only one request for such a read, so they would miss whatever the response left out. To bound memory, the next
   * page is read only after the client has taken the previous page.
   *
   * The headers announce the end offset before any record is sent, so the client must be able to tell a body that broke
   * off. Only a `Content-Length` shows that through every proxy: lighttpd 1.4.69 completes a broken chunked body.
   * It also completes a short body if it compresses it, which it does unless the response names an encoding.
   */
  async #catchUp(exchange: Exchange, request: ReadRequest): Promise<void> {
    const [stream, first] = await this.#first(exchange, request);
    const head = headOf(exchange, request, stream, first.toTail);
    if (first.isUpToDate || head[0] === 304) return exchange.respond(...head, first.body);
    const pieces = (end: number) => this.#pieces(exchange, request.log, stream, first, end);
    const [span, length] = await measure(first.toTail, pieces(first.toTail.end));
    const [, headers] = headOf(exchange, request, stream, span);
    exchange.begin(200, { ...headers, 'content-encoding': 'identity' }, length);
    try {
      for await (const { bytes } of pieces(span.end)) if (!exchange.write(bytes)) await taken(exchange);
      exchange.end();
    } catch (error) {
      // The headers, which announce the end offset, are already sent. Abort the connection, so that the body does not
      // look complete. The client gets the error status when it retries.
      exchange.abort();
      refusalOf(error, exchange); // rethrows unexpected errors
    }
  }

  /**
   * Yields the response body page by page, from the chunk `first` up to the index `end`. Stops early if the client has
   * left.
   */
  async *#pieces(
    exchange: Exchange,
    log: string,
    stream: Description,
    first: Chunk,
    end: number,
  ): AsyncIterable<Piece> {
    for (let chunk = first; ; ) {
      yield { bytes: chunk.asPartOf(first.start, end), end: chunk.end };
      if (chunk.end === end || exchange.isAborted) return;
      const [page] = await Promise.all([
        this.#store.page(log, chunk.end, Math.min(MAX_RECORDS, end - chunk.end), 0, exchange),
        this.#store.renew(log, stream, exchange),
      ]);
      checkContinuation(stream, page, chunk.end);
      chunk = new Chunk(stream, page);
      if (chunk.isEmpty || chunk.end > end) throw new Error('a page does not contain the requested records');
    }
  }

  async #longPoll(exchange: Exchange, request: ReadRequest, reader: LiveReader, stream: Description, first: Chunk) {
    const cancel = systemClock.setTimer(request.timeoutMillis, () => dismiss(reader));
    let chunk = first;
    try {
      while (chunk.isEmpty && !chunk.isLast && !reader.isDismissed)
        chunk = (await this.#next(request.log, stream, chunk, reader)) ?? chunk;
    } finally {
      cancel();
    }
    exchange.respond(...headOf(exchange, request, chunk.stream, chunk), chunk.body);
  }

  async #sendEvents(exchange: Exchange, request: ReadRequest, reader: LiveReader, stream: Description, first: Chunk) {
    exchange.begin(200, {
      ...CONTENT,
      'content-type': 'text/event-stream',
      'cache-control': 'no-cache',
      'x-accel-buffering': 'no',
      ...(!isText(stream) && { 'stream-sse-data-encoding': 'base64' }),
    });
    try {
      let chunk: Chunk | null = first;
      let bytes: Uint8Array | string = first.events(request.cursor);
      while (chunk !== null) {
        const isFlowing = exchange.write(bytes);
        if (chunk.isLast) break;
        if (!isFlowing) await drained(exchange, reader);
        chunk = await this.#next(request.log, stream, chunk, reader);
        // If the content type has changed, the encoding announced in the headers may be wrong. End the response, so
        // that the client reconnects.
        if (chunk?.isEmpty === false && chunk.stream.contentType !== stream.contentType) break;
        // If there are no records, send an empty SSE comment. The write keeps proxies from closing the connection, and
        // reveals whether the client is gone.
        bytes = chunk === null || (chunk.isEmpty && !chunk.isLast) ? ':\n\n' : chunk.events(0);
      }
    } catch (error) {
      // The status is already sent, so the error goes into an SSE comment. The client gets the real status when it
      // reconnects.
      const { status, message } = refusalOf(error, exchange);
      exchange.write(`: ${status} ${message.replaceAll(/[\r\n]/g, ' ')}\n\n`);
    } finally {
      exchange.end();
    }
  }

  /**
   * Waits for the chunk after `last`. Resolves with null if the read ends first, by a timeout, a disconnect or a
   * shutdown.
   */
  #next(log: string, stream: Description, last: Chunk, reader: LiveReader): Promise<Chunk | null> {
    if (reader.isDismissed) return Promise.resolve(null);
    return new Promise((resolve, reject) => {
      const cancel = this.#feeds.next(log, stream, last, { resolve, reject });
      reader.interrupt = () => {
        cancel();
        resolve(null);
      };
    });
  }
}

function dismiss(reader: LiveReader): void {
  reader.isDismissed = true;
  reader.interrupt();
}

/** Resolves when the response can take more data, or when the live read must end. */
const drained = (exchange: Exchange, reader: LiveReader): Promise<void> =>
  new Promise((resolve) => {
    exchange.onDrain = resolve;
    reader.interrupt = resolve;
    if (reader.isDismissed) resolve();
  });

/** Resolves when the response can take more data, or when the client has left. */
const taken = (exchange: Exchange): Promise<void> =>
  new Promise((resolve) => {
    exchange.onDrain = resolve;
    exchange.onAbort = resolve;
    if (exchange.isAborted) resolve();
  });

/** A part of a body, and the index after its last record. */
interface Piece {
  readonly bytes: Uint8Array;
  readonly end: number;
}

/**
 * Measures the body for `span` by reading it, because logs have no index of byte positions. Returns the part of the
 * span that was measured within MEASURING_MILLIS, and its length in bytes.
 */
async function measure(span: Span, pieces: AsyncIterable<Piece>): Promise<[Span, number]> {
  const deadline = systemClock.now() + MEASURING_MILLIS;
  let length = 0;
  for await (const { bytes, end } of pieces) {
    length += bytes.length;
    if (end < span.end && systemClock.now() > deadline)
      return [{ start: span.start, end, isUpToDate: false, isLast: false }, length];
  }
  return [span, length];
}

function requestIn(exchange: Exchange, log: string): ReadRequest {
  const parameters = new URLSearchParams(exchange.query);
  const single = (name: string): string | null => {
    const [value = null, other] = parameters.getAll(name);
    if (other !== undefined) throw malformed(`${name} is given twice`);
    return value;
  };
  const live = single('live');
  const given = single('offset');
  const cursor = single('cursor');
  const timeout = single('timeout');
  if (live !== null && live !== 'long-poll' && live !== 'sse') throw malformed('live must be long-poll or sse');
  if (live !== null && given === null) throw malformed('a live read needs an offset; use -1 for the beginning');
  const offset = (live === 'sse' && exchange.header('last-event-id')) || (given ?? '-1');
  const seconds = timeout === null ? LONG_POLL_SECONDS.default : parseInteger(timeout, 'timeout');
  // A cache holds equal requests back until the first is answered. If that one waited for a record, `now` would mean a
  // later moment for the others, and they would miss the record. So tell the offset at once, as a timeout does.
  const mustNotWait = offset === 'now' && (exchange.header('via') ?? exchange.header('x-varnish')) !== undefined;
  return {
    log,
    from: offset === '-1' ? 'oldest' : offset === 'now' ? 'now' : parseOffset(offset, 'offset'),
    live,
    cursor: /^\d{1,15}$/.test(cursor ?? '') ? Number(cursor) : 0,
    timeoutMillis: mustNotWait ? 0 : Math.min(seconds, LONG_POLL_SECONDS.max) * 1000,
  };
}

function checkPosition(stream: Description, page: Page, { index, origin }: Position): void {
  if (!isOffsetOf(stream, { index, origin })) throw foreignOffset(stream, origin);
  if (index > page.nextIndex) throw malformed('the offset is beyond the end of the stream');
  checkRetained(stream, page, index);
}

function foreignOffset(stream: Description, origin: number): Refusal {
  const end = restoredEndOf(stream, origin);
  return new Refusal(
    410,
    end === null
      ? 'the offset belongs to another stream (perhaps an earlier one with this name), or to records that were lost ' +
          'in a restore; read again from offset -1'
      : `a restore has lost the records after offset ${offsetIn(stream, end + 1)}; read again from there, or from -1`,
  );
}

/** Returns the status and the headers for a response with the records of `span`. */
function headOf(
  exchange: Exchange,
  { from, live, cursor }: ReadRequest,
  stream: Description,
  span: Span,
): [status: number, headers: ResponseHeaders] {
  const offset = offsetIn(stream, span.end);
  const headers = { ...tailHeaders(offset, span.isLast), ...CONTENT };
  if (span.isUpToDate) headers['stream-up-to-date'] = 'true';
  if (live !== null && !span.isLast) headers['stream-cursor'] = String(nextCursor(cursor));
  const isTimeout = live !== null && span.start === span.end;
  // Caches must revalidate every time, because the stream may have grown or been deleted, and a read renews its TTL.
  headers['cache-control'] = from === 'now' || isTimeout ? 'no-store' : 'no-cache';
  if (!isTimeout) headers['content-type'] = stream.contentType;
  let status = isTimeout ? 204 : 200;
  if (from !== 'now' && !isTimeout) {
    const ending = span.isLast ? ':c' : span.isUpToDate ? '' : ':p';
    headers.etag = `"${stream.id}:${span.start}:${offset}${ending}"`;
    if (asSent(exchange.header('if-none-match') ?? '').includes(headers.etag)) status = 304;
  }
  return [status, headers];
}

const LIVE_CHUNK_BYTES = 64 * 1024;
const WAIT_MILLIS = { min: 100, max: 15_000 };
/** The first guess at how many records fill a chunk. */
const FIRST_LIMIT = 256;

interface Subscriber {
  /** Delivers the next chunk. The chunk is empty if the wait ended without new records. */
  resolve(chunk: Chunk): void;
  reject(error: unknown): void;
}

/**
 * Waits for new records on behalf of live readers. All readers at the same position of a stream share one waiting query
 * of the store, and the resulting chunk. A reader requests the next chunk only after it has sent the previous chunk, so
 * it never holds more than one. A slow reader falls behind and needs queries of its own, until it has caught up.
 */
class Feeds {
  readonly #store: StreamStore;
  /** The subscribers of each waiting query, by stream id and the index of the awaited record. */
  readonly #waiting = new Map<string, Set<Subscriber>>();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  /** Delivers the chunk after `last` to `subscriber`, once. Returns a function that cancels the subscription. */
  next(log: string, stream: Description, last: Chunk, subscriber: Subscriber): () => void {
    const key = `${stream.id} ${last.end}`;
    const found = this.#waiting.get(key);
    const subscribers = (found ?? new Set<Subscriber>()).add(subscriber);
    if (found === undefined) {
      this.#waiting.set(key, subscribers);
      const settleAll = (action: (subscriber: Subscriber) => void): void => {
        this.#waiting.delete(key);
        for (const each of subscribers) action(each);
      };
      this.#read(log, stream, last, subscribers).then(
        (chunk) => settleAll((each) => each.resolve(chunk)),
        (error: unknown) => settleAll((each) => each.reject(error)),
      );
    }
    return () => subscribers.delete(subscriber);
  }

  async #read(log: string, stream: Description, last: Chunk, subscribers: ReadonlySet<Subscriber>): Promise<Chunk> {
    const waiter = {
      get isAborted() {
        return subscribers.size === 0;
      },
    };
    const [page] = await Promise.all([
      this.#store.page(log, last.end, limitAfter(last), waitMillisOf(stream), waiter),
      this.#store.renew(log, stream, waiter),
    ]);
    checkContinuation(stream, page, last.end);
    // A log that was not created over HTTP starts with the default content type. A first event or dead letter changes
    // the type to JSON. So read the description again when the first record arrives.
    const now = last.end === 1 && page.records.length > 0 ? await this.#store.describe(log, waiter) : stream;
    return new Chunk(typeof now !== 'string' && now.id === stream.id ? now : stream, page, LIVE_CHUNK_BYTES);
  }
}

/** Throws unless `page` belongs to the same stream as before, and the record `index` has not been trimmed. */
function checkContinuation(stream: Description, page: Page, index: number): void {
  if (page.id !== stream.id) throw absent('missing');
  checkRetained(stream, page, index);
}

/** Throws if the record `index` was trimmed. */
function checkRetained(stream: Description, { firstIndex }: Page, index: number): void {
  if (index >= firstIndex) return;
  throw new Refusal(410, 'the records at this offset were trimmed; use offset -1 to read from the oldest record', {
    'stream-earliest-offset': offsetIn(stream, firstIndex),
  });
}

/**
 * Returns how many records to request for the next chunk, so that they fill about LIVE_CHUNK_BYTES. The store takes a
 * limit in records, not in bytes, so the number is estimated from the record sizes in the previous chunk.
 */
const limitAfter = ({ isEmpty, start, end, body }: Chunk): number =>
  isEmpty ? FIRST_LIMIT : Math.min(LIVE_CHUNK_BYTES, Math.ceil((LIVE_CHUNK_BYTES * (end - start)) / (body.length + 1)));

/**
 * Returns how long one query of the store may wait for records. A stream with a TTL expires unless it is used, and
 * `Feeds` renews the TTL with each query. Waiting for at most half the TTL therefore keeps a stream with live readers
 * from expiring.
 */
const waitMillisOf = ({ expiry, expiryValue }: Description): number =>
  expiry === EXPIRY.ttl ? Math.min(WAIT_MILLIS.max, Math.max(WAIT_MILLIS.min, expiryValue * 500)) : WAIT_MILLIS.max;

/** Returns whether server-sent events carry this stream's bytes as text. Other streams are sent in base64. */
function isText({ contentType }: Description): boolean {
  const mediaType = mediaTypeOf(contentType);
  return mediaType === JSON_TYPE || mediaType.startsWith('text/');
}

/**
 * Consecutive records of a stream, encoded for HTTP. The encodings are cached, so readers that share a chunk share that
 * work.
 */
export class Chunk implements Span {
  readonly start: number;
  readonly end: number;
  readonly isUpToDate: boolean;
  readonly isLast: boolean;
  /** The span from this chunk's first record to the end of the stream, as it was when the chunk was read. */
  readonly toTail: Span;
  readonly body: Buffer;
  readonly stream: Description;
  #events: Buffer | null = null;

  /** Takes records from `page` until their total size reaches `enoughBytes`. */
  constructor(stream: Description, page: Page, enoughBytes = Number.POSITIVE_INFINITY) {
    const records: Uint8Array[] = [];
    let bytes = 0;
    for (const record of page.records) {
      records.push(record.bytes);
      bytes += record.bytes.length;
      if (bytes >= enoughBytes) break;
    }
    this.stream = stream;
    this.start = page.end - page.records.length;
    this.end = this.start + records.length;
    this.isUpToDate = this.end === page.nextIndex;
    this.isLast = this.isUpToDate && page.isClosed;
    this.toTail = { start: this.start, end: page.nextIndex, isUpToDate: true, isLast: page.isClosed };
    const body = mediaTypeOf(stream.contentType) === JSON_TYPE ? joinMessages(records) : joined(records);
    this.body = Buffer.from(body.buffer, body.byteOffset, body.length);
  }

  get isEmpty(): boolean {
    return this.start === this.end;
  }

  /**
   * Returns this chunk's part of a larger body that holds the records from `start` up to `end`.
   *
   * The part has the same length whether or not it is the last part. `measure` relies on this, because it may end the
   * body at a part that it has already counted.
   */
  asPartOf(start: number, end: number): Uint8Array {
    if (mediaTypeOf(this.stream.contentType) !== JSON_TYPE) return this.body;
    // Each chunk's body is a JSON array, and the parts must join into a single array. So drop the `[` of every part but
    // the first, and replace the `]` of every part but the last with a comma.
    const part = this.body.subarray(this.start === start ? 0 : 1);
    return this.end === end ? part : Buffer.from(part).fill(',', part.length - 1);
  }

  /**
   * Encodes the chunk as server-sent events: a data event if the chunk has records, and then a control event.
   *
   * @param echoedCursor The `cursor` of the client's request, or 0 for none. It affects the control event, so only the
   *   encoding for 0 is cached and shared between readers.
   */
  events(echoedCursor: number): Buffer {
    if (echoedCursor !== 0) return this.#encode(echoedCursor);
    this.#events ??= this.#encode(0);
    return this.#events;
  }

  #encode(echoedCursor: number): Buffer {
    const offset = offsetIn(this.stream, this.end);
    const control = JSON.stringify({
      streamNextOffset: offset,
      ...(this.isLast ? { streamClosed: true } : { streamCursor: String(nextCursor(echoedCursor)) }),
      ...(this.isUpToDate && { upToDate: true }),
    });
    // A browser's EventSource sends the last `id` back when it reconnects.
    if (this.isEmpty) return Buffer.from(`event: control\ndata:${control}\nid:${offset}\n\n`, 'latin1');
    const head = 'event: data\ndata:';
    const foot = `\nid:${offset}\n\nevent: control\ndata:${control}\n\n`;
    if (!isText(this.stream)) return Buffer.from(`${head}${this.body.toString('base64')}${foot}`, 'latin1');
    const events = Buffer.allocUnsafe(head.length + copyLines(this.body, null) + foot.length);
    events.write(head);
    events.write(foot, head.length + copyLines(this.body, events.subarray(head.length)));
    return events;
  }
}

const LINE_FEED = 0x0a;
const RETURN = 0x0d;
const SPACE = 0x20;
const NEXT_LINE = Buffer.from('\ndata:');

/**
 * Copies `text` into `into` as the data of a server-sent event, and returns the length of the result in bytes. If
 * `into` is null, only computes that length.
 *
 * Each line break starts a new `data:` line. Clients drop one space after `data:`, so a line that begins with a space
 * gets a second space, which the reference server 0.3.7 leaves out. A text may have millions of lines, so it is copied
 * byte by byte and not split into strings.
 */
function copyLines(text: Uint8Array, into: Uint8Array | null): number {
  let length = 0;
  const put = (byte: number): void => {
    if (into !== null) into[length] = byte;
    length++;
  };
  for (let at = 0, previous = LINE_FEED; at < text.length; previous = text[at++]!) {
    const byte = text[at]!;
    if (byte === SPACE && (previous === LINE_FEED || previous === RETURN)) put(SPACE);
    if (byte !== LINE_FEED && byte !== RETURN) put(byte);
    else if (byte === RETURN || previous !== RETURN)
      for (let next = 0; next < NEXT_LINE.length; next++) put(NEXT_LINE[next]!);
  }
  return length;
}
