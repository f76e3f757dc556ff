/** The step of the build that follows the compiler, and makes single files of many (decision 0118). */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { ROOT } from './steps.mjs';

const COMPILED = join(ROOT, 'dist', 'src');
const CLI = join(COMPILED, 'cli');
const COMMANDS = join(CLI, 'commands', 'index.js');
/** Written last, so that its time says when a whole run has ended. */
const LICENSES = join(COMPILED, 'THIRD-PARTY-LICENSES.txt');

/** Each file of src/base/libraries becomes the library that it exports, which then is no dependency. */
const LIBRARIES = {
  entryPoints: ['src/base/libraries/*.ts'],
  outdir: join(COMPILED, 'base', 'libraries'),
  format: 'esm',
  mainFields: ['module', 'main'],
  // All that is still required belongs to Node.js, so the path does not matter.
  banner: { js: `import { createRequire } from 'node:module';const require = createRequire('/');` },
};

/** The pages have these files of uPlot, which are a tenth of its package. */
const UPLOT = { folder: 'node_modules/uplot', files: ['uPlot.iife.min.js', 'uPlot.min.css'] };

/** Node.js takes milliseconds to load each of these modules, and most runs of `status` use none. */
const loadOnFirstUse = {
  name: 'load on first use',
  setup(on) {
    on.onResolve({ filter: /^node:(child_process|dns|fs\/promises|os|tls|v8)$/ }, ({ path, namespace }) =>
      namespace === 'late' ? { path, external: true } : { path, namespace: 'late' },
    );
    // An import copies a module's own properties, but keeps its prototype.
    on.onLoad({ filter: /./, namespace: 'late' }, ({ path }) => ({
      contents: `const get = (_, name) => (name === '__esModule' ? undefined : require('${path}')[name]);
        module.exports = Object.create(new Proxy({}, { get }));`,
    }));
  },
};

const onlyStatus = {
  name: 'only status',
  setup(on) {
    // From their sources, so that what they require is seen.
    on.onResolve({ filter: /\/base\/libraries\// }, ({ path }) => ({
      path: join(ROOT, 'src/base/libraries', `${basename(path, '.js')}.ts`),
    }));
    on.onResolve({ filter: /^\./ }, ({ kind, importer, path, resolveDir }) =>
      kind === 'dynamic-import' &&
      (importer === COMMANDS ? !/\/(status|check)\.js$/.test(path) : path.includes('/bootstrap/'))
        ? { path: `./${relative(CLI, join(resolveDir, path))}`, external: true }
        : null,
    );
    // Cached bytecode cannot import, so src/cli/bin.cts lends it a function that does.
    on.onEnd(({ outputFiles = [] }) => {
      for (const file of outputFiles)
        file.contents = Buffer.from(file.text.replace(/\bimport\(/g, '(module.import ?? ((name) => import(name)))('));
    });
    on.onLoad({ filter: /\/dist\/src\/.*\.js$/ }, ({ path }) => {
      // Each module keeps its own address, from which it finds the addon or package.json.
      const url = `new URL(\`${relative(CLI, path)}\`, bundleUrl).href`;
      return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', url) };
    });
  },
};

/** The command line with only `status` and `check`, for src/cli/main.ts. CommonJS loads faster than a module does. */
const STATUS_PROGRAM = {
  entryPoints: [join(CLI, 'command-line.js')],
  outfile: join(CLI, 'status.cjs'),
  format: 'cjs',
  banner: { js: `'use strict';const bundleUrl = require('node:url').pathToFileURL(__filename);` },
  plugins: [onlyStatus, loadOnFirstUse],
};

/** A program that starts meanwhile gets the old file or the new one. */
function replace(path, content) {
  writeFileSync(`${path}.new`, content);
  renameSync(`${path}.new`, path);
}

function licenseOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));
  const files = readdirSync(join(ROOT, folder)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (files.length === 0) throw new Error(`${name} has no license file, so it cannot be built in`);
  const texts = files.map((file) => readFileSync(join(ROOT, folder, file), 'utf8').trim());
  return [`===== ${name} ${version} (${license})`, ...texts].join('\n\n');
}

/** Keeps those declarations out of the npm package that no entry point leads to: they take megabytes of a user's disk. */
function ignoreUnusedDeclarations() {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const used = new Set(Object.values(exports).flatMap(({ types }) => (types === undefined ? [] : join(ROOT, types))));
  for (const path of used) {
    if (!existsSync(path)) continue; // an example in a docstring has named it
    for (const [, name] of readFileSync(path, 'utf8').matchAll(/(?:from |import[ (])['"](\.[^'"]+)\.[jt]s['"]/g))
      used.add(join(path, '..', `${name}.d.ts`));
  }
  // Each folder has its own list, since npm tries every rule on every file below it.
  const folders = readdirSync(COMPILED, { recursive: true, withFileTypes: true }).filter((one) => one.isDirectory());
  for (const folder of [COMPILED, ...folders.map(({ parentPath, name }) => join(parentPath, name))]) {
    const kept = [...used].filter((path) => dirname(path) === folder).map((path) => `!/${basename(path)}`);
    const rules = [...(folder === COMPILED ? ['*.map', '*.d.ts', '*.d.cts'] : []), ...kept];
    if (rules.length > 0) replace(join(folder, '.npmignore'), rules.join('\n'));
    else rmSync(join(folder, '.npmignore'), { force: true });
  }
}

const changedAt = (path) => (existsSync(path) ? statSync(path).mtimeMs : 0);

export async function bundle() {
  const inputs = ['dist/tsconfig.tsbuildinfo', 'dist/run.tsbuildinfo', 'package-lock.json', 'scripts/bundle.mjs'];
  if (inputs.every((path) => changedAt(join(ROOT, path)) < changedAt(LICENSES))) return;
  const { build } = await import('esbuild');
  for (const name of UPLOT.files)
    replace(join(COMPILED, 'ops/web/browser', name), readFileSync(join(ROOT, UPLOT.folder, 'dist', name)));
  const packages = new Set([UPLOT.folder]);
  for (const options of [LIBRARIES, STATUS_PROGRAM]) {
    const { outputFiles, metafile } = await build({
      absWorkingDir: ROOT,
      bundle: true,
      platform: 'node',
      target: 'node20',
      // Names stay, for stack traces.
      minifyWhitespace: true,
      minifySyntax: true,
      lineLimit: 160,
      legalComments: 'none',
      logLevel: 'error',
      metafile: true,
      write: false,
      ...options,
    });
    for (const { path, contents } of outputFiles) replace(path, contents);
    for (const input of Object.keys(metafile.inputs))
      for (const folder of input.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []) packages.add(folder);
  }
  ignoreUnusedDeclarations();
  const licenses = [...packages].sort().map(licenseOf);
  replace(LICENSES, `${['These libraries are built into this package.', ...licenses].join('\n\n')}\n`);
}
