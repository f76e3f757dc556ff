/**
 * Both ends of a read token (wire/read-token.ts) that call scribes: the worker, which issues it, and the client, which reads with it. A
 * read token is only a shortcut. Neither may wait long for a scribe that it cannot reach, since a worker can deliver the same bytes.
 */
import { idleClock, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { DataBlobRange } from '../../core/types.ts';
import { checked, MAX_PIECE_BLOCKS, pieceIn } from '../../wire/blob.ts';
import { blocksOf, fitsReadToken, macOf, RANGES, READ_TOKEN, type ReadToken } from '../../wire/read-token.ts';
import type { Access } from '../security.ts';
import { ask, askAny, askQuorum, type Peer, Peers } from './peers.ts';

/** A scribe's key is asked for again after the first time, and used until the second. The scribe takes it for at least 30 s. */
const KEY_MILLIS = { renewed: 5000, used: 15_000 };

export class ReadTokenIssuer {
  readonly #keys = new WeakMap<Peer, { readonly key: Uint8Array; readonly askedAt: number }>();
  #renewal: Promise<unknown> = Promise.resolve();
  #renewAt = 0;

  /** Null if none of the scribes tells its key. Rejects with TOO_LARGE. */
  async issue(scribes: readonly Peer[], ranges: readonly DataBlobRange[]): Promise<Uint8Array | null> {
    if (!fitsReadToken(ranges))
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a read token is for 1 to ${MAX_PIECE_BLOCKS} blocks of 4 KiB, and no range is empty; make several tokens`,
      );
    if (systemClock.now() >= this.#renewAt) this.#renew(scribes);
    return this.#sign(scribes, ranges) ?? (await this.#renewal.then(() => this.#sign(scribes, ranges)));
  }

  #renew(scribes: readonly Peer[]): void {
    const askedAt = systemClock.now();
    this.#renewAt = askedAt + KEY_MILLIS.renewed;
    this.#renewal = askQuorum(scribes, 1, async (scribe) => {
      this.#keys.set(scribe, { key: (await ask(scribe, { kind: 'askReadTokenKey' }, 'readTokenKey')).key, askedAt });
    });
  }

  #sign(all: readonly Peer[], ranges: readonly DataBlobRange[]): Uint8Array | null {
    const encoded = RANGES.encode(ranges);
    const oldest = systemClock.now() - KEY_MILLIS.used;
    const scribes = all.flatMap((scribe) => {
      const known = this.#keys.get(scribe);
      return known === undefined || known.askedAt < oldest
        ? []
        : { address: scribe.address, mac: macOf(known.key, encoded) };
    });
    return scribes.length === 0 ? null : READ_TOKEN.encode({ ranges, scribes });
  }
}

/** Resolves with the checked piece, in the frame in which it came. `scribe` must be one of the read token's. */
export async function redeem({ ranges, scribes }: ReadToken, scribe: Peer): Promise<Uint8Array> {
  const { mac } = scribes.find(({ address }) => address === scribe.address)!;
  const { piece } = await ask(scribe, { kind: 'readRanges', ranges, mac }, 'blobPiece');
  checked(pieceIn(piece, blocksOf(ranges)), 'its reply');
  return piece;
}

/** Reads under way are kept below what one scribe takes on one link. A small one counts as MIN_READ_BLOCKS. */
const MAX_READING_BLOCKS = 2 * MAX_PIECE_BLOCKS;
const MIN_READ_BLOCKS = MAX_READING_BLOCKS / 16;

/** Bounds the reads of data blobs that one caller has under way. */
export class ReadWindow {
  readonly #blocks = new Semaphore(MAX_READING_BLOCKS);

  run<T>(blocks: number, read: () => Promise<T>): Promise<T> {
    return this.#blocks.run(Math.max(MIN_READ_BLOCKS, blocks), read);
  }
}

/** The first link is waited for this long. If it fails to come, later reads do not wait at all. */
const FIRST_LINK_MILLIS = 500;
/** Longer than between servers: where the client's own link is the narrow one, a second answer only slows down the first. */
const SECOND_SCRIBE_MILLIS = 1000;
const REDIAL_MILLIS = 10_000;
/** A scribe has room for a limited number of clients, so links are given back after one to two times this without a read. */
const IDLE_MILLIS = 15_000;

export class TokenReader {
  readonly #peers: Peers;
  readonly #window = new ReadWindow();
  /** Those who owe an answer, once for each. */
  readonly #asked: Peer[] = [];
  readonly #dialledAt = new WeakMap<Peer, number>();
  #firstLink = Promise.resolve();
  /** True if the last read has found no link to any scribe. */
  isCutOff = false;
  #reading = 0;
  #hasRead = false;
  #cancelIdle: (() => void) | null = null;

  constructor(access: Access) {
    this.#peers = new Peers(access);
  }

  /** See `redeem`. No scribe is asked once `isWanted` returns false. */
  async read(readToken: ReadToken, isWanted: () => boolean): Promise<Uint8Array> {
    const peers = this.#peers.at([...new Set(readToken.scribes.map(({ address }) => address))]);
    const readFrom = async (scribe: Peer): Promise<Uint8Array> => {
      if (!isWanted()) throw new ScriptoriumError('CLOSED', 'nobody waits for these ranges any more');
      this.#asked.push(scribe);
      return await redeem(readToken, scribe).finally(() => this.#asked.splice(this.#asked.indexOf(scribe), 1));
    };
    this.#reading++;
    this.#closeWhenIdle();
    try {
      await this.#reach(peers);
      return await this.#window.run(blocksOf(readToken.ranges), () =>
        askAny(peers.filter(isOpen), 'the ranges of a read token', 1, readFrom, SECOND_SCRIBE_MILLIS),
      );
    } finally {
      this.#reading--;
      this.#hasRead = true;
    }
  }

  /** Call this when a read has taken too long. Late answers would take the bandwidth that reading through a worker needs. */
  abort(): void {
    for (const scribe of this.#asked) scribe.abort();
  }

  close(): void {
    this.#cancelIdle?.();
    this.#peers.close();
  }

  async #reach(scribes: readonly Peer[]): Promise<void> {
    const now = systemClock.now();
    const due = scribes.filter(
      (scribe) => !scribe.hasLink && now - (this.#dialledAt.get(scribe) ?? -Infinity) >= REDIAL_MILLIS,
    );
    for (const scribe of due) this.#dialledAt.set(scribe, now);
    if (due.length > 0) this.#firstLink = firstLinkTo(due);
    if (!this.isCutOff && !scribes.some(isOpen)) await this.#firstLink;
    this.isCutOff = !scribes.some(isOpen);
    if (this.isCutOff) throw new ScriptoriumError('UNREACHABLE', 'no scribe of this read token can be reached');
  }

  #closeWhenIdle(): void {
    this.#cancelIdle ??= idleClock.setTimer(IDLE_MILLIS, () => {
      this.#cancelIdle = null;
      if (this.#reading > 0 || this.#hasRead) this.#closeWhenIdle();
      else this.#peers.keepOnly([]);
      this.#hasRead = false;
    });
  }
}

const isOpen = (scribe: Peer): boolean => scribe.isOpen;

/** Dials all. Resolves when one is open, when all have failed, or after FIRST_LINK_MILLIS. */
function firstLinkTo(scribes: readonly Peer[]): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel();
      resolve();
    };
    const cancel = setStallAwareTimeout(systemClock, FIRST_LINK_MILLIS, resolve);
    Promise.any(scribes.map((scribe) => scribe.open())).then(end, end);
  });
}
