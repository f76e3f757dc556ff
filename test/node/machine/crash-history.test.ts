/** Tests `CrashHistory`, which decides when to give up on a crashing state machine, and which queries to refuse. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';

const query = (number: number): Uint8Array => Buffer.from(`query ${number}`);

describe('the crash history', () => {
  test('M06: gives up after three crashes on the log with no new entry applied, even with replays in between', () => {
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

  test('M06: starts counting again when a new entry is applied', () => {
    const crashes = new CrashHistory();
    for (let index = 1; index <= 10; index++) {
      crashes.ofLog();
      crashes.applied(index);
      crashes.ofLog();
      assert.equal(crashes.areInVain, false);
      crashes.applied(index + 1);
    }
  });

  test('M06: refuses a query that caused a crash, and never gives up because of queries', () => {
    const crashes = new CrashHistory();
    for (let number = 0; number < 10; number++) {
      assert.equal(crashes.refusal(query(number)), null);
      crashes.ofQuery(query(number));
      assert.equal(crashes.refusal(query(number))?.code, 'STATE_MACHINE_FAILED');
    }
    assert.equal(crashes.areInVain, false);
  });

  test('M06: remembers only the newest 1024 fatal queries', () => {
    const crashes = new CrashHistory();
    for (let number = 0; number <= 1024; number++) crashes.ofQuery(query(number));
    assert.equal(crashes.refusal(query(0)), null);
    for (const number of [1, 1024]) assert.notEqual(crashes.refusal(query(number)), null);
  });
});
