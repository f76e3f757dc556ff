/**
 * An operator who gives the state machine new code again and again (M07), without having the workers try it first. On some hosts the
 * module comes late, or there is no memory to take over the state. Some versions do not accept the state, and some die over
 * commands: the operator has such entries skipped, and then gives out the next version. Has a stream of chance of its own:
 * the other faults of a seed stay what they are.
 */
import { Random } from '../../src/tools/stress/random.ts';
import { covering } from './log-tree.ts';
import { codeOf, versionIn } from './logged-code.ts';
import { FIRST_VERSION, FLAWLESS, type Flaws } from './versions.ts';
import type { WorkerHost } from './worker-host.ts';
import type { WorkerSite, World } from './world.ts';

/** Apart from the streams of the seed itself. */
const STREAM = 13 * 2 ** 32;
/** Mean milliseconds between two looks at the workers, and between two changes of a command line. */
const POLL_MILLIS = 40;
const RENAME_MILLIS = 300;
/** How late a module or memory is, at most. */
const MAX_LATE_MILLIS = 1500;

const FLAWS: readonly Flaws[] = [
  FLAWLESS,
  FLAWLESS,
  FLAWLESS,
  { refuses: true, diesOverOneIn: 0 },
  { refuses: false, diesOverOneIn: 30 },
  { refuses: false, diesOverOneIn: 200 },
];

export class Swaps {
  readonly #world: World;
  readonly #random: Random;
  #isOver = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = new Random(world.plan.seed + STREAM);
    const { faultMillis, slowness } = world.plan;
    this.#again(faultMillis / slowness / this.#random.pick([3, 10, 30]), () => {
      if (!this.#isOver && this.#isDone(world.leader)) this.#order(this.#random.pick(FLAWS));
    });
    this.#again(POLL_MILLIS, () => this.#tend());
    this.#again(RENAME_MILLIS, () => this.#rename(this.#random.pick(world.workers)));
  }

  /** Every module is everywhere, and nobody wants another version, unless the last one dies. */
  end(): void {
    this.#isOver = true;
    for (const site of this.#world.workers) {
      site.isOutOfMemory = false;
      for (let version = 1; version <= this.#world.logged.newest; version++) site.versions.add(version);
    }
  }

  /** Whether all workers go on, with code that does not die. */
  get isAtRest(): boolean {
    return this.#isSound && this.#world.workers.every(({ process }) => this.#isDone(process));
  }

  /** Whether this worker has come past the newest order, and goes on. */
  #isDone(process: WorkerHost | null): boolean {
    const newest = this.#world.tree.newestSwap?.firstIndex ?? 0;
    return process !== null && process.stuckAt === null && process.appliedIndex >= newest;
  }

  get #isSound(): boolean {
    const { logged, rules } = this.#world;
    return logged.flawsOf(logged.versionAt(rules.ghost.tip.lastIndex)) === FLAWLESS;
  }

  #again(meanMillis: number, act: () => void): void {
    this.#later(meanMillis * (0.5 + this.#random.next()), () => {
      act();
      this.#again(meanMillis, act);
    });
  }

  #later(millis: number, act: () => void): void {
    this.#world.schedule.after(millis * this.#world.plan.slowness, act);
  }

  #order(flaws: Flaws): void {
    const { leader, logged, workers } = this.#world;
    if (leader === null) return;
    const version = logged.write(flaws);
    for (const site of workers) {
      if (this.#isOver || this.#random.chance(0.7)) site.versions.add(version);
      else this.#later(this.#random.skewed(1, MAX_LATE_MILLIS), () => site.versions.add(version));
      if (!this.#isOver && this.#random.chance(0.1)) this.#fillMemory(site);
    }
    leader.swap(version);
    if (!this.#isOver && this.#random.chance(0.2)) this.#order(FLAWLESS); // too late, if both are for the same version
  }

  #fillMemory(site: WorkerSite): void {
    site.isOutOfMemory = true;
    this.#later(this.#random.skewed(1, MAX_LATE_MILLIS), () => {
      site.isOutOfMemory = false;
    });
  }

  #tend(): void {
    for (const site of this.#world.workers) {
      const { process } = site;
      if (process === null || process.paused || process.stuckAt === null || process.pollsBeyond()) continue;
      if (!process.missesCode && this.#isHopeless(process.stuckAt)) this.#skip(process, process.stuckAt);
      else if (this.#isCured(site, process, process.stuckAt)) this.#restart(site);
    }
    if (this.#isOver && !this.#isSound && this.#isDone(this.#world.leader)) this.#order(FLAWLESS);
  }

  /** No worker can come past this entry: it is a command that kills, or brings a version that does not accept the state. */
  #isHopeless(index: number): boolean {
    const order = this.#commandAt(index);
    return order === null || this.#world.logged.flawsOf(order).refuses;
  }

  /** The version that the entry brings; null if it is a command. */
  #commandAt(index: number): number | null {
    const swap = covering(this.#world.rules.ghost.tip, index)?.batch.swap;
    return swap === undefined ? null : versionIn(swap.to);
  }

  /** What the worker lacked is there now, so it must be started again. */
  #isCured({ versions, isOutOfMemory }: WorkerSite, { thread }: WorkerHost, index: number): boolean {
    const order = this.#commandAt(index);
    return order !== null && versionIn(thread.code) < order && versions.has(order) && !isOutOfMemory;
  }

  /**
   * Once a scribe has a snapshot of new code, command lines may name that code. Once all have one, older modules may go. A worker
   * may then find a scribe with the whole log first, and stops until it finds the snapshot.
   */
  #rename(site: WorkerSite): void {
    const { scribes, logged } = this.#world;
    const versions = scribes
      .filter(({ gone }) => !gone)
      .map(({ disk }) => versionIn(disk.image.snapshot?.state.code ?? codeOf(FIRST_VERSION)));
    const newest = Math.max(...versions);
    if (!site.versions.has(newest) || logged.flawsOf(newest) !== FLAWLESS) return;
    site.named = newest;
    this.#world.reach('worker is to start with new code');
    if (site.process !== null && site.process.named < site.named) return;
    for (const version of site.versions) if (version < Math.min(...versions)) site.versions.delete(version);
  }

  #skip(process: WorkerHost, index: number): void {
    this.#world.reach('worker is stuck for ever');
    process.skip(index);
  }

  #restart(site: WorkerSite): void {
    this.#world.reach('worker starts again with the code');
    this.#world.stopWorker(site, false);
    this.#world.startWorker(site);
  }
}
