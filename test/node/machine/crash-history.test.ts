/** When a state machine is given up, and what it is not asked again. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';

const query = (number: number): Uint8Array => Buffer.from(`query ${number}`);

describe('deaths of a state machine', () => {
  test('M06: three over the log without one more entry applied are in vain, also when the log was gone over again between them', () => {
    const crashes = new CrashHistory();
    crashes.applied(7);
    for (const [applied, areInVain] of [
      [7, false],
      [3, false],
      [7, true],
    ] as const) {
      crashes.ofLog();
      assert.equal(crashes.areInVain, areInVain);
      crashes.applied(applied);
    }
  });

  test('M06: one more entry applied is a new beginning', () => {
    const crashes = new CrashHistory();
    for (let index = 1; index <= 10; index++) {
      crashes.ofLog();
      crashes.applied(index);
      crashes.ofLog();
      assert.equal(crashes.areInVain, false);
      crashes.applied(index + 1);
    }
  });

  test('M06: those over queries are never in vain, and each query is refused from then on', () => {
    const crashes = new CrashHistory();
    for (let number = 0; number < 10; number++) {
      assert.equal(crashes.refusal(query(number)), null);
      crashes.ofQuery(query(number));
      assert.equal(crashes.refusal(query(number))?.code, 'STATE_MACHINE_FAILED');
    }
    assert.equal(crashes.areInVain, false);
  });

  test('M06: the memory of fatal queries is bounded, and the newest stay in it', () => {
    const crashes = new CrashHistory();
    for (let number = 0; number <= 1024; number++) crashes.ofQuery(query(number));
    assert.equal(crashes.refusal(query(0)), null);
    for (const number of [1, 1024]) assert.notEqual(crashes.refusal(query(number)), null);
  });
});
