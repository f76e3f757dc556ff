/** Stores packs (see wire/pack.ts) on a quorum of scribes and reads them from any, over links that stay open; and lists what the scribes have. */

import { idleClock, pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { ListedPack, PackCall } from '../../wire/object-protocol.ts';
import {
  blocksIn,
  checkPiece,
  deadBy,
  lostBlock,
  MAX_PACK_BYTES,
  MAX_PIECE_BLOCKS,
  NO_CATALOG,
  PACK_BLOCK_BYTES,
  type PackCatalog,
  type PackName,
  type Piece,
  piecesOf,
  sizeOf,
} from '../../wire/pack.ts';
import { MAX_PLAN_BYTES } from '../../wire/pack-plan.ts';
import { beyondEnd, type PackRange } from '../../wire/ticket.ts';
import type { Access } from '../security.ts';
import { ask, askAny, askQuorum, type Callee, failure, type Gathered, type Peer, Peers, withPeers } from './peers.ts';
import { ReadWindow, TicketIssuer } from './tickets.ts';

export interface PackStore {
  /**
   * Resolves when the pack, of 1 to MAX_PACK_BYTES bytes, is fsynced on a quorum. `bytes` must never change afterwards: a slow
   * scribe may still be sent them. Rejects with the errors of the scribes, such as NO_SPACE or UNREACHABLE. Some may keep the
   * pack then, so its id must not be used for other bytes.
   */
  write(id: number, bytes: readonly Uint8Array[]): Promise<void>;
  /**
   * Like `write`, but each scribe takes the bytes from its own disk. `plans`, of MAX_PLAN_BYTES at most, are those of `PackPlan`, one
   * after the other. It also rejects with RANGE_GONE, BEYOND_TAIL or CORRUPT if too many scribes lack what they name, as when
   * they have dropped that part of the log. So keep the bytes until then, and `write` them under another id.
   */
  assemble(id: number, plans: readonly Uint8Array[]): Promise<void>;
  /**
   * Checked bytes from any scribe. Rejects with RANGE_GONE if every scribe says that it has no such pack, with CORRUPT, and with
   * UNREACHABLE or CONNECTION_LOST if one could not tell. Reads that are aligned to PACK_BLOCK_BYTES waste nothing.
   */
  read(id: number, offset: number, length: number): Promise<Uint8Array>;
  /**
   * A ticket with which `Client.readRanges` gets these ranges straight from a scribe, for 15 to 60 s. The client is sent the whole
   * blocks of PACK_BLOCK_BYTES that they touch. Null if no scribe takes tickets now. Rejects with TOO_LARGE unless these are 1 to
   * 192 blocks, and no range is empty.
   */
  ticketFor(ranges: readonly PackRange[]): Promise<Uint8Array | null>;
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

async function upload(scribe: Peer, pack: number, pieces: Iterable<Uint8Array>, signal: AbortSignal): Promise<void> {
  let before: Promise<unknown> | undefined;
  for (const piece of pieces) {
    const sent = ask(scribe, { kind: 'writePack', pack, piece }, 'packsNoted');
    sent.catch(() => {}); // reported when it is its turn
    await before;
    signal.throwIfAborted();
    before = sent;
  }
  await before;
}

/** Codes with which a scribe says that it cannot follow a plan. It would still take the bytes. */
const NO_SOURCE: readonly string[] = ['RANGE_GONE', 'BEYOND_TAIL', 'CORRUPT', 'WRONG_PROTOCOL'];
/** Once a quorum would take the bytes, the other scribes get this long to follow the plan. Their disks may hang. */
const OTHERS_MILLIS = 2000;

function assembleOn(scribes: readonly Peer[], quorum: number, call: PackCall): Promise<Gathered<Peer>> {
  const [answers, failed]: [Peer[], { address: string; error: unknown }[]] = [[], []];
  return new Promise((resolve) => {
    let cancel = (): void => {};
    const heard = (): void => {
      if (answers.length + failed.length === quorum)
        cancel = idleClock.setTimer(OTHERS_MILLIS, () => resolve({ answers, failed }));
    };
    const assemble = async (scribe: Peer): Promise<Peer> => {
      await ask(scribe, call, 'packsNoted').catch((error: unknown) => {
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

class ScribePacks implements PackStore {
  readonly #access: Access;
  readonly #members: PackMembers;
  readonly #writes: Peers;
  /** Reads have links of their own, so that they do not wait behind a pack that is being sent. */
  readonly #reads: Peers;
  /** The upload that goes on although a quorum has its pack. A scribe has one at most, because it holds the pack in memory. */
  readonly #late = new WeakMap<Peer, AbortController>();
  readonly #window = new ReadWindow();
  readonly #tickets = new TicketIssuer();

  constructor(access: Access, members: PackMembers) {
    this.#access = access;
    this.#members = members;
    this.#writes = new Peers(access);
    this.#reads = new Peers(access);
  }

  async write(id: number, bytes: readonly Uint8Array[]): Promise<void> {
    const size = sizeOf(bytes);
    if (size === 0 || size > MAX_PACK_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a pack of ${size} bytes; it must have 1 to ${MAX_PACK_BYTES}`);
    const pieces = shared(piecesOf({ clusterId: this.#access.clusterId, id }, bytes));
    const { scribes, quorum } = this.#current(this.#writes);
    const going = new Map(scribes.map((scribe) => [scribe, new AbortController()]));
    const stored = await askQuorum(scribes, quorum, async (scribe) => {
      await upload(scribe, id, pieces, going.get(scribe)!.signal).finally(() => going.delete(scribe));
      return scribe;
    });
    for (const [scribe, late] of going) {
      this.#late.get(scribe)?.abort();
      this.#late.set(scribe, late);
    }
    this.#checkQuorum(stored);
  }

  async assemble(id: number, plans: readonly Uint8Array[]): Promise<void> {
    const bytes = sizeOf(plans);
    if (bytes > MAX_PLAN_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a plan of ${bytes} bytes; the limit is ${MAX_PLAN_BYTES}`);
    const call = { kind: 'assemblePack', pack: id, plan: Buffer.concat(plans) } as const;
    const { scribes, quorum } = this.#current(this.#writes);
    this.#checkQuorum(await assembleOn(scribes, quorum, call));
  }

  /** The members may have changed meanwhile, and a copy on a scribe that has left is none. */
  #checkQuorum({ answers, failed }: Gathered<Peer>): void {
    const now = this.#current(this.#writes);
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

  async ticketFor(ranges: readonly PackRange[]): Promise<Uint8Array | null> {
    return await this.#tickets.issue(this.#current(this.#reads).scribes, ranges);
  }

  async retain(catalog: PackCatalog): Promise<void> {
    const { scribes, quorum } = this.#current(this.#writes);
    const call = { kind: 'retainPacks', catalog } as const;
    const { answers, failed } = await askQuorum(scribes, quorum, (scribe) => ask(scribe, call, 'packsNoted'));
    if (answers.length < quorum) throw failure('too few scribes have heard which packs to keep', failed, 'unknown');
  }

  close(): void {
    this.#writes.close();
    this.#reads.close();
  }

  #readBlocks(id: number, block: number, blocks: number): Promise<Uint8Array> {
    return this.#window.run(blocks, async () => {
      const sources = this.#current(this.#reads).scribes;
      return (await readPiece(sources, { clusterId: this.#access.clusterId, id }, block, blocks)).data;
    });
  }

  #current(peers: Peers): { readonly scribes: readonly Peer[]; readonly quorum: number } {
    const { scribes, quorum } = this.#members();
    this.#writes.keepOnly(scribes);
    this.#reads.keepOnly(scribes);
    return { scribes: peers.at(scribes), quorum };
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

type PackHolder = Callee<Extract<PackCall, { kind: 'readPack' }>>;
type PackSources = readonly PackHolder[];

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
 * together from the good blocks of each. Rejects with RANGE_GONE if no scribe has it, CORRUPT if no copy is good, or a
 * scribe's error.
 */
async function readPiece(sources: PackSources, name: PackName, block: number, blocks: number): Promise<Piece> {
  let isDamaged = false;
  try {
    return await askAny(sources, `pack ${name.id}`, 1, (holder) =>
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

/**
 * Yields a whole pack in order. The next piece is read while one is used. Throws RANGE_GONE if no scribe has it, CORRUPT
 * if no copy is good, or a scribe's error.
 */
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

/** Yields a whole pack in order, with `lostBlock` for each block that is damaged in every copy, and then calls `lost`. */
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

/** How long the scribes that stay get to fetch what they lack, before a removal is refused. */
const CATCH_UP_MILLIS = 3000;
const POLL_MILLIS = 200;

export interface PackList {
  readonly holder: PackHolder;
  /** The newest by which it has deleted. */
  readonly catalog: PackCatalog;
  readonly packs: readonly ListedPack[];
}

export interface FoundPack {
  readonly id: number;
  readonly size: number;
  /** Those that have it, whole or not. */
  readonly sources: readonly PackHolder[];
}

/** Waits only briefly for the others once `enough` have answered, or cannot. */
export const listPacks = (holders: readonly Callee<PackCall>[], enough: number): Promise<Gathered<PackList>> =>
  askQuorum(holders, enough, async (holder) => ({ holder, ...(await ask(holder, { kind: 'listPacks' }, 'packList')) }));

export const newestCatalog = (lists: readonly Pick<PackList, 'catalog'>[]): PackCatalog =>
  lists.reduce((newest, { catalog }) => (catalog.index > newest.index ? catalog : newest), NO_CATALOG);

/** The newest catalog of the scribes that answer soon. */
export const catalogOnScribes = (access: Access, scribes: readonly string[]): Promise<PackCatalog> =>
  withPeers(access, scribes, undefined, async (links) => newestCatalog((await listPacks(links, 1)).answers));

/** The packs on any of the lists that are not dead by `catalog`, by id; and the ids of the live ones that are on none. */
export function findPacks(
  lists: readonly PackList[],
  catalog: PackCatalog,
): { readonly found: readonly FoundPack[]; readonly lost: readonly number[] } {
  const isDead = deadBy(catalog);
  const found = new Map<number, FoundPack>();
  for (const { holder, packs } of lists) {
    for (const { id, size } of packs) {
      const known = found.get(id) ?? { size, sources: [] };
      if (!isDead(id)) found.set(id, { id, size: Math.max(size, known.size), sources: [...known.sources, holder] });
    }
  }
  return {
    found: [...found.values()].sort((one, other) => one.id - other.id),
    lost: catalog.live.filter((id) => !found.has(id)),
  };
}

/**
 * Resolves when the live packs are on a quorum of the scribes that stay, or on all that answer. Rejects with CHANGE_REFUSED if
 * they still lack some after a few seconds. The scribe that leaves is waited for until its link fails: it may have the only copy.
 */
export function awaitPassedOn(
  access: Access,
  leaving: string,
  staying: { readonly scribes: readonly string[]; readonly quorum: number },
): Promise<void> {
  return withPeers(access, [leaving, ...staying.scribes], undefined, async ([leaver, ...others]) => {
    const wholeOn = async (holders: readonly Peer[], enough: number): Promise<readonly PackList[]> => {
      const { answers } = await listPacks(holders, enough);
      return answers.map((list) => ({ ...list, packs: list.packs.filter(({ isDamaged }) => !isDamaged) }));
    };
    const own = await wholeOn([leaver!], 1);
    let answers = await wholeOn(others, staying.quorum);
    // Nobody knows which packs lose a copy with a scribe that is silent, so all must have enough.
    const atRisk = own.length > 0 ? own : answers;
    for (const end = systemClock.now() + CATCH_UP_MILLIS; ; answers = await wholeOn(others, staying.quorum)) {
      const catalog = newestCatalog([...own, ...answers]);
      const copies = new Map(findPacks(answers, catalog).found.map(({ id, sources }) => [id, sources.length]));
      const needed = Math.max(1, Math.min(staying.quorum, answers.length));
      const short = findPacks(atRisk, catalog).found.filter(({ id }) => (copies.get(id) ?? 0) < needed);
      if (short.length === 0) return;
      if (systemClock.now() >= end)
        throw new ScriptoriumError(
          'CHANGE_REFUSED',
          `without ${leaving}, too few scribes would have ${short.length} packs; try again when \`status\` shows none missing`,
        );
      await pause(POLL_MILLIS);
    }
  });
}
