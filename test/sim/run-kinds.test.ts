/**
 * Kinds of runs that add one kind of fault to the usual faults. Each keeps every invariant, and meets what it is there for.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Sessions } from '../../src/node/machine/sessions.ts';
import { budget } from '../harness/tier.ts';
import { realCores } from './cores.ts';
import { checkSeeds, timesReached } from './report.ts';
import { type RunResult, runSeed } from './run.ts';

// Lease reads among faults, transfers and drifting clocks, with every invariant of the usual runs.

const LEASE_SEEDS = 300;

test(`R22 P34: in ${LEASE_SEEDS} seeds with leases on, and clocks that drift as far as is allowed, no read is stale`, () => {
  const executed = checkSeeds(LEASE_SEEDS, 'leases').reduce((sum, result) => sum + result.executed, 0);
  assert.ok(executed > 50 * LEASE_SEEDS, `only ${executed} operations were answered`);
});

// Whole clusters whose scribes drop their logs again and again, while everything else goes wrong as usual.

const SNAPSHOT_SEEDS = 100;
/** What must have happened for these runs to mean anything. */
const RARE = ['snapshot beyond the log', 'worker starts from a snapshot', 'worker needs a newer snapshot', 'read gone'];

test(`P20 P37 R24 R25 S49: in ${SNAPSHOT_SEEDS} seeds nothing is lost with the logs that snapshots replace`, () => {
  const results = checkSeeds(SNAPSHOT_SEEDS, 'snapshots');
  for (const branch of RARE) assert.ok(timesReached(results, branch) > 0, `no seed met "${branch}"`);
});

// Clusters on disks that rot, among all other faults: everything is found, repaired from a peer, and nothing lost is
// counted.

const ROT_SEEDS = 100;

describe('disks that rot', () => {
  const results: RunResult[] = [];

  test(`R29 S11 S53: ${ROT_SEEDS} seeds keep every invariant, and all damage is repaired`, () => {
    results.push(...checkSeeds(ROT_SEEDS, 'rot'));
  });

  test('a configuration that cannot be read is met: its scribe votes for nobody until it is repaired', () => {
    const times = timesReached(results, 'scribe unsure');
    assert.ok(times > ROT_SEEDS / 10, `scribe unsure: ${times}`);
  });

  test('the seeds are not idle: batches rot, are found, denied to nobody, and repaired', () => {
    for (const branch of ['batch rots', 'damage found', 'damage repaired', 'read unknown']) {
      const times = timesReached(results, branch);
      assert.ok(times > ROT_SEEDS, `${branch}: ${times}`);
    }
  });
});

// Clusters that lose every copy of a committed entry: they stop there, say so, and go on when one copy comes back.

const HALT_SEEDS = 100;

describe('an entry that no disk can read', () => {
  test(`R31 S11: ${HALT_SEEDS} clusters halt at it, answer nothing that rests on it, and repair all copies from one`, () => {
    const repaired = checkSeeds(HALT_SEEDS, 'halt').map(({ reached }) => reached.get('damage repaired') ?? 0);
    // A single scribe has its copy back and needs no other.
    assert.ok(repaired.filter((copies) => copies > 0).length > HALT_SEEDS / 2, `${repaired}`);
  });
});

// Whole clusters with clients whose first answers are all lost: each call is applied once, and its answers are the
// same.

const REPEAT_SEEDS = 60;

/** The invariant that the first seeds break while `change` is made to the table of sessions. */
function brokenBy(change: Partial<Pick<Sessions, 'begin' | 'applied'>>): string | undefined {
  const { begin, applied } = Sessions.prototype;
  Object.assign(Sessions.prototype, change);
  try {
    for (let seed = 1; seed <= 5; seed++) {
      const { violation } = runSeed(seed, realCores, 'repeats');
      if (violation !== null) return violation.invariant;
    }
    return undefined;
  } finally {
    Object.assign(Sessions.prototype, { begin, applied });
  }
}

describe('calls that are sent again', () => {
  test(`C01: in ${REPEAT_SEEDS} seeds each is applied once and answered alike`, () => {
    const answered = timesReached(checkSeeds(REPEAT_SEEDS, 'repeats'), 'call is answered twice');
    assert.ok(answered > REPEAT_SEEDS / 2, `${answered} seeds had such calls`);
  });

  test('the simulator notices a table that forgets calls, or their answers', () => {
    assert.match(brokenBy({ begin: () => 'apply' }) ?? 'none', /^(?:applied-twice|another-answer)$/);
    const { applied } = Sessions.prototype;
    const elsewhere: Sessions['applied'] = function (this: Sessions, header, firstIndex, ...results) {
      applied.call(this, header, firstIndex + 1, ...results);
    };
    assert.match(brokenBy({ applied: elsewhere }) ?? 'none', /^(?:result-of-another|another-answer)$/);
  });
});

// Long lives: half an hour and more each of a cluster with little to do and a fault now and then, in virtual time, with
// timers as people set them. What needs hours to go wrong (numbers that only grow, something forgotten at each
// election) shows here.

/** Fifty long runs are one day in the life of a cluster. */
const LONG_RUNS = budget(50, 500);
const CLUSTER_DAYS = LONG_RUNS / 50;

test(`P10 P22 P24: ${LONG_RUNS} long runs, ${CLUSTER_DAYS} cluster-days, keep every invariant`, (context) => {
  let millis = 0;
  let elections = 0;
  const before = process.cpuUsage();
  for (const result of checkSeeds(LONG_RUNS, 'long')) {
    millis += result.simulatedMillis;
    elections += result.elections;
    if (result.seed % 50 === 0) assert.equal(runSeed(result.seed, realCores, 'long').fingerprint, result.fingerprint);
  }
  const { user, system } = process.cpuUsage(before);
  const days = millis / 86_400_000;
  const ratio = Math.round((1000 * millis) / (user + system));
  context.diagnostic(`${days.toFixed(2)} cluster-days, ${elections} elections, ${ratio} times as fast as time itself`);
  assert.ok(days >= CLUSTER_DAYS);
});
