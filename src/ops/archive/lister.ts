/**
 * Lists the objects of an archive and parses their names. No content is read, so a listed object may turn out to be
 * damaged. Names that this version of scriptorium cannot parse are skipped.
 *
 * An archive may hold years of history, with one segment (an object with a piece of the log) for each second. So each
 * listing starts at the index that the caller needs, and fetches further names only as the caller consumes them.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { contentSize } from './format/envelope.ts';
import {
  before,
  beforePointersUntil,
  FOLDERS,
  parseBundleKey,
  parseDataBlobKey,
  parsePointerKey,
  parseSegmentKey,
  parseSnapshotKey,
  partKey,
  type SegmentName,
  type SnapshotName,
  uploadOf,
} from './format/names.ts';
import { isUntil, type Until } from './plan/restore.ts';
import { coverAfter, type Generation } from './plan/spans.ts';
import type { List, StoredObject } from './store/store.ts';

/** The most segment names held in memory for one generation. Only a cluster without snapshots comes near this limit. */
const MAX_SEGMENTS = 10_000_000;
/**
 * How many segment names to list beyond the end of a generation. After a change of leader, the segments of the old and
 * the new leader can overlap, and segments sort by their last index. For example, a generation that ends at entry 100
 * may need the segment 90-150, which is listed after the segments 110-119 and 120-129.
 *
 * The limit is normally `NAMES_AHEAD.usually`. If the generation still lacks entries, the limit rises to
 * `NAMES_AHEAD.atHole`.
 */
const NAMES_AHEAD = { usually: 16, atHole: 100_000 };

/** The most pointers that `strayPointers` holds in memory. It allows for a century of hourly snapshots. */
const MAX_POINTERS = 1_000_000;

/** The number of names that an S3 bucket returns for one request. */
const PAGE_NAMES = 1000;

export class Lister {
  /** Lists the objects of one folder with their unparsed keys. Retention uses this. */
  readonly objects: List;
  readonly #isSealed: boolean;

  constructor(list: List, isSealed: boolean) {
    this.objects = list;
    this.#isSealed = isSealed;
  }

  /** Yields the segments that end at `index` or later, in the order of their last indexes. */
  segments(index = 0): AsyncGenerator<SegmentName, void> {
    return this.#parsed(FOLDERS.segments, before(FOLDERS.segments, index), parseSegmentKey);
  }

  /** Yields the snapshots at `index` or later, oldest first. */
  snapshots(index = 0): AsyncGenerator<SnapshotName, void> {
    return this.#parsed(FOLDERS.snapshots, before(FOLDERS.snapshots, index), parseSnapshotKey);
  }

  /** Yields the data blobs from the id `firstId` on, each with the size of its content. */
  dataBlobs(firstId = 0): AsyncGenerator<{ readonly id: number; readonly bytes: number }, void> {
    return this.#parsed(FOLDERS.dataBlobs, before(FOLDERS.dataBlobs, firstId), (key, bytes) => {
      const id = parseDataBlobKey(key);
      return id === null ? null : { id, bytes: contentSize(bytes, this.#isSealed) };
    });
  }

  /**
   * Returns the content size in bytes, by id, of each data blob in `ids` that the archive has. The ids may lie far
   * apart. So after PAGE_NAMES names in a row that are not in `ids`, the listing skips ahead to the next wanted id.
   */
  async dataBlobsAmong(ids: readonly number[]): Promise<Map<number, number>> {
    const wanted = ids.toSorted((one, other) => one - other);
    const sizes = new Map<number, number>();
    let dataBlobs = this.dataBlobs(wanted[0]);
    let unwantedNames = 0;
    for (let position = 0; position < wanted.length; ) {
      const dataBlob = await firstOf(dataBlobs);
      if (dataBlob === undefined) break;
      for (; position < wanted.length && wanted[position]! <= dataBlob.id; position++, unwantedNames = 0)
        if (wanted[position] === dataBlob.id) sizes.set(dataBlob.id, dataBlob.bytes);
      if (++unwantedNames === PAGE_NAMES) {
        dataBlobs = this.dataBlobs(wanted[position]);
        unwantedNames = 0;
      }
    }
    return sizes;
  }

  /** Yields the hashes of all bundles. */
  bundles(): AsyncGenerator<string, void> {
    return this.#parsed(FOLDERS.bundles, undefined, parseBundleKey);
  }

  /**
   * Yields the snapshots up to `until`, newest first. Without `until`, yields all snapshots.
   *
   * A store lists names only in ascending order, which for snapshots is oldest first. So each snapshot has a pointer:
   * an empty object, named so that the newest pointer sorts first. Pointers only say where to start a listing. With
   * pointers at 900 and 500, this method lists the snapshots from 900 on, then those from 500 to 899, and then those
   * below 500. It therefore also finds a snapshot whose pointer is lost.
   */
  async *snapshotsUntil(until?: Until): AsyncGenerator<SnapshotName, void> {
    const pointers = this.#parsed(...beforePointersUntil(until), parsePointerKey);
    for (let end = Number.POSITIVE_INFINITY; end > 0; ) {
      const start = (await firstOf(pointers)) ?? 0;
      if (start >= end) continue;
      const found: SnapshotName[] = [];
      for await (const name of this.snapshots(start)) {
        if (name.index >= end || !isUntil(name, until)) break;
        found.push(name);
      }
      yield* found.reverse();
      end = start;
    }
  }

  /**
   * Returns the indexes of the pointers whose target is not listed, and so may have been lost. A pointer's target is
   * the snapshot at its index. For index 0, it is the segment with entry 1. `Archive.checkStart` can confirm a loss.
   *
   * @param afterPage Is awaited after every PAGE_NAMES names, so that the caller can throttle the listing.
   */
  async strayPointers(afterPage?: () => Promise<void>): Promise<readonly number[]> {
    const strays = new Set<number>();
    let names = 0;
    for await (const index of this.#parsed(FOLDERS.byIndex, undefined, parsePointerKey)) {
      if (strays.add(index).size === MAX_POINTERS) break;
      if (++names % PAGE_NAMES === 0) await afterPage?.();
    }
    for await (const { index } of this.snapshots()) {
      strays.delete(index);
      if (++names % PAGE_NAMES === 0) await afterPage?.();
    }
    if (strays.has(0) && (await this.hasStart(0))) strays.delete(0);
    return [...strays];
  }

  /** Returns whether a snapshot at `index` is listed. For index 0, returns whether a segment with entry 1 is listed. */
  async hasStart(index: number): Promise<boolean> {
    if (index > 0) return (await firstOf(this.snapshots(index)))?.index === index;
    let names = 0;
    for await (const { firstIndex } of this.segments()) {
      if (firstIndex === 1) return true;
      if (++names === PAGE_NAMES) break;
    }
    return false;
  }

  /** Returns whether all parts of a snapshot are listed. The parts are the objects that hold the snapshot's blocks. */
  async hasAllParts(name: SnapshotName): Promise<boolean> {
    const upload = uploadOf(name);
    let count = 0;
    for await (const { key } of this.objects(FOLDERS.parts, FOLDERS.parts + upload)) {
      if (key > partKey(upload, count)) break;
      if (key === partKey(upload, count) && ++count === name.parts) break;
    }
    return count >= name.parts;
  }

  /** Returns the newest snapshot that has all its parts and is not after `until`, or null if there is none. */
  async startFor(until?: Until): Promise<SnapshotName | null> {
    for await (const name of this.snapshotsUntil(until)) if (await this.hasAllParts(name)) return name;
    return null;
  }

  /** Returns the generation that a restore to `until` reads. Without `until`, returns the newest generation. */
  async generationAt(until?: Until): Promise<Generation> {
    return (await firstOf(this.generations(await this.startFor(until), until ?? { index: Number.POSITIVE_INFINITY })))!;
  }

  /**
   * Yields the generations from the snapshot `first` to the end of the archive. Always yields at least one generation.
   * A generation ends at the next snapshot that has all its parts.
   *
   * A segment or snapshot that belongs to two generations is represented by the same JavaScript object in both.
   *
   * @param first Must have all its parts. If null, the first generation starts at the beginning of the archive.
   * @param until Makes the first generation reach at least this moment. Only a later snapshot can end that generation.
   */
  async *generations(first: SnapshotName | null, until: Until = { index: 0 }): AsyncGenerator<Generation, void> {
    const snapshotCursor = new Cursor(this.objects, FOLDERS.snapshots, first?.index ?? 0, parseSnapshotKey);
    const log = new Cursor(this.objects, FOLDERS.segments, first?.index ?? 0, parseSegmentKey);
    let listed: SegmentName[] = [];
    for (let start = first; ; ) {
      const from = start?.index ?? 0;
      const { next, ...snapshots } = await this.#snapshotsAfter(start, snapshotCursor, until);
      const end = next?.index ?? Number.POSITIVE_INFINITY;
      const listAhead = async (beyond: number): Promise<void> => {
        while ((listed.at(-beyond)?.lastIndex ?? 0) <= end) {
          const name = await log.next();
          if (name === undefined) return;
          if (listed.push(name) > MAX_SEGMENTS)
            throw new ScriptoriumError('TOO_LARGE', `the archive has over ${MAX_SEGMENTS} segments without a snapshot`);
        }
      };
      listed = listed.filter(({ lastIndex }) => lastIndex >= from);
      // A snapshot is archived after the segments that it covers, so all segments up to `next` exist by now. But the
      // listing of segments may have begun before they were added, so refresh it.
      log.refresh();
      await listAhead(NAMES_AHEAD.usually);
      if ((coverAfter(listed, from).at(-1)?.lastIndex ?? from) < end) await listAhead(NAMES_AHEAD.atHole);
      yield { start, next, ...snapshots, segments: listed.filter(({ firstIndex }) => firstIndex <= end + 1) };
      if (next === null) return;
      start = next;
    }
  }

  /** Collects the snapshots of the generation that begins at `start`, including `next`, which ends the generation. */
  async #snapshotsAfter(start: SnapshotName | null, snapshotCursor: Cursor<SnapshotName>, until: Until) {
    const found = { snapshots: start === null ? [] : [start], incompleteSnapshots: [] as SnapshotName[] };
    for (let name = await snapshotCursor.next(); name !== undefined; name = await snapshotCursor.next()) {
      if (start !== null && uploadOf(name) === uploadOf(start)) continue;
      const isComplete = await this.hasAllParts(name);
      (isComplete ? found.snapshots : found.incompleteSnapshots).push(name);
      if (isComplete && name.index !== start?.index && !isUntil(name, until)) return { ...found, next: name };
    }
    return { ...found, next: null };
  }

  async *#parsed<T>(folder: string, startAfter: string | undefined, parse: (key: string, bytes: number) => T | null) {
    for await (const { key, bytes } of this.objects(folder, startAfter)) {
      const name = parse(key, bytes);
      if (name !== null) yield name;
    }
  }
}

/** Returns the next item of an iterator, or undefined at its end. The iterator stays open for further items. */
export const firstOf = async <T>(items: AsyncIterator<T, void>): Promise<T | undefined> =>
  (await items.next()).value ?? undefined;

/** A listing of one folder. It may be read over hours, and can pick up objects that were added after it began. */
class Cursor<Name> {
  readonly #open: () => AsyncIterator<StoredObject, void>;
  readonly #parse: (key: string) => Name | null;
  #objects: AsyncIterator<StoredObject, void> | null = null;
  #lastKey: string;
  #isStale = false;

  constructor(list: List, folder: string, index: number, parse: (key: string) => Name | null) {
    this.#open = () => list(folder, this.#lastKey)[Symbol.asyncIterator]();
    this.#parse = parse;
    this.#lastKey = before(folder, index);
  }

  /** Makes the cursor ask the store again when the current listing ends, to find objects added since it began. */
  refresh(): void {
    this.#isStale = this.#objects !== null;
  }

  async next(): Promise<Name | undefined> {
    for (;;) {
      this.#objects ??= this.#open();
      const object = await firstOf(this.#objects);
      if (object === undefined) {
        if (!this.#isStale) return undefined;
        this.#objects = null;
        this.#isStale = false;
        continue;
      }
      this.#lastKey = object.key;
      const name = this.#parse(object.key);
      if (name !== null) return name;
    }
  }
}
