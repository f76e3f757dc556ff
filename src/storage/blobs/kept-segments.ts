/**
 * Tracks the journal segments that hold blocks of data blobs. Such blocks come from out-of-line values, which arrive as
 * part of the log. To avoid writing them twice, they stay where the journal wrote them, and their segment is kept even
 * after its log entries have been dropped. This takes three steps for a segment N:
 * 1. `hold` creates an empty file `kept-N.log`. When the journal no longer needs the segment, it sees that file, and
 *    renames the segment to `kept-N.log` instead of reusing it. The segment thus replaces the empty file.
 * 2. `save` writes the file `N.index`, which lists the values in the segment. Until then, only the log has that list.
 * 3. Once none of the values is needed any more, `sweep` empties the index file, deletes the segment, and then deletes
 *    the index file.
 *
 * All shards write to the same journal, so a segment can hold the values of several shards. No shard can therefore
 * decide alone that a segment may go. Each shard has a `ShardSegments`, which knows that shard's values and writes its
 * index files. The disk has one `KeptSegments`, which creates and deletes the files `kept-N.log`. It deletes a segment
 * only if no shard *claims* the segment. A shard that has not opened yet, or has failed to open, claims every segment
 * for which its folder has an index file.
 *
 * A block is "live" while it is still needed. A few live blocks can keep a whole segment on the disk. The method
 * `victims` chooses such segments for compaction, which rewrites their live blocks elsewhere (segment-victims.ts).
 */
import { open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { assert } from '../../core/assert.ts';
import { making, unlessAbsent } from '../file-errors.ts';
import { syncFolder } from '../sync-file.ts';
import { BlobFolder, shardsAmong } from './folder.ts';
import type { OpenFiles } from './open-files.ts';
import { type LoggedRange, type Run, SEGMENT_INDEX } from './runs.ts';
import { type SegmentUse, victimsOfOneShard, victimsOfShards } from './segment-victims.ts';

/** What one shard has in a segment. */
interface Segment {
  /** The runs in this segment that are still needed. */
  runs: Run[];
  /** False if the segment's index file must be written, because some of the runs may be missing from it. */
  isSaved: boolean;
  /** When a data blob in it was last deleted, on the monotonic clock. */
  droppedAt?: number;
}

/** A segment counts as draining for this long after one of its values was deleted. */
const DRAINING_MILLIS = 10_000;

const KEPT = /^kept-([\da-f]{16})\.log$/;
const INDEX_FILE = /^([\da-f]{16})\.index$/;
const digitsOf = (segment: number): string => segment.toString(16).padStart(16, '0');
const indexFileOf = (segment: number): string => `${digitsOf(segment)}.index`;
const numbersIn = (names: readonly string[], pattern: RegExp): number[] =>
  names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map((digits) => Number.parseInt(digits, 16));
const sumOf = (runs: readonly Run[], amountOf: (run: Run) => number): number =>
  runs.reduce((sum, run) => sum + amountOf(run), 0);
const lengthOf = ({ offset, end }: Run): number => end - offset;

/** The kept segments of a disk. Different shards may call it at the same time. The constructor does no I/O. */
export class KeptSegments {
  /** Returns the free bytes of the disk that no shard needs. A running scribe sets it. Compaction depends on it. */
  spareBytes = (): number => Number.POSITIVE_INFINITY;
  readonly #directory: string;
  readonly #clusterId: string;
  readonly #open: OpenFiles;
  readonly #shards = new Map<number, ShardSegments>();
  /** The size of each file `kept-N.log` that has been seen to be a segment, and no longer an empty file. */
  readonly #keptBytes = new Map<number, number>();
  /** Keeps one shard from deleting a file `kept-N.log` while another shard creates and claims the same file. */
  readonly #turn = new Semaphore(1);
  /**
   * True if there may be `kept-N.log` files that no shard claims. A crash can leave such files behind. So can a race in
   * which the journal renames a segment just after `release` has deleted the empty file.
   */
  #hasStrays = true;
  #isSurveyed = false;
  /** The last choice of victims for several shards, and the shards that have been given that choice. */
  #choice: { readonly victims: readonly number[]; readonly shards: Set<number> } | null = null;

  constructor(directory: string, clusterId: string, files: OpenFiles) {
    this.#directory = directory;
    this.#clusterId = clusterId;
    this.#open = files;
  }

  /** True if the disk has more shards than shard 0. */
  get isShared(): boolean {
    return this.#shards.size > 1;
  }

  /** Returns the same object for each call with the same number. */
  forShard(shard: number): ShardSegments {
    let segments = this.#shards.get(shard);
    if (segments === undefined) {
      segments = new ShardSegments(this, new BlobFolder(this.#directory, this.#clusterId, shard));
      this.#shards.set(shard, segments);
    }
    return segments;
  }

  /** Deletes the segments that only this shard claims, and then the shard's folder. */
  async removeShard(shard: number): Promise<void> {
    assert(shard !== 0, 'shard 0 is never removed');
    const segments = this.forShard(shard);
    await this.survey();
    // The index files go last. After a crash, a segment that has no index file would count as unknown, and would stay.
    for (const segment of segments.forgetAll()) await this.release(segment);
    await segments.folder.removeAll();
    this.#shards.delete(shard);
  }

  /** The two paths at which a segment may be: while the journal uses it, and after it has become a kept segment. */
  pathsOf(segment: number): readonly [string, string] {
    const pathOf = (prefix: string): string => join(this.#directory, `${prefix}-${digitsOf(segment)}.log`);
    return [pathOf('segment'), pathOf('kept')];
  }

  /**
   * Finds out, once, which segments each shard with a folder may need, without changing anything on the disk.
   * @param inBlobs The names in the folder `blobs`, if the caller has just read them.
   * @param inDirectory The names in the journal's directory, likewise.
   */
  survey(inBlobs?: readonly string[], inDirectory?: readonly string[]): Promise<void> {
    return this.#turn.run(1, async () => {
      if (this.#isSurveyed) return;
      const names = inBlobs ?? (await this.forShard(0).folder.names());
      const kept = numbersIn(inDirectory ?? (await unlessAbsent(readdir(this.#directory))) ?? [], KEPT);
      const shards = shardsAmong(names).map((shard) => this.forShard(shard));
      for (const segments of shards) {
        const { folder } = segments;
        // A folder that cannot be listed fails only its own shard, which may have values in any segment.
        const own = folder.shard === 0 ? names : await folder.names().catch(() => null);
        segments.suspect(own === null ? kept : numbersIn(own, INDEX_FILE));
      }
      // A segment without any index file may hold the values of any shard.
      for (const segment of kept.filter((number) => !this.#isClaimed(number)))
        if ((await this.measure(segment)) > 0) for (const segments of shards) segments.suspect([segment]);
      this.#isSurveyed = true;
    });
  }

  /** Creates the file `kept-N.log` if it is missing, and calls `claim` before any shard can delete that file again. */
  mark(segment: number, claim: () => void): Promise<void> {
    const [, path] = this.pathsOf(segment);
    return this.#turn.run(1, async () => {
      await (await making(path, open(path, 'a', 0o600))).close();
      claim();
    });
  }

  /** Deletes the file `kept-N.log`, unless a shard claims the segment. */
  release(segment: number): Promise<void> {
    return this.#turn.run(1, async () => {
      assert(this.#isSurveyed, 'no segment is deleted before the claims of all shards are known');
      this.#choice = null;
      if (this.#isClaimed(segment)) return;
      const [path, kept] = this.pathsOf(segment);
      this.#hasStrays = true;
      this.#keptBytes.delete(segment);
      await this.#open.close(path);
      await rm(kept, { force: true });
    });
  }

  async releaseStrays(): Promise<void> {
    if (!this.#hasStrays) return;
    const found = numbersIn(await readdir(this.#directory), KEPT);
    this.#hasStrays = false;
    for (const segment of found) if (!this.#isClaimed(segment)) await this.release(segment);
  }

  /** Resolves with the size of the file `kept-N.log`, which is 0 while the journal still uses the segment. */
  async measure(segment: number): Promise<number> {
    const known = this.#keptBytes.get(segment);
    if (known !== undefined) return known;
    const bytes = (await unlessAbsent(stat(this.pathsOf(segment)[1])))?.size ?? 0;
    if (bytes > 0) {
      this.#keptBytes.set(segment, bytes);
      this.#choice = null;
    }
    return bytes;
  }

  /** Chooses the segments to compact, the most wasteful first. All shards get the same choice. */
  victims(shard: number, isNearlyFull: boolean): readonly number[] {
    if (!this.isShared) return victimsOfOneShard(this.#uses(), isNearlyFull);
    // Choosing takes time in proportion to all shards' segments, so a choice lasts until one shard asks a second time.
    if (this.#choice === null || this.#choice.shards.has(shard))
      this.#choice = { victims: victimsOfShards(this.#uses(), this.spareBytes()), shards: new Set() };
    this.#choice.shards.add(shard);
    return this.#choice.victims;
  }

  /** Adds up what all shards have in each kept segment. */
  #uses(): SegmentUse[] {
    const uses = new Map<number, SegmentUse>();
    for (const segments of this.#shards.values())
      for (const [segment, held] of segments.known) {
        const keptBytes = this.#keptBytes.get(segment);
        if (keptBytes === undefined || held.runs.length === 0) continue;
        const { liveBytes = 0, runs = 0 } = uses.get(segment) ?? {};
        uses.set(segment, {
          segment,
          keptBytes,
          liveBytes: liveBytes + sumOf(held.runs, lengthOf),
          runs: runs + sumOf(held.runs, ({ count }) => count),
          isDraining: systemClock.now() - (held.droppedAt ?? Number.NEGATIVE_INFINITY) < DRAINING_MILLIS,
        });
      }
    // Compaction cannot free a segment while a shard's values in that segment are unknown.
    if (this.isShared)
      for (const segments of this.#shards.values()) for (const segment of segments.unknown) uses.delete(segment);
    return [...uses.values()];
  }

  #isClaimed(segment: number): boolean {
    for (const { known, unknown } of this.#shards.values()) if (known.has(segment) || unknown.has(segment)) return true;
    return false;
  }
}

/** One shard's values in the kept segments. The caller must not let calls of the asynchronous methods overlap. */
export class ShardSegments {
  readonly folder: BlobFolder;
  /** The names of the index files that `load` has listed, but could not read. */
  unreadableIndexFiles: readonly string[] = [];
  readonly #disk: KeptSegments;
  #segments = new Map<number, Segment>();
  readonly #unknown = new Set<number>();

  constructor(disk: KeptSegments, folder: BlobFolder) {
    this.#disk = disk;
    this.folder = folder;
  }

  /** The segments that this shard holds, with its runs in each. */
  get known(): ReadonlyMap<number, Segment> {
    return this.#segments;
  }

  /** The segments in which this shard may have runs, because the index file is unread, damaged or missing. */
  get unknown(): ReadonlySet<number> {
    return this.#unknown;
  }

  get isSaved(): boolean {
    return [...this.#segments.values()].every(({ isSaved }) => isSaved);
  }

  /** Returns the size of the live ranges that came from log entries after `index`, less `exceptBytes` of each. */
  bytesAfter(index: number, exceptBytes = 0): number {
    let bytes = 0;
    for (const { runs } of this.#segments.values()) bytes += sumOf(runs, (run) => run.bytesAfter(index, exceptBytes));
    return bytes;
  }

  /** Returns the size of the live ranges that came from the log entries up to `index`. */
  bytesThrough(index: number): number {
    let bytes = 0;
    for (const { runs } of this.#segments.values()) bytes += sumOf(runs, lengthOf);
    return bytes - this.bytesAfter(index);
  }

  /** See `KeptSegments.pathsOf`. */
  pathsOf(segment: number): readonly [string, string] {
    return this.#disk.pathsOf(segment);
  }

  /**
   * Reads this shard's index files, without changing anything on the disk. If it rejects, the claims stay as they were.
   * @param names The names of the files in this shard's folder.
   * @param beside The names of the files in the journal's directory.
   * @param found Is called for each saved range. It must call `add` if the range is still needed.
   */
  async load(names: readonly string[], beside: readonly string[], found: (range: LoggedRange) => void): Promise<void> {
    await this.#disk.survey(this.folder.shard === 0 ? names : undefined, beside);
    const loaded = new Map<number, readonly LoggedRange[]>();
    const indexed = numbersIn(names, INDEX_FILE).sort((one, other) => one - other);
    for (const segment of indexed) {
      const ranges = (await this.folder.readMetadata(indexFileOf(segment), SEGMENT_INDEX))?.flat();
      // If the runs lie in another segment, the index file has the wrong name, so treat it like a damaged file.
      if (ranges === undefined || ranges.some((range) => range.segment !== segment)) this.#unknown.add(segment);
      else loaded.set(segment, ranges);
    }
    this.#segments = new Map([...loaded.keys()].map((segment) => [segment, { runs: [], isSaved: true }]));
    for (const ranges of loaded.values()) ranges.forEach(found);
    this.unreadableIndexFiles = indexed.filter((segment) => !loaded.has(segment)).map(indexFileOf);
    for (const segment of loaded.keys()) this.#unknown.delete(segment);
  }

  /** Claims segments in which this shard may have runs. */
  suspect(segments: readonly number[]): void {
    for (const segment of segments) this.#unknown.add(segment);
  }

  /** True if runs in this segment may be added or lengthened without another call of `hold`. */
  isHeld(segment: number): boolean {
    return this.#segments.get(segment)?.isSaved === false;
  }

  /**
   * Keeps the journal from reusing a segment. This works only while the journal still uses the segment. Call `add`
   * before this shard's next `sweep`, because `sweep` ends the hold on any segment that has no runs.
   */
  async hold(segment: number): Promise<void> {
    if (this.isHeld(segment)) return;
    await this.#disk.mark(segment, () => {
      this.#segments.set(segment, { runs: [], ...this.#segments.get(segment), isSaved: false });
    });
  }

  add(run: Run): void {
    if (!this.#segments.has(run.segment)) this.#segments.set(run.segment, { runs: [], isSaved: false });
    this.#segments.get(run.segment)!.runs.push(run);
  }

  /** Drops a run that has a range which has moved. Its index file must be written again, lest the old place be used. */
  dropStale(run: Run): void {
    this.drop([run]);
    this.#segments.get(run.segment)!.isSaved = false;
  }

  /** Drops the runs of a deleted data blob. */
  dropDead(runs: readonly Run[]): void {
    this.drop(runs);
    for (const { segment } of runs) this.#segments.get(segment)!.droppedAt = systemClock.now();
  }

  drop(runs: readonly Run[]): void {
    const dropped = new Set(runs);
    for (const segment of new Set(runs.map((run) => this.#segments.get(run.segment)!)))
      segment.runs = segment.runs.filter((run) => !dropped.has(run));
  }

  /** Writes the index files, so that all runs added so far can be found after a crash without the log. */
  async save(): Promise<void> {
    if (this.isSaved) return;
    await making(this.folder.directory, syncFolder(this.folder.directory));
    for (const [number, segment] of this.#segments) {
      if (!segment.isSaved)
        await this.folder.writeMetadata(
          indexFileOf(number),
          SEGMENT_INDEX,
          segment.runs.map((run) => run.ranges()),
        );
      segment.isSaved = true;
    }
    assert(this.isSaved, 'no segment is held or added while the indexes are being saved');
  }

  /**
   * Allows `sweep` to give up the segments for which this shard has no readable index file. Call this only if no data
   * blob is missing, because such a segment might hold the blocks of a missing one.
   */
  forgetUnknown(): void {
    for (const segment of this.#unknown)
      if (!this.#segments.has(segment)) this.#segments.set(segment, { runs: [], isSaved: true });
    this.#unknown.clear();
  }

  /** Gives up all claims, because the shard is deleted. Returns the segments that the shard has claimed. */
  forgetAll(): number[] {
    const claimed = [...this.#segments.keys(), ...this.#unknown];
    this.#segments.clear();
    this.#unknown.clear();
    return claimed;
  }

  /**
   * Gives up the segments in which this shard has no live run, and deletes those that no other shard claims. If the
   * journal still uses such a segment, only the empty `kept-N.log` is deleted, so that the journal may reuse the
   * segment later.
   */
  async sweep(): Promise<void> {
    await this.#disk.releaseStrays();
    let lacksIndex = false;
    for (const [number, segment] of this.#segments) {
      if (segment.runs.length > 0) {
        const isKept = (await this.#disk.measure(number)) > 0;
        lacksIndex ||= isKept && !segment.isSaved;
      } else if (!this.#unknown.has(number)) {
        await this.#emptyIndex(number);
        this.#segments.delete(number);
        await this.#disk.release(number);
        await this.folder.remove(indexFileOf(number));
      }
    }
    // The journal moves a quiet shard's entries out of old segments, long before that shard saves its index files.
    // After a restart, every shard would have to claim such a segment.
    if (lacksIndex && this.#disk.isShared) await this.save();
  }

  /**
   * Empties the index file of a segment that is about to be deleted. The file may list data blobs that have moved to the
   * archive. Without their segment, those would look damaged to a tool, or after a crash. Deleting the file first would
   * not do, because a scribe without peers never deletes a segment that has no index file.
   *
   * If the write fails, the segment is deleted all the same, because that may be what frees a full disk.
   */
  #emptyIndex(segment: number): Promise<void> {
    return this.folder.tryToReplaceMetadata(indexFileOf(segment), SEGMENT_INDEX, []);
  }

  /**
   * Returns the ids of this shard's data blobs in each segment that should be compacted, the most wasteful segment
   * first. The file sizes are those known as of the last `sweep`.
   */
  victims(isNearlyFull = false): number[][] {
    if (this.#segments.size === 0) return [];
    return this.#disk
      .victims(this.folder.shard, isNearlyFull)
      .map((segment) => [...new Set(this.#segments.get(segment)?.runs.map(({ dataBlob }) => dataBlob))])
      .filter((dataBlobs) => dataBlobs.length > 0);
  }
}
