/** Tests `testMachine`: its client, clock, restarts and deploys. in-process-guards.test.ts tests its guards. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import { z } from 'zod';
import { defineMachine } from '../../../src/machine.ts';
import { testMachine } from '../../../src/testing.ts';
import metronome from './machines/metronome.ts';
import restless from './machines/restless.ts';
import { shop } from './machines/shop.ts';
import unruly from './machines/unruly.ts';

const START = Date.UTC(2030, 0, 1);
const DAY_MILLIS = 86_400_000;

const till = defineMachine({
  name: 'till',
  settings: z.object({ priceCents: z.number() }),
  state: () => ({ cents: 0 }),
  events: { sales: z.object({ cents: z.number() }) },
  commands: (command) => ({
    sell: command((state, _, { settings, emit }) => {
      emit('sales', { cents: settings.priceCents });
      state.cents += settings.priceCents;
      return state.cents;
    }),
  }),
  queries: (query) => ({ cents: query((state) => state.cents) }),
});
const openTill = () => testMachine(till, { settings: { priceCents: 5 } });

test('timers fire at their exact times, and only when the clock moves', async () => {
  const { commands, queries, clock } = testMachine(metronome, { now: new Date(START) });
  await commands.tick(1000);
  await clock.advance(999);
  assert.deepEqual(await queries.ticks(), [START]);
  await clock.advance(1500);
  assert.deepEqual([await queries.ticks(), clock.now], [[START, START + 1000, START + 2000], START + 2499]);
});

test('a timer that throws stops the clock, and can be listed and retried', async () => {
  const { commands, clock, failedTimers } = testMachine(restless, { now: START });
  await commands.hurry();
  await assert.rejects(clock.advance(5000), { code: 'COMMAND_FAILED', message: /too early \(restless\.[jt]s:\d+\)/ });
  const { value: failed } = await failedTimers.list().next();
  assert.deepEqual([clock.now, failed?.name], [START + 10, 'stumble']);
  await commands.step(0);
  assert.equal(await failedTimers.retry([failed!.number]), 1);
  await clock.advance(0);
  assert.equal((await failedTimers.list().next()).done, true);
});

test('the same start time gives the same random numbers', async () => {
  const draw = (now: number) => testMachine(unruly, { now }).commands.draw();
  const [one, again, other] = await Promise.all([draw(START), draw(START), draw(START + 1)]);
  assert.equal(one, again);
  assert.notEqual(one, other);
});

test('the state is a typed copy', async () => {
  const tested = openTill();
  await tested.commands.sell();
  tested.state().cents = 99;
  assert.deepEqual(tested.state(), { cents: 5 });
});

test('a restart keeps the state, timers, events and idempotency keys', async () => {
  const tested = testMachine(shop(1));
  const hold = () => tested.commands.hold({ seat: 'A1', millis: 10 }, { idempotencyKey: 'k' });
  const until = await hold();
  await tested.restart();
  assert.equal(await hold(), until);
  assert.equal((await tested.logs.log('holds').status()).lastIndex, 1);
  assert.deepEqual(await tested.queries.held(), ['A1']);
  await tested.clock.advance(10);
  assert.deepEqual(await tested.queries.held(), []);
});

test('equal idempotency keys in two scopes are different keys', async () => {
  const { commands } = testMachine(unruly);
  const add = (idempotencyScope: string) => commands.add(1, { idempotencyKey: 'k', idempotencyScope });
  assert.deepEqual([await add('ann'), await add('bob'), await add('ann')], [1, 2, 1]);
});

test('a deploy migrates the state, and one that fails leaves the old code running', async () => {
  const tested = testMachine(shop(1));
  await tested.commands.hold({ seat: 'A1', millis: 10 });
  const refusals = [
    [shop(2), /migrations\.2 is missing/],
    [shop(2, { 2: () => ({ held: [] }) }), /state\.held is an array/],
    [metronome, /belongs to the machine shop/],
  ] as const;
  for (const [next, message] of refusals)
    await assert.rejects(tested.deploy(next), { code: 'CHANGE_REFUSED', message });
  assert.equal(await tested.queries.version(), 1);
  const migration = ({ held }: { held: Map<string, number> }) => ({ held: new Map([...held, ['Z9', 0]]) });
  const upgraded = await tested.deploy(shop(2, { 2: migration }));
  await upgraded.clock.advance(10);
  assert.deepEqual([await upgraded.queries.version(), await upgraded.queries.held()], [2, ['Z9']]);
});

test('a deploy is refused if a recent call throws in the new code', async () => {
  const tested = testMachine(metronome);
  await tested.commands.tick(5);
  const broken = defineMachine({
    name: 'metronome',
    state: () => ({ ticks: [] as number[] }),
    commands: (command) => ({ tick: command(z.number(), () => assert.fail('a slip')) }),
  });
  await assert.rejects(tested.deploy(broken), { code: 'CHANGE_REFUSED', message: /fails with the new code.*a slip/ });
});

test('the state from before a migration expires with the clock', async () => {
  const upgraded = await testMachine(shop(1)).deploy(shop(2, { 2: (old: object) => old }));
  await upgraded.clock.advance(1);
  await upgraded.clock.advance(2 * DAY_MILLIS);
  await assert.rejects(upgraded.deploy(shop(1)), /no state is kept/);
});

test('settings are checked, are kept by a deploy, and can be changed by one', async () => {
  assert.throws(() => testMachine(till), { code: 'BAD_OPTION', message: /needs settings/ });
  const tested = await openTill().deploy(till);
  assert.equal(await tested.commands.sell(), 5);
  await tested.deploy(till, { settings: { priceCents: 7 } });
  assert.equal(await tested.commands.sell(), 12);
});

test('testMachine refuses what it cannot run', () => {
  assert.throws(() => testMachine(new URL(import.meta.url) as never), /use testCluster/);
  assert.throws(() => testMachine(metronome, { now: 0 }), { code: 'BAD_OPTION' });
  const restless = defineMachine({ name: 'a', state: () => ({ at: Date.now() }), commands: () => ({}) });
  assert.throws(() => testMachine(restless), { code: 'STATE_MACHINE_FAILED', message: /Date\.now\(\).*initial state/ });
});

test('watchers and followers get changes, also after a restart, and end when the machine is closed', async () => {
  const tested = openTill();
  const answers = tested.watch.cents();
  const sales = tested.logs.sales.follow();
  assert.equal((await answers.next()).value, 0);
  const next = Promise.all([answers.next(), sales.next()]);
  await tested.restart();
  await tested.commands.sell();
  const [answer, sale] = await next;
  assert.deepEqual([answer.value, sale.value?.value], [5, { cents: 5 }]);
  const last = Promise.all([answers.next(), sales.next()]);
  await tested.close();
  assert.ok((await last).every(({ done }) => done));
  await assert.rejects(tested.commands.sell(), { code: 'CLOSED' });
});

test('a consumer gets a delayed job when the clock has moved', async () => {
  await using tested = openTill();
  await tested.commands.sell();
  const mail = tested.logs.sales.group('mail');
  const [first] = await mail.receive();
  await first!.release({ delayMillis: DAY_MILLIS });
  assert.deepEqual(await mail.receive(), []);
  const waiting = mail.receive({ waitMillis: 60_000 });
  await tested.clock.advance(DAY_MILLIS);
  assert.deepEqual((await waiting)[0]?.value, { cents: 5 });
});

test('a large record that a client appends can be read', async () => {
  const notes = openTill().logs.log('notes');
  const record = Buffer.alloc(100_000, 'abc');
  await notes.append(record);
  const { value } = await notes.read().next();
  assert.ok(record.equals(value!.bytes));
});

test('closing waits neither for a watcher that is no longer read, nor for a job that does not end', async () => {
  const tested = openTill();
  await tested.watch.cents().next();
  await tested.commands.sell();
  let begin = (): void => {};
  const begun = new Promise<void>((resolve) => (begin = resolve));
  const working = tested.logs.sales.group('mail').work(
    async ({ signal }) => {
      begin();
      await once(signal, 'abort');
    },
    { onError() {} },
  );
  await begun;
  await tested.close();
  await working;
});

test('a job that always fails becomes a dead letter', async () => {
  await using tested = openTill();
  await tested.commands.sell();
  const mail = tested.logs.sales.group('mail', { maxDeliveries: 2, deadLetter: 'failed-mail' });
  let attempts = 0;
  void mail.work(() => assert.fail(`attempt ${++attempts}`), { backoffMillis: 0, onError() {} });
  await tested.logs.log('failed-mail').follow().next();
  assert.equal(attempts, 2);
});

for (const hasFakeTimers of [false, true])
  test(`a failed job is retried when the clock moves, ${hasFakeTimers ? 'with' : 'without'} fake timers`, async (context) => {
    if (hasFakeTimers) context.mock.timers.enable();
    const { commands, logs, clock, close } = openTill();
    const group = logs.log('sales').group('mail');
    assert.deepEqual(await group.receive({ waitMillis: 20 }), []);
    const job = new EventEmitter();
    const handle = ({ deliveries }: { deliveries: number }): void => {
      job.emit(`delivery ${deliveries}`);
      if (deliveries === 1) throw new Error('the mail server is down');
    };
    const deliveries = [once(job, 'delivery 1'), once(job, 'delivery 2')];
    const working = group.work(handle, { backoffMillis: 1000, onError() {} });
    await commands.sell();
    await deliveries[0];
    await clock.advance(1000);
    await deliveries[1];
    await Promise.all([close(), working]);
  });
