/**
 * Every copy of a committed entry is lost at once (R31): the entry rots on all disks, and no process has it in memory.
 * Every worker must halt at that entry and report it, and no operation may be executed. Healing begins when one disk
 * gets the entry back.
 */
import { Random } from '../../../src/tools/stress/random.ts';
import { describeId, idOf, type LogNode } from '../log-tree.ts';
import type { ScribeSite } from '../scribe-host.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

/** Added to the seed, to get a random stream that is independent of the seed's own. */
const STREAM = 11 * 2 ** 32;

export class Halt {
  readonly #world: World;
  readonly #random: Random;
  readonly #node: LogNode;
  readonly #holders: readonly ScribeSite[];
  readonly #executed: number;
  /** The workers that have reported the halt. */
  readonly #told = new Set<string>();

  /**
   * Returns null if only configurations are committed. Losing one of those would stop all voting, which is another
   * case.
   */
  static of(world: World): Halt | null {
    const random = new Random(world.plan.seed + STREAM);
    const plain = world.rules.ghost.nodes.filter(({ batch }) => batch.configuration === undefined);
    return plain.length === 0
      ? null
      : new Halt(world, random, random.pick(random.chance(0.5) ? plain.slice(-3) : plain));
  }

  /** Destroys every copy of the entry. */
  private constructor(world: World, random: Random, node: LogNode) {
    this.#world = world;
    this.#random = random;
    this.#node = node;
    for (const site of world.workers) world.stopWorker(site, false);
    for (const site of world.scribes) site.process?.crash(false);
    this.#executed = world.operations.executed.length;
    this.#holders = world.scribes.filter(({ disk, gone }) => !gone && disk.image.reads(this.#node));
    world.trace(() => `${describeId(idOf(this.#node))} rots on every disk`);
    world.reach('every copy rots');
    // The damage is found either when a scribe starts, or later when the entry is read.
    const isFoundLate = this.#random.chance(0.5);
    if (isFoundLate) for (const site of world.scribes) world.startScribe(site);
    for (const site of this.#holders) site.disk.image.corrupt.add(this.#node);
    world.startAll();
  }

  /** Whether every worker has reported that it halts at the entry. Throws if any worker goes past the entry. */
  isTold(): boolean {
    const { liveWorkers, operations } = this.#world;
    const at = this.#node.firstIndex;
    for (const { site, core, appliedIndex } of liveWorkers) {
      demand(
        appliedIndex < at,
        'applied-unreadable',
        () => `${site} has applied ${appliedIndex}, and nobody can read ${at}`,
      );
      const { halted } = core;
      demand(halted === null || halted === at, 'halted-elsewhere', () => `${site} at ${halted}, damaged is ${at}`);
      if (halted === at) this.#told.add(site);
    }
    const executed = operations.executed.length - this.#executed;
    demand(executed === 0, 'executed-while-halted', () => `${executed} operations`);
    return this.#told.size === liveWorkers.length;
  }

  /** Restores the entry on one scribe's disk. */
  end(): void {
    const site = this.#random.pick(this.#holders);
    this.#world.trace(() => `${site.scribeId} has ${describeId(idOf(this.#node))} again`);
    site.disk.image.corrupt.delete(this.#node);
    site.process?.crash(false);
    this.#world.startScribe(site);
  }
}
