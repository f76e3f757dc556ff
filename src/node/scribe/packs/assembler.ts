/**
 * Assembles packs by their plans (wire/pack-plan.ts) from this scribe's own log and packs, one at a time. It reads each source in
 * order and once, however the plan jumps about. It must never yield a byte that no checksum has vouched for.
 */
import { crc32c } from '../../../base/addon/addon.ts';
import { BufferPool } from '../../../base/buffer-pool.ts';
import { pause } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_BATCH_BYTES } from '../../../core/limits.ts';
import type { Index } from '../../../core/types.ts';
import { alignedIn } from '../../../storage/packs/open-packs.ts';
import { BatchCursor } from '../../../wire/batch/batch.ts';
import { PACK_BLOCK_BYTES, type Piece, piecesIn } from '../../../wire/pack.ts';
import { type Copy, walkPlan } from '../../../wire/pack-plan.ts';
import { blocksTouchedBy, type PackRange, replyBytesOf } from '../../../wire/ticket.ts';
import type { PackKeeper } from './keeper.ts';

/** A scribe that lags further fetches the packs from its peers later. */
const MAX_WAITING = 3;
/** So much of the log, or of packs, is read at a time. */
const READ_BYTES = 1024 * 1024;
/** The fast path tells nobody when the log has grown, so a scribe that is behind looks again. */
const LAG_MILLIS = { max: 2000, step: 10 };

export interface OwnLog {
  /** The last entry that is both committed and on this disk. */
  reached(): Index;
  /** See `Journal.read`. */
  read(from: Index, maxBytes: number, memory: Uint8Array): Promise<Uint8Array>;
}

export class PackAssembler {
  readonly #keeper: PackKeeper;
  readonly #log: OwnLog;
  readonly #turn = new Semaphore(1);
  /** Has room for a pack of the usual size, and for what is read. */
  readonly #pool = new BufferPool(20 * 1024 * 1024);
  #waiting = 0;

  constructor(keeper: PackKeeper, log: OwnLog) {
    this.#keeper = keeper;
    this.#log = log;
  }

  /**
   * Resolves when the pack is durable. Copies `plan` before it returns. Rejects with BAD_FRAME or OVERLOADED; with RANGE_GONE,
   * BEYOND_TAIL or CORRUPT if this disk lacks what the plan names; or as `PackKeeper.store` does.
   */
  async assemble(id: number, plan: Uint8Array): Promise<void> {
    if (this.#waiting > MAX_WAITING) throw new ScriptoriumError('OVERLOADED', 'too many packs wait to be assembled');
    const [size, kept] = [walkPlan(plan), Buffer.from(plan)];
    this.#waiting++;
    await this.#turn
      .run(1, () => this.#keeper.store(id, size, this.#pieces(id, size, kept)))
      .finally(() => this.#waiting--);
  }

  async *#pieces(id: number, size: number, plan: Uint8Array): AsyncGenerator<Piece, void> {
    const [memory, scratch] = [this.#pool.take(size), this.#pool.take(MAX_BATCH_BYTES)];
    try {
      const pack = memory.subarray(0, size);
      const [commands, packs, checks]: [Copy[], Copy[], (() => boolean)[]] = [[], [], []];
      walkPlan(plan, {
        literal: (bytes, to) => pack.set(bytes, to),
        command: (copy) => commands.push(copy),
        pack: (copy) => packs.push(...inReads(copy)),
        check: (start, end, expected) => checks.push(() => crc32c(pack, start, end) === expected),
      });
      await this.#copyCommands(commands.sort(bySource), pack, scratch);
      await this.#copyPacks(packs.sort(bySource), pack, scratch);
      if (!checks.every((holds) => holds())) throw mismatch();
      yield* piecesIn({ clusterId: this.#keeper.files.clusterId, id }, pack);
    } finally {
      this.#pool.give(memory);
      this.#pool.give(scratch);
    }
  }

  async #copyCommands(copies: readonly Copy[], pack: Uint8Array, scratch: Uint8Array): Promise<void> {
    await this.#reach(copies.at(-1)?.source ?? 0);
    for (let next = 0; next < copies.length; ) {
      const before = next;
      const cursor = new BatchCursor(await this.#log.read(copies[next]!.source, READ_BYTES, scratch));
      for (let command = cursor.next(); command !== null && next < copies.length; command = cursor.next())
        for (; copies[next]?.source === cursor.index; next++) place(copies[next]!, command, 0, pack);
      if (next === before) throw mismatch();
    }
  }

  async #reach(index: Index): Promise<void> {
    for (let waited = 0; this.#log.reached() < index; waited += LAG_MILLIS.step) {
      if (waited >= LAG_MILLIS.max)
        throw new ScriptoriumError('BEYOND_TAIL', `this scribe does not have entry ${index} yet`);
      await pause(LAG_MILLIS.step);
    }
  }

  async #copyPacks(copies: readonly Copy[], pack: Uint8Array, scratch: Uint8Array): Promise<void> {
    for (const spans of readsOf(spansOf(copies))) {
      const found = await this.#keeper.files.readRanges(spans, alignedIn(scratch, replyBytesOf(spans)));
      for (const [position, span] of spans.entries())
        for (const copy of span.copies) place(copy, found[position]!, span.offset, pack);
    }
  }
}

const bySource = (one: Copy, other: Copy): number => one.source - other.source || one.offset - other.offset;

const mismatch = (): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', 'the plan of a pack names other bytes than this disk has there');

/** `bytes` begin at the offset `start` of the source. */
function place({ offset, length, to }: Copy, bytes: Uint8Array, start: number, pack: Uint8Array): void {
  if (offset - start + length > bytes.length) throw mismatch();
  pack.set(bytes.subarray(offset - start, offset - start + length), to);
}

function* inReads({ source, offset, length, to }: Copy): Generator<Copy, void> {
  for (let done = 0; done < length; done += READ_BYTES)
    yield { source, offset: offset + done, length: Math.min(READ_BYTES, length - done), to: to + done };
}

/** Copies that lie so close together that one read serves them all. */
interface Span extends PackRange {
  length: number;
  readonly copies: Copy[];
}

function spansOf(sorted: readonly Copy[]): Span[] {
  const spans: Span[] = [];
  for (const copy of sorted) {
    const { source: pack, offset, length } = copy;
    const last = spans.at(-1);
    if (
      last?.pack === pack &&
      offset <= last.offset + last.length + 2 * PACK_BLOCK_BYTES &&
      offset + length <= last.offset + READ_BYTES
    ) {
      last.length = Math.max(last.length, offset + length - last.offset);
      last.copies.push(copy);
    } else spans.push({ pack, offset, length, copies: [copy] });
  }
  return spans;
}

/** Each read has little more than twice READ_BYTES at most. */
function* readsOf(spans: readonly Span[]): Generator<readonly Span[], void> {
  let read: Span[] = [];
  for (const span of spans) {
    read.push(span);
    if (blocksTouchedBy(read) * PACK_BLOCK_BYTES < READ_BYTES) continue;
    yield read;
    read = [];
  }
  if (read.length > 0) yield read;
}
