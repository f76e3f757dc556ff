/**
 * Installs the package `scriptorium-journal` into an empty folder, with no compiler on the PATH, and runs the programs of
 * its README and of the guide. The variable JOURNAL_TARBALL names a package to test instead of this checkout.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { projectOf } from '../manual/snippets.ts';
import { outputOf, pathWithoutCompiler } from './packed.ts';

const project = temporaryDirectory();
const installed = join(project, 'node_modules', 'scriptorium-journal');
const PATH = pathWithoutCompiler(temporaryDirectory());
const env = { ...process.env, PATH, npm_config_audit: 'false', npm_config_prefer_offline: 'true' };
const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd: project, env, encoding: 'utf8' });

const tarball = process.env.JOURNAL_TARBALL ?? outputOf('node', 'scripts/pack-journal.mjs', temporaryDirectory());
run('npm', 'install', '--prefix', project, '--silent', resolve(tarball));

test('the package brings only the library that finds its binary', () => {
  const packages = readdirSync(join(project, 'node_modules')).filter((name) => !name.startsWith('.'));
  assert.deepEqual(packages, ['node-gyp-build', 'scriptorium-journal']);
});

for (const [name, page] of [
  ['readme', 'README.md'],
  ['guide', 'docs/guides/embedded-journal.md'],
] as const)
  test(`the program of its ${page} compiles, and prints what the page says`, () => {
    const code = projectOf(readFileSync(join(installed, page), 'utf8')).files.get('main.ts')!;
    const typeRoots = [join(ROOT, 'node_modules/@types')];
    const compilerOptions = { module: 'nodenext', target: 'es2023', strict: true, types: ['node'], typeRoots };
    const files = {
      [`${name}.mts`]: code.replaceAll('scriptorium/journal', 'scriptorium-journal'),
      'tsconfig.json': JSON.stringify({ compilerOptions, files: [`${name}.mts`] }),
    };
    writeTree(files, project);
    run(join(ROOT, 'node_modules/typescript/bin/tsc'));
    const promised = [...code.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => `${line}\n`);
    assert.equal(run('node', `${name}.mjs`), promised.join(''));
  });
