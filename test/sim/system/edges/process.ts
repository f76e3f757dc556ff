/** A simulated process or thread: its own copy of the shipped code, with timers that end when it is killed. */
import type { Logger } from '../../../../src/base/log.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { World } from '../world.ts';
import type { Copy, Modules } from './code.ts';
import { modulesFor } from './modules.ts';

/** A turn of the event loop takes time, so that a loop of turns cannot stop the clock. */
const TURN_MILLIS = 0.01;
/**
 * In a thread, this much work passes between two readings of the clock. A slice of a snapshot ends when its time is up,
 * so it would never end for a clock that stood still. With this value, commands can come between any few pieces.
 */
const THREAD_WORK_MILLIS = 1;

type Callback = (...values: unknown[]) => void;

export class Process {
  readonly world: World;
  readonly name: string;
  readonly random: Random;
  /** While true, no frame reaches this process or leaves it. */
  isCutOff = false;
  /** How many timers have woken this process. */
  firedTimers = 0;
  /** The major version of its Node.js. */
  readonly nodeMajor: number;
  readonly runtimesAhead: number;
  readonly #copy: Copy;
  readonly #parent: Process | null;
  #isAlive = true;
  /** How far the clock of a thread is ahead of the world's clock. */
  #workedMillis = 0;
  /** The events that wait while the process is paused; null while it runs. */
  #held: (() => void)[] | null = null;
  readonly #onKill = new Set<() => void>();

  /** A thread has a `parent`, with which it is paused and killed. */
  constructor(world: World, name: string, parent: Process | null = null) {
    this.world = world;
    this.name = name;
    this.#parent = parent;
    this.nodeMajor = parent?.nodeMajor ?? world.nodeMajors.get(name) ?? 20;
    this.runtimesAhead = parent?.runtimesAhead ?? world.runtimesAhead;
    this.random = world.random.fork();
    const timer = (isRepeated: boolean) => {
      return (callback: Callback, millis = 1, ...values: unknown[]) =>
        new Timer(this, Math.max(1, millis), isRepeated, () => callback(...values));
    };
    const clear = (cleared?: Timer | null): void => cleared?.close();
    this.#copy = world.shipped({
      require: modulesFor(this),
      process: {
        pid: 1,
        getuid: () => 0,
        env: {},
        execArgv: [],
        stdout: { writableLength: 0 },
        stderr: { writableLength: 0 },
        platform: 'linux',
        hrtime: { bigint: () => BigInt(Math.round(world.schedule.now * 1e6)) },
        versions: { ...process.versions, node: `${this.nodeMajor}.99.0` },
        constrainedMemory: () => 0,
        memoryUsage: Object.assign(() => ({ rss: 2 ** 26 }), { rss: () => 2 ** 26 }),
        nextTick: (callback: Callback, ...values: unknown[]) =>
          world.nextTick(() => this.isAlive && callback(...values)),
      },
      globalThis: {},
      setTimeout: timer(false),
      setInterval: timer(true),
      setImmediate: (callback: Callback) => new Timer(this, TURN_MILLIS, false, callback),
      clearTimeout: clear,
      clearInterval: clear,
      clearImmediate: clear,
      runtimesAhead: this.runtimesAhead,
      simulatedRandom: () => this.random.next(),
      simulatedNow: () => world.wallMillis + (world.clockErrors.get(name) ?? 0),
    });
    // A failed assertion ends the run even if the shipped code catches its error.
    this.load('core/assert.js').onAssertionFailure((error) => world.spawn(() => Promise.reject(error)));
  }

  get isAlive(): boolean {
    return this.#isAlive && (this.#parent?.isAlive ?? true);
  }

  get isPaused(): boolean {
    return this.#held !== null;
  }

  /** Returns the time on the monotonic clock. */
  readClock(): number {
    if (this.#parent !== null) this.#workedMillis += THREAD_WORK_MILLIS;
    return this.world.schedule.now + this.#workedMillis;
  }

  /** Lets the clock of a thread run on, as if the thread had computed for that long. */
  work(millis: number): void {
    this.#workedMillis += millis;
  }

  /** Ends the whole process of which this is a thread. */
  abort(): void {
    (this.#parent ?? this).kill();
  }

  get logger(): Logger {
    const write = (level: string) => (fields: object, message: string) =>
      this.world.note(`${this.name} ${level}: ${message} ${JSON.stringify(fields)}`);
    return { debug: () => {}, info: write('info'), warn: write('warn'), error: write('error') };
  }

  load<Name extends keyof Modules>(name: Name): Modules[Name] {
    return this.#copy[name]();
  }

  /** Runs an event now, or when the pause ends, or never if the process is dead. */
  handle(run: () => void): void {
    if (!this.#isAlive) return;
    if (this.#parent !== null) this.#parent.handle(run);
    else if (this.#held === null) run();
    else this.#held.push(run);
  }

  after(millis: number, run: () => void): void {
    this.world.schedule.after(millis, () => this.handle(run));
  }

  /** Does `work` after `millis`, as the operating system would. Never settles if the process is dead by then. */
  later<T>(millis: number, work: () => T): Promise<T> {
    return new Promise<void>((resolve) => this.after(millis, resolve)).then(work);
  }

  pause(): void {
    this.#held ??= [];
  }

  resume(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const run of held) this.after(0, run);
  }

  /** Returns a function that removes the listener. */
  onKill(listener: () => void): () => void {
    this.#onKill.add(listener);
    return () => this.#onKill.delete(listener);
  }

  kill(): void {
    if (!this.#isAlive) return;
    this.#isAlive = false;
    for (const listener of [...this.#onKill]) listener();
  }
}

/** What `setTimeout` returns. */
class Timer {
  readonly #owner: Process;
  readonly #millis: number;
  readonly #isRepeated: boolean;
  readonly #callback: () => void;
  /** Counts the calls of `refresh`. An event that an earlier call scheduled does nothing. */
  #round = 0;
  #isClosed = false;

  constructor(owner: Process, millis: number, isRepeated: boolean, callback: () => void) {
    this.#owner = owner;
    this.#millis = millis;
    this.#isRepeated = isRepeated;
    this.#callback = callback;
    this.refresh();
  }

  refresh(): this {
    const round = ++this.#round;
    this.#owner.after(this.#millis, () => {
      if (this.#isClosed || round !== this.#round) return;
      if (this.#isRepeated) this.refresh();
      this.#owner.firedTimers += 1;
      this.#callback();
    });
    return this;
  }

  unref(): this {
    return this;
  }

  close(): void {
    this.#isClosed = true;
  }
}
