/** Tests commands and queries through the typed client, with `localShop` in place of a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import createNamedLogs from '../../../../src/apps/logs/state/machine.ts';
import { isRefusal } from '../../../../src/apps/typed/format/refusal.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../../src/base/errors.ts';
import { localShop } from './local-shop.ts';

const NOT_SENT = { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed' };

/** Delays the next answer. The returned function releases the answer, or fails it with the given error. */
function holdNext(network: ReturnType<typeof localShop>['network']): (error?: Error) => void {
  let release!: (error?: Error) => void;
  const held = new Promise<void>((resolve, reject) => {
    release = (error) => (error === undefined ? resolve() : reject(error));
  });
  network.deliver = () => {
    network.deliver = () => {};
    return held;
  };
  return release;
}

test('concurrent calls share one entry, and each gets its own outcome', async () => {
  const { commands, queries, log } = localShop();
  const [held, taken, invalid, failed, ticked] = await Promise.all(
    [
      commands.hold({ seat: 'A1', user: 'ann' }),
      commands.hold({ seat: 'A1', user: 'bob' }),
      // @ts-expect-error: a seat is a string
      commands.hold({ seat: 1, user: 'mallory' }),
      commands.fail(),
      commands.tick(),
    ].map((call) => call.catch((error: unknown) => error)),
  );
  assert.deepEqual([held, ticked], [{ at: new Date(1000) }, 1]);
  assert.ok(isRefusal(taken, 'FULL'));
  assert.deepEqual([taken.data, isScriptoriumError(taken)], [{ by: 'ann' }, false]);
  const { code, outcome, issues } = invalid as ScriptoriumError;
  assert.deepEqual([code, outcome, issues?.map(({ path }) => path)], ['INVALID_INPUT', 'not-executed', [['seat']]]);
  assert.throws(() => assert.fail(failed as Error), {
    code: 'COMMAND_FAILED',
    outcome: 'not-executed',
    message: /a bug/,
  });
  assert.equal(log.length, 1);
  assert.equal(await queries.holder('A1'), 'ann');
});

test('an invalid call fails to compile, and at run time rejects without effect', async () => {
  const { commands, queries, watch } = localShop();
  const invalid = { code: 'INVALID_INPUT' };
  const bad = { code: 'BAD_OPTION' };
  // @ts-expect-error: the input is missing
  await assert.rejects(commands.note(), invalid);
  // @ts-expect-error: it takes no input, and options come second
  await assert.rejects(commands.tick({ idempotencyKey: 'k' }), invalid);
  // @ts-expect-error: a function is not plain data
  await assert.rejects(commands.note(test), invalid);
  // @ts-expect-error: no such command
  await assert.rejects(commands.count(), bad);
  // @ts-expect-error: no such option
  await assert.rejects(commands.tick(undefined, { key: 'k' }), bad);
  // @ts-expect-error: a seat is a string
  await assert.rejects(queries.holder(1), invalid);
  // @ts-expect-error: a command cannot be watched
  await assert.rejects(watch.tick().next(), bad);
  for (const idempotencyKey of ['', '\ud800', 'é'.repeat(128)])
    await assert.rejects(commands.tick(undefined, { idempotencyKey }), bad);
  await assert.rejects(commands.note('x'.repeat(2 ** 20)), { code: 'TOO_LARGE', outcome: 'not-executed' });
  assert.deepEqual(await queries.notes(), []);
  // @ts-expect-error: the result is a number
  const count: string = await queries.count();
  assert.equal(count, 0);
  assert.equal(await Promise.resolve(commands), commands);
});

test('after its first call, a client sends nothing but commands', async () => {
  const { commands, counts } = localShop();
  for (const count of [1, 2, 3]) assert.equal(await commands.note('a'), count);
  assert.deepEqual([counts.descriptions, counts.evaluations], [1, 0]);
});

test('an idempotency key makes a call take effect once, even from another client', async () => {
  const { commands, connect } = localShop();
  assert.equal(await commands.note('a', { idempotencyKey: 'k' }), 1);
  assert.equal(await connect().commands.note('a', { idempotencyKey: 'k' }), 1);
  await assert.rejects(commands.note('b', { idempotencyKey: 'k' }), { code: 'BAD_OPTION', outcome: 'not-executed' });
});

test("a client's first commands keep their order when answers arrive out of order", async () => {
  const { commands, queries, network } = localShop();
  const release = holdNext(network);
  const notes = Array.from({ length: 1000 }, (_, at) => String(at));
  const calls = notes.map((note, at) => commands.note(note, { deadlineMillis: 60_000 + Math.floor(at / 400) }));
  await new Promise(setImmediate);
  release();
  await Promise.all(calls);
  assert.deepEqual(await queries.notes(), notes);
});

test('a first call that times out while it waits is never sent, and blocks no later call', async () => {
  const { commands, queries, network } = localShop();
  const release = holdNext(network);
  const late = assert.rejects(commands.note('late'), NOT_SENT);
  await new Promise(setImmediate);
  release(new ScriptoriumError('DEADLINE_EXCEEDED', 'no answer'));
  await late;
  await commands.note('kept');
  assert.deepEqual(await queries.notes(), ['kept']);
});

test('large results do not fail the other calls of the same entry', async () => {
  const { commands, log } = localShop();
  const failed = assert.rejects(commands.large(5_000_000), { code: 'COMMAND_FAILED', outcome: 'not-executed' });
  const pairs = Array.from({ length: 10 }, () => Promise.all([commands.large(1_000_000), commands.tick()]));
  for (const [at, [bytes, count]] of (await Promise.all(pairs)).entries())
    assert.deepEqual([bytes.length, count], [1_000_000, at + 1]);
  assert.ok(log.length > 1);
  await failed;
});

test('the typed client refuses a byte-level state machine without sending it a command', async () => {
  const answering = (read: (query: Uint8Array) => Uint8Array) => ({ apply: () => undefined, read });
  const zeros = [0, 5, 8].map((length) => answering(() => new Uint8Array(length)));
  for (const machine of [createNamedLogs(), answering((query) => query), ...zeros]) {
    const { commands, queries, watch, log } = localShop(machine);
    const refusal = { code: 'BAD_OPTION', outcome: 'not-executed', message: /not made by defineMachine/ };
    for (const call of [commands.tick, queries.count, () => watch.count().next()])
      await assert.rejects(call(), refusal);
    assert.deepEqual(log, []);
  }
});
