/**
 * Simulator runs in which the scribes write with the real C++ journal, called the engine here. After each crash the
 * protocol continues with what the journal recovers, and the usual invariants are checked (R29, R30).
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Rotation } from '../harness/rotation.ts';
import { type Cores, realCores } from './cores.ts';
import type { EngineBug } from './engine-addon.ts';
import { engineDisks } from './engine-disk.ts';
import { checkSeeds } from './report.ts';
import { type RunKind, type RunResult, runSeed } from './run.ts';

/** Few seeds, because a run takes three times as long as a run on the model disk of disk.ts. */
const SEEDS: readonly (readonly [kind: RunKind, count: number])[] = [
  ['faults', 100],
  ['members', 60],
  ['rot', 20],
];
/** The seeds in which a planted bug must be caught. A crash with writes in flight happens every few seeds. */
const MAX_SEEDS = 100;

const onEngine = (bug?: EngineBug): Cores => ({ ...realCores, newDisk: engineDisks(bug) });

describe('simulator with the real engine', () => {
  const cores = onEngine();
  const results: RunResult[] = [];

  for (const [kind, seeds] of SEEDS) {
    test(`R29 R30: ${seeds} seeds of ${kind} keep every invariant on disks of the real engine`, () => {
      results.push(...checkSeeds(new Rotation().seeds(seeds), kind, cores));
    });
  }

  test('the seeds meet crashes with writes in flight, truncations, reads, and disks that rot', () => {
    const writes = ['crash with writes in flight', 'scribe truncates', 'read entries', 'scribe fetches'];
    const lost = ['append not stored', 'rot refused', 'rot reported', 'rot harmless'];
    const rotting = ['batch rots', 'batch rots while nothing runs', 'damage found', 'damage found at a start'];
    const repairing = ['read unknown', 'damage repaired', 'scribe unsure'];
    const isUnreached = (branch: string): boolean => !results.some(({ reached }) => reached.has(branch));
    assert.deepEqual([...writes, ...lost, ...rotting, ...repairing].filter(isUnreached), []);
  });

  const bugs: readonly (readonly [EngineBug, RunKind, string, string])[] = [
    ['unsynced', 'faults', 'R30: a write counts as durable before it is synced', 'recovery-differs'],
    ['covers', 'faults', 'R30: a sync counts for writes that were submitted after it', 'recovery-differs'],
    ['cuts', 'members', 'R29: recovery truncates a corrupt block as if it were torn', 'rot-unnoticed'],
    ['tears', 'rot', 'R29: recovery drops damaged batches at the end of the log', 'recovery-differs'],
    ['raw', 'rot', 'R29: a read returns bytes that fail their checksum', 'log-matching'],
    ['early', 'rot', 'R29: a repair counts before it is durable', 'rot-unnoticed'],
  ];
  for (const [bug, kind, what, caughtBy] of bugs) {
    test(`${caughtBy} catches the bug "${what}"`, (context) => {
      const mutant = onEngine(bug);
      const others = new Set<string>();
      for (let seed = 1; seed <= MAX_SEEDS; seed++) {
        const { violation } = runSeed(seed, mutant, kind);
        if (violation?.invariant === caughtBy) {
          context.diagnostic(`seed ${seed}; before it: ${[...others].join(', ') || 'nothing'}`);
          assert.equal(runSeed(seed, cores, kind).violation, null, 'the engine itself keeps this seed');
          return;
        }
        if (violation !== null) others.add(violation.invariant);
      }
      assert.fail(`not caught in ${MAX_SEEDS} seeds by ${caughtBy}, but by ${[...others].join(', ') || 'nothing'}`);
    });
  }
});
