/** Tests `decideRestart`, which decides how a worker continues after its state machine has died. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';
import { PoisonEntries } from '../../../src/node/worker/apply/poison-entries.ts';
import { decideRestart } from '../../../src/node/worker/restart-policy.ts';

const crash = new ScriptoriumError('STATE_MACHINE_FAILED', 'it died');

function dyingAt(index: number | null, times: number): CrashHistory {
  const crashes = new CrashHistory();
  for (let time = 1; time <= times; time++) crashes.ofLog(index);
  return crashes;
}

test('M06: a worker stops before an entry that has killed its state machine three times', () => {
  const poison = new PoisonEntries();
  assert.deepEqual(decideRestart(crash, 0, dyingAt(7, 2), poison), { needs: 0 });
  assert.equal(poison.stuckAt, null);
  const crashes = dyingAt(7, 3);
  assert.deepEqual(decideRestart(crash, 0, crashes, poison), { needs: 7 });
  assert.equal(poison.stuckAt, 7);
  assert.match(poison.unavailableReason?.message ?? '', /entry at index 7 \(it died\)/);
  assert.deepEqual(decideRestart(crash, 0, crashes, poison), { needs: 0 }, 'the count begins anew');
});

test('R33: a worker does not stop before a poison entry that was marked as skipped in the meantime', () => {
  const poison = new PoisonEntries();
  poison.skip(7);
  decideRestart(crash, 0, dyingAt(7, 3), poison);
  assert.equal(poison.stuckAt, null);
});

test("a worker gives up if its state machine's code is missing", () => {
  const poison = new PoisonEntries();
  const missing = new ScriptoriumError('CODE_MISSING', 'no such file');
  assert.deepEqual(decideRestart(missing, 0, new CrashHistory(), poison), {
    whyNot: 'the state machine cannot be started',
  });
});

test('a worker gives up if its state machine dies three times outside any command', () => {
  const poison = new PoisonEntries();
  assert.match(
    JSON.stringify(decideRestart(crash, 0, dyingAt(null, 3), poison)),
    /keeps crashing while it is not applying a command/,
  );
});

test('a halted worker of a shard advises a skip in that shard', () => {
  const poison = new PoisonEntries('seats/3');
  poison.stopBefore(7, 'it died');
  assert.match(poison.unavailableReason?.message ?? '', /`scriptorium skip --index 7 --shard seats\/3`/);
});
