/** The list of a server's troubles. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { FAILING_JOB, FULL_PORT } from '../../src/base/troubles/kinds.ts';
import { Troubles } from '../../src/base/troubles/troubles.ts';
import { ManualClock } from '../harness/manual-clock.ts';

function newList() {
  const [clock, logged] = [new ManualClock(), [] as string[]];
  const note = (_: object, message: string): void => void logged.push(message);
  const troubles = new Troubles({ ...silentLogger, warn: note, info: note }, clock);
  return { clock, logged, troubles, shown: () => troubles.list().map(({ what, detail }) => detail ?? what) };
}

test('a job that keeps failing is one trouble, which is logged once, and which only its own success ends', async () => {
  const { troubles, logged, shown } = newList();
  for (const why of ['slow', 'gone'])
    await assert.rejects(troubles.attempt(FAILING_JOB, 'no mail', () => Promise.reject(new Error(why))));
  await troubles.attempt(FAILING_JOB, 'no fax', async () => {});
  assert.deepEqual(shown(), ['gone']);
  await troubles.attempt(FAILING_JOB, 'no mail', async () => {});
  assert.deepEqual([shown(), logged], [[], ['no mail', 'a trouble has ended']]);
});

test('work that has ended leaves only its events, and can neither report nor clear', () => {
  const { troubles, clock, shown } = newList();
  const ending = new AbortController();
  const own = troubles.until(ending.signal).until(new AbortController().signal);
  own.report(FAILING_JOB, 'lasting');
  own.report(FULL_PORT, 'event', { forMillis: 10 });
  ending.abort();
  own.report(FAILING_JOB, 'late', { forMillis: 10 });
  own.clear(FULL_PORT);
  assert.deepEqual(shown(), ['event']);
  clock.advance(10);
  assert.deepEqual(shown(), []);
});

test('a flood of one kind stays small and hides no other, and a malformed kind is refused', () => {
  const { troubles, shown } = newList();
  for (let key = 0; key < 100; key++) troubles.report(FAILING_JOB, 'job', { key: `${key}`, cause: '\n'.repeat(1e4) });
  troubles.report(FULL_PORT, 'full');
  assert.deepEqual(shown(), [...Array(16).fill(' '.repeat(1000)), 'full']);
  assert.throws(() => troubles.report({ code: 'x' } as never, 'what'), { code: 'BAD_OPTION' });
});
