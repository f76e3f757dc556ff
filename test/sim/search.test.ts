/**
 * Searches for bugs in the protocol with seeds that follow from the commit's hash (run.ts explains a run). The seeds of
 * the kind `faults` cover these labels of docs/internals/rules.md: P01–P03, P05–P08, P10–P15, P18–P20, P22–P25, P30,
 * P32–P34, P36, S23, S27, S44–S45.
 *
 * Only the invariants are checked here, because they hold for every seed. Whether enough seeds reach a rare situation
 * is a matter of luck, so reach.test.ts checks that with fixed seeds.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rotation } from '../harness/rotation.ts';
import { realCores } from './cores.ts';
import { engineDisks } from './engine-disk.ts';
import { checkSeeds } from './report.ts';
import { type RunKind, runSeed } from './run.ts';

/** Runs `count` fresh seeds. A failure is of use only if it can be repeated, so every hundredth seed is run twice. */
function search(kind: RunKind, count: number, cores = realCores): void {
  for (const [at, result] of checkSeeds(rotation.seeds(count), kind, cores).entries())
    if (at % 100 === 0) assert.deepEqual(runSeed(result.seed, cores, kind), result, `seed ${result.seed} differs`);
}

test('P06 P13 P23 P30 P32 P34 S23 S27 S44 S45: crashes, pauses, partitions and sick disks break no invariant', () =>
  search('faults', 1000));

// Scribes are added, removed and replaced, and lose their disks. Meanwhile the network is partitioned, and leaders crash
// at every step of a change. A fifth of the seeds use quorums that are not majorities, and change those quorums too.
test('P21 P27 P28 P29: changing members break no invariant', () => search('members', 150));

test('P38: every leadership transfer ends in time, with a new leader or the old one', () => search('transfers', 60));

test('R22 P34: no read under a lease is stale while clocks drift within their bound', () => search('leases', 60));

test('P20 P37 R24 R25 S49: no entry is lost when snapshots replace the logs', () => search('snapshots', 50));

test('R29 S11 S53: all damage of rotting disks is repaired, and no damaged copy counts for a quorum', () =>
  search('rot', 50));

test('R31 S11: a cluster halts at an entry that no disk can read, until a restored copy repairs the others', () =>
  search('halt', 25));

test('C01: a repeated call is applied once and gets the same answer', () => search('repeats', 25));

// A long run is about half an hour of virtual time, with little load, rare faults and slow timers. These runs find
// bugs that take long to show, such as a number that only grows, or something that leaks at each election.
test('P10 P22 P24: long runs break no invariant', () => search('long', 10));

// These runs take three times as long as those on the model disk. engine.test.ts explains them.
test('R29 R30: no invariant breaks when the scribes write with the real journal', () => {
  const cores = { ...realCores, newDisk: engineDisks() };
  search('faults', 50, cores);
  search('members', 20, cores);
  search('rot', 10, cores);
});
