/** Sends a blob (wire/blob.ts) to a quorum of scribes, and reads one from any that have it. */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import {
  BLOB_BLOCK_BYTES,
  type BlobId,
  type BlockRange,
  blocksIn,
  checked,
  describeBlob,
  type Piece,
  pieceIn,
  STEP_BYTES,
  SUM_BYTES,
} from '../../wire/blob.ts';
import type { BlobCall, NewBlob } from '../../wire/blob-protocol.ts';
import type { Descriptor } from '../../wire/objects.ts';
import { ask, askAny, askQuorum, type Callee, failure, isFast } from './peers.ts';

export type BlobHolder = Callee<BlobCall>;
export type BlobSource = Callee<Extract<BlobCall, { kind: 'readBlob' }>>;

/** Number of pieces that a scribe writes at once. More would delay the log's own writes on the same disk. */
const PIECES_TO_WRITE = 2;
/** A scribe that is more pieces behind the quorum, in all uploads together, is left behind, because they wait in memory. */
const MAX_PIECES_BEHIND = 32;
const behindOf = new WeakMap<BlobHolder, { pieces: number }>();
let uploads = 0;

/** The upload to one scribe. */
class Upload {
  readonly address: string;
  readonly link: BlobHolder;
  /** Why it has failed; null if it has not. */
  error: unknown = null;
  /** Number of calls that the scribe has not answered yet, sent or not. */
  behind = 0;
  readonly #changed: () => void;
  /** The newest calls. Each is sent when the one PIECES_TO_WRITE before it has ended. */
  readonly #last: Promise<void>[] = [];

  constructor(link: BlobHolder, changed: () => void) {
    this.address = link.address;
    this.link = link;
    this.#changed = changed;
    if (!behindOf.has(link)) behindOf.set(link, { pieces: 0 });
  }

  /** Resolves when this call and all before it have ended, in success or not. */
  send(call: BlobCall): Promise<void> {
    const all = behindOf.get(this.link)!;
    if (all.pieces >= MAX_PIECES_BEHIND) this.error ??= new ScriptoriumError('UNREACHABLE', 'it is too slow');
    if (this.error !== null) return Promise.resolve();
    this.behind++;
    all.pieces++;
    const turn = this.#last.length < PIECES_TO_WRITE ? undefined : this.#last.shift();
    const before = this.#last.at(-1);
    const ended = Promise.resolve(turn).then(async () => {
      const error =
        this.error ??
        (await ask(this.link, call, 'noted').then(
          () => null,
          (cause: unknown) => cause,
        ));
      await before;
      this.error ??= error;
      this.behind--;
      all.pieces--;
      this.#changed();
    });
    this.#last.push(ended);
    return ended;
  }
}

/**
 * Sends encoded pieces at the pace of the fastest quorum; the others fetch the blob later from their peers. `describe` is called
 * after the last piece of an object. Resolves with the scribes that have it durably. Rejects with their errors if they are too few.
 */
export async function writeBlob(
  links: readonly BlobHolder[],
  quorum: number,
  blob: NewBlob,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  describe: () => Descriptor | null = () => null,
): Promise<readonly BlobHolder[]> {
  let wake = (): void => {};
  const upload = ++uploads;
  const all = links.map((link) => new Upload(link, () => wake()));
  const going = (): Upload[] => all.filter(({ error }) => error === null);
  // Nothing relies on a blob before a quorum has it. So it counts as not stored, even if some scribes keep it.
  const tooFew = (): Error =>
    failure(
      `it takes ${quorum} of ${all.length} scribes to store this`,
      all.filter(({ error }) => error !== null),
      'not-executed',
    );
  for (const one of all) void one.send({ kind: 'beginBlob', upload, blob });
  let block = 0;
  for await (const piece of pieces) {
    for (const one of all) void one.send({ kind: 'writeBlob', upload, block, piece });
    block += blocksIn(pieceIn(piece).data.length);
    while (going().filter(({ behind }) => behind < PIECES_TO_WRITE).length < quorum) {
      if (going().length < quorum) throw tooFew();
      await new Promise<void>((resolve) => (wake = resolve));
    }
  }
  const descriptor = describe();
  const { answers } = await askQuorum(going(), quorum, async (one) => {
    await one.send({ kind: 'completeBlob', upload, descriptor });
    return one.error === null ? one.link : Promise.reject(one.error);
  });
  if (answers.length < quorum) throw tooFew();
  return answers;
}

/** The blobs on a disk of this machine, as one more source. */
export const ownDisk = (
  address: string,
  files: { read(ranges: readonly BlockRange[]): Promise<Uint8Array> },
): BlobSource => ({
  address,
  call: async (range) => ({ kind: 'blobPiece', piece: await files.read([range]) }),
});

export const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

/**
 * Resolves with up to MAX_PIECE_BLOCKS checked blocks. If no copy has them all, they are put together from the good blocks of
 * each. Rejects with RANGE_GONE if no scribe has the blob, CORRUPT if none has a block, or a scribe's error. With `onLost`, a
 * block that none has becomes zeros with a checksum that does not match.
 */
export async function readPiece(
  sources: readonly BlobSource[],
  range: BlockRange,
  onLost?: () => void,
): Promise<Piece> {
  const { id, block, blocks } = range;
  let isDamaged = false;
  try {
    return await askAny(sources, describeBlob(id), 1, async (source) => {
      try {
        return checked(
          pieceIn((await ask(source, { kind: 'readBlob', ...range }, 'blobPiece')).piece, blocks),
          'its reply',
        );
      } catch (error) {
        isDamaged ||= isCorrupt(error);
        throw error;
      }
    });
  } catch (error) {
    if (!isDamaged || (blocks === 1 && !(onLost !== undefined && isCorrupt(error)))) throw error;
  }
  if (blocks === 1) {
    onLost?.();
    return { data: Buffer.alloc(BLOB_BLOCK_BYTES), sums: Buffer.alloc(SUM_BYTES) };
  }
  const half = Math.ceil(blocks / 2);
  const front = await readPiece(sources, { id, block, blocks: half }, onLost);
  const back = await readPiece(sources, { id, block: block + half, blocks: blocks - half }, onLost);
  return { data: Buffer.concat([front.data, back.data]), sums: Buffer.concat([front.sums, back.sums]) };
}

/** So much is read ahead. More would make slow links ask a second scribe for more of it. */
const AHEAD_BYTES = 2 * 1024 * 1024;
/** While the scribes are fast, so many times as much is asked for at once: each process then wakes once for several pieces. */
const BURST = 3;

/** Yields the first `size` bytes of a blob in pieces of `stepBytes`, from several scribes at once. Throws as `readPiece` does. */
export async function* readBlob(
  sources: readonly BlobSource[],
  id: BlobId,
  size: number,
  { stepBytes = STEP_BYTES, onLost }: { readonly stepBytes?: number; readonly onLost?: (() => void) | undefined } = {},
): AsyncGenerator<Piece, void> {
  const asked: Promise<Piece>[] = [];
  for (let next = 0; next < size || asked.length > 0; ) {
    const isLow = asked.length * stepBytes < AHEAD_BYTES;
    const aheadBytes = isLow ? AHEAD_BYTES * (next > 0 && sources.every(isFast) ? BURST : 1) : 0;
    for (; next < size && asked.length * stepBytes < aheadBytes; next += stepBytes) {
      const piece = readPiece(
        sources,
        { id, block: blocksIn(next), blocks: blocksIn(Math.min(stepBytes, size - next)) },
        onLost,
      );
      piece.catch(() => {}); // reported when it is its turn
      asked.push(piece);
    }
    yield await asked.shift()!;
  }
}
