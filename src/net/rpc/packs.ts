/** Stores packs (see wire/packs/pack.ts) on a quorum of scribes and reads them from any, over links that stay open. */
import { ScriptoriumError } from '../../base/errors.ts';
import {
  blocksIn,
  MAX_PACK_BYTES,
  MAX_PIECE_BLOCKS,
  PACK_BLOCK_BYTES,
  type PackCatalog,
  piecesOf,
  sizeOf,
} from '../../wire/packs/pack.ts';
import type { Access } from '../security.ts';
import { ask, failure, gather, ObjectLink } from './object-links.ts';
import { readPiece } from './pack-reader.ts';
import { Source } from './sources.ts';

export { MAX_PACK_BYTES, PACK_BLOCK_BYTES };

export interface PackStore {
  /**
   * Resolves when the pack, of 1 to MAX_PACK_BYTES bytes, is fsynced on a quorum. `bytes` must never change afterwards: a slow
   * scribe may still be sent them. Rejects with the errors of the scribes, such as NO_SPACE or UNREACHABLE. Some may keep the
   * pack then, so its id must not be used for other bytes.
   */
  write(id: number, bytes: readonly Uint8Array[]): Promise<void>;
  /**
   * Checked bytes from any scribe. Rejects with RANGE_GONE if every scribe says that it has no such pack, with CORRUPT, and with
   * UNREACHABLE or CONNECTION_LOST if one could not tell. Reads that are aligned to PACK_BLOCK_BYTES waste nothing.
   */
  read(id: number, offset: number, length: number): Promise<Uint8Array>;
  /**
   * Tells the scribes the committed truth as of log index `index`: they delete packs with id <= `through` that are not in `live`,
   * and fetch those of `live` that they lack. Resolves when a quorum has heard it; the others learn it from these.
   */
  retain(catalog: PackCatalog): Promise<void>;
  close(): void;
}

/** The addresses of the voters, and how many of them must have a pack. See `storageOf`. */
export type PackMembers = () => { readonly scribes: readonly string[]; readonly quorum: number };

/** Links are opened when they are first needed, and follow the members. */
export const openPackStore = (access: Access, members: PackMembers): PackStore => new ScribePacks(access, members);

/** Reads under way are kept below what one scribe takes on one link. A small one counts as MIN_READ_BLOCKS. */
const MAX_READING_BLOCKS = 3 * MAX_PIECE_BLOCKS;
const MIN_READ_BLOCKS = MAX_READING_BLOCKS / 16;

class Scribe {
  readonly address: string;
  /** Reads have a link of their own, so that they do not wait behind a pack that is being sent. */
  readonly reads: Source<ObjectLink>;
  readonly writes: ObjectLink;
  /** The upload that goes on although a quorum has its pack. There is one at most, because it holds the pack in memory. */
  late: AbortController | null = null;

  constructor(access: Access, address: string) {
    this.address = address;
    this.reads = new Source(new ObjectLink(access, address));
    this.writes = new ObjectLink(access, address);
  }

  async upload(pack: number, pieces: Iterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    let before: Promise<unknown> | undefined;
    for (const piece of pieces) {
      const sent = ask(this.writes, { kind: 'writePack', pack, piece }, 'packsNoted');
      sent.catch(() => {}); // reported when it is its turn
      await before;
      signal.throwIfAborted();
      before = sent;
    }
    await before;
  }

  close(): void {
    this.reads.holder.close();
    this.writes.close();
  }
}

class ScribePacks implements PackStore {
  readonly #access: Access;
  readonly #members: PackMembers;
  readonly #scribes = new Map<string, Scribe>();
  readonly #waiting: (() => void)[] = [];
  #readingBlocks = 0;
  #isClosed = false;

  constructor(access: Access, members: PackMembers) {
    this.#access = access;
    this.#members = members;
  }

  async write(id: number, bytes: readonly Uint8Array[]): Promise<void> {
    const size = sizeOf(bytes);
    if (size === 0 || size > MAX_PACK_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a pack of ${size} bytes; it must have 1 to ${MAX_PACK_BYTES}`);
    const pieces = shared(piecesOf({ clusterId: this.#access.clusterId, id }, bytes));
    const { scribes, quorum } = this.#current();
    const going = new Map(scribes.map((scribe) => [scribe, new AbortController()]));
    const { answers, failed } = await gather(scribes, quorum, async (scribe) => {
      await scribe.upload(id, pieces, going.get(scribe)!.signal).finally(() => going.delete(scribe));
      return scribe;
    });
    for (const [scribe, upload] of going) {
      scribe.late?.abort();
      scribe.late = upload;
    }
    // The members may have changed meanwhile, and a copy on a scribe that has left is none.
    const now = this.#current();
    if (answers.filter((scribe) => now.scribes.includes(scribe)).length < now.quorum)
      throw failure(`it takes ${now.quorum} of ${now.scribes.length} scribes to store a pack`, failed, 'not-executed');
  }

  async read(id: number, offset: number, length: number): Promise<Uint8Array> {
    if (offset + length > MAX_PACK_BYTES) throw beyondEnd(id, offset + length);
    if (length === 0) return new Uint8Array(0);
    const reads: Promise<Uint8Array>[] = [];
    const end = blocksIn(offset + length);
    for (let block = Math.floor(offset / PACK_BLOCK_BYTES); block < end; block += MAX_PIECE_BLOCKS)
      reads.push(this.#readBlocks(id, block, Math.min(MAX_PIECE_BLOCKS, end - block)));
    const parts = await Promise.all(reads);
    const start = offset % PACK_BLOCK_BYTES;
    const bytes = (parts.length === 1 ? parts[0]! : Buffer.concat(parts)).subarray(start, start + length);
    if (bytes.length < length) throw beyondEnd(id, offset + length);
    return bytes;
  }

  async retain(catalog: PackCatalog): Promise<void> {
    const { scribes, quorum } = this.#current();
    const call = { kind: 'retainPacks', catalog } as const;
    const { answers, failed } = await gather(scribes, quorum, ({ writes }) => ask(writes, call, 'packsNoted'));
    if (answers.length < quorum) throw failure('too few scribes have heard which packs to keep', failed, 'unknown');
  }

  close(): void {
    this.#isClosed = true;
    for (const scribe of this.#scribes.values()) scribe.close();
  }

  async #readBlocks(id: number, block: number, blocks: number): Promise<Uint8Array> {
    const weight = Math.max(MIN_READ_BLOCKS, blocks);
    if (this.#readingBlocks >= MAX_READING_BLOCKS)
      await new Promise<void>((resolve) =>
        this.#waiting.push(() => {
          this.#readingBlocks += weight;
          resolve();
        }),
      );
    else this.#readingBlocks += weight;
    try {
      const sources = this.#current().scribes.map(({ reads }) => reads);
      return (await readPiece(sources, { clusterId: this.#access.clusterId, id }, block, blocks)).data;
    } finally {
      this.#readingBlocks -= weight;
      while (this.#readingBlocks < MAX_READING_BLOCKS && this.#waiting.length > 0) this.#waiting.shift()!();
    }
  }

  #current(): { readonly scribes: readonly Scribe[]; readonly quorum: number } {
    if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the links to the scribes were closed');
    const { scribes, quorum } = this.#members();
    for (const [address, scribe] of this.#scribes) {
      if (scribes.includes(address)) continue;
      scribe.close();
      this.#scribes.delete(address);
    }
    for (const address of scribes)
      if (!this.#scribes.has(address)) this.#scribes.set(address, new Scribe(this.#access, address));
    return { scribes: [...this.#scribes.values()], quorum };
  }
}

/** Each piece is copied and summed once for all scribes, when the fastest of them needs it. */
function shared(source: Iterator<Uint8Array, void>): Iterable<Uint8Array> {
  const made: Uint8Array[] = [];
  return {
    *[Symbol.iterator]() {
      for (let position = 0; ; position++) {
        if (position === made.length) {
          const next = source.next();
          if (next.done === true) return;
          made.push(next.value);
        }
        yield made[position]!;
      }
    },
  };
}

const beyondEnd = (id: number, end: number): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', `pack ${id} ends before byte ${end}`);
