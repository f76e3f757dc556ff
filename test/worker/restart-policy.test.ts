/** How a worker goes on after its state machine has died, and before which entry it stops. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../src/errors.ts';
import { CrashHistory } from '../../src/machine/crash-history.ts';
import { DeadlyEntries } from '../../src/worker/apply/poison-entries.ts';
import { nextLife } from '../../src/worker/restart-policy.ts';

const death = new ScriptoriumError('STATE_MACHINE_FAILED', 'it died');

function dyingAt(index: number | null, times: number): CrashHistory {
  const deaths = new CrashHistory();
  for (let time = 1; time <= times; time++) deaths.ofLog(index);
  return deaths;
}

test('M06: a worker stops before the entry over which its state machine has died three times', () => {
  const deadly = new DeadlyEntries();
  assert.deepEqual(nextLife(death, 0, dyingAt(7, 2), deadly), { needs: 0 });
  assert.equal(deadly.stuckAt, null);
  const deaths = dyingAt(7, 3);
  assert.deepEqual(nextLife(death, 0, deaths, deadly), { needs: 7 });
  assert.equal(deadly.stuckAt, 7);
  assert.match(deadly.trouble?.message ?? '', /entry at index 7 \(it died\)/);
  assert.deepEqual(nextLife(death, 0, deaths, deadly), { needs: 0 }, 'the count begins anew');
});

test('R33: a worker does not stop before an entry that was ordered to be skipped while its state machine died over it', () => {
  const deadly = new DeadlyEntries();
  deadly.skip(7);
  nextLife(death, 0, dyingAt(7, 3), deadly);
  assert.equal(deadly.stuckAt, null);
});

test('a worker gives up where it would fail at every start', () => {
  const deadly = new DeadlyEntries();
  const missing = new ScriptoriumError('CODE_MISSING', 'no such file');
  assert.deepEqual(nextLife(missing, 0, new CrashHistory(), deadly), { whyNot: 'the state machine cannot be started' });
  assert.match(JSON.stringify(nextLife(death, 0, dyingAt(null, 3), deadly)), /dies again and again without a command/);
});
