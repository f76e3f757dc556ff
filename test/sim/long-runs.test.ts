/**
 * Long lives: half an hour and more each of a cluster with little to do and a fault now and then, in virtual time, with timers
 * as people set them. What needs hours to go wrong (numbers that only grow, something forgotten at each election) shows here.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { realCores } from './cores.ts';
import { checkSeeds } from './report.ts';
import { runSeed } from './run.ts';

/** A life takes as long as two dozen of the usual seeds: most of them are for a soak. */
const LONG_RUNS = budget(2, 500);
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
