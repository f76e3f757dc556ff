/**
 * Decides where a scribe's log starts, and which snapshots it keeps. The log starts at index 0 or at a whole, verified
 * snapshot on the same disk. So history is kept by leaving the start at an older snapshot for a while.
 */
import type { Index } from '../../../core/types.ts';
import type { Retention } from '../../../wire/objects.ts';

/** A hold lasts until the log after a snapshot has this many times the bytes that are retained anyway. */
const HOLD_FACTOR = 3;
/** With a large state, snapshots are a state's size apart. A hold lasts for at least this part of that. */
const HOLD_SHARE = 3 / 4;
/** Snapshots that are kept only because they are being read. */
const MAX_HELD = 2;

/** A verified snapshot on this disk. */
export interface KeptSnapshot {
  readonly index: Index;
  readonly bytes: number;
  readonly isWhole: boolean;
  readonly retention: Retention;
  /** Time since it was verified, or since the scribe has started. */
  readonly ageMillis: number;
  /** Size of the log after it. */
  readonly logBytes: number;
  /** False if the log does not hold its last entry, because the scribe is behind. */
  readonly isReached: boolean;
}

/** What a scribe keeps for the archive. */
export interface Unarchived {
  /** The archive needs nothing up to this entry. Infinite if there is no archive. */
  readonly archived: Index;
  /** So much log is kept for it at most, and so much of dead data blobs. */
  readonly maxUnarchivedBytes: number;
}

export interface RetentionFacts<Kept extends KeptSnapshot> extends Unarchived {
  /** Size of the log on this disk after the entry `archived`. */
  readonly unarchivedBytes: number;
  readonly logStart: Index;
  /** Oldest first. */
  readonly snapshots: readonly Kept[];
  /** For each reader, the entry after which it needs the log. A reader of a snapshot needs the log after that. */
  readonly holds: readonly Index[];
  /** The first entry that the disk cannot read; infinite if there is none. */
  readonly firstDamaged: Index;
  readonly isShortOfSpace: boolean;
  /** History for readers is then given up, but not what the archive lacks. */
  readonly crowdsOutDataBlobs?: boolean;
}

/** The snapshot at which the log is to start from now on; null if it stays where it is. */
export function nextStart<Kept extends KeptSnapshot>(facts: RetentionFacts<Kept>): Kept | null {
  const { logStart, snapshots, holds, firstDamaged, isShortOfSpace } = facts;
  const later = snapshots.filter(({ index, isWhole }) => isWhole && index > logStart);
  const awaited = facts.unarchivedBytes > facts.maxUnarchivedBytes ? Number.POSITIVE_INFINITY : facts.archived;
  const isDue = ({ index, bytes, retention, ageMillis, logBytes, isReached }: Kept): boolean => {
    if (isShortOfSpace || !isReached) return true;
    if (index > awaited) return false;
    if (facts.crowdsOutDataBlobs === true || (retention.bytes === 0 && retention.millis === 0)) return true;
    const isHeld = holds.some((hold) => logStart <= hold && hold < index);
    if (isHeld) return logBytes >= Math.max(HOLD_FACTOR * retention.bytes, HOLD_SHARE * bytes);
    return logBytes >= retention.bytes || ageMillis >= retention.millis;
  };
  // Damaged history may be beyond repair, since the other scribes drop theirs too.
  const isStartSound = logStart === 0 || snapshots.some(({ index, isWhole }) => isWhole && index === logStart);
  const sound = later.find(({ index }) => !isStartSound || index >= firstDamaged);
  return later.findLast((snapshot) => snapshot === sound || isDue(snapshot)) ?? null;
}

/**
 * The snapshots to drop. These stay: the start of the log, the next start, the newest, and those that are being read. A
 * damaged one stays while there is no whole one to take its place, since it may be repaired.
 */
export function snapshotsToDrop<Kept extends KeptSnapshot>(facts: RetentionFacts<Kept>): readonly Kept[] {
  const { logStart, snapshots, holds, isShortOfSpace } = facts;
  const whole = snapshots.filter(({ isWhole }) => isWhole);
  const at = (index: Index | undefined): Kept | undefined =>
    whole.findLast((it) => it.index === index) ?? snapshots.findLast((it) => it.index === index);
  const next = whole.find(({ index }) => index > logStart);
  const held = isShortOfSpace ? [] : snapshots.filter(({ index }) => holds.includes(index)).slice(0, MAX_HELD);
  const kept = [at(logStart), at(next?.index), whole.at(-1), at(snapshots.at(-1)?.index), ...held];
  return snapshots.filter((snapshot) => !kept.includes(snapshot));
}
