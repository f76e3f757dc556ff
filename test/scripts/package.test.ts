/** Checks what `npm pack` puts into the package, and how an installed copy behaves when a part of it is missing. */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const manifest = JSON.parse(read('package.json'));

/** Returns `paths` and all files that they refer to, directly or not. Each pattern captures the path in a reference. */
function filesFrom(paths: readonly string[], patterns: readonly RegExp[], base?: string): Set<string> {
  const found = new Set(paths);
  // An example in a comment or a message names no file.
  for (const path of found)
    for (const [, name] of patterns.flatMap((pattern) => [
      ...read(path)
        .replace(/^\s*\*.*|"[^"\n]* new URL.*/gm, '')
        .matchAll(pattern),
    ]))
      found.add(relative(ROOT, join(ROOT, base ?? dirname(path), name!)));
  return found;
}

describe('the npm package', () => {
  let files = new Set<string>();

  before(() => {
    const args = ['pack', '--dry-run', '--json', '--ignore-scripts'];
    const options = { cwd: ROOT, encoding: 'utf8', stdio: 'pipe', maxBuffer: Infinity } as const;
    const [packed] = JSON.parse(execFileSync('npm', args, options));
    files = new Set(packed.files.map(({ path }: { path: string }) => path));
  });

  test('the package has every module that its commands and its exports load', () => {
    const exported = Object.values<string | { default: string }>(manifest.exports).flatMap((entry) =>
      typeof entry === 'string' ? [] : entry.default,
    );
    const modules = filesFrom(
      [manifest.bin.scriptorium, ...exported].map((path) => join(path)),
      [
        // A path with a placeholder is part of a message that shows the user an import.
        /\bfrom '(\.[^'$]+\.js)'/g,
        /\b(?:import|require)\('(\.[^']+\.c?js)'\)/g,
        /\bnew URL\('(\.[^']+\.js)', import\.meta\.url\)/g,
      ],
    );
    assert.ok(
      modules.has('dist/src/tools/bench/run.js') && modules.has('dist/src/tools/stress/run.js'),
      'the search finds too little',
    );
    assert.deepEqual(
      [...modules].filter((path) => !files.has(path)),
      [],
    );
  });

  test('the package has the scripts and the style sheet of its web pages', () => {
    for (const name of ['dashboard.js', 'report.js', 'plots.js', 'style.css'])
      assert.ok(files.has(`dist/src/ops/web/browser/${name}`), name);
  });

  test('the package has only code that was compiled from src/, and no copy of a library', () => {
    const compiled = [...files].filter((path) => /^dist\/.*\.[cm]?js$/.test(path));
    assert.ok(compiled.includes('dist/src/index.js'), 'the search finds too little');
    const sourceOf = (path: string): string => join(ROOT, path.replace(/^dist\//, '').replace(/js$/, 'ts'));
    assert.deepEqual(
      compiled.filter((path) => !existsSync(sourceOf(path))),
      [],
    );
  });

  test('the package has every file that its documents link to', () => {
    const links = [...files]
      .filter((path) => path.endsWith('.md'))
      .flatMap((path) => [...read(path).matchAll(/\]\(([\w./-]+)[#)]/g)].map(([, to]) => join(dirname(path), to!)));
    assert.ok(links.includes('docs/tutorial.md'), 'the search finds too little');
    assert.deepEqual(
      links.filter((to) => !files.has(to) && ![...files].some((path) => path.startsWith(join(to, '/')))),
      [],
    );
  });

  test('the package has every source that the addon is compiled from', () => {
    const named = [...read('binding.gyp').matchAll(/'(native\/[^']+\.cc)'/g)].map(([, path]) => path!);
    const sources = filesFrom(named, [/^#include "([^"]+)"/gm], 'native');
    assert.ok(sources.has('native/journal/journal.h'));
    assert.deepEqual(
      [...sources].filter((path) => !files.has(path)),
      [],
    );
  });

  test('the package has every source map that its code names, and the source of each map', () => {
    const beside = (path: string, names: readonly string[]): string[] => names.map((name) => join(dirname(path), name));
    const maps = [...files]
      .filter((path) => /\.c?js$/.test(path))
      .flatMap((path) => beside(path, read(path).match(/(?<=^\/\/# sourceMappingURL=).*/m) ?? []));
    const sources = maps.flatMap((path) => beside(path, JSON.parse(read(path)).sources));
    assert.ok(sources.includes('src/index.ts'), 'the search finds too little');
    assert.deepEqual(
      [...maps, ...sources].filter((path) => !files.has(path)),
      [],
    );
  });

  test('the SBOM lists exactly the libraries of an installation, also those that development tools share', () => {
    const file = join(temporaryDirectory(), 'sbom.json');
    execFileSync(process.execPath, [join(ROOT, 'scripts', 'sbom.mjs'), file], { stdio: 'pipe' });
    const { metadata, components } = JSON.parse(readFileSync(file, 'utf8'));
    const locked = Object.entries<{ version: string; dev?: true }>(JSON.parse(read('package-lock.json')).packages)
      .filter(([path, { dev }]) => !dev && !/^(packages\/|node_modules\/scriptorium-redis)/.test(path))
      .map(([path, { version }]) => `${path.split('node_modules/').at(-1) || manifest.name}@${version}`);
    const listed = [metadata.component, ...components].map(({ name, version }) => `${name}@${version}`);
    assert.deepEqual(new Set(listed), new Set(locked));
  });

  test('the package has no tests, fault injection, benchmark scripts or pages for contributors', () => {
    const unwanted =
      /^(dist\/)?(test|bench)\/|^native\/(fuzz|test|testing)\/|_fault|_trace|^docs\/internals\/|\.tsbuildinfo$|^scripts\/|^build\//;
    assert.deepEqual(
      [...files].filter((path) => unwanted.test(path)),
      [],
    );
  });

  test('the package recommends only the official releases of uWebSockets.js that SECURITY.md names', () => {
    const paths = [...files, 'CONTRIBUTING.md', '.github/workflows/ci.yml'].filter(
      (path) => !/^(SECURITY\.md|package\.json|prebuilds\/)/.test(path),
    );
    // The copy on the registry is called `uwebsockets`, and an alias can give the makers' name to any package.
    const copy = /npm:uwebsockets|\buwebsockets@|uWebSockets\.js@npm|\b(install|add|i) uwebsockets/i;
    assert.deepEqual(
      paths.filter((path) => copy.test(read(path))),
      [],
    );
    const releasesIn = (text: string) => new Set(text.match(/uWebSockets\.js#v\d+\.\d+\.\d+/g));
    assert.deepEqual(releasesIn(paths.map(read).join('\n')), releasesIn(read('SECURITY.md')));
  });

  test('the package declares no dependency on uWebSockets.js, not even as an optional peer', () => {
    // npm asks the registry even for an optional peer, and the registry has only a third party's copy.
    const { dependencies, optionalDependencies, peerDependencies } = manifest;
    assert.doesNotMatch(JSON.stringify([dependencies, optionalDependencies, peerDependencies]), /uwebsockets/i);
  });

  test('the package runs no script when it is installed', () => {
    const hooks = ['preinstall', 'install', 'postinstall', 'prepare'];
    assert.deepEqual(
      hooks.filter((name) => name in manifest.scripts),
      [],
    );
    // npm and pnpm treat a binding.gyp at the top as an install script. pnpm 10 does so whatever `gypfile` says.
    assert.equal(manifest.gypfile, false);
    assert.ok(!files.has('binding.gyp') && files.has('dist/binding.gyp'));
  });
});

describe('an installed package', () => {
  let folder = '';
  const program = (): string => join(folder, manifest.bin.scriptorium);
  const run = (...args: string[]) => spawnSync(process.execPath, [program(), ...args], { encoding: 'utf8' });
  const start = () => run('bench', 'disk', '--dir', folder, '--writes', '10');

  before(() => {
    // Inside the checkout, so that the copy finds the packages that it depends on.
    mkdirSync(join(ROOT, 'build'), { recursive: true });
    folder = mkdtempSync(join(ROOT, 'build', 'installed-'));
    cpSync(join(ROOT, 'dist', 'src'), join(folder, 'dist', 'src'), { recursive: true });
    for (const name of ['package.json', 'dist/binding.gyp'])
      cpSync(join(ROOT, name), join(folder, name), { recursive: true });
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  test('a package without a binary for this system names the command that builds one', () => {
    const { status, stderr } = start();
    assert.equal(status, 4);
    assert.match(
      stderr,
      /^scriptorium: NOT_BUILT: no native journal for linux-\w+: run `npm run compile --prefix \/.+`, which needs/,
    );
    assert.equal(stderr.trim().split('\n').length, 1);
    assert.ok('compile' in manifest.scripts);
  });

  test("a package that is made without Zig runs with this machine's binary as its only one", () => {
    const checkoutOnly = ['scripts', join('build', 'Release', 'scriptorium.node')];
    for (const name of checkoutOnly) cpSync(join(ROOT, name), join(folder, name), { recursive: true });
    const prebuilds = join(folder, 'prebuilds');
    mkdirSync(prebuilds);
    writeFileSync(join(prebuilds, 'linux-riscv64-glibc.node'), 'left by an earlier run');
    const prebuild = (env: NodeJS.ProcessEnv, ...systems: readonly string[]) =>
      spawnSync(process.execPath, [join(folder, 'scripts', 'prebuild.mjs'), ...systems], { env, encoding: 'utf8' });
    const withoutZig = { PATH: prebuilds };
    assert.equal(prebuild(withoutZig, 'linux-arm64-musl').status, 1);
    assert.equal(prebuild({ ZIG: join(folder, 'misspelt') }).status, 1);
    const said = prebuild(withoutZig).stderr;
    const [, system, cLibrary] = /only this machine's binary: (\w+-\w+)-(\w+)\n.*install Zig/s.exec(said) ?? [];
    assert.deepEqual(readdirSync(prebuilds, { recursive: true }), [system, `${system}/scriptorium.${cLibrary}.node`]);

    for (const name of checkoutOnly) rmSync(join(folder, name), { recursive: true });
    assert.equal(run('--version').stdout.trim(), manifest.version);
    const { status, stderr } = start();
    assert.equal(status, 0, stderr);
  });

  test('a package with a truncated or missing file reports an incomplete build in one line', () => {
    const module = join(folder, 'dist', 'src', 'cli', 'program.js');
    truncateSync(module, 1000);
    const cutOff = start();
    rmSync(module);
    for (const { status, stderr } of [cutOff, start(), run('status')]) {
      assert.equal(status, 4);
      assert.match(stderr, /^scriptorium: NOT_BUILT: the build is not complete: run `npm run setup` .*\n$/);
    }
  });
});
