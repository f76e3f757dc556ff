/**
 * Waits for records on behalf of live readers. All who are at one position of one stream share one waiting read and its chunk.
 * A reader asks for the next chunk when it has got rid of the last. So a slow one falls behind and reads by itself, holds one
 * chunk, and shares again when it has caught up.
 */
import type { Page } from '../logs/format/queries.ts';
import { type Description, EXPIRY } from '../logs/format/streams.ts';
import { Chunk } from './chunk.ts';
import { formatOffset } from './offsets.ts';
import { absent, Refusal } from './refusal.ts';
import type { StreamStore } from './store.ts';

export const LIVE_CHUNK_BYTES = 64 * 1024;
const WAIT_MILLIS = { min: 100, max: 15_000 };
/** The first guess at how many records fill a chunk. */
const FIRST_LIMIT = 256;

interface Subscriber {
  /** The chunk is empty if nothing has happened for a while. */
  resolve(chunk: Chunk): void;
  reject(error: unknown): void;
}

export class Feeds {
  readonly #store: StreamStore;
  /** By the id of the stream and the index that they wait for. */
  readonly #waiting = new Map<string, Set<Subscriber>>();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  /** Tells `subscriber` once what follows `last`, unless the returned function is called before. */
  next(log: string, stream: Description, last: Chunk, subscriber: Subscriber): () => void {
    const key = `${stream.id} ${last.end}`;
    const found = this.#waiting.get(key);
    const subscribers = (found ?? new Set<Subscriber>()).add(subscriber);
    if (found === undefined) {
      this.#waiting.set(key, subscribers);
      const tell = (action: (subscriber: Subscriber) => void): void => {
        this.#waiting.delete(key);
        for (const each of subscribers) action(each);
      };
      this.#read(log, stream, last, subscribers).then(
        (chunk) => tell((each) => each.resolve(chunk)),
        (error: unknown) => tell((each) => each.reject(error)),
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
    if (page.id !== stream.id) throw absent('missing');
    checkRetained(stream, page, last.end);
    return new Chunk(stream, page, LIVE_CHUNK_BYTES);
  }
}

/** Throws if the record `index` was trimmed. */
export function checkRetained({ id }: Description, { firstIndex }: Page, index: number): void {
  if (index >= firstIndex) return;
  throw new Refusal(410, 'the records at this offset were trimmed; offset -1 begins with the oldest that is left', {
    'stream-earliest-offset': formatOffset(firstIndex, id),
  });
}

/** A read is limited in records and a chunk in bytes, so the last chunk tells how many to ask for. */
const limitAfter = ({ isEmpty, start, end, body }: Chunk): number =>
  isEmpty ? FIRST_LIMIT : Math.min(LIVE_CHUNK_BYTES, Math.ceil((LIVE_CHUNK_BYTES * (end - start)) / (body.length + 1)));

/** Each wait renews a TTL, so a stream does not expire under its live readers. */
const waitMillisOf = ({ expiry, expiryValue }: Description): number =>
  expiry === EXPIRY.ttl ? Math.min(WAIT_MILLIS.max, Math.max(WAIT_MILLIS.min, expiryValue * 500)) : WAIT_MILLIS.max;
