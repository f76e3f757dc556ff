/**
 * Issues and uses read tokens (wire/read-token.ts), with which a client reads data blobs directly from the scribes.
 *
 * A worker fetches a secret key from each scribe, and signs the permitted ranges with each key (`ReadTokenIssuer`). The
 * client shows the token to any of those scribes (`TokenReader`).
 *
 * Neither the worker nor the client waits long for an unreachable scribe, because the client can always read the same
 * bytes through a worker.
 */
import { idleClock, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { DataBlobRange } from '../../core/types.ts';
import { checked, MAX_PIECE_BLOCKS, pieceIn } from '../../wire/blob.ts';
import { blocksOf, fitsReadToken, macOf, RANGES, READ_TOKEN, type ReadToken } from '../../wire/read-token.ts';
import type { Access } from '../security.ts';
import { ask, askAny, askQuorum, type Peer, Peers } from './peers.ts';

/**
 * Age limits for a scribe's key on a worker, in milliseconds:
 * - `renewed`: at this age, the worker fetches the key again.
 * - `used`: at this age, the worker stops signing with the key. A scribe accepts a key for at least 30 s after handing
 *   it out, so a client still has time to use a token that was signed at the last moment.
 */
const KEY_MILLIS = { renewed: 5000, used: 15_000 };

/** Signs read tokens on a worker, and caches the scribes' keys. */
export class ReadTokenIssuer {
  readonly #keys = new WeakMap<Peer, { readonly key: Uint8Array; readonly askedAt: number }>();
  #renewal: Promise<unknown> = Promise.resolve();
  #renewAt = 0;

  /**
   * Returns an encoded token for `ranges`, or null if no scribe's key is available. Rejects with TOO_LARGE if the
   * ranges do not fit into one token.
   */
  async issue(scribes: readonly Peer[], ranges: readonly DataBlobRange[]): Promise<Uint8Array | null> {
    if (!fitsReadToken(ranges))
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a read token must cover 1 to ${MAX_PIECE_BLOCKS} blocks of 4 KiB, and no range may be empty; split a larger read over several tokens`,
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

/**
 * Reads a token's ranges from one of the token's scribes, and checks the checksums. Returns the blocks, still encoded.
 */
export async function redeem({ ranges, scribes }: ReadToken, scribe: Peer): Promise<Uint8Array> {
  const { mac } = scribes.find(({ address }) => address === scribe.address)!;
  const { piece } = await ask(scribe, { kind: 'readRanges', ranges, mac }, 'blobPiece');
  checked(pieceIn(piece, blocksOf(ranges)), 'its reply');
  return piece;
}

/** How many blocks one caller may read at a time. This keeps the caller within a scribe's limit for one link. */
const MAX_READING_BLOCKS = 2 * MAX_PIECE_BLOCKS;
/** A smaller read counts as this many blocks, so that at most 16 reads are pending. */
const MIN_READ_BLOCKS = MAX_READING_BLOCKS / 16;

/** Limits how many blocks of data blobs one caller reads at a time. Further reads wait. */
export class ReadWindow {
  readonly #blocks = new Semaphore(MAX_READING_BLOCKS);

  run<T>(blocks: number, read: () => Promise<T>): Promise<T> {
    return this.#blocks.run(Math.max(MIN_READ_BLOCKS, blocks), read);
  }
}

/**
 * How long a read waits for the first link to any scribe. If no link opens in that time, later reads do not wait. They
 * fail immediately for as long as no link is open.
 */
const FIRST_LINK_MILLIS = 500;
/**
 * How long a read waits for one scribe before it also asks a second scribe. This is longer than the default of
 * `askAny`. The client's own network may be the bottleneck, and a second reply would then only slow down the first.
 */
const SECOND_SCRIBE_MILLIS = 1000;
const REDIAL_MILLIS = 10_000;
/**
 * A scribe serves only a limited number of clients, so idle links are closed. A timer with this period closes them
 * when a whole period has passed without a read.
 */
const IDLE_MILLIS = 15_000;

/** Two ranges count as near each other if their starts are at most this far apart. */
const NEAR_BYTES = 1024 * 1024;

/** Reads from scribes with read tokens, in a client. */
export class TokenReader {
  readonly #peers: Peers;
  readonly #window = new ReadWindow();
  /** The pending requests, oldest first. */
  readonly #asked: { readonly scribe: Peer; readonly ranges: readonly DataBlobRange[] }[] = [];
  readonly #dialledAt = new WeakMap<Peer, number>();
  #firstLink = Promise.resolve();
  /** True if the last read has found no link to any scribe. */
  isCutOff = false;
  #reading = 0;
  #hasRead = false;
  #cancelIdle: (() => void) | null = null;

  constructor(access: Access) {
    this.#peers = new Peers({ ...access, readsDataBlobs: true });
  }

  /** Reads the token's ranges from any of its scribes, as `redeem` does. Stops asking once `isWanted` returns false. */
  async read(readToken: ReadToken, isWanted: () => boolean): Promise<Uint8Array> {
    const peers = this.#peers.at([...new Set(readToken.scribes.map(({ address }) => address))]);
    const readFrom = async (scribe: Peer): Promise<Uint8Array> => {
      if (!isWanted()) throw new ScriptoriumError('CLOSED', 'the read of these ranges was cancelled');
      const request = { scribe, ranges: readToken.ranges };
      this.#asked.push(request);
      return await redeem(readToken, scribe).finally(() => this.#asked.splice(this.#asked.indexOf(request), 1));
    };
    this.#reading++;
    this.#closeWhenIdle();
    try {
      await this.#reach(peers);
      return await this.#window.run(blocksOf(readToken.ranges), () =>
        askAny(
          peers.filter(isOpen),
          'the ranges of a read token',
          1,
          readFrom,
          SECOND_SCRIBE_MILLIS,
          this.#sharerOf(readToken.ranges),
        ),
      );
    } finally {
      this.#reading--;
      this.#hasRead = true;
    }
  }

  /**
   * Drops the links that have pending reads. Call this when a read has taken too long and is repeated through a worker,
   * so that the late replies do not use up the bandwidth.
   */
  abort(): void {
    for (const { scribe } of this.#asked) scribe.abort();
  }

  close(): void {
    this.#cancelIdle?.();
    this.#peers.close();
  }

  /**
   * Returns the scribe that is already being asked for bytes near the first of these ranges. Readers of logs that were
   * written at the same time ask for neighbouring ranges, and a scribe reads neighbours from its disk together. Returns
   * undefined if the ranges make a long read by themselves, because such reads are better spread over all scribes.
   */
  #sharerOf(ranges: readonly DataBlobRange[]): Peer | undefined {
    const { dataBlob, offset } = ranges[0]!;
    const isNear = (other: DataBlobRange): boolean =>
      other.dataBlob === dataBlob && Math.abs(other.offset - offset) <= NEAR_BYTES;
    if (ranges.filter(isNear).reduce((sum, { length }) => sum + length, 0) >= NEAR_BYTES / 4) return undefined;
    return this.#asked.findLast((request) => request.ranges.some(isNear))?.scribe;
  }

  /** Dials the scribes that have no link and were not dialled recently. Throws UNREACHABLE if no link is open. */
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

/** Dials all `scribes`. Resolves when one link is open, when all have failed, or after FIRST_LINK_MILLIS. */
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
