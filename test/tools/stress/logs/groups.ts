/**
 * The stress workload for consumer groups. One producer appends jobs to a named log, and the consumers of one group
 * process them. Half of the consumers call `group.receive`, and then acknowledge, extend, release or abandon each job.
 * The other half pass a handler to `group.work`, and are repeatedly stopped and restarted. Their slow handlers give up
 * when their signal is aborted. Some jobs always fail, and so become dead letters. Finished jobs are trimmed from the
 * log. group-checker.ts checks what the consumers observe.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ConsumerGroup } from '../../../../src/apps/logs/client/consumer-group.ts';
import type { Message } from '../../../../src/apps/logs/client/message.ts';
import type { NamedLog } from '../../../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../../src/apps/logs/client/named-logs.ts';
import { parseDeadLetter } from '../../../../src/apps/logs/format/dead-letter.ts';
import { isScriptoriumError } from '../../../../src/base/errors.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { Clients } from '../../../../src/tools/stress/clients.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { Caller } from '../../../../src/tools/stress/store-access.ts';
import { callerOf, clientOptionsOf, type Servers, type Stats } from '../../../../src/tools/stress/target.ts';
import type { Workload, WorkloadContext } from '../../../../src/tools/stress/workload.ts';
import { GroupChecker } from './group-checker.ts';
import { messageOf } from './messages.ts';

const JOBS = 'stress-jobs';
const GROUP = { ackMillis: 500, maxPending: 200, maxDeliveries: 4, deadLetter: 'stress-dead-letters' } as const;
const CONSUMERS = 4;
const MAX_AT_ONCE = 8;
/** The deadline of a call. It is short, so that faults leave some calls without an answer. */
const DEADLINE_MILLIS = 1_500;
const WAIT_MILLIS = 500;
const REST_MILLIS = 40;
const STATUS_REST_MILLIS = 250;
/** The producer waits while the group is more than this many jobs behind. */
const MAX_LAG = 500;
/** The number of finished jobs that a trim leaves in the log. */
const KEPT_JOBS = 1_000;
/**
 * The number of jobs that must be acknowledged between two faults, to show that the cluster has recovered. It is small,
 * because a job takes several calls in a row, and on a busy host the consumers finish only about two jobs a second.
 */
const JOBS_BETWEEN = 10;
/** A job always fails if its index is a multiple of this number. */
const FAILING = 37;
const FAILURE = new Error('the job has failed');
/** Each call of `work` is stopped after a random time of at most this length. */
const LONGEST_WORK_MILLIS = 5_000;

const jobOf = (index: number): Buffer => Buffer.from(JSON.stringify(messageOf(JOBS, 0, index)));

function checkJob({ index, bytes }: { readonly index: number; readonly bytes: Uint8Array }): void {
  if (!jobOf(index).equals(bytes)) throw new WrongAnswer(`job ${index}: changed: it is ${Buffer.from(bytes)}`);
}

export async function openGroups(context: WorkloadContext): Promise<Workload> {
  const connect = (_: unknown, number: number) => callerOf(context.target, number);
  return new GroupsWorkload(context, await Promise.all(Array.from({ length: 1 + CONSUMERS }, connect)));
}

class GroupsWorkload implements Workload {
  readonly #random: Random;
  readonly #connections: readonly Caller[];
  readonly #clients: Clients;
  readonly #checker = new GroupChecker(GROUP.maxDeliveries);
  readonly #jobs: NamedLog;
  readonly #deadLetters: NamedLog;
  /** Each consumer's handle of the group. */
  readonly #groups: readonly ConsumerGroup[];
  readonly #counts = {
    appended: 0,
    handled: 0,
    acknowledged: 0,
    again: 0,
    released: 0,
    abandoned: 0,
    interrupted: 0,
    stale: 0,
    dead: 0,
  };
  /** The group's latest status. The group is done with all jobs up to the index `floor`. */
  #status = { floor: 0, deadLetters: 0 };
  #isProducing = true;
  #hasProducerEnded = false;
  /** The number of acknowledgements in flight. */
  #open = 0;

  constructor({ random, observe }: WorkloadContext, connections: readonly Caller[]) {
    const [own, ...consumers] = connections.map((it) => new NamedLogs(it, { deadlineMillis: DEADLINE_MILLIS }));
    this.#random = random;
    this.#connections = connections;
    this.#clients = new Clients(observe);
    this.#jobs = own!.log(JOBS);
    this.#deadLetters = own!.log(GROUP.deadLetter);
    this.#groups = consumers.map((logs) => logs.log(JOBS).group('stress', GROUP));
  }

  start(): void {
    const repeat = (step: (random: Random) => Promise<unknown>): void => {
      const random = this.#random.fork();
      this.#clients.repeat(() => step(random));
    };
    repeat((random) => this.#produce(random));
    for (const [position, group] of this.#groups.entries())
      repeat((random) => (position % 2 === 0 ? this.#consume(group, random) : this.#work(group, random)));
    repeat(() => this.#followDeadLetters());
    repeat(() => this.#trim());
  }

  served(): Promise<void> {
    const target = this.#counts.acknowledged + JOBS_BETWEEN;
    return this.#clients.until('jobs to be acknowledged', () => this.#counts.acknowledged >= target);
  }

  async closePhase(): Promise<void> {
    this.#clients.check();
  }

  async finish(): Promise<void> {
    const counts = this.#counts;
    this.#isProducing = false;
    await this.#clients.until(
      'the group to be done with all jobs',
      () => this.#hasProducerEnded && this.#status.floor === counts.appended && this.#open === 0,
    );
    await this.#clients.until('all dead letters', () => counts.dead >= this.#status.deadLetters);
    this.#checker.finish(counts.appended);
  }

  /**
   * Checks that the group's progress and all dead letters can still be read from these servers. By now, most dead
   * letters have been flushed, so this also tests the data blobs.
   */
  async readAgain(servers: Servers): Promise<void> {
    await using client = await Client.connect(clientOptionsOf(servers));
    const logs = new NamedLogs(client);
    let count: number | null = null;
    this.#clients.repeat(async () => {
      await this.#clients.call('read', async () => {
        const floor = (await logs.log(JOBS).group('stress', GROUP).status())?.floor;
        if (floor !== this.#counts.appended)
          throw new WrongAnswer(`the group had finished ${this.#counts.appended} jobs, but now reports ${floor}`);
        const indexes = new Set<number>();
        for await (const { bytes } of logs.log(GROUP.deadLetter).read()) {
          const letter = parseDeadLetter(bytes);
          checkJob(letter);
          indexes.add(letter.index);
        }
        count = indexes.size;
      });
      return count === null ? undefined : 'done';
    });
    await this.#clients.until('the dead letters to be read again', () => count !== null);
    if (count !== this.#counts.dead) throw new WrongAnswer(`${count} of ${this.#counts.dead} dead letters are left`);
  }

  stats(): Stats {
    const { appended, handled, acknowledged, again, released, abandoned, interrupted, stale, dead } = this.#counts;
    return {
      'groups: jobs appended': appended,
      'groups: handled by work': handled,
      'groups: acknowledged': acknowledged,
      'groups: given back': released,
      'groups: abandoned': abandoned,
      'groups: interrupted by their signal': interrupted,
      'groups: delivered again': again,
      'groups: acknowledged too late': stale,
      'groups: dead letters': dead,
    };
  }

  async close(): Promise<void> {
    await Promise.all([this.#clients.stop(), ...this.#connections.map((client) => client.close())]);
  }

  /** Appends one batch of jobs at an explicit index, so that a retry after a lost answer cannot duplicate jobs. */
  async #produce(random: Random): Promise<'done' | undefined> {
    await pause(random.integer(0, REST_MILLIS));
    this.#hasProducerEnded = !this.#isProducing;
    if (this.#hasProducerEnded) return 'done';
    if (this.#counts.appended - this.#status.floor > MAX_LAG) return;
    const at = this.#counts.appended + 1;
    const jobs = Array.from({ length: random.integer(1, MAX_AT_ONCE) }, (_, position) => jobOf(at + position));
    let mayBeThere = false;
    const append = (): Promise<unknown> =>
      this.#jobs.appendBatch(jobs, { at }).catch((error: unknown) => {
        if (!isScriptoriumError(error) || error.code !== 'INDEX_TAKEN') throw error;
        if (!mayBeThere || error.nextIndex !== at + jobs.length) throw new WrongAnswer(error.message);
      });
    while (!this.#clients.signal.aborted) {
      const { kind } = await this.#clients.call('write', append);
      if (kind === 'answered') break;
      mayBeThere ||= kind === 'unknown';
    }
    this.#counts.appended += jobs.length;
    return;
  }

  async #consume(group: ConsumerGroup, random: Random): Promise<void> {
    const received = this.#checker.beginReceive();
    const options = { max: random.integer(1, MAX_AT_ONCE), waitMillis: WAIT_MILLIS, signal: this.#clients.signal };
    // `receive` can succeed without writing, so its success does not show that the cluster accepts writes. It is
    // therefore recorded as a read.
    const ending = await this.#clients.call('read', () => group.receive(options));
    if (ending.kind !== 'answered') return;
    for (const message of ending.value) checkJob(message);
    received(ending.value);
    await Promise.all(ending.value.map((message) => this.#settle(message, random)));
  }

  async #work(group: ConsumerGroup, random: Random): Promise<void> {
    const stop = new AbortController();
    const stopped = pause(random.integer(REST_MILLIS, LONGEST_WORK_MILLIS), null, { signal: this.#clients.signal });
    void stopped.catch(() => {}).then(() => stop.abort());
    const onError = (error: unknown): void => {
      if (error !== FAILURE && !isScriptoriumError(error)) throw error;
    };
    const options = {
      concurrency: random.integer(1, MAX_AT_ONCE),
      backoffMillis: 20,
      graceMillis: random.pick([0, 100]),
      onError,
      signal: stop.signal,
    };
    await group
      .work((message) => this.#handle(message, random), options)
      .catch((cause: unknown) => {
        throw isScriptoriumError(cause) ? new WrongAnswer(`work has ended: ${cause.message}`, { cause }) : cause;
      });
  }

  async #handle(message: Message, random: Random): Promise<void> {
    checkJob(message);
    this.#checker.handled(message);
    this.#counts.handled += 1;
    if (message.deliveries > 1) this.#counts.again += 1;
    const { signal } = message;
    if (random.chance(0.02)) await pause(random.integer(0, 2 * GROUP.ackMillis), null, { signal }).catch(() => {});
    if (signal.aborted) {
      this.#counts.interrupted += 1;
      if (signal.reason.code !== 'FENCED') this.#checker.givenBack(message);
      throw signal.reason;
    }
    if (message.index % FAILING === 0 || random.chance(0.1)) throw FAILURE;
    // `work` acknowledges a job when this handler returns, but does not report the outcome. So acknowledge half of the
    // jobs explicitly. The checker then learns the outcome, and can check those jobs more strictly.
    if (random.chance(0.5)) await this.#acknowledge(message);
    this.#checker.mayBeAcknowledged(message.index);
  }

  /** Abandons, releases or acknowledges a received job, at random. */
  async #settle(message: Message, random: Random): Promise<void> {
    const clients = this.#clients;
    const counts = this.#counts;
    if (message.deliveries > 1) counts.again += 1;
    if (random.chance(0.05)) counts.abandoned += 1;
    else if (message.index % FAILING === 0 || random.chance(0.1)) {
      counts.released += 1;
      const released = this.#checker.beginRelease(message);
      const ending = await clients.call('write', () => message.release({ delayMillis: random.pick([0, 100]) }));
      if (ending.kind === 'answered' && ending.value) released();
    } else {
      if (random.chance(0.05)) await clients.call('write', () => message.extend(2 * GROUP.ackMillis));
      if (random.chance(0.005)) await pause(random.integer(GROUP.ackMillis, 2 * GROUP.ackMillis));
      await this.#acknowledge(message);
    }
  }

  async #acknowledge(message: Message): Promise<void> {
    this.#open += 1;
    const ending = await this.#clients.call('write', () => message.ack());
    if (ending.kind === 'answered') {
      this.#counts[ending.value ? 'acknowledged' : 'stale'] += 1;
      if (ending.value) this.#checker.acknowledged(message);
    } else if (ending.kind === 'unknown') this.#checker.mayBeAcknowledged(message.index);
    this.#open -= 1;
  }

  async #followDeadLetters(): Promise<void> {
    const { signal } = this.#clients;
    for await (const { bytes } of this.#deadLetters.follow({ from: this.#counts.dead + 1, signal })) {
      const letter = parseDeadLetter(bytes);
      checkJob(letter);
      this.#checker.deadLetter(letter);
      this.#counts.dead += 1;
      this.#clients.progressed();
    }
  }

  /** Polls the group's status, checks that its progress never goes back, and trims old finished jobs. */
  async #trim(): Promise<void> {
    await pause(STATUS_REST_MILLIS);
    const ending = await this.#clients.call('read', () => this.#groups[0]!.status());
    if (ending.kind !== 'answered' || ending.value === null) return;
    const before = this.#status.floor;
    const { floor } = ending.value;
    if (floor < before) throw new WrongAnswer(`the group had finished ${before} jobs, but now reports ${floor}`);
    this.#status = ending.value;
    if (floor <= KEPT_JOBS || floor === before) return;
    await this.#clients.call('write', () => this.#jobs.truncatePrefix(floor - KEPT_JOBS));
    this.#checker.forget(floor - KEPT_JOBS);
  }
}
