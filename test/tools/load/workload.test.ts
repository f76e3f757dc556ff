/** The commands a load writes: told apart, repeatable, of the size that was asked for, and accepted by the store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import createKeyValueStore from '../../../src/apps/kv/machine.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { appendWorkload, keyValueWorkload, sequenceOf } from '../../../src/tools/load/workload.ts';

test('the same number gives the same command, another number another', () => {
  const command = keyValueWorkload(64);
  assert.deepEqual(keyValueWorkload(64)(12_345), command(12_345));
  const texts = Array.from({ length: 25_000 }, (_, sequence) => command(sequence).toString('latin1'));
  assert.equal(new Set(texts).size, texts.length);
});

test('a value has its size and its number, also in reused memory, and random bytes that its neighbour has not', () => {
  const value = appendWorkload(256, 1);
  for (const sequence of [0, 99_999_999, 100_000_000, 2 ** 32 + 5, 999_999_999_999]) {
    const made = value(sequence, value(7));
    assert.equal(made.length, 256);
    assert.equal(sequenceOf(made, 256), sequence);
    assert.deepEqual(made, appendWorkload(256, 1)(sequence));
    assert.ok(!value(sequence + 1).includes(made.subarray(-16)));
  }
});

test('the store takes them', () => {
  const store = createKeyValueStore();
  const context = new Entry(1, 1, 1);
  const result = store.apply(keyValueWorkload(100)(10_001), context);
  assert.equal(Buffer.from(result ?? []).toString(), '+OK\r\n');
});
