/**
 * The blocks of data blobs that lie in the journal's segments, because they came as out-of-line values in the log. An empty file `kept-N.log` asks
 * the journal to put segment N in its place instead of reusing it. A file `N.index` says what lies where in it; until that is
 * saved, only the log can tell. Calls that return a promise must not overlap.
 */
import { open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { BLOB_BLOCK_BYTES } from '../../wire/blob.ts';
import { list, struct, u32, u64, type ValueOf } from '../../wire/codec.ts';
import { making, unlessAbsent } from '../file-errors.ts';
import type { BlobFolder } from './folder.ts';
import { syncFolder } from './new-file.ts';
import type { OpenFiles } from './open-files.ts';

/** Consecutive blocks of a data blob, from the log entry `index`. They lie at `position` of a segment, and their checksums follow. */
const RUN = struct({ dataBlob: u64, block: u32, blocks: u32, index: u64, segment: u32, position: u32 });
export type Run = ValueOf<typeof RUN>;
const INDEX = list(u32, RUN);

/** Kept segments may take this multiple of the data blobs in them. */
const MAX_SPACE_FACTOR = 1.2;
/** Each takes about 100 bytes of memory. */
const MAX_RUNS = 2 ** 20;

interface Segment {
  runs: Run[];
  isSaved: boolean;
  /** Size of its file; 0 while the journal has it. */
  keptBytes: number;
  /** Of the runs, if they have not changed since they were counted. */
  liveBlocks?: number | undefined;
}

const KEPT = /^kept-([\da-f]{16})\.log$/;
const digitsOf = (segment: number): string => segment.toString(16).padStart(16, '0');
const numbersIn = (names: readonly string[], pattern: RegExp): number[] =>
  names.flatMap((name) => pattern.exec(name)?.[1] ?? []).map((digits) => Number.parseInt(digits, 16));

function excessOf(segment: Segment): number {
  segment.liveBlocks ??= segment.runs.reduce((sum, { blocks }) => sum + blocks, 0);
  return segment.keptBytes - MAX_SPACE_FACTOR * BLOB_BLOCK_BYTES * segment.liveBlocks;
}

export class KeptSegments {
  /** Those whose index is damaged or gone. */
  readonly #unknown = new Set<number>();
  /** Whether there may be files that no run knows of: after a crash, or if the journal has just replaced one that was deleted. */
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

  /** The runs that are in use, and came after this log entry. */
  runsAfter(index: number): Run[] {
    return [...this.#segments.values()].flatMap(({ runs }) => runs.filter((run) => run.index > index));
  }

  pathsOf(segment: number): readonly [string, string] {
    const pathOf = (prefix: string): string => join(this.#folder.directory, `${prefix}-${digitsOf(segment)}.log`);
    return [pathOf('segment'), pathOf('kept')];
  }

  /** `takes` is offered each run that was ever saved, and returns whether it is still needed. Changes nothing on the disk. */
  async load(names: readonly string[], takes: (run: Run) => boolean): Promise<void> {
    for (const segment of numbersIn(names, /^([\da-f]{16})\.index$/)) {
      const runs = await this.#folder.readMetadata(`${digitsOf(segment)}.index`, INDEX);
      if (runs === null) this.#unknown.add(segment);
      else this.#segments.set(segment, { runs: runs.filter(takes), isSaved: true, keptBytes: 0 });
    }
    for (const segment of numbersIn(names, KEPT))
      if (!this.#segments.has(segment) && (await this.#keptBytesOf(segment)) > 0) this.#unknown.add(segment);
  }

  /** Keeps the journal from reusing a segment that it has not given up yet. `add` may follow until the next `sweep`. */
  async hold(segment: number): Promise<void> {
    if (this.#segments.get(segment)?.isSaved === false) return;
    const [, path] = this.pathsOf(segment);
    await (await making(path, open(path, 'a', 0o600))).close();
    this.#segments.set(segment, { runs: [], keptBytes: 0, ...this.#segments.get(segment), isSaved: false });
  }

  /** `stale`: the same blocks, where they were before. */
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

  /** From now on, the runs so far outlast a crash without the log. */
  async save(): Promise<void> {
    if (this.isSaved) return;
    await making(this.#folder.directory, syncFolder(this.#folder.directory));
    for (const [number, segment] of this.#segments) {
      if (!segment.isSaved) await this.#folder.writeMetadata(`${digitsOf(number)}.index`, INDEX, segment.runs);
      segment.isSaved = true;
    }
  }

  /** A segment without an index stays until this is called, which says that no data blob is missing. */
  forgetUnknown(): void {
    this.#hasStrays ||= this.#unknown.size > 0;
    this.#unknown.clear();
  }

  /** Deletes the segments that have no run, or leaves them to the journal again. */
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

  /** Compaction policy: for each segment that should go, as of the last `sweep`, the data blobs in it. The most wasteful comes first. */
  victims(): number[][] {
    const kept = [...this.#segments.values()].filter(({ keptBytes, runs }) => keptBytes > 0 && runs.length > 0);
    const isCrowded = kept.reduce((sum, { runs }) => sum + runs.length, 0) > MAX_RUNS;
    const costs = kept.map((segment) => ({ ...segment, cost: isCrowded ? segment.runs.length : excessOf(segment) }));
    if (costs.reduce((sum, { cost }) => sum + cost, 0) <= 0) return [];
    const worst = costs.filter(({ cost }) => cost > 0).sort((one, other) => other.cost - one.cost);
    return worst.map(({ runs }) => [...new Set(runs.map(({ dataBlob }) => dataBlob))]);
  }
}
