/** A test that no schedule runs rots. `.ci/run` runs every test file; nothing may get around that. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';

const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), 'utf8');
const SOURCES = readdirSync(join(ROOT, 'test'), { recursive: true, encoding: 'utf8' }).filter((name) =>
  name.endsWith('.ts'),
);

/** These check nothing of their own: they run a part of a test, for the test itself or for somebody who debugs it. */
const AIDS = [
  'e2e/fleet/hosts-main.ts',
  'model/main.ts',
  'sim/main.ts',
  'sim/system/main.ts',
  'tools/bench/cost-main.ts',
];

test('the workflow runs each program of test/', () => {
  const scheduled = [...read('.github/workflows/weekly.yml').matchAll(/- e2e -- (\S+)/g)];
  assert.deepEqual(
    SOURCES.filter((name) => /\bmain\.ts$/.test(name)).sort(),
    [...AIDS, ...scheduled.map(([, name]) => `e2e/${name}/main.ts`)].sort(),
  );
});

test('each native program has a name by which test/native finds it', () => {
  for (const folder of ['test', 'fuzz'])
    for (const name of readdirSync(join(ROOT, 'native', folder)))
      assert.ok(!name.endsWith('.cc') || name.endsWith(`_${folder}.cc`) || name === 'make_seeds.cc', name);
});

test('no test is switched off, or left to the soak', () => {
  const switchedOff = /\b(test|it|describe)\.(skip|todo|only)\b|\bskip(:| =) (true|[^,;}]*(soak|budget\())/i;
  assert.deepEqual(
    SOURCES.filter((name) => switchedOff.test(read('test', name))),
    [],
  );
});
