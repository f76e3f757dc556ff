/**
 * Finds objects by their names; unknown names are left alone. An archive may be years old, so every listing begins where it is
 * needed, and asks the store for more only as it is read. A name does not show that its object can be read.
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

/** Bounds the memory of a generation. Only a state machine that takes no snapshots comes near it. */
const MAX_SEGMENTS = 10_000_000;
/**
 * Segments sort by their ends, so a long one stands behind short ones that begin later. So many names beyond the end of a
 * generation are looked at: a few for what two leaders have both written, and at a hole as many as one segment may replace.
 */
const NAMES_AHEAD = { usually: 16, atHole: 100_000 };

/** Bounds the memory. It is a century of hourly snapshots. */
const MAX_POINTERS = 1_000_000;

/** What a bucket lists in one request. */
const PAGE_NAMES = 1000;

export class Lister {
  /** Everything in a folder, for retention. */
  readonly objects: List;
  readonly #isSealed: boolean;

  constructor(list: List, isSealed: boolean) {
    this.objects = list;
    this.#isSealed = isSealed;
  }

  /** Those that end with the entry `index` or later, in the order of their ends. */
  segments(index = 0): AsyncGenerator<SegmentName, void> {
    return this.#parsed(FOLDERS.segments, before(FOLDERS.segments, index), parseSegmentKey);
  }

  /** From the entry `index` on, oldest first. */
  snapshots(index = 0): AsyncGenerator<SnapshotName, void> {
    return this.#parsed(FOLDERS.snapshots, before(FOLDERS.snapshots, index), parseSnapshotKey);
  }

  /** From this id on, each with the size of its content. */
  dataBlobs(firstId = 0): AsyncGenerator<{ readonly id: number; readonly bytes: number }, void> {
    return this.#parsed(FOLDERS.dataBlobs, before(FOLDERS.dataBlobs, firstId), (key, bytes) => {
      const id = parseDataBlobKey(key);
      return id === null ? null : { id, bytes: contentSize(bytes, this.#isSealed) };
    });
  }

  /** The sizes of those that are there. It jumps over long runs of other data blobs. */
  async dataBlobsAmong(ids: readonly number[]): Promise<Map<number, number>> {
    const wanted = ids.toSorted((one, other) => one - other);
    const sizes = new Map<number, number>();
    let dataBlobs = this.dataBlobs(wanted[0]);
    let passed = 0;
    for (let position = 0; position < wanted.length; ) {
      const dataBlob = await firstOf(dataBlobs);
      if (dataBlob === undefined) break;
      for (; position < wanted.length && wanted[position]! <= dataBlob.id; position++, passed = 0)
        if (wanted[position] === dataBlob.id) sizes.set(dataBlob.id, dataBlob.bytes);
      if (++passed === PAGE_NAMES) {
        dataBlobs = this.dataBlobs(wanted[position]);
        passed = 0;
      }
    }
    return sizes;
  }

  /** Their hashes. */
  bundles(): AsyncGenerator<string, void> {
    return this.#parsed(FOLDERS.bundles, undefined, parseBundleKey);
  }

  /** The snapshots up to a moment, or all, newest first. Pointers only say where to look, so a lost one costs nothing but time. */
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

  /** The indexes of the pointers that seem to lead nowhere; see `Archive.checkStart`. `paged` is awaited after each page of names. */
  async strayPointers(paged?: () => Promise<void>): Promise<readonly number[]> {
    const strays = new Set<number>();
    let names = 0;
    for await (const index of this.#parsed(FOLDERS.byIndex, undefined, parsePointerKey)) {
      if (strays.add(index).size === MAX_POINTERS) break;
      if (++names % PAGE_NAMES === 0) await paged?.();
    }
    for await (const { index } of this.snapshots()) {
      strays.delete(index);
      if (++names % PAGE_NAMES === 0) await paged?.();
    }
    if (strays.has(0) && (await this.hasStart(0))) strays.delete(0);
    return [...strays];
  }

  /** Whether a snapshot of this entry is listed; for 0, a segment with the first entry. */
  async hasStart(index: number): Promise<boolean> {
    if (index > 0) return (await firstOf(this.snapshots(index)))?.index === index;
    let names = 0;
    for await (const { firstIndex } of this.segments()) {
      if (firstIndex === 1) return true;
      if (++names === PAGE_NAMES) break;
    }
    return false;
  }

  async hasAllParts(name: SnapshotName): Promise<boolean> {
    const upload = uploadOf(name);
    let count = 0;
    for await (const { key } of this.objects(FOLDERS.parts, FOLDERS.parts + upload)) {
      if (key > partKey(upload, count)) break;
      if (key === partKey(upload, count) && ++count === name.parts) break;
    }
    return count >= name.parts;
  }

  /** The newest snapshot up to a moment, or of all, that has all its parts. */
  async startFor(until?: Until): Promise<SnapshotName | null> {
    for await (const name of this.snapshotsUntil(until)) if (await this.hasAllParts(name)) return name;
    return null;
  }

  /** What a restore to this moment needs, or to the end. */
  async generationAt(until?: Until): Promise<Generation> {
    return (await firstOf(this.generations(await this.startFor(until), until ?? { index: Number.POSITIVE_INFINITY })))!;
  }

  /**
   * From a snapshot that has all its parts, or from the beginning, to the end; at least one. A name that belongs to two generations
   * is the same object in both. The first reaches beyond `until`, also if snapshots are added meanwhile.
   */
  async *generations(first: SnapshotName | null, until: Until = { index: 0 }): AsyncGenerator<Generation, void> {
    const heads = new Cursor(this.objects, FOLDERS.snapshots, first?.index ?? 0, parseSnapshotKey);
    const log = new Cursor(this.objects, FOLDERS.segments, first?.index ?? 0, parseSegmentKey);
    let held: SegmentName[] = [];
    for (let start = first; ; ) {
      const from = start?.index ?? 0;
      const { next, ...snapshots } = await this.#snapshotsAfter(start, heads, until);
      const end = next?.index ?? Number.POSITIVE_INFINITY;
      const readOn = async (beyond: number): Promise<void> => {
        while ((held.at(-beyond)?.lastIndex ?? 0) <= end) {
          const name = await log.next();
          if (name === undefined) return;
          if (held.push(name) > MAX_SEGMENTS)
            throw new ScriptoriumError('TOO_LARGE', `the archive has over ${MAX_SEGMENTS} segments without a snapshot`);
        }
      };
      held = held.filter(({ lastIndex }) => lastIndex >= from);
      // A snapshot is written after its log, so the log is listed after the snapshot.
      log.refresh();
      await readOn(NAMES_AHEAD.usually);
      if ((coverAfter(held, from).at(-1)?.lastIndex ?? from) < end) await readOn(NAMES_AHEAD.atHole);
      yield { start, next, ...snapshots, segments: held.filter(({ firstIndex }) => firstIndex <= end + 1) };
      if (next === null) return;
      start = next;
    }
  }

  async #snapshotsAfter(start: SnapshotName | null, heads: Cursor<SnapshotName>, until: Until) {
    const found = { snapshots: start === null ? [] : [start], incompleteSnapshots: [] as SnapshotName[] };
    for (let name = await heads.next(); name !== undefined; name = await heads.next()) {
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

/** The next one, which leaves the others to be read. */
export const firstOf = async <T>(items: AsyncIterator<T, void>): Promise<T | undefined> =>
  (await items.next()).value ?? undefined;

/** A listing that is read over hours, while its folder grows. */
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

  /** The listing is not to end before it has shown what was appended until now. */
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
