/**
 * Prevents two clusters from writing different histories to one archive. A cluster that is started from a copy of the
 * disks has the same id and the same archive URL as the original. Not all stores support conditional writes, so the
 * lock is built from plain reads, plain writes and waiting:
 *
 * 1. A leader writes only if the newest objects in the archive match its own log. To check that, it runs a "scan": it
 *    lists the new segments and snapshots, and compares the last entry of each with its log. An object that does not
 *    match is called "foreign".
 * 2. The writer lock is an object that contains the incarnation (the random id) of one leader. Only that leader, the
 *    "holder", may write. It rereads the lock every second.
 * 3. A newcomer that overwrites the lock waits before it writes anything else. If the previous holder is still running,
 *    the holder takes the lock back during that wait, appends a random entry to its own log, and archives that entry.
 *    The newcomer's log can never contain that entry, so rule 1 keeps the newcomer out from then on.
 *
 * Timing decides only which cluster wins. Safety does not depend on it: if both clusters ever write, each detects the
 * other's objects, and readers of the archive refuse objects that contradict each other.
 */

import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex } from '../../../core/types.ts';
import type { BuiltInContext, StoredHistory } from '../../../node/worker/built-in-service.ts';
import type { Archive } from '../archive.ts';
import {
  keyOf,
  lastIn,
  parseSegmentKey,
  parseSnapshotKey,
  type SegmentName,
  type SnapshotName,
} from '../format/names.ts';
import { sleep } from './attempts.ts';

/**
 * Times in milliseconds:
 * - `read`: how often the holder rereads the lock.
 * - `trust`: for how long after such a read the holder may write without reading the lock again.
 * - `wait`: how long a leader that takes over the lock waits before it writes. This is longer than `trust`, so the
 *   previous holder notices the takeover first.
 */
export const WRITER_LOCK_MILLIS = { read: 1000, trust: 2000, wait: 3000 };
/**
 * How long a leader that failed to take the lock pauses before it tries again. This is longer than
 * `WRITER_LOCK_MILLIS.wait`, so that a rival leader can complete its takeover during the pause.
 */
const REFUSED_MILLIS = 5000;
const SCAN_MILLIS = 5000;
/** Listing a large folder is slow, so scans are spaced to take at most this share of the time. */
const SCAN_SHARE = 0.02;
/**
 * A scan compares only this many of the newest segments, and as many of the newest snapshots. Older objects need no
 * check: two logs that have diverged never match again, so a divergence also shows in the newest objects.
 */
const COMPARED_OBJECTS = 4;

export const OTHER_HISTORY: AlarmKind = {
  code: 'other-history',
  severity: 'warning',
  scope: 'cluster',
  costs: 'this cluster archives nothing',
  remedy: 'in a copy of a cluster, run `archive off`; in the original, end the copy and run `archive set NEW-URL`',
};

type Name = SegmentName | SnapshotName;

interface Entry extends EntryId {
  readonly millis: number;
  /** The bytes of the entry's batch. Absent if the entry is known only from a snapshot. */
  readonly bytes?: Uint8Array;
}

export class WriterLock {
  readonly #worker: BuiltInContext;
  readonly #scribes: StoredHistory;
  readonly #archive: Archive;
  readonly #signal: AbortSignal;
  readonly #alarms: Alarms;
  #isHeld = false;
  #wasRefused = false;
  #trustedUntil = Number.NEGATIVE_INFINITY;
  #confirming: Promise<void> | null = null;
  #scanAt = 0;
  /**
   * The log indexes at which the next two scans begin. The scans overlap, so that each range of the log is scanned
   * twice: a rival may add objects to a range that was already scanned.
   */
  #scanFrom: [Index, Index] = [0, 0];
  /** The objects in the scanned range that this leader has written or compared. Maps each key to its last log index. */
  readonly #known = new Map<string, Index>();
  /**
   * A foreign object that a scan has found. Writing is refused until that object is deleted from the archive. It must
   * be remembered, because the scribes may drop the entries that prove it foreign, and a new scan could then accept it.
   */
  #foreign: Name | null = null;

  /**
   * @param archive - A separate connection to the archive, for the lock's own requests. Unlike the connection that
   * archives the log, it must not call `beforeWrite`, which would refuse the very write that takes the lock.
   * @param signal - Aborting it closes `archive`.
   */
  constructor(worker: BuiltInContext, scribes: StoredHistory, archive: Archive, signal: AbortSignal) {
    this.#worker = worker;
    this.#scribes = scribes;
    this.#archive = archive;
    this.#signal = signal;
    this.#alarms = worker.alarms.until(signal);
    signal.addEventListener('abort', () => archive.close());
  }

  /**
   * Takes the lock. `end` is the index of the last archived entry. Rejects with WRONG_CLUSTER if another cluster is
   * writing to the archive, or has written to it.
   */
  async take(end: Index): Promise<void> {
    if (this.#wasRefused) await sleep(REFUSED_MILLIS, this.#signal);
    this.#scanFrom = [end, end];
    await this.#scan();
    // Try twice, because the first attempt can fail without a running rival. If the store delays the previous leader's
    // last write of the lock, that write can overwrite this leader's, which looks as if a rival took the lock back.
    this.#isHeld ||= (await this.#tryTake()) || (await this.#tryTakeAgain());
    if (!this.#isHeld) throw this.#refusal('another cluster with the same id is writing to the archive');
    await this.confirm();
    this.#wasRefused = false;
  }

  /** Rejects unless this leader may put or delete an object now. Sends no request if the lock was read recently. */
  async beforeWrite(key?: string): Promise<void> {
    if (!this.#isHeld) throw new ScriptoriumError('CLOSED', 'this worker does not hold the writer lock of the archive');
    if (systemClock.now() >= this.#trustedUntil) await this.confirm();
    const name = key === undefined ? null : (parseSegmentKey(key) ?? parseSnapshotKey(key));
    if (name !== null) this.#known.set(keyOf(name), lastIn(name));
  }

  /**
   * Rereads the lock, and takes it back if it was overwritten. The holder calls this every second. Rejects like `take`.
   */
  confirm(): Promise<void> {
    this.#confirming ??= this.#confirm().finally(() => {
      this.#confirming = null;
    });
    return this.#confirming;
  }

  /** If a scan is due, looks for objects that another cluster has written without the lock. Rejects like `take`. */
  async scanIfDue(): Promise<void> {
    if (systemClock.now() >= this.#scanAt) await this.#scan();
  }

  /** Empties the lock, so that the next leader can take it without waiting. */
  async release(): Promise<void> {
    await this.beforeWrite();
    this.#isHeld = false;
    await this.#archive.putWriterLock('');
  }

  /** Writes this leader's incarnation into the lock. Returns false if a rival takes the lock back during the wait. */
  async #tryTake(): Promise<boolean> {
    const { incarnation } = this.#worker;
    const holder = await holderOf(this.#archive);
    await this.#archive.putWriterLock(incarnation);
    if (holder === '' && !this.#wasRefused) return true;
    await sleep(WRITER_LOCK_MILLIS.wait, this.#signal);
    await this.#scan();
    return [incarnation, ''].includes(await holderOf(this.#archive));
  }

  async #tryTakeAgain(): Promise<boolean> {
    await sleep(WRITER_LOCK_MILLIS.wait, this.#signal);
    await this.#scan();
    return await this.#tryTake();
  }

  async #confirm(): Promise<void> {
    const { incarnation, logger } = this.#worker;
    const askedAt = systemClock.now();
    const holder = await holderOf(this.#archive);
    if (holder !== incarnation || this.#foreign !== null) await this.#scan();
    if (holder !== incarnation && this.#isHeld) {
      await this.#archive.putWriterLock(incarnation);
      if (holder !== '') {
        logger.warn(
          { holder },
          'another worker has taken the writer lock of the archive; that worker may belong to a copy of this cluster',
        );
        // Append the random entry of rule 3.
        this.#scribes.extend();
      }
    }
    this.#trustedUntil = askedAt + WRITER_LOCK_MILLIS.trust;
    this.#alarms.clear(OTHER_HISTORY);
  }

  async #scan(): Promise<void> {
    if (this.#foreign !== null && !(await this.#archive.has(keyOf(this.#foreign)))) this.#foreign = null;
    const found = this.#foreign ?? (await this.#findForeign());
    if (found === null) return;
    this.#foreign = found;
    throw this.#refusal(
      "the archive contains another cluster's history: " +
        `entry ${lastIn(found)} in ${keyOf(found)} does not match this cluster's log`,
    );
  }

  /** Returns a recent object that does not match this cluster's log, or null if there is none. */
  async #findForeign(): Promise<Name | null> {
    const lister = this.#archive.lister();
    const [from, next] = this.#scanFrom;
    const startedAt = systemClock.now();
    for (const names of [lister.segments(from), lister.snapshots(from)]) {
      const unknown: Name[] = [];
      for await (const name of names)
        if (!this.#known.has(keyOf(name)) && unknown.push(name) > COMPARED_OBJECTS) unknown.shift();
      for (const name of unknown) {
        const entry = await this.#lastEntryOf(name);
        if (entry === null) continue;
        if (!(await this.#isOwn(entry))) return name;
        this.#known.set(keyOf(name), entry.index);
      }
    }
    let end = next;
    for (const [key, index] of this.#known) {
      if (index < next) this.#known.delete(key);
      end = Math.max(end, index);
    }
    this.#scanFrom = [next, end];
    this.#scanAt = startedAt + Math.max(SCAN_MILLIS, (systemClock.now() - startedAt) / SCAN_SHARE);
    return null;
  }

  /** Reads the last entry that an object holds or covers. Returns null if the object is damaged or missing. */
  async #lastEntryOf(name: Name): Promise<Entry | null> {
    try {
      if ('index' in name) return { ...(await this.#archive.getSnapshot(name)).snapshot.id, millis: name.millis };
      const batch = (await this.#archive.getSegment(name)).batches.at(-1)!;
      return { index: lastIndex(batch), term: batch.term, millis: batch.timestampMillis, bytes: batch.bytes };
    } catch (error) {
      if (isUnreadable(error)) return null;
      throw error;
    }
  }

  /**
   * Returns whether an archived entry is in this cluster's log. Equal terms are not enough, because a clone of a
   * running virtual machine continues in the same term. So timestamps and bytes are compared too.
   */
  async #isOwn({ index, term, millis, bytes }: Entry): Promise<boolean> {
    if (index > this.#worker.tailIndex()) return false;
    const own = await this.#scribes.batchAt(index, this.#signal);
    if (own !== null)
      return own.term === term && own.timestampMillis === millis && Buffer.compare(own.bytes, bytes ?? own.bytes) === 0;
    // The scribes have dropped this part of the log. Accept the entry unless one of their snapshots contradicts it:
    // - A snapshot at the entry's index must have the entry's term and timestamp.
    // - A snapshot at a higher index must have at least the entry's term.
    return (await this.#scribes.snapshots()).every(({ id, timestampMillis }) =>
      id.index === index ? id.term === term && timestampMillis === millis : id.index < index || id.term >= term,
    );
  }

  #refusal(what: string): ScriptoriumError {
    this.#wasRefused = true;
    this.#trustedUntil = Number.NEGATIVE_INFINITY;
    this.#alarms.raise(OTHER_HISTORY, what);
    return new ScriptoriumError('WRONG_CLUSTER', `${what}; ${OTHER_HISTORY.remedy}`);
  }
}

/**
 * Returns whether the leader with this incarnation holds the writer lock. Rejects with STORE_FAILED if the store fails.
 *
 * If the result is false, trust only the cold data blobs in the archive, because those were verified. Any other data
 * blob might have been written by a copy of the cluster, which uses the same ids for different content.
 */
export const isLockedBy = async (archive: Archive, leader: string | null): Promise<boolean> =>
  (await holderOf(archive)) === leader;

/** Returns the incarnation in the lock, an empty string if nobody holds the lock, or 'unknown' if it is damaged. */
async function holderOf(archive: Archive): Promise<string> {
  try {
    return await archive.getWriterLock();
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return error.code === 'CORRUPT' ? 'unknown' : '';
  }
}

const isUnreadable = (error: unknown): error is ScriptoriumError =>
  isScriptoriumError(error) && (error.code === 'CORRUPT' || error.code === 'RANGE_GONE');
