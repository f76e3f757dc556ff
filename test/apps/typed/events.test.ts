/** Tests the logs of a typed state machine's events through the Node client and over HTTP, without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { TYPED_QUERY } from '../../../src/apps/typed/format/calls.ts';
import { defineMachine, type EventSchemas, machineClient } from '../../../src/machine.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { JSON_TYPE, localStreams } from '../streams/local-streams.ts';
import { Running } from './runtime/running.ts';

const till = defineMachine({
  name: 'till',
  state: () => ({}),
  events: { ledger: z.object({ cents: z.number(), at: z.date(), unit: z.string().default('EUR') }), scans: 'bytes' },
  commands: (command) => ({
    pay: command(z.number(), (_state, cents, { emit }) => emit('ledger', { cents, at: new Date(0) })),
    // @ts-expect-error the field is misspelt
    wrongField: command((_state, _input, { emit }) => emit('ledger', { cent: 1, at: new Date(0) })),
    // @ts-expect-error the log is misspelt
    wrongLog: command((_state, _input, { emit }) => emit('leger', { cents: 1, at: new Date(0) })),
    // @ts-expect-error the log is one of bytes
    wrongKind: command((_state, _input, { emit }) => emit('scans', 'text')),
  }),
});
const PAID = { cents: 5, at: '1970-01-01T00:00:00.000Z', unit: 'EUR' };

const declaring = (events?: EventSchemas) =>
  defineMachine({
    name: 'any',
    state: () => ({}),
    ...(events && { events }),
    commands: (command) => ({ pay: command(z.unknown(), (_state, event, { emit }) => emit('ledger', event)) }),
  });

const OWNED = { code: 'FENCED', message: /only the state machine writes ledger/ };

test('an event that does not match its declaration fails its command, and the error names the line', () => {
  const running = new Running(till);
  const failures = { wrongField: 'events.ledger: cents', wrongLog: 'no log leger', wrongKind: 'no Uint8Array' };
  for (const [name, why] of Object.entries(failures))
    assert.match(running.call(name).join(), new RegExp(`^failed,.*${why}.*\\(events\\.test\\.[jt]s:\\d+\\)`));
});

test('an event that JSON cannot hold fails its command', () => {
  for (const event of [[undefined], { at: new Date(Number.NaN) }])
    assert.match(new Running(declaring({ ledger: z.unknown() })).call('pay', event).join(), /JSON cannot hold/);
  const vectors = declaring({ ledger: z.number().transform((length) => new Float32Array(length)) });
  assert.match(new Running(vectors).call('pay', 1).join(), /JSON cannot hold a value of type Float32Array/);
});

test('a declared log cannot have the name of a method of the client', () => {
  const running = new Running(till);
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(machineClient(running.service).logs));
  for (const name of methods) assert.throws(() => declaring({ [name]: 'bytes' }), /is reserved/);
});

test('a declared log needs a Standard Schema', () => {
  assert.throws(() => declaring({ ledger: {} as never }), /must be a Standard Schema/);
});

test('a declared log', async (context) => {
  const { local, ask } = await localStreams(context, {}, till);
  const { commands, logs } = machineClient<typeof till>(local.service);
  await context.test('exists before its first event', async () => {
    const empty = await ask('GET', 'ledger');
    assert.deepEqual([empty.status, empty.header('content-type'), empty.text], [200, 'application/json', '[]']);
  });

  await context.test('refuses every writer but the state machine', async () => {
    const raw = logs.log('ledger');
    await assert.rejects(raw.append(Buffer.from('1')), OWNED);
    await assert.rejects(raw.acquire(), OWNED);
    await assert.rejects(raw.delete(), OWNED);
    await assert.rejects(logs.log('jobs').group('g', { maxDeliveries: 1, deadLetter: 'ledger' }).create(), OWNED);
    const writes = [ask('POST', 'ledger', JSON_TYPE, '1'), ask('POST', 'ledger', { 'stream-closed': 'true' })];
    for (const { status } of await Promise.all([...writes, ask('DELETE', 'ledger')])) assert.equal(status, 409);
  });

  await context.test('gives decoded values to every kind of reader', async () => {
    await commands.pay(5);
    const seen: (typeof PAID)[] = [];
    for await (const { value } of logs.ledger.read()) seen.push(value);
    for await (const { value } of logs.ledger.follow()) if (seen.push(value) > 0) break;
    const group = logs.ledger.group('mail', { maxDeliveries: 1, deadLetter: 'dead' });
    const [message] = await group.receive();
    seen.push(message!.value);
    await message!.release();
    await group.receive();
    for await (const { value } of group.deadLetters()) seen.push(value);
    seen.push(JSON.parse((await ask('GET', 'dead')).text)[0].json);
    const stop = new AbortController();
    await logs.ledger.work('audit', (event) => stop.abort(seen.push(event)), { signal: stop.signal });
    assert.deepEqual(seen, Array(6).fill(PAID));
  });
});

test('a client cannot forge an event by appending it to the dead letters', async (context) => {
  const { local, ask } = await localStreams(context, {}, till);
  const { commands, logs } = machineClient<typeof till>(local.service);
  const groupWith = (deadLetter: string) => logs.ledger.group('mail', { maxDeliveries: 1, deadLetter });
  const group = groupWith('dead');
  const dead = logs.log('dead');
  const forged = Buffer.from('{"log":"ledger","group":"mail","index":1,"deliveries":1,"json":{"cents":999}}');
  const isGuarded = async (): Promise<void> => {
    await assert.rejects(dead.append(forged), { code: 'FENCED', message: /dead letters/ });
    assert.equal((await ask('POST', 'dead', JSON_TYPE, forged)).status, 409);
  };
  await ask('PUT', 'dead', JSON_TYPE, forged);
  await commands.pay(5);
  await (await group.receive())[0]!.release();
  await isGuarded();
  await group.receive();
  await groupWith('other').create();
  local.restart();
  await isGuarded();
  await logs.ledger.truncatePrefix(1);
  assert.equal((await group.retryDeadLetters()).count, 1);
  await dead.append(forged);
  await groupWith('dead').create();
  const [again] = await group.receive();
  await again!.release();
  await group.receive();
  const seen = [again!.value];
  for await (const { value } of group.deadLetters()) seen.push(value);
  assert.deepEqual(seen, [PAID, PAID]);
  await group.delete();
  await dead.append(forged);
});

test("a waiting reader never gets an undeclared log's first event with the old type", async (context) => {
  const machine = declaring();
  const { local, ask, url } = await localStreams(context, {}, machine);
  const { commands, logs } = machineClient<typeof machine>(local.service);
  await logs.log('ledger').setRetention({ maxBytes: 1000 });
  const poll = ask('GET', 'ledger?offset=-1&live=long-poll');
  const before = local.asked;
  await until('the poll to wait', () => local.asked >= before + 3 || undefined);
  const page = await fetch(url('ledger?offset=-1&live=sse'));
  await commands.pay(5);
  assert.deepEqual([(await poll).header('content-type'), (await poll).text], ['application/json', '[5]']);
  assert.doesNotMatch(await page.text(), /event: data/);
});

test('new code that declares a log', async (context) => {
  const logIn = (running: Running, name: string) => machineClient(running.service).logs.log(name);
  const old = new Running(declaring());
  old.call('pay', 1);
  await logIn(old, 'written').append(Buffer.from('1'));
  await logIn(old, 'acquired').acquire();
  const deploy = (events: EventSchemas, from = old): Running => {
    const next = new Running(declaring(events), from);
    next.machine.read(Uint8Array.of(TYPED_QUERY.fit));
    return next;
  };
  await context.test('is refused if the log already has another use', async () => {
    for (const name of ['written', 'acquired']) assert.throws(() => deploy({ [name]: 'bytes' }), /a client has/);
    await logIn(old, 'ledger').group('mail', { maxDeliveries: 1, deadLetter: 'dead' }).create();
    assert.throws(() => deploy({ dead: 'bytes' }), /dead letters/);
    assert.throws(() => deploy({ ledger: 'bytes' }), /holds JSON/);
  });

  const events = { fresh: z.number(), ledger: z.number() };
  const next = deploy(events);
  await context.test('creates the log at once, and keeps existing records', async () => {
    assert.deepEqual([next.records('ledger'), (await logIn(next, 'fresh').status()).logId > 0], [['1'], true]);
  });
  await context.test('leaves the snapshot unchanged when it is deployed again', () => {
    const bytesOf = ({ machine }: Running) => Array.from(machine.snapshot!(), (piece) => Buffer.from(piece));
    assert.deepEqual(bytesOf(deploy(events, next)), bytesOf(next));
  });

  await context.test('makes a log that later code can stop declaring, so that a client may delete it', async () => {
    const undeclared = logIn(deploy({}, next), 'ledger');
    await assert.rejects(undeclared.acquire(), OWNED);
    await undeclared.delete();
  });
});

test('a machine that declares no events cannot emit into a dead-letter log', async () => {
  const running = new Running(declaring());
  await machineClient(running.service).logs.log('jobs').group('g', { maxDeliveries: 1, deadLetter: 'ledger' }).create();
  assert.match(running.call('pay', 1).join(), /^failed,.*only the dead letters/);
});
