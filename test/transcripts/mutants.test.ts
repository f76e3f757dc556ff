/**
 * Checks that the transcripts can detect bugs. Each of the simulator's mutants is planted in the core, and the
 * transcripts must fail for most of them. The test prints which transcripts detect which mutant.
 */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import type { Cores } from '../sim/cores.ts';
import { MUTANTS } from '../sim/mutants/mutants.ts';
import { loadPatched, withoutAssertions } from '../sim/mutants/patched-core.ts';
import { play } from './transcript.ts';

const FOLDER = join(ROOT, 'test', 'transcripts');
/** How many mutants may go undetected. Some need more processes and steps than a readable transcript has. */
const MAX_UNNOTICED = 5;

const texts = new Map(
  readdirSync(FOLDER)
    .filter((name) => name.endsWith('.txt'))
    .map((name) => [name, readFileSync(join(FOLDER, name), 'utf8')]),
);

function broken(cores: Cores): readonly string[] {
  const names: string[] = [];
  for (const [name, text] of texts) {
    try {
      play(text, cores);
    } catch {
      names.push(name);
    }
  }
  return names;
}

test('the transcripts detect most of the bugs that are planted in the core', async (context) => {
  const unnoticed: string[] = [];
  for (const { name, rule, patches } of MUTANTS) {
    const cores = await loadPatched(withoutAssertions(patches));
    const noticed = broken(cores);
    if (noticed.length === 0) unnoticed.push(name);
    context.diagnostic(`${rule}: ${name}: ${noticed.join(' ') || 'nothing'}`);
  }
  assert.ok(unnoticed.length <= MAX_UNNOTICED, unnoticed.join('\n'));
});
