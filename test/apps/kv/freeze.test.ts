/** Tests snapshots that are taken from the frozen state of the key-value store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand, encodeKeysQuery, encodeQuery } from '../../../src/apps/kv/format.ts';
import createKeyValueStore from '../../../src/apps/kv/machine.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { Partitions } from '../../../src/node/machine/freezing/partitions.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { type Action, assertFreezes, FrozenSnapshots, WRONG_SNAPSHOT } from '../../harness/frozen-snapshots.ts';

const wordsOf = (line: string): Buffer[] => line.split(' ').map((word) => Buffer.from(word, 'latin1'));
const run =
  (line: string): Action =>
  (machine) =>
    Buffer.from(machine.apply(encodeCommand(wordsOf(line)), new Entry(1, 1, 1))!);

const KEYS = Array.from({ length: 1500 }, (_, number) => `\xff${number}`);
const QUERIES = [encodeKeysQuery(), encodeQuery(KEYS.map((key) => wordsOf(`GET ${key}`)))];
const observe = (machine: BuiltInStateMachine) => QUERIES.map((query) => Buffer.from(machine.read(query)));

test('the store is restored as it was frozen, although commands ran between all steps of the snapshot', () => {
  const random = new Random(1);
  const nextAction = (): Action => {
    const key = random.pick(KEYS);
    const value = `${random.integer(0, 999)}`.repeat(random.chance(0.005) ? 10_000 : 1);
    return run(random.pick([`SET ${key} ${value}`, `APPEND ${key} \x80`, `INCR ${key}`, `DEL ${key}`]));
  };
  assertFreezes({ random, create: createKeyValueStore, nextAction, observe, rounds: 15, maxActions: 1500 });
});

test('after a few writes, the next snapshot encodes only their neighbours', () => {
  const machine = createKeyValueStore();
  const snapshots = new FrozenSnapshots();
  for (let number = 0; number < 30_000; number++) run(`SET key-${number} value`)(machine);
  snapshots.take(machine.freeze!()!);
  for (const line of ['DEL key-0', 'SET key-15000 other', 'SET new value']) run(line)(machine);
  snapshots.take(machine.freeze!()!);
  assert.ok(snapshots.last.encodedBytes < snapshots.last.bytes / 10);
});

test('a missed copy on write fails the snapshot, even if the new value has the same length', ({ mock }) => {
  const machine = createKeyValueStore();
  run('SET key old')(machine);
  const frozen = machine.freeze!()!;
  mock.method(Partitions.prototype, 'changing', () => {});
  run('SET key new')(machine);
  assert.throws(() => new FrozenSnapshots().take(frozen), WRONG_SNAPSHOT);
});
