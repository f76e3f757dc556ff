/**
 * Regression seeds from test/seeds/kept.json. Each seed once broke an invariant, through a real bug or a mutant, and
 * has been shrunk to the faults that mattered.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { realCores } from './cores.ts';
import { engineDisks } from './engine-disk.ts';
import { reportFailure } from './report.ts';
import { type RunKind, runSeed } from './run.ts';

interface KeptSeed {
  readonly seed: number;
  readonly kind: RunKind;
  /** Present if the scribes write with the real journal. */
  readonly engine?: 'real';
  readonly leftOut: readonly number[];
  /** The invariant that was broken, and the bug that broke it. */
  readonly found: string;
}

const kept = JSON.parse(
  readFileSync(new URL('../../../test/seeds/kept.json', import.meta.url), 'utf8'),
) as readonly KeptSeed[];

describe('kept seeds', () => {
  for (const { seed, kind, engine, leftOut, found } of kept) {
    test(`seed ${seed} of kind ${kind} keeps every invariant (it once found ${found})`, () => {
      const cores = engine === 'real' ? { ...realCores, newDisk: engineDisks() } : realCores;
      const result = runSeed(seed, cores, kind, new Set(leftOut));
      if (result.violation !== null) assert.fail(reportFailure(result, cores));
    });
  }
});
