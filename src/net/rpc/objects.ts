/**
 * Stores objects on a quorum of scribes, and reads them back from any scribes that have them. An object is a snapshot
 * or a bundle of code. An object's descriptor holds the object's size, its hash and some metadata. The object's id is
 * the hash of that descriptor.
 *
 * A function that takes `scribes` (their addresses) opens its own links and closes them again. Aborting `signal` makes
 * the function reject with the signal's reason.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { majority, membersOf, quorumsOf, votersOf } from '../../core/quorum.ts';
import type { Configuration } from '../../core/types.ts';
import type { Piece } from '../../wire/blob.ts';
import type { ListedObject } from '../../wire/blob-protocol.ts';
import { BlockSums, type Blocks, checkedPieces, encodeObject, WrongHash } from '../../wire/checked-blocks.ts';
import {
  type Descriptor,
  idOf,
  MAX_META_BYTES,
  type ObjectId,
  type ObjectKind,
  type Totals,
} from '../../wire/objects.ts';
import { SNAPSHOT_BLOCK_BYTES } from '../../wire/snapshot.ts';
import type { Access } from '../security.ts';
import { type BlobHolder, type BlobSource, readBlob, writeBlob } from './blobs.ts';
import { ask, askAny, askQuorum, failure, type Gathered, Peers, withPeers } from './peers.ts';

/**
 * Returns the addresses of the scribes that store blobs, and the `quorum`: how many of them must have a blob. During a
 * membership change, `quorum` is raised so that any group of that many scribes includes a commit quorum of the old
 * voters and a commit quorum of the new voters.
 */
export function storageOf(configuration: Configuration): { scribes: string[]; quorum: number } {
  const scribes = votersOf(configuration).map(({ address }) => address);
  const sets = [configuration, configuration.outgoing ?? configuration];
  const tolerated = Math.min(...sets.map((set) => set.scribes.length - quorumsOf(set).commit));
  return { scribes, quorum: Math.max(1, scribes.length - tolerated) };
}

/**
 * Returns how many members must lack an object to show that no quorum has stored it: any that many members include one
 * of every quorum. With a commit quorum of 2 of 5, it is 4.
 */
export const answersForAbsence = (configuration: Configuration): number =>
  membersOf(configuration).length - storageOf(configuration).quorum + 1;

/**
 * Stores an object, and resolves with its id when `quorum` scribes have it durably. If `meta` is a function, it is
 * called after the last block, with the object's size and hash. Rejects with TOO_LARGE if the metadata is too large, or
 * with the scribes' errors, such as NO_SPACE or UNREACHABLE, if too few can store the object.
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
  return withPeers(access, scribes, signal, (links) => writeObjectTo(links, quorum, kind, blocks, meta));
}

/** Like `writeObject`, over links that the caller has opened. */
export async function writeObjectTo(
  links: readonly BlobHolder[],
  quorum: number,
  kind: ObjectKind,
  blocks: Blocks,
  meta: Uint8Array | ((totals: Totals) => Uint8Array),
): Promise<ObjectId> {
  const sums = new BlockSums();
  let descriptor!: Descriptor;
  await writeBlob(links, quorum, { kind }, encodeObject(blocks, sums), () => {
    const { totals } = sums;
    descriptor = { kind, ...totals, meta: typeof meta === 'function' ? meta(totals) : meta };
    if (descriptor.meta.length <= MAX_META_BYTES) return descriptor;
    throw tooLarge("the object's metadata", descriptor.meta.length, MAX_META_BYTES);
  });
  return idOf(descriptor);
}

/** Like `withPeers`, for a stream. The links stay open until the stream ends, or its consumer stops. */
export async function* streamFrom<T>(
  access: Access,
  scribes: readonly string[],
  signal: AbortSignal | undefined,
  read: (links: readonly BlobHolder[]) => AsyncIterable<T>,
): AsyncGenerator<T, void> {
  const peers = new Peers(access, signal);
  try {
    yield* read(peers.at(scribes));
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  } finally {
    peers.close();
  }
}

/**
 * Reads a whole object into memory. Rejects with TOO_LARGE if it has more than `maxBytes`, RANGE_GONE if no scribe has
 * it, CORRUPT if no copy is good, or a scribe's error.
 */
export function loadObject(
  access: Access,
  scribes: readonly string[],
  id: ObjectId,
  maxBytes: number,
  signal?: AbortSignal,
): Promise<{ meta: Uint8Array; bytes: Uint8Array }> {
  return withPeers(access, scribes, signal, async (links) => {
    const descriptor = await describeObject(links, id);
    const { meta, bytes } = descriptor;
    if (bytes > maxBytes) throw tooLarge('the object', bytes, maxBytes);
    return { meta, bytes: await loadContent(links, id, descriptor) };
  });
}

/** Reads a blob into memory, and tries each copy until one matches the hash. Rejects as `piecesOfObject` throws. */
export async function loadContent(sources: readonly BlobSource[], id: ObjectId, totals: Totals): Promise<Uint8Array> {
  for (let untried = sources.length; ; untried--) {
    const blocks: Uint8Array[] = [];
    try {
      for await (const block of blocksOf(sources, id, totals)) blocks.push(block);
      return Buffer.concat(blocks);
    } catch (error) {
      if (untried === 0 || !(error instanceof WrongHash)) throw error;
    }
  }
}

/**
 * Returns the ids of the bundles with this code hash (32 hex digits). If none is found and too few scribes have
 * answered, a bundle may still exist. The call then rejects with the errors of the scribes that failed.
 * @param minAnswers See `searchObjects`.
 */
export async function findBundles(
  access: Access,
  scribes: readonly string[],
  codeHash: string,
  signal?: AbortSignal,
  minAnswers?: number,
): Promise<ObjectId[]> {
  const isWanted = (object: ListedObject): boolean => object.codeHash === codeHash;
  const { answers } = await withPeers(access, scribes, signal, (links) => searchObjects(links, isWanted, minAnswers));
  return [...new Set(answers.flatMap(({ objects }) => objects.filter(isWanted).map(({ id }) => id)))];
}

/** Yields the bundles with this code hash. If one cannot be read, yields all the others first, and then throws. */
export async function* readBundles(
  access: Access,
  scribes: readonly string[],
  codeHash: string,
  maxBytes: number,
  signal?: AbortSignal,
  minAnswers?: number,
): AsyncGenerator<{ meta: Uint8Array; bytes: Uint8Array }, void> {
  const failures: unknown[] = [];
  for (const id of await findBundles(access, scribes, codeHash, signal, minAnswers)) {
    const bundle = await loadObject(access, scribes, id, maxBytes, signal).catch((error) => void failures.push(error));
    if (bundle !== undefined) yield bundle;
  }
  if (failures.length > 0) throw failures[0];
}

type Listings = Gathered<{ readonly address: string; readonly objects: readonly ListedObject[] }>;

/**
 * Lists the objects on each scribe. Once `enough` scribes have answered, or too many have failed, waits only briefly
 * for the remaining scribes.
 */
export async function listObjects(
  holders: readonly BlobHolder[],
  enough = majority(holders.length),
): Promise<Listings> {
  const list = async (holder: BlobHolder) => {
    const { objects } = await ask(holder, { kind: 'listObjects' }, 'objectList');
    return { address: holder.address, objects };
  };
  // The last argument keeps `askQuorum` waiting even if half of the addresses fail. Half of them do fail if the scribes
  // have moved, and `holders` lists both the old and the new address of each scribe.
  return await askQuorum(holders, enough, list, Math.min(enough, holders.length / 2));
}

/**
 * Lists the objects on the scribes, for a caller that looks for certain objects. If no listed object is wanted, then no
 * quorum has stored such an object. If too few scribes answer to show that, the call rejects with the errors of the
 * other scribes.
 *
 * @param minAnswers How many scribes must answer (`answersForAbsence`). A caller that does not know the configuration
 * leaves it out. Half of the scribes must then answer, which is enough only if the commit quorum is at least a
 * majority.
 */
export async function searchObjects(
  holders: readonly BlobHolder[],
  isWanted: (object: ListedObject) => boolean,
  minAnswers = Math.max(1, holders.length / 2),
): Promise<Listings> {
  const isSettled = ({ answers }: Listings): boolean =>
    answers.length >= minAnswers || answers.some(({ objects }) => objects.some(isWanted));
  // Wait for more than a majority only if that is needed, because a hung scribe delays such a listing.
  let listings = await listObjects(holders);
  if (!isSettled(listings) && minAnswers > majority(holders.length)) listings = await listObjects(holders, minAnswers);
  if (isSettled(listings)) return listings;
  throw failure('too few scribes have reported what they have stored', listings.failed, 'not-executed');
}

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} has ${bytes} bytes; the limit is ${limit}`);

/**
 * Fetches an object's descriptor from any scribe. If no scribe supplies it, rejects with the error of a scribe that
 * failed, or with RANGE_GONE if every scribe says that it has no such object.
 */
export async function describeObject(holders: readonly BlobHolder[], id: ObjectId): Promise<Descriptor> {
  const descriptor = await askAny(holders, `object ${id}`, holders.length, async (holder) => {
    const { descriptor } = await ask(holder, { kind: 'describeObject', id }, 'objectDescription');
    if (idOf(descriptor) !== id)
      throw new ScriptoriumError('CORRUPT', 'the scribe sent the descriptor of another object');
    return descriptor;
  });
  // Learn the scribes' zones now, so that even the first blocks are read from a scribe in the caller's zone.
  await askQuorum(
    holders.flatMap((holder) => {
      const located = holder.locate?.();
      return located ? { address: holder.address, located } : [];
    }),
    1,
    ({ located }) => located,
  );
  return descriptor;
}

/**
 * The objects that have failed their hash check. `piecesOfObject(sources, …)` reads such an object from one source at a
 * time. Each value says which source to try next, as an index into `sources`.
 */
const suspects = new Map<ObjectId, number>();

/**
 * Yields the pieces of an object, and checks its hash. Throws as `readPiece` and `checkedPieces` do. Pieces normally
 * come from several sources, so a wrong hash does not show which copy is bad. After a wrong hash, the next calls for
 * that object therefore read from one source each, until a call succeeds or every source has been tried.
 */
export async function* piecesOfObject(
  sources: readonly BlobSource[],
  id: ObjectId,
  totals: Totals,
): AsyncGenerator<Piece, void> {
  const turn = suspects.get(id) ?? sources.length;
  const alone = sources[turn];
  suspects.delete(id);
  try {
    yield* checkedPieces(
      totals,
      readBlob(alone ? [alone] : sources, id, totals.bytes, { stepBytes: SNAPSHOT_BLOCK_BYTES }),
    );
  } catch (cause) {
    if (alone === undefined && !(cause instanceof WrongHash)) throw cause;
    if (sources.length > 1) suspects.set(id, alone === undefined ? 0 : turn + 1);
    // If only one source was read, report any error as a wrong hash. Passing on an error such as RANGE_GONE would
    // wrongly suggest that no source has the object.
    throw new WrongHash(`a copy of object ${id} on ${sources.map(({ address }) => address).join(' or ')}`);
  }
}

/** Yields the blocks of an object in order, each in its own buffer. Throws as `piecesOfObject` does. */
export async function* blocksOf(
  sources: readonly BlobSource[],
  id: ObjectId,
  totals: Totals,
): AsyncGenerator<Uint8Array, void> {
  let left = totals.bytes;
  for await (const { data } of piecesOfObject(sources, id, totals)) {
    yield data.subarray(0, left);
    left -= SNAPSHOT_BLOCK_BYTES;
  }
}
