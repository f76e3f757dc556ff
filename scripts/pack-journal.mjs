#!/usr/bin/env node
/**
 * Packs `scriptorium-journal`, the small package for somebody who wants only `DurableLog`. It has the files of this tree
 * that `scriptorium/journal` loads, at the same paths, and the same binaries as the main package.
 *
 *   node scripts/pack-journal.mjs [DESTINATION]      prints the path of the tarball
 *
 * Run `npm pack` first, which compiles the tree and fills `prebuilds/`. Without that folder, the package gets the binary
 * that `npm run setup` has built for this machine.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { ROOT, runScript, StepError } from './steps.mjs';

const ENTRY = 'dist/src/journal';
const BUILT = 'build/Release/scriptorium.node';
const PAGES = ['docs/guides/embedded-journal.md', 'docs/reference/durable-log.md', 'docs/reference/errors.md'];
/** Matches the specifier of an import, an export or a `require`, outside comments. */
const SPECIFIER = /^(?! ?\*|\s*\/[/*]).*?\b(?:from |import\(|require\()['"]([^'"]+)['"]/gm;
const DEPENDENCY = 'node-gyp-build';

/** Returns `first` and all files that it imports, directly or not. `fileOf` maps the path in an import to a file. */
function importedBy(first, fileOf) {
  const files = new Set([first]);
  for (const file of files)
    for (const [, specifier] of readFileSync(join(ROOT, file), 'utf8').matchAll(SPECIFIER)) {
      if (specifier.startsWith('.')) files.add(fileOf(join(dirname(file), specifier)));
      else if (!specifier.startsWith('node:') && specifier !== DEPENDENCY)
        throw new StepError(`${file} imports ${specifier}, but the journal may depend only on ${DEPENDENCY}`);
    }
  return [...files];
}

function manifestOf({ version, license, type, engines, sideEffects, repository, dependencies }) {
  return {
    name: 'scriptorium-journal',
    version,
    description:
      'A write-ahead log for Node.js on Linux, with checksums, direct I/O, group commit, snapshots and backups',
    license,
    repository,
    type,
    engines,
    sideEffects,
    exports: { '.': { types: `./${ENTRY}.d.ts`, default: `./${ENTRY}.js` }, './package.json': './package.json' },
    dependencies: { [DEPENDENCY]: dependencies[DEPENDENCY] },
  };
}

await runScript(async () => {
  if (!existsSync(join(ROOT, BUILT))) throw new StepError('run `npm run setup` first');
  const destination = resolve(process.argv[2] ?? '.');
  const folder = mkdtempSync(join(tmpdir(), 'scriptorium-journal-'));
  const copy = (from, to = from) => cpSync(join(ROOT, from), join(folder, to), { recursive: true });
  try {
    for (const file of [
      ...importedBy(`${ENTRY}.d.ts`, (path) => path.replace(/\.[jt]s$/, '.d.ts')),
      ...PAGES,
      'LICENSE',
    ])
      copy(file);
    for (const file of importedBy(`${ENTRY}.js`, (path) => path)) {
      // A stack trace then names the lines of the TypeScript source, as in the main package.
      for (const name of [file, `${file}.map`, file.replace(/^dist\/(.*)js$/, '$1ts')]) copy(name);
    }
    copy('packages/journal/README.md', 'README.md');
    if (existsSync(join(ROOT, 'prebuilds'))) copy('prebuilds');
    else copy(BUILT, `prebuilds/${process.platform}-${process.arch}/scriptorium.node`);
    const manifest = manifestOf(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')));
    writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
    const name = execFileSync('npm', ['pack', '--silent', '--pack-destination', destination], {
      cwd: folder,
      encoding: 'utf8',
    });
    console.log(join(destination, name.trim()));
  } finally {
    rmSync(folder, { recursive: true });
  }
});
