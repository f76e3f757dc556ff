/**
 * The stress workload for Durable Streams over HTTP, using the protocol's official client. Each stream has idempotent
 * producers, a live reader at each worker, and a reader that catches up from old offsets. Messages are eventually
 * trimmed once every live reader has read them. stream-checker.ts checks what the readers see.
 *
 * A "position" is a number of messages from the start of a stream. A "bookmark" is a position together with the offset
 * that the server gave for it, so that a reader can start there.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { DurableStream, IdempotentProducer, type LiveMode, stream } from '@durable-streams/client';
import { NamedLogs } from '../../../../src/apps/logs/client/named-logs.ts';
import { sum } from '../../../../src/base/statistics.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { Clients } from '../../../../src/tools/stress/clients.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { Servers, Stats } from '../../../../src/tools/stress/target.ts';
import type { Workload, WorkloadContext } from '../../../../src/tools/stress/workload.ts';
import type { Message } from './messages.ts';
import { type Bookmark, START, StreamChecker } from './stream-checker.ts';

/**
 * The streams of the workload. `keeps` is the number of messages that a trim leaves, and `restMillis` is the mean pause
 * between two bursts of a producer.
 *
 * `stress-quiet` exists to test compaction. Its messages share data blobs with those of the other streams, but are
 * trimmed much later. So those data blobs end up with only a few messages that are still needed, and get compacted.
 */
const STREAMS = [
  { name: 'stress-short', keeps: 300, restMillis: 30 },
  { name: 'stress-long', keeps: 10_000, restMillis: 30 },
  { name: 'stress-quiet', keeps: 10_000, restMillis: 1_000 },
] as const;
const PRODUCERS = 2;
const MAX_BURST = 16;
/** A producer sends a batch once it has this many bytes. It is small, so that a burst becomes concurrent requests. */
const BATCH_BYTES = 2048;
/** The number of messages that must be acknowledged between two faults. */
const MESSAGES_BETWEEN = 200;
const CATCH_UP_REST_MILLIS = 1_000;
const TRIM_REST_MILLIS = 500;
/**
 * By default, the official client retries one address for ever. A reader must give up instead, because a fault may have
 * replaced its host. Its next read then goes to the new address.
 */
const BACKOFF = { initialDelay: 50, maxDelay: 200, multiplier: 2, maxRetries: 5 };
const CONTENT_TYPE = 'application/json';

interface StreamState {
  readonly checker: StreamChecker;
  readonly keeps: number;
  readonly restMillis: number;
  /** The current place of each live reader. */
  readonly readers: { at: Bookmark }[];
  /** Places that live readers have reached, in order, for catch-up reads. The oldest may have been trimmed. */
  bookmarks: Bookmark[];
}

export async function openStreams(context: WorkloadContext): Promise<Workload> {
  return new StreamsWorkload(
    context,
    await Client.connect({ workers: context.target.workers, tls: context.target.tls }),
  );
}

const ANSWER_MILLIS = 2_000;
const BETWEEN_ATTEMPTS_MILLIS = 20;
/** The fraction of answers that are dropped on purpose. */
const LOST_ANSWERS = 0.02;

/**
 * Returns a `fetch` that acts like a load balancer over the addresses in `workers`: if a worker does not answer, the
 * request is repeated at a random worker. The official client's producer needs this, because it gives up after one
 * failure. To test idempotence, a few answers are discarded on purpose, and their requests are repeated too.
 * @param onRepeat Called before each repeat, with the reason and with the time at which the failed attempt began.
 */
function balancedFetch(
  workers: readonly string[],
  random: Random,
  onRepeat: (why: string, startMillis: number) => void,
): typeof fetch {
  let worker = random.pick(workers);
  return async (input, request = {}) => {
    for (const url = new URL(String(input)); ; worker = random.pick(workers)) {
      request.signal?.throwIfAborted();
      url.host = worker;
      const startMillis = performance.now();
      const answer = await attempt(url, request);
      if (typeof answer !== 'string' && !random.chance(LOST_ANSWERS)) return answer;
      onRepeat(typeof answer === 'string' ? answer : 'answer dropped on purpose', startMillis);
      await pause(BETWEEN_ATTEMPTS_MILLIS);
    }
  };
}

/** Sends one request. Resolves with the fully buffered response, or with a text that says why the attempt failed. */
async function attempt(url: URL, request: RequestInit): Promise<Response | string> {
  try {
    const response = await fetch(url, { ...request, signal: AbortSignal.timeout(ANSWER_MILLIS) });
    const body = await response.arrayBuffer();
    return response.status >= 500
      ? `HTTP ${response.status}`
      : new Response(body.byteLength > 0 ? body : null, response);
  } catch {
    return 'no HTTP answer';
  }
}

class StreamsWorkload implements Workload {
  readonly #context: WorkloadContext;
  readonly #http: readonly string[];
  readonly #client: Client;
  readonly #logs: NamedLogs;
  readonly #clients: Clients;
  readonly #streams: readonly StreamState[];
  readonly #counts = { repeats: 0, live: 0, caughtUp: 0, trims: 0, gone: 0 };
  #producers = 0;
  #isProducing = true;

  constructor(context: WorkloadContext, client: Client) {
    this.#context = context;
    this.#http = context.target.http ?? [];
    this.#client = client;
    this.#logs = new NamedLogs(client);
    this.#clients = new Clients(context.observe);
    this.#streams = STREAMS.map(({ name, ...rest }) => ({
      checker: new StreamChecker(name, PRODUCERS),
      readers: this.#http.map(() => ({ at: START })),
      bookmarks: [START],
      ...rest,
    }));
  }

  start(): void {
    for (const state of this.#streams) this.#clients.repeat(() => this.#begin(state));
  }

  served(): Promise<void> {
    const target = this.#acknowledged + MESSAGES_BETWEEN;
    return this.#clients.until('messages to be acknowledged', () => this.#acknowledged >= target);
  }

  async closePhase(): Promise<void> {
    this.#clients.check();
  }

  async finish(): Promise<void> {
    this.#isProducing = false;
    await this.#clients.until('the producers to end', () => this.#producers === 0);
    await this.#clients.until('the live readers to have all messages', () =>
      this.#streams.every(({ checker, readers }) => readers.every(({ at }) => at.position === checker.acknowledged)),
    );
  }

  /** Reads all messages that have not been trimmed, through each worker. */
  async readAgain({ http = [] }: Servers): Promise<void> {
    let reading = this.#streams.length * http.length;
    for (const state of this.#streams)
      for (const worker of http) {
        const bookmarks = [...state.bookmarks];
        this.#clients.repeat(async () => {
          const ending = await this.#catchUp(state, worker, bookmarks[0]!);
          if (ending === 'gone') bookmarks.shift();
          if (ending !== 'done') return;
          reading -= 1;
          return ending;
        });
      }
    await this.#clients.until('all streams to be read again', () => reading === 0);
  }

  stats(): Stats {
    const { repeats, live, caughtUp, trims, gone } = this.#counts;
    return {
      'streams: messages acknowledged': this.#acknowledged,
      'streams: requests repeated': repeats,
      'streams: messages read live': live,
      'streams: messages read from old offsets': caughtUp,
      'streams: trims': trims,
      'streams: reads told that it is trimmed': gone,
    };
  }

  async close(): Promise<void> {
    await Promise.all([this.#clients.stop(), this.#client.close()]);
  }

  get #acknowledged(): number {
    return sum(this.#streams.map(({ checker }) => checker.acknowledged));
  }

  /** Creates a stream, and starts its clients. */
  async #begin(state: StreamState): Promise<'done'> {
    const clients = this.#clients;
    const random = this.#context.random.fork();
    const url = urlOf(random.pick(this.#http), state);
    const handle = await DurableStream.create({ url, contentType: CONTENT_TYPE, signal: clients.signal });
    for (let producer = 0; producer < PRODUCERS; producer++) this.#produce(state, handle, producer);
    for (const [position, reader] of state.readers.entries())
      clients.repeat(() => this.#follow(state, this.#http[position]!, reader, position % 2 ? 'long-poll' : 'sse'));
    clients.repeat(async () => {
      await pause(CATCH_UP_REST_MILLIS);
      if (!this.#isProducing) return 'done';
      await this.#catchUp(state, random.pick(this.#http), random.pick(state.bookmarks));
      return;
    });
    this.#keepTrimming(state);
    return 'done';
  }

  #produce({ checker, restMillis }: StreamState, handle: DurableStream, number: number): void {
    const clients = this.#clients;
    const random = this.#context.random.fork();
    let refusal: string | undefined;
    const producer = new IdempotentProducer(handle, `producer-${number}`, {
      maxBatchBytes: BATCH_BYTES,
      signal: clients.signal,
      fetch: balancedFetch(this.#http, random, (why, startMillis) => {
        this.#counts.repeats += 1;
        clients.unanswered('write', startMillis, why);
      }),
      // `flush` also resolves after a failure, so errors must be collected here.
      onError: (error) => {
        refusal ??= 'details' in error ? `${error.message}: ${error.details}` : error.message;
      },
    });
    let hasRestarted = false;
    this.#producers += 1;
    clients.repeat(async () => {
      const startMillis = performance.now();
      // After a restart, send the first message alone. A restarted producer begins a new epoch, and the first request
      // that the server gets in that epoch must have the sequence number 0. In a burst, a later request could overtake
      // request 0, and would be refused with status 400.
      for (let left = hasRestarted ? 1 : random.integer(1, MAX_BURST); left > 0; left--)
        producer.append(JSON.stringify(checker.next(number)));
      await producer.flush();
      if (refusal !== undefined) throw new WrongAnswer(`stream ${checker.name}: a producer was told: ${refusal}`);
      checker.acknowledge(number);
      clients.answered('write', startMillis);
      hasRestarted = random.chance(0.01);
      if (hasRestarted) await producer.restart();
      await pause(random.integer(0, 2 * restMillis));
      if (this.#isProducing) return;
      this.#producers -= 1;
      return 'done';
    });
  }

  /** Runs a live reader. It sees and checks every message, because trimming waits for all live readers. */
  async #follow(state: StreamState, worker: string, reader: { at: Bookmark }, live: LiveMode): Promise<void> {
    const ending = await this.#read(state, { worker, from: reader.at, live }, (at) => {
      this.#counts.live += at.position - reader.at.position;
      reader.at = at;
      if (at.position > state.bookmarks.at(-1)!.position) state.bookmarks.push(at);
    });
    if (ending === 'gone') throw new WrongAnswer(`stream ${state.checker.name}: ${reader.at.offset} is gone too early`);
  }

  /** Reads from a bookmark to the end of the stream, and checks that no acknowledged message is missing. */
  async #catchUp(state: StreamState, worker: string, from: Bookmark): Promise<Ending> {
    const startMillis = performance.now();
    const end = state.checker.beginRead();
    let at = from;
    let ending: Ending = 'done';
    // Without a live mode, the official client stops after one response, which may not reach the end of the stream.
    for (let isUpToDate = false; !isUpToDate && ending === 'done' && !this.#clients.signal.aborted; )
      ending = await this.#read(state, { worker, from: at, live: false }, (next, hasAll) => {
        this.#counts.caughtUp += next.position - at.position;
        at = next;
        isUpToDate = hasAll;
        if (hasAll) end(at.position);
      });
    if (ending === 'done') this.#clients.answered('read', startMillis);
    if (ending === 'gone') {
      state.checker.gone(at.position);
      this.#counts.gone += 1;
    }
    return ending;
  }

  /** Makes one call of the client's `stream`, and passes each batch of messages to the checker and to `onBatch`. */
  async #read(
    state: StreamState,
    { worker, from, live }: { readonly worker: string; readonly from: Bookmark; readonly live: LiveMode },
    onBatch: (at: Bookmark, isUpToDate: boolean) => void,
  ): Promise<Ending> {
    const ending = new AbortController();
    const abort = (): void => ending.abort();
    this.#clients.signal.addEventListener('abort', abort);
    try {
      const options = { url: urlOf(worker, state), offset: from.offset, live, backoffOptions: BACKOFF };
      const response = await stream<Message>({ ...options, signal: ending.signal });
      let { position } = from;
      return await new Promise<Ending>((resolve, reject) => {
        // Only a live read ends when the response closes. Any other read ends in the `subscribeJson` callback below,
        // because the official client may close the response before it has passed the messages to that callback.
        response.closed.then(() => live !== false && resolve('done'), reject);
        ending.signal.addEventListener('abort', () => resolve('done'));
        response.subscribeJson(({ items, offset, upToDate }) => {
          if (ending.signal.aborted) return;
          if (!state.checker.canPlace({ position, offset: from.offset })) return resolve('gone');
          try {
            position = state.checker.read(position, items);
            onBatch({ position, offset }, upToDate);
            this.#clients.progressed();
            if (live === false) resolve('done');
          } catch (error) {
            reject(error);
          }
        });
      });
    } catch (error) {
      return await endingOf(state, error);
    } finally {
      this.#clients.signal.removeEventListener('abort', abort);
      abort();
    }
  }

  /**
   * Trims the stream periodically. Only messages that all live readers have read are trimmed.
   *
   * `truncatePrefix` takes an index of the named log, but readers know only positions, and an index cannot be converted
   * exactly into a position. So each round asks for the log's last index. It adds that index to `ends`, with a lower
   * and an upper bound for the corresponding position:
   * - `atLeast` is the number of messages that had been acknowledged when the question was sent.
   * - `atMost` is the number of messages that had been sent when the answer arrived.
   *
   * The log is trimmed up to a noted index once every live reader has reached the position `atMost + keeps`.
   */
  #keepTrimming(state: StreamState): void {
    const { checker, keeps, readers } = state;
    const log = this.#logs.log(checker.name);
    const ends: { readonly index: number; readonly atLeast: number; readonly atMost: number }[] = [];
    let trimmed = 0;
    this.#clients.repeat(async () => {
      await pause(TRIM_REST_MILLIS);
      if (!this.#isProducing) return 'done';
      const atLeast = checker.acknowledged;
      const status = await this.#clients.call('read', () => log.status());
      if (status.kind === 'answered') ends.push({ index: status.value.lastIndex, atLeast, atMost: checker.sent });
      const slowest = Math.min(...readers.map(({ at }) => at.position));
      const end = ends.splice(0, ends.findLastIndex(({ atMost }) => atMost + keeps <= slowest) + 1).at(-1);
      if (end === undefined) return;
      checker.mayTrim(end.atMost);
      if ((await this.#clients.call('write', () => log.truncatePrefix(end.index))).kind !== 'answered') return;
      this.#counts.trims += 1;
      // Discard only the bookmarks that the previous trim cut off. Those that this trim has cut off stay for now, so
      // that catch-up reads also test offsets that are gone.
      state.bookmarks = state.bookmarks.filter(({ position }) => position >= Math.max(1, trimmed));
      checker.forget(trimmed);
      trimmed = end.atLeast;
      return;
    });
  }
}

/**
 * How a read ended. `gone` means that its offset was trimmed. `failed` means that it met an error that an injected
 * fault can explain.
 */
type Ending = 'done' | 'gone' | 'failed';

const urlOf = (worker: string, { checker }: StreamState): string => `http://${worker}/v1/stream/${checker.name}`;

/** Classifies the error of a reader. Rejects with WrongAnswer if no fault can explain the error. */
async function endingOf({ checker }: StreamState, error: unknown): Promise<Ending> {
  if (error instanceof WrongAnswer) throw error;
  const { status = 0, code, message } = error as Error & { readonly status?: number; readonly code?: string };
  if (status === 410) return 'gone';
  if ((status >= 400 && status < 500) || code === 'PARSE_ERROR')
    throw new WrongAnswer(`stream ${checker.name}: a reader was told: ${message}`);
  await pause(BACKOFF.initialDelay);
  return 'failed';
}
