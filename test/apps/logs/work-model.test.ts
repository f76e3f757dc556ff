/**
 * A randomized test of `work` in simulated time. Consumers are stopped and started, their network delays and loses
 * messages, the state machine restarts from snapshots, and finished records are trimmed. A seed determines each run.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConsumerGroup } from '../../../src/apps/logs/client/consumer-group.ts';
import type { Message } from '../../../src/apps/logs/client/message.ts';
import type { NamedLog } from '../../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { MAX_SILENCES } from '../../../src/apps/logs/format/groups.ts';
import { pause } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import type { LocalLogs } from './local-logs.ts';
import { simulate } from './simulated-time.ts';

const SEEDS = Number(process.env.SEEDS ?? 3);
const JOBS = 15;
const ACK_MILLIS = 30_000;

/** The levels of faults. Each level includes the faults of the levels before it. */
const FAULTS = ['clean stops', 'jobs that kill', 'crashes and long outages'] as const;

interface Job {
  kind: 'good' | 'throws' | 'kills';
  /** The `deliveries` that handlers have got, except those that a stop has cut short. */
  seen: number[];
  /** How often a handler has thrown by itself, in a process that lived on. */
  failures: number;
  successes: number;
}

class Run {
  readonly local: LocalLogs;
  readonly #log: NamedLog;
  readonly #group: ConsumerGroup;
  readonly #random: Random;
  readonly #faults: (typeof FAULTS)[number];
  readonly #maxDeliveries: number;
  readonly #jobs: Job[];
  #awayUntil = 0;
  #isDone = false;

  constructor(local: LocalLogs, seed: number, faults: (typeof FAULTS)[number]) {
    this.local = local;
    this.#log = local.logs.log('jobs');
    this.#group = this.#log.group('mail');
    this.#random = new Random(seed);
    this.#faults = faults;
    this.#maxDeliveries = 1 + (seed % 3);
    const kinds = ['good', 'good', 'good', 'throws', faults === 'clean stops' ? 'good' : 'kills'] as const;
    this.#jobs = Array.from({ length: JOBS }, () => ({
      kind: this.#random.pick(kinds),
      seen: [],
      failures: 0,
      successes: 0,
    }));
  }

  get #isRough(): boolean {
    return this.#faults === 'crashes and long outages';
  }

  async run(): Promise<void> {
    await this.#log.appendBatch(this.#jobs.map((_, position) => Buffer.from(`job ${position + 1}`)));
    const settings = { ackMillis: ACK_MILLIS, maxDeliveries: this.#maxDeliveries, deadLetter: 'failed' };
    await this.#log.group('mail', { ...settings, maxPending: this.#random.pick([3, 100]) }).create();
    for (let dead = await this.#workOff(); dead.length > 0; dead = await this.#workOff()) {
      for (const job of dead) Object.assign(job, { kind: 'good', seen: [], failures: 0 });
      assert.equal((await this.#group.retryDeadLetters()).count, dead.length);
    }
  }

  /** Runs two consumers until the group has no lag, checks every job, and returns the jobs that are dead letters. */
  async #workOff(): Promise<Job[]> {
    this.#isDone = false;
    const consumer = async (): Promise<void> => {
      while (!this.#isDone) await this.#runProcess();
    };
    await Promise.all([consumer(), consumer(), this.#disturb()]);
    const dead: Job[] = [];
    for await (const { index } of this.#group.deadLetters()) dead.push(this.#jobs[index - 1]!);
    for (const job of this.#jobs) this.#checkJob(job, dead.filter((other) => other === job).length);
    return dead;
  }

  #checkJob(job: Job, letters: number): void {
    const { kind, seen, failures, successes } = job;
    const demand = (holds: boolean, what: string) => assert.ok(holds, `${what}: ${JSON.stringify(job)}`);
    demand(letters === 1 || (letters === 0 && successes > 0), 'lost, or a dead letter twice');
    demand(new Set(seen).size === seen.length, 'a delivery was handled twice');
    demand(Math.max(...seen) <= (MAX_SILENCES + 1) * this.#maxDeliveries, 'a delivery too many');
    if (this.#isRough) return;
    demand(seen.length > 0 && (kind !== 'good' || letters === 0), 'a dead letter without a fault of its own');
    demand(kind !== 'throws' || failures >= this.#maxDeliveries, 'a dead letter before its last attempt');
    if (this.#faults !== 'clean stops') return;
    const count = kind === 'good' ? 1 : this.#maxDeliveries;
    demand(seen.length === count && seen.at(-1) === count, 'the count is not that of the handlers');
  }

  async #disturb(): Promise<void> {
    while (!this.#isDone) {
      await pause(this.#random.integer(0, ACK_MILLIS / 2));
      if (this.#random.chance(0.3)) this.local.restart();
      if (this.#isRough && this.#random.chance(0.05)) this.#awayUntil = this.local.now + 1.5 * ACK_MILLIS;
      const { floor, lag } = (await this.#group.status())!;
      await this.#log.truncatePrefix(floor);
      this.#isDone = lag === 0;
    }
  }

  async #runProcess(): Promise<void> {
    const random = this.#random;
    const stop = new AbortController();
    const { service } = this.local;
    const concurrency = random.integer(1, 5);
    let isDead = false;
    let running = 0;
    const travel = async (): Promise<void> => {
      await pause(random.integer(0, 100));
      if (this.#isDone || random.chance(0.02)) stop.abort();
      isDead ||= this.#isRough && random.chance(0.01);
      if (isDead) throw new ScriptoriumError('CLOSED', 'the process is dead');
      if (this.local.now < this.#awayUntil || random.chance(0.1))
        throw new ScriptoriumError('DEADLINE_EXCEEDED', 'lost');
    };
    const remote = <Answer>(call: () => Promise<Answer>): Promise<Answer> =>
      travel().then(() => call().finally(travel));
    const logs = new NamedLogs({
      ...service,
      read: (query, options) => remote(() => service.read(query, options)),
      propose: (command, options) => remote(() => service.propose(command, options)),
    });
    const handle = async ({ index, deliveries, bytes, signal }: Message): Promise<void> => {
      if (isDead) return;
      const job = this.#jobs[index - 1]!;
      assert.equal(`${Buffer.from(bytes)}`, `job ${index}`);
      assert.ok(++running <= concurrency);
      if (random.chance(0.7)) await pause(random.integer(0, random.chance(0.1) ? 2 * ACK_MILLIS : 2000));
      running--;
      isDead ||= job.kind === 'kills';
      const givesUp = !isDead && signal.aborted && (job.kind === 'throws' || random.chance(0.5));
      if (!givesUp || signal.reason.code === 'FENCED') job.seen.push(deliveries);
      if (givesUp) throw signal.reason;
      if (job.kind === 'throws' && !isDead) job.failures++;
      if (job.kind === 'throws') throw new Error('the job has failed');
      if (!isDead) job.successes++;
    };
    const onError = (error: unknown) => assert.ifError(error instanceof assert.AssertionError ? error : null);
    await logs.log('jobs').group('mail').work(handle, { concurrency, onError, signal: stop.signal });
  }
}

for (const faults of FAULTS)
  test(`work loses no job and counts deliveries correctly despite ${faults}`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++)
      await simulate((local) => new Run(local, seed, faults).run()).catch((cause) => {
        throw new Error(`seed ${seed}: ${cause}`, { cause });
      });
  });
