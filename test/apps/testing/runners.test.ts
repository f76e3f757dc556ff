/**
 * Runs a user's TypeScript project that uses `scriptorium/testing`, under node:test and under vitest. Each run must
 * exit by itself and print no log lines. Some runs pretend to be on a Mac, or measure the machine's coverage.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { missing } from '../../harness/missing.ts';
import { ROOT } from '../../harness/root.ts';
import { rotation } from '../../harness/rotation.ts';
import { writeTree } from '../../harness/temporary.ts';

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

/** Returns a new directory in which the package is installed. */
function install(): string {
  const cwd = writeTree({});
  mkdirSync(join(cwd, 'node_modules'));
  // A copy, as if it were installed: vitest would compile a linked package as a part of the project.
  const installed = join(cwd, 'node_modules/scriptorium');
  const isRun = (path: string): boolean => !/\.(map|d\.ts)$/.test(path);
  for (const name of ['package.json', 'dist/src'])
    cpSync(join(ROOT, name), join(installed, name), { recursive: true, filter: isRun });
  for (const name of ['node_modules', 'build']) symlinkSync(join(ROOT, name), join(installed, name));
  for (const name of ['zod', 'vitest']) symlinkSync(join(ROOT, 'node_modules', name), join(cwd, 'node_modules', name));
  return cwd;
}

const SHARED = install();

/** Replaces the project in `cwd`, but keeps its installed packages. Returns that directory. */
function project(files: Record<string, string>, cwd = SHARED): string {
  for (const name of readdirSync(cwd)) if (name !== 'node_modules') rmSync(join(cwd, name), { recursive: true });
  writeTree({ 'package.json': '{ "type": "module" }', 'metronome.ts': METRONOME, 'named.ts': NAMED, ...files }, cwd);
  mkdirSync(join(cwd, 'temporary'));
  return cwd;
}

/** Writes the project, runs the test runner in it, and returns the runner's output. */
const run = (files: Record<string, string>, node: string, ...args: string[]): Promise<string> =>
  runIn(project(files), node, ...args);

async function runIn(cwd: string, node: string, ...args: string[]): Promise<string> {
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

for (const pool of rotation.shareOf(['forks', 'threads']))
  test(`the test helpers work under vitest with two files at once in ${pool}`, async () => {
    const files = { 'a.test.ts': testFile('vitest', IMPORTED), 'b.test.ts': testFile('vitest', IMPORTED_BY_NAME) };
    const args = ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=2', `--pool=${pool}`];
    assert.match(await run(files, process.execPath, ...args), /Tests +4 passed/);
  });

const COUNTER = `import { defineMachine } from 'scriptorium/machine';
  import { randomUUID } from 'node:crypto'; import { z } from 'zod';
  export default defineMachine({
    name: 'counter',
    state: () => ({ days: [], rings: 0 }),
    timers: (command) => ({ ring: command((state) => {
      state.rings++;
    }) }),
    commands: (command) => ({
      add: command((state, _, context) => {
        context.after(1000, 'ring');
        context.emit('days', state.days.push(new Date()));
        console.log('a line of the machine');
        return new Date().getHours();
      }),
      id: command(() => randomUUID()),
      price: command(() => process.env.PRICE),
      year: command(z.date(), (_, day) => day.getFullYear()),
      unused: command(() => {
        return 'never';
      }),
    }),
  });`;

/** A test of COUNTER. `fake` is code that installs the runner's fake timers, and `head` has further imports. */
const counterTest = (head: string, fake = ''): string => `
  import assert from 'node:assert/strict';
  import { testMachine } from 'scriptorium/testing';
  import machine from './counter.js';
  ${head}
  test('in process', { timeout: 60_000 }, async () => {
    ${fake}
    const before = [Date, Date.now, setTimeout, Math.random, process.env, console.log];
    const counter = testMachine(machine, { now: Date.UTC(2030, 0, 1, 20) });
    assert.equal(await counter.commands.add(), 20);
    await assert.rejects(counter.commands.id(), /crypto.randomUUID\\(\\) would differ .*counter.js:16/);
    await assert.rejects(counter.commands.price(), /process.env would differ .*counter.js:17/);
    assert.equal(await counter.commands.year(new Date('2031-06-01')), 2031);
    await counter.restart();
    await counter.clock.advance(1000);
    assert.equal(counter.state().rings, 1);
    assert.equal(counter.state().days[0].toISOString(), '2030-01-01T20:00:00.000Z');
    for await (const { bytes } of counter.logs.log('days').read()) assert.equal(String(Buffer.from(bytes)), '1');
    assert.deepEqual([Date, Date.now, setTimeout, Math.random, process.env, console.log], before);
  });`;
const NODE_TEST = "import { test } from 'node:test';";

test('testMachine works under the fake timers of vitest', async () => {
  const text = counterTest("import { test, vi } from 'vitest';", 'vi.useFakeTimers({ now: 5 });');
  const files = { 'counter.js': COUNTER, 'a.test.js': text };
  assert.match(await run(files, process.execPath, 'node_modules/vitest/vitest.mjs', 'run'), /Tests +1 passed/);
});

test('testMachine works under fake timers of node:test that were on before it was imported', async () => {
  const early = "import { mock } from 'node:test'; mock.timers.enable();";
  const files = { 'counter.js': COUNTER, 'early.js': early, 'a.test.js': counterTest(NODE_TEST) };
  assert.match(await run(files, process.execPath, '--import', './early.js', 'a.test.js'), /pass 1/);
});

test('the coverage of node:test sees the lines that testMachine has run, and no others', async () => {
  const files = { 'counter.js': COUNTER, 'a.test.js': counterTest(NODE_TEST) };
  const output = await run(files, process.execPath, '--test', '--experimental-test-coverage', 'a.test.js');
  assert.match(output, /pass 1/);
  assert.match(
    output,
    /counter\.js *\|[^|]+\|[^|]+\|[^|]+\| 20 *\n/,
    'only the line of the unused command is not covered',
  );
});

test('testMachine and checkMachine load no native addon, even where one is at hand', async () => {
  const text = `${counterTest(`${NODE_TEST} import { checkMachine } from 'scriptorium/testing';`)}
    test('check', { timeout: 60_000 }, () => checkMachine(new URL('./metronome.ts', import.meta.url), { runs: 1 }));
    test('no addon', () => assert.doesNotMatch(process.report.getReport().sharedObjects.join(), /\\.node\\b/));`;
  assert.match(await run({ 'counter.js': COUNTER, 'a.test.js': text }, process.execPath, 'a.test.js'), /pass 3/);
});

test('without the addon and on another platform, only testCluster fails, and it names the alternative', async () => {
  const mac = "Object.defineProperty(process, 'platform', { value: 'darwin' });";
  const text = `${counterTest(`${NODE_TEST} import { checkMachine, testCluster } from 'scriptorium/testing';`)}
    const url = new URL('./metronome.ts', import.meta.url);
    test('check', { timeout: 60_000 }, () => checkMachine(url, { runs: 1 }));
    test('cluster', () => assert.rejects(testCluster(url), { code: 'NOT_BUILT', message: /mac.md.*testMachine/ }));`;
  const cwd = project({ 'counter.js': COUNTER, 'a.test.js': text, 'mac.cjs': mac }, install());
  rmSync(join(cwd, 'node_modules/scriptorium/build'));
  // On a real Mac, npm installs the binary of esbuild for that system.
  const binary = `ESBUILD_BINARY_PATH=${join(ROOT, `node_modules/@esbuild/linux-${process.arch}/bin/esbuild`)}`;
  assert.match(await runIn(cwd, 'env', binary, process.execPath, '--require', './mac.cjs', 'a.test.js'), /pass 3/);
});

test('testMachine names the flag --frozen-intrinsics, which its guards cannot live with', async () => {
  const text = `import assert from 'node:assert'; import { testMachine } from 'scriptorium/testing';
    import { defineMachine } from 'scriptorium/machine';
    const machine = defineMachine({ name: 'a', state: () => ({}), commands: () => ({}) });
    assert.throws(() => testMachine(machine), { code: 'BAD_OPTION', message: /--frozen-intrinsics/ });`;
  await run({ 'a.js': text }, process.execPath, '--frozen-intrinsics', 'a.js');
});

test('nothing in the package or its dependencies keeps it from being installed on a Mac', () => {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const needed = Object.entries<{ dev?: true; optional?: true; os?: string[]; hasInstallScript?: true }>(
    packages,
  ).filter(([, { dev, optional }]) => !dev && !optional);
  const special = needed.filter(([, { os, hasInstallScript }]) => os || hasInstallScript).map(([path]) => path);
  assert.deepEqual(special, ['node_modules/esbuild']);
  assert.ok('node_modules/@esbuild/darwin-arm64' in packages);
  const { os, cpu, libc, gypfile, scripts } = manifest;
  const steps = [scripts.preinstall, scripts.install, scripts.postinstall];
  assert.deepEqual([[os, cpu, libc, ...steps].filter(Boolean), gypfile], [[], false]);
});
