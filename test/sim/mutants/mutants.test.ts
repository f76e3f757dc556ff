/**
 * Checks that the simulator catches each mutant of the core, by the expected invariant and within `MAX_SEEDS` seeds.
 * The seeds are fixed, so the result changes only with the core. The mutants therefore take turns.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ROOT } from '../../harness/root.ts';
import { rotation } from '../../harness/rotation.ts';
import { realCores } from '../cores.ts';
import { runSeed } from '../run.ts';
import { EVERY_MUTANT } from './every-mutant.ts';
import { loadPatched, withoutAssertions } from './patched-core.ts';

/** About one seed in three hundred catches the rarest mutant. A change to the core changes which seeds those are. */
const MAX_SEEDS = 3000;

/**
 * Seeds that have caught rare mutants, by mutant name. They are tried first, but a change to the core may spoil them.
 */
const KNOWN: Readonly<Record<string, number>> = JSON.parse(
  readFileSync(join(ROOT, 'test', 'seeds', 'mutants.json'), 'utf8'),
);

function* seedsFor(mutant: string): Generator<number> {
  const known = KNOWN[mutant];
  if (known !== undefined) yield known;
  for (let seed = 1; seed <= MAX_SEEDS; seed++) yield seed;
}

describe('mutants', () => {
  for (const mutant of rotation.shareOf(EVERY_MUTANT, ({ name }) => name)) {
    test(`${mutant.rule}: ${mutant.caughtBy} catches the mutant "${mutant.name}"`, async (context) => {
      const cores = await loadPatched(withoutAssertions(mutant.patches));
      const run = mutant.run ?? runSeed;
      const others = new Set<string>();
      for (const seed of seedsFor(mutant.name)) {
        const { violation } = run(seed, cores);
        if (violation === null) continue;
        if (violation.invariant === mutant.caughtBy) {
          context.diagnostic(`seed ${seed}; before it: ${[...others].join(', ') || 'nothing'}`);
          assert.equal(run(seed, realCores).violation, null, 'the core itself keeps this seed');
          return;
        }
        others.add(violation.invariant);
      }
      assert.fail(
        `not caught in ${MAX_SEEDS} seeds by ${mutant.caughtBy}, but by ${[...others].join(', ') || 'nothing'}`,
      );
    });
  }

  test('each patch matches the compiled code exactly once', () => {
    for (const { file, find } of EVERY_MUTANT.flatMap(({ patches }) => patches))
      assert.equal(readFileSync(join(ROOT, 'dist', 'src', file), 'utf8').split(find).length, 2, `${file}: ${find}`);
  });

  test('a patch that does not match exactly once is refused', async () => {
    const patch = { file: 'core/scribe/core.js', find: 'no such text', replace: '' };
    await assert.rejects(loadPatched([patch]), /0 matches in core.scribe.core\.js/);
    await assert.rejects(loadPatched([{ ...patch, find: 'this' }]), /matches in core.scribe.core\.js/);
  });
});
