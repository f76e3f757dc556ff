/** Searches for bugs in whole workers, scribes and clients. Every scenario gets seeds that follow from the commit's hash. */
import { test } from 'node:test';
import { rotation } from '../../harness/rotation.ts';
import { checkSeed } from './check.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';

/** The scenarios that get more than one seed. They cover the newest code, which is where the faults have been. */
const SEEDS: Partial<Record<ScenarioName, number>> = {
  // Forming a cluster, and replacing its hosts. Twenty seeds of `fleetAct` have every act.
  fleetAct: 20,
  fleetLife: 3,
  wipedNode: 2,
  stalledExchange: 2,
  grownNode: 2,
  movedWhileGrowing: 2,
  mislistedNode: 2,
  replacedHosts: 2,
  abandonedNewcomers: 2,
  returningNode: 2,
  halfCopiedNewcomer: 2,
  rolledBackMajority: 2,
  // Shards.
  shards: 3,
  shardKeptSegments: 2,
  shardReplacements: 2,
  blankDisksInShard: 2,
  // Snapshots.
  chunkedSnapshots: 2,
  copiedChunks: 2,
  busySmallState: 2,
  lostObjects: 2,
  // Records in the bodies of batches.
  bodies: 4,
  // Deploys after a rough start.
  roughStarts: 4,
};

for (const scenario of Object.keys(SCENARIOS) as ScenarioName[])
  test(`the scenario ${scenario} keeps every invariant`, async () => {
    for (const seed of rotation.seeds(SEEDS[scenario] ?? 1)) await checkSeed(scenario, seed);
  });
