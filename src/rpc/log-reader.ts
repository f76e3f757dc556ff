/**
 * Reads the log of one scribe over the network (R6). Each request names the last entry that was read, so the result has
 * no gaps. All returned entries are durable on this scribe, but some may not be committed.
 */

import { pause, setStallAwareTimeout, systemClock } from '../base/clock.ts';
import { silentLogger } from '../base/log.ts';
import { randomHex } from '../base/random.ts';
import type { Message, PeerKey, ReadReply } from '../core/messages.ts';
import { type Batch, type EntryId, lastIndex, ORIGIN } from '../core/types.ts';
import { ScriptoriumError } from '../errors.ts';
import { Links } from '../links/links.ts';
import { LOG_READER } from '../links/permission.ts';
import { selectTransport } from '../links/transport/select.ts';
import type { Transport } from '../links/transport/transport.ts';
import type { Access } from '../net/security.ts';
import { furthestScribe } from './status-queries.ts';

/** The most that a scribe sends at once. On a busy machine, each request waits for its turn. */
const READ_BYTES = 4 * 1024 * 1024;
/** What a gentle reader asks for at once on a short link. */
const THROTTLED_READ_BYTES = 128 * 1024;
/** On a long link it asks for that much for every 2 ms of a round trip, so that the distance does not slow it down. */
const THROTTLED_MILLIS = 2;
const LINK_MILLIS = 4000;
/** Milliseconds to wait for the answer of a connected scribe. A dead connection is detected much earlier. */
const ANSWER_MILLIS = 60_000;
const PAUSE_MILLIS = 20;

export interface LogReaderOptions extends Access {
  /** Address of the scribe, `host:port`. */
  readonly address: string;
  /** Last entry that is not wanted. Default: read from the first entry on. */
  readonly after?: EntryId;
  /** Asked before each request. If it returns true, little is read, so that no server is busy with it for long. */
  readonly isThrottled?: () => boolean;
}

interface Waiting {
  resolve(message: Message | null): void;
}

const throttledBytes = (roundTripMillis: number): number =>
  Math.min(READ_BYTES, THROTTLED_READ_BYTES * Math.max(1, Math.floor(roundTripMillis / THROTTLED_MILLIS)));

class ReadLink {
  readonly #links: Links;
  readonly #address: string;
  readonly #isThrottled: () => boolean;
  /** The shortest time in which a request was answered; null before the first answer. */
  #roundTripMillis: number | null = null;
  #peer: PeerKey | null = null;
  #waiting: Waiting | null = null;

  private constructor(transport: Transport, { clusterId, address, isThrottled = () => false }: LogReaderOptions) {
    this.#isThrottled = isThrottled;
    this.#address = address;
    this.#links = new Links({
      transport,
      clusterId,
      // Servers announce an address where others can reach them. This client accepts no connections: it uses a dummy.
      identity: { role: 'worker', id: LOG_READER, key: randomHex(16), address: '127.0.0.1:0' },
      log: silentLogger,
      clock: systemClock,
      copyFrames: true, // the transport reuses the memory of a frame, but batches are read later
      handlers: {
        linkUp: (from) => this.#up(from),
        linkDown: () => this.#settle(null),
        message: (_from, message) => {
          if (message.kind === 'readReply') this.#settle(message);
        },
        client: () => undefined,
      },
    });
  }

  static async open(options: LogReaderOptions): Promise<ReadLink> {
    const reader = new ReadLink(await selectTransport('ws', options.security), options);
    const up = reader.#next('no link', LINK_MILLIS);
    reader.#links.want(new Set([options.address]));
    try {
      await up;
    } catch (error) {
      await reader.close(); // stops the endless attempts to connect to the scribe
      throw error;
    }
    return reader;
  }

  async read(request: number, prev: EntryId): Promise<ReadReply> {
    const answer = this.#next('no answer', ANSWER_MILLIS);
    const maxBytes = this.#isThrottled() ? throttledBytes(this.#roundTripMillis ?? 0) : READ_BYTES;
    const sentAt = systemClock.now();
    const sent = this.#links.send(this.#peer!, { kind: 'read', request, prev, asOf: null, maxBytes });
    if (!sent) this.#settle(null);
    const message = await answer;
    if (message?.kind !== 'readReply') throw this.#unreachable('the link ended');
    this.#roundTripMillis = Math.min(this.#roundTripMillis ?? Number.POSITIVE_INFINITY, systemClock.now() - sentAt);
    return message;
  }

  close(): Promise<void> {
    this.#settle(null);
    return this.#links.close();
  }

  #up(from: PeerKey): void {
    this.#peer = from;
    this.#settle(null);
  }

  #settle(message: Message | null): void {
    this.#waiting?.resolve(message);
    this.#waiting = null;
  }

  #next(otherwise: string, millis: number): Promise<Message | null> {
    return new Promise((resolve, reject) => {
      const cancel = setStallAwareTimeout(systemClock, millis, () =>
        reject(this.#unreachable(`${otherwise} in ${millis} ms`)),
      );
      this.#waiting = {
        resolve: (message) => {
          cancel();
          resolve(message);
        },
      };
    });
  }

  #unreachable(why: string): ScriptoriumError {
    return new ScriptoriumError('UNREACHABLE', `scribe at ${this.#address}: ${why}`);
  }
}

/**
 * Yields the batches of the scribe's durable log, in order. Throws RANGE_GONE if the next entries were dropped, CORRUPT if the
 * scribe's disk cannot read them, and BEYOND_TAIL if the log does not hold the entry `after`.
 */
export async function* readScribeLog(options: LogReaderOptions): AsyncGenerator<Batch, void, undefined> {
  const link = await ReadLink.open(options);
  try {
    let prev = options.after ?? ORIGIN;
    let next = link.read(1, prev);
    for (let request = 2; ; request += 1) {
      const reply = await next;
      if (reply.outcome !== 'entries' && reply.outcome !== 'unable')
        throw refusal(reply.outcome, options.address, prev.index);
      const last = reply.batches.at(-1);
      if (last !== undefined) prev = { index: lastIndex(last), term: last.term };
      else if (reply.outcome === 'entries') return;
      else await pause(PAUSE_MILLIS);
      next = link.read(request, prev); // on its way while the caller uses these batches
      next.catch(() => {}); // reported when it is awaited
      yield* reply.batches;
    }
  } finally {
    await link.close();
  }
}

/** How long to wait for new entries at the end of a log: from the first to the second, twice as long each time. */
const WAIT_MILLIS = { min: 5, max: 100 };

/**
 * Yields the batches that a scribe knows to be committed, in order, and waits for new ones until `signal` is aborted. Throws
 * like `readScribeLog`.
 */
export async function* followScribeLog(options: LogReaderOptions, signal?: AbortSignal): AsyncGenerator<Batch, void> {
  const link = await ReadLink.open(options);
  const close = (): void => void link.close();
  signal?.addEventListener('abort', close);
  try {
    let prev = options.after ?? ORIGIN;
    let waitMillis = WAIT_MILLIS.min;
    for (let request = 1; signal?.aborted !== true; request += 1) {
      const reply = await link.read(request, prev);
      if (reply.outcome !== 'entries' && reply.outcome !== 'unable')
        throw refusal(reply.outcome, options.address, prev.index);
      const committed = reply.batches.filter((batch) => lastIndex(batch) <= reply.commit.index);
      for (const batch of committed) {
        yield batch;
        prev = { index: lastIndex(batch), term: batch.term };
      }
      waitMillis = committed.length > 0 ? WAIT_MILLIS.min : Math.min(2 * waitMillis, WAIT_MILLIS.max);
      if (committed.length === 0) await pause(waitMillis);
    }
  } finally {
    signal?.removeEventListener('abort', close);
    await link.close();
  }
}

function refusal(outcome: 'gone' | 'unknown' | 'conflict', address: string, index: number): ScriptoriumError {
  const scribe = `the scribe at ${address}`;
  if (outcome === 'gone')
    return new ScriptoriumError('RANGE_GONE', `${scribe} has dropped what follows entry ${index}`);
  if (outcome === 'unknown')
    return new ScriptoriumError('CORRUPT', `${scribe} cannot read what follows entry ${index}`);
  return new ScriptoriumError('BEYOND_TAIL', `${scribe} does not hold entry ${index}`);
}

/**
 * Yields the committed log of a running cluster after the entry `after`, read from the scribe that knows most of it.
 * Throws UNREACHABLE if no scribe answers, and like `readScribeLog`.
 */
export async function* readClusterLog(
  access: Omit<LogReaderOptions, 'address' | 'after'>,
  addresses: readonly string[],
  after: EntryId = ORIGIN,
): AsyncGenerator<Batch, void> {
  const { address, status } = await furthestScribe(access, addresses);
  const { commitIndex } = status;
  if (commitIndex <= after.index) return;
  for await (const batch of readScribeLog({ ...access, address, after })) {
    yield batch;
    if (lastIndex(batch) >= commitIndex) return;
  }
}
