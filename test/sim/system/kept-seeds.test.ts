/** Regression seeds of the whole system, from test/seeds/system.json. Each seed once broke an invariant. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../../harness/root.ts';
import { checkSeed } from './check.ts';
import type { ScenarioName } from './scenarios.ts';

interface KeptSeed {
  readonly scenario: ScenarioName;
  readonly seed: number;
  /** The invariant that was broken, and the bug that broke it. */
  readonly found: string;
}

const kept: readonly KeptSeed[] = JSON.parse(readFileSync(join(ROOT, 'test', 'seeds', 'system.json'), 'utf8'));

for (const { scenario, seed, found } of kept)
  test(`seed ${seed} of ${scenario} keeps every invariant (it once found ${found})`, async () =>
    void (await checkSeed(scenario, seed)));
