/** The tests that docs/guides/testing.md shows compile against the package, and pass. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { compile, linkDependencies, programsIn } from '../../cli/document-programs.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const example = (name: string): string => readFileSync(join(ROOT, 'examples/seats', name), 'utf8');

test('the tests in the guide to testing pass', { timeout: 300_000 }, async () => {
  const cwd = temporaryDirectory();
  const programs = programsIn('docs/guides/testing.md');
  linkDependencies(cwd, ['fast-check']);
  await compile(cwd, 7100, {
    seats: example('seats.ts'),
    'seats-2': example('version-2/seats.ts'),
    all: programs.map((_, number) => `import './part-${number}.js';`).join('\n'),
    ...Object.fromEntries(programs.map((text, number) => [`part-${number}`, text])),
  });
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { stdout } = await promisify(execFile)(process.execPath, ['all.js'], { cwd, env });
  assert.match(stdout, new RegExp(`pass ${programs.join('').match(/^test\(/gm)?.length}\\n`));
});
