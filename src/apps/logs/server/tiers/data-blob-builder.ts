/**
 * Builds one data blob for the leader's flusher (flusher.ts). The flusher asks the state machine for work. Each answer
 * is a `Plan`: a list of trims, flushes and compactions. The builder collects that work until there is enough for a
 * data blob, and then carries it out:
 *
 * 1. It proposes the trims, which drop old records.
 * 2. It prepares the content: flushes bring records from memory, and compactions copy records from other data blobs.
 * 3. It opens a data blob, stores it on the scribes, and proposes a commit operation. That operation lists one "move"
 *    for each run of consecutive records that the data blob holds.
 *
 * It is harmless if a step fails, or if a log has changed since the work was planned. The named logs point to the new
 * data blob only once the state machine has accepted the commit operation.
 *
 * If possible, the scribes are not sent the bytes, but assemble the data blob from their own disks. A builder that
 * works this way is called "local". Its instructions to the scribes are a `DataBlobPlan` (not to be confused with a
 * `Plan`). The `content` of a flush is either the records themselves or, if `isPlan` is set, an encoded `DataBlobPlan`.
 */
import { isScriptoriumError } from '../../../../base/errors.ts';
import { assert } from '../../../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../../../core/limits.ts';
import { putU64 } from '../../../../wire/byte-writer.ts';
import { DataBlobPlan, MAX_PLAN_BYTES } from '../../../../wire/data-blob-plan.ts';
import { type Compaction, type Flush, MAX_PLANNED, type Plan, type Trim } from '../../format/plans.ts';
import { joined, RECORD_HEADER_BYTES, recordAfter, recordTime, TIME_OFFSET } from '../../format/records.ts';
import {
  type Cut,
  type Extent,
  MOVE_BYTES,
  type Move,
  TIER_OPERATION,
  type TierOperation,
} from '../../format/tiers.ts';
import type { LogHost } from '../host.ts';
import { loadExtents } from './load-extents.ts';

export type DataBlobBuilderHost = Pick<LogHost, 'sender' | 'dataBlobs' | 'flushing'>;

/**
 * The builder is full when its commit operation has this size. That leaves room in the log entry for the moves of one
 * more `Plan`, even if all its logs have names of the maximum length, 200 bytes.
 */
const ENOUGH_ENTRY_BYTES = MAX_ENTRY_BYTES - (MAX_PLANNED + 2) * (MOVE_BYTES + 200);
/** The builder is full with this many extents. This bounds the memory and time that tiny extents take. */
const ENOUGH_EXTENTS = 20_000;
/**
 * The builder stops being local when the `content` of its flushes reaches this size. The limit is only half the maximum
 * size of a `DataBlobPlan`, to leave room for one more call of `add`. A large `DataBlobPlan` would also be wasteful:
 * the scribes write any records in it twice, first to the replicated log and then to the data blob.
 */
const ENOUGH_CONTENT_BYTES = MAX_PLAN_BYTES / 2;

/** Thrown if too few scribes could assemble a data blob from their own disks. Sending them the bytes may still work. */
export class NotAssembled extends Error {}

/**
 * Proposes an operation, and resolves with the number that the state machine answers. The number is 0 if the operation
 * was stale, which means that it no longer fitted the state when it was applied.
 */
export const send = async ({ sender }: DataBlobBuilderHost, operation: TierOperation): Promise<number> =>
  (await sender.send(operation)).value;

export class DataBlobBuilder {
  readonly #host: DataBlobBuilderHost;
  readonly #flushes: Flush[] = [];
  readonly #compactions: Compaction[] = [];
  readonly #trims: Trim[] = [];
  readonly #isLocal: boolean;
  /** Size of the flushes' `content`, which is what must be sent to the scribes. */
  #contentBytes = 0;
  /** Size of all records that will be read or written. */
  #bytes = 0;
  /** Size of the moves in the commit operation. */
  #entryBytes = 0;
  /** Number of extents that the collected work reads or writes. */
  extents = 0;

  /** If `isLocal` is false, the scribes are sent the bytes, and do not assemble the data blob from their own disks. */
  constructor(host: DataBlobBuilderHost, isLocal: boolean) {
    this.#host = host;
    this.#isLocal = isLocal;
  }

  /**
   * Whether the scribes should assemble the data blob. Becomes false when the content is too large for a
   * `DataBlobPlan`.
   */
  get isLocal(): boolean {
    return this.#isLocal && this.#contentBytes < ENOUGH_CONTENT_BYTES;
  }

  get #hasPlans(): boolean {
    return this.#flushes.some(({ isPlan }) => isPlan);
  }

  /** How many more bytes of records the builder accepts; 0 if it is full. */
  get freeBytes(): number {
    if (this.#entryBytes >= ENOUGH_ENTRY_BYTES || this.extents >= ENOUGH_EXTENTS) return 0;
    if (!this.isLocal && this.#hasPlans) return 0;
    return Math.max(0, this.#host.flushing.flushBytes - this.#bytes);
  }

  /** Whether the collected work reads any data blob with an id up to `id`. */
  readsThrough(id: number): boolean {
    const read = [...this.#compactions.flatMap(({ extents }) => extents), ...this.#trims.map(({ extent }) => extent)];
    return read.some((extent) => extent !== null && extent.records === undefined && extent.dataBlob <= id);
  }

  /** Adds the work in one answer of the state machine. The builder must not be full. */
  add({ flushes, compactions, trims }: Plan): void {
    assert(this.freeBytes > 0, 'work is added to a data blob only while it has room');
    this.#flushes.push(...flushes);
    this.#compactions.push(...compactions);
    this.#trims.push(...trims);
    const moves = flushes.map(({ move }) => move);
    for (const { content } of flushes) this.#contentBytes += content.length;
    for (const { log } of [...moves, ...compactions]) this.#entryBytes += MOVE_BYTES + log.length;
    for (const run of [
      ...moves,
      ...compactions.flatMap(({ extents }) => extents),
      ...trims.map(({ extent }) => extent),
    ]) {
      this.#bytes += run?.bytes ?? 0;
      this.extents++;
    }
  }

  /**
   * Carries out the collected work. Trims come first, because they free disk space and need none. If an extent cannot
   * be read, completes all other work, and then throws.
   * @param readsArchive True if the work reads cold data blobs, which the scribes may have deleted. The worker then
   * reads the extents of each compaction itself, and does not ask the scribes to copy them.
   */
  async carryOut(readsArchive: boolean): Promise<void> {
    const trimError = await this.#trim();
    const isLocal = this.isLocal && !readsArchive && !this.#compactions.some(({ hasForeignEnd }) => hasForeignEnd);
    const error = (isLocal ? this.#planCompactions() : await this.#loadCompactions()) ?? trimError;
    await this.#commit();
    if (error !== undefined) throw error;
  }

  /**
   * Proposes a `cut`, the operation that drops old records, for each trim. If a trim ends inside an extent, reads that
   * extent first. Resolves with the first read error, if any.
   */
  async #trim(): Promise<unknown> {
    const cuts = new Map(this.#trims.map((trim) => [trim, cutOf(trim)]));
    const trims = new Map(this.#trims.flatMap((trim) => (trim.extent === null ? [] : [[trim.extent, trim] as const])));
    const error = await loadExtents(this.#host.dataBlobs, [...trims.keys()], (extent, records) => {
      const trim = trims.get(extent) as Trim;
      cuts.set(trim, exactCutOf(trim, extent, records));
    });
    await Promise.all(Array.from(cuts.values(), (cut) => send(this.#host, cut)));
    return error;
  }

  /** Turns each compaction into a flush whose content tells the scribes which ranges to copy. */
  #planCompactions(): void {
    for (const compaction of this.#compactions) {
      const plan = new DataBlobPlan();
      for (const extent of compaction.extents) planCopy(plan, extent);
      const bytes = compaction.extents.reduce((sum, extent) => sum + extent.bytes, 0);
      this.#flushes.push({ move: moveOf(compaction, bytes), isPlan: true, content: plan.written() });
    }
  }

  /**
   * Reads the extents of each compaction, and turns the compaction into a flush of those bytes. Resolves with the first
   * read error, if any.
   */
  async #loadCompactions(): Promise<unknown> {
    const loaded = new Map<Extent, Uint8Array>();
    const wanted = this.#compactions.flatMap(({ extents }) => extents);
    const error = await loadExtents(this.#host.dataBlobs, wanted, (extent, records) => {
      // Copy `records` if it is a small part of the buffer that was read. A view would keep that whole buffer alive.
      loaded.set(extent, records.buffer.byteLength > 2 * records.length ? Buffer.from(records) : records);
    });
    for (const compaction of this.#compactions) {
      const parts = compaction.extents.flatMap((extent) => loaded.get(extent) ?? []);
      if (parts.length < compaction.extents.length) continue;
      const content = joined(parts);
      this.#flushes.push({ move: moveOf(compaction, content.length), isPlan: false, content });
    }
    return error;
  }

  async #commit(): Promise<void> {
    const moves = this.#flushes.map(({ move }) => move);
    if (moves.length === 0) return;
    let dataBlob = 0;
    // A data blob's id is the index of the log entry that opens it, so one entry can open only one data blob. If
    // another builder's operation comes first in the same entry, the answer is 0. In that case, try again.
    while (dataBlob === 0) dataBlob = await send(this.#host, { kind: TIER_OPERATION.openDataBlob });
    await this.#store(dataBlob);
    await send(this.#host, { kind: TIER_OPERATION.commitDataBlob, dataBlob, moves });
  }

  async #store(dataBlob: number): Promise<void> {
    const { dataBlobs } = this.#host;
    if (!this.#hasPlans)
      return await dataBlobs.write(
        dataBlob,
        this.#flushes.map(({ content }) => content),
        this.#compactions.length > 0,
      );
    await dataBlobs.assemble(dataBlob, this.#flushes.map(planOf)).catch((cause: unknown) => {
      // Throw NotAssembled for every error code, so that the flusher tries sending the bytes. `cause.code` describes
      // just one scribe's failure. The other scribes may merely lack the bytes to copy.
      throw !isScriptoriumError(cause) ? cause : new NotAssembled(cause.message, { cause });
    });
  }
}

function moveOf({ log, id, extents }: Compaction, bytes: number): Move {
  const { firstIndex, oldestMillis } = extents[0] as Extent;
  return { log, id, firstIndex, count: extents.reduce((sum, { count }) => sum + count, 0), bytes, oldestMillis };
}

const HEADER = Buffer.alloc(RECORD_HEADER_BYTES);

/**
 * Adds instructions to `plan` that append an extent to the merged extent of a compaction.
 *
 * The time in the first record's header cannot be copied, because it may be 0. At the start of an extent, 0 stands for
 * the extent's `oldestMillis`. In the middle of the merged extent, it would stand for the time of the preceding record.
 * So the plan supplies the real time as a literal. If the extent has only one record, the plan supplies the whole
 * header (length and time), because the record's length follows from the extent's size.
 */
function planCopy(plan: DataBlobPlan, { dataBlob, offset, count, bytes, oldestMillis }: Extent): void {
  HEADER.writeUInt32LE(bytes - RECORD_HEADER_BYTES);
  putU64(HEADER, TIME_OFFSET, oldestMillis);
  if (count > 1) plan.fromDataBlob({ dataBlob, offset, length: TIME_OFFSET });
  plan.literal(count > 1 ? HEADER.subarray(TIME_OFFSET) : HEADER);
  if (bytes > RECORD_HEADER_BYTES)
    plan.fromDataBlob({ dataBlob, offset: offset + RECORD_HEADER_BYTES, length: bytes - RECORD_HEADER_BYTES });
}

/** Returns the flush as an encoded `DataBlobPlan`. Plain records are wrapped in a plan that contains them. */
function planOf({ isPlan, content }: Flush): Uint8Array {
  if (isPlan) return content;
  const plan = new DataBlobPlan();
  plan.literal(content);
  return plan.written();
}

/** Returns the `cut` for the part of a trim that is known without reading a data blob. */
function cutOf({ log, id, retention, firstIndex }: Trim): Cut {
  return { kind: TIER_OPERATION.cut, log, id, retention, firstIndex, dataBlob: 0, offset: 0, skip: 0, oldestMillis: 0 };
}

/**
 * Returns the `cut` for a trim that ends inside an extent. Scans the extent's `records` for the first record to keep.
 */
function exactCutOf(trim: Trim, { dataBlob, offset, firstIndex }: Extent, records: Uint8Array): Cut {
  let index = firstIndex;
  let skip = 0;
  for (; skip < records.length; skip = recordAfter(records, skip), index++) {
    const isExcess = skip < trim.excessBytes && index < trim.lastIndex;
    if (index >= trim.firstIndex && recordTime(records, skip) >= trim.beforeMillis && !isExcess) break;
  }
  const oldestMillis = skip < records.length ? recordTime(records, skip) : 0;
  return { ...cutOf(trim), firstIndex: index, dataBlob, offset, skip, oldestMillis };
}
