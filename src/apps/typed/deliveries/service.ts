/**
 * Delivers the events of one named machine as commands to another, exactly once. This is the main file of the folder.
 *
 * Two shards have two logs, so no entry can both take an event from the sender and run it in the receiver. A program
 * that reads an event, calls a command and then notes its position would repeat the command after a crash in between.
 * So the position, the *cursor*, is part of the receiver's state, and moves in the entry that runs the command.
 *
 * A *source* is one event log of one sending shard. On the leader of each receiving shard, this service runs a follower
 * for each source (follower.ts). The follower reads the events after the cursor, and proposes those whose key belongs to
 * its shard. The state machine accepts a proposal only if it begins at the cursor (apply.ts). So safety does not depend
 * on this service: it may fail, retry, and run on two leaders at once.
 *
 * Each follower also holds its source against trims and retention (hold.ts).
 *
 * The cursor never passes an event that has not run. If the command fails or events are missing, the delivery is
 * *stuck* at an *obstacle*. It is retried, and raises an alarm (status.ts), until it succeeds or an operator skips the
 * obstacle (client.ts). format.ts has the formats, and options.ts the option `receives`.
 *
 * The service also runs in shards without `receives`, to notice deliveries that the option has left out (unlisted.ts).
 */
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { labelOf, machineNamed } from '../../../core/shards.ts';
import type { BuiltInContext, BuiltInServiceFactory } from '../../../node/worker/built-in-service.ts';
import type { Service, WorkerContext } from '../../../node/worker/service.ts';
import { Follower, type Receiver, type Sender } from './follower.ts';
import { senderShardOf, withoutPosition } from './format.ts';
import { SourceHold } from './hold.ts';
import { nameOfReceive, type Receive, type Receiving } from './options.ts';
import { deliveriesStatus, newSourceState, type SourceState, updateDeliveryAlarms } from './status.ts';
import { type EndedDelivery, markUnlisted } from './unlisted.ts';

/** The pause after a failure begins with the first of these times, and doubles up to the second. */
const FIRST_PAUSE_MILLIS = 50;
const LONGEST_PAUSE_MILLIS = 5000;
const pauseMillisAfter = (failures: number): number =>
  Math.min(FIRST_PAUSE_MILLIS * 2 ** failures, LONGEST_PAUSE_MILLIS);

/** The shards of a machine have consecutive numbers. */
interface Shards {
  readonly firstShard: number;
  readonly shards: number;
}

/** How the service reaches the other machines of its cluster. */
export interface Machines {
  /** Resolves with the shards that the cluster lists for a machine now, or with null if it lists no such machine. */
  find(name: string): Promise<Shards | null>;
  connect(shard: number): Promise<Sender['client'] & { close(): Promise<void> }>;
}

interface DeliveryOptions extends Receiving {
  readonly machines: Machines;
}

type Worker = Pick<WorkerContext, 'client' | 'alarms' | 'signal' | 'isLeader' | 'loggedMillis'>;

/** Returns the service for the worker of a named machine's shard. */
export const deliveriesServiceWith =
  (receiving: Receiving): BuiltInServiceFactory =>
  (worker) =>
    deliveriesService(worker, { ...receiving, machines: machinesOf(worker) });

/** Asks the scribes for the list of machines, so that no delivery depends on a worker of shard 0. */
const machinesOf = (worker: BuiltInContext): Machines => ({
  async find(name) {
    const lists = (await worker.scribeStatuses()).flatMap(({ cluster }) => cluster ?? []);
    const [newest] = lists.sort((one, other) => other.index - one.index);
    if (newest === undefined) throw new Error('no scribe has answered with the list of machines');
    return machineNamed(newest, name) ?? null;
  },
  connect: worker.connectToShard,
});

export function deliveriesService(worker: Worker, options: DeliveryOptions): Service {
  let leadership: Leadership | null = null;
  /** Only a typed state machine reports cursors. Any other machine must not be asked for them. */
  let hasCursors = false;
  const receives = options.receives.map(nameOfReceive);
  let ended: Promise<unknown> = Promise.resolve();
  const end = (): Promise<unknown> => {
    if (leadership !== null) ended = Promise.all([ended, leadership.end()]).then(() => {});
    leadership = null;
    return ended;
  };
  return {
    changed() {
      if (worker.isLeader() && !worker.signal.aborted) leadership ??= new Leadership(worker, options);
      else void end();
      if (hasCursors) leadership?.watchUnlisted();
    },
    applied(report) {
      hasCursors = report === true;
      if (hasCursors) leadership?.watchUnlisted();
    },
    checkAlarms: () => updateDeliveryAlarms(worker.alarms, leadership?.sources ?? [], worker.loggedMillis()),
    status() {
      const sources = leadership?.sources ?? [];
      if (receives.length + sources.length === 0) return undefined;
      // Every worker shows its items, so that `check` can compare them with the leader's.
      const status = leadership === null ? { lines: [], stats: {} } : deliveriesStatus(sources, worker.loggedMillis());
      return { ...status, stats: { ...status.stats, receives } };
    },
    stop: async () => void (await end()),
  };
}

/** The deliveries during one period in which this worker leads. */
class Leadership {
  readonly #machines: Machines;
  readonly #receiver: Receiver;
  readonly #ending = new AbortController();
  readonly #states = new Map<Receive, readonly SourceState[]>();
  readonly #ended: Promise<unknown>;
  readonly #receives: readonly Receive[];
  #unlisted: readonly SourceState[] = [];
  #watching: Promise<void> | null = null;

  constructor({ client, loggedMillis }: Worker, { receives, machines, name, position, shards }: DeliveryOptions) {
    this.#machines = machines;
    this.#receives = receives;
    this.#receiver = { client, loggedMillis, name, position, shards };
    this.#ended = Promise.all(receives.map((receive) => this.#receive(receive)));
  }

  get sources(): SourceState[] {
    return [...this.#states.values(), this.#unlisted].flat();
  }

  end(): Promise<unknown> {
    this.#ending.abort();
    return Promise.all([this.#ended, this.#watching]);
  }

  /** Reports the deliveries that `receives` lacks, until an operator has ended them all. Only the first call counts. */
  watchUnlisted(): void {
    this.#watching ??= this.#watchUnlisted(this.#ending.signal);
  }

  async #watchUnlisted(signal: AbortSignal): Promise<void> {
    for (let round = 0; !signal.aborted; round++) {
      // A shard that cannot be read or written has alarms of its own.
      const found = await markUnlisted(this.#receiver.client, this.#receives, signal).catch(() => null);
      this.#unlisted = found?.stuck ?? this.#unlisted;
      const releases = await Promise.allSettled(found?.ended.map((source) => this.#release(source, signal)) ?? []);
      if ((found?.stuck.length === 0 && releases.every(({ status }) => status === 'fulfilled')) || signal.aborted)
        return;
      await pauseUnless(signal, pauseMillisAfter(round));
    }
  }

  /** Removes the hold of a delivery that an operator has ended. A sender that was deleted has no holds. */
  async #release({ source, cursor }: EndedDelivery, signal: AbortSignal): Promise<void> {
    const [from, event] = withoutPosition(source).split(/:(.*)/) as [string, string];
    const shard = senderShardOf(cursor);
    const found = await this.#machines.find(from);
    if (found === null || shard < found.firstShard) return;
    const client = await this.#machines.connect(shard);
    try {
      await new SourceHold(client, event, this.#receiver).release({ signal });
    } finally {
      await client.close();
    }
  }

  /** Finds the sending machine and follows its shards. Begins again if the machine is deleted. */
  #receive(receive: Receive): Promise<void> {
    const { from } = receive;
    const { signal } = this.#ending;
    const search = newSourceState(nameOfReceive(receive));
    return this.#repeat(search, signal, async () => {
      this.#states.set(receive, [search]);
      const found = await this.#machines.find(from);
      if (found === null)
        throw new Error(`the cluster has no named machine ${from}; start it, or correct \`receives\``);
      Object.assign(search, newSourceState(search.source));
      await this.#followAll(receive, found);
    });
  }

  async #followAll(receive: Receive, { firstShard, shards }: Shards): Promise<void> {
    const { from, event } = receive;
    const own = new AbortController();
    const { signal } = own;
    const forget = onAbort(this.#ending.signal, () => own.abort());
    if (this.#ending.signal.aborted) own.abort();
    const states = Array.from({ length: shards }, (_, position) =>
      newSourceState(`${labelOf({ name: from, shards }, position)}:${event}`),
    );
    this.#states.set(receive, states);
    const follow = async (shard: number, state: SourceState): Promise<void> => {
      if (state.failures > 0) void checkListed();
      const client = await this.#machines.connect(shard);
      try {
        await new Follower(receive, this.#receiver, { client, shard, firstShard }, state).follow(signal);
      } finally {
        await client.close();
      }
    };
    /** Ends all followers if the machine was deleted. If no scribe answers, the followers go on. */
    const checkListed = async (): Promise<void> => {
      const listed = await this.#machines.find(from).catch(() => ({ firstShard }));
      if (listed?.firstShard !== firstShard) own.abort();
    };
    await Promise.all(states.map((state, at) => this.#repeat(state, signal, () => follow(firstShard + at, state))));
    forget();
  }

  /** Calls `attempt` again and again until `signal` is aborted, and notes its failures in `state`. Never rejects. */
  async #repeat(state: SourceState, signal: AbortSignal, attempt: () => Promise<void>): Promise<void> {
    while (!signal.aborted)
      try {
        await attempt();
      } catch (error) {
        if (signal.aborted) return;
        state.cause = error;
        state.behindSinceMillis ??= this.#receiver.loggedMillis();
        await pauseUnless(signal, pauseMillisAfter(state.failures++));
      }
  }
}

function pauseUnless(signal: AbortSignal, millis: number): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancelTimer();
      forget();
      resolve();
    };
    const cancelTimer = systemClock.setTimer(millis, end);
    const forget = onAbort(signal, end);
  });
}
