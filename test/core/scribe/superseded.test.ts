/** Tests when a worker's configuration shows a scribe that it is an outdated twin of its disk. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whySuperseded } from '../../../src/core/scribe/superseded.ts';
import type { LoggedConfiguration } from '../../../src/core/types.ts';

/** Each place is a disk and its address. */
const votersAt = (places: string) => ({
  scribes: places.split(' ').map(([disk = '', address = '']) => ({ scribeId: disk, storageUuid: disk, address })),
});
const logged = (index: number, term: number, places: string, more = {}): LoggedConfiguration => ({
  id: { index, term },
  configuration: { ...votersAt(places), ...more },
});

const HOME = logged(1, 1, 'aa bb cc');
const MOVED = logged(20, 5, 'ax bb cc');

/** Returns the verdict of the disk `a`, which runs at `address` and has committed the entry 10 of the term 4. */
const verdictOf = (address: string | null, shown: LoggedConfiguration, newest = HOME, committed = newest): string =>
  whySuperseded({ storageUuid: 'a', address, newest, committed, commit: { index: 10, term: 4 } }, shown) ?? 'votes';

test('R26: a disk stops if a newer configuration has it at another address', () => {
  assert.match(verdictOf('a', MOVED), /has since been started at x/);
});

test('a disk that has moved goes on, whether or not its move is recorded', () => {
  assert.equal(verdictOf('x', MOVED), 'votes');
  assert.equal(verdictOf('x', logged(20, 5, 'aa by cc')), 'votes');
  assert.equal(verdictOf('y', MOVED), 'votes', 'it has moved again, and has missed the first record');
});

test('a disk goes on if a later leader has dropped the record of its move', () => {
  assert.equal(verdictOf('x', logged(20, 6, 'aa by cc'), MOVED, HOME), 'votes');
});

test('a configuration that is older than what the disk knows proves nothing', () => {
  assert.equal(verdictOf('a', logged(5, 2, 'ax bb cc'), logged(8, 3, 'aa bb cc')), 'votes');
  assert.equal(verdictOf('a', logged(20, 3, 'ax bb cc')), 'votes', 'a deposed leader has written it');
});

test('a scribe that may run behind a proxy compares no addresses', () => {
  assert.equal(verdictOf(null, MOVED), 'votes');
});

test('the only voter stops if others have taken over without it', () => {
  const alone = logged(1, 1, 'aa');
  assert.match(verdictOf('a', logged(20, 5, 'aa bb'), alone), /old copy/);
  assert.match(verdictOf(null, logged(20, 5, 'bb'), alone), /old copy/);
  assert.equal(verdictOf('a', logged(20, 5, 'aa', { target: votersAt('aa bb') }), alone), 'votes');
  assert.equal(verdictOf('a', logged(20, 5, 'aa bb', { outgoing: votersAt('aa') }), alone), 'votes');
});
