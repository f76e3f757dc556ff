/**
 * Tests `work`, the counting of deliveries, and the retrying of dead letters. The tests run on `LocalLogs`, and inject
 * faults between the client and the log.
 */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { ConsumerGroup, GroupOptions } from '../../../src/apps/logs/client/consumer-group.ts';
import type { Message } from '../../../src/apps/logs/client/message.ts';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { GROUP_OPERATION } from '../../../src/apps/logs/format/groups.ts';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import { type ErrorCode, ScriptoriumError } from '../../../src/base/errors.ts';
import { LocalLogs } from './local-logs.ts';

const ACK_MILLIS = 30_000;
/** Formats a message as `index×deliveries`. */
const shown = ({ index, deliveries }: Pick<Message, 'index' | 'deliveries'>): string => `${index}×${deliveries}`;

function fail(code: ErrorCode): never {
  throw new ScriptoriumError(code, 'a fault');
}

async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(20_000);
  for (; !(await holds()); await turn()) signal.throwIfAborted();
}

/** Hooks that inject faults. Each hook gets the kind of the query, or of the command's first operation. */
type Faults = Partial<Record<'beforeRead' | 'beforeWrite' | 'afterWrite', (kind?: number) => unknown>>;

async function withJobs(count: number, options: GroupOptions = {}) {
  const local = new LocalLogs();
  const log = local.logs.log('jobs');
  await log.appendBatch(Array.from({ length: count }, (_, position) => Buffer.from(`job ${position + 1}`)));
  const group = log.group('mail', { ackMillis: ACK_MILLIS, maxDeliveries: 1, deadLetter: 'failed', ...options });
  await group.create();
  const connect = (faults: Faults) =>
    new NamedLogs({
      ...local.service,
      async read(query, given) {
        await faults.beforeRead?.(query[0]);
        return await local.service.read(query, given);
      },
      async propose(command, given) {
        faults.beforeWrite?.(command[0]);
        const applied = await local.service.propose(command, given);
        await faults.afterWrite?.(command[0]);
        return applied;
      },
    }).log('jobs');
  return { local, log, group, connect };
}

const isDone = async (group: ConsumerGroup): Promise<boolean> => (await group.status())?.lag === 0;

/** Runs `work` until the group has no lag, and returns the deliveries that the handler got. */
async function workOff(group: ConsumerGroup, handler: (message: Message) => unknown = () => {}, concurrency = 4) {
  const stop = new AbortController();
  const seen: string[] = [];
  const options = { concurrency, signal: stop.signal, onError: () => {} };
  const working = group.work((message) => seen.push(shown(message)) && handler(message), options);
  await Promise.all([working, until(() => isDone(group)).finally(() => stop.abort())]);
  return seen.join(' ');
}

async function lettersOf(group: ConsumerGroup): Promise<string> {
  const found = [];
  for await (const letter of group.deadLetters()) found.push(shown(letter));
  return found.join(' ');
}

test('a clean stop counts no delivery for the records that were not handled', async () => {
  const { group } = await withJobs(5);
  for (let deploy = 0; deploy < 3; deploy++) {
    const stop = new AbortController();
    for await (const message of group.consume({ max: 20, signal: stop.signal })) if (await message.ack()) stop.abort();
  }
  assert.equal(await workOff(group), '4×1 5×1');
});

test('a stop at any step before the handler counts no delivery', async () => {
  for (const step of [GROUP_OPERATION.receive, GROUP_OPERATION.deliverShared]) {
    const { group, connect } = await withJobs(2);
    const stop = new AbortController();
    const stopped = connect({ afterWrite: (kind) => kind === step && stop.abort() }).group('mail');
    await stopped.work(() => {}, { concurrency: 2, signal: stop.signal });
    assert.equal(await workOff(group), '1×1 2×1');
  }
});

for (const code of ['STORE_FAILED', 'CORRUPT'] as const)
  test(`a failure to read records (${code}) counts no delivery`, async () => {
    const { connect } = await withJobs(2);
    let failures = 3;
    const group = connect({ beforeRead: (kind) => kind === QUERY.read && failures-- > 0 && fail(code) }).group('mail');
    await assert.rejects(group.receive({ max: 2 }), { code });
    assert.equal(await workOff(group), '1×1 2×1');
  });

test('a job is delivered once despite lost answers and a lost acknowledgement', async () => {
  const { connect } = await withJobs(1);
  const answers = new Set<unknown>([GROUP_OPERATION.deliver, GROUP_OPERATION.deliverShared]);
  const commands = new Set<unknown>([GROUP_OPERATION.ack]);
  const group = connect({
    beforeWrite: (kind) => commands.delete(kind) && fail('NO_QUORUM'),
    afterWrite: (kind) => answers.delete(kind) && fail('DEADLINE_EXCEEDED'),
  }).group('mail');
  await assert.rejects(group.receive(), { code: 'DEADLINE_EXCEEDED' });
  assert.equal(await workOff(group), '1×1');
});

test('consume yields a record with a fresh deadline, and skips a record that another consumer took', async () => {
  const { local, group } = await withJobs(3);
  const slow = group.consume({ max: 3 });
  await (await slow.next()).value?.ack();
  local.now += ACK_MILLIS;
  assert.deepEqual((await group.receive()).map(shown), ['2×1']);
  assert.equal((await slow.next()).value?.index, 3);
  local.now += ACK_MILLIS - 1;
  assert.deepEqual([await group.receive(), await lettersOf(group)], [[], '']);
});

test('work limits its handlers to the concurrency, and waits for them when it stops', async () => {
  const { group } = await withJobs(5);
  const stop = new AbortController();
  const ends: ((value?: unknown) => void)[] = [];
  const working = group.work(() => new Promise((end) => ends.push(end)), { concurrency: 3, signal: stop.signal });
  await until(() => ends.length === 3);
  ends[1]?.();
  await until(() => ends.length === 4);
  stop.abort();
  ends[0]?.();
  await until(async () => (await group.status())?.floor === 2);
  assert.equal(await Promise.race([working, turn('runs')]), 'runs');
  for (const end of ends) end();
  await working;
  assert.equal(await workOff(group), '5×1');
});

test('work renews the deadline of a record while it is read and while its handler runs', async () => {
  const { local, group, connect } = await withJobs(1, { ackMillis: 30 });
  const writes = new EventEmitter();
  const stolen: Message[] = [];
  const takeLong = async (): Promise<void> => {
    for (let step = 0; step < 3; step++) {
      local.now += 20;
      await once(writes, `${GROUP_OPERATION.renew}`);
      stolen.push(...(await group.receive()));
    }
  };
  const slow = connect({
    beforeRead: (kind) => kind === QUERY.read && takeLong(),
    afterWrite: (kind) => writes.emit(`${kind}`),
  });
  assert.deepEqual([await workOff(slow.group('mail'), takeLong), stolen], ['1×1', []]);
});

test('work acknowledges a job that outlasts an outage, although it has received the job again', async () => {
  const { local, log, connect } = await withJobs(1);
  const writes = new EventEmitter();
  const group = connect({ afterWrite: (kind) => writes.emit(`${kind}`) }).group('mail');
  const outlast = (): Promise<unknown> => {
    local.now += ACK_MILLIS;
    return Promise.all([once(writes, `${GROUP_OPERATION.receive}`), log.setCursor('outage', 1)]);
  };
  assert.equal(await workOff(group, outlast), '1×1');
});

test('a job that throws is retried after doubling pauses until it becomes a dead letter', async () => {
  const { local, group } = await withJobs(1, { maxDeliveries: 4 });
  const failOnce = () =>
    assert.rejects(
      group.work(() => fail('CLOSED'), { onError: (error) => Promise.reject(error) }),
      /a fault/,
    );
  for (const millis of [1000, 2000, 4000]) {
    await failOnce();
    local.now += millis - 1;
    assert.deepEqual(await group.receive(), []);
    local.now += 1;
  }
  await failOnce();
  assert.deepEqual([await group.receive(), await lettersOf(group)], [[], '1×4']);
});

for (const [maxDeliveries, letter] of [
  [1, '3×4'],
  [3, '3×4'],
  [5, '3×5'],
] as const)
  test(`only the job that kills its consumer becomes a dead letter (maxDeliveries ${maxDeliveries})`, async () => {
    const { local, log, group, connect } = await withJobs(4, { maxDeliveries });
    const other = log.group('bill', { maxDeliveries, deadLetter: 'failed' });
    await other.create();
    const areDone = async () => (await isDone(group)) && (await isDone(other));
    for (let starts = 1; !(await areDone()); starts++) {
      assert.ok(starts < 9);
      const killed = new AbortController();
      const jobs = connect({ beforeWrite: () => killed.signal.aborted && fail('CLOSED') });
      const options = { concurrency: 4, signal: killed.signal, onError: () => {} };
      const takeLong = async (): Promise<void> => {
        for (let left = 100; left > 0; left--) await turn();
      };
      const working = [
        jobs.group('bill').work(takeLong, options),
        jobs.group('mail').work(({ index }) => index === 3 && killed.abort(), options),
      ];
      await until(async () => killed.signal.aborted || (await areDone())).finally(() => killed.abort());
      await Promise.all(working);
      local.now += ACK_MILLIS;
      local.restart();
    }
    assert.deepEqual([await lettersOf(group), await lettersOf(other)], [letter, '']);
  });

test('work handles a suspect record alone, with no other handler running', async () => {
  const { local, group } = await withJobs(4, { maxDeliveries: 3 });
  await group.receive({ max: 2 });
  local.now += ACK_MILLIS;
  await group.receive({ max: 2 });
  local.now += ACK_MILLIS;
  const steps: number[] = [];
  await workOff(group, async ({ index }) => {
    steps.push(index);
    for (let left = 30; left > 0; left--) await turn();
    steps.push(-index);
  });
  assert.deepEqual(steps, [1, -1, 2, -2, 3, 4, -3, -4]);
});

test('a silence counts only once the record has fallen silent alone', async () => {
  const { local, group } = await withJobs(2, { maxDeliveries: 2 });
  for (const message of await group.receive({ max: 2 })) await message.release();
  for (const expected of ['1×2 2×2', '1×3 2×3']) {
    assert.equal((await group.receive({ max: 2 })).map(shown).join(' '), expected);
    local.now += ACK_MILLIS;
  }
  assert.deepEqual((await group.receive({ max: 2 })).map(shown), ['1×4']);
  await (await group.receive({ max: 2 }))[0]?.ack();
  local.now += ACK_MILLIS;
  assert.deepEqual([await group.receive(), await lettersOf(group)], [[], '1×4']);
});

test('deliveries that a neighbour may have ended leave a record all its attempts', async () => {
  const { local, group } = await withJobs(2, { maxDeliveries: 2 });
  await group.receive({ max: 2 });
  local.now += ACK_MILLIS;
  for (const expected of ['1×2 2×2', '1×3 2×3', '']) {
    const messages = await group.receive({ max: 2 });
    assert.equal(messages.map(shown).join(' '), expected);
    await Promise.all(messages.map((message) => message.release()));
  }
  assert.equal(await lettersOf(group), '1×3 2×3');
});

test('a stop during an election undoes the delivery count of a record that no handler got', async () => {
  const { group, connect } = await withJobs(1);
  const stop = new AbortController();
  let failures = 2;
  const stopped = connect({
    afterWrite: (kind) => kind === GROUP_OPERATION.deliver && stop.abort(),
    beforeWrite: () => stop.signal.aborted && failures-- > 0 && fail('NO_QUORUM'),
  }).group('mail');
  await stopped.consume({ signal: stop.signal }).next();
  assert.deepEqual((await group.receive()).map(shown), ['1×1']);
});

test('a long handler that has outlasted an outage does not block other handlers', async () => {
  const { local, log, connect } = await withJobs(1, { ackMillis: 30 });
  const seen = new Set<number>();
  let isAway = false;
  const group = connect({
    beforeWrite: (kind) => isAway && kind === GROUP_OPERATION.renew && fail('NO_QUORUM'),
    beforeRead: (kind) => (isAway &&= kind !== QUERY.read),
  }).group('mail');
  const handle = async ({ index }: Message): Promise<void> => {
    if (seen.add(index).size > 1) return;
    isAway = true;
    local.now = local.now + 30;
    await log.append(Buffer.from('job 2'));
    await until(() => seen.has(2));
  };
  assert.deepEqual([await workOff(group, handle), await lettersOf(group)], ['1×1 2×1', '']);
});

test('work reports an outcome that missed its deadline, unless the handler recorded its own', async () => {
  const { local, group } = await withJobs(3);
  const stop = new AbortController();
  const told: string[] = [];
  const handle = async (message: Message): Promise<unknown> => {
    if (message.index < 3) return await (message.index === 1 ? message.ack() : message.release());
    stop.abort();
    local.now += ACK_MILLIS;
    return await group.receive();
  };
  await group.work(handle, { signal: stop.signal, onError: (error, { index }) => told.push(`${index} ${error}`) });
  assert.match(told.join(), /^3 .*the deadline had passed/);
});

test('work rejects when its group is deleted', async () => {
  const { group } = await withJobs(1);
  await assert.rejects(
    group.work(() => group.delete(), { onError: () => {} }),
    { code: 'GROUP_GONE' },
  );
});

test('retryDeadLetters', async (context) => {
  const { local, log, group } = await withJobs(3, { maxPending: 1 });
  const other = log.group('bill', { maxDeliveries: 1, deadLetter: 'failed' });
  await Promise.all([group, other].map((it) => workOff(it, () => fail('IO_ERROR'))));
  await log.truncatePrefix(2);
  assert.equal(await lettersOf(group), '1×1 2×1 3×1');
  await context.test('returns each dead letter once, and only to its own group', async () => {
    const [one, two] = await Promise.all([group.retryDeadLetters(), group.retryDeadLetters()]);
    assert.deepEqual([one.count + two.count, await lettersOf(group), await isDone(other)], [3, '', true]);
  });
  await context.test('leaves a state that survives a restart', async () => {
    await (await group.receive({ max: 3 }))[0]?.release();
    local.restart();
    assert.deepEqual(await group.status(), { floor: 3, lag: 3, pending: 1, trimmed: 0, refused: 0, deadLetters: 3 });
  });
  await context.test('delivers the original records, even if their log has dropped them', async () => {
    const { logId } = await log.status();
    const check = (it: Message) => assert.deepEqual([it.logId, `${Buffer.from(it.bytes)}`], [logId, `job ${it.index}`]);
    assert.deepEqual([await workOff(group, check), await lettersOf(group)], ['2×1 3×1', '1×1']);
    await group.retryDeadLetters();
    assert.deepEqual([await workOff(group, check), await lettersOf(group)], ['1×1', '']);
  });
  await context.test('fails with GROUP_GONE for an unknown group', async () => {
    await assert.rejects(log.group('mial').retryDeadLetters(), { code: 'GROUP_GONE' });
  });
});

test('a retried dead letter that both logs have dropped causes RANGE_GONE until it is skipped', async () => {
  const { local, log, group } = await withJobs(2);
  await workOff(group, () => fail('IO_ERROR'));
  await group.retryDeadLetters();
  await Promise.all([
    log.truncatePrefix(1, { dropUnread: true }),
    local.logs.log('failed').truncatePrefix(2, { dropUnread: true }),
  ]);
  await assert.rejects(group.receive(), { code: 'RANGE_GONE' });
  assert.deepEqual([await group.skipTrimmed(), await workOff(group)], [1, '2×1']);
});

test('retryDeadLetters leaves dead letters beyond its limit for the next call', async () => {
  const { group } = await withJobs(10_001);
  while (!(await isDone(group))) await Promise.all((await group.receive({ max: 1000 })).map((it) => it.release()));
  assert.deepEqual(
    [await group.retryDeadLetters(), await lettersOf(group)],
    [{ count: 10_000, hasMore: true }, '10001×1'],
  );
  await (await group.receive())[0]?.ack();
  assert.deepEqual(await group.retryDeadLetters(), { count: 1, hasMore: false });
});

test('a log that got dead letters by mistake accepts appends again once they are removed', async () => {
  for (const isDeleted of [false, true]) {
    const { local, log, group } = await withJobs(1, { deadLetter: 'sales' });
    await workOff(group, () => fail('IO_ERROR'));
    await log.group('mail', { maxDeliveries: 1, deadLetter: 'failed' }).create();
    const sales = () => local.logs.log('sales');
    await assert.rejects(sales().append(Buffer.from('tea')), { code: 'FENCED' });
    await (isDeleted ? sales().delete() : sales().truncatePrefix(1));
    await sales().append(Buffer.from('tea'));
  }
});
