/**
 * Simulator runs that add one feature or one kind of fault to the usual faults. The tests check that each kind of run
 * keeps every invariant, and that it reaches the situations for which it exists.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Sessions } from '../../src/node/machine/sessions.ts';
import { budget } from '../harness/tier.ts';
import { realCores } from './cores.ts';
import { checkSeeds, timesReached } from './report.ts';
import { type RunResult, runSeed } from './run.ts';

// Reads under a lease, among faults, leadership transfers and drifting clocks.

const LEASE_SEEDS = 300;

test(`R22 P34: in ${LEASE_SEEDS} seeds no read under a lease is stale while clocks drift within their bound`, () => {
  const executed = checkSeeds(LEASE_SEEDS, 'leases').reduce((sum, result) => sum + result.executed, 0);
  assert.ok(executed > 50 * LEASE_SEEDS, `only ${executed} operations were answered`);
});

// Scribes replace their logs by snapshots again and again, among the usual faults.

const SNAPSHOT_SEEDS = 100;
/** What must have happened for these runs to mean anything. */
const RARE = ['snapshot beyond the log', 'worker starts from a snapshot', 'worker needs a newer snapshot', 'read gone'];

test(`P20 P37 R24 R25 S49: in ${SNAPSHOT_SEEDS} seeds no entry is lost when snapshots replace the logs`, () => {
  const results = checkSeeds(SNAPSHOT_SEEDS, 'snapshots');
  for (const branch of RARE) assert.ok(timesReached(results, branch) > 0, `no seed met "${branch}"`);
});

// Disks rot among the usual faults. All damage must be found and repaired from a peer, and a damaged copy must not
// count towards a quorum.

const ROT_SEEDS = 100;

describe('disks that rot', () => {
  const results: RunResult[] = [];

  test(`R29 S11 S53: ${ROT_SEEDS} seeds keep every invariant, and all damage is repaired`, () => {
    results.push(...checkSeeds(ROT_SEEDS, 'rot'));
  });

  test('the seeds start scribes that cannot read their configuration', () => {
    const times = timesReached(results, 'scribe unsure');
    assert.ok(times > ROT_SEEDS / 10, `scribe unsure: ${times}`);
  });

  test('the seeds damage batches, find the damage, report it to readers and repair it', () => {
    for (const branch of ['batch rots', 'damage found', 'damage repaired', 'read unknown']) {
      const times = timesReached(results, branch);
      assert.ok(times > ROT_SEEDS, `${branch}: ${times}`);
    }
  });
});

// A cluster that loses every copy of a committed entry must halt at that entry and report it. When one copy comes
// back, the cluster must repair the other copies and continue.

const HALT_SEEDS = 100;

describe('an entry that no disk can read', () => {
  test(`R31 S11: ${HALT_SEEDS} clusters halt at the entry until one restored copy repairs the others`, () => {
    const repaired = checkSeeds(HALT_SEEDS, 'halt').map(({ reached }) => reached.get('damage repaired') ?? 0);
    // A cluster with a single scribe has no other copy to repair.
    assert.ok(repaired.filter((copies) => copies > 0).length > HALT_SEEDS / 2, `${repaired}`);
  });
});

// Clients lose the first answer to every call, and send the call again.

const REPEAT_SEEDS = 60;

/** Returns the first invariant that seeds 1 to 5 break while `change` replaces methods of the session table. */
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
  test(`C01: in ${REPEAT_SEEDS} seeds a repeated call is applied once and gets the same answer`, () => {
    const answered = timesReached(checkSeeds(REPEAT_SEEDS, 'repeats'), 'call is answered twice');
    assert.ok(answered > REPEAT_SEEDS / 2, `${answered} seeds had such calls`);
  });

  test('the simulator catches a session table that forgets calls', () => {
    assert.match(brokenBy({ begin: () => 'apply' }) ?? 'none', /^(?:applied-twice|another-answer)$/);
  });

  test('the simulator catches a session table that remembers the wrong index for a call', () => {
    const { applied } = Sessions.prototype;
    const elsewhere: Sessions['applied'] = function (this: Sessions, header, firstIndex, ...results) {
      applied.call(this, header, firstIndex + 1, ...results);
    };
    assert.match(brokenBy({ applied: elsewhere }) ?? 'none', /^(?:result-of-another|another-answer)$/);
  });
});

// A long run is about half an hour of virtual time, with little load, rare faults and slow timers. These runs find
// bugs that take long to show, such as a number that only grows, or something that leaks at each election.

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
