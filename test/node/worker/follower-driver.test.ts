/** Tests when a shard's leader raises an alarm because it cannot take over the archive's setting. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ShardFollower } from '../../../src/core/worker/shard-follower.ts';
import { FollowerDriver } from '../../../src/node/worker/placement/follower-driver.ts';

/** Refuses the change twice, and counts the alarms. The worker has the role `role` at the second refusal. */
async function alarmsAfterTwoRefusals(context: TestContext, role: string): Promise<number> {
  context.mock.method(ShardFollower.prototype, 'archiveChange', () => ({}));
  context.mock.method(ShardFollower.prototype, 'observe', () => ({ kind: 'none' }));
  const requests = new EventEmitter();
  const raise = context.mock.fn();
  const core = { role: 'leader', configuration: { id: { index: 1 }, configuration: { scribes: [] } } };
  const worker = {
    signal: context.signal,
    driver: { core, observe() {} },
    alarms: { raise, clear() {}, attempt: (_kind: unknown, _text: string, job: () => unknown) => job() },
    members: { memberAddresses: [], voterAddresses: ['a'] },
    peers: { scribes: async () => [] },
    changeMembers: () => new Promise((_resolve, reject) => requests.emit('change', reject)),
  };
  const driver = new FollowerDriver(worker as never, 1);
  context.after(() => driver.stop());
  for (const next of ['leader', role]) {
    const [refuse] = await once(requests, 'change');
    await setImmediate();
    core.role = next;
    refuse(new Error('refused'));
  }
  await setImmediate();
  return raise.mock.callCount();
}

test('a leader whose change is refused twice raises an alarm', async (context) => {
  assert.equal(await alarmsAfterTwoRefusals(context, 'leader'), 1);
});

test('a worker that has lost its leadership meanwhile raises no alarm', async (context) => {
  assert.equal(await alarmsAfterTwoRefusals(context, 'follower'), 0);
});
