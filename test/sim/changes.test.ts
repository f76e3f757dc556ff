/**
 * Simulator runs in which the members or the leader change all the time. The simulator checks its invariants during
 * every run. The other tests here check that the runs reached the situations that they are meant to reach.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from './cores.ts';
import { checkSeeds, timesReached } from './report.ts';
import { type RunResult, runSeed } from './run.ts';

// A history is one seed in which scribes are added, removed and replaced, and lose their disks. Meanwhile the network
// is partitioned, and leaders crash at every step of a change. A fifth of the histories use quorums that are not
// majorities, and change those quorums too. Covers P21, P27–P29.

const HISTORIES = 500;

describe('membership', () => {
  const results: RunResult[] = [];
  const total = (of: (result: RunResult) => number): number => results.reduce((sum, result) => sum + of(result), 0);

  test(`P21 P27 P28 P29: ${HISTORIES} histories of changing members keep every invariant`, () => {
    results.push(...checkSeeds(HISTORIES, 'members'));
  });

  test('the histories add, remove and replace scribes, and change quorums, many times', () => {
    for (const kind of ['add', 'remove', 'replace']) {
      assert.ok(total(({ changes }) => changes.get(kind) ?? 0) > HISTORIES / 2, `too few of ${kind}`);
    }
    assert.ok(total(({ changes }) => changes.get('quorums') ?? 0) > HISTORIES / 5, 'too few of quorums');
  });

  test('the histories include changes that are refused', () => {
    assert.ok(timesReached(results, 'change refused') > HISTORIES / 20, 'unsafe numbers were refused');
  });

  test('the histories crash leaders during a change', () => {
    assert.ok(total(({ faults }) => faults.get('crash-in-change') ?? 0) > HISTORIES, 'leaders crashed');
  });

  test('the histories reach the rare branches of a membership change', () => {
    for (const branch of ['disk lost', 'vote storage', 'change unknown', 'scribe fetches']) {
      assert.ok(timesReached(results, branch) > HISTORIES / 10, `never reached: ${branch}`);
    }
  });

  test('clients are served while the members change', () => {
    assert.ok(total(({ executed }) => executed) > 50 * HISTORIES, 'clients were served');
  });

  test('a history that is run again has the same fingerprint', () => {
    for (const seed of [3, 30]) {
      const again = runSeed(seed, realCores, 'members');
      assert.equal(again.fingerprint, results[seed - 1]?.fingerprint);
    }
  });
});

// In these runs the leader is asked again and again to transfer its leadership.

const SEEDS = 300;

test(`P38: in ${SEEDS} seeds every leadership transfer ends in time, with a new leader or the old one`, (context) => {
  const results = checkSeeds(SEEDS, 'transfers');
  for (const outcome of ['done', 'kept', 'refused']) {
    const times = timesReached(results, `transfer ${outcome}`);
    assert.ok(times > SEEDS / 4, `too few were ${outcome}`);
    context.diagnostic(`${outcome} ${times}`);
  }
});
