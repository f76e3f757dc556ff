/** Reads packs from whichever scribe answers first, and checks them. */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import {
  blocksIn,
  checkPiece,
  lostBlock,
  MAX_PIECE_BLOCKS,
  PACK_BLOCK_BYTES,
  type PackName,
  type Piece,
} from '../../wire/packs/pack.ts';
import type { PackCall } from '../../wire/packs/protocol.ts';
import { ask, type ObjectHolder } from './object-links.ts';
import { fromAny, type Source } from './sources.ts';

export type PackHolder = ObjectHolder<Extract<PackCall, { kind: 'readPack' }>>;
type PackSources = readonly Source<PackHolder>[];

/** Packs on a disk of this machine, as one more holder. */
export const ownDisk = (
  address: string,
  files: { read(id: number, block: number, blocks: number): Promise<Uint8Array> },
): PackHolder => ({
  address,
  call: async ({ pack, block, blocks }) => ({ kind: 'packPiece', piece: await files.read(pack, block, blocks) }),
});

const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

/**
 * Resolves with up to MAX_PIECE_BLOCKS blocks; with fewer at the end of the pack. If every copy is damaged, they are put
 * together from the good blocks of each. Rejects like `ObjectReader.open`.
 */
export async function readPiece(sources: PackSources, name: PackName, block: number, blocks: number): Promise<Piece> {
  let isDamaged = false;
  try {
    return await fromAny(sources, `pack ${name.id}`, 1, (holder) =>
      readFrom(holder, name, block, blocks).catch((error: unknown) => {
        isDamaged ||= isCorrupt(error);
        throw error;
      }),
    );
  } catch (error) {
    if (!isDamaged || blocks === 1) throw error;
  }
  const half = Math.ceil(blocks / 2);
  const front = await readPiece(sources, name, block, half);
  if (front.offset + front.data.length === front.size) return front;
  const back = await readPiece(sources, name, block + half, blocks - half);
  return { ...front, sums: Buffer.concat([front.sums, back.sums]), data: Buffer.concat([front.data, back.data]) };
}

async function readFrom(holder: PackHolder, name: PackName, block: number, blocks: number): Promise<Piece> {
  const answer = await ask(holder, { kind: 'readPack', pack: name.id, block, blocks }, 'packPiece');
  const piece = checkPiece(name, answer.piece);
  const expected = Math.min(blocks, blocksIn(piece.size) - block);
  if (piece.offset !== block * PACK_BLOCK_BYTES || blocksIn(piece.data.length) !== expected)
    throw new ScriptoriumError('CORRUPT', 'it has sent other blocks than were asked for');
  return piece;
}

/** Yields a whole pack in order. The next piece is read while one is used. Throws like `readPiece`. */
export async function* readPack(sources: PackSources, name: PackName): AsyncGenerator<Piece, void> {
  const blocks = MAX_PIECE_BLOCKS / 2;
  let next: Promise<Piece> | null = readPiece(sources, name, 0, blocks);
  while (next !== null) {
    const piece: Piece = await next;
    const end = piece.offset + piece.data.length;
    next = end < piece.size ? readPiece(sources, name, blocksIn(end), blocks) : null;
    next?.catch(() => {}); // reported when it is its turn
    yield piece;
  }
}

/** Like `readPack`, but yields `lostBlock` for each block that is damaged in every copy, and then calls `lost`. */
export async function* salvagePack(
  sources: PackSources,
  name: PackName,
  size: number,
  lost: () => void = () => {},
): AsyncGenerator<Piece, void> {
  let block = 0;
  try {
    for await (const piece of readPack(sources, name)) {
      yield piece;
      block += blocksIn(piece.data.length);
    }
    return;
  } catch (error) {
    if (!isCorrupt(error)) throw error;
  }
  for (; block < blocksIn(size); block++)
    yield await readPiece(sources, name, block, 1).catch((error: unknown) => {
      if (!isCorrupt(error)) throw error;
      lost();
      return lostBlock(name, size, block);
    });
}
