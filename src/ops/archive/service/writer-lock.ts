/**
 * Keeps an archive to one history. A cluster that is started from a copy of the disks has the id and the archive of the original,
 * and stores do not all refuse a conditional write. So a leader writes only if the end of the archive is in its own log, and
 * only while one object, the writer lock, has its name. Who replaces another's name waits. If that other still leads, it puts its name
 * back and archives a new entry, which the copy's log can never have.
 *
 * The times decide only who wins. If both should write, both notice, and readers refuse what disagrees.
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

/** The holder reads the lock so often, and trusts what it has read for less long than a rival waits. */
export const WRITER_LOCK_MILLIS = { read: 1000, trust: 2000, wait: 3000 };
/** Longer than the wait, so that of two rivals one gets through. */
const REFUSED_MILLIS = 5000;
const SCAN_MILLIS = 5000;
/** A large folder is slow to list. Scanning takes at most this share of the time. */
const SCAN_SHARE = 0.02;
/** Histories that have parted never meet again, so the newest objects tell. */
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
  /** Of its batch. A snapshot does not have them. */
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
  /** Where the next scan begins, and the one after it. They overlap, since another writer may lag. */
  #scanFrom: [Index, Index] = [0, 0];
  /** The keys from there on that this leader has written or compared, each with its last entry. */
  readonly #known = new Map<string, Index>();
  /** An object of another history. It counts while it is there, also when the log that contradicted it is dropped. */
  #foreign: Name | null = null;

  /** Writes to `archive` do not pass `beforeWrite`. It is closed when `signal` is aborted. */
  constructor(worker: BuiltInContext, scribes: StoredHistory, archive: Archive, signal: AbortSignal) {
    this.#worker = worker;
    this.#scribes = scribes;
    this.#archive = archive;
    this.#signal = signal;
    this.#alarms = worker.alarms.until(signal);
    signal.addEventListener('abort', () => archive.close());
  }

  /** `end`: the last entry in the archive. Rejects with WRONG_CLUSTER if another cluster writes there, or has. */
  async take(end: Index): Promise<void> {
    if (this.#wasRefused) await sleep(REFUSED_MILLIS, this.#signal);
    this.#scanFrom = [end, end];
    await this.#scan();
    // A write of the last leader may arrive late, and look like an answer.
    this.#isHeld ||= (await this.#ask()) || (await this.#askAgain());
    if (!this.#isHeld) throw this.#refusal('another cluster with this id writes to the archive');
    await this.confirm();
    this.#wasRefused = false;
  }

  /** Before each put and delete. It costs no request while the lock is read in time. */
  async beforeWrite(key?: string): Promise<void> {
    if (!this.#isHeld) throw new ScriptoriumError('CLOSED', 'this worker does not hold the writer lock of the archive');
    if (systemClock.now() >= this.#trustedUntil) await this.confirm();
    const name = key === undefined ? null : (parseSegmentKey(key) ?? parseSnapshotKey(key));
    if (name !== null) this.#known.set(keyOf(name), lastIn(name));
  }

  /** The holder calls it each second. Rejects like `take`. */
  confirm(): Promise<void> {
    this.#confirming ??= this.#confirm().finally(() => {
      this.#confirming = null;
    });
    return this.#confirming;
  }

  /** The holder calls it now and then, for writers that have not asked. Rejects like `take`. */
  async scanIfDue(): Promise<void> {
    if (systemClock.now() >= this.#scanAt) await this.#scan();
  }

  /** Spares the next leader the wait. */
  async release(): Promise<void> {
    await this.beforeWrite();
    this.#isHeld = false;
    await this.#archive.putWriterLock('');
  }

  async #ask(): Promise<boolean> {
    const { incarnation } = this.#worker;
    const holder = await holderOf(this.#archive);
    await this.#archive.putWriterLock(incarnation);
    if (holder === '' && !this.#wasRefused) return true;
    await sleep(WRITER_LOCK_MILLIS.wait, this.#signal);
    await this.#scan();
    return [incarnation, ''].includes(await holderOf(this.#archive));
  }

  async #askAgain(): Promise<boolean> {
    await sleep(WRITER_LOCK_MILLIS.wait, this.#signal);
    await this.#scan();
    return await this.#ask();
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
      `the archive has another history: entry ${lastIn(found)} in ${keyOf(found)} is not this cluster's`,
    );
  }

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

  /** Null if the object is damaged or gone. */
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

  /** Terms alone do not tell: the copy of a running virtual machine goes on in the same one. */
  async #isOwn({ index, term, millis, bytes }: Entry): Promise<boolean> {
    if (index > this.#worker.tailIndex()) return false;
    const own = await this.#scribes.batchAt(index, this.#signal);
    if (own !== null)
      return own.term === term && own.timestampMillis === millis && Buffer.compare(own.bytes, bytes ?? own.bytes) === 0;
    // Of a log that was dropped, only snapshots tell.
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
 * Whether the leader with this incarnation writes to the archive. If not, only the cold data blobs there are known to be its own: a copy
 * of a cluster and its original give the same ids to different data blobs. Rejects with STORE_FAILED.
 */
export const isLockedBy = async (archive: Archive, leader: string | null): Promise<boolean> =>
  (await holderOf(archive)) === leader;

/** Empty if there is none. */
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
