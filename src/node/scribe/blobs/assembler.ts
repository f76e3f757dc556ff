/**
 * Builds data blobs from bytes that this scribe already has, so that the leader need not send those bytes again. The
 * leader logs a plan (wire/data-blob-plan.ts): a list of ranges to copy from earlier commands and other data blobs.
 * bulk-scanner.ts passes each committed plan to the assembler, which carries out one plan at a time.
 *
 * The assembler sorts the ranges, to read each source once and in order. It verifies every copied byte by a checksum.
 * If a plan cannot be carried out, repair.ts later fetches the data blob from another scribe.
 */
import { crc32c } from '../../../base/addon/addon.ts';
import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import type { DataBlobRange, Index } from '../../../core/types.ts';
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
import { blocksTouchedBy, rangesIn, spansOf } from '../../../wire/data-blob.ts';
import { type Copy, walkPlan } from '../../../wire/data-blob-plan.ts';
import type { DataBlobKeeper } from './data-blob-keeper.ts';

/**
 * At most this many plans wait. Further plans are skipped, and their data blobs are fetched from other scribes later.
 * This is also the number of plans whose outcome is remembered.
 */
const MAX_WAITING = 256;
/** The log and the source data blobs are read in portions of this size. */
const READ_BYTES = 1024 * 1024;

/** A range to copy from another data blob. `to` is its offset in the new data blob. */
type DataBlobCopy = DataBlobRange & Pick<Copy, 'to'>;

/** Reads whole batches of the log, beginning with the batch that holds the entry `from`. See `Journal.read`. */
type ReadLog = (from: Index, maxBytes: number, memory?: Uint8Array) => Promise<Uint8Array>;

export class DataBlobAssembler {
  readonly #keeper: DataBlobKeeper;
  readonly #readLog: ReadLog;
  readonly #failed: () => void;
  readonly #turn = new Semaphore(1);
  /** Reuses memory. The pool has room for one data blob of the usual size, plus the buffer for reading its sources. */
  readonly #pool = new BufferPool(20 * 1024 * 1024);
  /** The most recent plans, by the id of the data blob that each builds. `index` is the plan's log entry. */
  readonly #plans = new Map<number, { readonly index: Index; readonly outcome: Promise<void> }>();
  /** The log indexes of the plans that have not been carried out yet. */
  readonly #waiting = new Set<Index>();

  /** `failed` is called whenever a plan could not be carried out. */
  constructor(keeper: DataBlobKeeper, readLog: ReadLog, failed: () => void) {
    this.#keeper = keeper;
    this.#readLog = readLog;
    this.#failed = failed;
  }

  /** The log index of the oldest plan that has not been carried out yet; infinite if there is none. */
  get oldestPlan(): Index {
    return Math.min(...this.#waiting);
  }

  /** The log index of the plan for data blob `id`; undefined if no such plan is remembered. */
  plannedAt(id: number): Index | undefined {
    return this.#plans.get(id)?.index;
  }

  /** True if the plan for data blob `id` is waiting, or is being carried out. */
  isPlanned(id: number): boolean {
    return this.#waiting.has(this.plannedAt(id) ?? 0);
  }

  /** Queues the plan for data blob `id`. `index` is the committed log entry that holds the plan. */
  add(id: number, index: Index): void {
    assert(index > 0, 'a plan comes from an entry of the log');
    const keeper = this.#keeper;
    if (this.#waiting.size >= MAX_WAITING || keeper.files.find(id) !== undefined) return;
    const outcome = this.#turn.run(1, async () => {
      if (!keeper.wants(id)) return;
      const plan = (await this.#readLog(index, 1)).subarray(STUB_BYTES);
      const sources = new Set<'log' | 'data blob'>();
      const size = walkPlan(plan, { command: () => sources.add('log'), dataBlob: () => sources.add('data blob') });
      const isCompacted = sources.has('data blob') && !sources.has('log');
      await keeper.store(id, size, this.#pieces(size, plan, index), isCompacted);
    });
    this.#waiting.add(index);
    this.#plans.set(id, { index, outcome });
    if (this.#plans.size > MAX_WAITING) this.#plans.delete(this.#plans.keys().next().value!);
    void outcome.catch(this.#failed).then(() => this.#waiting.delete(index));
  }

  /**
   * Resolves when the planned data blob `id` is durable. Rejects with RANGE_GONE, BEYOND_TAIL or CORRUPT if this disk
   * lacks the bytes that the plan refers to, and with the errors of `DataBlobKeeper.store`.
   */
  async assembled(id: number): Promise<void> {
    await this.#plans.get(id)?.outcome;
    if (this.#keeper.files.find(id) === undefined)
      throw new ScriptoriumError('RANGE_GONE', `this scribe has not assembled data blob ${id} from its plan`);
  }

  /**
   * Builds the whole data blob in memory, checks it against the plan's checksums, and then yields it piece by piece.
   */
  async *#pieces(size: number, plan: Uint8Array, index: Index): AsyncGenerator<Piece, void> {
    const length = blocksIn(size) * BLOB_BLOCK_BYTES;
    const memory = this.#pool.take(length);
    const scratch = this.#pool.take(MAX_BATCH_BYTES);
    try {
      const dataBlob = memory.subarray(0, length).fill(0, size);
      const commands: Copy[] = [];
      const dataBlobs: DataBlobCopy[] = [];
      const checks: (() => boolean)[] = [];
      walkPlan(plan, {
        literal: (bytes, to) => dataBlob.set(bytes, to),
        command: (copy) => commands.push(copy),
        dataBlob: (copy) => addInReads(copy, dataBlobs),
        check: (start, end, expected) => checks.push(() => crc32c(dataBlob, start, end) === expected),
      });
      if (commands.some(({ source }) => source >= index)) throw mismatch();
      await this.#copyCommands(commands.sort(bySource), dataBlob, scratch);
      await this.#copyDataBlobs(dataBlobs, dataBlob, scratch);
      if (!checks.every((holds) => holds())) throw mismatch();
      for (let at = 0; at < length; at += STEP_BYTES) yield summed(dataBlob.subarray(at, at + STEP_BYTES));
    } finally {
      this.#pool.give(memory);
      this.#pool.give(scratch);
    }
  }

  /** Copies ranges of commands from the log into `dataBlob`. `copies` must be sorted by log index. */
  async #copyCommands(copies: readonly Copy[], dataBlob: Uint8Array, scratch: Uint8Array): Promise<void> {
    for (let next = 0; next < copies.length; ) {
      const before = next;
      const cursor = new BatchCursor(await this.#readLog(copies[next]!.source, READ_BYTES, scratch));
      for (let command = cursor.next(); command !== null && next < copies.length; command = cursor.next())
        for (; copies[next]?.source === cursor.index; next++) place(copies[next]!, command, 0, dataBlob);
      if (next === before) throw mismatch();
    }
  }

  async #copyDataBlobs(copies: readonly DataBlobCopy[], dataBlob: Uint8Array, scratch: Uint8Array): Promise<void> {
    for (const spans of readsOf(spansOf(copies))) {
      const touched = spans.map(blocksTouchedBy);
      const memory = alignedIn(scratch, pieceBytesOf(blocksOfAll(touched)));
      assert(memory.length === pieceBytesOf(blocksOfAll(touched)), 'one read for a plan fits the scratch buffer');
      const found = rangesIn(await this.#keeper.files.read(touched, memory), spans);
      for (const [position, span] of spans.entries())
        for (const copy of span.ranges) place(copy, found[position]!, span.offset, dataBlob);
    }
  }
}

const bySource = (one: Copy, other: Copy): number => one.source - other.source || one.offset - other.offset;

const mismatch = (): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', 'the plan of a data blob does not match the bytes that this disk has');

/**
 * Copies one range of a source, which is a command or another data blob, into `dataBlob`.
 * @param bytes - A part of the source that contains the range.
 * @param start - The offset in the source at which `bytes` begins.
 */
function place(
  { offset, length, to }: Omit<Copy, 'source'>,
  bytes: Uint8Array,
  start: number,
  dataBlob: Uint8Array,
): void {
  if (offset - start + length > bytes.length) throw mismatch();
  assert(to + length <= dataBlob.length, 'a copy lies within the size that was computed from the same plan');
  dataBlob.set(bytes.subarray(offset - start, offset - start + length), to);
}

/** Adds a copy to `copies`, split into parts of at most READ_BYTES. */
function addInReads({ source, offset, length, to }: Copy, copies: DataBlobCopy[]): void {
  for (let done = 0; done < length; done += READ_BYTES)
    copies.push({
      dataBlob: source,
      offset: offset + done,
      length: Math.min(READ_BYTES, length - done),
      to: to + done,
    });
}

/**
 * Groups `spans` so that each group can be read at once. A span is a range of at most 1 MiB in a data blob (see
 * `spansOf`). A group ends with the span that makes it reach READ_BYTES, so it has at most about 2 MiB.
 */
function* readsOf<Span extends DataBlobRange>(spans: readonly Span[]): Generator<readonly Span[], void> {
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
