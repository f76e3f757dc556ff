/**
 * Keeps the archive up to date while this worker leads. The archive service (archiver.ts) creates an `Uploader` when
 * the worker becomes the leader, and stops it when the worker steps down.
 *
 * About once a second, the newly committed batches are uploaded as one object, called a segment. Segments are written
 * in order, and a snapshot is written only after the log up to its index. So the archive can be restored at all times.
 * The uploader has no durable state of its own: the next leader finds the end of the archive in the store, and
 * continues from there.
 *
 * The work is divided into runs. A run starts at the current end of the archive, and ends in one of two cases:
 * - The store has lost objects. The next run finds the end of what is left, and uploads the rest again.
 * - The scribes have dropped data that is not archived yet. The next run starts at a newer snapshot, leaving a gap.
 *
 * A lost data blob does not stop the archive. The log is archived without it. Snapshots wait for it, except for a
 * snapshot that the archive needs in order to resume after a gap.
 */

import { shown } from '../../../base/alarms/alarms.ts';
import { NOTABLE_MILLIS } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type ArchiveSetting, type Batch, type EntryId, type Index, lastIndex } from '../../../core/types.ts';
import type { BuiltInContext, StoredHistory } from '../../../node/worker/built-in-service.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive, Guard, ReadSnapshotBlobs } from '../archive.ts';
import { firstMillisOf } from '../format/contents.ts';
import { segmentKey, snapshotKey } from '../format/names.ts';
import { DAY_MILLIS } from '../plan/retention.ts';
import { prune } from '../prune.ts';
import { Attempts, isGone, type Job, sleep } from './attempts.ts';
import type { End } from './end.ts';
import { findEnd, findGaps, type Gap } from './end.ts';
import { ArchiveMaintenance, type MaintenanceParts } from './maintenance.ts';
import { type OwnArchive, openArchive } from './open.ts';
import { Prerequisites } from './prerequisites.ts';
import { type ArchiveProgress, FAILING_ARCHIVE, LOST_HISTORY } from './status.ts';
import { DUE_MILLIS, SEGMENT_BYTES, Tail } from './tail.ts';
import { WRITER_LOCK_MILLIS, WriterLock } from './writer-lock.ts';

const POLL_MILLIS = 1000;
/** To resume after a gap, the uploader may request a snapshot. That is costly, so it does so at most this often. */
const ORDER_MILLIS = 30_000;
/**
 * How long the uploader tries to resume at a snapshot with all its data blobs, before it leaves out the lost ones. The
 * archive keeps such a flaw until retention deletes the snapshot, so a loss that is soon repaired should leave none.
 */
const WHOLE_START_MILLIS = 30_000;
/** Retention deletes old objects hourly. The first time comes sooner, because a leader may not last for an hour. */
const PRUNE_MILLIS = { first: 60_000, next: 3_600_000 };
/**
 * A restore must read every segment after its snapshot, so a new snapshot is requested after about this many segments
 * (an hour of steady writes).
 */
export const SNAPSHOT_SEGMENTS = 4000;
/**
 * A large snapshot is costlier to take, and so is requested less often. For each 8 MiB part of the previous snapshot,
 * the uploader waits for at least this many segments. For example, after 80 MiB it waits for 10,000 segments.
 */
const SEGMENTS_FOR_PART = 1000;
const MAX_GAPS = 16;
const WATCH_MILLIS = 5000;

/** The state of one run (see the top of this file). `signal` is aborted when the run ends. */
interface Run {
  readonly archive: Archive;
  readonly prerequisites: Prerequisites;
  readonly canaries: CanaryObjects;
  readonly signal: AbortSignal;
}

type Readers = Pick<MaintenanceParts, 'mayEvict' | 'suspects'>;

export class Uploader {
  /** The archive's setting from the log. Only the retention and tiering may change during an uploader's life. */
  setting: ArchiveSetting;
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #stopping = new AbortController();
  /** Aborted when the uploader gives up its work. An upload that fails afterwards is no reason for an alarm. */
  readonly #retiring = new AbortController();
  /** The newest committed batches, buffered in memory until they are uploaded. */
  readonly #tail = new Tail(systemClock);
  readonly #scribes: StoredHistory;
  readonly #attempts: Attempts;
  readonly #readers: Readers;
  #archive: Archive | null = null;
  #writerLock: WriterLock | null = null;
  /**
   * Scrubs and repairs archived objects, and moves cold data blobs between the scribes and the archive. It lives longer
   * than a run, because it must copy cold data blobs back to the scribes even while no run can start.
   */
  #maintenance: ArchiveMaintenance | null = null;
  /** The last entry that can be restored. Null until the end of the archive has been found. */
  #index: Index | null = null;
  #snapshotIndex: Index = 0;
  #snapshotParts = 0;
  /** The last archived index, recorded when the scribes turn out to have dropped later data. Otherwise -1. */
  #lostAfter: Index = -1;
  /** Timestamp of the oldest entry that is known not to be archived. */
  #oldestMillis: number | null = null;
  #gaps: readonly Gap[] = [];
  #hasLostObjects = false;
  #orderAt = 0;
  /** When the uploader first tried to resume at a snapshot; null if it has resumed since. */
  #resumingSince: number | null = null;
  /** Timestamp of the last archived entry. */
  #lastMillis = 0;
  /** Time of the last archived or requested snapshot. If there is none, the time of the archive's first entries. */
  #snapshotMillis: number | null = null;
  #pruneAt = systemClock.now() + PRUNE_MILLIS.first;
  #onAdvance: () => void = () => {};

  constructor(worker: BuiltInContext, setting: ArchiveSetting, own: OwnArchive, readers: Readers) {
    this.#readers = readers;
    this.setting = setting;
    this.#worker = worker;
    this.#own = own;
    this.#scribes = worker.openHistory(this.#stopping.signal);
    this.#attempts = new Attempts(worker.alarms.until(this.#retiring.signal), 'archiving fails');
    this.#oldestMillis = worker.loggedMillis();
    void this.#keepRunning();
  }

  get progress(): ArchiveProgress {
    const now = this.#worker.loggedMillis();
    const isCaughtUp = this.#index !== null && this.#index >= this.#worker.commitIndex();
    const errors = this.#worker.alarms.list(FAILING_ARCHIVE).map(({ detail }) => detail);
    return {
      index: this.#index,
      lagMillis: isCaughtUp ? 0 : Math.max(1, now - (this.#oldestMillis || now)),
      snapshotIndex: this.#maintenance?.isSnapshotFaulty ? 0 : this.#snapshotIndex,
      gaps: this.#gaps.filter(({ millis }) => now - millis < DAY_MILLIS).map(({ from, to }) => ({ from, to })),
      lastError: errors.join('; ') || null,
      ...(this.#maintenance && { scrub: this.#maintenance.stats }),
    };
  }

  /** The background work on archived objects. Null until the archive is open. */
  get maintenance(): ArchiveMaintenance | null {
    return this.#maintenance;
  }

  committed(batch: Batch): void {
    if (lastIndex(batch) > (this.#index ?? 0)) this.#oldestMillis ||= batch.timestampMillis;
    this.#tail.add(batch);
  }

  /**
   * Uploads everything that is committed now, releases the writer lock, and stops. Resolves when that is done, or after
   * `millis`. If archiving is already failing, it does not wait.
   */
  flush(millis: number): Promise<void> {
    const commit = this.#worker.commitIndex();
    return new Promise((resolve) => {
      const cancel = systemClock.setTimer(this.#attempts.isFailing ? 0 : millis, resolve);
      this.#onAdvance = () => {
        if ((this.#index ?? 0) < commit && !this.#stopping.signal.aborted) return this.#tail.hurry();
        this.#onAdvance = () => {};
        const end = (): void => {
          this.stop();
          cancel();
          resolve();
        };
        this.#retiring.abort();
        Promise.resolve(this.#writerLock?.release()).then(end, end);
      };
      this.#onAdvance();
    });
  }

  stop(): void {
    this.#retiring.abort();
    this.#stopping.abort(new ScriptoriumError('CLOSED', 'this worker no longer writes to this archive'));
    this.#tail.hurry();
    this.#archive?.close();
    this.#onAdvance();
  }

  async #keepRunning(): Promise<void> {
    const stopping = this.#stopping.signal;
    while (!stopping.aborted) {
      const ending = new AbortController();
      const end = (): void => ending.abort(stopping.reason);
      stopping.addEventListener('abort', end);
      let hasLost = false;
      try {
        const [run, after] = await this.#attempts.repeat('opening', ending.signal, () => this.#open(ending.signal));
        this.#attempts.forget();
        // These background loops reject when the run ends, which is no error.
        this.#uploadSnapshots(run).catch(() => {});
        this.#report(run).catch(() => {});
        this.#holdWriterLock(run).catch(() => {});
        this.#watchGaps(run).catch(() => {});
        this.#untilLoss(run).then(
          () => {
            hasLost = true;
            end();
            this.#tail.hurry();
          },
          () => {},
        );
        await this.#uploadLog(run, after);
      } catch (error) {
        if (isGone(error)) this.#lostAfter = this.#index ?? 0;
        // It is normal for an empty archive to begin at a snapshot.
        if (isGone(error) && this.#lostAfter > 0)
          this.#worker.logger.warn({ error: shown(error) }, 'the archive must resume at a snapshot');
      }
      if (hasLost) {
        this.#index = 0;
        this.#lostAfter = -1;
      }
      stopping.removeEventListener('abort', end);
      end();
    }
  }

  /** Finds the end of the archive and takes the writer lock. Returns a new run, and the entry after which it starts. */
  async #open(signal: AbortSignal): Promise<[Run, EntryId]> {
    const worker = this.#worker;
    const open = (guard?: Guard): Archive => openArchive(this.setting, worker, this.#own, guard);
    this.#writerLock ??= new WriterLock(worker, this.#scribes, open(), this.#stopping.signal);
    const writerLock = this.#writerLock;
    this.#archive ??= open((key) => writerLock.beforeWrite(key));
    const archive = this.#archive;
    this.#maintenance ??= new ArchiveMaintenance({
      worker,
      archive,
      setting: this.setting,
      scribes: this.#scribes,
      signal: this.#stopping.signal,
      archivedIndex: () => this.#index ?? 0,
      snapshotIndex: () => this.#snapshotIndex,
      holdsWriterLock: () =>
        writerLock.beforeWrite().then(
          () => true,
          () => false,
        ),
      ...this.#readers,
    });
    const end = await findEnd(archive, this.#index ?? (await this.#scribes.archivedIndex()), signal);
    await writerLock.take(end.id.index);
    this.#tail.skipThrough(end.id);
    this.#snapshotIndex = end.snapshot?.index ?? 0;
    this.#snapshotParts = end.snapshot?.parts ?? 0;
    this.#snapshotMillis = end.startMillis;
    this.#index = end.id.index;
    // The scribes have dropped data after `#lostAfter`. Unless another leader has meanwhile archived entries beyond
    // that index, resume at a snapshot.
    if (end.id.index <= this.#lostAfter) return await this.#beginAtSnapshot(archive, end, signal);
    return [this.#newRun(archive, end, 0, signal), end.id];
  }

  #newRun(archive: Archive, { dataBlobs, keys }: End, start: Index, signal: AbortSignal): Run {
    const since = (): Index => Math.max(start, this.#index ?? 0);
    // Let the scrubber find the loss now. It raises the alarm, and uploads a data blob that comes back.
    const lost = (ids: readonly number[]): void =>
      void this.#maintenance?.demandDataBlobs(ids, since()).catch(() => {});
    const parts = { worker: this.#worker, archive, scribes: this.#scribes, signal, since, lost };
    return { archive, signal, prerequisites: new Prerequisites(parts, dataBlobs), canaries: new CanaryObjects(keys) };
  }

  /**
   * Resumes archiving at the scribes' newest snapshot. Requests a new snapshot if the newest is too old, or if the
   * scribes have deleted data blobs that it needs.
   */
  async #beginAtSnapshot(archive: Archive, end: End, signal: AbortSignal): Promise<[Run, EntryId]> {
    this.#resumingSince ??= systemClock.now();
    const acceptsLoss = systemClock.now() - this.#resumingSince >= WHOLE_START_MILLIS;
    const beginAt = async (snapshot: Snapshot | undefined): Promise<[Run, EntryId]> => {
      if (snapshot === undefined || snapshot.id.index <= end.id.index)
        throw new ScriptoriumError('RANGE_GONE', `there is no snapshot after entry ${end.id.index} to resume from`);
      const run = this.#newRun(archive, end, snapshot.id.index, signal);
      this.#oldestMillis = Math.min(this.#oldestMillis ?? snapshot.timestampMillis, snapshot.timestampMillis);
      // Only a data blob that is still live may be left out. If a dead one is lost, a newer snapshot does without it.
      await this.#putSnapshot(run, snapshot, acceptsLoss ? await run.prerequisites.liveNow() : undefined);
      this.#noteGap(end.id.index, snapshot);
      this.#advance(snapshot.id.index, snapshot.timestampMillis);
      return [run, snapshot.id];
    };
    try {
      return await beginAt((await this.#scribes.snapshots()).at(-1));
    } catch (error) {
      if (!isGone(error) || systemClock.now() < this.#orderAt) throw error;
      this.#orderAt = systemClock.now() + ORDER_MILLIS;
      return await beginAt(await this.#worker.takeSnapshot());
    }
  }

  #noteGap(last: Index, { id: { index }, timestampMillis: millis }: Snapshot): void {
    const { logger } = this.#worker;
    const from = last + 1;
    const to = index - 1;
    logger.info({ index }, 'the archive begins at a snapshot');
    // An archive that has lost all its objects begins again at this snapshot. That loss needs an alarm of its own. It
    // is not reported as a gap, because a gap lies between two archived entries.
    if (last === 0 && this.#hasLostObjects)
      this.#worker.alarms.raise(LOST_HISTORY, `the archive was lost, and begins again at entry ${index}`, {
        forMillis: NOTABLE_MILLIS,
      });
    if (last === 0 || from > to) return;
    logger.error({ from, to }, 'entries were dropped before they were archived; a restore to them is impossible');
    this.#gaps = [...this.#gaps, { from, to, millis }].slice(-MAX_GAPS);
  }

  /**
   * Uploads the log after `start`. While one segment is being written, the next is collected, and its data blobs and
   * bundles are uploaded. Rejects when the run ends, or with RANGE_GONE if the scribes have dropped needed data.
   */
  async #uploadLog(run: Run, start: EntryId): Promise<never> {
    const { archive, prerequisites, canaries, signal } = run;
    let putting: Promise<unknown> = Promise.resolve();
    try {
      for (let after = start; ; ) {
        const batches = await this.#attempts.repeat(
          'reading the log',
          signal,
          () => this.#gather(after, signal),
          isGone,
        );
        const firstMillis = firstMillisOf(batches);
        const last = batches.at(-1)!;
        this.#oldestMillis = Math.min(this.#oldestMillis || firstMillis, firstMillis);
        const uploadPrerequisites = () => prerequisites.ofSegment(batches);
        const dataBlobs = await this.#attempts.repeat('data blobs and code', signal, uploadPrerequisites, isGone);
        await putting;
        putting = this.#attempts
          .repeat('log', signal, () => archive.putSegment({ batches, dataBlobs }, signal))
          .then((name) => canaries.putSegment(segmentKey(name)))
          .then(() => this.#advance(lastIndex(last), last.timestampMillis));
        putting.catch(() => {}); // The error is thrown later, when `putting` is awaited.
        after = { index: lastIndex(last), term: last.term };
      }
    } finally {
      await putting;
    }
  }

  /** Waits for the batches of the next segment. Takes them from memory if possible, and otherwise from the scribes. */
  async #gather(after: EntryId, signal: AbortSignal): Promise<readonly Batch[]> {
    for (const tail = this.#tail; ; await tail.changed()) {
      signal.throwIfAborted();
      tail.skipThrough(after);
      const until = tail.first === undefined ? this.#worker.commitIndex() : tail.first.firstIndex - 1;
      if (until > after.index) return await this.#scribes.log(after, until, SEGMENT_BYTES, signal);
      const batches = tail.take();
      if (batches.length > 0) return batches;
    }
  }

  #advance(index: Index, millis: number): void {
    const { first } = this.#tail;
    const isCaughtUp = index >= this.#worker.commitIndex();
    this.#oldestMillis = isCaughtUp ? null : first?.firstIndex === index + 1 ? first.timestampMillis : millis;
    this.#index = index;
    this.#resumingSince = null;
    this.#lastMillis = millis;
    this.#snapshotMillis ??= millis;
    this.#tail.release(index);
    this.#onAdvance();
  }

  /** Sends the archived index to the scribes. It is repeated even if unchanged, because a scribe may have restarted. */
  async #report({ signal }: Run): Promise<never> {
    for (; ; await sleep(POLL_MILLIS, signal)) this.#scribes.markArchived(this.setting.url, this.#index ?? 0);
  }

  async #holdWriterLock({ signal }: Run): Promise<unknown> {
    const repeat = async (job: Job, work: () => Promise<void>): Promise<never> => {
      for (;;) {
        await sleep(WRITER_LOCK_MILLIS.read, signal);
        await this.#attempts.once(job, signal, work).catch(() => {});
      }
    };
    const writerLock = this.#writerLock!;
    return await Promise.all([
      repeat('writer lock', () => writerLock.confirm()),
      repeat('looking for other writers', () => writerLock.scanIfDue()),
    ]);
  }

  /** Finds the gaps that earlier leaders have left, and looks again after each repair, which may have filled a gap. */
  async #watchGaps({ archive, signal }: Run): Promise<never> {
    for (;;) {
      const repaired = this.#maintenance?.stats.repaired;
      const find = () => findGaps(archive, this.#worker.loggedMillis() - DAY_MILLIS, signal);
      this.#gaps = (await this.#attempts.repeat('looking for gaps', signal, find)).slice(-MAX_GAPS);
      do await sleep(WATCH_MILLIS, signal);
      while (this.#gaps.length === 0 || this.#maintenance?.stats.repaired === repaired);
    }
  }

  /**
   * Resolves when the store is found to have lost objects. This needs a check of its own, because uploads may still
   * succeed after a loss, although the archive may no longer be restorable.
   */
  async #untilLoss({ archive, canaries, signal }: Run): Promise<void> {
    for (;;) {
      await sleep(WATCH_MILLIS, signal);
      const key = await this.#attempts.repeat('looking for losses', signal, () => canaries.missing(archive, signal));
      if (key !== null && (await this.#maintenance?.repairAlone(key).catch(() => false))) continue;
      this.#hasLostObjects ||= key !== null;
      if (key !== null) return this.#worker.logger.error({ key }, 'the archive has lost objects; refilling it');
    }
  }

  /**
   * Polls the scribes for new snapshots, which any worker may have verified, and uploads them. Retention runs in the
   * same loop, so it never overlaps the upload of a snapshot.
   */
  async #uploadSnapshots(run: Run): Promise<never> {
    const { signal } = run;
    const upload = async (): Promise<void> => {
      const isDue = ({ id }: Snapshot): boolean => id.index > this.#snapshotIndex && id.index <= (this.#index ?? 0);
      const due = (await this.#scribes.snapshots()).filter(isDue);
      // An older snapshot may be unreadable or deleted by now. That must not prevent the upload of the newest.
      for (const older of due.slice(0, -1)) await this.#putSnapshot(run, older).catch(() => {});
      if (due.length > 0) await this.#putSnapshot(run, due.at(-1)!);
      await this.#snapshotIfDue();
    };
    for (;;) {
      await sleep(POLL_MILLIS, signal);
      await this.#attempts.once('snapshots', signal, upload).catch(() => {});
      if (systemClock.now() >= this.#pruneAt)
        await this.#attempts.once('retention', signal, () => this.#prune(run)).catch(() => {});
    }
  }

  /**
   * Requests a snapshot after a day of writes, or after many segments. Without new snapshots, retention can delete
   * nothing and restores take ever longer, and a slowly growing log rarely triggers a snapshot by itself.
   */
  async #snapshotIfDue(): Promise<void> {
    const millis = this.#lastMillis - (this.#snapshotMillis ?? this.#lastMillis);
    // This estimates the number of segments since the snapshot: about one per DUE_MILLIS, but at most one per entry.
    const segments = Math.min(millis / DUE_MILLIS, (this.#index ?? 0) - this.#snapshotIndex);
    const isDue =
      millis >= DAY_MILLIS || segments >= Math.max(SNAPSHOT_SEGMENTS, SEGMENTS_FOR_PART * this.#snapshotParts);
    if (!isDue || !this.#worker.takesSnapshots()) return;
    this.#snapshotMillis = this.#lastMillis;
    await this.#worker.takeSnapshot();
  }

  /** Uploads a snapshot. Rejects with RANGE_GONE if it needs a lost data blob whose id is not in `mayLack`. */
  async #putSnapshot(run: Run, snapshot: Snapshot, mayLack?: ReadonlySet<number>): Promise<void> {
    const { archive, prerequisites, canaries, signal } = run;
    const dataBlobs = await prerequisites.ofSnapshot(snapshot, mayLack);
    const demanded = dataBlobs.live.filter((id) => mayLack?.has(id) !== true);
    await this.#maintenance?.demandDataBlobs(demanded, snapshot.id.index);
    await this.#maintenance?.examineCode(snapshot);
    const read: ReadSnapshotBlobs = (chunks) => this.#scribes.blocks(snapshot, chunks, signal);
    const name = await archive.putSnapshot({ snapshot, dataBlobs }, read, signal);
    canaries.putSnapshot(snapshotKey(name), name.index >= (this.#index ?? 0));
    this.#snapshotIndex = snapshot.id.index;
    this.#snapshotParts = name.parts;
    this.#snapshotMillis = snapshot.timestampMillis;
    prerequisites.forgetBefore(snapshot.id.index);
  }

  async #prune({ archive, signal }: Run): Promise<void> {
    const { logger, loggedMillis } = this.#worker;
    const days = this.setting.retentionDays;
    this.#pruneAt = systemClock.now() + PRUNE_MILLIS.first;
    if (days === undefined) return;
    // Use the earlier of the log's time and the local time, so that one clock jumping ahead cannot expire the history.
    const nowMillis = Math.min(loggedMillis(), systemClock.wallMillis());
    const { deletedObjects, damage } = await prune(archive, { days, nowMillis, signal });
    this.#pruneAt = systemClock.now() + PRUNE_MILLIS.next;
    if (deletedObjects > 0) logger.info({ deletedObjects, days }, 'old objects were deleted from the archive');
    if (damage.length > 0) throw new ScriptoriumError('CORRUPT', damage.join('; '));
  }
}

/**
 * Tracks a few objects of the archive that must exist, called canaries. If a canary is missing, the store was emptied
 * or rolled back to an older copy.
 */
class CanaryObjects {
  /** The key of the object from which a restore of the latest state would start. Retention never deletes it. */
  #first: string | null;
  /** The key of the object at the end of the archive. */
  #last: string | null;
  /**
   * The value of `#last` at the previous check. The next check looks for this key and not for `#last`, because `#last`
   * may have been written after a loss, and would then exist despite the loss.
   */
  #lastBefore: string | null;

  constructor(keys: End['keys']) {
    this.#first = keys?.first ?? null;
    this.#last = this.#lastBefore = keys?.last ?? null;
  }

  putSegment(key: string): void {
    this.#first ??= key;
    this.#lastBefore ??= key;
    this.#last = key;
  }

  /**
   * Records an uploaded snapshot. It becomes `#first`, because retention may now delete older objects.
   * @param isAtEnd - Whether no entry after the snapshot is archived yet.
   */
  putSnapshot(key: string, isAtEnd: boolean): void {
    this.#first = key;
    if (isAtEnd) this.#last = key;
  }

  /** Resolves with the key of a canary that is missing, or with null. Rejects if the store fails. */
  async missing(archive: Pick<Archive, 'has'>, signal: AbortSignal): Promise<string | null> {
    const last = this.#last;
    for (const key of new Set([this.#first, this.#lastBefore]))
      if (key !== null && !(await archive.has(key, signal))) return key;
    this.#lastBefore = last;
    return null;
  }
}
