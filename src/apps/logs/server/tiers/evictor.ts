/**
 * Eviction to cold storage: the leader's job of letting the oldest packs leave the scribes when they take too much of the
 * smallest disk. It takes nobody's word that a pack is archived, but reads it there. It keeps nothing that matters: the
 * log says what is cold.
 */
import { type ColdTier, systemClock } from '../../../../service.ts';
import { decodeCatalog, encodeCatalogQuery, type PackUsage } from '../../format/queries.ts';
import type { LogHost } from '../host.ts';
import { tickMillisOf } from './packing.ts';

/** Shares of the space for packs. The rest of it takes the appends while the archive is away. */
const EVICT_ABOVE = 0.5;
/** Less, so that one entry of the log evicts many packs. */
const EVICT_DOWN_TO = 0.4;
/** A large backlog is evicted in steps, so that space comes back soon. */
const MAX_STEP_PACKS = 64;
/** Others may fill a disk while nothing is appended. */
const IDLE_TICKS = 30;

export type EvictorHost = Pick<LogHost, 'readApplied' | 'isLeader' | 'coldTier' | 'packSpace' | 'packing' | 'logger'>;

/** The oldest of the packs on the scribes, as many as should leave them. */
function toEvict(warm: readonly PackUsage[], spaceBytes: number): readonly PackUsage[] {
  let bytes = warm.reduce((sum, pack) => sum + pack.bytes, 0);
  if (bytes <= EVICT_ABOVE * spaceBytes) return [];
  let count = 0;
  for (; count < warm.length && bytes > EVICT_DOWN_TO * spaceBytes; count++) bytes -= warm[count]!.bytes;
  return warm.slice(0, count);
}

export class Evictor {
  /** Why packs that should leave the scribes cannot; null if all is well. */
  error: string | null = null;
  readonly #host: EvictorHost;
  #timer: { readonly ticks: number; cancel(): void } | null = null;
  #isRunning = false;
  #isStopped = false;
  #hasChanged = false;

  constructor(host: EvictorHost) {
    this.#host = host;
    this.changed();
  }

  /** Called when commands were applied, and when this worker may have begun or ceased to lead. */
  changed(): void {
    this.#hasChanged = true;
    if (this.#timer?.ticks !== 1) this.#wakeIn(1);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #wakeIn(ticks: number): void {
    if (!this.#host.isLeader()) this.error = null;
    if (this.#isRunning || this.#isStopped || !this.#host.isLeader()) return;
    this.#timer?.cancel();
    const millis = ticks * tickMillisOf(this.#host.packing);
    this.#timer = { ticks, cancel: systemClock.setTimer(millis, () => void this.#run()) };
  }

  async #run(): Promise<void> {
    this.#timer = null;
    this.#hasChanged = false;
    this.#isRunning = true;
    let isDone = false;
    try {
      isDone = await this.#step();
      this.error = null;
    } catch (error) {
      const why = (error as Error).message;
      if (this.error === null && !this.#isStopped && this.#host.isLeader())
        this.#host.logger.warn({ why }, 'old packs cannot leave the scribes; this is tried again');
      this.error = why;
    }
    this.#isRunning = false;
    this.#wakeIn(isDone && !this.#hasChanged ? IDLE_TICKS : 1);
  }

  /** Returns whether nothing is left to evict. */
  async #step(): Promise<boolean> {
    const cold = this.#host.coldTier();
    if (cold === null || !this.#host.isLeader()) return true;
    const { packs, open } = decodeCatalog(await this.#host.readApplied(encodeCatalogQuery()));
    const warm = packs.filter(({ id }) => id > cold.through);
    if (warm.length === 0) return true;
    const due = toEvict(warm, await this.#host.packSpace()).filter(({ id }) => id < Math.min(...open));
    const archived = await archivedOf(cold, due.slice(0, MAX_STEP_PACKS));
    if (archived.length > 0) await cold.evict(archived.at(-1)!.id).catch(unlessBusy);
    return due.length === 0;
  }
}

/** The packs before the first one that the archive lacks. The end of a pack is there only if all of it is. */
async function archivedOf(cold: ColdTier, packs: readonly PackUsage[]): Promise<readonly PackUsage[]> {
  for (const [position, { id, bytes }] of packs.entries())
    if ((await cold.read(id, bytes - 1, 1)) === null) return packs.slice(0, position);
  return packs;
}

/** The log takes one configuration at a time, so a change of the members makes the step wait for the next tick. */
function unlessBusy(error: { readonly code?: string }): void {
  if (error.code !== 'CHANGE_REFUSED') throw error;
}
