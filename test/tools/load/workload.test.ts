/** Tests the commands that a load generates: they are distinct, repeatable, of the right size and valid. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import createKeyValueStore from '../../../src/apps/kv/machine.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { sequenceOf } from '../../../src/tools/load/values.ts';
import { appendWorkload, keyValueWorkload } from '../../../src/tools/load/workload.ts';

test('a key-value workload gives each sequence number a distinct, repeatable command', () => {
  const command = keyValueWorkload(64);
  assert.deepEqual(command(12_345, command(1)), command(12_345));
  const texts = Array.from({ length: 25_000 }, (_, sequence) => command(sequence).toString('latin1'));
  assert.equal(new Set(texts).size, texts.length);
});

test('an append workload gives each value its size, its number and fresh random bytes, also in reused memory', () => {
  const value = appendWorkload(256);
  for (const sequence of [0, 99_999_999, 100_000_000, 2 ** 32 + 5, 999_999_999_999]) {
    const made = value(sequence, value(7));
    assert.equal(made.length, 256);
    assert.equal(sequenceOf(made, 256), sequence);
    assert.deepEqual(made, value(sequence));
    assert.notDeepEqual(made, appendWorkload(256)(sequence), 'the next load must not repeat this value');
    assert.ok(!value(sequence + 1).includes(made.subarray(-16)));
  }
});

test('the key-value store accepts a generated command', () => {
  const store = createKeyValueStore();
  const context = new Entry(1, 1, 1);
  const result = store.apply(keyValueWorkload(100)(10_001), context);
  assert.equal(Buffer.from(result ?? []).toString(), '+OK\r\n');
});
