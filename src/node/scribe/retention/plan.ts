/**
 * The retention policy of a scribe, as pure functions: where the log should start, and which snapshots to keep.
 * log-start.ts carries out the decisions. A snapshot is called "whole" if it is verified and undamaged.
 *
 * The log's "start" is the index just before its first entry. The start is always 0, or the index of a whole snapshot
 * on the same disk. Moving the start to a newer snapshot drops the entries that this snapshot covers.
 *
 * Old entries ("history") are still useful to the archive and to readers that lag. So before the start moves to a newer
 * snapshot, the scribe waits for three things:
 * - The configured retention has passed.
 * - The archive has the entries.
 * - No reader holds the entries (holds.ts).
 *
 * Each wait also ends when the log reaches some size, so the log cannot grow without bound. All three are skipped when
 * the disk is short of space.
 */

import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import type { Retention } from '../../../wire/objects.ts';

/**
 * A reader that is slower than the writers must not keep old entries for ever. So its hold is ignored once the log
 * after a snapshot has reached the largest of `bytes`, a multiple of the configured retention, and a multiple of the
 * snapshot's size. A reader that is faster than the writers never gets there: while it copies one snapshot and the log
 * up to the next, the log grows by less than it has copied.
 */
const HOLD_LIMIT = { bytes: 256 * 1024 * 1024, retentions: 8, snapshots: 4 };
/**
 * The limit for another scribe. A sick scribe must not fill the disks of the healthy ones, and it keeps what it has
 * got.
 */
const SCRIBE_HOLD_LIMIT = { bytes: 0, retentions: 3, snapshots: 3 / 4 };
/** At most this many snapshots are kept only because a reader is still reading them. */
const MAX_HELD = 2;

/** A verified snapshot on this disk. */
export interface KeptSnapshot {
  /** The last log entry that the snapshot covers. */
  readonly index: Index;
  readonly bytes: number;
  readonly isWhole: boolean;
  /**
   * How long the entries that the snapshot covers are kept: until `logBytes` reaches `retention.bytes`, or `ageMillis`
   * reaches `retention.millis`.
   */
  readonly retention: Retention;
  /** Time since the snapshot was verified, or since the scribe started, whichever is shorter. */
  readonly ageMillis: number;
  /** Size of the log after the snapshot. */
  readonly logBytes: number;
  /** False if the log does not contain the snapshot's last entry, because this scribe is behind. */
  readonly isReached: boolean;
}

/** Describes the data that a scribe keeps because the archive does not have it yet. */
export interface Unarchived {
  /** The archive has all entries up to this index. Infinite if there is no archive. */
  readonly archived: Index;
  /** Maximum bytes of log to keep for the archive. The same limit applies separately to dead data blobs. */
  readonly maxUnarchivedBytes: number;
}

export interface RetentionFacts<Kept extends KeptSnapshot> extends Unarchived {
  /** Size of the log on this disk after the entry `archived`. */
  readonly unarchivedBytes: number;
  readonly logStart: Index;
  /** Oldest first. */
  readonly snapshots: readonly Kept[];
  /**
   * For each reader, the index after which it still needs the log. A reader of a snapshot needs the log after that
   * snapshot, so it is listed with the snapshot's index.
   */
  readonly holds: readonly Index[];
  /** Those of the `holds` whose readers are no scribes. */
  readonly longHolds: readonly Index[];
  /** The first entry that the disk cannot read; infinite if there is none. */
  readonly firstDamaged: Index;
  readonly isShortOfSpace: boolean;
  /**
   * True if the disk may have no room for the next data blobs. Old entries are then kept only for the archive. The
   * configured retention and the readers' holds no longer count.
   */
  readonly crowdsOutDataBlobs?: boolean;
}

/** Returns the snapshot after which the log should start from now on; null if the start should stay where it is. */
export function nextStart<Kept extends KeptSnapshot>(facts: RetentionFacts<Kept>): Kept | null {
  const { logStart, snapshots, holds, firstDamaged, isShortOfSpace } = facts;
  assert(isOldestFirst(snapshots), 'retention gets the snapshots in the order of the log');
  const later = snapshots.filter(({ index, isWhole }) => isWhole && index > logStart);
  const awaited = facts.unarchivedBytes > facts.maxUnarchivedBytes ? Number.POSITIVE_INFINITY : facts.archived;
  const isDue = ({ index, bytes, retention, ageMillis, logBytes, isReached }: Kept): boolean => {
    if (isShortOfSpace || !isReached) return true;
    if (index > awaited) return false;
    if (facts.crowdsOutDataBlobs === true || (retention.bytes === 0 && retention.millis === 0)) return true;
    const needsLog = (hold: Index): boolean => logStart <= hold && hold < index;
    const limit = facts.longHolds.some(needsLog) ? HOLD_LIMIT : SCRIBE_HOLD_LIMIT;
    if (holds.some(needsLog))
      return logBytes >= Math.max(limit.bytes, limit.retentions * retention.bytes, limit.snapshots * bytes);
    return logBytes >= retention.bytes || ageMillis >= retention.millis;
  };
  // If old entries or the snapshot at the log's start are damaged, move the start past the damage immediately. A repair
  // may never come, because it needs another scribe's copy, and the other scribes may have dropped their copies.
  const isStartSound = logStart === 0 || snapshots.some(({ index, isWhole }) => isWhole && index === logStart);
  const sound = later.find(({ index }) => !isStartSound || index >= firstDamaged);
  return later.findLast((snapshot) => snapshot === sound || isDue(snapshot)) ?? null;
}

const isOldestFirst = (snapshots: readonly KeptSnapshot[]): boolean =>
  snapshots.every(({ index }, position) => position === 0 || snapshots[position - 1]!.index <= index);

/**
 * Returns the snapshots to drop, which are all except these:
 * - the snapshot at the start of the log, and the next whole snapshot after it;
 * - the newest snapshot, and the newest whole one;
 * - up to MAX_HELD snapshots that are being read, unless the disk is short of space.
 *
 * The snapshot at the start and the newest one are kept even if they are damaged, because they may still be repaired.
 * But if the disk also has a whole snapshot with the same index, that one is kept in place of the damaged one.
 */
export function snapshotsToDrop<Kept extends KeptSnapshot>(facts: RetentionFacts<Kept>): readonly Kept[] {
  const { logStart, snapshots, holds, isShortOfSpace } = facts;
  const whole = snapshots.filter(({ isWhole }) => isWhole);
  const at = (index: Index | undefined): Kept | undefined =>
    whole.findLast((kept) => kept.index === index) ?? snapshots.findLast((kept) => kept.index === index);
  const next = whole.find(({ index }) => index > logStart);
  const held = isShortOfSpace ? [] : snapshots.filter(({ index }) => holds.includes(index)).slice(0, MAX_HELD);
  const kept = [at(logStart), at(next?.index), whole.at(-1), at(snapshots.at(-1)?.index), ...held];
  const dropped = snapshots.filter((snapshot) => !kept.includes(snapshot));
  assert(whole.length === 0 || !dropped.includes(whole.at(-1)!), 'the newest whole snapshot is never dropped');
  return dropped;
}
