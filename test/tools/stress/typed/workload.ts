/**
 * The stress workload for a typed state machine (machine.ts). Callers set, replace and cancel timers, and repeat some
 * calls with the same idempotency key over other connections. One client follows the log of events, and others
 * subscribe to the count of events. checker.ts checks what they all observe.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { NamedLogs } from '../../../../src/apps/logs/client/named-logs.ts';
import { isRefusal, type MachineClient, machineClient } from '../../../../src/machine.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { Clients } from '../../../../src/tools/stress/clients.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { Caller } from '../../../../src/tools/stress/store-access.ts';
import { callerOf, clientOptionsOf, type Servers, type Stats } from '../../../../src/tools/stress/target.ts';
import type { Workload, WorkloadContext } from '../../../../src/tools/stress/workload.ts';
import { type Answer, TypedChecker } from './checker.ts';
import { EVENTS } from './events.ts';
import type { stressMachine } from './machine.ts';

type StressMachine = ReturnType<typeof stressMachine>;
type Remote = MachineClient<StressMachine>;

const CONNECTIONS = 3;
const CALLERS = 8;
/** The deadline of a call. It is short, so that faults leave some calls without an answer. */
const DEADLINE_MILLIS = 1_500;
const REST_MILLIS = 40;
/**
 * Upper bounds for a timer's random delay. Each timer picks one of them. The largest is longer than most faults last.
 */
const DELAYS_MILLIS = [0, 50, 1_000, 10_000];
/** The number of timers that must fire between two faults. */
const FIRED_BETWEEN = 30;
/** How many of the latest timers a caller may cancel or replace. */
const RECENT_TIMERS = 50;
/** How many of the latest calls a caller may repeat. */
const RECENT_CALLS = 2_000;

interface KeyedCall {
  readonly key: string;
  make(remote: Remote): Promise<number>;
}

export async function openTyped(context: WorkloadContext): Promise<Workload> {
  const connect = (_: unknown, number: number) => callerOf(context.target, number);
  return new TypedWorkload(context, await Promise.all(Array.from({ length: CONNECTIONS }, connect)));
}

class TypedWorkload implements Workload {
  readonly #random: Random;
  readonly #connections: readonly Caller[];
  readonly #remotes: readonly Remote[];
  readonly #logs: NamedLogs;
  readonly #clients: Clients;
  readonly #checker = new TypedChecker(CONNECTIONS);
  readonly #counts = { calls: 0, repeated: 0, refused: 0, pushed: 0 };
  readonly #recent: KeyedCall[] = [];
  #isCalling = true;
  #callers = CALLERS;
  #highestAnswer = 0;

  constructor({ random, observe }: WorkloadContext, connections: readonly Caller[]) {
    this.#random = random;
    this.#connections = connections;
    this.#remotes = connections.map((client) => machineClient<StressMachine>(client));
    this.#logs = new NamedLogs(connections[0]!);
    this.#clients = new Clients(observe);
  }

  start(): void {
    for (const random of Array.from({ length: CALLERS }, () => this.#random.fork()))
      this.#clients.repeat(() => this.#step(random));
    this.#clients.repeat(() => this.#follow());
    for (const [watcher, remote] of this.#remotes.entries()) this.#clients.repeat(() => this.#watch(watcher, remote));
  }

  served(): Promise<void> {
    const target = this.#checker.counts.fired + FIRED_BETWEEN;
    return this.#clients.until('timers to fire', () => this.#checker.counts.fired >= target);
  }

  async closePhase(): Promise<void> {
    this.#clients.check();
  }

  /**
   * Stops the callers and waits for the remaining timers. This also tests that timers fire in an idle cluster, where
   * the log's time advances only through entries that the leader adds by itself.
   */
  async finish(): Promise<void> {
    const clients = this.#clients;
    const checker = this.#checker;
    this.#isCalling = false;
    await clients.until('all calls to be answered', () => this.#callers === 0);
    await clients
      .until('timers and watchers', () => checker.counts.events >= this.#highestAnswer && checker.isSettled)
      .catch(() => clients.check()); // ignore a timeout, because `checker.finish` reports what is missing
    checker.finish(await this.#remotes[0]!.queries.count());
  }

  async readAgain(servers: Servers): Promise<void> {
    await using client = await Client.connect(clientOptionsOf(servers));
    const checker = new TypedChecker(0);
    for await (const { bytes } of new NamedLogs(client).log(EVENTS).read())
      checker.event(JSON.parse(Buffer.from(bytes).toString()));
    checker.finish(this.#checker.counts.events);
    checker.finish(await machineClient<StressMachine>(client).queries.count());
  }

  stats(): Stats {
    const { calls, repeated, refused, pushed } = this.#counts;
    const { events, fired, cancelled, replaced, versions, acrossVersions } = this.#checker.counts;
    return {
      'typed: calls': calls,
      'typed: repeated with their key': repeated,
      'typed: refused and rolled back': refused,
      'typed: events': events,
      'typed: timers fired': fired,
      'typed: fired by a later version': acrossVersions,
      'typed: timers cancelled or replaced': cancelled + replaced,
      'typed: answers pushed to watchers': pushed,
      'typed: versions that ran': versions,
    };
  }

  async close(): Promise<void> {
    await Promise.all([this.#clients.stop(), ...this.#connections.map((client) => client.close())]);
  }

  async #step(random: Random): Promise<'done' | undefined> {
    await pause(random.integer(0, REST_MILLIS));
    if (!this.#isCalling) {
      this.#callers -= 1;
      return 'done';
    }
    let isRepeated = this.#recent.length > 0 && random.chance(0.2);
    const call = isRepeated ? random.pick(this.#recent) : this.#newCall(random);
    for (; !this.#clients.signal.aborted; isRepeated = true) {
      if (isRepeated) this.#counts.repeated += 1;
      const ending = await this.#clients.call('write', () => answerOf(call, random.pick(this.#remotes)));
      if (ending.kind !== 'answered') continue;
      this.#checker.answered(call.key, ending.value);
      if (ending.value !== 'refused') this.#highestAnswer = Math.max(this.#highestAnswer, ending.value);
      break;
    }
    return;
  }

  #newCall(random: Random): KeyedCall {
    const number = this.#counts.calls++;
    const key = `c${number}`;
    const options = { idempotencyKey: key, deadlineMillis: DEADLINE_MILLIS };
    const earlier = `t${number - random.integer(1, RECENT_TIMERS)}`;
    let make: KeyedCall['make'] = ({ commands }) => commands.cancel({ call: key, timer: earlier }, options);
    if (random.chance(0.8)) {
      const timer = random.chance(0.1) ? earlier : `t${number}`;
      const millis = random.integer(0, random.pick(DELAYS_MILLIS) + 1);
      const refuses = random.chance(0.1);
      if (refuses) this.#counts.refused += 1;
      make = ({ commands }) => commands.set({ call: key, timer, millis, refuses }, options);
    }
    this.#recent[number % RECENT_CALLS] = { key, make };
    return { key, make };
  }

  async #follow(): Promise<void> {
    const options = { from: this.#checker.counts.events + 1, signal: this.#clients.signal };
    for await (const { bytes } of this.#logs.log(EVENTS).follow(options)) {
      this.#checker.event(JSON.parse(Buffer.from(bytes).toString()));
      this.#clients.progressed();
    }
  }

  /** Subscribes to the count of events once for the whole run. The subscription must survive every fault. */
  async #watch(watcher: number, remote: Remote): Promise<void> {
    const { signal } = this.#clients;
    for await (const count of remote.watch.count(undefined, { signal })) {
      this.#checker.watched(watcher, count);
      this.#counts.pushed += 1;
      this.#clients.progressed();
    }
    if (!signal.aborted) throw new WrongAnswer(`watcher ${watcher} has ended by itself`);
  }
}

const answerOf = (call: KeyedCall, remote: Remote): Promise<Answer> =>
  call.make(remote).catch((error: unknown) => {
    if (isRefusal(error)) return 'refused';
    throw error;
  });
