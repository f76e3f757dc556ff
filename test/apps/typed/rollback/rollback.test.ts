/**
 * Tests rollbacks to the state from before a migration, without a cluster. A test rolls back by restoring an older
 * version of `till` from the snapshot of a newer version.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { encodeCalls, TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { encodeApprovedPlan, type RollbackAnswer } from '../../../../src/apps/typed/format/rollback.ts';
import { KeptStates } from '../../../../src/apps/typed/rollback/kept-states.ts';
import { rollbackStatus } from '../../../../src/apps/typed/rollback/service.ts';
import { decodeValue, encodeValue, Store } from '../../../../src/apps/typed/values/index.ts';
import type { RollbackBounds } from '../../../../src/machine.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import { snapshotOf } from '../../../../src/node/machine/freezing/pieces.ts';
import { ROOT } from '../../../harness/root.ts';
import { Running, seen } from '../runtime/running.ts';
import { till } from './till.ts';

const EXPIRE = Uint8Array.of(TYPED_COMMAND.expire);
const FIT = Uint8Array.of(TYPED_QUERY.fit);

const told = ({ machine }: Running) => seen(machine.read(Uint8Array.of(TYPED_QUERY.rollback)))[1] as RollbackAnswer;
const fates = (running: Running) =>
  told(running).last?.groups.map(({ count, name, fate, why }) => `${count} ${name} ${fate} ${why}`.trim());
const versions = (running: Running) => told(running).kept.map(({ version }) => version);
const cents = (running: Running) => running.query('cents')[1];

/** Returns version 2 of the machine, after its migration has lost 500 cents. */
function migrated(options?: RollbackBounds): Running {
  const first = new Running(till(1));
  first.call('pay', 500);
  return new Running(till(2, options), first);
}

function pass(running: Running, millis: number): void {
  running.nowMillis += millis;
  running.apply(Uint8Array.of(TYPED_COMMAND.fire));
  running.apply(EXPIRE);
}

test('a rollback replays the calls that took effect without repeating events, timers or keyed calls', () => {
  const second = migrated();
  second.call('pay', 20, 'key');
  assert.equal(second.call('pay', -300)[0], 'refused');
  second.call('later', 10);
  second.call('later', 50);
  pass(second, 10);
  const restarted = new Running(till(2), second);
  assert.equal(restarted.machine.digest?.(), second.machine.digest?.());

  const back = new Running(till(1), restarted);
  assert.deepEqual([cents(back), fates(back)], [521, ['2 pay replayed', '2 later replayed']]);
  back.call('pay', 20, 'key');
  pass(back, 100);
  assert.deepEqual([cents(back), back.records('paid')], [522, ['500', '20', '1', '1']]);
});

test('a replayed call sees the same time, randomness and timers as the original call', () => {
  const second = migrated();
  second.call('later', 50);
  const draw = { name: 'draw', key: '', input: encodeValue('50') };
  second.apply(encodeCalls(TYPED_COMMAND.calls, [draw, draw, { name: 'pay', key: '', input: encodeValue(-1) }, draw]));
  pass(second, 5);
  assert.deepEqual(new Running(till(1), second).query('notes'), second.query('notes'));
});

test('the report of a rollback names each loss, even after a restart', () => {
  const second = migrated();
  second.call('add', 1);
  second.call('note', { text: 'kept by version 2 alone' });
  second.call('tip', 7, 'key');
  second.call('pay', 600);
  second.call('remind');
  const back = new Running(till(1, { keepMillis: 0 }), new Running(till(1), second));
  pass(back, 1);
  assert.equal(cents(back), 501);
  assert.deepEqual(fates(back), [
    '1 add differs the old code differs in its result',
    '1 note differs the old code differs in its input',
    '1 tip lost the old code lacks it',
    '1 pay lost the old code refuses it',
    '1 remind lost the old code lacks it',
    '1 tip stranded the old code lacks it',
  ]);
  const { name, key, input } = told(back).last!.calls[0]!;
  assert.deepEqual([name, key, decodeValue(input)], ['tip', 'key', 7]);
});

test('old code needs a plan that covers every kind of loss once a call has followed the migration', () => {
  const second = migrated();
  const tried = (query: Uint8Array) => new Running(till(1), second).machine.read(query);
  tried(FIT);
  second.call('tip', 1);
  assert.throws(() => tried(FIT), /scriptorium rollback 1/);
  const plan = told(new Running(till(1), second)).last!;
  second.call('tip', 1);
  second.call('pay', 1);
  tried(encodeApprovedPlan(plan));
  assert.throws(() => tried(encodeApprovedPlan({ ...plan, from: 3 })), /would not go back from version 3/);
  second.call('pay', 600);
  assert.throws(() => tried(encodeApprovedPlan(plan)), /the plan lacks 1 call of pay \(lost/);
});

test('each replayed call has a deadline of its own', (context) => {
  const second = migrated();
  const reportsOfRollback = (): number => {
    const progressed = context.mock.fn();
    till(1)(undefined).restore?.(second.machine.snapshot!(), { from: { file: 'till', hash: '' }, progressed });
    return progressed.mock.callCount();
  };
  second.call('pay', 1);
  const before = reportsOfRollback();
  for (const cents of [2, 3]) second.call('pay', cents);
  assert.equal(reportsOfRollback() - before, 2);
});

test('a rollback does not load the state that it discards', (context) => {
  const second = migrated();
  const restore = context.mock.method(Store, 'restore');
  assert.deepEqual([cents(new Running(till(1), second)), restore.mock.callCount()], [500, 1]);
});

test('a rollback counts calls beyond maxCalls as lost', () => {
  const second = migrated({ maxCalls: 2 });
  for (let left = 5; left > 0; left--) second.call('pay', 1);
  const back = new Running(till(1), second);
  assert.deepEqual(fates(back), ['2 pay replayed', '3 pay lost it came after rollback.maxCalls was reached']);
  assert.equal(cents(back), 502);
  const third = new Running(till(3, { maxCalls: 1 }), second);
  for (const cents of [1, 2]) third.call('pay', cents);
  assert.match(String(rollbackStatus(told(third).kept).lines), /^version 1 .* LOSE 4 calls.*version 2 .* LOSE 1 call /);
});

test('calls are no longer recorded for a rollback once their inputs are too large in total', () => {
  const large = migrated({ maxCalls: 100 });
  for (let left = 20; left > 0; left--) large.call('note', { text: 'x'.repeat(1_000_000) });
  assert.equal(told(large).kept[0]?.unrecorded, 3);
  assert.equal(told(new Running(till(1), large)).last?.calls.length, 1);
});

test('an old state is kept for keepMillis, and longer during the hold of a restore', () => {
  const second = migrated({ keepMillis: 100 });
  pass(second, 0);
  pass(second, 99);
  assert.deepEqual(versions(second), [1]);
  const held = new Running(till(2, { keepMillis: 100 }), second);
  held.machine.clusterRestored?.({ lastIndex: 5, holds: true }, new Entry(6, 1, held.nowMillis));
  for (const one of [second, held]) pass(one, 1);
  assert.deepEqual([second, held, migrated({ keepMillis: 0 })].map(versions), [[], [1], []]);
  assert.throws(() => new Running(till(1), second), /no state is kept/);
});

test('kept states encode to the bytes of the golden file', () => {
  const second = migrated({ maxCalls: 2 });
  pass(second, 0);
  second.call('later', 50);
  second.call('draw', '50', 'key');
  second.call('pay', 1);
  const back = new Running(till(2), new Running(till(3), second));
  const pieces = Array.from(back.machine.snapshot!(), (piece) => Buffer.from(piece)).slice(3);
  const kept = new KeptStates(till(2).definition.rollback);
  kept.restore(() => pieces.shift()!);
  assert.deepEqual(
    Array.from(
      snapshotOf(() => kept.freeze()),
      (piece) => Buffer.from(piece).toString('base64'),
    ),
    JSON.parse(readFileSync(join(ROOT, 'test/golden/machines/kept-states-v5.json'), 'utf8')),
  );
});

test('a rollback can cross several migrations, at once or in steps', () => {
  let running = migrated();
  for (const version of [3, 4, 5]) {
    running.call('pay', 1);
    running = new Running(till(version), running);
  }
  assert.equal(cents(new Running(till(1), running)), 503);
  assert.equal(cents(new Running(till(1), new Running(till(3), running))), 503);
  for (const version of [6, 7, 8, 9, 10]) running = new Running(till(version), running);
  assert.deepEqual(versions(running), [2, 3, 4, 5, 6, 7, 8, 9]);
});

test('a rollback replays calls that were compressed, also after a restart', () => {
  const second = migrated();
  const add = { name: 'add', key: '', input: encodeValue(1) };
  for (let left = 4; left > 0; left--) second.apply(encodeCalls(TYPED_COMMAND.calls, Array(1000).fill(add)));
  const restarted = new Running(till(2), second);
  assert.equal(restarted.machine.digest?.(), second.machine.digest?.());
  assert.equal(cents(new Running(till(1), restarted)), 4500);
});
