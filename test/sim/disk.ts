/**
 * The model of a scribe's disk. It consists of an image, which survives any crash, and of pending records, which are
 * not durable yet. Records become durable in order, several at once as in a group commit. A crash keeps the image and
 * any prefix of the pending records. The image is built from the records alone, so the checks know what a disk holds
 * without asking the core that wrote it.
 *
 * `Disk` is only this model. `EngineDisk` (engine-disk.ts) puts the real C++ journal behind the same interface.
 */
import type { Persist, ScribeStart } from '../../src/core/effects.ts';
import { type Batch, type EntryId, type FoundConfiguration, type HardState, sameId } from '../../src/core/types.ts';
import type { FreeSpace } from '../../src/node/scribe/space-queue.ts';
import type { Random } from '../../src/tools/stress/random.ts';
import { covering, describeId, idOf, type LogNode } from './log-tree.ts';
import type { Snapshot } from './snapshots.ts';
import { demand } from './violation.ts';

export interface DiskRecord {
  /** Counted from 1 per start of the scribe. */
  readonly number: number;
  readonly persist: Persist;
  /** For appends. */
  readonly node: LogNode | null;
}

/** The disk as a simulated scribe uses it. `replayed` is called for each record that becomes durable. */
export interface ScribeDisk extends FreeSpace {
  /** What is durable. */
  readonly image: Image;
  /** The records that were written and are not durable yet, oldest first. */
  readonly pending: readonly DiskRecord[];
  /** What a scribe that starts now recovers. */
  start(scribeId: string, storageUuid: string): ScribeStart;
  /** Returns false if the disk has no room for the record. For a batch, the caller must ask `admits` first. */
  write(record: DiskRecord): boolean;
  /**
   * Starts as many writes as possible, and returns a handle for each. The caller passes each handle to `complete` once.
   * A write holds at most `max` records, if the disk can choose.
   */
  submit(max: number): readonly number[];
  /** Completes a write. Returns the number of the last record that became durable, or 0 if none did. */
  complete(write: number, replayed: (record: DiskRecord) => void): number;
  /** Simulates a power cut or a crash of the process. */
  crash(random: Random, replayed: (record: DiskRecord) => void): void;
  /** Reads about `maxBytes` of whole durable batches, from index `from` on. Returns none if the first is unreadable. */
  read(from: number, to: number, maxBytes: number): readonly Batch[];
  /** Makes a durable batch unreadable (R29). Returns false if the batch cannot be damaged now. */
  rot(node: LogNode): boolean;
  /** Reads the batch only to find out whether it is damaged. */
  scrub(node: LogNode): void;
  /** What starting, reading, scrubbing and compacting have found damaged since the last call. */
  takeFound(): readonly LogNode[];
  /** What was found damaged and is not repaired yet. */
  knownDamage(): readonly LogNode[];
  /**
   * Writes a good copy in the place of a damaged batch. Returns false if the disk refuses the copy. `repaired` is
   * called when the copy is durable, and a crash before that may lose it. `later` runs a function after the delay of a
   * write.
   */
  repair(node: LogNode, later: (run: () => void) => void, repaired: () => void): boolean;
  /**
   * Makes the disk full (S27): there is no room for another segment, and the last segment has `left` bytes free. If
   * `left` is negative, the pending records lie beyond the segment's end and cannot be written.
   */
  fill(left: number): void;
  /** Gives the disk room again. */
  free(): void;
  /** True between `fill` and `free`, even if no write has failed yet. */
  readonly isFull: boolean;
  /**
   * Whether a scribe can start on this disk. It cannot if the last segment is full and there is no room for another.
   */
  readonly opens: boolean;
  /**
   * Damages the disk of a stopped scribe, and checks that reopening it does not hide the damage. The disk cannot be
   * used afterwards. Returns the name of the branch that was reached.
   */
  spoil?(random: Random): string;
}

/** A log with its hard state, as the records up to some point leave it. */
export class Image {
  hardState: HardState;
  nodes: LogNode[];
  commit: EntryId;
  /** The last batch that was dropped from the start of the log. */
  base: LogNode | null = null;
  /** Complete snapshots on this disk, oldest first. */
  snapshots: readonly Snapshot[] = [];
  /** Batches that cannot be read back. The set may include batches that were truncated since. */
  readonly corrupt = new Set<LogNode>();

  constructor(hardState: HardState, nodes: readonly LogNode[], commit: EntryId) {
    this.hardState = hardState;
    this.nodes = [...nodes];
    this.commit = commit;
  }

  get tip(): LogNode | null {
    return this.nodes.at(-1) ?? this.base;
  }

  get snapshot(): Snapshot | null {
    return this.snapshots.at(-1) ?? null;
  }

  /** Returns an independent copy with the same log and snapshots. */
  duplicate(): Image {
    const copy = new Image(this.hardState, this.nodes, this.commit);
    this.copyTo(copy);
    return copy;
  }

  private copyTo(image: Image): void {
    image.hardState = this.hardState;
    image.nodes = [...this.nodes];
    image.commit = this.commit;
    image.base = this.base;
    image.snapshots = this.snapshots;
  }

  /** The node that covers `index`. */
  at(index: number): LogNode | undefined {
    let low = 0;
    let high = this.nodes.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.nodes[middle] as LogNode).lastIndex < index) low = middle + 1;
      else high = middle;
    }
    const node = this.nodes[low];
    return node !== undefined && node.firstIndex <= index && index <= node.lastIndex ? node : undefined;
  }

  holds(id: EntryId): boolean {
    if (id.index === 0 && id.term === 0) return true;
    return this.at(id.index)?.term === id.term || this.#covering(id.index)?.term === id.term;
  }

  /** A snapshot stands for the entries that it covers, as soon as it is on the disk. */
  #covering(index: number): LogNode | null {
    return covering(this.snapshot?.node ?? null, index);
  }

  replay({ persist, node }: DiskRecord): void {
    switch (persist.kind) {
      case 'hardState': {
        const { term } = this.hardState;
        demand(persist.hardState.term >= term, 'term-goes-back', () => `${persist.hardState.term} after ${term}`);
        this.hardState = persist.hardState;
        break;
      }
      case 'append': {
        const fresh = node as LogNode;
        demand(
          fresh.previous === this.tip,
          'log-matching',
          () => `${describeId(idOf(fresh))} on ${describeId(idOf(this.tip))}`,
        );
        demand(
          fresh.term <= this.hardState.term,
          'entry-above-term',
          () => `${describeId(idOf(fresh))} in term ${this.hardState.term}`,
        );
        this.nodes.push(fresh);
        this.corrupt.delete(fresh); // written anew
        break;
      }
      case 'truncateSuffix': {
        const first = this.at(persist.from);
        demand(first?.firstIndex === persist.from, 'truncation-inside-batch', () => `from ${persist.from}`);
        this.nodes.length = this.nodes.indexOf(first);
        break;
      }
      case 'truncatePrefix': {
        const { through } = persist;
        const snapshot = this.snapshots.find(({ id }) => sameId(id, through));
        demand(snapshot !== undefined, 'dropped-without-snapshot', () => describeId(through));
        const kept = this.at(through.index) === snapshot.node ? this.nodes.indexOf(snapshot.node) + 1 : null;
        const isShort = idOf(this.tip).index < through.index && idOf(this.tip).term <= through.term;
        demand(kept !== null || isShort, 'snapshot-of-another-log', () => describeId(through));
        this.nodes = kept === null ? [] : this.nodes.slice(kept);
        this.base = snapshot.node;
        break;
      }
      case 'commitHint':
        demand(this.holds(persist.commit), 'commit-hint-not-held', () => describeId(persist.commit));
        this.commit = persist.commit;
        break;
    }
  }

  /** Whether this batch is part of the log and can be read. */
  reads(node: LogNode): boolean {
    return this.at(node.firstIndex) === node && !this.corrupt.has(node);
  }

  /** The batches of the log that cannot be read. */
  get damage(): readonly LogNode[] {
    return [...this.corrupt].filter((node) => this.at(node.firstIndex) === node);
  }

  /** What recovery reports of a configuration batch: its position, and its content if the batch is readable. */
  configurationIn(node: LogNode): FoundConfiguration {
    const { firstIndex, term, configuration = null } = node.batch;
    return { id: { index: firstIndex, term }, configuration: this.corrupt.has(node) ? null : configuration };
  }

  /** Takes a backup, and returns a function that rolls the image back to that backup. */
  copy(): () => void {
    const copy = this.duplicate();
    return () => copy.copyTo(this);
  }

  /** What a scribe that starts on this disk recovers. */
  recover(scribeId: string, storageUuid: string): ScribeStart {
    const runs: { term: number; firstIndex: number }[] = [];
    for (const node of this.nodes) {
      if (runs.at(-1)?.term !== node.term) runs.push({ term: node.term, firstIndex: node.firstIndex });
    }
    const configurations = this.nodes
      .filter(({ batch }) => batch.configuration !== undefined)
      .map((node) => this.configurationIn(node));
    const { hardState, commit, snapshot } = this;
    const logStart = idOf(this.base);
    const tail = idOf(this.tip);
    return { scribeId, storageUuid, snapshot, hardState, logStart, tail, termRuns: runs, commit, configurations };
  }

  /**
   * Reads whole batches, beginning with the batch that holds `from`, and stops at an unreadable batch. Only the first
   * batch may exceed `maxBytes`.
   */
  read(from: number, to: number, maxBytes: number): Batch[] {
    const first = this.at(from);
    if (first === undefined) return [];
    const batches: Batch[] = [];
    let bytes = 0;
    for (let at = this.nodes.indexOf(first); at < this.nodes.length; at++) {
      const node = this.nodes[at] as LogNode;
      const { batch, lastIndex } = node;
      if (this.corrupt.has(node) || lastIndex > to || (batches.length > 0 && bytes + batch.bytes.length > maxBytes))
        break;
      batches.push(batch);
      bytes += batch.bytes.length;
    }
    return batches;
  }
}

/** The space that a small record, such as a vote or a truncation, takes in the last segment. */
const SMALL_BYTES = 16;
/** The disk admits small records only while it has room for this many. */
const FEW = 4;
/** The segment reserve: space that only small records may use while there is no room for another segment. */
export const RESERVE_BYTES = 64 * SMALL_BYTES;

export class Disk implements ScribeDisk {
  readonly image: Image;
  pending: DiskRecord[] = [];
  /** The free bytes of the last segment while the disk is full, and null otherwise. */
  #left: number | null = null;
  #opens = true;
  /** Damage that was found and has not been reported yet. */
  #found: LogNode[] = [];
  readonly #known = new Set<LogNode>();
  /** Whether a write is in flight. As in a group commit, there is one at a time, and it takes the waiting records. */
  #writing = false;

  constructor(image: Image) {
    this.image = image;
  }

  start(scribeId: string, storageUuid: string): ScribeStart {
    this.#known.clear();
    this.#found = [];
    for (const node of this.image.damage) this.scrub(node);
    return this.image.recover(scribeId, storageUuid);
  }

  get opens(): boolean {
    return this.#opens;
  }

  get isFull(): boolean {
    return this.#left !== null;
  }

  fill(left: number): void {
    this.#left = left;
  }

  free(): void {
    this.#left = null;
    this.#opens = true;
  }

  admits(batches: number, bytes: number): boolean {
    if (this.#left === null) return true;
    return batches === 0 ? this.#left >= FEW * SMALL_BYTES : this.#left >= bytes + RESERVE_BYTES;
  }

  stats(): { readonly noSpace: boolean } {
    return { noSpace: this.isFull };
  }

  write(record: DiskRecord): boolean {
    const { persist } = record;
    const bytes = persist.kind === 'append' ? persist.batch.bytes.length : SMALL_BYTES;
    if (this.#left !== null && this.#left < bytes) return false;
    if (this.#left !== null) this.#left -= bytes;
    this.pending.push(record);
    return true;
  }

  /** The handle of a write is the number of records that it holds. */
  submit(max: number): readonly number[] {
    if (this.#writing || this.pending.length === 0 || (this.#left ?? 0) < 0) return [];
    this.#writing = true;
    return [Math.min(this.pending.length, max)];
  }

  /** Any prefix of what was not durable survives: the rest was never written. */
  crash(random: Random, replayed: (record: DiskRecord) => void): void {
    const isTrailingData = (this.#left ?? 0) < 0;
    this.complete(isTrailingData ? 0 : random.integer(0, this.pending.length + 1), replayed);
    this.pending = [];
    this.#opens = !isTrailingData;
  }

  read(from: number, to: number, maxBytes: number): readonly Batch[] {
    const batches = this.image.read(from, to, maxBytes);
    const next = this.image.at((batches.at(-1)?.firstIndex ?? from) + (batches.at(-1)?.count ?? 0));
    if (next !== undefined && next.lastIndex <= to) this.scrub(next);
    return batches;
  }

  rot(node: LogNode): boolean {
    this.image.corrupt.add(node);
    return true;
  }

  scrub(node: LogNode): void {
    if (!this.image.corrupt.has(node)) return;
    this.#found.push(node);
    this.#known.add(node);
  }

  takeFound(): readonly LogNode[] {
    return this.#found.splice(0);
  }

  knownDamage(): readonly LogNode[] {
    return [...this.#known].filter((node) => this.image.corrupt.has(node));
  }

  /** A readable batch is never replaced. */
  repair(node: LogNode, later: (run: () => void) => void, repaired: () => void): boolean {
    if (!this.image.corrupt.has(node) || !this.admits(1, node.batch.bytes.length)) return false;
    later(() => {
      this.image.corrupt.delete(node);
      this.#known.delete(node);
      repaired();
    });
    return true;
  }

  /** The oldest `count` records are durable from now on; returns the number of the last one. */
  complete(count: number, replayed: (record: DiskRecord) => void): number {
    this.#writing = false;
    let last = 0;
    for (const record of this.pending.splice(0, count)) {
      this.image.replay(record);
      replayed(record);
      last = record.number;
    }
    return last;
  }
}
