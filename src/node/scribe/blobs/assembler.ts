/**
 * Assembles data blobs by the plans in the log (wire/data-blob-plan.ts) from this scribe's own log and data blobs, one at a time. It reads each source in
 * order and once, however the plan jumps about. It must never yield a byte that no checksum has vouched for.
 */
import { crc32c } from '../../../base/addon/addon.ts';
import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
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

/** A scribe that lags further fetches the data blobs from its peers later. So many outcomes are remembered too. */
const MAX_WAITING = 256;
/** So much of the log, or of data blobs, is read at a time. */
const READ_BYTES = 1024 * 1024;

type DataBlobCopy = DataBlobRange & Pick<Copy, 'to'>;

/** See `Journal.read`. */
type ReadLog = (from: Index, maxBytes: number, memory?: Uint8Array) => Promise<Uint8Array>;

export class DataBlobAssembler {
  readonly #keeper: DataBlobKeeper;
  readonly #readLog: ReadLog;
  readonly #failed: () => void;
  readonly #turn = new Semaphore(1);
  /** Has room for a data blob of the usual size, and for what is read. */
  readonly #pool = new BufferPool(20 * 1024 * 1024);
  /** The newest plans, by the id of their data blob, and the entries of those that are not carried out yet. */
  readonly #plans = new Map<number, { readonly index: Index; readonly outcome: Promise<void> }>();
  readonly #waiting = new Set<Index>();

  constructor(keeper: DataBlobKeeper, readLog: ReadLog, failed: () => void) {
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

  /** The committed entry `index` has the plan of this data blob. */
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
   * Resolves when a data blob whose plan was added is durable. Rejects with RANGE_GONE, BEYOND_TAIL or CORRUPT if this disk lacks what
   * the plan names, or as `DataBlobKeeper.store` does.
   */
  async assembled(id: number): Promise<void> {
    await this.#plans.get(id)?.outcome;
    if (this.#keeper.files.find(id) === undefined)
      throw new ScriptoriumError('RANGE_GONE', `this scribe has not followed the plan of data blob ${id}`);
  }

  async *#pieces(size: number, plan: Uint8Array, index: Index): AsyncGenerator<Piece, void> {
    const length = blocksIn(size) * BLOB_BLOCK_BYTES;
    const memory = this.#pool.take(length);
    const scratch = this.#pool.take(MAX_BATCH_BYTES);
    try {
      const dataBlob = memory.subarray(0, length).fill(0, size);
      const [commands, dataBlobs, checks]: [Copy[], DataBlobCopy[], (() => boolean)[]] = [[], [], []];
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
      const found = rangesIn(await this.#keeper.files.read(touched, memory), spans);
      for (const [position, span] of spans.entries())
        for (const copy of span.ranges) place(copy, found[position]!, span.offset, dataBlob);
    }
  }
}

const bySource = (one: Copy, other: Copy): number => one.source - other.source || one.offset - other.offset;

const mismatch = (): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', 'the plan of a data blob names other bytes than this disk has there');

/** `bytes` begin at the offset `start` of the source. */
function place(
  { offset, length, to }: Omit<Copy, 'source'>,
  bytes: Uint8Array,
  start: number,
  dataBlob: Uint8Array,
): void {
  if (offset - start + length > bytes.length) throw mismatch();
  dataBlob.set(bytes.subarray(offset - start, offset - start + length), to);
}

function addInReads({ source, offset, length, to }: Copy, copies: DataBlobCopy[]): void {
  for (let done = 0; done < length; done += READ_BYTES)
    copies.push({
      dataBlob: source,
      offset: offset + done,
      length: Math.min(READ_BYTES, length - done),
      to: to + done,
    });
}

/** Each read has little more than twice READ_BYTES at most. */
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
