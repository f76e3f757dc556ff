/**
 * Injects bit rot (R29), which makes batches of a scribe's log unreadable. The scribe finds the damage when it reads or
 * scrubs the batch, or at its next start.
 *
 * All damage stays repairable: a batch rots only if another member can still read it. A configuration rots only if the
 * scribes that can still read it form a vote quorum, because a scribe that starts without it does not vote. Rot has its
 * own random stream, so that it does not change the other faults of a seed.
 */
import type { Configuration } from '../../src/core/types.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { elects } from './agreement.ts';
import type { LogNode } from './log-tree.ts';
import type { ScribeSite } from './scribe-host.ts';
import type { World } from './world.ts';

/** Added to the seed, to get a random stream that is independent of the seed's own. */
const STREAM = 7 * 2 ** 32;
/** The exclusive upper bound on the consecutive batches that one fault damages. */
const MAX_BATCHES = 4;
const MAX_SCRUB_MILLIS = 600;
/** The probability that a fault also damages the newest configuration, which a random choice would rarely hit. */
const CONFIGURATION_PROBABILITY = 0.1;

export class Rot {
  readonly #world: World;
  readonly #random: Random;
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = new Random(world.plan.seed + STREAM);
    this.#next(this.#random.pick([40, 150, 500]));
  }

  /** Stops the rot, and scrubs all damaged batches soon, so that they get repaired. */
  end(): void {
    this.#over = true;
    for (const site of this.#world.scribes) for (const node of site.disk.image.damage) this.#scrub(site, node, 50);
  }

  #next(everyMillis: number): void {
    this.#world.schedule.after(2 * this.#random.next() * everyMillis, () => {
      if (this.#over) return;
      const sites = this.#random.subset(this.#members, this.#random.pick([0.3, 1]));
      const place = this.#random.next();
      for (const site of sites) this.#strike(site, this.#random.chance(0.5) ? place : this.#random.next());
      this.#next(everyMillis);
    });
  }

  /** Damages a few batches. Half of the time they are near the end of the log, where they may not be committed yet. */
  #strike(site: ScribeSite, place: number): void {
    const { nodes } = site.disk.image;
    const from = place < 0.5 ? nodes.length - 1 - Math.floor(place * 10) : Math.floor((2 * place - 1) * nodes.length);
    const struck = nodes.slice(Math.max(0, from), Math.max(0, from) + this.#random.integer(1, MAX_BATCHES));
    const configured = site.disk.image.tip?.configured ?? null;
    if (configured !== null && this.#random.chance(CONFIGURATION_PROBABILITY)) struck.push(configured);
    for (const node of struck) {
      if (!this.#mayRot(site, node) || !site.disk.rot(node)) continue;
      this.#world.reach(site.process === null ? 'batch rots while nothing runs' : 'batch rots');
      this.#scrub(site, node, MAX_SCRUB_MILLIS);
    }
  }

  #scrub(site: ScribeSite, node: LogNode, withinMillis: number): void {
    this.#world.schedule.after(this.#random.next() * withinMillis, () => site.process?.scrub(node));
  }

  #mayRot(site: ScribeSite, node: LogNode): boolean {
    const others = this.#members.filter((other) => other !== site && other.disk.image.reads(node));
    if (this.#world.plan.changeMillis === null) return isEnough(this.#world.members, node, others);
    // Any one of the other scribes may be about to be removed.
    const without = (leaving: ScribeSite): ScribeSite[] => others.filter((other) => other !== leaving);
    return others.length > 0 && others.every((leaving) => isEnough(this.#world.members, node, without(leaving)));
  }

  get #members(): readonly ScribeSite[] {
    return this.#world.scribes.filter(({ storageUuid, gone }) => !gone && this.#world.isMember(storageUuid));
  }
}

/** Whether `readers` suffice to repair `node`. For a configuration, they must also form a vote quorum. */
function isEnough(members: Configuration, node: LogNode, readers: readonly ScribeSite[]): boolean {
  if (node.batch.configuration === undefined) return readers.length > 0;
  return elects(members, (uuid) => readers.some(({ storageUuid }) => storageUuid === uuid));
}
