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
 */
import { assert } from '../../../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../../../core/limits.ts';
import type { Pace } from '../../../../net/rpc/data-blobs.ts';
import { type Compaction, type Flush, MAX_PLANNED, type Plan, type Trim } from '../../format/plans.ts';
import { joined, recordAfter, recordTime } from '../../format/records.ts';
import {
  type Cut,
  type Extent,
  MOVE_BYTES,
  type Move,
  TIER_OPERATION,
  type TierOperation,
} from '../../format/tiers.ts';
import type { LogHost } from '../host.ts';
import { loadExtents, type ReadErrors } from './load-extents.ts';

export type DataBlobBuilderHost = Pick<LogHost, 'sender' | 'dataBlobs' | 'flushing'>;

/**
 * The builder is full when its commit operation has this size. That leaves room in the log entry for the moves of one
 * more `Plan`, even if all its logs have names of the maximum length, 200 bytes.
 */
const ENOUGH_ENTRY_BYTES = MAX_ENTRY_BYTES - (MAX_PLANNED + 2) * (MOVE_BYTES + 200);
/** The builder is full with this many extents. This bounds the memory and time that tiny extents take. */
const ENOUGH_EXTENTS = 20_000;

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
  /** Size of all records that will be read or written. */
  #bytes = 0;
  /** Size of the moves in the commit operation. */
  #entryBytes = 0;
  /** Number of extents that the collected work reads or writes. */
  extents = 0;

  constructor(host: DataBlobBuilderHost) {
    this.#host = host;
  }

  /** How many more bytes of records the builder accepts; 0 if it is full. */
  get freeBytes(): number {
    if (this.#entryBytes >= ENOUGH_ENTRY_BYTES || this.extents >= ENOUGH_EXTENTS) return 0;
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
   * be read, completes all other work, and resolves with the error. See `DataBlobStore.write` for `pace`.
   */
  async carryOut(pace?: Pace): Promise<ReadErrors> {
    const trimErrors = await this.#trim();
    const errors = new Map([...(await this.#loadCompactions()), ...trimErrors]);
    await this.#commit(pace);
    return errors;
  }

  /**
   * Proposes a `cut`, the operation that drops old records, for each trim. If a trim ends inside an extent, reads that
   * extent first.
   */
  async #trim(): Promise<ReadErrors> {
    const cuts = new Map(this.#trims.map((trim) => [trim, cutOf(trim)]));
    const trims = new Map(this.#trims.flatMap((trim) => (trim.extent === null ? [] : [[trim.extent, trim] as const])));
    const errors = await loadExtents(this.#host.dataBlobs, [...trims.keys()], (extent, records) => {
      const trim = trims.get(extent) as Trim;
      cuts.set(trim, exactCutOf(trim, extent, records));
    });
    await Promise.all(Array.from(cuts.values(), (cut) => send(this.#host, cut)));
    return errors;
  }

  /** Reads the extents of each compaction, and turns the compaction into a flush of those bytes. */
  async #loadCompactions(): Promise<ReadErrors> {
    const loaded = new Map<Extent, Uint8Array>();
    const wanted = this.#compactions.flatMap(({ extents }) => extents);
    const errors = await loadExtents(this.#host.dataBlobs, wanted, (extent, records) => {
      // Copy `records` if it is a small part of the buffer that was read. A view would keep that whole buffer alive.
      loaded.set(extent, records.buffer.byteLength > 2 * records.length ? Buffer.from(records) : records);
    });
    for (const compaction of this.#compactions) {
      const parts = compaction.extents.flatMap((extent) => loaded.get(extent) ?? []);
      if (parts.length < compaction.extents.length) continue;
      const content = joined(parts);
      this.#flushes.push({ move: moveOf(compaction, content.length), content });
    }
    return errors;
  }

  async #commit(pace: Pace | undefined): Promise<void> {
    const moves = this.#flushes.map(({ move }) => move);
    if (moves.length === 0) return;
    let dataBlob = 0;
    // A data blob's id is the index of the log entry that opens it, so one entry can open only one data blob. If
    // another builder's operation comes first in the same entry, the answer is 0. In that case, try again.
    while (dataBlob === 0) dataBlob = await send(this.#host, { kind: TIER_OPERATION.openDataBlob });
    const contents = this.#flushes.map(({ content }) => content);
    await this.#host.dataBlobs.write(dataBlob, contents, this.#compactions.length > 0, pace);
    await send(this.#host, { kind: TIER_OPERATION.commitDataBlob, dataBlob, moves });
  }
}

function moveOf({ log, id, extents }: Compaction, bytes: number): Move {
  const { firstIndex, oldestMillis } = extents[0] as Extent;
  return { log, id, firstIndex, count: extents.reduce((sum, { count }) => sum + count, 0), bytes, oldestMillis };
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
    if (index >= trim.heldIndex) break;
    const isExcess = skip < trim.excessBytes && index < trim.lastIndex;
    if (index >= trim.firstIndex && recordTime(records, skip) >= trim.beforeMillis && !isExcess) break;
  }
  const oldestMillis = skip < records.length ? recordTime(records, skip) : 0;
  return { ...cutOf(trim), firstIndex: index, dataBlob, offset, skip, oldestMillis };
}
