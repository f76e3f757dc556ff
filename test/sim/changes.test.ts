/** Runs in which the members or the leader change all the time. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from './cores.ts';
import { checkSeeds, timesReached } from './report.ts';
import { type RunResult, runSeed } from './run.ts';

// Histories of changing members in virtual time: adds, removals, replacements, lost disks, and leaders that crash at
// every step of a change, under partitions; in a fifth of them by quorums that are no majorities and change too. Covers
// P21, P27–P29.

const HISTORIES = 500;

describe('membership', () => {
  const results: RunResult[] = [];
  const total = (of: (result: RunResult) => number): number => results.reduce((sum, result) => sum + of(result), 0);

  test(`P21 P27 P28 P29: ${HISTORIES} histories of changing members keep every invariant`, () => {
    results.push(...checkSeeds(HISTORIES, 'members'));
  });

  test('the histories are not idle: members changed in every way, and leaders crashed while they did', () => {
    for (const kind of ['add', 'remove', 'replace']) {
      assert.ok(total(({ changes }) => changes.get(kind) ?? 0) > HISTORIES / 2, `too few of ${kind}`);
    }
    assert.ok(total(({ changes }) => changes.get('quorums') ?? 0) > HISTORIES / 5, 'too few of quorums');
    assert.ok(timesReached(results, 'change refused') > HISTORIES / 20, 'unsafe numbers were refused');
    assert.ok(total(({ faults }) => faults.get('crash-in-change') ?? 0) > HISTORIES, 'leaders crashed');
    for (const branch of ['disk lost', 'vote storage', 'change unknown', 'scribe fetches']) {
      assert.ok(timesReached(results, branch) > HISTORIES / 10, `never reached: ${branch}`);
    }
    assert.ok(total(({ executed }) => executed) > 50 * HISTORIES, 'clients were served');
  });

  test('a history run again is the same', () => {
    for (const seed of [3, 30]) {
      const again = runSeed(seed, realCores, 'members');
      assert.equal(again.fingerprint, results[seed - 1]?.fingerprint);
    }
  });
});

// Leadership handed over many times over, with every invariant of the usual runs.

const SEEDS = 300;

test(`P38: in ${SEEDS} seeds every transfer ends in time, by another leader or by the old one going on`, (context) => {
  const results = checkSeeds(SEEDS, 'transfers');
  for (const outcome of ['done', 'kept', 'refused']) {
    const times = timesReached(results, `transfer ${outcome}`);
    assert.ok(times > SEEDS / 4, `too few were ${outcome}`);
    context.diagnostic(`${outcome} ${times}`);
  }
});
