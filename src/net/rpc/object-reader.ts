/**
 * Reads one object from several scribes at once. Each block is asked of the scribe that is expected to answer first. If
 * that one fails, sends wrong bytes or takes long, the next is asked.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { CHECKSUM_BYTES, type Descriptor, idOf, type ObjectId, pageOf, partsOf, sha256 } from '../../wire/objects.ts';
import { ask, gather, type ObjectHolder } from './object-links.ts';
import { FAST_MILLIS, fromAny, Source } from './sources.ts';

/** Number of blocks that are read ahead. More would make slow links ask a second scribe for more of them. */
const BLOCKS_AHEAD = 8;
/** While the scribes are fast, so many more are asked for at once: each process then wakes once for several blocks. */
const BURST_BLOCKS = 24;

export class ObjectReader {
  readonly descriptor: Descriptor;
  readonly #id: ObjectId;
  readonly #sources: readonly Source<ObjectHolder>[];
  readonly #table: Uint8Array;

  private constructor(
    id: ObjectId,
    sources: readonly Source<ObjectHolder>[],
    descriptor: Descriptor,
    table: Uint8Array,
  ) {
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
    await gather(holders, 1, async (holder) => await holder.locate?.()); // or the first blocks would come from afar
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
