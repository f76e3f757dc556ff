/** Tests what an operation on several shards reports when one shard fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { actOnEachShard } from '../../../src/ops/operator/control/each-shard.ts';

test('an operation that has reached only some shards names them, and has the outcome unknown', async () => {
  const shards = ['a/0', 'a/1'].map((label) => ({ label, contacts: { clusterId: '', scribes: [], workers: [] } }));
  for (const [failing, own, outcome, rest] of [
    ['a/0', 'not-executed', 'not-executed', 'not begun: a/1'],
    ['a/0', 'executed', 'unknown', 'not begun: a/1'],
    ['a/1', 'not-executed', 'unknown', 'done before it: a/0'],
    ['a/1', 'executed', 'executed', 'done before it: a/0'],
  ] as const) {
    const acting = actOnEachShard(shards, async ({ label }) => {
      if (label === failing) throw new ScriptoriumError('CHANGE_REFUSED', 'run `snapshot take`', { outcome: own });
    });
    await assert.rejects(acting, { outcome, message: `${failing}: run \`snapshot take --shard ${failing}\`; ${rest}` });
  }
});
