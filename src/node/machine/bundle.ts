/**
 * Uses esbuild to turn a state machine's module and all its imports into one text, the bundle. Workers identify code by
 * the hash of that text, so nothing in the text may depend on the directory or the host where it was made.
 */

import { readFileSync, realpathSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../../base/errors.ts';
import { restoreNonBlocking } from '../../base/line-output.ts';
import { retry, throwIfShortage } from '../../base/shortage.ts';
import { type Bundle, HOST_REQUIRE, hashOf, isOwnPackage, type NativePackage, NOWHERE, runtimeOf } from './code.ts';
import { isBuiltModule, printBuiltModule, readBuiltModule } from './programs/built-machine.ts';
import { type Esbuild, privateEsbuild } from './programs/esbuild.ts';
import {
  checkHostAccess,
  type Import,
  ignoreMapsOfLibraries,
  MARK_HOST_GLOBALS,
  PROCESS_AS_GLOBAL,
  PROCESS_MODULE,
  unmarkHostGlobals,
} from './programs/host-access.ts';
import { nativePackageAt } from './programs/native-packages.ts';
import { checkOwnModule, wrongPlace } from './programs/own-module.ts';

const EXTERNAL = 'external';

/**
 * Bundles a state machine's module. All ways of specifying a machine lead to this function, so they all get the same
 * checks. If the module is the output of `scriptorium build`, it is already a bundle, and is read without esbuild.
 * @param onPath - Lets the caller watch the source files. Called with the path of each file before the file is read.
 * Also called with a path for each relative import, even if the imported file is missing.
 * @throws BAD_OPTION if the module also contains the application or a test, or if a typed machine uses its host's
 * environment. STATE_MACHINE_FAILED if a file is missing or has an error; the message says where.
 */
export async function bundleModule(module: URL, onPath?: (path: string) => void): Promise<Bundle> {
  let directory = '';
  try {
    const entry = realpathSync(fileURLToPath(module));
    directory = dirname(entry);
    if (await retry(() => isBuiltModule(entry))) return await retry(() => readBuiltModule(entry));
    return await retry(() => bundleSource(entry, onPath)).catch((error: unknown) => {
      // Bundling often fails because the module is a whole application. In that case, tell the user to move the state
      // machine to its own module, which helps more than the bundler's error.
      if (!(error instanceof ScriptoriumError)) checkOwnModule(entry, readFileSync(entry, 'utf8'));
      throw error;
    });
  } catch (cause) {
    if (cause instanceof ScriptoriumError) throw cause;
    throwIfShortage(`the state machine ${module.href} cannot be bundled`, cause);
    const message = `the state machine ${module.href} cannot be loaded: ${reasonOf(cause, directory)}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed', cause });
  }
}

async function bundleSource(entry: string, onPath?: (path: string) => void): Promise<Bundle> {
  const esbuild = await privateEsbuild();
  try {
    const directory = dirname(entry);
    const packages = new Map<string, NativePackage>();
    const imports: Import[] = [];
    const plugins = [
      noteImports(imports),
      externals(directory, packages),
      ...(onPath ? [reportPaths(onPath)] : []),
      ignoreMapsOfLibraries(directory),
    ];
    const { hasExports, ...built } = await joinFiles(esbuild, entry, plugins);
    checkOwnModule(entry, built.text);
    const runtime = await runtimeOf(built);
    if (runtime === null) return { hash: hashOf(built.text), ...built, packages: [...packages.values()] };
    if (!hasExports) throw wrongPlace(entry, `${entry} does not export its state machine`);
    // Only typed machines get this far. Their libraries must see an empty `process.env`. So redirect imports of
    // `node:process` to the global `process`, whose environment is hidden by `unmarkHostGlobals` below.
    const importsProcess = imports.some(({ specifier }) => PROCESS_MODULE.test(specifier));
    const joined = importsProcess ? await joinFiles(esbuild, entry, [PROCESS_AS_GLOBAL, ...plugins]) : built;
    // esbuild keeps some line breaks and comments of the source, so reformatting the source would change the hash. To
    // prevent that, esbuild reprints the text twice:
    // 1. Without white space (`dense`). This print also marks each use of a global such as `process`, so that
    //    `checkHostAccess` can find those uses.
    // 2. In a uniform layout, and without the marks.
    //
    // Do not extend this reprinting to byte-level machines. Their hashes must stay as existing logs have recorded them,
    // because a machine without snapshots cannot be deployed again under a new hash.
    const dense = await printAgain(esbuild, joined.text, joined.map, {
      minifyWhitespace: true,
      define: MARK_HOST_GLOBALS,
    });
    checkHostAccess(dense, imports, directory);
    // The dense text cannot serve as the bundle, because it can break `assert`. In Node.js 24, a failing `assert`
    // parses its own source line, and throws a SyntaxError if that line begins inside a template literal.
    const { code, map } = await printAgain(esbuild, dense.code, dense.map, unmarkHostGlobals(dense.code));
    const text = runtime.seal(code);
    return { hash: hashOf(text), text, map, packages: [...packages.values()] };
  } finally {
    await esbuild.stop();
    restoreNonBlocking();
  }
}

/** Runs esbuild on the module `entry`. Returns the module and all its imports as one text, with a source map. */
async function joinFiles(
  esbuild: typeof Esbuild,
  entry: string,
  plugins: Esbuild.Plugin[],
): Promise<{ text: string; map: string; hasExports: boolean }> {
  const { outputFiles, metafile } = await esbuild.build({
    ...SETTINGS,
    absWorkingDir: dirname(entry),
    entryPoints: [entry],
    plugins,
  });
  const output = (ending: string): string => outputFiles.find(({ path }) => path.endsWith(ending))?.text ?? '';
  return {
    text: withoutPaths(output('.js'), Object.keys(metafile.inputs)),
    map: output('.js.map'),
    hasExports: Object.values(metafile.outputs).some(({ exports }) => exports.length > 0),
  };
}

/** Converts a bundle to CommonJS. Returns null if that is impossible, because the bundle has a top-level `await`. */
export async function asCommonJs({ text }: Bundle): Promise<string | null> {
  const esbuild = await privateEsbuild();
  try {
    return (await esbuild.transform(text, { format: 'cjs', supported: { 'dynamic-import': false } })).code;
  } catch {
    return null;
  } finally {
    await esbuild.stop();
    restoreNonBlocking();
  }
}

/** Returns the text of one self-contained file that holds the bundled module, and has the same hash on any host. */
export async function portableModule(path: string): Promise<string> {
  const bundle = await bundleModule(pathToFileURL(path));
  if (bundle.packages.length === 0) return printBuiltModule(bundle, basename(path));
  const message = `${path} cannot be sent to other hosts: it imports the native package ${bundle.packages[0]?.name}`;
  throw new ScriptoriumError('BAD_OPTION', message);
}

const SETTINGS = {
  bundle: true,
  write: false,
  metafile: true,
  platform: 'node',
  format: 'esm',
  // The target is fixed, so that workers on different versions of Node.js make the same bundle, and can all run it.
  target: 'node20.19',
  // Resolve packages as Node.js does. By default, esbuild would also use the export condition `module`.
  conditions: [] as string[],
  outfile: 'bundle.js',
  sourcemap: 'external',
  sourcesContent: false,
  legalComments: 'none',
  logLevel: 'silent',
  ignoreAnnotations: true,
  loader: { '.wasm': 'binary' },
  banner: { js: `const require = globalThis.${HOST_REQUIRE};` },
  // A fake location keeps the module from finding and reading the files beside it, which the hash does not cover.
  define: {
    'import.meta.url': JSON.stringify(`file://${NOWHERE}/module.js`),
    'import.meta.filename': JSON.stringify(`${NOWHERE}/module.js`),
    'import.meta.dirname': JSON.stringify(NOWHERE),
    __filename: JSON.stringify(`${NOWHERE}/module.js`),
    __dirname: JSON.stringify(NOWHERE),
  },
} as const satisfies Esbuild.BuildOptions;

/**
 * Returns a plugin that keeps scriptorium itself and native packages out of the bundle, by replacing their imports with
 * `require` calls. A native package is required as `name@version`, and is added to `packages`.
 */
function externals(directory: string, packages: Map<string, NativePackage>): Esbuild.Plugin {
  const natives = new Map<string, ReturnType<typeof nativePackageAt>>();
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onResolve({ filter: /^[^./]/ }, async ({ path, resolveDir, kind, pluginData, namespace }) => {
      if (pluginData === EXTERNAL || kind === 'entry-point' || isBuiltin(path)) return undefined;
      if (namespace === EXTERNAL) return { external: true };
      if (isOwnPackage(path)) return { path, namespace: EXTERNAL };
      if (path.startsWith('file:')) return { path: realpathSync(fileURLToPath(path)) };
      const found = await build.resolve(path, { resolveDir, kind, pluginData: EXTERNAL });
      const [, root, installedAs = ''] = /^(.*\/node_modules\/((?:@[^/]+\/)?[^/]+))\//.exec(found.path) ?? [];
      if (root === undefined || !`${path}/`.startsWith(`${installedAs}/`)) return undefined;
      if (!natives.has(root)) natives.set(root, nativePackageAt(root));
      const native = natives.get(root);
      if (!native) return undefined;
      const id = `${native.name}@${native.version}`;
      packages.set(id, { ...native, directory: relative(directory, root) });
      return { path: `${id}${path.slice(installedAs.length)}`, namespace: EXTERNAL };
    });
    build.onLoad({ filter: /^/, namespace: EXTERNAL }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  };
  return { name: EXTERNAL, setup };
}

/** Returns a plugin that appends each import of a package or of a Node.js module to `imports`. */
function noteImports(imports: Import[]): Esbuild.Plugin {
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onResolve({ filter: /^[^./]/, namespace: 'file' }, ({ path, importer }) => {
      imports.push({ specifier: path, importer });
      return undefined;
    });
  };
  return { name: 'imports', setup };
}

function reportPaths(onPath: (path: string) => void): Esbuild.Plugin {
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onResolve(
      { filter: /^[./]/ },
      ({ path, resolveDir }) => void onPath(join(resolve(resolveDir, path), 'index')),
    );
    build.onLoad({ filter: /^/, namespace: 'file' }, ({ path }) => void onPath(path));
  };
  return { name: 'paths', setup };
}

/**
 * Removes the file paths that esbuild writes into comments and into the labels of its module wrappers. No line is added
 * or removed, so the source map stays valid.
 */
function withoutPaths(text: string, paths: readonly string[]): string {
  const known = new Set(paths);
  return text
    .replaceAll(/^\/\/ (.+)$/gm, (line, path) => (known.has(path) ? '//' : line))
    .replaceAll(/^( {2}(?:async )?)("(?:[^"\\\n]|\\.)+")(?=\(.*\) \{$)/gm, (line, start, label) =>
      known.has(parseLabel(label)) ? `${start}"module"` : line,
    );
}

/** Reprints a bundle with the given options. The returned source map points to the same original files as `map`. */
function printAgain(
  esbuild: typeof Esbuild,
  text: string,
  map: string,
  options: Pick<Esbuild.TransformOptions, 'minifyWhitespace' | 'define' | 'banner'>,
): Promise<{ code: string; map: string }> {
  const { target, sourcemap, sourcesContent, legalComments, logLevel } = SETTINGS;
  const withMap = `${text}//# sourceMappingURL=data:application/json;base64,${Buffer.from(map).toString('base64')}`;
  return esbuild.transform(withMap, { ...options, target, sourcemap, sourcesContent, legalComments, logLevel });
}

function parseLabel(label: string): string {
  try {
    return JSON.parse(label);
  } catch {
    return label;
  }
}

function reasonOf(error: unknown, directory: string): string {
  const first = (error as Partial<Esbuild.BuildFailure>).errors?.[0];
  if (first === undefined) return error instanceof Error ? error.message : String(error);
  const { text, location } = first;
  return location === null
    ? text
    : `${text} (${join(directory, location.file)}:${location.line}:${location.column + 1})`;
}
