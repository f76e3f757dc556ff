/**
 * Builds one pack: collects planned flushes and compactions until they fill it, and carries them out. Any part may fail or
 * come too late, and changes nothing then.
 */
import { MAX_ENTRY_BYTES } from '../../../../service.ts';
import { type Flush, MAX_PLANNED, type Plan, type Repack, type Trim } from '../../format/plans.ts';
import { recordAfter, recordTime } from '../../format/records.ts';
import {
  type Cut,
  type Extent,
  encodeTierOperation,
  MOVE_BYTES,
  TIER_OPERATION,
  type TierOperation,
} from '../../format/tiers.ts';
import type { LogHost } from '../host.ts';
import { loadExtents } from './load-extents.ts';

export type PackBuilderHost = Pick<LogHost, 'sender' | 'packs' | 'packing'>;

/** Leaves space in the entry for one more plan, with names of 200 characters. */
const ENOUGH_ENTRY_BYTES = MAX_ENTRY_BYTES - (MAX_PLANNED + 2) * (MOVE_BYTES + 200);
/** So that a pack of tiny extents takes little memory and time. */
const ENOUGH_EXTENTS = 20_000;

export const send = async ({ sender }: PackBuilderHost, operation: TierOperation): Promise<number> =>
  (await sender.send(encodeTierOperation(operation), false)).value;

export class PackBuilder {
  readonly #host: PackBuilderHost;
  readonly #flushes: Flush[] = [];
  readonly #repacks: Repack[] = [];
  readonly #trims: Trim[] = [];
  #bytes = 0;
  #entryBytes = 0;
  #extents = 0;

  constructor(host: PackBuilderHost) {
    this.#host = host;
  }

  /** How many bytes the next plan may have; 0 if the pack is full. */
  get freeBytes(): number {
    if (this.#entryBytes >= ENOUGH_ENTRY_BYTES || this.#extents >= ENOUGH_EXTENTS) return 0;
    return Math.max(0, this.#host.packing.packBytes - this.#bytes);
  }

  /** Whether carrying it out reads any pack up to this id. */
  readsThrough(id: number): boolean {
    const read = [...this.#repacks.flatMap(({ extents }) => extents), ...this.#trims.map(({ extent }) => extent)];
    return read.some((extent) => extent !== null && extent.pack <= id);
  }

  add({ flushes, repacks, trims }: Plan): void {
    this.#flushes.push(...flushes);
    this.#repacks.push(...repacks);
    this.#trims.push(...trims);
    for (const { log } of [...flushes, ...repacks]) this.#entryBytes += MOVE_BYTES + log.length;
    for (const run of [
      ...flushes,
      ...repacks.flatMap(({ extents }) => extents),
      ...trims.map(({ extent }) => extent),
    ]) {
      this.#bytes += run?.bytes ?? 0;
      this.#extents++;
    }
  }

  /**
   * Does all that can be done, and then throws the first error. Trims come first: they need no space, and make some.
   * `meanwhile` may commit other packs while old ones are read.
   */
  async carryOut(meanwhile?: (reading: Promise<unknown>) => Promise<void>): Promise<void> {
    const reading = this.#trim().then(async (trimError) => {
      const repackError = await this.#loadRepacks();
      return trimError ?? repackError;
    });
    await meanwhile?.(reading);
    const error = await reading;
    await this.#commit();
    if (error !== undefined) throw error;
  }

  async #trim(): Promise<unknown> {
    const cuts = new Map(this.#trims.map((trim) => [trim, cutOf(trim)]));
    const trims = new Map(this.#trims.flatMap((trim) => (trim.extent === null ? [] : [[trim.extent, trim] as const])));
    const error = await loadExtents(this.#host.packs, [...trims.keys()], (extent, records) => {
      const trim = trims.get(extent) as Trim;
      cuts.set(trim, exactCutOf(trim, extent, records));
    });
    await Promise.all(Array.from(cuts.values(), (cut) => send(this.#host, cut)));
    return error;
  }

  /** Turns each repack into a flush of the records that it has read. */
  async #loadRepacks(): Promise<unknown> {
    const loaded = new Map<Extent, Uint8Array>();
    const wanted = this.#repacks.flatMap(({ extents }) => extents);
    const error = await loadExtents(this.#host.packs, wanted, (extent, records) => {
      // A view would keep all that was read with it, which is mostly dead.
      loaded.set(extent, records.buffer.byteLength > 2 * records.length ? Buffer.from(records) : records);
    });
    for (const { log, id, extents } of this.#repacks) {
      const parts = extents.flatMap((extent) => loaded.get(extent) ?? []);
      if (parts.length < extents.length) continue;
      const records = parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts);
      const { firstIndex, oldestMillis } = extents[0] as Extent;
      const count = extents.reduce((sum, extent) => sum + extent.count, 0);
      this.#flushes.push({ log, id, firstIndex, count, bytes: records.length, oldestMillis, records });
    }
    return error;
  }

  async #commit(): Promise<void> {
    const moves = this.#flushes;
    if (moves.length === 0) return;
    const pack = await send(this.#host, { kind: TIER_OPERATION.openPack });
    const bytes = moves.map(({ records }) => records);
    await this.#host.packs.write(pack, bytes);
    await send(this.#host, { kind: TIER_OPERATION.commitPack, pack, moves });
  }
}

/** What can be dropped without a look into a pack. */
function cutOf({ log, id, retention, firstIndex }: Trim): Cut {
  return { kind: TIER_OPERATION.cut, log, id, retention, firstIndex, pack: 0, offset: 0, skip: 0, oldestMillis: 0 };
}

function exactCutOf(trim: Trim, { pack, offset, firstIndex }: Extent, records: Uint8Array): Cut {
  let index = firstIndex;
  let skip = 0;
  for (; skip < records.length; skip = recordAfter(records, skip), index++) {
    const isExcess = skip < trim.excessBytes && index < trim.lastIndex;
    if (index >= trim.firstIndex && recordTime(records, skip) >= trim.beforeMillis && !isExcess) break;
  }
  const oldestMillis = skip < records.length ? recordTime(records, skip) : 0;
  return { ...cutOf(trim), firstIndex: index, pack, offset, skip, oldestMillis };
}
