/**
 * `testMachine`: runs a typed state machine in the thread of a test. This is the main file of the folder.
 *
 * A worker runs a bundle of the machine in another thread, where the test's coverage tool, debugger and mocks do not
 * reach it, and a cluster needs Linux. But neither the typed runtime nor the typed client needs any of that. So this
 * folder connects the two directly (local-worker.ts), on the very definition that the test has imported (instances.ts).
 * guarded.ts and built-in-watch.ts lend the test's thread a worker's guards while the machine's code runs.
 */

import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { ANYTHING, optionsCheck, rule, TIME } from '../../../base/options.ts';
import type { Placement } from '../../placement/format.ts';
import { type MachineClient, machineClient } from '../../typed/client/machine-client.ts';
import type { Machine, SettingsOf } from '../../typed/format/definition.ts';
import type { LogLine } from '../../typed/format/telemetry.ts';
import { originOf } from '../../typed/runtime/origin.ts';
import { LAST_MILLIS, MovableClock, OneAtATime, type TestClock, type Timers } from '../clock.ts';
import type { Code } from './instances.ts';
import { LocalWorker } from './local-worker.ts';

/** Options of `testMachine`. */
export interface TestMachineOptions<Of extends Machine = Machine> {
  /**
   * The settings of the state machine, as for `startNode`.
   * @defaultValue `{}`
   */
  readonly settings?: SettingsOf<Of>;
  /**
   * The time at which the clock starts: a `Date`, or whole milliseconds since 1970, at least 1. The random numbers of a
   * command follow from its time and its place in the log, so a fixed time makes them the same in every run.
   * @defaultValue the present time
   */
  readonly now?: Date | number;
}

/**
 * A typed state machine that runs in the test's own thread. It is a typed client, as an embedded node is, so it can be
 * passed to code that expects a `MachineClient`.
 */
export interface TestMachine<Of extends Machine = Machine> extends MachineClient<Of> {
  /** The machine's time. It stands still until the test moves it, and a timer fires only then or before a command. */
  readonly clock: TestClock;
  /** The lines that commands and timers have written with `context.log`, oldest first. The test may empty the array. */
  readonly logLines: LogLine[];
  /**
   * Returns a copy of the whole state, with the effects of all calls that have been answered.
   * @example assert.equal(testMachine(seats).state().seats.size, 0);
   */
  state(): ReturnType<Of['definition']['state']>;
  /**
   * Takes a snapshot, and continues with a new instance of the machine that has restored it. Timers, events and
   * idempotency keys are kept. The machine's module is not loaded again, so its variables keep their values.
   * @example await testMachine(seats).restart();
   * @throws SNAPSHOT_REFUSED if restoring the snapshot does not reproduce the state. Also CLOSED.
   */
  restart(): Promise<void>;
  /**
   * Hands the state to other code or other settings, and runs the migrations. Resolves with the same test machine under
   * the type of the new code. Without the option `settings`, the current settings are kept.
   * @example const upgraded = await testMachine(seats).deploy(version2);
   * @throws CHANGE_REFUSED if the new code cannot take over, as when a migration throws or loses a field. The old code
   * then keeps running. Also BAD_OPTION, CLOSED; STATE_MACHINE_FAILED if the new code cannot make its initial state.
   */
  deploy<Next extends Machine = Of>(
    next: Next,
    options?: Pick<TestMachineOptions<NoInfer<Next>>, 'settings'>,
  ): Promise<TestMachine<Next>>;
  /**
   * Ends the watchers, followers and consumers that are still running. Later calls reject with CLOSED.
   * A test that leaves none running need not call this. It is safe to call it more than once.
   * @example await testMachine(seats).close();
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** The formats of timers and records use the time 0 to mean "none". */
export const NOW = rule(
  'a Date after the start of 1970, or whole milliseconds since then',
  (value) => TIME.accepts(value) && Number(value) >= 1 && Number(value) <= LAST_MILLIS,
);
const checkOptions = optionsCheck<TestMachineOptions>({ settings: ANYTHING, now: NOW });
const checkDeployOptions = optionsCheck<Pick<TestMachineOptions, 'settings'>>({ settings: ANYTHING });

function codeOf(machine: Machine, settings: string | undefined): Code {
  if (typeof machine === 'function' && originOf(machine) !== undefined)
    return { definition: machine.definition, settings };
  throw new ScriptoriumError(
    'BAD_OPTION',
    'machine: give the return value of defineMachine; for a URL, a built machine or a byte-level state machine, use testCluster',
  );
}

async function refuseFlush(): Promise<never> {
  const message = 'timers cannot fire, because the named logs hold 64 MiB in memory; trim them, or use testCluster';
  throw new ScriptoriumError('OVERLOADED', message);
}

/**
 * Runs a typed state machine in the test's own thread, with no cluster, disk or native addon, on any operating system.
 * Coverage tools, debuggers and mocks see the machine's code. Calls give the results and errors that a cluster gives.
 * While that code runs, the clock, randomness, time zone, locale, timers and `process.env` are guarded as in a worker.
 * At all other times the test's globals are untouched, so the test may use fake timers.
 * @param machine - The result of `defineMachine`.
 * @example
 *   const { commands, queries, clock } = testMachine(seats, { now: new Date('2030-01-01') });
 *   await commands.hold({ seat: 'A1', user: 'ann' });
 *   await clock.advance(60_000);
 *   assert.deepEqual(await queries.view(), {});
 * @throws BAD_OPTION, also if the machine refuses its settings; STATE_MACHINE_FAILED if it cannot make its initial state.
 */
export function testMachine<Of extends Machine>(
  machine: Of,
  options: TestMachineOptions<NoInfer<Of>> = {},
): TestMachine<Of> {
  checkOptions(options);
  return startLocal(machine, options.settings, new LocalClock(options.now)).tested;
}

/** The clock of the machines that run in one test's thread. */
export class LocalClock implements TestClock {
  readonly movable: MovableClock;
  readonly #advances = new OneAtATime('the test machine');
  /** The workers that are not closed, with their timers. */
  readonly #workers = new Map<LocalWorker, Timers>();

  constructor(now: Date | number = Math.max(1, systemClock.wallMillis())) {
    this.movable = new MovableClock(false, Number(now));
  }

  get now(): number {
    return this.movable.nowMillis;
  }

  readonly advance = (millis: number): Promise<void> =>
    this.#advances.run(async () => {
      if (this.#workers.size === 0) throw new ScriptoriumError('CLOSED', 'the test machine was closed');
      for (const worker of this.#workers.keys()) await worker.settled();
      await this.movable.advance(millis, [...this.#workers.values()]);
      for (const worker of this.#workers.keys()) await worker.expireKeptStates();
    });

  add(worker: LocalWorker): void {
    const pending = (): number => worker.pendingTimers;
    this.#workers.set(worker, { service: worker.service, pending, failed: 0, awaitFlush: refuseFlush });
  }

  /** Resolves when the clock has ended its current advance, and no longer fires the timers of `worker`. */
  async remove(worker: LocalWorker): Promise<void> {
    await this.#advances.run(async () => this.#workers.delete(worker));
  }
}

/** Starts one machine, or one shard of a machine. */
export function startLocal<Of extends Machine>(
  machine: Of,
  settings: object | undefined,
  clock: LocalClock,
  placement?: Placement,
) {
  const worker = new LocalWorker(codeOf(machine, encodeSettings(settings)), clock.movable, placement);
  const { service } = worker;
  clock.add(worker);
  const close = (): Promise<void> => clock.remove(worker).then(() => worker.close());
  const tested: TestMachine<Of> = {
    ...machineClient<Of>(service),
    clock,
    logLines: worker.logLines,
    state: () => worker.copyState() as ReturnType<Of['definition']['state']>,
    restart: () => worker.restart(),
    async deploy<Next extends Machine>(next: Next, given: { readonly settings?: object } = {}) {
      checkDeployOptions(given);
      const settings = given.settings === undefined ? worker.code.settings : encodeSettings(given.settings);
      await worker.deploy(codeOf(next, settings));
      return tested as unknown as TestMachine<Next>;
    },
    close,
    [Symbol.asyncDispose]: close,
  };
  return { tested, service };
}
