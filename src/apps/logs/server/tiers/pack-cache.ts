/** A read cache: the parts of packs that were read last. Packs never change, so nothing here is ever out of date. */
import { PACK_BLOCK_BYTES, type PackStore } from '../../../../service.ts';
import type { Extent } from '../../format/tiers.ts';

const MAX_CACHED_BYTES = 16 * 1024 * 1024;
/** Nothing is read ahead while so much is on its way: it would be evicted before it is wanted. */
const MAX_LOADING_BYTES = MAX_CACHED_BYTES / 2;

interface Part {
  readonly length: number;
  readonly bytes: Promise<Uint8Array>;
}

export class PackCache {
  readonly #packs: PackStore;
  /** By pack and offset, the most recently used last. */
  readonly #parts = new Map<string, Part>();
  #cachedBytes = 0;
  #loadingBytes = 0;

  constructor(packs: PackStore) {
    this.#packs = packs;
  }

  async read(extent: Extent): Promise<Uint8Array> {
    return await this.#partOf(extent).bytes;
  }

  readAhead(extent: Extent): void {
    if (this.#loadingBytes < MAX_LOADING_BYTES) this.#partOf(extent);
  }

  #partOf({ pack, offset, bytes }: Extent): Part {
    const key = `${pack} ${offset}`;
    const found = this.#evict(key);
    const part = found?.length === bytes ? found : this.#load(key, pack, offset, bytes);
    this.#parts.set(key, part);
    this.#cachedBytes += weightOf(part);
    for (const oldest of this.#parts.keys()) {
      if (this.#cachedBytes <= MAX_CACHED_BYTES) break;
      this.#evict(oldest);
    }
    return part;
  }

  #load(key: string, pack: number, start: number, length: number): Part {
    const part = { length, bytes: this.#packs.read(pack, start, length) };
    this.#loadingBytes += length;
    void part.bytes
      .catch(() => this.#parts.get(key) === part && this.#evict(key))
      .then(() => (this.#loadingBytes -= length));
    return part;
  }

  #evict(key: string): Part | undefined {
    const part = this.#parts.get(key);
    if (part !== undefined) this.#cachedBytes -= weightOf(part);
    this.#parts.delete(key);
    return part;
  }
}

/** The bytes are a view of the whole blocks that a scribe has sent. */
const weightOf = ({ length }: Part): number => length + 2 * PACK_BLOCK_BYTES;
