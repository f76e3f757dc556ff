/** What a `DurableLog` keeps behind a snapshot for its readers. ../contract/ has what it shares with the named logs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DurableLog, inspectDirectory, planRepair } from '../../src/journal.ts';
import { hiddenStateOf, hiddenValueOf } from '../../src/storage/log-snapshots.ts';
import { HOLD_MILLIS } from '../../src/storage/snapshot-holds.ts';
import { idleTime } from '../harness/idle-time.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { bytes, damage, joined, letters, next, open, snapshotOf } from './logs.ts';

const state = (index: number) => () => ({ index, pieces: [bytes(`state ${index}`)] });

test('a follower in another process keeps its place when it is one entry behind a snapshot', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.append(bytes('a'));
  await using reader = await DurableLog.openReadOnly({ directory });
  const follower = reader.follow();
  assert.equal(await next(follower), 'a');
  await log.append(bytes('b'));
  await log.saveSnapshot(state(2));
  assert.equal(await next(follower), 'b');
  assert.deepEqual([reader.firstIndex, reader.snapshot?.index, await snapshotOf(reader)], [3, 2, 'state 2']);
});

test('what is kept survives a restart and a new writer, and then expires', async (context) => {
  const pass = idleTime(context);
  const directory = temporaryDirectory();
  await using first = await open(directory);
  await first.sublog(7).appendBatch(letters('abc'));
  await first.sublog(7).saveSnapshot(state(1));
  await first.sublog(7).loadSnapshot();
  await first.sublog(7).saveSnapshot(state(2));
  await first.sublog(7).acquire();
  await first.close();
  const droppedIndex = async () => (await inspectDirectory(directory)).logs.at(-1)?.logStart.index;
  await using second = await open(directory);
  assert.equal(await droppedIndex(), 0);
  pass(HOLD_MILLIS);
  await second.close();
  assert.equal(await droppedIndex(), 2);
  await using third = await open(directory);
  const log = third.sublog(7);
  assert.deepEqual([await snapshotOf(log), await joined(log.read()), (await log.status()).fence], ['state 2', 'c', 1]);
});

test('a snapshot that is loaded and never read is not held for long', async (context) => {
  const pass = idleTime(context);
  await using log = await open();
  await log.saveSnapshot(state(0));
  const forgotten = (await log.loadSnapshot())!;
  await log.saveSnapshot(state(0));
  pass(HOLD_MILLIS);
  await assert.rejects(forgotten.read().next(), { code: 'RANGE_GONE' });
});

test('neither a cut nor a repair makes a log end before its snapshot', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  for (const word of ['one', 'two', 'six']) await log.append(bytes(word.padEnd(10_000)));
  await log.saveSnapshot(state(2));
  await assert.rejects(log.truncateSuffix(2), { code: 'RANGE_GONE', outcome: 'not-executed' });
  await log.close();
  damage(directory, 'one');
  const { markLost, truncate } = await planRepair(directory);
  assert.deepEqual([markLost?.loses, truncate], [[{ sublog: 0, from: 1, to: 1 }], null]);
});

test('the value of a snapshot with kept history keeps its format', () => {
  const hidden = { snapshot: { firstPiece: 4, lastPiece: 5, bytes: 6 }, fence: 7, coveredIndex: 8 };
  const hex = '03 0500000000000000 0600000000000000 01 0700000000000000 0400000000000000 0800000000000000';
  const value = Buffer.from(hex.replaceAll(' ', ''), 'hex');
  assert.deepEqual([hiddenValueOf(hidden), hiddenStateOf({ logStart: { index: 1, term: 1 }, value })], [value, hidden]);
});
