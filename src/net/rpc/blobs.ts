/**
 * Writes a blob to a quorum of scribes, and reads a blob from any scribes that have it. A blob travels in pieces: runs
 * of 4 KiB blocks, each with a checksum (wire/blob.ts). objects.ts and data-blobs.ts build on this file.
 */
import { Semaphore } from '../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import {
  BLOB_BLOCK_BYTES,
  type BlobId,
  type BlockRange,
  blocksBetween,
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

/** The most pieces of one upload in flight to one scribe. More would delay the log's writes to the same disk. */
const PIECES_TO_WRITE = 2;
/**
 * An upload to a scribe fails once this many pieces, counting all uploads, are waiting for that scribe. This bounds the
 * memory that a slow scribe can tie up.
 */
const MAX_PIECES_BEHIND = 32;
/** For each scribe, the number of pieces of all uploads that it has not acknowledged yet. */
const behindOf = new WeakMap<BlobHolder, { pieces: number }>();
let uploads = 0;

/** The upload of one blob to one scribe. */
class Upload {
  readonly address: string;
  readonly link: BlobHolder;
  /** The first error of this upload; null if there was none. */
  error: unknown = null;
  /** The number of calls that the scribe has not answered yet, including calls that wait to be sent. */
  behind = 0;
  readonly #changed: () => void;
  /** The promises of the last `PIECES_TO_WRITE` calls. The next call is sent when the oldest of them has ended. */
  readonly #last: Promise<void>[] = [];

  constructor(link: BlobHolder, changed: () => void) {
    this.address = link.address;
    this.link = link;
    this.#changed = changed;
    if (!behindOf.has(link)) behindOf.set(link, { pieces: 0 });
  }

  /**
   * Queues a call. Resolves when it and all earlier calls have ended. Never rejects: a failure is stored in `error`.
   */
  send(call: BlobCall): Promise<void> {
    const all = behindOf.get(this.link)!;
    if (all.pieces >= MAX_PIECES_BEHIND)
      this.error ??= new ScriptoriumError('UNREACHABLE', 'this scribe is too far behind the others');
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
 * Writes a blob from its encoded pieces, at the pace of the fastest `quorum` scribes. A scribe that falls too far
 * behind fetches the blob later from the other scribes.
 *
 * Resolves with the scribes that have stored the blob durably. If fewer than `quorum` have, rejects with the errors of
 * the scribes that failed.
 *
 * @param describe - Returns the metadata of a snapshot or a bundle. It is called after the last piece.
 * @param failed - Is called before the promise resolves, for each scribe that will not get the blob from this upload.
 * @param sent - Is called for each piece once no scribe's upload needs its memory any more. For a slow scribe, that may
 * be after the promise has settled.
 */
export async function writeBlob(
  links: readonly BlobHolder[],
  quorum: number,
  blob: NewBlob,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  describe: () => Descriptor | null = () => null,
  failed: (link: BlobHolder) => void = () => {},
  sent: (piece: Uint8Array) => void = () => {},
): Promise<readonly BlobHolder[]> {
  let wake = (): void => {};
  const upload = ++uploads;
  const all = links.map((link) => new Upload(link, () => wake()));
  const going = (): Upload[] => all.filter(({ error }) => error === null);
  // Nothing refers to a blob until a quorum has it. So the outcome is `not-executed`, even if some scribes keep a copy.
  const tooFew = (): Error =>
    failure(
      `${quorum} of ${all.length} scribes are needed to store a blob`,
      all.filter(({ error }) => error !== null),
      'not-executed',
    );
  for (const target of all) void target.send({ kind: 'beginBlob', upload, blob });
  let block = 0;
  for await (const piece of pieces) {
    const sends = all.map((target) => target.send({ kind: 'writeBlob', upload, block, piece }));
    void Promise.all(sends).then(() => sent(piece));
    block += blocksIn(pieceIn(piece).data.length);
    while (going().filter(({ behind }) => behind < PIECES_TO_WRITE).length < quorum) {
      if (going().length < quorum) throw tooFew();
      await new Promise<void>((resolve) => (wake = resolve));
    }
  }
  const descriptor = describe();
  const { answers } = await askQuorum(going(), quorum, async (target) => {
    await target.send({ kind: 'completeBlob', upload, descriptor });
    return target.error === null ? target.link : Promise.reject(target.error);
  });
  if (answers.length < quorum) throw tooFew();
  for (const { link, error } of all) if (error !== null) failed(link);
  return answers;
}

/** Wraps the blobs on a local disk as a `BlobSource`, so that they can be read like those of a remote scribe. */
export const ownDisk = (
  address: string,
  files: { read(ranges: readonly BlockRange[]): Promise<Uint8Array> },
): BlobSource => ({
  address,
  call: async (range) => ({ kind: 'blobPiece', piece: await files.read([range]) }),
});

export const isCorrupt = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'CORRUPT';

/**
 * Reads up to MAX_PIECE_BLOCKS blocks and checks their checksums. If every copy is damaged somewhere, the range is
 * split in halves recursively, so that each block can come from a copy in which it is intact.
 *
 * Rejects with RANGE_GONE if no scribe has the blob, with CORRUPT if a block is damaged in every copy, or with a
 * scribe's error. If `onLost` is given, a block that is damaged in every copy causes no rejection. Instead, `onLost` is
 * called, and the block is returned as zeros with a checksum that does not match.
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
  const back = await readPiece(sources, { ...range, block: block + half, blocks: blocks - half }, onLost);
  return { data: Buffer.concat([front.data, back.data]), sums: Buffer.concat([front.sums, back.sums]) };
}

/**
 * `readBlob` sends more requests when its read-ahead falls below this size. With a larger value, replies would queue up
 * on a slow link. `askAny` would then conclude that the scribe is slow, and send the same requests to a second scribe.
 */
const AHEAD_BYTES = 2 * 1024 * 1024;
/**
 * If all scribes are fast, `readBlob` refills its read-ahead to this multiple of AHEAD_BYTES. Such a burst of requests
 * lets a process handle several pieces each time it wakes up.
 */
const BURST = 3;

/**
 * Returns a limit that concurrent calls of `readBlob` over the same links must share. Together they then request no
 * more than one call would. Without the limit, the scribes would refuse some requests with OVERLOADED.
 */
export const sharedReadAhead = (): Semaphore => new Semaphore(BURST * AHEAD_BYTES);

interface ReadBlobOptions {
  readonly stepBytes?: number;
  /** See `readPiece`. */
  readonly onLost?: (() => void) | undefined;
  /** A result of `sharedReadAhead`. */
  readonly shared?: Semaphore;
}

/** Yields the first `size` bytes of a blob in pieces of `stepBytes`, reading ahead. Throws as `readPiece` does. */
export async function* readBlob(
  sources: readonly BlobSource[],
  id: BlobId,
  size: number,
  { stepBytes = STEP_BYTES, onLost, shared }: ReadBlobOptions = {},
): AsyncGenerator<Piece, void> {
  const asked: Promise<Piece>[] = [];
  for (let next = 0; next < size || asked.length > 0; ) {
    const isLow = asked.length * stepBytes < AHEAD_BYTES;
    const burst = next > 0 && sources.every(isFast) ? BURST : 1;
    for (; isLow && next < size && asked.length * stepBytes < burst * AHEAD_BYTES; next += stepBytes) {
      const bytes = Math.min(stepBytes, size - next);
      const range = blocksBetween(id, next, next + bytes);
      const read = (): Promise<Piece> => readPiece(sources, range, onLost);
      // Outside a burst, a request weighs more, so that only AHEAD_BYTES fit into the shared limit.
      const piece = shared?.run((bytes * BURST) / burst, read) ?? read();
      piece.catch(() => {}); // The error is thrown when this piece is awaited.
      asked.push(piece);
    }
    yield await asked.shift()!;
  }
}

/** Reads a whole data blob of `size` bytes, and resolves with its parts, without padding. Rejects as `readPiece` does. */
export async function readDataBlob(sources: readonly BlobSource[], id: number, size: number): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  for await (const { data } of readBlob(sources, id, size))
    parts.push(data.subarray(0, size - parts.length * STEP_BYTES));
  return parts;
}
