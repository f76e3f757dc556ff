/**
 * Builds one data blob: collects planned flushes and compactions until they fill it, and carries them out. Any part may fail or
 * come too late, and changes nothing then.
 */
import { isScriptoriumError } from '../../../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../../../core/limits.ts';
import { putU64 } from '../../../../wire/byte-writer.ts';
import { MAX_PLAN_BYTES, DataBlobPlan } from '../../../../wire/data-blob-plan.ts';
import { type Flush, MAX_PLANNED, type Plan, type Compaction, type Trim } from '../../format/plans.ts';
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

/** Leaves space in the entry for one more plan, with names of 200 characters. */
const ENOUGH_ENTRY_BYTES = MAX_ENTRY_BYTES - (MAX_PLANNED + 2) * (MOVE_BYTES + 200);
/** So that a data blob of tiny extents takes little memory and time. */
const ENOUGH_EXTENTS = 20_000;
/** A plan goes through the log, so bytes in it are written twice. This also leaves space for one more answer of the state machine. */
const ENOUGH_CONTENT_BYTES = MAX_PLAN_BYTES / 2;

/** Too few scribes could assemble a data blob from their own disks. They may still take it if they are sent its bytes. */
export class NotAssembled extends Error {}

export const send = async ({ sender }: DataBlobBuilderHost, operation: TierOperation): Promise<number> =>
  (await sender.send(operation)).value;

export class DataBlobBuilder {
  readonly #host: DataBlobBuilderHost;
  readonly #flushes: Flush[] = [];
  readonly #compactions: Compaction[] = [];
  readonly #trims: Trim[] = [];
  readonly #isLocal: boolean;
  #contentBytes = 0;
  #bytes = 0;
  #entryBytes = 0;
  /** How many it reads or writes. */
  extents = 0;

  /** `isLocal`: whether the scribes may be told to take the bytes from their own disks. */
  constructor(host: DataBlobBuilderHost, isLocal: boolean) {
    this.#host = host;
    this.#isLocal = isLocal;
  }

  /** False once so many bytes must be sent anyway that they would not fit into a plan. */
  get isLocal(): boolean {
    return this.#isLocal && this.#contentBytes < ENOUGH_CONTENT_BYTES;
  }

  get #hasPlans(): boolean {
    return this.#flushes.some(({ isPlan }) => isPlan);
  }

  /** How many bytes the next plan may have; 0 if the data blob is full. */
  get freeBytes(): number {
    if (this.#entryBytes >= ENOUGH_ENTRY_BYTES || this.extents >= ENOUGH_EXTENTS) return 0;
    if (!this.isLocal && this.#hasPlans) return 0;
    return Math.max(0, this.#host.flushing.flushBytes - this.#bytes);
  }

  /** Whether carrying it out reads any data blob up to this id. */
  readsThrough(id: number): boolean {
    const read = [...this.#compactions.flatMap(({ extents }) => extents), ...this.#trims.map(({ extent }) => extent)];
    return read.some((extent) => extent !== null && extent.records === undefined && extent.dataBlob <= id);
  }

  add({ flushes, compactions, trims }: Plan): void {
    this.#flushes.push(...flushes);
    this.#compactions.push(...compactions);
    this.#trims.push(...trims);
    const moves = flushes.map(({ move }) => move);
    for (const { content } of flushes) this.#contentBytes += content.length;
    for (const { log } of [...moves, ...compactions]) this.#entryBytes += MOVE_BYTES + log.length;
    for (const run of [...moves, ...compactions.flatMap(({ extents }) => extents), ...trims.map(({ extent }) => extent)]) {
      this.#bytes += run?.bytes ?? 0;
      this.extents++;
    }
  }

  /**
   * Does all that can be done, and then throws the first error. Trims come first: they need no space, and make some.
   * `readsArchive`: some of the data blobs to read are only there.
   */
  async carryOut(readsArchive: boolean): Promise<void> {
    const trimError = await this.#trim();
    const isLocal = this.isLocal && !readsArchive && !this.#compactions.some((it) => it.hasForeignEnd);
    const error = (isLocal ? this.#planCompactions() : await this.#loadCompactions()) ?? trimError;
    await this.#commit();
    if (error !== undefined) throw error;
  }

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

  #planCompactions(): void {
    for (const compaction of this.#compactions) {
      const plan = new DataBlobPlan();
      for (const extent of compaction.extents) planCopy(plan, extent);
      const bytes = compaction.extents.reduce((sum, extent) => sum + extent.bytes, 0);
      this.#flushes.push({ move: moveOf(compaction, bytes), isPlan: true, content: plan.written() });
    }
  }

  /** Turns each compaction into a flush of the records that it has read. */
  async #loadCompactions(): Promise<unknown> {
    const loaded = new Map<Extent, Uint8Array>();
    const wanted = this.#compactions.flatMap(({ extents }) => extents);
    const error = await loadExtents(this.#host.dataBlobs, wanted, (extent, records) => {
      // A view would keep all that was read with it, which is mostly dead.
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
    // One entry opens one data blob, and another builder's operation may have come first.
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
      );
    await dataBlobs.assemble(dataBlob, this.#flushes.map(planOf)).catch((cause: unknown) => {
      // Whatever the code says: it is that of one scribe, and the others may only lack a source.
      throw !isScriptoriumError(cause) ? cause : new NotAssembled(cause.message, { cause });
    });
  }
}

function moveOf({ log, id, extents }: Compaction, bytes: number): Move {
  const { firstIndex, oldestMillis } = extents[0] as Extent;
  return { log, id, firstIndex, count: extents.reduce((sum, { count }) => sum + count, 0), bytes, oldestMillis };
}

const HEADER = Buffer.alloc(RECORD_HEADER_BYTES);

/** The first record may have the time of its extent, and gets it for its own. If it is the only one, its length is known too. */
function planCopy(plan: DataBlobPlan, { dataBlob, offset, count, bytes, oldestMillis }: Extent): void {
  HEADER.writeUInt32LE(bytes - RECORD_HEADER_BYTES);
  putU64(HEADER, TIME_OFFSET, oldestMillis);
  if (count > 1) plan.fromDataBlob({ dataBlob, offset, length: TIME_OFFSET });
  plan.literal(count > 1 ? HEADER.subarray(TIME_OFFSET) : HEADER);
  if (bytes > RECORD_HEADER_BYTES)
    plan.fromDataBlob({ dataBlob, offset: offset + RECORD_HEADER_BYTES, length: bytes - RECORD_HEADER_BYTES });
}

function planOf({ isPlan, content }: Flush): Uint8Array {
  if (isPlan) return content;
  const plan = new DataBlobPlan();
  plan.literal(content);
  return plan.written();
}

/** What can be dropped without a look into a data blob. */
function cutOf({ log, id, retention, firstIndex }: Trim): Cut {
  return { kind: TIER_OPERATION.cut, log, id, retention, firstIndex, dataBlob: 0, offset: 0, skip: 0, oldestMillis: 0 };
}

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
