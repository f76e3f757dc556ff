/** Checks that the whole-system simulation catches each of its mutants by the expected invariant. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { withoutAssertions } from '../mutants/patched-core.ts';
import { COMPILED, loadShipped } from './edges/code.ts';
import { SYSTEM_MUTANTS } from './mutants.ts';
import { runSystem } from './run.ts';

const MAX_SEEDS = 30;
/** An ordinary test run tries one mutant, to show that the method works. `npm run mutants` tries all of them. */
const TRIED = budget(SYSTEM_MUTANTS.slice(0, 1), [...SYSTEM_MUTANTS]);

describe('mutants of the whole system', () => {
  for (const { name, scenario, caughtBy, seed: known, patches } of TRIED)
    test(`${caughtBy} catches the mutant "${name}"`, async (context) => {
      const mutant = await loadShipped(withoutAssertions(patches));
      const others = new Set<string>();
      for (let seed = known; seed < known + MAX_SEEDS; seed++) {
        const { violation } = await runSystem(mutant, scenario, seed);
        if (violation?.invariant === caughtBy) {
          context.diagnostic(`seed ${seed}: ${violation.message}`);
          const original = await runSystem(await loadShipped(), scenario, seed);
          assert.equal(original.violation, null, 'the shipped code keeps this seed');
          return;
        }
        if (violation !== null) others.add(violation.invariant);
      }
      assert.fail(`not caught in ${MAX_SEEDS} seeds, but by ${[...others].join(', ') || 'nothing'}`);
    });

  test('each patch matches the compiled code exactly once', () => {
    for (const { file, find } of SYSTEM_MUTANTS.flatMap(({ patches }) => patches))
      assert.equal(readFileSync(join(COMPILED, file), 'utf8').split(find).length, 2, `${file}: ${find}`);
  });
});
