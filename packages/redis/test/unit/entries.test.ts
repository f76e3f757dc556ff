/** Tests how the replication stream of Redis is split into log entries and joined again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_ENTRY_BYTES } from '../../../../src/core/limits.ts';
import { fc } from '../../../../test/harness/property.ts';
import { capabilitiesEntry, ReplicationJoiner, replicationEntries } from '../../src/replication/entries.ts';

const patterned = (length: number, seed: number): Buffer => Buffer.alloc(length, `${seed} abcdefg`);

test('entries have the bytes that docs/log-format.md describes', () => {
  assert.equal(capabilitiesEntry('redis=7.0').toString('hex'), '0172656469733d372e30');
  assert.deepEqual(replicationEntries([Buffer.from('ab'), Buffer.from('c')]), [Buffer.from('03616263', 'hex')]);
  const shapes = replicationEntries([Buffer.alloc(MAX_ENTRY_BYTES)]).map((entry) => [entry[0], entry.length]);
  assert.deepEqual(shapes, [
    [2, MAX_ENTRY_BYTES],
    [3, 2],
  ]);
  assert.deepEqual(replicationEntries([]), []);
});

test('the joiner returns effects of any size whole, and only at their last entry', () => {
  const length = fc.oneof(
    fc.integer({ min: 1, max: 100 }),
    fc.integer({ min: MAX_ENTRY_BYTES - 3, max: MAX_ENTRY_BYTES + 1 }),
  );
  const property = fc.property(fc.array(length, { minLength: 1, maxLength: 5 }), (lengths) => {
    const effects = lengths.map(patterned);
    const entries = replicationEntries(effects);
    const joiner = new ReplicationJoiner();
    const given = entries.map((entry) => Buffer.concat(joiner.add(entry)));
    assert.ok(entries.every((entry) => entry.length <= MAX_ENTRY_BYTES));
    assert.ok(given.slice(0, -1).every(({ length }) => length === 0));
    assert.ok(given.at(-1)!.equals(Buffer.concat(effects)));
  });
  fc.assert(property, { numRuns: 40 });
});

test("the joiner drops a leader's unfinished effects when the next term begins", () => {
  const joiner = new ReplicationJoiner();
  joiner.enter(1);
  joiner.add(replicationEntries([Buffer.alloc(2 * MAX_ENTRY_BYTES)])[0]!);
  joiner.enter(1);
  assert.equal(joiner.isWhole, false);
  joiner.enter(2);
  assert.equal(joiner.isWhole, true);
  assert.equal(Buffer.concat(joiner.add(replicationEntries([Buffer.from('new')])[0]!)).toString(), 'new');
});
