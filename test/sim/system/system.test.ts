/** Whole workers, scribes and clients keep the promise in every scenario. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { loadShipped } from './edges/code.ts';
import { runSystem } from './run.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';

const SEEDS = budget(1, 20);

const shipped = await loadShipped();

describe('the whole system', () => {
  for (const scenario of Object.keys(SCENARIOS) as ScenarioName[])
    test(`keeps the promise: ${scenario}`, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { violation } = await runSystem(shipped, scenario, seed);
        assert.equal(violation, null, `${scenario} --seed ${seed}: ${violation?.message}`);
      }
    });

  test('a seed replays', async () => {
    assert.deepEqual(await runSystem(shipped, 'crashes', 3), await runSystem(shipped, 'crashes', 3));
  });
});
