/**
 * A scribe's disk that runs the real C++ journal, called the engine here, on a file system in memory. The simulator
 * decides when each write completes, and a crash keeps an arbitrary part of what was not synced. Beside the engine, an
 * `Image` replays the records that the engine reported as durable. After a crash, the engine must recover that whole
 * image and a prefix of the pending records.
 *
 * Rot (R29) flips bits in a durable batch, either while the journal is open or between a crash and the next start. The
 * engine must find the damage by itself, through recovery, reads, scrubbing and compaction. All other batches must stay
 * readable.
 */
import type { ScribeStart } from '../../src/core/effects.ts';
import type { Batch } from '../../src/core/types.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { type DiskRecord, Image, type ScribeDisk } from './disk.ts';
import {
  type DamagedRange,
  decode,
  ENGINE_BUGS,
  type EngineAddon,
  type EngineBug,
  isBeyondTail,
  isDamage,
  isGone,
  isNoSpace,
  isRefusedRepair,
  loadEngine,
  type NativeDisk,
  type Recovered,
} from './engine-addon.ts';
import { describeId, idOf, type LogNode, type LogTree } from './log-tree.ts';
import { demand, Violation } from './violation.ts';

interface Repair {
  readonly node: LogNode;
  readonly writeSequence: number;
  /** Called when the repair is durable. */
  readonly repaired: () => void;
}

export class EngineDisk implements ScribeDisk {
  readonly image: Image;
  readonly #tree: LogTree;
  readonly #name: string;
  readonly #engine: NativeDisk;
  /** The records that are not durable yet, each with the engine's write sequence number. */
  #pending: { readonly record: DiskRecord; readonly writeSequence: number }[] = [];
  /** The repairs that are not durable yet. */
  #repairing: Repair[] = [];
  #recovered: Recovered;
  /** Damage that was found and has not been reported yet. */
  #found: LogNode[] = [];
  #isFull = false;
  /** No scribe is running on the disk. */
  #isDown = true;
  /** A batch has rotted since the last recovery, so `#recovered` is out of date. */
  #isStale = false;
  /** Chooses the bits that rot flips. */
  readonly #bits: Random;
  readonly #bug: EngineBug;

  constructor(addon: EngineAddon, bug: EngineBug, image: Image, tree: LogTree, scribeId: string, storageUuid: string) {
    this.#tree = tree;
    this.#name = scribeId;
    const seed = Number.parseInt(storageUuid.slice(0, 12), 16);
    this.#bug = bug;
    this.#bits = new Random(seed);
    this.#engine = new addon.EngineDisk(scribeId, storageUuid, seed, 1 + (seed % 4));
    this.#recovered = this.#engine.open();
    this.image = new Image({ term: 0, votedFor: null }, [], { index: 0, term: 0 });
    let number = 0;
    if (image.hardState.term > 0) {
      this.write({ number: ++number, persist: { kind: 'hardState', hardState: image.hardState }, node: null });
    }
    for (const node of image.nodes) {
      this.write({ number: ++number, persist: { kind: 'append', batch: node.batch }, node });
    }
    while (this.#pending.length > 0) for (const write of this.submit()) this.complete(write, () => {});
    this.#recover(0);
    this.#engine.putIn(ENGINE_BUGS[bug]);
  }

  get pending(): readonly DiskRecord[] {
    return this.#pending.map(({ record }) => record);
  }

  /** Returns what the engine recovered. Like a real scribe, it reads the configurations, which may reveal damage. */
  start(scribeId: string, storageUuid: string): ScribeStart {
    if (this.#isStale) this.#recover(0);
    this.#isDown = false;
    this.#isStale = false;
    const { hardState, logStart, tail, termRuns, commitHint, configurations } = this.#recovered;
    const logged = configurations.map((index) => {
      const node = this.image.at(index);
      const isOne = node?.batch.configuration !== undefined;
      demand(isOne, 'recovery-differs', () => `${this.#name} has no configuration at ${index}`);
      const { id, configuration } = this.image.configurationIn(node as LogNode);
      return { id, configuration: this.#isReadable(node as LogNode) ? configuration : null };
    });
    this.#engine.takeFound();
    this.#found = this.#nodesOf(this.#engine.damage());
    const { snapshot } = this.image;
    return {
      scribeId,
      storageUuid,
      snapshot,
      hardState,
      logStart,
      tail,
      termRuns,
      commit: commitHint,
      configurations: logged,
    };
  }

  write(record: DiskRecord): boolean {
    try {
      this.#pending.push({ record, writeSequence: this.#take(record) });
      return true;
    } catch (error) {
      if (isNoSpace(error)) return false;
      throw error;
    }
  }

  /** The engine itself decides how much room is left in the last segment. */
  fill(): void {
    this.#isFull = true;
    this.#engine.setFull(true);
  }

  free(): void {
    this.#isFull = false;
    this.#engine.setFull(false);
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  get opens(): boolean {
    return true; // A journal that the simulator drives writes no block when it opens.
  }

  admits(batches: number, bytes: number): boolean {
    return this.#engine.admits(batches, bytes);
  }

  stats(): { readonly noSpace: boolean } {
    return { noSpace: this.#engine.noSpace() };
  }

  #take({ persist }: DiskRecord): number {
    switch (persist.kind) {
      case 'hardState':
        return this.#engine.saveHardState(persist.hardState.term, persist.hardState.votedFor);
      case 'append':
        return this.#engine.append(persist.batch.bytes);
      case 'truncateSuffix':
        return this.#engine.truncateSuffix(persist.from);
      case 'truncatePrefix':
        return this.#engine.truncatePrefix(persist.through.index, persist.through.term);
      case 'commitHint':
        return this.#engine.saveCommitHint(persist.commit.index, persist.commit.term);
    }
  }

  submit(): readonly number[] {
    return this.#engine.submit();
  }

  complete(write: number, replayed: (record: DiskRecord) => void): number {
    const durable = this.#engine.complete(write);
    // Compaction may have met damage. Check that finding now, because the image may be about to drop the batch.
    this.#found = [...this.takeFound()];
    const later = this.#pending.findIndex(({ writeSequence }) => writeSequence > durable);
    const last = this.#replay(later < 0 ? this.#pending.length : later, replayed);
    const repaired = this.#repairing.filter(({ writeSequence }) => writeSequence <= durable);
    this.#repairing = this.#repairing.slice(repaired.length);
    for (const repair of repaired) this.#repaired(repair);
    return last;
  }

  /** The oldest `count` records are durable. */
  #replay(count: number, replayed: (record: DiskRecord) => void): number {
    let last = 0;
    for (const { record } of this.#pending.splice(0, count)) {
      this.image.replay(record);
      replayed(record);
      last = record.number;
    }
    return last;
  }

  crash(random: Random, replayed: (record: DiskRecord) => void): void {
    this.#replay(this.#recover(random.integer(0, 2 ** 32)), replayed);
    this.#pending = [];
    this.#isDown = true;
    // A pending repair may have survived the crash.
    for (const { node } of this.#repairing.splice(0)) {
      if (this.image.at(node.firstIndex) === node && this.#isReadable(node)) this.image.corrupt.delete(node);
    }
  }

  rot(node: LogNode): boolean {
    if (this.image.corrupt.has(node) || !this.#engine.rotBatch(node.firstIndex, this.#bits.integer(0, 2 ** 32)))
      return false;
    this.image.corrupt.add(node);
    this.#isStale = this.#isDown;
    return true;
  }

  /** The engine's compaction may have copied the batch before it rotted. In that case the batch is readable again. */
  scrub(node: LogNode): void {
    const isRepairing = this.#repairing.some((repair) => repair.node === node);
    if (this.image.at(node.firstIndex) !== node || isRepairing || this.#isDropped(node)) return;
    if (this.#isReadable(node)) this.image.corrupt.delete(node);
  }

  /** The engine forgets a dropped prefix at once, but the image does so only when the truncation is durable. */
  #isDropped(node: LogNode): boolean {
    try {
      this.#engine.read(node.firstIndex, 1);
      return false;
    } catch (error) {
      return isGone(error);
    }
  }

  takeFound(): readonly LogNode[] {
    return [...this.#found.splice(0), ...this.#nodesOf(this.#engine.takeFound())];
  }

  knownDamage(): readonly LogNode[] {
    return this.#nodesOf(this.#engine.damage());
  }

  #nodesOf(ranges: readonly DamagedRange[]): LogNode[] {
    return ranges.map(({ from, to }) => {
      const node = this.image.at(from);
      const isCorrupt = node !== undefined && node.lastIndex === to && this.image.corrupt.has(node);
      demand(isCorrupt, 'damage-invented', () => `${this.#name} can not read ${from} to ${to}`);
      return node;
    });
  }

  repair(node: LogNode, later: (run: () => void) => void, repaired: () => void): boolean {
    try {
      const writeSequence = this.#engine.repair(node.batch.bytes);
      const repair = { node, writeSequence, repaired };
      if (this.#bug === 'early') later(() => this.#repaired(repair));
      else this.#repairing.push(repair);
      return true;
    } catch (error) {
      if (!isRefusedRepair(error)) throw error;
      this.scrub(node);
      return false;
    }
  }

  #repaired({ node, repaired }: Repair): void {
    this.image.corrupt.delete(node);
    repaired();
  }

  /** Cuts the power and reopens the engine. Returns how many of the pending records survived. */
  #recover(seed: number): number {
    this.#engine.crash(seed);
    try {
      this.#recovered = this.#engine.open();
    } catch (error) {
      throw new Violation('recovery-refused', `${this.#name}, which never lied: ${(error as Error).message}`);
    }
    const kept = this.image.duplicate();
    for (let survived = 0; ; survived++) {
      if (this.#isRecovered(kept) && this.#holds(kept.nodes)) return survived;
      const next = this.#pending[survived];
      if (next === undefined) break;
      kept.replay(next.record);
    }
    throw new Violation('recovery-differs', this.#difference);
  }

  /**
   * The engine must either refuse the disk, or report the damage and keep the rest. It must never lose a record
   * silently.
   */
  spoil(random: Random): string {
    this.#engine.crash(random.integer(0, 2 ** 32));
    this.#engine.rot(random.integer(0, 2 ** 32));
    try {
      this.#recovered = this.#engine.open();
    } catch (error) {
      demand(isDamage(error), 'rot-unnoticed', () => `${this.#name}: ${(error as Error).message}`);
      return 'rot refused';
    }
    const lost = this.image.nodes.filter((node) => !this.#isReadable(node));
    demand(this.#isRecovered(this.image), 'rot-unnoticed', () => this.#difference);
    return lost.length > 0 ? 'rot reported' : 'rot harmless';
  }

  /** Whether the engine can read the batch. If it cannot, it must report the batch as damaged. */
  #isReadable(node: LogNode): boolean {
    try {
      const [batch] = decode(this.#engine.read(node.firstIndex, 1));
      const found = batch && this.#tree.find(batch, `read by ${this.#name} from a disk that rots`);
      demand(found === node, 'rot-unnoticed', () => `${this.#name} reads another batch than ${describeId(idOf(node))}`);
      return true;
    } catch (error) {
      if (error instanceof Violation) throw error;
      demand(isDamage(error), 'rot-unnoticed', () => `${this.#name}: ${(error as Error).message}`);
      return false;
    }
  }

  get #difference(): string {
    const { hardState, commitHint, tail } = this.#recovered;
    const found = `term ${hardState.term}, tail ${describeId(tail)}, hint ${describeId(commitHint)}`;
    const { term } = this.image.hardState;
    const durable = `term ${term}, tail ${describeId(idOf(this.image.tip))}, hint ${describeId(this.image.commit)}`;
    const damage = this.#engine.damage().map(({ from, to }) => `${from} to ${to}`);
    const corrupt = this.image.damage.map((node) => describeId(idOf(node)));
    return `${this.#name} recovered ${found}, damaged ${damage}; durable was ${durable}, of which ${corrupt} rotted`;
  }

  /** Whether the engine recovered the hard state, commit hint, start and tail of `image`. Batches are not compared. */
  #isRecovered(image: Image): boolean {
    const { hardState, commitHint, logStart, tail } = this.#recovered;
    const { term, votedFor } = image.hardState;
    return (
      describeId(logStart) === describeId(idOf(image.base)) &&
      hardState.term === term &&
      hardState.votedFor === votedFor &&
      describeId(commitHint) === describeId(image.commit) &&
      describeId(tail) === describeId(idOf(image.tip))
    );
  }

  /** Whether the engine returns exactly these batches, apart from those that have rotted. */
  #holds(nodes: readonly LogNode[]): boolean {
    const { corrupt } = this.image;
    for (let at = 0; at < nodes.length; at++) {
      const from = at;
      let bytes = 0;
      for (let node = nodes[at]; node !== undefined && !corrupt.has(node); node = nodes[++at])
        bytes += node.batch.bytes.length;
      if (at === from) continue;
      const found = [...decode(this.#readable((nodes[from] as LogNode).firstIndex, bytes))];
      const isSame = (batch: Batch, offset: number): boolean =>
        this.#tree.find(batch, `recovered by ${this.#name}`) === nodes[from + offset];
      if (found.length !== at - from || !found.every(isSame)) return false;
    }
    return true;
  }

  read(from: number, to: number, maxBytes: number): readonly Batch[] {
    if (this.image.at(from) === undefined) return [];
    const batches: Batch[] = [];
    for (const batch of decode(this.#readable(from, maxBytes))) {
      const { batch: made, lastIndex } = this.#tree.find(batch, `read by ${this.#name}`);
      if (lastIndex > to) break;
      batches.push(made);
    }
    return batches;
  }

  /**
   * Reads from the engine. Returns no bytes if the read meets damage, or if the range is not durable or was dropped.
   */
  #readable(from: number, maxBytes: number): Uint8Array {
    try {
      return this.#engine.read(from, maxBytes);
    } catch (error) {
      if (!isDamage(error) && !isBeyondTail(error) && !isGone(error)) throw error;
      return new Uint8Array(0);
    }
  }
}

/** Returns a factory of disks that run the real engine, optionally with a planted bug. */
export function engineDisks(bug: EngineBug = 'none'): (...of: [Image, LogTree, string, string]) => EngineDisk {
  const addon = loadEngine();
  return (image, tree, scribeId, storageUuid) => new EngineDisk(addon, bug, image, tree, scribeId, storageUuid);
}
