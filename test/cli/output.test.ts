/** Tests the functions that format numbers, tables and progress for the terminal. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import {
  formatCount,
  formatFailures,
  formatMicros,
  formatTable,
  runProgress,
  withProgress,
} from '../../src/cli/output.ts';

test('a table aligns text to the left and numbers to the right', () => {
  const rows = [
    ['id', 'tail'],
    ['a', 7],
    ['long', 1234],
  ];
  assert.equal(formatTable(rows), 'id    tail\na        7\nlong  1234');
});

test('a count is rounded and has thousands separators', () => {
  assert.equal(formatCount(1234567.4), '1,234,567');
});

test('a duration is printed in the unit that fits its size', () => {
  assert.equal(formatMicros(999.4), '999 µs');
  assert.equal(formatMicros(1234), '1.23 ms');
  assert.equal(formatMicros(45_678), '45.7 ms');
  assert.equal(formatMicros(2_500_000), '2.50 s');
});

test('failures are listed with the count of each error code', () => {
  assert.equal(formatFailures({}), 'none');
  assert.equal(formatFailures({ NO_LEADER: 2, CONNECTION_LOST: 1640 }), '2 × NO_LEADER, 1,640 × CONNECTION_LOST');
});

test('work shows that it goes on only after five seconds, and no longer once it has failed', async (context) => {
  context.mock.timers.enable({ apis: ['setInterval'] });
  const written: string[] = [];
  const terminal = runProgress({ isTTY: true, write: (text) => written.push(stripVTControlCharacters(text).trim()) });
  const work = new EventEmitter();
  const waiting = withProgress('deploying', once(work, 'done'), terminal);
  context.mock.timers.tick(6000);
  work.emit('error', new Error('refused'));
  await assert.rejects(waiting, /refused/);
  context.mock.timers.tick(6000);
  assert.deepEqual(written, ['deploying: 5 s so far', 'deploying: 6 s so far', '']);
});
