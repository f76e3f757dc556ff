/** Tests how a server's list of alarms raises, clears and limits alarms, with a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Alarms } from '../../src/base/alarms/alarms.ts';
import { FAILING_JOB, FULL_PORT } from '../../src/base/alarms/kinds.ts';
import { silentLogger } from '../../src/base/log.ts';
import { ManualClock } from '../harness/manual-clock.ts';

function newList() {
  const clock = new ManualClock();
  const logged: string[] = [];
  const note = (_: object, message: string): void => void logged.push(message);
  const alarms = new Alarms({ ...silentLogger, warn: note, info: note }, clock);
  return { clock, logged, alarms, shown: () => alarms.list().map(({ message, detail }) => detail ?? message) };
}

test('a job that keeps failing raises and logs one alarm, which lasts until that job succeeds', async () => {
  const { alarms, logged, shown } = newList();
  for (const why of ['slow', 'gone'])
    await assert.rejects(alarms.attempt(FAILING_JOB, 'no mail', () => Promise.reject(new Error(why))));
  await alarms.attempt(FAILING_JOB, 'no fax', async () => {});
  assert.deepEqual(shown(), ['gone']);
  await alarms.attempt(FAILING_JOB, 'no mail', async () => {});
  assert.deepEqual([shown(), logged], [[], ['no mail', 'an alarm has ended']]);
});

test('after its signal aborts, a view of the alarms keeps only its timed alarms and ignores further calls', () => {
  const { alarms, clock, shown } = newList();
  const ending = new AbortController();
  const own = alarms.until(ending.signal).until(new AbortController().signal);
  own.raise(FAILING_JOB, 'lasting');
  own.raise(FULL_PORT, 'event', { forMillis: 10 });
  ending.abort();
  own.raise(FAILING_JOB, 'late', { forMillis: 10 });
  own.clear(FULL_PORT);
  assert.deepEqual(shown(), ['event']);
  clock.advance(10);
  assert.deepEqual(shown(), []);
});

test('an alarm keeps its start time while it is raised again, and gets a new one after it was cleared', () => {
  const { alarms, clock } = newList();
  const began = clock.wallMillis();
  const raised = () => alarms.list().map(({ message, sinceMillis }) => [message, sinceMillis]);
  alarms.update(FAILING_JOB, 'late');
  clock.advance(10);
  alarms.update(FAILING_JOB, 'later');
  assert.deepEqual(raised(), [['later', began]]);
  alarms.update(FAILING_JOB, null);
  assert.deepEqual(raised(), []);
  alarms.update(FAILING_JOB, 'late');
  assert.deepEqual(raised(), [['late', began + 10]]);
});

test('the subject of an alarm is its server, unless its kind is about the cluster', () => {
  const { alarms } = newList();
  const view = alarms.until(new AbortController().signal);
  alarms.nameServer('scribe a');
  view.raise(FAILING_JOB, 'job');
  view.raise({ ...FULL_PORT, scope: 'cluster' }, 'port');
  assert.deepEqual(
    alarms.list().map(({ subject }) => subject),
    ['scribe a', 'the cluster'],
  );
});

test('a flood of alarms of one kind is capped in number and length, and hides no other kind', () => {
  const { alarms, shown } = newList();
  for (let key = 0; key < 100; key++) alarms.raise(FAILING_JOB, 'job', { key: `${key}`, cause: '\n'.repeat(1e4) });
  alarms.raise(FULL_PORT, 'full');
  assert.deepEqual(shown(), [...Array(16).fill(' '.repeat(1000)), 'full']);
});

test('an alarm of a malformed kind is refused', () => {
  const { alarms } = newList();
  assert.throws(() => alarms.raise({ code: 'x' } as never, 'what'), { code: 'BAD_OPTION' });
});
