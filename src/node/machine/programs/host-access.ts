/**
 * Prevents a typed state machine from using the host that it runs on: environment, process, files and network.
 *
 * All workers must compute the same results, also in a replay months later. A machine that takes a price from
 * `process.env` works until the variable differs somewhere, and then halts the cluster. A guard at run time would
 * notice the access only when a command executes it. So this file checks all of the code in advance, during bundling
 * (see ../bundle.ts). Bundles that a cluster has already stored are not checked again.
 *
 * Host access in the user's own files is refused. Libraries often read a variable such as `NODE_ENV`, so host access in
 * a library is accepted, but the library sees an empty `process.env`. This check catches mistakes; it is not a sandbox.
 *
 * To find the accesses, esbuild first replaces each use of a host global with a marker, such as `__host0_fetch` for
 * `fetch`. `checkHostAccess` searches for the markers, and looks up in the source map which file each one comes from.
 * The markers are then turned back into globals (`unmarkHostGlobals`).
 */
import { readFileSync } from 'node:fs';
import { isBuiltin, SourceMap } from 'node:module';
import { resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Esbuild } from './esbuild.ts';

export const HOST_GLOBALS = ['process', 'navigator', 'fetch', 'WebSocket', 'localStorage'];
const GLOBAL_OBJECTS = ['globalThis', 'global'];
/** The properties of `process` that are allowed, because they bring no data into the state machine. */
export const ALLOWED_PROCESS_PROPERTIES = ['stdout', 'stderr', 'emitWarning', 'exit'];
/**
 * The Node.js modules that a machine may import. Most only compute. The others offer clocks, randomness or timers,
 * whose use is guarded at run time.
 */
const ALLOWED_MODULES =
  /^(node:)?(assert|buffer|console|crypto|events|path|perf_hooks|querystring|stream|string_decoder|timers|url|util|v8|zlib)(\/|$)/;

/** Each spelling of a host global, such as `globalThis.fetch`, with the marker that replaces it during the check. */
const MARKS = HOST_GLOBALS.flatMap((name) =>
  [name, ...GLOBAL_OBJECTS.map((owner) => `${owner}.${name}`)].map((written, way) => ({
    name,
    written,
    mark: `__host${way}_${name}`,
  })),
);
const MARKED_USE = /(typeof )?\b__host\d_(\w+)(?:\??\.(\w+))?/g;

/**
 * A value for esbuild's option `define` that replaces each use of a host global with its marker. esbuild understands
 * scopes, so local variables of the same name are left alone. `checkHostAccess` then searches for the markers.
 */
export const MARK_HOST_GLOBALS = Object.fromEntries(MARKS.map(({ written, mark }) => [written, mark]));

const PROCESS_VIEW = '__processWithoutEnvironment';
const DECLARE_PROCESS_VIEW = `var ${PROCESS_VIEW} = new Proxy(process, { get: (real, key) => key === "env" ? {} : real[key] });`;

/**
 * Returns esbuild options that turn the markers back into globals. They also give libraries an empty environment, by
 * replacing `process.env` with `{}`. That replacement misses code like `const { env } = process`. So if the bundle uses
 * `process` itself as a value, every `process` is replaced by a proxy whose `env` is empty.
 * @param marked - The text of the bundle with the markers.
 */
export function unmarkHostGlobals(marked: string): { define: Record<string, string>; banner: string } {
  const needsView = [...marked.matchAll(MARKED_USE)].some(
    ([, isTypeOf, name, property]) => name === 'process' && property === undefined && isTypeOf === undefined,
  );
  const define: Record<string, string> = {};
  for (const { name, written, mark } of MARKS) {
    define[mark] = name === 'process' && needsView ? PROCESS_VIEW : written;
    if (name === 'process') define[`${mark}.env`] = '{}';
  }
  return { define, banner: needsView ? DECLARE_PROCESS_VIEW : '' };
}

/** Matches the specifiers under which the global `process` can be imported as a module. */
export const PROCESS_MODULE = /^(node:)?process$/;

/** A plugin that resolves an import of `node:process` to the global, so that the import also gets an empty `env`. */
export const PROCESS_AS_GLOBAL: Esbuild.Plugin = {
  name: 'process',
  setup(build) {
    // The path contains `node_modules`, so that `checkHostAccess` treats this stub as a library.
    build.onResolve({ filter: PROCESS_MODULE }, () => ({ path: 'host/node_modules/process', namespace: 'process' }));
    build.onLoad({ filter: /^/, namespace: 'process' }, () => ({ contents: 'module.exports = process;' }));
  },
};

const EMPTY_MAP = btoa(JSON.stringify({ version: 3, sources: [], mappings: '' }));

/**
 * Returns a plugin that keeps esbuild from following the source maps that libraries ship. Such a map may name any path,
 * like `webpack://library/index.js`, and `checkHostAccess` would then mistake the library for the user's own code.
 */
export function ignoreMapsOfLibraries(directory: string): Esbuild.Plugin {
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onLoad({ filter: /\/node_modules\/.*\.[cm]?js$/, namespace: 'file' }, ({ path }) => {
      if (!isLibrary(path, directory)) return undefined;
      const text = readFileSync(path, 'utf8');
      // esbuild uses only the last `sourceMappingURL` comment, and treats an empty map like no map.
      const contents = `${text}\n//# sourceMappingURL=data:application/json;base64,${EMPTY_MAP}`;
      return text.includes('sourceMappingURL=') ? { contents, loader: 'default' } : undefined;
    });
  };
  return { name: 'maps', setup };
}

/**
 * Whether the file at `path` belongs to a library. `directory` is the directory of the machine's module. If the machine
 * is itself installed under node_modules, the files of its own package do not count as a library.
 */
function isLibrary(path: string, directory: string): boolean {
  const ownPackage = /^.*\/node_modules\/(@[^/]+\/)?[^/]+\//.exec(`${directory}/`)?.[0];
  const rest = ownPackage !== undefined && path.startsWith(ownPackage) ? path.slice(ownPackage.length - 1) : path;
  return rest.includes('/node_modules/');
}

/** One `import` or `require` in a file of the bundle. */
export interface Import {
  readonly specifier: string;
  /** The absolute path of the importing file. */
  readonly importer: string;
}

/**
 * Throws BAD_OPTION, naming the file, if any of the user's own files uses a host global or a forbidden Node.js module.
 * @param marked - The bundle that esbuild has produced with `MARK_HOST_GLOBALS`, and its source map.
 * @param directory - The directory of the machine's module. The paths in the source map are relative to it.
 */
export function checkHostAccess(
  marked: { readonly code: string; readonly map: string },
  imports: readonly Import[],
  directory: string,
): void {
  for (const { specifier, importer } of imports)
    if (isBuiltin(specifier) && !ALLOWED_MODULES.test(specifier) && !isLibrary(importer, directory))
      refuse(specifier, importer);

  let map: SourceMap | undefined;
  for (const [lineIndex, line] of marked.code.split('\n').entries())
    for (const { 1: isTypeOf, 2: name = '', 3: property, index } of line.matchAll(MARKED_USE)) {
      if (isTypeOf !== undefined && property === undefined) continue;
      if (name === 'process' && ALLOWED_PROCESS_PROPERTIES.includes(property ?? '')) continue;
      map ??= new SourceMap(JSON.parse(marked.map));
      const source = map.findEntry(lineIndex, index + (isTypeOf?.length ?? 0));
      if (!('originalSource' in source)) continue;
      const path = resolve(directory, decodeURIComponent(source.originalSource));
      if (isLibrary(path, directory)) continue;
      refuse(property === undefined ? name : `${name}.${property}`, `${path}:${source.originalLine + 1}`);
    }
}

function refuse(what: string, place: string): never {
  const problem = `the state machine uses ${what} (${place}), which can differ between workers and between restarts`;
  const remedy =
    'read such values in the application, and give them to the machine as settings: ' +
    'declare `settings: schema` in defineMachine, and pass startNode({ machine, settings }) or --machine-settings. ' +
    'Keep code that only the application needs out of the files that the machine imports';
  throw new ScriptoriumError('BAD_OPTION', `${problem}; ${remedy}`);
}
