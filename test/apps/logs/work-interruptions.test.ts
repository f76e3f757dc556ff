/** Tests what crashes, stops and lost deadlines cost the consumers of `work`. All times are simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConsumerGroup, GroupOptions } from '../../../src/apps/logs/client/consumer-group.ts';
import type { Message } from '../../../src/apps/logs/client/message.ts';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import type { WorkOptions } from '../../../src/apps/logs/client/work.ts';
import { pause } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Caller } from '../../../src/embed/channel/caller.ts';
import { Drain } from '../../../src/embed/drain.ts';
import type { LocalLogs } from './local-logs.ts';
import { simulate } from './simulated-time.ts';

const ACK_MILLIS = 4000;
const HOUR_MILLIS = 3_600_000;
const ONCE = { maxDeliveries: 1, deadLetter: 'failed' };

const forever = (): Promise<never> => new Promise(() => {});

/** Waits for `millis`, or throws the reason of `signal`. */
const sleep = (millis: number, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason));
    void pause(millis).then(resolve);
  });

async function withJobs(local: LocalLogs, count: number, options: GroupOptions = {}, name = 'jobs') {
  const log = local.logs.log(name);
  await log.appendBatch(Array.from({ length: count }, () => Buffer.from('job')));
  const group = log.group('mail', { ackMillis: ACK_MILLIS, ...options });
  await group.create();
  return group;
}

/** A consumer's process. It has the drain of an embedded node, and can be cut off or killed. */
class Process {
  readonly logs: NamedLogs;
  /** What `onError` was told. */
  readonly errors: unknown[] = [];
  state: 'running' | 'cut off' | 'closed' | 'dead' = 'running';
  readonly #drain: Drain;

  constructor({ service }: LocalLogs) {
    const remote = async <Answer>(call: () => Promise<Answer>): Promise<Answer> => {
      if (this.state === 'dead') return await forever();
      if (this.state !== 'running')
        throw new ScriptoriumError(this.state === 'closed' ? 'CLOSED' : 'NO_QUORUM', 'away');
      return await call();
    };
    const close = (): void => {
      this.state = 'closed';
    };
    const drain = new Drain({ close, settled: async () => {} } as unknown as Caller, assert.ifError);
    this.#drain = drain;
    this.logs = new NamedLogs({
      ...service,
      read: (query, options) => remote(() => service.read(query, options)),
      propose: (command, options) => remote(() => service.propose(command, options)),
      onStop: (end) => drain.add(end),
      onClose: (finish) => drain.closeHooks.add(finish),
      get drainMillis() {
        return drain.millis;
      },
    });
  }

  work(handler: (message: Message) => unknown, options: WorkOptions = {}, log = 'jobs'): Promise<void> {
    const onError = (error: unknown) => this.errors.push(error);
    return this.logs
      .log(log)
      .group('mail')
      .work(handler, { onError, ...options });
  }

  stop(drainMillis: number): Promise<boolean> {
    return this.#drain.run(drainMillis);
  }

  async close(): Promise<void> {
    await this.#drain.closeHooks.run();
    this.state = 'closed';
  }
}

async function untilDone(...groups: ConsumerGroup[]): Promise<void> {
  for (const group of groups) while ((await group.status())?.lag !== 0) await pause(1000);
}

async function lettersOf(group: ConsumerGroup): Promise<string> {
  const found = [];
  for await (const { index, deliveries } of group.deadLetters()) found.push(`${index}×${deliveries}`);
  return found.join(' ');
}

const received = async (group: ConsumerGroup): Promise<string> =>
  (await group.receive({ max: 9 })).map(({ index, deliveries }) => `${index}×${deliveries}`).join(' ');

/** Lets consumers crash, one after the other, while they run the oldest `concurrency` jobs. */
async function crash(local: LocalLogs, times: number, concurrency: number): Promise<void> {
  for (let left = times; left > 0; left--) {
    const victim = new Process(local);
    void victim.work(forever, { concurrency });
    await pause(1);
    victim.state = 'dead';
    await pause(ACK_MILLIS);
  }
}

for (const options of [{}, ONCE, { ...ONCE, maxDeliveries: 2 }])
  test(`the crash of one consumer does not slow another (${JSON.stringify(options)})`, () =>
    simulate(async (local) => {
      const group = await withJobs(local, 400, options);
      const victim = new Process(local);
      void victim.work(forever, { concurrency: 25 });
      let done = 0;
      void new Process(local).work(() => pause(1000).then(() => done++), { concurrency: 25 });
      await pause(500);
      victim.state = 'dead';
      await pause(10_000);
      assert.deepEqual([done, (await group.status())?.floor, await lettersOf(group)], [250, 250, '']);
    }));

test('after two crashes in a row, the jobs run a quarter at a time, and not one by one', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 24, ONCE);
    await crash(local, 2, 24);
    const starts: number[] = [];
    const began = local.now;
    void new Process(local).work(() => starts.push(local.now - began) && pause(1000), { concurrency: 24 });
    await untilDone(group);
    assert.deepEqual(
      starts,
      [0, 1000, 2000, 3000].flatMap((at) => Array(6).fill(at)),
    );
  }));

test('a suspect holds up other jobs only for its patience, however long it or its neighbours run', () =>
  simulate(async (local) => {
    await withJobs(local, 2, ONCE);
    await crash(local, 2, 1);
    await withJobs(local, 1, ONCE, 'reports');
    const process = new Process(local);
    void process.work(forever, {}, 'reports');
    await pause(1);
    const starts: number[] = [];
    const began = local.now - 1;
    void process.work(() => starts.push(local.now - began) && forever(), { concurrency: 2 });
    await pause(3 * ACK_MILLIS);
    assert.deepEqual(starts, [ACK_MILLIS, 2 * ACK_MILLIS]);
  }));

for (const [what, concurrency, killsAfterMillis, jobMillis, letter] of [
  ['at once, among 3 others', 4, 1, 1000, '1×3'],
  ['at once, among 63 others', 64, 1, 1000, '1×5'],
  ['later than its first patience', 4, 3 * ACK_MILLIS, 5 * ACK_MILLIS, '1×4'],
] as const)
  test(`a job that kills its process ${what} is the only dead letter, also among other groups`, () =>
    simulate(async (local) => {
      const group = await withJobs(local, 2 * concurrency, ONCE);
      const other = await withJobs(local, 8, ONCE, 'reports');
      const startProcess = (): void => {
        const process = new Process(local);
        const handle = async ({ index }: Message): Promise<void> => {
          await pause(index === 1 ? killsAfterMillis : jobMillis);
          if (index !== 1 || process.state === 'dead') return;
          process.state = 'dead';
          void pause(ACK_MILLIS).then(startProcess);
        };
        void process.work(handle, { concurrency });
        void process.work(() => pause(jobMillis), {}, 'reports');
      };
      startProcess();
      await untilDone(group, other);
      assert.deepEqual([await lettersOf(group), await lettersOf(other)], [letter, '']);
    }));

test('a suspect that has let others run beside it is not blamed for the next crash', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 1, ONCE);
    await crash(local, 2, 1);
    const process = new Process(local);
    void process.work(forever);
    await pause(ACK_MILLIS + 1);
    process.state = 'dead';
    await pause(ACK_MILLIS);
    assert.equal(await received(group), '1×4');
  }));

test('a stop lets short jobs finish, and then gives back the jobs that obey their signal', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 4, ONCE);
    const process = new Process(local);
    const stop = new AbortController();
    const signals: AbortSignal[] = [];
    const working = process.work(
      ({ index, signal }) => {
        signals.push(signal);
        return index === 3 ? pause(5000) : sleep(index === 1 ? 1999 : HOUR_MILLIS, signal);
      },
      { concurrency: 3, signal: stop.signal },
    );
    await pause(0);
    stop.abort();
    await pause(2001);
    assert.deepEqual(
      signals.map(({ reason }) => reason?.code),
      [undefined, 'ABORTED', 'ABORTED'],
    );
    assert.equal(await received(group), '2×1 4×1');
    await working;
    assert.deepEqual([(await group.status())?.lag, process.errors], [2, []], 'the third job has ended in spite of it');
  }));

test('a handler that gives up on the signal of `work` itself has not failed', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 1, ONCE);
    const stop = new AbortController();
    const working = new Process(local).work(() => sleep(HOUR_MILLIS, stop.signal), { signal: stop.signal });
    await pause(0);
    stop.abort();
    await working;
    assert.equal(await received(group), '1×1');
  }));

for (const [options, abortMillis] of [
  [{}, 5000],
  [{ graceMillis: 300 }, 300],
] as const)
  test(`a drain aborts the signals, and at its end gives back what is unfinished (${JSON.stringify(options)})`, () =>
    simulate(async (local) => {
      const group = await withJobs(local, 2, ONCE);
      const process = new Process(local);
      const aborts: unknown[] = [];
      const began = local.now;
      const ignore = ({ signal }: Message): Promise<never> => {
        signal.addEventListener('abort', () => aborts.push(`${signal.reason.code} ${local.now - began}`));
        return forever();
      };
      void process.work(ignore, { concurrency: 2, ...options });
      await pause(0);
      let isStopped = false;
      void process.stop(10_000).then(() => (isStopped = true));
      while (!isStopped) await pause(50);
      assert.deepEqual(aborts, Array(2).fill(`ABORTED ${abortMillis}`));
      assert.equal(await received(group), '1×1 2×1');
    }));

test('closing the client aborts the signals, and gives the records back', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 1, ONCE);
    const process = new Process(local);
    let reason: unknown;
    const handle = ({ signal }: Message) => sleep(HOUR_MILLIS, signal).finally(() => (reason = signal.reason.code));
    const working = process.work(handle);
    await pause(0);
    await Promise.all([process.close(), working]);
    assert.deepEqual([reason, await received(group), process.errors], ['CLOSED', '1×1', []]);
  }));

test('consume gives back its fetched records at a stop, and its current record when the client closes', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 3, ONCE);
    const process = new Process(local);
    const stop = new AbortController();
    await process.logs.log('jobs').group('mail').consume({ max: 3, signal: stop.signal }).next();
    stop.abort();
    await pause(0);
    assert.equal(await received(group), '2×1 3×1');
    await process.close();
    assert.equal(await received(group), '1×1');
  }));

test('a consumer that is cut off aborts the signal at the deadline, and reports it', () =>
  simulate(async (local) => {
    await withJobs(local, 1);
    const process = new Process(local);
    const began = local.now;
    let ended = '';
    void process.work(({ signal }) =>
      sleep(HOUR_MILLIS, signal).finally(() => (ended = `${signal.reason.code} ${local.now - began}`)),
    );
    await pause(0);
    process.state = 'cut off';
    await pause(2 * ACK_MILLIS);
    assert.deepEqual([ended, process.errors.length], [`FENCED ${ACK_MILLIS}`, 1]);
  }));

test('the signal is aborted if another consumer has got the record, but not after an ack by the handler', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 2);
    const signals: AbortSignal[] = [];
    const handle = async (message: Message): Promise<void> => {
      signals.push(message.signal);
      await (message.index === 1 ? message.ack() : message.extend(1));
      await forever();
    };
    void new Process(local).work(handle, { concurrency: 2 });
    await pause(0);
    // The log's clock jumps, so that the other consumer comes first.
    local.now += 1;
    assert.equal(await received(group), '2×2');
    await pause(ACK_MILLIS / 2);
    assert.deepEqual(
      signals.map(({ reason }) => reason?.code),
      [undefined, 'FENCED'],
    );
  }));

test('a received message aborts its signal at the deadline, which extend moves, but not after an ack', () =>
  simulate(async (local) => {
    const messages = await (await withJobs(local, 3)).receive({ max: 3 });
    const codes = () => messages.map(({ signal }) => signal.reason?.code);
    assert.deepEqual(codes(), [undefined, undefined, undefined]);
    await Promise.all([messages[1]!.extend(2 * ACK_MILLIS), messages[2]!.ack()]);
    await pause(ACK_MILLIS + 1);
    assert.deepEqual(codes(), ['FENCED', undefined, undefined]);
    await pause(ACK_MILLIS);
    assert.deepEqual(codes(), ['FENCED', 'FENCED', undefined]);
  }));

test("a node's stop aborts received messages, and counts neither the released nor the abandoned one", () =>
  simulate(async (local) => {
    const group = await withJobs(local, 2, ONCE);
    const process = new Process(local);
    const [released, abandoned] = await process.logs.log('jobs').group('mail').receive({ max: 2 });
    void sleep(HOUR_MILLIS, released!.signal).catch(() => released!.release({ delayMillis: HOUR_MILLIS }));
    const { signal } = abandoned!;
    assert.equal(await process.stop(1000), true);
    assert.deepEqual([signal.reason.code, await received(group)], ['ABORTED', '1×1 2×1']);
  }));

test('a body of consume that throws the abort of a stop gives its record back', () =>
  simulate(async (local) => {
    const group = await withJobs(local, 1, ONCE);
    const stop = new AbortController();
    void pause(1).then(() => stop.abort());
    const loop = async (): Promise<void> => {
      for await (const { signal } of group.consume({ signal: stop.signal })) await sleep(HOUR_MILLIS, signal);
    };
    await assert.rejects(loop(), { code: 'ABORTED' });
    assert.equal(await received(group), '1×1');
  }));
