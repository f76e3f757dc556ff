/** Checks that the whole-system simulation catches its mutants by the expected invariant. A commit tries a share of them. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { rotation } from '../../harness/rotation.ts';
import { withoutAssertions } from '../mutants/patched-core.ts';
import { checkSeed, runInThread } from './check.ts';
import { COMPILED } from './edges/code.ts';
import { SYSTEM_MUTANTS } from './mutants.ts';
import { EARLY_HASH, HASHES_EARLY } from './start-scenarios.ts';

const MAX_SEEDS = 30;

for (const { name, scenario, caughtBy, seed: known, patches } of rotation.shareOf(SYSTEM_MUTANTS, ({ name }) => name))
  test(`${caughtBy} catches the mutant "${name}"`, async (context) => {
    const others = new Set<string>();
    for (let seed = known; seed < known + MAX_SEEDS; seed++) {
      const { violation } = await runInThread({ scenario, seed, patches: withoutAssertions(patches) });
      if (violation?.invariant === caughtBy) {
        if (seed !== known) context.diagnostic(`seed ${known} no longer catches it, but seed ${seed} does`);
        await checkSeed(scenario, seed);
        return;
      }
      if (violation !== null) others.add(violation.invariant);
    }
    assert.fail(`not caught in ${MAX_SEEDS} seeds, but by ${[...others].join(', ') || 'nothing'}`);
  });

test('a log loads in which, as version 0.3.0 could do, a state hash precedes the entry that names the code', async () => {
  const { scenario, seed } = EARLY_HASH;
  assert.equal((await runInThread({ scenario, seed, patches: [HASHES_EARLY] })).violation, null);
});

test('each patch matches the compiled code exactly once', () => {
  for (const { file, find } of SYSTEM_MUTANTS.flatMap(({ patches }) => patches))
    assert.equal(readFileSync(join(COMPILED, file), 'utf8').split(find).length, 2, `${file}: ${find}`);
});
