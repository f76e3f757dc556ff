/**
 * Bundles a state machine's module with all that it imports. Nothing in the text of a bundle may depend on the directory or
 * the host: workers compare its hash.
 */

import { realpathSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../../base/errors.ts';
import { restoreNonBlocking } from '../../base/line-output.ts';
import {
  type Bundle,
  type CallLocation,
  HOST_REQUIRE,
  hashOf,
  isOwnPackage,
  type NativePackage,
  NOWHERE,
  runtimeOf,
  withSettings,
} from './code.ts';
import { type Esbuild, privateEsbuild } from './programs/esbuild.ts';
import { nativePackageAt } from './programs/native-packages.ts';

const EXTERNAL = 'external';

/**
 * Bundles a state machine's module as a worker does. `onPath` hears of each file before it is read, and of each that a
 * relative import may mean, even if it is missing.
 * @example const { hash } = await bundleModule(new URL('./machine.js', import.meta.url));
 * @throws STATE_MACHINE_FAILED if a file is missing or has an error; the message says where.
 */
export async function bundleModule(module: URL, onPath?: (path: string) => void): Promise<Bundle> {
  return (await build(module.href, async () => ({ entry: realpathSync(fileURLToPath(module)) }), onPath)).bundle;
}

/**
 * Bundles one call that makes a state machine with what it depends on, and without the rest of its application.
 * @param stack - The call, and then those that have led to it. If it depends on the parameters of a function that returns its
 * value, the call of that function is bundled. `module` is the file of the call that was taken.
 * @param main - The path of the application's first file. With it, changes that the call's importers make are seen too.
 * @example const { module, bundle } = await bundleCall([{ path: '/app/server.js', line: 4, column: 17 }]);
 * @throws BAD_OPTION if it depends on the process or the running application; STATE_MACHINE_FAILED as `bundleModule` does.
 */
export async function bundleCall(
  stack: readonly CallLocation[],
  main?: string,
): Promise<{ module: URL; bundle: Bundle }> {
  const { moduleOfCall } = await import('./slice/module-of-call.ts');
  return await build(`in ${stack[0]?.path}`, (esbuild) => moduleOfCall(esbuild, stack, main));
}

/** `read` names the first file, and may give a text that stands in for it. */
async function build(
  name: string,
  read: (esbuild: typeof Esbuild) => Promise<{ entry: string; text?: string }>,
  onPath?: (path: string) => void,
): Promise<{ module: URL; bundle: Bundle }> {
  const esbuild = privateEsbuild();
  let directory = '';
  try {
    const { entry, text: contents } = await read(esbuild);
    directory = dirname(entry);
    const packages = new Map<string, NativePackage>();
    const { outputFiles, metafile } = await esbuild.build({
      ...SETTINGS,
      absWorkingDir: directory,
      ...(contents === undefined
        ? { entryPoints: [entry] }
        : { stdin: { contents, resolveDir: directory, sourcefile: 'inline-machine.mjs' } }),
      plugins: [externals(directory, packages), ...(onPath ? [reportPaths(onPath)] : [])],
    });
    const output = (ending: string): string => outputFiles.find(({ path }) => path.endsWith(ending))?.text ?? '';
    const built = { text: withoutPaths(output('.js'), Object.keys(metafile.inputs)), map: output('.js.map') };
    const runtime = await runtimeOf(built);
    const { text: bare, map } = runtime === null ? built : await withoutLayout(esbuild, built);
    const text = runtime?.seal(bare) ?? bare;
    return {
      module: pathToFileURL(entry),
      bundle: { hash: hashOf(text), text, map, packages: [...packages.values()] },
    };
  } catch (cause) {
    if (cause instanceof ScriptoriumError) throw cause;
    const message = `the state machine ${name} cannot be loaded: ${reasonOf(cause, directory)}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed', cause });
  } finally {
    await esbuild.stop();
    restoreNonBlocking();
  }
}

/**
 * A bundle as the body of a CommonJS module. Null if it cannot be one, because it has `await` at the top level.
 * @example const body = await asCommonJs(await bundleModule(new URL('./machine.js', import.meta.url)));
 * @throws Never.
 */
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

/** A module with all that it imports, as the text of one file that can be bundled again on another host. */
export async function portableModule(path: string): Promise<string> {
  const { text, packages } = await bundleModule(pathToFileURL(path));
  if (packages.length === 0) return text.slice(text.indexOf('\n') + 1); // without the banner, which would hide `require`
  const message = `${path} cannot be sent to other hosts: it imports the native package ${packages[0]?.name}`;
  throw new ScriptoriumError('BAD_OPTION', message);
}

/** The hash of the code of workers that were given `portableModule` as a file `.mjs`; null if there can be none. */
export async function portableHash(path: string, settings?: string): Promise<string | null> {
  const text = await portableModule(path).catch(() => null);
  return (
    text && withSettings((await build(path, async () => ({ entry: realpathSync(path), text }))).bundle, settings).hash
  );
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

/**
 * esbuild keeps some line breaks and comments of the source, by which a formatter would make new code. Bundles without a
 * runtime keep them: their hashes are in the logs of state machines that have no snapshot, and so cannot be deployed again.
 */
async function withoutLayout(
  esbuild: typeof Esbuild,
  { text, map }: Pick<Bundle, 'text' | 'map'>,
): Promise<Pick<Bundle, 'text' | 'map'>> {
  const { target, sourcemap, sourcesContent, legalComments, logLevel } = SETTINGS;
  const print = (from: { code: string; map: string }, minifyWhitespace: boolean) =>
    esbuild.transform(
      `${from.code}//# sourceMappingURL=data:application/json;base64,${Buffer.from(from.map).toString('base64')}`,
      { minifyWhitespace, target, sourcemap, sourcesContent, legalComments, logLevel },
    );
  // Dense text will not do: a failing `assert` of Node.js 24 parses its line, and throws a SyntaxError if that begins in a template.
  const uniform = await print(await print({ code: text, map }, true), false);
  return { text: uniform.code, map: uniform.map };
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
