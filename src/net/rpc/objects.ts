/**
 * Stores objects on a quorum of scribes, and reads them from all that have them. `scribes` are addresses. Each function opens
 * its own links and closes them. Aborting `signal` ends it with the signal's reason.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { majority, quorumsOf, votersOf } from '../../core/quorum.ts';
import type { Configuration } from '../../core/types.ts';
import { BlockSums } from '../../wire/checked-blocks.ts';
import type { ListedObject, ObjectCall } from '../../wire/object-protocol.ts';
import {
  CHECKSUM_BYTES,
  type Descriptor,
  idOf,
  MAX_META_BYTES,
  type ObjectId,
  type ObjectKind,
  pageOf,
  partsOf,
  sha256,
  type Totals,
} from '../../wire/objects.ts';
import type { Access } from '../security.ts';
import { ask, askAny, askQuorum, type Callee, failure, type Gathered, isFast, Peers, withPeers } from './peers.ts';

export type ObjectHolder = Callee<ObjectCall>;
export type Blocks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Where objects are stored. While members change, any `quorum` of `scribes` contains a commit quorum of both sets. */
export function storageOf(configuration: Configuration): { scribes: string[]; quorum: number } {
  const scribes = votersOf(configuration).map(({ address }) => address);
  const sets = [configuration, configuration.outgoing ?? configuration];
  const tolerated = Math.min(...sets.map((set) => set.scribes.length - quorumsOf(set).commit));
  return { scribes, quorum: Math.max(1, scribes.length - tolerated) };
}

/**
 * Resolves when `quorum` scribes have the object durably. `meta` may be made from the totals after the last block. Rejects
 * with the errors of the scribes if too few can store it, such as NO_SPACE or UNREACHABLE, and with TOO_LARGE.
 */
export function writeObject(
  access: Access,
  scribes: readonly string[],
  quorum: number,
  kind: ObjectKind,
  blocks: Blocks,
  meta: Uint8Array | ((totals: Totals) => Uint8Array),
  signal?: AbortSignal,
): Promise<ObjectId> {
  return withPeers(access, scribes, signal, async (links) => {
    const writer = new ObjectWriter(links, quorum);
    const sums = new BlockSums();
    for await (const block of blocks) {
      sums.add(block);
      await writer.write(block);
    }
    const { totals } = sums;
    const descriptor = { kind, ...totals, meta: typeof meta === 'function' ? meta(totals) : meta };
    if (descriptor.meta.length > MAX_META_BYTES)
      throw tooLarge('a description', descriptor.meta.length, MAX_META_BYTES);
    await writer.complete(descriptor);
    return idOf(descriptor);
  });
}

/**
 * Yields the blocks of an object in order, each after it was checked. Throws RANGE_GONE if no scribe has it, CORRUPT if no
 * copy is good, or a scribe's error.
 */
export async function* readObject(
  access: Access,
  scribes: readonly string[],
  id: ObjectId,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const peers = new Peers(access, signal);
  try {
    yield* (await ObjectReader.open(peers.at(scribes), id)).blocks();
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  } finally {
    peers.close();
  }
}

/**
 * Reads a whole object into memory. Rejects with TOO_LARGE if it has more than `maxBytes`, RANGE_GONE if no scribe has it,
 * CORRUPT if no copy is good, or a scribe's error.
 */
export function loadObject(
  access: Access,
  scribes: readonly string[],
  id: ObjectId,
  maxBytes: number,
  signal?: AbortSignal,
): Promise<{ meta: Uint8Array; bytes: Uint8Array }> {
  return withPeers(access, scribes, signal, async (links) => {
    const reader = await ObjectReader.open(links, id);
    const { meta, bytes } = reader.descriptor;
    if (bytes > maxBytes) throw tooLarge('an object', bytes, maxBytes);
    const blocks: Uint8Array[] = [];
    for await (const block of reader.blocks()) blocks.push(block);
    return { meta, bytes: Buffer.concat(blocks) };
  });
}

/**
 * The ids of the bundles whose `meta` begins with this hash, of 32 hex digits. If none is found and fewer than half of the
 * scribes have answered, rejects with their errors.
 */
export async function findBundles(
  access: Access,
  scribes: readonly string[],
  codeHash: string,
  signal?: AbortSignal,
): Promise<ObjectId[]> {
  const listings = await withPeers(access, scribes, signal, listObjects);
  const listed = listings.answers.flatMap(({ objects }) => objects);
  const ids = new Set(listed.filter((object) => object.codeHash === codeHash).map(({ id }) => id));
  if (ids.size === 0) checkAbsence(listings);
  return [...ids];
}

/** Yields the bundles with this hash. One that cannot be read does not hide the others: its error is thrown at the end. */
export async function* readBundles(
  access: Access,
  scribes: readonly string[],
  codeHash: string,
  maxBytes: number,
  signal?: AbortSignal,
): AsyncGenerator<{ meta: Uint8Array; bytes: Uint8Array }, void> {
  const failures: unknown[] = [];
  for (const id of await findBundles(access, scribes, codeHash, signal)) {
    const bundle = await loadObject(access, scribes, id, maxBytes, signal).catch((error) => void failures.push(error));
    if (bundle !== undefined) yield bundle;
  }
  if (failures.length > 0) throw failures[0];
}

export interface Listings extends Gathered<{ readonly address: string; readonly objects: readonly ListedObject[] }> {
  readonly asked: number;
}

/** Asks scribes what they have. Waits only briefly for the others once `enough` have answered, or cannot. */
export async function listObjects(
  holders: readonly ObjectHolder[],
  enough = majority(holders.length),
): Promise<Listings> {
  const gathered = await askQuorum(holders, enough, async (holder) => {
    const { objects } = await ask(holder, { kind: 'listObjects' }, 'objectList');
    return { address: holder.address, objects };
  });
  return { ...gathered, asked: holders.length };
}

/** Call this before saying "there is none". Throws the errors of the scribes unless at least half of them have answered. */
export function checkAbsence({ answers, failed, asked }: Listings): void {
  if (answers.length === 0 || 2 * answers.length < asked)
    throw failure('too few scribes tell what they have stored', failed, 'not-executed');
}

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} of ${bytes} bytes; the limit is ${limit}`);

/** Number of blocks that a scribe writes at once. More would delay the log's own writes on the same disk. */
const BLOCKS_TO_WRITE = 2;
/** A scribe that is more blocks behind the quorum is left behind, because they all wait in memory. */
const MAX_BLOCKS_BEHIND = 32;

type Receiver = ObjectHolder & { close(): void };

/** The upload to one scribe. */
class Upload {
  readonly address: string;
  /** Why it has failed; null if it has not. */
  error: unknown = null;
  /** Number of calls that the scribe has not answered yet, sent or not. */
  behind = 0;
  readonly #link: Receiver;
  readonly #changed: () => void;
  /** The newest calls. Each is sent when the one BLOCKS_TO_WRITE before it has ended. */
  readonly #last: Promise<void>[] = [];

  constructor(link: Receiver, changed: () => void) {
    this.address = link.address;
    this.#link = link;
    this.#changed = changed;
  }

  /** Resolves when this call and all before it have ended, in success or not. */
  send(call: ObjectCall): Promise<void> {
    this.behind++;
    const turn = this.#last.length < BLOCKS_TO_WRITE ? undefined : this.#last.shift();
    const before = this.#last.at(-1);
    const ended = Promise.resolve(turn).then(async () => {
      if (this.error === null) await ask(this.#link, call, 'objectStored').catch((error) => this.fail(error));
      await before;
      this.behind--;
      this.#changed();
    });
    this.#last.push(ended);
    return ended;
  }

  /** Closing the link has the scribe drop what it has received. */
  fail(error: unknown): void {
    this.error ??= error;
    this.#link.close();
    this.#changed();
  }
}

/** Sends one object to several scribes at the pace of the fastest quorum. The others fetch it later from their peers. */
export class ObjectWriter {
  readonly #uploads: readonly Upload[];
  readonly #quorum: number;
  #blocks = 0;
  #wake = (): void => {};

  constructor(links: readonly Receiver[], quorum: number) {
    this.#uploads = links.map((link) => new Upload(link, () => this.#wake()));
    this.#quorum = quorum;
  }

  /** Sends a copy of the next block. Resolves when a quorum has room for another one. Rejects if no quorum is left. */
  async write(block: Uint8Array): Promise<void> {
    const call = { kind: 'writeBlock', block: this.#blocks++, bytes: new Uint8Array(block) } as const;
    for (const upload of this.#going) void upload.send(call);
    while (this.#going.filter(({ behind }) => behind < BLOCKS_TO_WRITE).length < this.#quorum) {
      if (this.#going.length < this.#quorum) throw this.#failure();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    for (const upload of this.#going)
      if (upload.behind > MAX_BLOCKS_BEHIND) upload.fail(new ScriptoriumError('UNREACHABLE', 'it is too slow'));
  }

  /** Resolves when a quorum has the object durably. Rejects with the errors of the scribes otherwise. */
  async complete(descriptor: Descriptor): Promise<void> {
    const { answers } = await askQuorum(this.#going, this.#quorum, async (upload) => {
      await upload.send({ kind: 'completeObject', descriptor });
      if (upload.error !== null) throw upload.error;
    });
    if (answers.length < this.#quorum) throw this.#failure();
  }

  get #going(): readonly Upload[] {
    return this.#uploads.filter(({ error }) => error === null);
  }

  /** Nothing relies on an object before a quorum has it. So it counts as not stored, even if some scribes keep it. */
  #failure(): Error {
    const failed = this.#uploads.filter(({ error }) => error !== null);
    return failure(`it takes ${this.#quorum} of ${this.#uploads.length} scribes to store this`, failed, 'not-executed');
  }
}

/** Number of blocks that are read ahead. More would make slow links ask a second scribe for more of them. */
const BLOCKS_AHEAD = 8;
/** While the scribes are fast, so many more are asked for at once: each process then wakes once for several blocks. */
const BURST_BLOCKS = 24;

/** Reads one object from several scribes at once. If one fails, sends wrong bytes or takes long, the next is asked for that block. */
export class ObjectReader {
  readonly descriptor: Descriptor;
  readonly #id: ObjectId;
  readonly #holders: readonly ObjectHolder[];
  readonly #table: Uint8Array;

  private constructor(id: ObjectId, holders: readonly ObjectHolder[], descriptor: Descriptor, table: Uint8Array) {
    this.#id = id;
    this.#holders = holders;
    this.descriptor = descriptor;
    this.#table = table;
  }

  /**
   * Rejects with RANGE_GONE if every scribe says that it has no such object, with CORRUPT if those that have it have no good
   * copy of a part, and else with the error of a scribe that could not tell.
   */
  static async open(holders: readonly ObjectHolder[], id: ObjectId): Promise<ObjectReader> {
    const descriptor = await askAny(holders, `object ${id}`, holders.length, async (holder) => {
      const { descriptor } = await ask(holder, { kind: 'describeObject', id }, 'objectDescription');
      if (idOf(descriptor) !== id) throw wrong();
      return descriptor;
    });
    await askQuorum(holders, 1, async (holder) => await holder.locate?.()); // or the first blocks would come from afar
    const table = await askAny(holders, `the checksums of object ${id}`, 1, async (holder) => {
      const pages: Uint8Array[] = [];
      for (let block = descriptor.blocks; block < partsOf(descriptor); block++)
        pages.push((await ask(holder, { kind: 'readBlock', id, block }, 'objectBlock')).bytes);
      const table = Buffer.concat(pages);
      if (sha256(table).toString('hex') !== descriptor.digest) throw wrong();
      return table;
    });
    return new ObjectReader(id, holders, descriptor, table);
  }

  /**
   * Resolves with a checked block, or a page of the table. Rejects with RANGE_GONE if no scribe has it, CORRUPT if no copy
   * is good, or a scribe's error.
   */
  async part(block: number): Promise<Uint8Array> {
    const { blocks } = this.descriptor;
    if (block >= blocks) return pageOf(this.#table, block - blocks);
    const checksum = this.#table.subarray(block * CHECKSUM_BYTES, (block + 1) * CHECKSUM_BYTES);
    return await askAny(this.#holders, `block ${block} of object ${this.#id}`, 1, async (holder) => {
      const { bytes } = await ask(holder, { kind: 'readBlock', id: this.#id, block }, 'objectBlock');
      if (!sha256(bytes).equals(checksum)) throw wrong();
      return bytes;
    });
  }

  /** Yields the checked blocks in order. Throws RANGE_GONE if no scribe has it, CORRUPT if no copy is good, or a scribe's error. */
  async *blocks(): AsyncGenerator<Uint8Array, void> {
    const asked: Promise<Uint8Array>[] = [];
    for (let next = 0; next < this.descriptor.blocks || asked.length > 0; ) {
      const ahead =
        asked.length < BLOCKS_AHEAD ? BLOCKS_AHEAD + (next > 0 && this.#holders.every(isFast) ? BURST_BLOCKS : 0) : 0;
      while (next < this.descriptor.blocks && asked.length < ahead) {
        const block = this.part(next++);
        block.catch(() => {}); // reported when it is its turn
        asked.push(block);
      }
      yield await asked.shift()!;
    }
  }
}

const wrong = (): ScriptoriumError => new ScriptoriumError('CORRUPT', 'its copy does not match the checksum');
