/** A sample of what flips-main.ts does at length: one turned bit, or one cut, at a time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chance, type Verdict, Victim } from './flips.ts';
import { temporaryDirectory } from './temporary.ts';

async function sample(longDeadline: Victim, trials: number, seed: number): Promise<Record<Verdict, number>> {
  const random = chance(seed);
  const counts = { refused: 0, corrupt: 0, whole: 0 };
  for (let trial = 0; trial < trials; trial++) {
    const damage = longDeadline.draw(random);
    try {
      counts[await longDeadline.try(damage)] += 1;
    } catch (error) {
      throw new Error(`seed ${seed}: ${JSON.stringify(damage)}: ${error}`, { cause: error });
    }
  }
  return counts;
}

test('S09 S15: of a small journal, any bit turned or any cut is refused or changes no record', async () => {
  const counts = await sample(await Victim.make(temporaryDirectory(), 40, 6), 120, 1);
  // Half of them hit the identity, which is had from its copy.
  assert.ok(counts.refused > 10);
});

test('S09 S15: the same in full segments, where it may show only when the record is read', async () => {
  const longDeadline = await Victim.make(temporaryDirectory(), 1_500_000, 7);
  assert.ok(longDeadline.used.size >= 3, 'several segments');
  const counts = await sample(longDeadline, 40, 2);
  assert.ok(counts.refused + counts.corrupt > 10);
});
