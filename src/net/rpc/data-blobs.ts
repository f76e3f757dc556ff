/** Stores data blobs (see wire/data-blob.ts) on a quorum of scribes and reads them from any, over links that stay open; and lists what the scribes have. */

import { idleClock, pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { DataBlobRange, EntryId } from '../../core/types.ts';
import { BLOB_BLOCK_BYTES, encodePieces, MAX_PIECE_BLOCKS, sizeOf } from '../../wire/blob.ts';
import type { BlobCall, ListedDataBlob } from '../../wire/blob-protocol.ts';
import {
  blocksTouchedBy,
  type DataBlobCatalog,
  deadBy,
  MAX_DATA_BLOB_BYTES,
  NO_CATALOG,
  rangesIn,
} from '../../wire/data-blob.ts';
import { MAX_PLAN_BYTES, walkPlan } from '../../wire/data-blob-plan.ts';
import { blocksOf, READ_TOKEN } from '../../wire/read-token.ts';
import type { Access } from '../security.ts';
import { Batcher } from './batcher.ts';
import { type BlobHolder, type BlobSource, readPiece, writeBlob } from './blobs.ts';
import { ask, askAny, askQuorum, failure, type Gathered, type Peer, Peers, withPeers } from './peers.ts';
import { ReadTokenIssuer, ReadWindow, redeem } from './read-tokens.ts';

/** Writes data blobs to the scribes, and reads ranges of them. */
export interface DataBlobStore {
  /**
   * Resolves when the data blob, of 1 to MAX_DATA_BLOB_BYTES bytes, is fsynced on a quorum. It is filled up with zeros to whole
   * blocks. Rejects with the errors of the scribes, such as NO_SPACE or UNREACHABLE. Some may keep the
   * data blob then, so its id must not be used for other bytes.
   */
  write(id: number, bytes: readonly Uint8Array[]): Promise<void>;
  /**
   * Like `write`, but each scribe takes the bytes from its own disk, by a plan in the log. Only a leader can do that.
   * `plans`, of MAX_PLAN_BYTES at most, are those of `DataBlobPlan`, one
   * after the other. It also rejects with RANGE_GONE, BEYOND_TAIL or CORRUPT if too many scribes lack what they name, as when
   * they have dropped that part of the log. So keep the bytes until then, and `write` them under another id.
   */
  assemble(id: number, plans: readonly Uint8Array[]): Promise<void>;
  /**
   * Checked bytes from any scribe. Rejects with RANGE_GONE if every scribe says that it has no such data blob, with CORRUPT, and with
   * UNREACHABLE or CONNECTION_LOST if one could not tell. Reads that are aligned to BLOB_BLOCK_BYTES waste nothing.
   */
  read(id: number, offset: number, length: number): Promise<Uint8Array>;
  /**
   * A read token with which `Client.readRanges` gets these ranges straight from a scribe, for 15 to 60 s. The client is sent the whole
   * blocks of BLOB_BLOCK_BYTES that they touch. Null if no scribe takes read tokens now. Rejects with TOO_LARGE unless these are 1 to
   * 768 blocks, and no range is empty.
   */
  readTokenFor(ranges: readonly DataBlobRange[]): Promise<Uint8Array | null>;
  /**
   * Tells the scribes the committed truth as of log index `index`: they delete data blobs with id <= `through` that are neither `live` nor `open`,
   * and fetch those of `live` that they lack. Resolves when a quorum has heard it; the others learn it from these.
   * A service's store rejects with BAD_OPTION if the catalog is malformed, or would delete a data blob that still takes out-of-line values.
   */
  retain(catalog: DataBlobCatalog): Promise<void>;
  /** Closes its connections to the scribes. */
  close(): void;
}

/** The addresses of the voters, and how many of them must have a data blob. See `storageOf`. */
export type DataBlobMembers = () => { readonly scribes: readonly string[]; readonly quorum: number };

/** Appends the plan of a data blob to the log, and resolves with its entry when that is committed. */
export type LogPlan = (id: number, plan: Uint8Array) => Promise<EntryId>;

/** Links are opened when they are first needed, and follow the members. */
export const openDataBlobStore = (access: Access, members: DataBlobMembers, logPlan: LogPlan): DataBlobStore =>
  new ScribeDataBlobs(access, members, logPlan);

/** Codes with which a scribe says that it cannot follow a plan. It would still take the bytes. */
const NO_SOURCE: readonly string[] = ['RANGE_GONE', 'BEYOND_TAIL', 'CORRUPT'];
/** Once a quorum would take the bytes, the other scribes get this long to follow the plan. Their disks may hang. */
const OTHERS_MILLIS = 2000;

function assembleOn(scribes: readonly Peer[], quorum: number, call: BlobCall): Promise<Gathered<Peer>> {
  const [answers, failed]: [Peer[], { address: string; error: unknown }[]] = [[], []];
  return new Promise((resolve) => {
    let cancel = (): void => {};
    const heard = (): void => {
      if (answers.length + failed.length === quorum)
        cancel = idleClock.setTimer(OTHERS_MILLIS, () => resolve({ answers, failed }));
    };
    const assemble = async (scribe: Peer): Promise<Peer> => {
      await ask(scribe, call, 'noted').catch((error: unknown) => {
        if (isScriptoriumError(error) && NO_SOURCE.includes(error.code)) {
          failed.push({ address: scribe.address, error });
          heard();
        }
        throw error;
      });
      answers.push(scribe);
      heard();
      return scribe;
    };
    void askQuorum(scribes, quorum, assemble)
      .then(resolve)
      .finally(() => cancel());
  });
}

/** Small reads that begin together share one request, up to so many blocks. */
const GATHERED_BLOCKS = { each: 32, all: 256 };

interface GatheredRead {
  readonly range: DataBlobRange;
  resolve(found: Uint8Array | undefined): void;
}

class ScribeDataBlobs implements DataBlobStore {
  readonly #logPlan: LogPlan;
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

  constructor(access: Access, members: DataBlobMembers, logPlan: LogPlan) {
    this.#logPlan = logPlan;
    this.#members = members;
    this.#writes = new Peers(access);
    this.#reads = new Peers(access);
  }

  async write(id: number, bytes: readonly Uint8Array[]): Promise<void> {
    const size = sizeOf(bytes);
    if (size === 0 || size > MAX_DATA_BLOB_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a data blob of ${size} bytes; it must have 1 to ${MAX_DATA_BLOB_BYTES}`);
    const { scribes, quorum } = this.#current(this.#writes);
    this.#checkQuorum({
      answers: await writeBlob(scribes, quorum, { kind: 'dataBlob', id, size }, encodePieces(bytes)),
      failed: [],
    });
  }

  async assemble(id: number, plans: readonly Uint8Array[]): Promise<void> {
    const bytes = sizeOf(plans);
    if (bytes > MAX_PLAN_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a plan of ${bytes} bytes; the limit is ${MAX_PLAN_BYTES}`);
    const plan = Buffer.concat(plans);
    walkPlan(plan);
    const call = { kind: 'awaitDataBlob', dataBlob: id, plan: await this.#logPlan(id, plan) } as const;
    const { scribes, quorum } = this.#current(this.#writes);
    this.#checkQuorum(await assembleOn(scribes, quorum, call));
  }

  /** The members may have changed meanwhile, and a copy on a scribe that has left is none. */
  #checkQuorum({ answers, failed }: Gathered<BlobHolder>): void {
    const now = this.#current(this.#writes);
    if (now.scribes.filter((scribe) => answers.includes(scribe)).length < now.quorum)
      throw failure(
        `it takes ${now.quorum} of ${now.scribes.length} scribes to store a data blob`,
        failed,
        'not-executed',
      );
  }

  async read(id: number, offset: number, length: number): Promise<Uint8Array> {
    if (offset + length > MAX_DATA_BLOB_BYTES)
      throw new ScriptoriumError('CORRUPT', `data blob ${id} ends before byte ${offset + length}`);
    if (length === 0) return new Uint8Array(0);
    const range = { dataBlob: id, offset, length };
    const { block, blocks } = blocksTouchedBy(range);
    const found = blocks > GATHERED_BLOCKS.each ? undefined : await this.#gather(range, blocks);
    if (found !== undefined) return Buffer.from(found); // a view would keep the others' bytes too
    const reads: Promise<Uint8Array>[] = [];
    for (let done = 0; done < blocks; done += MAX_PIECE_BLOCKS)
      reads.push(this.#readBlocks(id, block + done, Math.min(MAX_PIECE_BLOCKS, blocks - done)));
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
      throw failure('too few scribes have heard which data blobs to keep', failed, 'unknown');
  }

  close(): void {
    this.#writes.close();
    this.#reads.close();
  }

  /** Resolves with nothing if the range is to be read alone, which also tells what is wrong with it. */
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

  #readBlocks(id: number, block: number, blocks: number): Promise<Uint8Array> {
    return this.#window.run(blocks, async () => {
      const sources = this.#current(this.#reads).scribes;
      return (await readPiece(sources, { id, block, blocks })).data;
    });
  }

  #current(peers: Peers): { readonly scribes: readonly Peer[]; readonly quorum: number } {
    const { scribes, quorum } = this.#members();
    this.#writes.keepOnly(scribes);
    this.#reads.keepOnly(scribes);
    return { scribes: peers.at(scribes), quorum };
  }
}

/** Resolves when a quorum no longer needs its log for the out-of-line values up to this committed entry. Rejects with the scribes' errors. */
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

/** How long the scribes that stay get to fetch what they lack, before a removal is refused. */
const CATCH_UP_MILLIS = 3000;
const POLL_MILLIS = 200;

export interface DataBlobList {
  readonly holder: BlobSource;
  /** The newest by which it has deleted. */
  readonly catalog: DataBlobCatalog;
  readonly dataBlobs: readonly ListedDataBlob[];
}

export interface FoundDataBlob {
  readonly id: number;
  /** The highest of all copies, as is `lastIndex`. */
  readonly size: number;
  readonly lastIndex: number;
  /** Those that have it, whole or not. */
  readonly sources: readonly BlobSource[];
}

/** Waits only briefly for the others once `enough` have answered, or cannot. */
export const listDataBlobs = (holders: readonly BlobHolder[], enough: number): Promise<Gathered<DataBlobList>> =>
  askQuorum(holders, enough, async (holder) => ({
    holder,
    ...(await ask(holder, { kind: 'listDataBlobs' }, 'dataBlobList')),
  }));

export const newestCatalog = (lists: readonly Pick<DataBlobList, 'catalog'>[]): DataBlobCatalog =>
  lists.reduce((newest, { catalog }) => (catalog.index > newest.index ? catalog : newest), NO_CATALOG);

/** Waits for each until it answers or its link fails. */
export const listDataBlobsOfAll = async (holders: readonly BlobHolder[]): Promise<readonly DataBlobList[]> =>
  (await Promise.all(holders.map((holder) => listDataBlobs([holder], 1)))).flatMap(({ answers }) => answers);

/**
 * The live data blobs of which no scribe that answers has a whole copy. Rejects with CHANGE_REFUSED if a `quorum` is silent, since
 * those may be the only ones to know which data blobs are live.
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
        'too few scribes tell which data blobs they have; bring them back, and ask again',
      );
    return findDataBlobs(wholeIn({ answers }), newestCatalog(answers)).lost;
  });

/** The data blobs that are whole on one scribe, and on none of the others that answer soon. That one is waited for until its link fails. */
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

/** The data blobs on any of the lists that are not dead by `catalog`, by id; and the ids of the live ones that are on none. */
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
 * Resolves when the live data blobs that are not cold are on a quorum of the scribes that stay, or on all that answer. Rejects with CHANGE_REFUSED if
 * they still lack some after a few seconds. The scribe that leaves is waited for until its link fails: it may have the only copy.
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
    // Nobody knows which data blobs lose a copy with a scribe that is silent, so all must have enough.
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
          `without ${leaving}, too few scribes would have ${short.length} data blobs; try again when \`status\` shows none missing`,
        );
      await pause(POLL_MILLIS);
    }
  });
}
