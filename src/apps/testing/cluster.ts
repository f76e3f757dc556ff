/**
 * `testCluster`: a real cluster for one test, in the test's own process, with a clock that the test controls. This file
 * has the public interface and the clock. servers.ts kills, restarts and upgrades the servers, and rig.ts provides
 * their ports and directories. The folder check/ has the other tool for tests, `checkMachine`, which needs no cluster.
 */

import { type Clock, pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { type Logger, silentLogger } from '../../base/log.ts';
import { ANYTHING, BOOLEAN, checkArgument, integer, LOGGER, optionsCheck } from '../../base/options.ts';
import { statsOf } from '../../net/status/services.ts';
import { Client } from '../../node/client/client.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { ServiceFactory } from '../../node/worker/service.ts';
import { readFailedPage } from '../typed/client/failed-timers.ts';
import { type MachineClient, machineClient } from '../typed/client/machine-client.ts';
import type { Machine, SettingsOf } from '../typed/format/definition.ts';
import { releaseOf } from '../typed/release/release.ts';
import { FIRE_TIMERS, FIRED } from '../typed/timers/format.ts';
import type { TimersStatus } from '../typed/timers/status.ts';
import { MAX_FIRED_PER_ENTRY } from '../typed/timers/table.ts';
import { Servers } from './servers.ts';

/** Options of `testCluster`. */
export interface TestClusterOptions<Of extends Machine = Machine> {
  /**
   * Lets the cluster's time also advance with real time. By default it stands still, so that a slow test does not make
   * timers fire.
   * @defaultValue false
   */
  readonly realTime?: boolean;
  /**
   * The settings of the state machine, as for `startNode`.
   * @defaultValue `{}`
   */
  readonly settings?: SettingsOf<Of>;
  /** Your own services by their names, as for `startWorker`. */
  readonly services?: Readonly<Record<string, ServiceFactory>>;
  /**
   * Receives what the servers log, such as errors that commands throw. You can pass `console`.
   * @defaultValue none: nothing is logged
   */
  readonly logger?: Logger;
}

/** The time that the log and the state machine see. It starts at the system's time. */
export interface TestClock {
  /** The timestamp that the next command gets, in milliseconds since 1970. */
  readonly now: number;
  /**
   * Moves the time forward by whole milliseconds, and resolves when all timers that are due by then have fired. The
   * clock stops at each due time on the way, and writes a log entry there. So a timer that sets itself again can fire
   * several times.
   *
   * At the end, `advance` wakes each service whose `worker.wakeAt` time has been reached, and each consumer of a queue
   * whose records have become due. It does not wait for those services and consumers.
   * @example await cluster.clock.advance(60_000);
   * @throws COMMAND_FAILED, with the timer's error, if a timer has thrown since the previous `advance`.
   * STATE_MACHINE_FAILED if timers keep setting each other without delay; the limit is 1,000 log entries.
   * Also BAD_OPTION, CLOSED. After an error, the clock stays at the time that it has reached, and can be advanced
   * again.
   */
  advance(millis: number): Promise<void>;
}

/** One scribe and two workers, with a client. */
export interface TestCluster<Of extends Machine = Machine> {
  /** The typed client. It keeps working after `killLeader`, `restart` and `deploy`. */
  readonly client: MachineClient<Of>;
  /** The byte-level client. Use it with a byte-level state machine, or for code that expects a `Client` or a worker. */
  readonly service: LogService;
  /** `host:port` of the workers, for `Client.connect`. */
  readonly workers: readonly string[];
  /** The cluster's time, which the test moves to make timers fire. */
  readonly clock: TestClock;
  /**
   * Kills the leading worker, as in a crash. Resolves when the other worker leads, and the killed worker has restarted
   * and rebuilt its state from the log.
   * @example await cluster.killLeader();
   * @throws CLOSED; NO_LEADER after a minute; STATE_MACHINE_FAILED.
   */
  killLeader(): Promise<void>;
  /**
   * Takes a snapshot if the state machine supports snapshots, stops all servers, and restarts them from the disk.
   * @example await cluster.restart();
   * @throws CLOSED; NO_LEADER after a minute; STATE_MACHINE_FAILED; SNAPSHOT_REFUSED if restoring the snapshot does not
   * reproduce the state.
   */
  restart(): Promise<void>;
  /**
   * Restarts one worker after the other with new code or new settings. When both workers run the new code, resolves
   * with a client that has the new machine's type. Without the option `settings`, the current settings are kept.
   * @example const seats = await cluster.deploy(version2);
   * @throws CHANGE_REFUSED if the new code cannot take over, as when a migration throws. The old code keeps serving.
   * Also BAD_OPTION, CLOSED; STATE_MACHINE_FAILED if the module cannot be loaded; NO_LEADER after a minute.
   */
  deploy<Next extends Machine = Of>(
    next: Next | URL,
    options?: Pick<TestClusterOptions<NoInfer<Next>>, 'settings'>,
  ): Promise<MachineClient<Next>>;
  /**
   * Stops the client and all servers, and removes their directory. It is safe to call this more than once.
   * @example after(() => cluster.close());
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const checkOptions = optionsCheck<TestClusterOptions>({
  realTime: BOOLEAN,
  settings: ANYTHING,
  services: ANYTHING, // the workers check them
  logger: LOGGER,
});
const checkDeployOptions = optionsCheck<Pick<TestClusterOptions, 'settings'>>({ settings: ANYTHING });
/** The last time that a `Date` can hold. */
const LAST_MILLIS = 8.64e15;

/**
 * Starts a real cluster in this process, on free ports and in a temporary directory, and resolves when it is ready.
 * @param machine - The result of `defineMachine`, or the URL of any state machine's module. The module is bundled from
 * its source, so it may be TypeScript, and the test's mocks do not affect it.
 * @example
 *   await using cluster = await testCluster(seats);
 *   await cluster.client.commands.hold({ seat: 'A1', user: 'ann' });
 *   await cluster.clock.advance(60_000);
 * @throws BAD_OPTION, NOT_BUILT; STATE_MACHINE_FAILED if the module cannot be loaded.
 */
export async function testCluster<Of extends Machine = Machine>(
  machine: Of | URL,
  options: TestClusterOptions<NoInfer<Of>> = {},
): Promise<TestCluster<Of>> {
  checkOptions(options);
  const { realTime = false, services, logger = silentLogger } = options;
  let settings: object | undefined = options.settings;
  const clock = new MovableClock(realTime);
  const servers = await Servers.start(await releaseOf(machine, settings), {
    clock: clock.source,
    logger,
    services,
  });
  const service = await Client.connect({ workers: servers.addresses });
  const faults = new OneAtATime();
  const advances = new OneAtATime();
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    servers.interrupt();
    closing ??= Promise.all([service.close(), faults.close(), advances.close()]).then(() => servers.close());
    return closing;
  };
  await service.ready({ deadlineMillis: 60_000 }).catch(async (error: unknown) => {
    await close();
    throw error;
  });
  // Only typed machines have timers. A byte-level state machine would misread the command that fires them.
  const hasTimers = servers.workers.some((worker) => statsOf<TimersStatus>(worker.status(), 'timers') !== undefined);
  const pending = (): number =>
    Math.max(0, ...servers.workers.map((worker) => statsOf<TimersStatus>(worker.status(), 'timers')?.pending ?? 0));
  const timers = hasTimers ? { service, pending, failed: 0 } : null;
  return {
    client: machineClient<Of>(service),
    service,
    workers: servers.addresses,
    clock: {
      get now() {
        return clock.nowMillis;
      },
      advance: (millis) =>
        advances.run(() => {
          checkArgument('millis', millis, integer(0, LAST_MILLIS - clock.nowMillis));
          return clock.advance(millis, timers);
        }),
    },
    killLeader: () => faults.run(() => servers.killLeader()),
    restart: () => faults.run(() => servers.restart()),
    deploy: <Next extends Machine>(next: Next | URL, given: { readonly settings?: object } = {}) =>
      faults.run(async () => {
        checkDeployOptions(given);
        const nextSettings = given.settings ?? settings;
        await servers.deploy(await releaseOf(next, nextSettings));
        settings = nextSettings;
        return machineClient<Next>(service);
      }),
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** Runs asynchronous operations one after another, in the order of the calls. */
class OneAtATime {
  #last: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  run<T>(work: () => Promise<T>): Promise<T> {
    const ended = this.#last.then(() => {
      if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the test cluster was closed');
      return work();
    });
    this.#last = ended.catch(() => {});
    // The `catch` above marks `ended` as handled, so its failure would go unnoticed if the test does not await it.
    // Return a new promise, which still causes an unhandled rejection in that case.
    return ended.then();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#last;
  }
}

const FIRE = Uint8Array.of(FIRE_TIMERS);
/**
 * Stops an endless chain of timers that set each other without delay. `fireAllDue` budgets enough log entries to fire
 * the pending timers, and throws after this many extra entries.
 */
const MAX_CHAIN_ENTRIES = 1000;
/**
 * The pause before `fireAllDue` tries again when timers are blocked (`mustWait`). Timers are blocked while named logs
 * hold too many unflushed records.
 */
const FLUSH_PAUSE_MILLIS = 50;

interface Timers {
  readonly service: LogService;
  /** The number of timer failures that were already reported to the test. */
  failed: number;
  pending(): number;
}

/** The clock for log timestamps and services in a test cluster. Timeouts and elections must keep using real time. */
class MovableClock {
  readonly #startMillis = systemClock.wallMillis();
  readonly #startedAt: number | null;
  #advancedMillis = 0;
  /**
   * Functions that each wake one sleeping service early. Services sleep in real time, and check this clock when they
   * wake. So `advance` wakes the services after it has moved the clock.
   */
  readonly #sleepers = new Set<() => void>();

  /**
   * The clock for the workers. A leader computes log timestamps from both the wall time and the monotonic time
   * (base/logged-clock.ts), so the test must control both. This clock returns `nowMillis` for both.
   */
  readonly source: Clock = {
    ...systemClock,
    now: () => this.nowMillis,
    wallMillis: () => this.nowMillis,
    setTimer: (millis, callback) => {
      const cancel = (): void => {
        this.#sleepers.delete(wake);
        cancelTimer();
      };
      const wake = (): void => {
        cancel();
        callback();
      };
      const cancelTimer = systemClock.setTimer(millis, wake);
      this.#sleepers.add(wake);
      return cancel;
    },
  };

  constructor(isRunning: boolean) {
    this.#startedAt = isRunning ? systemClock.now() : null;
  }

  get nowMillis(): number {
    const elapsed = this.#startedAt === null ? 0 : Math.floor(systemClock.now() - this.#startedAt);
    return this.#startMillis + this.#advancedMillis + elapsed;
  }

  /**
   * Advances the time, and stops at each due time on the way, so that a timer that sets itself again repeats. `timers`
   * is null if the state machine has no timers.
   */
  async advance(millis: number, timers: Timers | null): Promise<void> {
    const end = this.nowMillis + millis;
    while (timers !== null) {
      const nextMillis = await fireAllDue(timers);
      if (nextMillis === null || nextMillis > end) break;
      this.#moveTo(nextMillis);
    }
    this.#moveTo(end);
    for (const wake of [...this.#sleepers]) wake();
  }

  #moveTo(millis: number): void {
    this.#advancedMillis += Math.max(0, millis - this.nowMillis);
  }
}

/** Fires all timers that are due now. Resolves with the next due time, or with null if no timer is pending. */
async function fireAllDue(timers: Timers): Promise<number | null> {
  for (let left = MAX_CHAIN_ENTRIES + timers.pending() / MAX_FIRED_PER_ENTRY; left > 0; ) {
    const { nowMillis, nextMillis, failed, mustWait } = FIRED.decode((await timers.service.propose(FIRE)).result);
    if (failed > timers.failed) {
      timers.failed = failed;
      const { lastFailure } = await readFailedPage(timers.service, Number.MAX_SAFE_INTEGER);
      const message = `a timer threw an error, so its changes were undone; fix ${lastFailure}`;
      throw new ScriptoriumError('COMMAND_FAILED', message, { outcome: 'not-executed' });
    }
    if (nextMillis === null || nextMillis > nowMillis) return nextMillis;
    if (mustWait) await pause(FLUSH_PAUSE_MILLIS);
    else left--;
  }
  const problem = `timers have set each other without delay for ${MAX_CHAIN_ENTRIES} entries, so time cannot pass`;
  const message = `${problem}; end the chain, or give it a delay`;
  throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'executed' });
}
