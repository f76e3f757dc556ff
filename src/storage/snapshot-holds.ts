/**
 * A new snapshot replaces the previous one, and drops the entries that it covers. A copy of a store that loads more slowly
 * than the writer saves snapshots would therefore never start. So the reader of a snapshot *holds* that snapshot and the
 * entries after it: the log hides them from `firstIndex`, but goes on storing them for whoever asks by index.
 *
 * This file has the reader's side, which is the same for both kinds of log, and the bounds. A hold begins when the
 * snapshot is loaded. It passes to the iteration over the pieces, then to the next read or follower that begins behind the
 * snapshot, and ends with that iteration. The reader may die or forget its iteration, so a hold expires unless it is
 * renewed. The log's side is in kept-history.ts and in ../apps/logs/state/hidden-logs.ts.
 *
 * Holding every replaced snapshot for a while would need no word from the readers, but would multiply the space of
 * logs that nobody reads.
 */
import { idleClock } from '../base/clock.ts';

/** A hold expires this long after it was last renewed. */
export const HOLD_MILLIS = 60_000;
/** Each snapshot holds about this much of the entries that it covers, for followers that are slightly behind. */
export const STRETCH_BYTES = 4 * 2 ** 20;
/** Holds keep at most about this much of a log's covered entries, and as much of its replaced snapshots. */
export const maxHeldBytesOf = (snapshotBytes: number): number => 256 * 2 ** 20 + 8 * snapshotBytes;

const RENEW_MILLIS = 5000;
/** An iteration that has not moved for this long no longer renews its hold. */
const IDLE_MILLIS = 600_000;
/** The most holds of one log that wait for an iteration. A further hold ends the oldest. */
const MAX_WAITING = 64;

/** What one reader needs of a log. */
export interface Hold {
  /** The number by which the log knows the snapshot, or 0 if the reader needs no pieces any more. */
  readonly snapshot: number;
  /** The reader needs the entries after this index. */
  readonly position: number;
  readonly isEnded: boolean;
}

/** Tells the log of a hold that is new, renewed or ended. It never throws: a reader then just goes on without a hold. */
export type TellLog = (hold: Hold) => void;

class ReaderHold implements Hold {
  snapshot: number;
  position: number;
  isEnded = false;
  readonly tell: () => void;
  /** Cancels the timer that renews the hold, or that ends its wait for an iteration. */
  cancelTimer = (): void => {};
  #idleMillis = 0;

  constructor(snapshot: number, position: number, tellLog: TellLog) {
    this.snapshot = snapshot;
    this.position = position;
    this.tell = () => tellLog(this);
  }

  /** Notes that the reader has moved, and keeps renewing the hold. */
  moved(): void {
    const hasLapsed = this.#idleMillis >= IDLE_MILLIS;
    this.#idleMillis = 0;
    if (hasLapsed) this.#renew();
  }

  keepRenewing(): void {
    this.cancelTimer();
    this.cancelTimer = idleClock.setTimer(RENEW_MILLIS, () => {
      this.#idleMillis += RENEW_MILLIS;
      if (this.#idleMillis < IDLE_MILLIS) this.#renew();
    });
  }

  #renew(): void {
    this.tell();
    this.keepRenewing();
  }

  end(): void {
    this.cancelTimer();
    this.isEnded = true;
    this.tell();
  }
}

type Items<Item> = AsyncGenerator<Item, void, undefined>;

/** The pieces of one snapshot, a group at a time (base/flattened.ts). */
export type PieceGroups = Items<Generator<Buffer, void, undefined>>;
/** Wraps an iteration over the pieces of one snapshot, so that the snapshot is held meanwhile. */
type HoldPieces = (pieces: PieceGroups) => PieceGroups;

/** The holds of the readers in one process. A `Key` names a log. */
export class SnapshotHolds<Key> {
  /** The holds that no iteration has at the moment, oldest first. */
  readonly #waiting = new Map<Key, ReaderHold[]>();

  /**
   * Prepares for reading the snapshot with the number `snapshot`, which covers the entries up to `index`.
   * @param holdsNow If true, the hold begins with this call. Otherwise it begins with the first step of an iteration.
   */
  forSnapshot(log: Key, snapshot: number, index: number, newTeller: () => TellLog, holdsNow: boolean): HoldPieces {
    const begin = (): ReaderHold => {
      const hold = new ReaderHold(snapshot, index, newTeller());
      hold.tell();
      return hold;
    };
    const first = holdsNow ? this.#wait(log, begin()) : null;
    return (pieces) => this.#alongPieces(log, pieces, () => this.#take(log, (hold) => hold === first) ?? begin());
  }

  async *#alongPieces(log: Key, pieces: PieceGroups, begin: () => ReaderHold): PieceGroups {
    const hold = begin();
    hold.keepRenewing();
    try {
      for await (const group of pieces) {
        hold.moved();
        yield group;
      }
      hold.snapshot = 0;
    } finally {
      this.#leave(log, hold, hold.snapshot === 0);
    }
  }

  /**
   * Lets an iteration over entries take over the hold of a snapshot that has been read to its end. Returns `items` itself
   * if no such hold waits at the index `from`.
   * @param limit If it is given, the reader may ask for more afterwards. So the hold then waits for the next iteration.
   * @param positionOf Returns the index of the last entry that `items` has fetched, or less.
   */
  alongEntries<Item>(
    log: Key,
    { from, limit }: { readonly from?: number | undefined; readonly limit?: number | undefined },
    items: Items<Item>,
    positionOf: () => number,
  ): Items<Item> {
    const fits = ({ snapshot, position }: Hold): boolean => snapshot === 0 && (from ?? position + 1) === position + 1;
    const hold = this.#take(log, fits);
    return hold === null ? items : this.#alongEntries(log, hold, items, positionOf, limit !== undefined);
  }

  async *#alongEntries<Item>(
    log: Key,
    hold: ReaderHold,
    items: Items<Item>,
    positionOf: () => number,
    isPart: boolean,
  ): Items<Item> {
    let goesOn = false;
    hold.keepRenewing();
    try {
      for await (const item of items) {
        yield item;
        if (positionOf() <= hold.position) continue;
        hold.position = positionOf();
        hold.moved();
      }
      goesOn = isPart;
    } finally {
      this.#leave(log, hold, goesOn);
    }
  }

  #leave(log: Key, hold: ReaderHold, goesOn: boolean): void {
    if (goesOn) this.#wait(log, hold).tell();
    else hold.end();
  }

  #wait(log: Key, hold: ReaderHold): ReaderHold {
    const waiting = [...(this.#waiting.get(log) ?? []), hold];
    if (waiting.length > MAX_WAITING) waiting.shift()!.end();
    this.#waiting.set(log, waiting);
    hold.cancelTimer();
    // An iteration that takes the hold over must have time to renew it before it expires.
    hold.cancelTimer = idleClock.setTimer(HOLD_MILLIS - 2 * RENEW_MILLIS, () =>
      this.#take(log, (each) => each === hold)?.end(),
    );
    return hold;
  }

  /** Removes the newest waiting hold that `fits`, and returns it. */
  #take(log: Key, fits: (hold: ReaderHold) => boolean): ReaderHold | null {
    const waiting = this.#waiting.get(log) ?? [];
    const at = waiting.findLastIndex(fits);
    if (at < 0) return null;
    if (waiting.length === 1) this.#waiting.delete(log);
    const hold = waiting.splice(at, 1)[0]!;
    hold.cancelTimer();
    return hold;
  }
}
