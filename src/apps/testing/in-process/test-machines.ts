/** `testMachines`: runs several named machines in the thread of a test, with one clock and their deliveries. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { optionsCheck } from '../../../base/options.ts';
import { labelOf } from '../../../core/shards.ts';
import { type Sharded, sharded } from '../../../node/client/sharded.ts';
import { UNPLACED } from '../../placement/format.ts';
import { type ShardedMachineClient, wholeMachine } from '../../typed/client/machine-client.ts';
import { Follower } from '../../typed/deliveries/follower.ts';
import { newSourceState } from '../../typed/deliveries/status.ts';
import { OneAtATime, type TestClock } from '../clock.ts';
import { checkedEntries, type MachineOfEntry, type TestMachineEntries } from '../named-machines.ts';
import { LocalClock, NOW, startLocal, type TestMachine, type TestMachineOptions } from './test-machine.ts';

/** What `testMachines` returns. */
export interface TestMachines<Entries extends TestMachineEntries = TestMachineEntries> {
  /** Each machine as the set of its shards. A machine without the option `shards` is also its only shard. */
  readonly machines: {
    readonly [Name in keyof Entries]: Sharded<TestMachine<MachineOfEntry<Entries[Name]>>> &
      ('shards' extends keyof Entries[Name]
        ? ShardedMachineClient<MachineOfEntry<Entries[Name]>>
        : TestMachine<MachineOfEntry<Entries[Name]>>);
  };
  /** The time of all machines. Each shard's `clock` is this same clock. */
  readonly clock: TestClock;
  /**
   * Delivers all events that the machines receive, including those that the delivered commands emit. Nothing is delivered
   * at other times, so a test can look at the moment in which the sender has acted and the receiver has not.
   * @throws The error at which a delivery is stuck, such as COMMAND_FAILED or INVALID_INPUT. STATE_MACHINE_FAILED if the
   * machines still send each other events after 1,000 rounds. Also CLOSED.
   */
  deliver(): Promise<void>;
  /** Closes all shards, as `TestMachine.close` does. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const MAX_ROUNDS = 1000;
const checkOptions = optionsCheck<Pick<TestMachineOptions, 'now'>>({ now: NOW });

/**
 * Like `testMachine`, for the option `machines` of `startNode`. Each shard is a `TestMachine` with its own state.
 * @example
 *   const { machines } = testMachines({ seats: { machine: seats, shards: 4 } });
 *   await machines.seats.shard('acme').commands.hold({ seat: 'A1', user: 'ann' });
 * @throws BAD_OPTION; STATE_MACHINE_FAILED if a machine cannot make its initial state.
 */
export function testMachines<Entries extends TestMachineEntries>(
  machines: Entries,
  options: Pick<TestMachineOptions, 'now'> = {},
): TestMachines<Entries> {
  checkOptions(options);
  const clock = new LocalClock(options.now);
  let lastShard = 0;
  const started = checkedEntries(machines).map((entry) => ({
    entry,
    shards: Array.from({ length: entry.shards }, (_, position) => ({
      shard: ++lastShard,
      ...startLocal(entry.machine, entry.settings, clock, { ...UNPLACED, position, shards: entry.shards }),
    })),
  }));
  const followers = started.flatMap(({ entry, shards }) =>
    entry.receives.flatMap((receive) => {
      const from = started.find((other) => other.entry.name === receive.from)!;
      return shards.flatMap(({ service: client }, position) => {
        const receiver = { client, name: entry.name, position, shards: entry.shards, loggedMillis: () => clock.now };
        return from.shards.map(({ service, shard }, at) => {
          const state = newSourceState(`${labelOf(from.entry, at)}:${receive.event}`);
          return new Follower(receive, receiver, { client: service, shard, firstShard: shard - at }, state);
        });
      });
    }),
  );
  // The only failure is CLOSED, if the test closes the machines at once.
  for (const follower of followers) follower.hold().catch(() => {});
  async function deliver(): Promise<void> {
    for (let round = 0; round < MAX_ROUNDS; round++) {
      let hasMoved = false;
      for (const follower of followers) if (await follower.catchUp()) hasMoved = true;
      if (!hasMoved) return;
    }
    const message = `the machines have sent each other events for ${MAX_ROUNDS} rounds; end the chain`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'executed' });
  }
  const deliveries = new OneAtATime('the test machine');
  const close = async (): Promise<void> => {
    await deliveries.close();
    await Promise.all(started.flatMap(({ shards }) => shards.map(({ tested }) => tested.close())));
  };
  const named = started.map(({ entry: { name }, shards }) => {
    const all = shards.map(({ tested }) => tested);
    return [
      name,
      wholeMachine(
        sharded(name, all),
        shards.map(({ service }) => service),
      ),
    ];
  });
  return {
    machines: Object.fromEntries(named),
    clock,
    deliver: () => deliveries.run(deliver),
    close,
    [Symbol.asyncDispose]: close,
  };
}
