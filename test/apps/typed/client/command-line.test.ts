/** Tests the commands `call`, `state` and `timers` as processes against a real cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { machineClient } from '../../../../src/apps/typed/client/machine-client.ts';
import { runHere } from '../../../cli/in-process.ts';
import { start } from '../../../cli/program.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';
import type shop from './shop.ts';

test('the command line of a typed machine', async (context) => {
  const cluster = await startCluster(context);
  const worker = await cluster.start(0, new URL('./shop.js', import.meta.url));
  const { commands } = machineClient<typeof shop>(worker);
  await commands.hold({ seat: 'A1', user: 'ann' }, LONG);
  await commands.tick(undefined, { idempotencyKey: 'k' });
  const place = ['--workers', worker.address];
  const call = (...words: string[]) => runHere('call', ...words, ...place);
  const [repeated, kinds, refused, invalid, unknown, state] = await Promise.all([
    call('tick', '--idempotency-key', 'k'),
    call('kinds'),
    call('hold', '{"seat":"A1","user":"bob"}'),
    call('hold', '{"seat":1}'),
    call('hodl'),
    runHere('state', '--limit', '2', ...place),
  ]);
  await context.test('`state` prints one page, and names the next page', () => {
    assert.deepEqual(
      [state.stdout, state.stderr],
      ['{"count":1,"notes":[]}\n', '2 of 3; the next page is --offset 2\n'],
    );
  });
  await context.test('`call` repeats the first result for a used idempotency key', () => {
    assert.deepEqual([repeated.code, repeated.stdout], [0, '1\n']);
  });
  await context.test('`call` prints values that JSON lacks in a JSON form', () => {
    const printed = { names: { a: '1' }, pairs: [[1, ['x']]], at: '1970-01-01T00:00:00.000Z', bytes: 'aGk=' };
    assert.deepEqual(JSON.parse(kinds.stdout), printed);
  });
  await context.test('`call` distinguishes a refusal, an invalid input and an unknown name', () => {
    assert.deepEqual([refused.code, refused.stderr], [6, 'scriptorium: refused: FULL {"by":"ann"}\n']);
    assert.deepEqual([invalid.code, unknown.code], [2, 2]);
    assert.match(invalid.stderr, /INVALID_INPUT: .*seat: .*user: /);
    assert.match(unknown.stderr, /no command or query hodl.*commands: .*hold.*queries: .*count/);
  });

  await context.test('`call --watch` prints each new answer', async () => {
    const watching = start('call', 'count', '--watch', ...place);
    context.after(() => watching.kill());
    const lines = createInterface({ input: watching.stdout! });
    assert.deepEqual(await once(lines, 'line'), ['1']);
    const [line] = await Promise.all([once(lines, 'line'), commands.tick()]);
    assert.deepEqual(line, ['2']);
  });

  await context.test('`timers` lists, retries and drops failed timers', async () => {
    await commands.failLater(undefined, LONG);
    await commands.tick(undefined, LONG);
    const timers = (...words: string[]) => runHere('timers', ...words, ...place);
    const [failed, retried] = await Promise.all([timers('failed'), timers('retry', '--all')]);
    const { number, error } = JSON.parse(failed.stdout);
    assert.match(error, /a bug/);
    assert.match(retried.stderr, /1 timer due now/);
    assert.match((await timers('drop', '--number', `${number}`)).stderr, /1 timer dropped/);
    assert.equal((await machineClient(worker).failedTimers.list().next()).done, true);
  });
});
