/**
 * Reads one object from several scribes at once. Each block is asked of the scribe that is expected to answer first. If
 * that one fails, sends wrong bytes or takes long, the next is asked.
 */
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import { CHECKSUM_BYTES, type Descriptor, idOf, type ObjectId, pageOf, partsOf, sha256 } from '../wire/objects.ts';
import { MAX_BLOCK_REQUESTS } from '../wire/snapshot.ts';
import { ask, type Failed, failure, type ObjectHolder } from './object-links.ts';

/** Number of blocks that are read ahead. More would make slow links ask a second scribe for more of them. */
const BLOCKS_AHEAD = 8;
/** While the scribes are fast, so many more are asked for at once: each process then wakes once for several blocks. */
const BURST_BLOCKS = 24;
/** A second scribe is asked after this time, or after WAIT_FACTOR times as long as the fastest one takes. */
const MIN_WAIT_MILLIS = 250;
const WAIT_FACTOR = 3;
/** Scribes that answer within this time count as equally fast, so they share the work. */
const FAST_MILLIS = 50;
/** A scribe that has failed counts as this slow, so it is asked last. */
const FAILED_MILLIS = 60_000;

/** A scribe, and how fast it has been. */
class Source {
  readonly holder: ObjectHolder;
  /** How long its last answer took. */
  millis = 0;
  /** When the unanswered requests were sent, oldest first. */
  readonly #asked: number[] = [];

  constructor(holder: ObjectHolder) {
    this.holder = holder;
  }

  get isBusy(): boolean {
    return this.#asked.length >= MAX_BLOCK_REQUESTS / 2;
  }

  get expectedMillis(): number {
    const now = systemClock.now();
    return Math.max(FAST_MILLIS, this.millis, now - (this.#asked[0] ?? now)) * (this.#asked.length + 1);
  }

  async time<T>(act: (holder: ObjectHolder) => Promise<T>): Promise<T> {
    const since = systemClock.now();
    this.#asked.push(since);
    try {
      const result = await act(this.holder);
      this.millis = systemClock.now() - since;
      return result;
    } catch (error) {
      // One damaged block says nothing about the next.
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT') this.millis = FAILED_MILLIS;
      throw error;
    } finally {
      this.#asked.splice(this.#asked.indexOf(since), 1);
    }
  }
}

export class ObjectReader {
  readonly descriptor: Descriptor;
  readonly #id: ObjectId;
  readonly #sources: readonly Source[];
  readonly #table: Uint8Array;

  private constructor(id: ObjectId, sources: readonly Source[], descriptor: Descriptor, table: Uint8Array) {
    this.#id = id;
    this.#sources = sources;
    this.descriptor = descriptor;
    this.#table = table;
  }

  /**
   * Rejects with RANGE_GONE if every scribe says that it has no such object, with CORRUPT if those that have it have no good
   * copy of a part, and else with the error of a scribe that could not tell.
   */
  static async open(holders: readonly ObjectHolder[], id: ObjectId): Promise<ObjectReader> {
    const sources = holders.map((holder) => new Source(holder));
    const descriptor = await fromAny(sources, `object ${id}`, sources.length, async (holder) => {
      const { descriptor } = await ask(holder, { kind: 'describeObject', id }, 'objectDescription');
      if (idOf(descriptor) !== id) throw wrong();
      return descriptor;
    });
    const table = await fromAny(sources, `the checksums of object ${id}`, 1, async (holder) => {
      const pages: Uint8Array[] = [];
      for (let block = descriptor.blocks; block < partsOf(descriptor); block++)
        pages.push((await ask(holder, { kind: 'readBlock', id, block }, 'objectBlock')).bytes);
      const table = Buffer.concat(pages);
      if (sha256(table).toString('hex') !== descriptor.digest) throw wrong();
      return table;
    });
    return new ObjectReader(id, sources, descriptor, table);
  }

  /** Resolves with a checked block, or a page of the table. Rejects like `open`. */
  async part(block: number): Promise<Uint8Array> {
    const { blocks } = this.descriptor;
    if (block >= blocks) return pageOf(this.#table, block - blocks);
    const checksum = this.#table.subarray(block * CHECKSUM_BYTES, (block + 1) * CHECKSUM_BYTES);
    return await fromAny(this.#sources, `block ${block} of object ${this.#id}`, 1, async (holder) => {
      const { bytes } = await ask(holder, { kind: 'readBlock', id: this.#id, block }, 'objectBlock');
      if (!sha256(bytes).equals(checksum)) throw wrong();
      return bytes;
    });
  }

  /** Yields the checked blocks in order. Throws like `open`. */
  async *blocks(): AsyncGenerator<Uint8Array, void> {
    const asked: Promise<Uint8Array>[] = [];
    for (let next = 0; next < this.descriptor.blocks || asked.length > 0; ) {
      const ahead = asked.length < BLOCKS_AHEAD ? BLOCKS_AHEAD + (next > 0 && this.#isFast ? BURST_BLOCKS : 0) : 0;
      while (next < this.descriptor.blocks && asked.length < ahead) {
        const block = this.part(next++);
        block.catch(() => {}); // reported when it is its turn
        asked.push(block);
      }
      yield await asked.shift()!;
    }
  }

  get #isFast(): boolean {
    return this.#sources.every(({ millis }) => millis < FAST_MILLIS);
  }
}

const wrong = (): ScriptoriumError => new ScriptoriumError('CORRUPT', 'its copy does not match the checksum');

/** Resolves with the first success of `act`. Begins with `atOnce` sources, and tries each source once. */
function fromAny<T>(
  sources: readonly Source[],
  what: string,
  atOnce: number,
  act: (holder: ObjectHolder) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const untried = new Set(sources);
    const failed: Failed[] = [];
    let cancel = (): void => {};
    const askNext = (): void => {
      cancel();
      if (failed.length === sources.length) reject(failure(`no scribe delivers ${what}`, failed, 'not-executed'));
      const isUnderWay = untried.size + failed.length < sources.length;
      const [source] = [...untried]
        .filter(({ isBusy }) => !isBusy || !isUnderWay)
        .sort((one, other) => one.expectedMillis - other.expectedMillis);
      if (source !== undefined) start(source);
      if (untried.size === 0) return;
      const fastest = Math.min(...sources.map(({ millis }) => millis));
      cancel = systemClock.setTimer(Math.max(MIN_WAIT_MILLIS, WAIT_FACTOR * fastest), askNext);
    };
    const start = (source: Source): void => {
      untried.delete(source);
      source.time(act).then(
        (result) => {
          untried.clear();
          cancel();
          resolve(result);
        },
        (error: unknown) => {
          failed.push({ address: source.holder.address, error });
          askNext();
        },
      );
    };
    for (let count = 0; count < Math.max(1, atOnce); count++) askNext();
  });
}
