/** Runs every scenario of scenarios.ts on unmodified workers, scribes and clients, in virtual time. */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { Piscina } from 'piscina';
import { budget } from '../../harness/tier.ts';
import type { runShipped } from './run.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';

const SEEDS = budget(1, 20);

// Each simulated process has its own copy of the code, which V8 optimizes anew. That effort rarely pays off.
setFlagsFromString('--no-turbo-inlining');
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');

// The scenarios run in another thread, because node:test tracks every promise of this thread, which is slow.
const thread = new Piscina({
  filename: new URL('./run.js', import.meta.url).href,
  name: 'runShipped',
  minThreads: 1,
  maxThreads: 1,
  atomics: 'disabled',
});
after(() => thread.destroy());
const run: typeof runShipped = (task) => thread.run(task);

describe('the whole system', () => {
  for (const scenario of Object.keys(SCENARIOS) as ScenarioName[])
    test(`the scenario ${scenario} keeps every invariant`, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { violation } = await run([scenario, seed]);
        assert.equal(violation, null, `${scenario} --seed ${seed}: ${violation?.message}`);
      }
    });

  test('a seed gives the same result when it is run again', async () => {
    assert.deepEqual(await run(['crashes', 3]), await run(['crashes', 3]));
  });
});
