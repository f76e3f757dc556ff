/**
 * Runs a user's TypeScript project that uses `scriptorium/testing`, under node:test and under vitest. Each run must
 * exit by itself and print no log lines.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { missing } from '../../harness/missing.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';
import { budget } from '../../harness/tier.ts';

const testFile = (runner: string, head: string): string => `
  import assert from 'node:assert/strict';
  import { test } from '${runner}';
  import { checkMachine, testCluster } from 'scriptorium/testing';
  ${head}
  test('cluster', { timeout: 60_000 }, async () => {
    const cluster = await testCluster(machine);
    try {
      await cluster.client.commands.tick(1000);
      await cluster.killLeader();
      await cluster.clock.advance(2000);
      assert.equal((await cluster.client.queries.ticks()).length, 3);
    } finally {
      await cluster.close();
    }
  });
  test('check', { timeout: 60_000 }, () => checkMachine(machine, { runs: 1 }));`;

const IMPORTED = "import machine from './metronome.ts';";
const METRONOME = readFileSync(join(ROOT, 'test/apps/testing/machines/metronome.ts'), 'utf8');
const NAMED = METRONOME.replace('export default', 'export const metronome =');
const IMPORTED_BY_NAME = "import { metronome as machine } from './named.ts';";

/** Writes the project, runs the test runner in it, and returns the runner's output. */
async function run(files: Record<string, string>, node: string, ...args: string[]): Promise<string> {
  const cwd = writeTree({
    'package.json': '{ "type": "module" }',
    'metronome.ts': METRONOME,
    'named.ts': NAMED,
    ...files,
  });
  for (const folder of ['node_modules', 'temporary']) mkdirSync(join(cwd, folder));
  // A copy, as if it were installed: vitest would compile a linked package as a part of the project.
  const installed = join(cwd, 'node_modules/scriptorium');
  for (const name of ['package.json', 'dist/src']) cpSync(join(ROOT, name), join(installed, name), { recursive: true });
  for (const name of ['node_modules', 'build']) symlinkSync(join(ROOT, name), join(installed, name));
  for (const name of ['zod', 'vitest']) symlinkSync(join(ROOT, 'node_modules', name), join(cwd, 'node_modules', name));
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NO_COLOR: '1', TMPDIR: join(cwd, 'temporary') };
  const { stdout, stderr } = await promisify(execFile)(node, args, { cwd, env, timeout: 120_000 });
  assert.doesNotMatch(readdirSync(env.TMPDIR).join(), /scriptorium/);
  assert.doesNotMatch(stdout + stderr, /"level"/);
  return stdout;
}

test('the test helpers work under node:test with the URL of a TypeScript module', async () => {
  const files = { 'a.test.js': testFile('node:test', "const machine = new URL('./metronome.ts', import.meta.url);") };
  assert.match(await run(files, process.execPath, '--test', 'a.test.js'), /pass 2/);
});

/** A Node.js that strips types. */
const NEW_NODE = Reflect.get(process.features, 'typescript') ? process.execPath : 'node24';
test('the test helpers work under node:test with a named import', { skip: missing(NEW_NODE) }, async () => {
  const files = { 'a.test.ts': testFile('node:test', IMPORTED_BY_NAME) };
  // `node --watch` sets this variable. The test sets it directly, because a run with `--watch` never ends.
  assert.match(await run(files, 'env', 'WATCH_REPORT_DEPENDENCIES=1', NEW_NODE, '--test', 'a.test.ts'), /pass 2/);
});

for (const pool of budget(['threads'], ['forks', 'threads']))
  test(`the test helpers work under vitest with two files at once in ${pool}`, async () => {
    const files = { 'a.test.ts': testFile('vitest', IMPORTED), 'b.test.ts': testFile('vitest', IMPORTED_BY_NAME) };
    const args = ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=2', `--pool=${pool}`];
    assert.match(await run(files, process.execPath, ...args), /Tests +4 passed/);
  });
