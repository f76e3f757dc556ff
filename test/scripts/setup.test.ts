/** Runs scripts/setup.mjs on a partial copy of this checkout. The tests share the copy and run in order. */

import assert from 'node:assert/strict';
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { ROOT } from '../harness/root.ts';

interface Finished {
  readonly code: number;
  readonly output: string;
}

describe('setup', { timeout: 120_000 }, () => {
  let copy = '';

  const setup = (environment: NodeJS.ProcessEnv = process.env, ...args: readonly string[]): Promise<Finished> =>
    new Promise((resolve) => {
      const script = join(copy, 'scripts', 'setup.mjs');
      execFile(process.execPath, [script, ...args], { env: environment }, (error, stdout, stderr) => {
        resolve({ code: error === null ? 0 : Number(error.code), output: stdout + stderr });
      });
    });

  const existing = (...names: readonly string[]): string[] =>
    names.filter((name) => existsSync(join(copy, 'dist', name)));

  before(() => {
    copy = mkdtempSync(join(tmpdir(), 'scriptorium-setup-'));
    const files = [
      'package.json',
      'package-lock.json',
      'tsconfig.json',
      'tsconfig.run.json',
      'packages/redis/package.json',
      'packages/redis/tsconfig.json',
    ];
    for (const name of ['scripts', 'native', 'src/ops/web/browser', 'binding.gyp', ...files])
      cpSync(join(ROOT, name), join(copy, name), { recursive: true });
    // One small source is enough, because these tests check when a step runs and not what it produces.
    mkdirSync(join(copy, 'packages/redis/src'));
    for (const name of ['src/index.ts', 'packages/redis/src/main.ts'])
      writeFileSync(join(copy, name), 'export const answer: number = 42;\n');
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  });
  after(() => rmSync(copy, { recursive: true, force: true }));

  test('setup without a compiler says in one line what is missing and how to get it', async () => {
    const empty = join(copy, 'no-tools');
    mkdirSync(empty);
    const { code, output } = await setup({ PATH: empty });
    assert.equal(code, 1);
    assert.match(
      output,
      /^setup: the native journal cannot be built: a C\+\+20 compiler .*make, python3 not found\. .*apt-get/,
    );
    assert.equal(output.trim().split('\n').length, 1);
  });

  test('two concurrent setups compile only once', async () => {
    // Only these two files are copied, because other tests write into build/ meanwhile.
    for (const name of ['scriptorium.node', 'made-from.txt'])
      cpSync(join(ROOT, 'build', 'Release', name), join(copy, 'build', 'Release', name));
    const both = await Promise.all([setup(), setup()]);
    assert.deepEqual(
      both.map(({ code }) => code),
      [0, 0],
      both.map(({ output }) => output).join('\n'),
    );
    const compiled = both.filter(({ output }) => output.includes('compiling TypeScript'));
    assert.equal(compiled.length, 1);
  });

  test('setup prints nothing when everything is up to date', async () => {
    assert.deepEqual(await setup(), { code: 0, output: '' });
  });

  test('setup --to-run compiles no tests', async () => {
    rmSync(join(copy, 'dist'), { recursive: true });
    mkdirSync(join(copy, 'test'));
    writeFileSync(join(copy, 'test', 'some.test.ts'), 'export {};\n');
    writeFileSync(join(copy, 'src', 'gone.ts'), 'export {};\n');
    assert.equal((await setup(process.env, '--to-run')).code, 0);
    assert.deepEqual(existing('src/gone.js', 'test/some.test.js'), ['src/gone.js']);
  });

  test('setup deletes what was compiled from a source that is gone', async () => {
    rmSync(join(copy, 'src', 'gone.ts'));
    assert.equal((await setup()).code, 0);
    assert.deepEqual(existing('src/gone.js', 'test/some.test.js'), ['test/some.test.js']);
  });

  test('setup installs the copy of uWebSockets.js only without --to-run', async () => {
    const project = join(copy, 'small-project');
    const packed = (name: string): string => {
      const folder = join(copy, 'packages', name);
      mkdirSync(folder, { recursive: true });
      writeFileSync(join(folder, 'package.json'), JSON.stringify({ name, version: '1.0.0' }));
      return `file:${join(folder, execFileSync('npm', ['pack', '--silent'], { cwd: folder, encoding: 'utf8' }).trim())}`;
    };
    const devDependencies = { 'uWebSockets.js': packed('transport'), other: packed('other') };
    cpSync(join(ROOT, 'scripts'), join(project, 'scripts'), { recursive: true });
    writeFileSync(join(project, 'package.json'), JSON.stringify({ devDependencies }));
    execFileSync('npm', ['install', '--package-lock-only', '--silent', '--no-audit'], { cwd: project });
    const lock = readFileSync(join(project, 'package-lock.json'), 'utf8');
    // The set-up ends with an error after the installation, since this project has no compiler for TypeScript.
    const installedBy = (...args: readonly string[]): string[] => {
      spawnSync(process.execPath, [join(project, 'scripts', 'setup.mjs'), ...args]);
      return readdirSync(join(project, 'node_modules')).filter((name) => !name.startsWith('.'));
    };

    assert.deepEqual(installedBy('--to-run'), ['other']);
    assert.equal(readFileSync(join(project, 'package-lock.json'), 'utf8'), lock);
    assert.deepEqual(installedBy(), ['other', 'uWebSockets.js']);
    assert.deepEqual(installedBy('--to-run'), ['other', 'uWebSockets.js']);
  });

  test('setup takes over the lock of a setup that has died', async () => {
    const dead = execFile(process.execPath, ['--version']);
    await new Promise((resolve) => dead.once('exit', resolve));
    writeFileSync(join(copy, 'dist', '.setup', 'lock'), String(dead.pid));
    assert.deepEqual(await setup(), { code: 0, output: '' });
  });

  test('setup discards the object files of a build that was killed', async () => {
    rmSync(join(copy, 'build'), { recursive: true });
    rmSync(join(copy, 'native'), { recursive: true });
    mkdirSync(join(copy, 'native'));
    const small = { targets: [{ target_name: 'scriptorium', sources: ['native/addon.cc'] }] };
    writeFileSync(join(copy, 'binding.gyp'), JSON.stringify(small));
    writeFileSync(join(copy, 'native', 'addon.cc'), '#include <node_api.h>\nNAPI_MODULE_INIT() { return exports; }\n');
    assert.equal((await setup()).code, 0);
    const release = join(copy, 'build', 'Release');
    writeFileSync(join(release, 'obj.target', 'scriptorium', 'native', 'addon.o'), 'cut off in the middle');
    rmSync(join(release, 'made-from.txt'));
    writeFileSync(join(copy, 'build', 'unfinished'), '');
    const { code, output } = await setup();
    assert.equal(code, 0, output);
    assert.doesNotThrow(() => createRequire(import.meta.url)(join(release, 'scriptorium.node')));
  });

  test('setup fails and shows the error when a source has a type error', async () => {
    writeFileSync(join(copy, 'src', 'index.ts'), 'export const answer: number = "42";\n');
    const { code, output } = await setup();
    assert.equal(code, 1);
    assert.match(output, /src\/index\.ts\(1,\d+\): error TS2322/);
    assert.match(output, /setup: compiling TypeScript failed/);
  });
});
