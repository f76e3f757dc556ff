/**
 * Scrubs an archive: reads its objects back, so that damage is found before a restore needs them. A damaged or missing
 * object is rewritten from the scribes (repair.ts) and read again. An object that cannot be repaired is recorded as a
 * fault. The leader scrubs slowly in the background (service/maintenance.ts), and an operator can scrub at full speed.
 *
 * In this file a segment is an archive object with consecutive log entries, and a hole is a range of missing entries. A
 * pointer is an empty object whose key names a place from which a restore can start: a snapshot, or entry 1.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Index, MachineCode } from '../../../core/types.ts';
import type { StoredHistory } from '../../../node/worker/built-in-service.ts';
import { sizeOf } from '../../../wire/blob.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive } from '../archive.ts';
import type { ArchivedChunk, StoredHead } from '../format/contents.ts';
import { damaged } from '../format/envelope.ts';
import {
  bundleKey,
  chunkKey,
  dataBlobKey,
  keyOf,
  type SegmentName,
  type SnapshotName,
  startKey,
} from '../format/names.ts';
import { firstOf } from '../lister.ts';
import { DAY_MILLIS } from '../plan/retention.ts';
import { coverAfter, type Generation, type Hole } from '../plan/spans.ts';
import { checkedBundle, hasBundle, isFault, orFault } from '../reading.ts';
import { ArchiveRepair } from './repair.ts';

/**
 * The maximum number of faults kept in memory. Further faults are discarded, and a later pass finds them again.
 * A fault in a data blob that the state still needs is always kept.
 */
const MAX_FAULTS = 10_000;
/**
 * An object counts as a fault after this many failed reads while the store answers other requests. The likely cause is
 * that this process has no permission to read the object, or that the object is on a bad disk.
 */
const MAX_READS = 5;
/**
 * Limits the search for segments that cover a range of entries. After this many segment names, the search stops at the
 * next segment that begins after the range. Stopping at the very first such segment could miss a long segment, because
 * names are sorted by last index: 1–100 is listed after 21–30.
 */
const MAX_NAMES = 1000;

/** The policy for throttling and retrying the requests of a scrub. */
export interface Effort {
  /**
   * Called with the number of bytes that were just read, or with 0 for a request that reads no object, such as a
   * listing. The scrub awaits the promise, so a delay throttles it.
   */
  spend(bytes: number): Promise<void>;
  /** Runs a request to the store, and may repeat it until it succeeds. */
  retry<T>(work: () => Promise<T>): Promise<T>;
}

/** Scrubs at full speed, without retries. */
export const AT_ONCE: Effort = { spend: async () => {}, retry: (work) => work() };

/** An object or a range of entries that the archive should have, with functions to read and to repair it. */
interface Item<Content> {
  readonly kind: 'log' | 'snapshot' | 'dataBlob' | 'bundle';
  readonly key: string;
  /** The item is needed only by restores that start at or before this index. */
  readonly neededAt: Index;
  /** The id of the data blob, if the item is a data blob. */
  readonly dataBlob?: number;
  /**
   * Set if a pointer still refers to the item. Retention deletes the pointer first, and the item afterwards. So if such
   * an item is missing, retention has not deleted it: it was lost.
   */
  readonly hasPointer?: true;
  read(effort: Effort): Promise<Content>;
  repair(): Promise<void>;
}

/** An item that is damaged or missing, and could not be repaired. */
export interface Fault extends Item<unknown> {
  readonly isMissing: boolean;
  /** Says what is wrong, and why the repair failed. */
  readonly message: string;
}

export interface ScrubberParts {
  readonly archive: Archive;
  readonly scribes: StoredHistory;
  readonly signal: AbortSignal;
  /**
   * Returns the index of the last entry that this cluster has archived. Later objects are not scrubbed: they
   * are still being written, or belong to another cluster.
   */
  archivedIndex(): Index;
  /**
   * The archived data blobs that the state needs now, by id, each with its size in bytes if known. `pass` skips these
   * data blobs, so the owner of the scrubber must check them with `dataBlob`.
   */
  liveDataBlobs(): ReadonlyMap<number, number | undefined>;
  nowMillis(): number;
  /** Called after each successful repair, with a message that says what was wrong. */
  repaired(message: string): void;
}

/**
 * Examines and repairs the objects of one archive. The methods may run concurrently. They reject with STORE_FAILED if
 * the store fails and `Effort` does not retry.
 */
export class Scrubber {
  /** The known faults by key, starting with the fault that was examined longest ago. */
  readonly faults = new Map<string, Fault>();
  /** The number of times that an object was read in full and found intact. */
  passed = 0;
  readonly #parts: ScrubberParts;
  readonly #repair: ArchiveRepair;
  /** The newest snapshot that this scrubber has seen. */
  #newest: Snapshot | null = null;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
    this.#repair = new ArchiveRepair(
      parts.archive,
      parts.scribes,
      () => [...parts.liveDataBlobs().keys()],
      parts.signal,
    );
  }

  /**
   * Examines the snapshots and segments, and the chunks, data blobs and bundles that they need. Yields the time of
   * each segment's last entry, as a measure of progress.
   *
   * @param first The snapshot at which to start, or null to start at the beginning of the archive.
   * @param until A log index. The pass stops at the first snapshot at or after this index.
   */
  async *pass(
    first: SnapshotName | null,
    effort: Effort,
    until = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<number, void> {
    const { archive, signal, archivedIndex, liveDataBlobs } = this.#parts;
    const dataBlobs = new Set<number>();
    const bundles = new Set<string>();
    /** The keys of the previous snapshot's chunks, which need no second reading if they were intact. */
    let chunks = new Set<string>();
    const examineNeeded = async (
      at: Index,
      ids: readonly number[],
      codes: readonly (MachineCode | null | undefined)[],
    ) => {
      for (const id of ids) {
        if (!dataBlobs.has(id) && !liveDataBlobs().has(id)) await this.dataBlob(id, effort, at);
        dataBlobs.add(id);
      }
      for (const { hash } of codes.filter(hasBundle)) {
        if (!bundles.has(hash)) await this.#bundle(hash, effort, at);
        bundles.add(hash);
      }
    };
    for (let start = first, end = Math.min(until, archivedIndex() + 1); (start?.index ?? 0) < end; ) {
      const generation = (await effort.retry(() => firstOf(archive.lister(signal).generations(start))))!;
      const from = start?.index ?? 0;
      const { next } = generation;
      let isDead = (_id: number): boolean => false;
      await effort.spend(0);
      for (const name of [...generation.snapshots, ...generation.incompleteSnapshots]) {
        const head = name === next || name.index >= end ? null : await this.#snapshot(name, effort);
        if (head === null) continue;
        this.#noteSnapshot(head.snapshot);
        for (const chunk of head.chunks)
          if (!chunks.has(chunkKey(chunk, 0))) await this.#chunk(chunk, effort, name.index);
        chunks = new Set(head.chunks.map((chunk) => chunkKey(chunk, 0)).filter((key) => !this.faults.has(key)));
        await examineNeeded(name.index, head.dataBlobs.live, [head.snapshot.code]);
        if (name === start) isDead = deadBy(head.dataBlobs);
      }
      for (const id of dataBlobs) if (isDead(id)) dataBlobs.delete(id);
      for (const piece of logOf(generation)) {
        if (piece.lastIndex > archivedIndex()) continue;
        if (!('lastMillis' in piece)) {
          await this.#hole(piece, effort);
          continue;
        }
        const segment = await this.segment(piece, effort);
        const codes = segment?.batches.map(({ codeUpgrade }) => codeUpgrade?.to) ?? [];
        await examineNeeded(
          Math.max(from, piece.firstIndex - 1),
          segment?.dataBlobs.filter((id) => !isDead(id)) ?? [],
          codes,
        );
        yield piece.lastMillis;
      }
      if (next === null) return;
      start = next;
    }
  }

  /**
   * Finds and repairs the loss of a snapshot, or of the log's first segment. `pass` cannot see such a loss: in a
   * listing it looks like a deletion by retention. But a loss leaves the object's pointer behind, so this method looks
   * for pointers whose target is missing.
   */
  async starts(effort: Effort): Promise<void> {
    const { archive, signal, archivedIndex } = this.#parts;
    if (archivedIndex() === 0) return;
    for (const index of await effort.retry(() => archive.lister(signal).strayPointers(() => effort.spend(0)))) {
      if (index > archivedIndex()) continue;
      const read = () => archive.checkStart(index, signal).then(() => null);
      const repair = () => this.#repair.start(index, archivedIndex());
      const kind = index === 0 ? 'log' : 'snapshot';
      await this.examine({ kind, key: startKey(index), neededAt: index, hasPointer: true, read, repair }, effort);
    }
  }

  /** Examines the bundle of a snapshot that is about to be archived. */
  async codeOf(snapshot: Snapshot): Promise<void> {
    if (hasBundle(snapshot.code)) await this.#bundle(snapshot.code.hash, AT_ONCE, snapshot.id.index);
    this.#noteSnapshot(snapshot);
  }

  /** Whether the bundle of the newest snapshot is damaged or missing. */
  get isNewestCodeFaulty(): boolean {
    const code = this.#newest?.code;
    return hasBundle(code) && this.faults.has(bundleKey(code.hash));
  }

  /** Examines a data blob. Resolves with the archive's copy, repaired if necessary, or null if no good copy exists. */
  dataBlob(id: number, effort = AT_ONCE, neededAt = this.#parts.archivedIndex()): Promise<Uint8Array | null> {
    const { archive, signal, liveDataBlobs } = this.#parts;
    const key = dataBlobKey(id);
    const size = liveDataBlobs().get(id);
    const read = async ({ spend }: Effort): Promise<Uint8Array> => {
      const bytes = await archive.getDataBlob(id, signal);
      await spend(bytes.length);
      if (bytes.length < (size ?? 0)) throw damaged(key, `it ends before byte ${size}`);
      return bytes;
    };
    return this.examine(
      { kind: 'dataBlob', key, dataBlob: id, neededAt, read, repair: () => this.#repair.dataBlob(id, size) },
      effort,
    );
  }

  /**
   * Reads an item, repairs it if necessary, and updates `faults`. Resolves with the item's content, or with null if the
   * item remains faulty or is no longer needed.
   */
  async examine<Content>(item: Item<Content>, effort: Effort): Promise<Content | null> {
    const found = await this.#read(item, effort);
    if (!isScriptoriumError(found)) return this.#clearFault(item, found);
    await effort.spend(0);
    if (await effort.retry(() => this.#isExpired(item))) return this.#clearFault(item, null);
    let { message } = found;
    // Repair only an object that is corrupt or missing. An object that has another encryption key or format, or whose
    // read request fails, may be intact and must never be overwritten.
    if (found.code === 'CORRUPT' || found.code === 'RANGE_GONE') {
      try {
        await item.repair();
        const content = await item.read(effort);
        this.#parts.repaired(message);
        return this.#clearFault(item, content);
      } catch (error) {
        this.#parts.signal.throwIfAborted();
        message += `; the repair failed: ${(error as Error).message}`;
      }
    }
    const neededAt = Math.max(item.neededAt, this.faults.get(item.key)?.neededAt ?? 0);
    this.faults.delete(item.key);
    if (this.faults.size < MAX_FAULTS || this.isLive(item))
      this.faults.set(item.key, { ...item, neededAt, isMissing: found.code === 'RANGE_GONE', message });
    return null;
  }

  /** Returns whether the fault concerns a data blob that the state needs now. */
  isLive({ dataBlob }: Pick<Fault, 'dataBlob'>): boolean {
    return dataBlob !== undefined && this.#parts.liveDataBlobs().has(dataBlob);
  }

  #noteSnapshot(snapshot: Snapshot): void {
    if (snapshot.id.index >= (this.#newest?.id.index ?? 0)) this.#newest = snapshot;
  }

  #clearFault<Content>({ key }: Item<unknown>, content: Content): Content {
    this.faults.delete(key);
    if (content !== null) this.passed++;
    return content;
  }

  /**
   * Reads an item. Resolves with its content, or with the error that describes its fault. After a failed read, it lists
   * some objects to test whether the whole store is down or only this object is unreadable.
   */
  async #read<Content>(item: Item<Content>, effort: Effort): Promise<Content | ScriptoriumError> {
    const { archive, signal } = this.#parts;
    for (let reads = 1; ; reads++) {
      try {
        return await orFault(item.read(effort));
      } catch (error) {
        if (!isScriptoriumError(error) || error.code !== 'STORE_FAILED') throw error;
        await effort.spend(0);
        await effort.retry(() => firstOf(archive.lister(signal).bundles()));
        if (reads === MAX_READS)
          return new ScriptoriumError('STORE_FAILED', `${item.key} cannot be read: ${error.message}`);
      }
    }
  }

  /**
   * Returns whether retention, which may run during a scrub, has made an item unnecessary. A restore starts from a
   * snapshot or from entry 1, and retention deletes these starting points first. So an item is unnecessary if it
   * precedes the oldest starting point that remains.
   */
  async #isExpired(item: Item<unknown>): Promise<boolean> {
    if (this.isLive(item) || item.hasPointer) return false;
    const lister = this.#parts.archive.lister(this.#parts.signal);
    if ((await firstOf(lister.segments()))?.firstIndex === 1) return false;
    return item.neededAt < ((await firstOf(lister.snapshots()))?.index ?? 0);
  }

  #snapshot(name: SnapshotName, effort: Effort): Promise<StoredHead | null> {
    const read = async ({ spend }: Effort): Promise<StoredHead> => {
      const head = await this.#parts.archive.getSnapshot(name, this.#parts.signal);
      for await (const block of head.ownBlocks()) await spend(block.length);
      return head;
    };
    const repair = () => this.#repair.snapshot(name);
    return this.examine({ kind: 'snapshot', key: keyOf(name), neededAt: name.index, read, repair }, effort);
  }

  /** Examines a chunk that the snapshot at `neededAt` names. */
  async #chunk(chunk: ArchivedChunk, effort: Effort, neededAt: Index): Promise<void> {
    const read = async ({ spend }: Effort): Promise<void> => {
      for await (const block of this.#parts.archive.chunkBlocks(chunk, this.#parts.signal)) await spend(block.length);
    };
    const repair = () => this.#repair.chunk(chunk);
    await this.examine({ kind: 'snapshot', key: chunkKey(chunk, 0), neededAt, read, repair }, effort);
  }

  /** Examines a segment. Resolves with null if no good copy exists, or if other segments have replaced it. */
  segment(name: SegmentName, effort: Effort) {
    const read = async ({ spend }: Effort) => {
      const segment = await orFault(this.#parts.archive.getSegment(name, this.#parts.signal));
      if (!isFault(segment)) await spend(sizeOf(segment.batches.map(({ bytes }) => bytes)));
      else if (segment.code === 'RANGE_GONE' && (await this.#isCovered(name))) return null;
      else throw segment;
      return segment;
    };
    const repair = () => this.#repair.segment(name);
    return this.examine({ kind: 'log', key: rangeOf(name), neededAt: name.lastIndex - 1, read, repair }, effort);
  }

  async #hole(hole: ReportedHole, effort: Effort): Promise<void> {
    const key = rangeOf(hole);
    const read = async (): Promise<null> => {
      if (this.#parts.nowMillis() >= (hole.untilMillis ?? Infinity) || (await this.#isCovered(hole))) return null;
      throw new ScriptoriumError('RANGE_GONE', `${key} are missing from the archive`);
    };
    await this.examine(
      { kind: 'log', key, neededAt: hole.lastIndex - 1, read, repair: () => this.#repair.hole(hole) },
      effort,
    );
  }

  /** Lists the archive's segments again, and returns whether they contain all entries of the range. */
  async #isCovered({ firstIndex, lastIndex }: Hole): Promise<boolean> {
    const names: SegmentName[] = [];
    for await (const name of this.#parts.archive.lister(this.#parts.signal).segments(firstIndex))
      if (names.push(name) >= MAX_NAMES && name.firstIndex > lastIndex) break;
    return (coverAfter(names, firstIndex - 1).at(-1)?.lastIndex ?? 0) >= lastIndex;
  }

  async #bundle(hash: string, effort: Effort, neededAt: Index): Promise<void> {
    const read = async ({ spend }: Effort): Promise<void> =>
      await spend((await checkedBundle(this.#parts.archive, hash, this.#parts.signal)).bytes.length);
    await this.examine(
      { kind: 'bundle', key: bundleKey(hash), neededAt, read, repair: () => this.#repair.bundle(hash) },
      effort,
    );
  }
}

/** A hole to report as a fault. If `untilMillis` (since 1970) is set, the hole is no longer reported from then on. */
type ReportedHole = Hole & { readonly untilMillis?: number };

const rangeOf = ({ firstIndex, lastIndex }: Hole): string => `the entries ${firstIndex} to ${lastIndex}`;

/** Yields the segments of a generation and the holes between them, in order. */
function* logOf({ start, next, segments }: Generation): Generator<SegmentName | ReportedHole, void> {
  const from = start?.index ?? 0;
  const until = next?.index ?? Number.POSITIVE_INFINITY;
  const own = segments.filter(({ firstIndex, lastIndex }) => lastIndex > from && firstIndex <= until);
  let end = from;
  for (const name of own.sort((one, other) => one.firstIndex - other.firstIndex)) {
    if (name.firstIndex > end + 1) yield { firstIndex: end + 1, lastIndex: name.firstIndex - 1 };
    yield name;
    end = Math.max(end, name.lastIndex);
  }
  // A hole that ends at a snapshot is probably not damage: the scribes dropped those entries before they were archived
  // (a gap). Such a hole is reported only during the first day after the snapshot.
  if (next !== null && end > 0 && end < until)
    yield { firstIndex: end + 1, lastIndex: until, untilMillis: next.millis + DAY_MILLIS };
}
