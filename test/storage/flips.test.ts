/** Applies one random bit flip or file truncation at a time to a journal on the real disk. flips.ts has the checks. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../src/tools/stress/random.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { type Verdict, Victim } from './flips.ts';

async function sample(victim: Victim, rounds: number, seed: number): Promise<Record<Verdict, number>> {
  const random = new Random(seed);
  const counts = { refused: 0, corrupt: 0, whole: 0 };
  for (let round = 0; round < rounds; round++) {
    const damage = victim.draw(random);
    try {
      counts[await victim.try(damage)] += 1;
    } catch (error) {
      throw new Error(`seed ${seed}: ${JSON.stringify(damage)}: ${error}`, { cause: error });
    }
  }
  return counts;
}

test('S09 S15: a bit flip or truncation in a small journal is detected or changes no record', async () => {
  const counts = await sample(await Victim.make(temporaryDirectory(), 40, 6), 120, 1);
  // Half of the damage hits the identity file, which is restored from its copy.
  assert.ok(counts.refused > 10);
});

test('S09 S15: a bit flip or truncation in full segments is detected or changes no record', async () => {
  const victim = await Victim.make(temporaryDirectory(), 1_500_000, 7);
  assert.ok(victim.used.size >= 3, 'several segments');
  const counts = await sample(victim, 40, 2);
  assert.ok(counts.refused + counts.corrupt > 10);
});
