/**
 * `testCluster`: a real cluster for one test, in the test's own process, with a clock that the test controls. This file
 * has the public interface, and clock.ts has the clock. servers.ts kills, restarts and upgrades the servers, and rig.ts
 * provides their ports and directories. The two other tools for tests need no cluster: `testMachine` is in the folder
 * in-process/, and `checkMachine` is in check/.
 */

import { pause } from '../../base/clock.ts';
import { type Logger, silentLogger } from '../../base/log.ts';
import { ANYTHING, BOOLEAN, LOGGER, optionsCheck } from '../../base/options.ts';
import { machineNamed } from '../../core/shards.ts';
import { statsOf } from '../../net/status/services.ts';
import type { LogService } from '../../node/client/log-service.ts';
import { type Sharded, sharded } from '../../node/client/sharded.ts';
import type { ServiceFactory } from '../../node/worker/service.ts';
import {
  type MachineClient,
  machineClient,
  type ShardedMachineClient,
  wholeMachine,
} from '../typed/client/machine-client.ts';
import type { Machine, SettingsOf } from '../typed/format/definition.ts';
import { releaseOf } from '../typed/release/release.ts';
import type { TimersStatus } from '../typed/timers/status.ts';
import { MovableClock, OneAtATime, type TestClock, type Timers } from './clock.ts';
import { type CheckedEntry, checkedEntries, type MachineOfEntry, type TestMachineEntries } from './named-machines.ts';
import type { Servers as ShardServers } from './servers.ts';

/** Options of `testCluster`. */
export interface TestClusterOptions<
  Of extends Machine = Machine,
  Entries extends TestMachineEntries = Record<never, never>,
> {
  /**
   * Named machines, as for `startNode`. Each shard gets two workers of its own, and events are delivered in the background.
   * @defaultValue none
   */
  readonly machines?: Entries;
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

/** One shard of a named machine in a test cluster, with its typed client. */
export interface TestShard<Of extends Machine = Machine> extends MachineClient<Of> {
  /** The byte-level client of the shard. */
  readonly service: LogService;
  /** Like `TestCluster.killLeader`, for this shard's leader. */
  killLeader(): Promise<void>;
}

/** One scribe and two workers, with a client. */
export interface TestCluster<Of extends Machine = Machine, Entries extends TestMachineEntries = Record<never, never>> {
  /** Each named machine as the set of its shards. A machine without the option `shards` is also its only shard. */
  readonly machines: {
    readonly [Name in keyof Entries]: Sharded<TestShard<MachineOfEntry<Entries[Name]>>> &
      ('shards' extends keyof Entries[Name]
        ? ShardedMachineClient<MachineOfEntry<Entries[Name]>>
        : TestShard<MachineOfEntry<Entries[Name]>>);
  };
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
  machines: ANYTHING,
  realTime: BOOLEAN,
  settings: ANYTHING,
  services: ANYTHING, // the workers check them
  logger: LOGGER,
});
const checkDeployOptions = optionsCheck<Pick<TestClusterOptions, 'settings'>>({ settings: ANYTHING });
/**
 * The pause before the clock tries again when timers are blocked (`mustWait`). Timers are blocked while named logs
 * hold too many unflushed records.
 */
const FLUSH_PAUSE_MILLIS = 50;
const PATIENT = { deadlineMillis: 60_000 };

/**
 * Starts a real cluster in this process, on free ports and in a temporary directory, and resolves when it is ready.
 * @param machine - The result of `defineMachine`, or the URL of any state machine's module. The module is bundled from
 * its source, so it may be TypeScript, and the test's mocks do not affect it. Pass null for a cluster that has only
 * the named machines of the option `machines`.
 * @example
 *   await using cluster = await testCluster(seats);
 *   await cluster.client.commands.hold({ seat: 'A1', user: 'ann' });
 *   await cluster.clock.advance(60_000);
 * @throws BAD_OPTION, NOT_BUILT; STATE_MACHINE_FAILED if the module cannot be loaded.
 */
export async function testCluster<
  Of extends Machine = Machine,
  Entries extends TestMachineEntries = Record<never, never>,
>(machine: Of | URL | null, options: TestClusterOptions<NoInfer<Of>, Entries> = {}): Promise<TestCluster<Of, Entries>> {
  checkOptions(options);
  const entries = checkedEntries(options.machines ?? {});
  const { realTime = false, services, logger = silentLogger } = options;
  let settings: object | undefined = options.settings;
  // These two modules load the native addon, which importing `scriptorium/testing` must not do.
  const [{ Servers }, { Client }] = await Promise.all([import('./servers.ts'), import('../../node/client/client.ts')]);
  const clock = new MovableClock(realTime);
  const servers = await Servers.start(
    machine === null && entries.length > 0 ? null : await releaseOf(machine!, settings),
    {
      clock: clock.source,
      logger,
      services,
    },
  );
  const service = await Client.connect({ workers: servers.addresses });
  const clients = [service];
  const faults = new OneAtATime('the test cluster');
  const advances = new OneAtATime('the test cluster');
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    servers.interrupt();
    closing ??= Promise.all([...clients.map((client) => client.close()), faults.close(), advances.close()]).then(() =>
      servers.close(),
    );
    return closing;
  };
  const timers: Timers[] = [];
  const open = async (shard: ShardServers, client: typeof service): Promise<void> => {
    await client.ready(PATIENT);
    const stats = () => shard.workers.flatMap((worker) => statsOf<TimersStatus>(worker.status(), 'timers') ?? []);
    const pending = (): number => Math.max(0, ...stats().map((one) => one.pending));
    // Only typed machines have timers. A byte-level state machine would misread the command that fires them.
    if (stats().length > 0)
      timers.push({ service: client, pending, failed: 0, awaitFlush: () => pause(FLUSH_PAUSE_MILLIS) });
  };
  const startMachine = async ({ name, shards, receives, ...entry }: CheckedEntry) => {
    const release = await releaseOf(entry.machine, entry.settings);
    await service.changeMembers({ kind: 'createMachine', name, shards });
    const { firstShard } = machineNamed((await servers.leader()).status().configuration, name)!;
    const all: TestShard[] = [];
    for (let position = 0; position < shards; position++) {
      const shard = firstShard + position;
      const receiving = { receives, name, position, shards };
      const own = await servers.addShard(release, { shard, receiving });
      const client = await Client.connect({ workers: own.addresses, shard });
      clients.push(client);
      await open(own, client);
      all.push({ ...machineClient(client), service: client, killLeader: () => faults.run(() => own.killLeader()) });
    }
    return wholeMachine(
      sharded(name, all),
      all.map((shard) => shard.service),
    );
  };
  const machines: Record<string, unknown> = {};
  try {
    if (machine !== null) await open(servers, service);
    for (const entry of entries) machines[entry.name] = await startMachine(entry);
  } catch (error) {
    await close();
    throw error;
  }
  return {
    machines: machines as TestCluster<Of, Entries>['machines'],
    client: machineClient<Of>(service),
    service,
    workers: servers.addresses,
    clock: {
      get now() {
        return clock.nowMillis;
      },
      advance: (millis) => advances.run(() => clock.advance(millis, timers)),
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
