/**
 * Drops the start of one log of a `DurableLog`, and its replaced snapshots, as far as holds allow (snapshot-holds.ts).
 * What a hold keeps stays in the journal, in front of the log's `firstIndex`, and is dropped when the hold has ended.
 *
 * Holds are not stored. After a restart, the entries that were kept stay for HOLD_MILLIS, because a reader in another
 * process may still need them. A disk that is nearly full ends all holds: a reader can start again, but a writer cannot.
 */
import { idleClock } from '../base/clock.ts';
import { isScriptoriumError } from '../base/errors.ts';
import type { Journal } from './journal.ts';
import { dropThrough, hiddenValueOf, type StoredSnapshot, snapshotSublog } from './log-snapshots.ts';
import type { LogState } from './log-state.ts';
import type { Reclaimer } from './reclaimer.ts';
import { HOLD_MILLIS, type Hold, maxHeldBytesOf, STRETCH_BYTES } from './snapshot-holds.ts';
import type { TickCommit } from './tick-commit.ts';

interface Parts {
  readonly journal: Journal;
  readonly commit: TickCommit;
  readonly reclaimer: Reclaimer;
}

export class KeptHistory {
  /** The entries up to this index stay dropped after a crash. */
  durablyDropped: number;
  readonly #log: LogState;
  readonly #parts: Parts;
  /** The holds in force, each with a function that cancels its expiry. A snapshot's number is its `firstPiece`. */
  readonly #holds = new Map<Hold, () => void>();
  /** The newest snapshot's hold on the last entries that it covers. */
  #stretch: Hold | null = null;

  constructor(log: LogState, parts: Parts) {
    this.#log = log;
    this.#parts = parts;
    this.durablyDropped = this.#droppedOf(log.sublog);
    if (log.keepsHistory) this.#holdStretch(this.durablyDropped);
  }

  /** Begins, renews or ends the hold of a reader. A hold on what is already gone has no effect. */
  tell(hold: Hold): void {
    if (this.#parts.commit.refusal !== null) return;
    const { sublog } = this.#log;
    const hasPieces = hold.snapshot === 0 || hold.snapshot > this.#droppedOf(snapshotSublog(sublog));
    if (!hold.isEnded && hasPieces && hold.position >= this.#droppedOf(sublog)) this.#add(hold);
    else this.#remove((each) => each === hold);
    this.#dropUnheld();
  }

  /** Ends all holds, to free their space. */
  readonly giveUp = (): void => {
    this.#remove(() => true);
    this.#dropUnheld();
  };

  /** Drops the entries up to `index`, even if they are held. Resolves when that is durable. */
  trim(index: number): Promise<void> {
    const { firstIndex, hidden } = this.#log;
    if (this.#stretch !== null && this.#stretch.position < index && index < firstIndex - 1) this.#holdStretch(index);
    this.#remove(({ position }) => position < index);
    return this.#write(Math.max(index, firstIndex - 1), this.#log.keepsHistory ? hidden.snapshot : null);
  }

  /** Makes `snapshot`, which covers the entries up to `index`, the log's snapshot. Resolves when that is durable. */
  switchTo(snapshot: StoredSnapshot, index: number): Promise<void> {
    const { sublog, lastIndex, hidden } = this.#log;
    // A snapshot that skips ahead must move the journal's log too. And one that covers damage must get rid of it.
    if (index > lastIndex || this.#parts.journal.damage().length > 0) this.#remove(() => true);
    else {
      const stretch = this.#positionWithin(sublog, index, STRETCH_BYTES);
      this.#holdStretch(stretch);
      const maxBytes = maxHeldBytesOf(Math.max(snapshot.bytes, hidden.snapshot?.bytes ?? 0));
      if ([...this.#holds.keys()].some((hold) => hold.position < stretch || hold.snapshot > 0)) {
        const lowestPosition = this.#positionWithin(sublog, index, maxBytes);
        const lowestPiece = this.#positionWithin(snapshotSublog(sublog), snapshot.firstPiece - 1, maxBytes) + 1;
        this.#remove((hold) => hold.position < lowestPosition || (hold.snapshot > 0 && hold.snapshot < lowestPiece));
      }
    }
    return this.#write(index, snapshot);
  }

  /** Returns the index of the last entry that the journal has dropped from one of its logs. */
  #droppedOf(sublog: number): number {
    return this.#parts.journal.sublog(sublog).logStart.index;
  }

  /** Returns the lowest position behind which the stored entries up to `index` take at most about `maxBytes`. */
  #positionWithin(sublog: number, index: number, maxBytes: number): number {
    const dropped = this.#droppedOf(sublog);
    if (index <= dropped) return dropped;
    return Math.max(dropped, this.#parts.journal.extent(sublog, index, maxBytes, dropped + 1).firstIndex - 1);
  }

  #holdStretch(position: number): void {
    this.#remove((hold) => hold === this.#stretch);
    this.#stretch = { snapshot: 0, position, isEnded: false };
    this.#add(this.#stretch);
  }

  #add(hold: Hold): void {
    const expire = (): void => {
      this.#remove((each) => each === hold);
      this.#dropUnheld();
    };
    this.#holds.get(hold)?.();
    this.#holds.set(hold, idleClock.setTimer(HOLD_MILLIS, expire));
    this.#parts.reclaimer.keepers.add(this.giveUp);
  }

  #remove(isOver: (hold: Hold) => boolean): void {
    for (const [hold, cancelExpiry] of this.#holds) {
      if (!isOver(hold)) continue;
      cancelExpiry();
      this.#holds.delete(hold);
      if (hold === this.#stretch) this.#stretch = null;
    }
    if (this.#holds.size === 0) this.#parts.reclaimer.keepers.delete(this.giveUp);
  }

  /** Returns the last entry and the last piece that neither a hold nor `snapshot`, which is at `index`, needs. */
  #unneeded(index: number, { firstPiece }: StoredSnapshot): { entry: number; piece: number } {
    const unneeded = { entry: index, piece: firstPiece - 1 };
    for (const { position, snapshot } of this.#holds.keys()) {
      unneeded.entry = Math.min(unneeded.entry, position);
      if (snapshot > 0) unneeded.piece = Math.min(unneeded.piece, snapshot - 1);
    }
    return unneeded;
  }

  /** If the journal refuses the change, the next snapshot or trim makes up for it. */
  #dropUnheld(): void {
    const log = this.#log;
    if (this.#parts.commit.refusal !== null || !log.keepsHistory) return;
    const snapshot = log.hidden.snapshot!;
    const { entry, piece } = this.#unneeded(log.firstIndex - 1, snapshot);
    if (entry === this.#droppedOf(log.sublog) && piece === this.#droppedOf(snapshotSublog(log.sublog))) return;
    try {
      this.#write(log.firstIndex - 1, snapshot).catch(() => {});
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
    }
  }

  /** Lets the log begin behind `index`. The same atomic step stores where `snapshot` lies, unless that is null. */
  #write(index: number, snapshot: StoredSnapshot | null): Promise<void> {
    const log = this.#log;
    const { commit, reclaimer } = this.#parts;
    const { entry, piece } = snapshot === null ? { entry: index, piece: 0 } : this.#unneeded(index, snapshot);
    const onDurable = (): void => {
      this.durablyDropped = entry;
      reclaimer.dropped();
    };
    if (snapshot === null) return commit.apply([dropThrough(log.sublog, entry)], onDurable);
    const keepsHistory = entry < index || piece < snapshot.firstPiece - 1;
    const hidden = { snapshot, fence: log.hidden.fence, coveredIndex: keepsHistory ? index : null };
    const ofHidden = { ...dropThrough(snapshotSublog(log.sublog), piece), value: hiddenValueOf(hidden) };
    const durable = commit.apply([dropThrough(log.sublog, entry), ofHidden], onDurable);
    log.hidden = hidden;
    log.keepsHistory = keepsHistory;
    return durable;
  }
}
