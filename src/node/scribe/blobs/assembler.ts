/**
 * Assembles packs by the plans in the log (wire/pack-plan.ts) from this scribe's own log and packs, one at a time. It reads each source in
 * order and once, however the plan jumps about. It must never yield a byte that no checksum has vouched for.
 */
import { crc32c } from '../../../base/addon/addon.ts';
import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import type { Index, PackRange } from '../../../core/types.ts';
import { alignedIn } from '../../../storage/blobs/open-files.ts';
import { BatchCursor, STUB_BYTES } from '../../../wire/batch/batch.ts';
import {
  BLOB_BLOCK_BYTES,
  blocksIn,
  blocksOfAll,
  type Piece,
  pieceBytesOf,
  STEP_BYTES,
  summed,
} from '../../../wire/blob.ts';
import { blocksTouchedBy, rangesIn, spansOf } from '../../../wire/pack.ts';
import { type Copy, walkPlan } from '../../../wire/pack-plan.ts';
import type { PackKeeper } from './pack-keeper.ts';

/** A scribe that lags further fetches the packs from its peers later. So many outcomes are remembered too. */
const MAX_WAITING = 256;
/** So much of the log, or of packs, is read at a time. */
const READ_BYTES = 1024 * 1024;

type PackCopy = PackRange & Pick<Copy, 'to'>;

/** See `Journal.read`. */
type ReadLog = (from: Index, maxBytes: number, memory?: Uint8Array) => Promise<Uint8Array>;

export class PackAssembler {
  readonly #keeper: PackKeeper;
  readonly #readLog: ReadLog;
  readonly #failed: () => void;
  readonly #turn = new Semaphore(1);
  /** Has room for a pack of the usual size, and for what is read. */
  readonly #pool = new BufferPool(20 * 1024 * 1024);
  /** The newest plans, by the id of their pack, and the entries of those that are not carried out yet. */
  readonly #plans = new Map<number, { readonly index: Index; readonly outcome: Promise<void> }>();
  readonly #waiting = new Set<Index>();

  constructor(keeper: PackKeeper, readLog: ReadLog, failed: () => void) {
    this.#keeper = keeper;
    this.#readLog = readLog;
    this.#failed = failed;
  }

  get oldestPlan(): Index {
    return Math.min(...this.#waiting);
  }

  plannedAt(id: number): Index | undefined {
    return this.#plans.get(id)?.index;
  }

  isPlanned(id: number): boolean {
    return this.#waiting.has(this.plannedAt(id) ?? 0);
  }

  /** The committed entry `index` has the plan of this pack. */
  add(id: number, index: Index): void {
    const keeper = this.#keeper;
    if (this.#waiting.size >= MAX_WAITING || keeper.files.find(id) !== undefined) return;
    const outcome = this.#turn.run(1, async () => {
      if (!keeper.wants(id)) return;
      const plan = (await this.#readLog(index, 1)).subarray(STUB_BYTES);
      const size = walkPlan(plan);
      await keeper.store(id, size, this.#pieces(size, plan, index));
    });
    this.#waiting.add(index);
    this.#plans.set(id, { index, outcome });
    if (this.#plans.size > MAX_WAITING) this.#plans.delete(this.#plans.keys().next().value!);
    void outcome.catch(this.#failed).then(() => this.#waiting.delete(index));
  }

  /**
   * Resolves when a pack whose plan was added is durable. Rejects with RANGE_GONE, BEYOND_TAIL or CORRUPT if this disk lacks what
   * the plan names, or as `PackKeeper.store` does.
   */
  async assembled(id: number): Promise<void> {
    await this.#plans.get(id)?.outcome;
    if (this.#keeper.files.find(id) === undefined)
      throw new ScriptoriumError('RANGE_GONE', `this scribe has not followed the plan of pack ${id}`);
  }

  async *#pieces(size: number, plan: Uint8Array, index: Index): AsyncGenerator<Piece, void> {
    const length = blocksIn(size) * BLOB_BLOCK_BYTES;
    const memory = this.#pool.take(length);
    const scratch = this.#pool.take(MAX_BATCH_BYTES);
    try {
      const pack = memory.subarray(0, length).fill(0, size);
      const [commands, packs, checks]: [Copy[], PackCopy[], (() => boolean)[]] = [[], [], []];
      walkPlan(plan, {
        literal: (bytes, to) => pack.set(bytes, to),
        command: (copy) => commands.push(copy),
        pack: (copy) => addInReads(copy, packs),
        check: (start, end, expected) => checks.push(() => crc32c(pack, start, end) === expected),
      });
      if (commands.some(({ source }) => source >= index)) throw mismatch();
      await this.#copyCommands(commands.sort(bySource), pack, scratch);
      await this.#copyPacks(packs, pack, scratch);
      if (!checks.every((holds) => holds())) throw mismatch();
      for (let at = 0; at < length; at += STEP_BYTES) yield summed(pack.subarray(at, at + STEP_BYTES));
    } finally {
      this.#pool.give(memory);
      this.#pool.give(scratch);
    }
  }

  async #copyCommands(copies: readonly Copy[], pack: Uint8Array, scratch: Uint8Array): Promise<void> {
    for (let next = 0; next < copies.length; ) {
      const before = next;
      const cursor = new BatchCursor(await this.#readLog(copies[next]!.source, READ_BYTES, scratch));
      for (let command = cursor.next(); command !== null && next < copies.length; command = cursor.next())
        for (; copies[next]?.source === cursor.index; next++) place(copies[next]!, command, 0, pack);
      if (next === before) throw mismatch();
    }
  }

  async #copyPacks(copies: readonly PackCopy[], pack: Uint8Array, scratch: Uint8Array): Promise<void> {
    for (const spans of readsOf(spansOf(copies))) {
      const touched = spans.map(blocksTouchedBy);
      const memory = alignedIn(scratch, pieceBytesOf(blocksOfAll(touched)));
      const found = rangesIn(await this.#keeper.files.read(touched, memory), spans);
      for (const [position, span] of spans.entries())
        for (const copy of span.ranges) place(copy, found[position]!, span.offset, pack);
    }
  }
}

const bySource = (one: Copy, other: Copy): number => one.source - other.source || one.offset - other.offset;

const mismatch = (): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', 'the plan of a pack names other bytes than this disk has there');

/** `bytes` begin at the offset `start` of the source. */
function place({ offset, length, to }: Omit<Copy, 'source'>, bytes: Uint8Array, start: number, pack: Uint8Array): void {
  if (offset - start + length > bytes.length) throw mismatch();
  pack.set(bytes.subarray(offset - start, offset - start + length), to);
}

function addInReads({ source, offset, length, to }: Copy, copies: PackCopy[]): void {
  for (let done = 0; done < length; done += READ_BYTES)
    copies.push({ pack: source, offset: offset + done, length: Math.min(READ_BYTES, length - done), to: to + done });
}

/** Each read has little more than twice READ_BYTES at most. */
function* readsOf<Span extends PackRange>(spans: readonly Span[]): Generator<readonly Span[], void> {
  let read: Span[] = [];
  let blocks = 0;
  for (const span of spans) {
    read.push(span);
    blocks += blocksTouchedBy(span).blocks;
    if (blocks * BLOB_BLOCK_BYTES < READ_BYTES) continue;
    yield read;
    read = [];
    blocks = 0;
  }
  if (read.length > 0) yield read;
}
