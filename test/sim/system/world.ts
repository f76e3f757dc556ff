/**
 * Runs asynchronous code in virtual time. After each event, all promise callbacks that the event has triggered run
 * before the next event begins, so a seed always gives the same run.
 */
import { Random } from '../../../src/tools/stress/random.ts';
import { Schedule } from '../schedule.ts';
import { Violation } from '../violation.ts';
import type { Shipped } from './edges/code.ts';
import type { Disk } from './edges/disk.ts';
import { Files } from './edges/files.ts';
import { Network } from './edges/network.ts';
import { Bucket } from './edges/store.ts';

const WALL_MILLIS_AT_START = Date.UTC(2030, 0);
const MAX_MILLIS = 3_600_000;
const MAX_EVENTS = 3_000_000;
/** Node reports unhandled rejections only when its event loop turns. */
const EVENTS_IN_A_TURN = 256;

export class World {
  readonly schedule = new Schedule();
  readonly seed: number;
  readonly random: Random;
  readonly shipped: Shipped;
  readonly network: Network;
  readonly files = new Files();
  readonly bucket = new Bucket();
  /** Whether all processes report the same host name. If false, each process is named as its own host. */
  hasOneHost = true;
  readonly exported = new Bucket();
  /** The capacity of disks that are formatted from now on. */
  newDiskBytes = 2 ** 40;
  /** The disks, by the directory of their journal. */
  readonly disks = new Map<string, Disk>();
  /** What the scenario did and what the servers logged. */
  readonly trace: string[] = [];
  events = 0;
  /** Added to all wall clocks. */
  jumpedMillis = 0;
  /** The error that is added to a process's wall clock, by the name of the process. */
  readonly clockErrors = new Map<string, number>();
  /** The major version of Node.js with which a process starts, by its name. The default is 20. */
  readonly nodeMajors = new Map<string, number>();
  /** Processes that are started from now on have a typed runtime whose version is higher by this. */
  runtimesAhead = 0;
  #ticks: (() => void)[] = [];
  #end: (failure: unknown) => void = () => {};

  constructor(seed: number, shipped: Shipped) {
    this.seed = seed;
    this.random = new Random(seed);
    this.shipped = shipped;
    this.network = new Network(this.schedule, this.random.fork());
  }

  /** What a wall clock without an error says. */
  get wallMillis(): number {
    return WALL_MILLIS_AT_START + this.jumpedMillis + Math.floor(this.schedule.now);
  }

  note(text: string): void {
    this.trace.push(`${(this.schedule.now / 1000).toFixed(3).padStart(8)} ${text}`);
  }

  nextTick(run: () => void): void {
    this.#ticks.push(run);
  }

  sleep(millis: number): Promise<void> {
    return new Promise((resolve) => this.schedule.after(millis, resolve));
  }

  /** Resolves with false if `holds` is still false after `millis`. */
  async until(millis: number, holds: () => boolean | Promise<boolean>, everyMillis = 250): Promise<boolean> {
    for (const end = this.schedule.now + millis; !(await holds()); await this.sleep(everyMillis))
      if (this.schedule.now >= end) return false;
    return true;
  }

  /** Runs `work` beside the scenario. Its failure ends the run. */
  spawn(work: () => Promise<unknown>): void {
    work().catch((error: unknown) => this.#end(error));
  }

  /** Resolves with the first violation, or with null when `scenario` has ended. */
  run(scenario: () => Promise<void>): Promise<Violation | null> {
    return new Promise((resolve) => {
      let isOver = false;
      const end = (failure: unknown): void => {
        if (isOver) return;
        isOver = true;
        setImmediate(() => {
          process.off('unhandledRejection', end);
          resolve(failure === null || failure instanceof Violation ? failure : unexpected(failure));
        });
      };
      const step = (): void => {
        if (isOver) return;
        try {
          this.#step();
        } catch (error) {
          end(error);
        }
        if (this.events % EVENTS_IN_A_TURN === 0) setImmediate(step);
        else void SETTLED.then(afterPromises);
      };
      // When a promise callback calls `nextTick`, the tick runs only after all pending promise callbacks.
      const afterPromises = (): void => process.nextTick(step);
      this.#end = end;
      process.on('unhandledRejection', end);
      scenario().then(() => end(null), end);
      setImmediate(step);
    });
  }

  #step(): void {
    const isGoing = ++this.events < MAX_EVENTS && (this.#ticks.length > 0 || this.schedule.runNext(MAX_MILLIS));
    if (!isGoing) throw new Violation('run-never-ends', `${this.events} events in ${this.schedule.now} ms`);
    while (this.#ticks.length > 0) {
      const ticks = this.#ticks;
      this.#ticks = [];
      for (const tick of ticks) tick();
    }
  }
}

const SETTLED = Promise.resolve();

const unexpected = (error: unknown): Violation =>
  new Violation('unexpected-error', error instanceof Error ? (error.stack ?? error.message) : String(error));
