/**
 * Calls to the scribes about data blobs (wire/data-blob.ts). `DataBlobStore` writes data blobs to a quorum of scribes
 * and reads them from any scribe, over links that stay open. The second half of the file finds out which scribes have
 * which data blobs, so that a membership change does not remove the last copies.
 */

import { pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { DataBlobRange, EntryId } from '../../core/types.ts';
import {
  BLOB_BLOCK_BYTES,
  type BlockRange,
  blocksBetween,
  encodePieces,
  MAX_PIECE_BLOCKS,
  sizeOf,
} from '../../wire/blob.ts';
import type { ListedDataBlob } from '../../wire/blob-protocol.ts';
import {
  blocksTouchedBy,
  type DataBlobCatalog,
  deadBy,
  MAX_DATA_BLOB_BYTES,
  NO_CATALOG,
  rangesIn,
} from '../../wire/data-blob.ts';
import { blocksOf, READ_TOKEN } from '../../wire/read-token.ts';
import type { Access } from '../security.ts';
import { Batcher } from './batcher.ts';
import { type BlobHolder, type BlobSource, readPiece, writeBlob } from './blobs.ts';
import { ask, askAny, askQuorum, failure, type Gathered, type Peer, Peers, withPeers } from './peers.ts';
import { ReadTokenIssuer, ReadWindow, redeem } from './read-tokens.ts';

export type Pace = (share: number) => Promise<void> | undefined;

/** A slice of this size delays the log's own messages and disk writes by less than a round trip. */
const SLICE_BYTES = 128 * 1024;

async function* slicesOf(bytes: readonly Uint8Array[], pace: Pace): AsyncGenerator<Uint8Array, void> {
  const slices = Math.ceil(sizeOf(bytes) / SLICE_BYTES);
  let sent = 0;
  for (const piece of encodePieces(bytes, SLICE_BYTES)) {
    await pace(sent++ / slices);
    yield piece;
  }
}

/** Writes data blobs to the scribes, and reads ranges of them. */
export interface DataBlobStore {
  /**
   * Writes a data blob of 1 to MAX_DATA_BLOB_BYTES bytes, padded with zeros to whole blocks. Resolves when a quorum has
   * fsynced it. Rejects with the errors of the scribes, such as NO_SPACE or UNREACHABLE. Even after a rejection, some
   * scribes may have the data blob, so its id must not be reused for other bytes.
   * @param isCompacted - True if the bytes are copies that will replace other data blobs. The scribes may then use the
   * space that they reserve for compaction.
   * @param pace - Makes the write go in small slices. It is awaited before each, with the share of the bytes sent so far.
   */
  write(id: number, bytes: readonly Uint8Array[], isCompacted?: boolean, pace?: Pace): Promise<void>;
  /**
   * Resolves with the number of bytes of new data blobs for which a quorum of scribes has room, without their reserve
   * for compaction. Resolves with infinity if too few scribes answer.
   */
  spaceBytes(): Promise<number>;
  /**
   * Reads a range from any scribe, and checks its checksums. Rejects with RANGE_GONE if every scribe says that it has
   * no such data blob, with CORRUPT if no copy is intact, and with UNREACHABLE or CONNECTION_LOST if a scribe that
   * might have it did not answer. Whole blocks are transferred, so a range that is aligned to BLOB_BLOCK_BYTES wastes
   * nothing.
   * @param memory - May be used for the result. The caller may use it again only if the result is a view of it.
   */
  read(id: number, offset: number, length: number, memory?: Buffer): Promise<Uint8Array>;
  /**
   * Returns a read token with which `Client.readRanges` gets these ranges directly from a scribe. The token is valid
   * for 15 to 60 s. The client receives every whole block of BLOB_BLOCK_BYTES that the ranges touch. Returns null if no
   * scribe accepts read tokens now. Rejects with TOO_LARGE if `ranges` is empty, has an empty range, or touches more
   * than 768 blocks.
   */
  readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array | null>;
  /**
   * Sends the scribes the catalog, which says which data blobs are needed as of a committed log index. The scribes
   * delete each data blob whose id is at most `catalog.through` and is in neither `catalog.live` nor `catalog.open`.
   * They fetch any data blob in `catalog.live` that they lack. Resolves when a quorum has the catalog; the other
   * scribes get it from that quorum.
   *
   * The `DataBlobStore` that a worker gives to a service checks the catalog first. It rejects with BAD_OPTION if the
   * catalog is malformed, or would delete a data blob that is still receiving out-of-line values.
   */
  retain(catalog: DataBlobCatalog): Promise<void>;
  /** Closes its connections to the scribes. */
  close(): void;
}

/** Returns the voters' addresses, and how many of them must store a data blob. See `storageOf` in objects.ts. */
export type DataBlobMembers = () => { readonly scribes: readonly string[]; readonly quorum: number };

/** Creates a store. It opens links when they are first needed, and closes the links to scribes that have left. */
export const openDataBlobStore = (access: Access, members: DataBlobMembers): DataBlobStore =>
  new ScribeDataBlobs(access, members);

/**
 * Small reads that start in the same tick share one request. The limits are in blocks: a read counts as small if it
 * touches at most `each` blocks, and the shared request has at most `all` blocks.
 */
const GATHERED_BLOCKS = { each: 32, all: 256 };

interface GatheredRead {
  readonly range: DataBlobRange;
  resolve(found: Uint8Array | undefined): void;
}

class ScribeDataBlobs implements DataBlobStore {
  readonly #members: DataBlobMembers;
  readonly #writes: Peers;
  /** Reads have links of their own, so that they do not wait behind a data blob that is being sent. */
  readonly #reads: Peers;
  readonly #window = new ReadWindow();
  readonly #tokenIssuer = new ReadTokenIssuer();
  readonly #gathered = new Batcher<GatheredRead[]>({
    maxBytes: () => GATHERED_BLOCKS.all * BLOB_BLOCK_BYTES,
    create: () => [],
    send: async (reads) => {
      const found = reads.length === 1 ? [] : await this.#readRanges(reads.map(({ range }) => range)).catch(() => []);
      for (const [position, { resolve }] of reads.entries()) resolve(found[position]);
    },
  });

  constructor(access: Access, members: DataBlobMembers) {
    this.#members = members;
    this.#writes = new Peers(access);
    this.#reads = new Peers({ ...access, readsDataBlobs: true });
  }

  async write(id: number, bytes: readonly Uint8Array[], isCompacted = false, pace?: Pace): Promise<void> {
    const size = sizeOf(bytes);
    if (size === 0 || size > MAX_DATA_BLOB_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a data blob must have 1 to ${MAX_DATA_BLOB_BYTES} bytes, not ${size}`);
    const { scribes, quorum } = this.#current(this.#writes);
    // Calls are sent in order, so this one need not be awaited. If it fails, as on a link to a scribe of the previous
    // version, the upload can still succeed without the reserve.
    for (const scribe of isCompacted ? scribes : []) scribe.call({ kind: 'useReserve', dataBlob: id }).catch(() => {});
    const pieces = pace === undefined ? encodePieces(bytes) : slicesOf(bytes, pace);
    const holders = await writeBlob(scribes, quorum, { kind: 'dataBlob', id, size }, pieces);
    // Scribes that were removed during the write do not count.
    const now = this.#current(this.#writes);
    if (now.scribes.filter((scribe) => holders.includes(scribe)).length < now.quorum)
      throw failure(`it takes ${now.quorum} of ${now.scribes.length} scribes to store a data blob`, [], 'not-executed');
  }

  async spaceBytes(): Promise<number> {
    const { scribes, quorum } = this.#current(this.#writes);
    const call = { kind: 'askSpace', bytes: 0 } as const;
    const { answers } = await askQuorum(scribes, quorum, (scribe) => ask(scribe, call, 'space'));
    return answers.map(({ bytes }) => bytes).sort((one, other) => other - one)[quorum - 1] ?? Number.POSITIVE_INFINITY;
  }

  async read(id: number, offset: number, length: number): Promise<Uint8Array> {
    if (offset + length > MAX_DATA_BLOB_BYTES)
      throw new ScriptoriumError('CORRUPT', `data blob ${id} ends before byte ${offset + length}`);
    if (length === 0) return new Uint8Array(0);
    const range = { dataBlob: id, offset, length };
    const { block, blocks } = blocksTouchedBy(range);
    const found = blocks > GATHERED_BLOCKS.each ? undefined : await this.#gather(range, blocks);
    if (found !== undefined) return Buffer.from(found); // Copy, because a view would keep the whole shared reply alive.
    const reads: Promise<Uint8Array>[] = [];
    const stepBytes = MAX_PIECE_BLOCKS * BLOB_BLOCK_BYTES;
    for (let start = block * BLOB_BLOCK_BYTES; start < offset + length; start += stepBytes)
      reads.push(this.#readBlocks(blocksBetween(id, start, Math.min(start + stepBytes, offset + length))));
    const parts = await Promise.all(reads);
    return rangesIn(parts.length === 1 ? parts[0]! : Buffer.concat(parts), [range])[0]!;
  }

  async readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array | null> {
    return await this.#tokenIssuer.issue(this.#current(this.#reads).scribes, ranges);
  }

  async retain(catalog: DataBlobCatalog): Promise<void> {
    const { scribes, quorum } = this.#current(this.#writes);
    const call = { kind: 'retainDataBlobs', catalog } as const;
    const { answers, failed } = await askQuorum(scribes, quorum, (scribe) => ask(scribe, call, 'noted'));
    if (answers.length < quorum)
      throw failure('too few scribes have confirmed which data blobs to keep', failed, 'unknown');
  }

  close(): void {
    this.#writes.close();
    this.#reads.close();
  }

  /**
   * Reads a small range in one request with other ranges. Resolves with undefined if there are no other ranges, or if
   * the shared request fails. `read` then requests the range alone, so that any error is about this range only.
   */
  #gather(range: DataBlobRange, blocks: number): Promise<Uint8Array | undefined> {
    return new Promise((resolve) => this.#gathered.batchFor(blocks * BLOB_BLOCK_BYTES, {}).push({ range, resolve }));
  }

  #readRanges(ranges: readonly DataBlobRange[]): Promise<readonly Uint8Array[]> {
    return this.#window.run(blocksOf(ranges), async () => {
      const encoded = await this.readTokenFor(ranges);
      if (encoded === null) return [];
      const readToken = READ_TOKEN.decode(encoded);
      const scribes = this.#reads.at(readToken.scribes.map(({ address }) => address));
      return rangesIn(await askAny(scribes, 'ranges of data blobs', 1, (scribe) => redeem(readToken, scribe)), ranges);
    });
  }

  #readBlocks(range: BlockRange): Promise<Uint8Array> {
    return this.#window.run(range.blocks, async () => {
      const sources = this.#current(this.#reads).scribes;
      return (await readPiece(sources, range)).data;
    });
  }

  /** Returns the links in `peers` to the current members, and the quorum. Closes all links to former members. */
  #current(peers: Peers): { readonly scribes: readonly Peer[]; readonly quorum: number } {
    const { scribes, quorum } = this.#members();
    this.#writes.keepOnly(scribes);
    this.#reads.keepOnly(scribes);
    return { scribes: peers.at(scribes), quorum };
  }
}

/**
 * Asks the scribes to keep the out-of-line values up to the committed entry `through`, even after they drop that part
 * of their log. Resolves when a quorum has confirmed this. Rejects with the scribes' errors.
 */
export async function keepOutOfLineValues(
  scribes: readonly BlobHolder[],
  quorum: number,
  through: EntryId,
): Promise<void> {
  const { answers, failed } = await askQuorum(scribes, quorum, (scribe) =>
    ask(scribe, { kind: 'keepOutOfLineValues', through }, 'noted'),
  );
  if (answers.length < quorum)
    throw failure(
      `it takes ${quorum} of ${scribes.length} scribes to keep the out-of-line values in the log`,
      failed,
      'not-executed',
    );
}

/** How long the remaining scribes get to fetch missing data blobs before the removal of a scribe is refused. */
const CATCH_UP_MILLIS = 3000;
const POLL_MILLIS = 200;

/** One scribe's answer to the question which data blobs it has. */
export interface DataBlobList {
  readonly holder: BlobSource;
  /** The newest catalog (list of needed data blobs) that the scribe has applied. */
  readonly catalog: DataBlobCatalog;
  readonly dataBlobs: readonly ListedDataBlob[];
}

/** A data blob, as combined from the lists of several scribes. */
export interface FoundDataBlob {
  readonly id: number;
  /** The size of the largest copy, in bytes. */
  readonly size: number;
  /** The index of the last log entry that added to the data blob, in the most complete copy. */
  readonly lastIndex: number;
  /** The scribes that have a copy, whether or not the copy is intact. */
  readonly sources: readonly BlobSource[];
}

/**
 * Lists the scribes' data blobs. Once `enough` scribes have answered, or so many have failed that `enough` cannot be
 * reached, it waits only briefly for further answers.
 */
export const listDataBlobs = (holders: readonly BlobHolder[], enough: number): Promise<Gathered<DataBlobList>> =>
  askQuorum(holders, enough, async (holder) => ({
    holder,
    ...(await ask(holder, { kind: 'listDataBlobs' }, 'dataBlobList')),
  }));

export const newestCatalog = (lists: readonly Pick<DataBlobList, 'catalog'>[]): DataBlobCatalog =>
  lists.reduce((newest, { catalog }) => (catalog.index > newest.index ? catalog : newest), NO_CATALOG);

/** Lists the scribes' data blobs, and waits for every scribe until it answers or its link fails. */
export const listDataBlobsOfAll = async (holders: readonly BlobHolder[]): Promise<readonly DataBlobList[]> =>
  (await Promise.all(holders.map((holder) => listDataBlobs([holder], 1)))).flatMap(({ answers }) => answers);

/**
 * Returns the ids of the data blobs that the newest catalog lists as needed, but of which no answering scribe has an
 * intact copy. Rejects with CHANGE_REFUSED if `quorum` or more scribes fail to answer, because they might be the only
 * ones that have the newest catalog.
 */
export const dataBlobsOnNoScribe = (
  access: Access,
  scribes: readonly string[],
  quorum: number,
): Promise<readonly number[]> =>
  withPeers(access, scribes, undefined, async (links) => {
    const answers = await listDataBlobsOfAll(links);
    if (links.length - answers.length >= quorum)
      throw new ScriptoriumError(
        'CHANGE_REFUSED',
        'too few scribes have reported which data blobs they have; bring the others back, and try again',
      );
    return findDataBlobs(wholeIn({ answers }), newestCatalog(answers)).lost;
  });

/**
 * Returns the ids of the data blobs of which only `scribe` has a complete, intact copy. It waits for the answer of
 * `scribe` for as long as the link to it works. A slow scribe among `others` counts as having no copies.
 */
export const dataBlobsOnlyOn = (
  access: Access,
  scribe: string,
  others: readonly string[],
): Promise<readonly number[]> =>
  withPeers(access, [scribe, ...others], undefined, async ([link, ...links]) => {
    const own = wholeIn(await listDataBlobs([link!], 1));
    if (own.length === 0) return [];
    const lists = links.length === 0 ? [] : wholeIn(await listDataBlobs(links, 1));
    const catalog = newestCatalog([...own, ...lists]);
    const sizes = new Map(findDataBlobs(lists, catalog).found.map(({ id, size }) => [id, size]));
    return findDataBlobs(own, catalog).found.flatMap(({ id, size }) => ((sizes.get(id) ?? 0) < size ? id : []));
  });

const wholeIn = ({ answers }: Pick<Gathered<DataBlobList>, 'answers'>): readonly DataBlobList[] =>
  answers.map((list) => ({ ...list, dataBlobs: list.dataBlobs.filter(({ isWhole }) => isWhole) }));

/**
 * Merges the lists of several scribes. `found` has the listed data blobs that `catalog` does not declare dead, sorted
 * by id. `lost` has the ids of the live data blobs that are on no list.
 */
export function findDataBlobs(
  lists: readonly DataBlobList[],
  catalog: DataBlobCatalog,
): { readonly found: readonly FoundDataBlob[]; readonly lost: readonly number[] } {
  const isDead = deadBy(catalog);
  const found = new Map<number, FoundDataBlob>();
  for (const { holder, dataBlobs } of lists) {
    for (const { id, size, lastIndex } of dataBlobs) {
      const known = found.get(id) ?? { size, lastIndex, sources: [] };
      if (!isDead(id))
        found.set(id, {
          id,
          size: Math.max(size, known.size),
          lastIndex: Math.max(lastIndex, known.lastIndex),
          sources: [...known.sources, holder],
        });
    }
  }
  return {
    found: [...found.values()].sort((one, other) => one.id - other.id),
    lost: catalog.live.filter((id) => !found.has(id)),
  };
}

/**
 * Waits until the scribe `leaving` can be removed without endangering data blobs. Each needed data blob on that scribe
 * must also be on a quorum of the scribes that stay, or, if fewer answer, on all that do answer. Cold data blobs (ids
 * up to `coldThrough`) are exempt, because the archive has them. Rejects with CHANGE_REFUSED if copies are still
 * missing after a few seconds.
 *
 * The leaving scribe may have the only copy of a data blob. So this function waits for that scribe's answer for as long
 * as the link works.
 */
export function awaitReplicated(
  access: Access,
  leaving: string,
  staying: { readonly scribes: readonly string[]; readonly quorum: number },
  coldThrough = 0,
): Promise<void> {
  return withPeers(access, [leaving, ...staying.scribes], undefined, async ([leaver, ...others]) => {
    const wholeOn = (holders: readonly Peer[], enough: number) => listDataBlobs(holders, enough).then(wholeIn);
    const own = await wholeOn([leaver!], 1);
    let answers = await wholeOn(others, staying.quorum);
    // If the leaving scribe does not answer, we do not know which data blobs it has. So all data blobs are checked.
    const atRisk = own.length > 0 ? own : answers;
    for (const end = systemClock.now() + CATCH_UP_MILLIS; ; answers = await wholeOn(others, staying.quorum)) {
      const catalog = newestCatalog([...own, ...answers]);
      const sizes = answers.map(({ dataBlobs }) => new Map(dataBlobs.map(({ id, size }) => [id, size])));
      const copiesOf = ({ id, size }: FoundDataBlob): number =>
        sizes.filter((held) => (held.get(id) ?? 0) >= size).length;
      const needed = Math.max(1, Math.min(staying.quorum, answers.length));
      const short = findDataBlobs(atRisk, catalog).found.filter(
        (dataBlob) => dataBlob.id > coldThrough && copiesOf(dataBlob) < needed,
      );
      if (short.length === 0) return;
      if (systemClock.now() >= end)
        throw new ScriptoriumError(
          'CHANGE_REFUSED',
          `without ${leaving}, ${short.length} data blobs would have too few copies; ` +
            'try again when `scriptorium status` shows no missing data blobs',
        );
      await pause(POLL_MILLIS);
    }
  });
}
