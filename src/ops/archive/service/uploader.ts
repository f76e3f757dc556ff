/**
 * Keeps one archive up to date while this worker leads. It keeps nothing that matters: the next leader goes on from what the
 * store has. Segments are put in order, and a snapshot only when the log has reached it, so the archive is whole at all times.
 */

import { NOTABLE_MILLIS } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type ArchiveSetting, type Batch, type EntryId, type Index, lastIndex } from '../../../core/types.ts';
import type { BuiltInContext, StoredHistory } from '../../../node/worker/built-in-service.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive, Guard } from '../archive.ts';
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
/** A snapshot is costly, so one is ordered for the archive only so often. */
const ORDER_MILLIS = 30_000;
/** Leaders may change more often than every hour, so each prunes soon after its start. */
const PRUNE_MILLIS = { first: 60_000, next: 3_600_000 };
/**
 * A restore lists and reads each segment after its snapshot, so one is taken when there may be so many: once an hour. A large
 * state is worth more of them, for each part of 8 MiB.
 */
export const SNAPSHOT_SEGMENTS = 4000;
const SEGMENTS_FOR_PART = 1000;
const MAX_GAPS = 16;
const WATCH_MILLIS = 5000;

/** From an end of the archive until the scribes turn out to lack what follows. */
interface Run {
  readonly archive: Archive;
  readonly prerequisites: Prerequisites;
  readonly canaries: CanaryObjects;
  readonly signal: AbortSignal;
}

type Readers = Pick<MaintenanceParts, 'mayEvict' | 'suspects'>;

export class Uploader {
  /** Only its days of retention and its tiering may change. */
  setting: ArchiveSetting;
  readonly #worker: BuiltInContext;
  readonly #own: OwnArchive;
  readonly #stopping = new AbortController();
  readonly #tail = new Tail(systemClock);
  readonly #scribes: StoredHistory;
  readonly #attempts: Attempts;
  readonly #readers: Readers;
  #archive: Archive | null = null;
  #writerLock: WriterLock | null = null;
  /** It outlasts the runs: data blobs must come back from an archive that cannot go on. */
  #maintenance: ArchiveMaintenance | null = null;
  /** The last entry that can be restored; null until the store has told. */
  #index: Index | null = null;
  #snapshotIndex: Index = 0;
  #snapshotParts = 0;
  /** The scribes lack something that follows this entry; -1 if nothing is known to be lacking. */
  #lostAfter: Index = -1;
  /** Timestamp of the oldest entry that is known not to be archived. */
  #oldestMillis: number | null = null;
  #gaps: readonly Gap[] = [];
  #hasLostObjects = false;
  #orderAt = 0;
  /** Timestamps of the last archived entry, and of the newest snapshot or else of some early entry. */
  #lastMillis = 0;
  #snapshotMillis: number | null = null;
  #pruneAt = systemClock.now() + PRUNE_MILLIS.first;
  #advanced: () => void = () => {};

  constructor(worker: BuiltInContext, setting: ArchiveSetting, own: OwnArchive, readers: Readers) {
    this.#readers = readers;
    this.setting = setting;
    this.#worker = worker;
    this.#own = own;
    this.#scribes = worker.openHistory(this.#stopping.signal);
    this.#attempts = new Attempts(worker.alarms.until(this.#stopping.signal), 'archiving fails');
    this.#oldestMillis = worker.loggedMillis();
    void this.#keepRunning();
  }

  get progress(): ArchiveProgress {
    const now = this.#worker.loggedMillis();
    const isLevel = this.#index !== null && this.#index >= this.#worker.commitIndex();
    const errors = this.#worker.alarms.list(FAILING_ARCHIVE).map(({ detail }) => detail);
    return {
      index: this.#index,
      lagMillis: isLevel ? 0 : Math.max(1, now - (this.#oldestMillis || now)),
      snapshotIndex: this.#maintenance?.isSnapshotFaulty ? 0 : this.#snapshotIndex,
      gaps: this.#gaps.filter(({ millis }) => now - millis < DAY_MILLIS).map(({ from, to }) => ({ from, to })),
      lastError: errors.join('; ') || null,
      ...(this.#maintenance && { scrub: this.#maintenance.stats }),
    };
  }

  /** Null until the archive is open. */
  get maintenance(): ArchiveMaintenance | null {
    return this.#maintenance;
  }

  committed(batch: Batch): void {
    if (lastIndex(batch) > (this.#index ?? 0)) this.#oldestMillis ||= batch.timestampMillis;
    this.#tail.add(batch);
  }

  /** Resolves when all that is committed now is archived and this writer has ended, or after `millis`. */
  flush(millis: number): Promise<void> {
    const commit = this.#worker.commitIndex();
    return new Promise((resolve) => {
      const cancel = systemClock.setTimer(this.#attempts.isFailing ? 0 : millis, resolve);
      this.#advanced = () => {
        if ((this.#index ?? 0) < commit && !this.#stopping.signal.aborted) return this.#tail.hurry();
        this.#advanced = () => {};
        const end = (): void => {
          this.stop();
          cancel();
          resolve();
        };
        Promise.resolve(this.#writerLock?.release()).then(end, end);
      };
      this.#advanced();
    });
  }

  stop(): void {
    this.#stopping.abort(new ScriptoriumError('CLOSED', 'this worker no longer writes to this archive'));
    this.#tail.hurry();
    this.#archive?.close();
    this.#advanced();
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
        this.#uploadSnapshots(run).catch(() => {}); // it ends with the run, as do these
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
      }
      if (hasLost) {
        this.#index = 0;
        this.#lostAfter = -1;
      }
      stopping.removeEventListener('abort', end);
      end();
    }
  }

  async #open(signal: AbortSignal): Promise<[Run, EntryId]> {
    const worker = this.#worker;
    const open = (guard?: Guard): Archive => openArchive(this.setting, worker.clusterId, this.#own, guard);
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
    // Another leader may have come further since the loss was noticed.
    if (end.id.index <= this.#lostAfter) return await this.#beginAtSnapshot(archive, end, signal);
    return [this.#newRun(archive, end, 0, signal), end.id];
  }

  #newRun(archive: Archive, { dataBlobs, keys }: End, start: Index, signal: AbortSignal): Run {
    const since = (): Index => Math.max(start, this.#index ?? 0);
    const parts = { worker: this.#worker, archive, scribes: this.#scribes, signal, since };
    return { archive, signal, prerequisites: new Prerequisites(parts, dataBlobs), canaries: new CanaryObjects(keys) };
  }

  /** The newest snapshot will do, unless the scribes have deleted data blobs that it needs. */
  async #beginAtSnapshot(archive: Archive, end: End, signal: AbortSignal): Promise<[Run, EntryId]> {
    const beginAt = async (snapshot: Snapshot | undefined): Promise<[Run, EntryId]> => {
      if (snapshot === undefined || snapshot.id.index <= end.id.index)
        throw new ScriptoriumError('RANGE_GONE', `no snapshot after entry ${end.id.index} is there to begin at`);
      const run = this.#newRun(archive, end, snapshot.id.index, signal);
      this.#oldestMillis = Math.min(this.#oldestMillis ?? snapshot.timestampMillis, snapshot.timestampMillis);
      await this.#putSnapshot(run, snapshot);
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
    // An archive that is empty has no gap that would tell of it.
    if (last === 0 && this.#hasLostObjects)
      this.#worker.alarms.raise(LOST_HISTORY, `the archive was lost, and begins again at entry ${index}`, {
        forMillis: NOTABLE_MILLIS,
      });
    if (last === 0 || from > to) return;
    logger.error({ from, to }, 'entries were dropped before they were archived; no restore can end among them');
    this.#gaps = [...this.#gaps, { from, to, millis }].slice(-MAX_GAPS);
  }

  /** While one segment is put, the next is gathered, and what it needs is uploaded. Ends with RANGE_GONE or the signal. */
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
        const needing = () => prerequisites.ofSegment(batches);
        const dataBlobs = await this.#attempts.repeat('data blobs and code', signal, needing, isGone);
        await putting;
        putting = this.#attempts
          .repeat('log', signal, () => archive.putSegment({ batches, dataBlobs }, signal))
          .then((name) => canaries.putSegment(segmentKey(name)))
          .then(() => this.#advance(lastIndex(last), last.timestampMillis));
        putting.catch(() => {}); // reported when it is awaited
        after = { index: lastIndex(last), term: last.term };
      }
    } finally {
      await putting;
    }
  }

  /** The next segment: from memory if that has it, else from the scribes. */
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
    const isLevel = index >= this.#worker.commitIndex();
    this.#oldestMillis = isLevel ? null : first?.firstIndex === index + 1 ? first.timestampMillis : millis;
    this.#index = index;
    this.#lastMillis = millis;
    this.#snapshotMillis ??= millis;
    this.#tail.release(index);
    this.#advanced();
  }

  /** It goes on while nothing changes, for the sake of scribes that restart. */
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

  /** Finds the gaps that earlier leaders have left, and again whenever the scrubber may have filled one. */
  async #watchGaps({ archive, signal }: Run): Promise<never> {
    for (;;) {
      const repaired = this.#maintenance?.stats.repaired;
      const find = () => findGaps(archive, this.#worker.loggedMillis() - DAY_MILLIS, signal);
      this.#gaps = (await this.#attempts.repeat('looking for gaps', signal, find)).slice(-MAX_GAPS);
      do await sleep(WATCH_MILLIS, signal);
      while (this.#gaps.length === 0 || this.#maintenance?.stats.repaired === repaired);
    }
  }

  /** Resolves when the store has lost objects. Puts may still succeed then, but what they add cannot be restored. */
  async #untilLoss({ archive, canaries, signal }: Run): Promise<void> {
    for (;;) {
      await sleep(WATCH_MILLIS, signal);
      const key = await this.#attempts.repeat('looking for losses', signal, () => canaries.missing(archive, signal));
      if (key !== null && (await this.#maintenance?.repairAlone(key).catch(() => false))) continue;
      this.#hasLostObjects ||= key !== null;
      if (key !== null) return this.#worker.logger.error({ key }, 'the archive has lost objects; it is filled again');
    }
  }

  /** Any worker may verify a snapshot, so the scribes are asked for them. Retention takes turns with this. */
  async #uploadSnapshots(run: Run): Promise<never> {
    const { signal } = run;
    const upload = async (): Promise<void> => {
      const isDue = ({ id }: Snapshot): boolean => id.index > this.#snapshotIndex && id.index <= (this.#index ?? 0);
      const due = (await this.#scribes.snapshots()).filter(isDue);
      // One that cannot be read, or was dropped meanwhile, must not keep the newest out.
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

  /** A log that grows slowly has few snapshots. Retention needs one to delete anything, and a restore reads each segment after it. */
  async #snapshotIfDue(): Promise<void> {
    const millis = this.#lastMillis - (this.#snapshotMillis ?? this.#lastMillis);
    const segments = Math.min(millis / DUE_MILLIS, (this.#index ?? 0) - this.#snapshotIndex);
    const isDue =
      millis >= DAY_MILLIS || segments >= Math.max(SNAPSHOT_SEGMENTS, SEGMENTS_FOR_PART * this.#snapshotParts);
    if (!isDue || !this.#worker.takesSnapshots()) return;
    this.#snapshotMillis = this.#lastMillis;
    await this.#worker.takeSnapshot();
  }

  async #putSnapshot({ archive, prerequisites, canaries, signal }: Run, snapshot: Snapshot): Promise<void> {
    const dataBlobs = await prerequisites.ofSnapshot(snapshot);
    await this.#maintenance?.demandDataBlobs(dataBlobs.live, snapshot.id.index);
    await this.#maintenance?.examineCode(snapshot);
    const name = await archive.putSnapshot({ snapshot, dataBlobs }, this.#scribes.blocks(snapshot, signal), signal);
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
    // Whichever clock is behind: one that has jumped must not delete the history.
    const nowMillis = Math.min(loggedMillis(), systemClock.wallMillis());
    const { deletedObjects, damage } = await prune(archive, { days, nowMillis, signal });
    this.#pruneAt = systemClock.now() + PRUNE_MILLIS.next;
    if (deletedObjects > 0) logger.info({ deletedObjects, days }, 'old objects were deleted from the archive');
    if (damage.length > 0) throw new ScriptoriumError('CORRUPT', damage.join('; '));
  }
}

/** A few objects by whose absence the archiver notices that its store was emptied, or put back to an older copy. */
class CanaryObjects {
  /** What a restore to the end begins with. Retention never deletes it. */
  #first: string | null;
  #last: string | null;
  /** The last object at the time of the previous look. One that was put since may have been put after the loss. */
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

  /** It replaces the segments before it, which retention may then delete. */
  putSnapshot(key: string, isAtEnd: boolean): void {
    this.#first = key;
    if (isAtEnd) this.#last = key;
  }

  /** The key of one that is gone, or null. Rejects if the store fails. */
  async missing(archive: Pick<Archive, 'has'>, signal: AbortSignal): Promise<string | null> {
    const last = this.#last;
    for (const key of new Set([this.#first, this.#lastBefore]))
      if (key !== null && !(await archive.has(key, signal))) return key;
    this.#lastBefore = last;
    return null;
  }
}
