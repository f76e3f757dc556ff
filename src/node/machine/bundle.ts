/**
 * Bundles a state machine's module with all that it imports. Nothing in the text of a bundle may depend on the directory or
 * the host: workers compare its hash.
 */

import { readFileSync, realpathSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../../base/errors.ts';
import { restoreNonBlocking } from '../../base/line-output.ts';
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
 * Bundles a state machine's module. Every way to name a machine leads here, so the same checks hold for all. A module that
 * `scriptorium build` has made is only read, and needs no bundler. `onPath` hears of each file before it is read, and of each that
 * a relative import may mean, even if it is missing.
 * @throws BAD_OPTION if the machine is not a module of its own, or is a typed one that uses its host. STATE_MACHINE_FAILED if a
 * file is missing or has an error; the message says where.
 */
export async function bundleModule(module: URL, onPath?: (path: string) => void): Promise<Bundle> {
  let directory = '';
  try {
    const entry = realpathSync(fileURLToPath(module));
    directory = dirname(entry);
    if (await isBuiltModule(entry)) return await readBuiltModule(entry);
    return await bundleSource(entry, onPath).catch((error: unknown) => {
      // A whole application often cannot be bundled, and may run where there is no bundler. That is not what its user must fix.
      if (!(error instanceof ScriptoriumError)) checkOwnModule(entry, readFileSync(entry, 'utf8'));
      throw error;
    });
  } catch (cause) {
    if (cause instanceof ScriptoriumError) throw cause;
    const message = `the state machine ${module.href} cannot be loaded: ${reasonOf(cause, directory)}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed', cause });
  }
}

async function bundleSource(entry: string, onPath?: (path: string) => void): Promise<Bundle> {
  const esbuild = privateEsbuild();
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
    // Only now is the machine known to be a typed one, whose libraries must not reach the environment through an import either.
    const importsProcess = imports.some(({ specifier }) => PROCESS_MODULE.test(specifier));
    const joined = importsProcess ? await joinFiles(esbuild, entry, [PROCESS_AS_GLOBAL, ...plugins]) : built;
    // esbuild keeps some line breaks and comments of the source, by which a formatter would make new code. So the text is printed
    // without any, and then in one layout. Bundles without a runtime keep theirs: their hashes are in the logs of state machines
    // that have no snapshot, and so cannot be deployed again.
    const dense = await printAgain(esbuild, joined.text, joined.map, {
      minifyWhitespace: true,
      define: MARK_HOST_GLOBALS,
    });
    checkHostAccess(dense, imports, directory);
    // Dense text will not do: a failing `assert` of Node.js 24 parses its line, and throws a SyntaxError if that begins in a template.
    const { code, map } = await printAgain(esbuild, dense.code, dense.map, unmarkHostGlobals(dense.code));
    const text = runtime.seal(code);
    return { hash: hashOf(text), text, map, packages: [...packages.values()] };
  } finally {
    await esbuild.stop();
    restoreNonBlocking();
  }
}

/** Has esbuild join the module with all that it imports. */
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

/** A bundle as the body of a CommonJS module. Null if it cannot be one, because it has `await` at the top level. */
export async function asCommonJs({ text }: Bundle): Promise<string | null> {
  const esbuild = privateEsbuild();
  try {
    return (await esbuild.transform(text, { format: 'cjs', supported: { 'dynamic-import': false } })).code;
  } catch {
    return null;
  } finally {
    await esbuild.stop();
    restoreNonBlocking();
  }
}

/** A module with all that it imports, as the text of one file that has the same hash on another host. */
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
  // A fixed target, so that workers on different versions of Node.js make the same bundle and can run each other's.
  target: 'node20.19',
  // What Node.js itself would load; the default also has the condition `module`.
  conditions: [] as string[],
  outfile: 'bundle.js',
  sourcemap: 'external',
  sourcesContent: false,
  legalComments: 'none',
  logLevel: 'silent',
  ignoreAnnotations: true,
  loader: { '.wasm': 'binary' },
  banner: { js: `const require = globalThis.${HOST_REQUIRE};` },
  // Files beside the module are not covered by the hash, so the module is not told where it lies.
  define: {
    'import.meta.url': JSON.stringify(`file://${NOWHERE}/module.js`),
    'import.meta.filename': JSON.stringify(`${NOWHERE}/module.js`),
    'import.meta.dirname': JSON.stringify(NOWHERE),
    __filename: JSON.stringify(`${NOWHERE}/module.js`),
    __dirname: JSON.stringify(NOWHERE),
  },
} as const satisfies Esbuild.BuildOptions;

/** Leaves out this package and native ones. In their place, the bundle has a line with their name and version. */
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

/** esbuild names each file's path in a comment, and in the label of its wrapper. Lines keep their numbers. */
function withoutPaths(text: string, paths: readonly string[]): string {
  const known = new Set(paths);
  return text
    .replaceAll(/^\/\/ (.+)$/gm, (line, path) => (known.has(path) ? '//' : line))
    .replaceAll(/^( {2}(?:async )?)("(?:[^"\\\n]|\\.)+")(?=\(.*\) \{$)/gm, (line, start, label) =>
      known.has(labelled(label)) ? `${start}"module"` : line,
    );
}

/** The new source map leads to the same sources as `map`. */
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

function labelled(label: string): string {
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
