/**
 * Tracks the journal segments that hold blocks of data blobs. Such blocks come from out-of-line values, which arrive as
 * part of the log. To avoid writing them twice, they stay where the journal wrote them, and their segment is kept even
 * after its log entries have been dropped. This takes three steps for a segment N:
 * 1. `hold` creates an empty file `kept-N.log`. When the journal no longer needs the segment, it sees that file, and
 *    renames the segment to `kept-N.log` instead of reusing it. The segment thus replaces the empty file.
 * 2. `save` writes the file `N.index`, which lists the values in the segment. Until then, only the log has that list.
 * 3. `sweep` deletes both files once none of the values is needed any more.
 *
 * A block is "live" while it is still needed. A few live blocks can keep a whole segment on the disk. The method
 * `victims` chooses such segments for compaction, which rewrites their live blocks elsewhere.
 *
 * The caller must not let calls of the asynchronous methods overlap.
 */
import { open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { assert } from '../../core/assert.ts';
import { BLOB_BLOCK_BYTES } from '../../wire/blob.ts';
import { list, struct, u32, u64, type ValueOf } from '../../wire/codec.ts';
import { making, unlessAbsent } from '../file-errors.ts';
import type { BlobFolder } from './folder.ts';
import { syncFolder } from './new-file.ts';
import type { OpenFiles } from './open-files.ts';

/**
 * A run is the part of a data blob that arrived in one log entry.
 * - `index`: the index of that entry.
 * - `block`, `blocks`: the number of the run's first block in the data blob, and how many blocks the run has.
 * - `segment`, `position`: the journal segment and the byte offset of the blocks. Checksums lie right after the blocks.
 */
const RUN = struct({ dataBlob: u64, block: u32, blocks: u32, index: u64, segment: u32, position: u32 });
export type Run = ValueOf<typeof RUN>;
const INDEX = list(u32, RUN);

/** Compaction begins when the kept segments take more than this many times the space of their live blocks. */
const MAX_SPACE_FACTOR = 1.2;
/** On a nearly full disk, every kept segment is compacted that takes more than this many times its live blocks. */
const TIGHT_SPACE_FACTOR = 1.1;
/** Compaction also begins above this number of runs, because each run takes about 100 bytes of memory. */
const MAX_RUNS = 2 ** 20;

interface Segment {
  /** The runs in this segment that are still needed. */
  runs: Run[];
  /** False if the segment's index file must be written, because some of the runs may be missing from it. */
  isSaved: boolean;
  /** Size of the file `kept-N.log`; 0 while the journal still uses the segment. */
  keptBytes: number;
  /** The cached total of blocks in `runs`; undefined if it must be counted again. */
  liveBlocks?: number | undefined;
}

const KEPT = /^kept-([\da-f]{16})\.log$/;
const digitsOf = (segment: number): string => segment.toString(16).padStart(16, '0');
const numbersIn = (names: readonly string[], pattern: RegExp): number[] =>
  names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map((digits) => Number.parseInt(digits, 16));

/** Returns how many bytes the segment wastes beyond what `factor` allows. The result may be negative. */
function excessOf(segment: Segment, factor: number): number {
  segment.liveBlocks ??= segment.runs.reduce((sum, { blocks }) => sum + blocks, 0);
  return segment.keptBytes - factor * BLOB_BLOCK_BYTES * segment.liveBlocks;
}

export class KeptSegments {
  /** The kept segments whose index file is damaged or missing, so that their content is unknown. */
  readonly #unknown = new Set<number>();
  /**
   * True if there may be `kept-N.log` files that `#segments` does not list. A crash can leave such files behind. So can
   * a race in which the journal renames a segment just after `sweep` has deleted the empty file.
   */
  #hasStrays = true;
  readonly #folder: BlobFolder;
  readonly #open: OpenFiles;
  readonly #segments = new Map<number, Segment>();

  constructor(folder: BlobFolder, files: OpenFiles) {
    this.#folder = folder;
    this.#open = files;
  }

  get isSaved(): boolean {
    return [...this.#segments.values()].every(({ isSaved }) => isSaved);
  }

  /** Returns the live runs that came from log entries after `index`. */
  runsAfter(index: number): Run[] {
    return [...this.#segments.values()].flatMap(({ runs }) => runs.filter((run) => run.index > index));
  }

  /** The two paths at which a segment may be: while the journal uses it, and after it has become a kept segment. */
  pathsOf(segment: number): readonly [string, string] {
    const pathOf = (prefix: string): string => join(this.#folder.directory, `${prefix}-${digitsOf(segment)}.log`);
    return [pathOf('segment'), pathOf('kept')];
  }

  /**
   * Reads the segments' index files, without changing anything on the disk.
   * @param names The names of the files in the folder `blobs` and in the journal's directory.
   * @param takes Is called for each saved run, and returns whether the run is still needed.
   */
  async load(names: readonly string[], takes: (run: Run) => boolean): Promise<void> {
    for (const segment of numbersIn(names, /^([\da-f]{16})\.index$/)) {
      const runs = await this.#folder.readMetadata(`${digitsOf(segment)}.index`, INDEX);
      // If the runs lie in another segment, the index file has the wrong name, so treat it like a damaged file.
      if (runs === null || runs.some((run) => run.segment !== segment)) this.#unknown.add(segment);
      else this.#segments.set(segment, { runs: runs.filter(takes), isSaved: true, keptBytes: 0 });
    }
    for (const segment of numbersIn(names, KEPT))
      if (!this.#segments.has(segment) && (await this.#keptBytesOf(segment)) > 0) this.#unknown.add(segment);
  }

  /**
   * Keeps the journal from reusing a segment. This works only while the journal still uses the segment. Call `add`
   * before the next `sweep`, because `sweep` ends the hold on any segment that has no runs.
   */
  async hold(segment: number): Promise<void> {
    if (this.#segments.get(segment)?.isSaved === false) return;
    const [, path] = this.pathsOf(segment);
    await (await making(path, open(path, 'a', 0o600))).close();
    this.#segments.set(segment, { runs: [], keptBytes: 0, ...this.#segments.get(segment), isSaved: false });
  }

  /** Records a run. If its blocks were stored elsewhere before, `stale` is the run at that old place. */
  add(run: Run, stale?: Run): void {
    if (stale !== undefined) {
      this.drop([stale]);
      this.#segments.get(stale.segment)!.isSaved = false;
    }
    if (!this.#segments.has(run.segment)) this.#segments.set(run.segment, { runs: [], keptBytes: 0, isSaved: false });
    const segment = this.#segments.get(run.segment)!;
    segment.runs.push(run);
    segment.liveBlocks = undefined;
  }

  drop(runs: readonly Run[]): void {
    const dropped = new Set(runs);
    for (const segment of new Set(runs.map((run) => this.#segments.get(run.segment)!))) {
      segment.runs = segment.runs.filter((run) => !dropped.has(run));
      segment.liveBlocks = undefined;
    }
  }

  /** Writes the index files, so that all runs added so far can be found after a crash without the log. */
  async save(): Promise<void> {
    if (this.isSaved) return;
    await making(this.#folder.directory, syncFolder(this.#folder.directory));
    for (const [number, segment] of this.#segments) {
      if (!segment.isSaved) await this.#folder.writeMetadata(`${digitsOf(number)}.index`, INDEX, segment.runs);
      segment.isSaved = true;
    }
    assert(this.isSaved, 'no segment is held or added while the indexes are being saved');
  }

  /**
   * Allows `sweep` to delete kept segments that have no readable index file. Call this only if no data blob is missing,
   * because such a segment might hold the blocks of a missing one.
   */
  forgetUnknown(): void {
    this.#hasStrays ||= this.#unknown.size > 0;
    this.#unknown.clear();
  }

  /**
   * Deletes the kept segments that have no live run. If the journal still uses such a segment, this deletes only the
   * empty `kept-N.log` and the index file, so that the journal may reuse the segment later.
   */
  async sweep(): Promise<void> {
    const found = numbersIn(this.#hasStrays ? await readdir(this.#folder.directory) : [], KEPT);
    this.#hasStrays = false;
    for (const number of new Set([...found, ...this.#segments.keys()])) {
      const segment = this.#segments.get(number);
      if (segment !== undefined && segment.runs.length > 0) segment.keptBytes ||= await this.#keptBytesOf(number);
      else if (!this.#unknown.has(number)) {
        const [path, kept] = this.pathsOf(number);
        this.#hasStrays = true;
        this.#segments.delete(number);
        await this.#open.close(path);
        await rm(kept, { force: true });
        await this.#folder.remove(`${digitsOf(number)}.index`);
      }
    }
  }

  async #keptBytesOf(segment: number): Promise<number> {
    return (await unlessAbsent(stat(this.pathsOf(segment)[1])))?.size ?? 0;
  }

  /**
   * Chooses the segments to compact, the most wasteful first, and returns the ids of the data blobs in each. Returns an
   * empty list while the kept segments as a whole stay within MAX_SPACE_FACTOR and MAX_RUNS, unless the disk
   * `isNearlyFull`. The file sizes are those known as of the last `sweep`.
   */
  victims(isNearlyFull = false): number[][] {
    const kept = [...this.#segments.values()].filter(({ keptBytes, runs }) => keptBytes > 0 && runs.length > 0);
    const isCrowded = kept.reduce((sum, { runs }) => sum + runs.length, 0) > MAX_RUNS;
    const factor = isNearlyFull ? TIGHT_SPACE_FACTOR : MAX_SPACE_FACTOR;
    const costOf = (segment: Segment): number => (isCrowded ? segment.runs.length : excessOf(segment, factor));
    const costs = kept.map((segment) => ({ ...segment, cost: costOf(segment) }));
    if (!isNearlyFull && costs.reduce((sum, { cost }) => sum + cost, 0) <= 0) return [];
    const worst = costs.filter(({ cost }) => cost > 0).sort((one, other) => other.cost - one.cost);
    return worst.map(({ runs }) => [...new Set(runs.map(({ dataBlob }) => dataBlob))]);
  }
}
