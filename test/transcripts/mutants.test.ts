/**
 * An expectation that nothing can break shows nothing: the known bugs of the simulator's list are put into the core, and the expectations of
 * the transcripts must notice most of them. Which expectation notices which is printed.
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
/** Of the bugs in the list, those that no transcript needs to notice: they take more processes and time than one can read. */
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

test('expectations of transcripts break when a known bug is put into the core', async (context) => {
  const unnoticed: string[] = [];
  for (const { name, rule, patches } of MUTANTS) {
    const cores = await loadPatched(withoutAssertions(patches));
    const noticed = broken(cores);
    if (noticed.length === 0) unnoticed.push(name);
    context.diagnostic(`${rule}: ${name}: ${noticed.join(' ') || 'nothing'}`);
  }
  assert.ok(unnoticed.length <= MAX_UNNOTICED, unnoticed.join('\n'));
});
