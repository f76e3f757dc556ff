/**
 * Keeps the host out of a typed state machine: its environment, its process, its files and its network.
 *
 * All workers must compute the same answers, also in a replay months later. A machine that takes a price from `process.env`
 * works until the variable differs somewhere, and then halts the cluster. The guards that run with a machine could refuse such a
 * read only when a command makes it. So this check is made when the module is bundled. It sees every line before the first
 * command, and code that is in a log already is replayed as it always was.
 *
 * The user's own files are refused. Libraries often look at the environment for a switch such as `NODE_ENV`, so they are let
 * through, and find it empty on every host. This catches mistakes; it is no sandbox.
 */
import { readFileSync } from 'node:fs';
import { isBuiltin, SourceMap } from 'node:module';
import { resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Esbuild } from './esbuild.ts';

const HOST_GLOBALS = ['process', 'navigator', 'fetch', 'WebSocket', 'localStorage'];
const GLOBAL_OBJECTS = ['globalThis', 'global'];
/** What `process` has that brings nothing into the machine. */
const ALLOWED_PROCESS_PROPERTIES = ['stdout', 'stderr', 'emitWarning', 'exit'];
/** The modules of Node.js that only compute, and those whose clock, randomness and timers are guarded when the machine runs. */
const ALLOWED_MODULES =
  /^(node:)?(assert|buffer|console|crypto|events|path|perf_hooks|querystring|stream|string_decoder|timers|url|util|v8|zlib)(\/|$)/;

/** Each way to name one of `HOST_GLOBALS`, and the identifier that stands for it while a bundle is checked. */
const MARKS = HOST_GLOBALS.flatMap((name) =>
  [name, ...GLOBAL_OBJECTS.map((owner) => `${owner}.${name}`)].map((written, way) => ({
    name,
    written,
    mark: `__host${way}_${name}`,
  })),
);
const MARKED_USE = /(typeof )?\b__host\d_(\w+)(?:\??\.(\w+))?/g;

/**
 * For the option `define` of esbuild, which knows scopes: it marks the uses of the globals, and no variable of the same name.
 * `checkHostAccess` looks for the marks.
 */
export const MARK_HOST_GLOBALS = Object.fromEntries(MARKS.map(({ written, mark }) => [written, mark]));

const PROCESS_VIEW = '__processWithoutEnvironment';
const DECLARE_PROCESS_VIEW = `var ${PROCESS_VIEW} = new Proxy(process, { get: (real, key) => key === "env" ? {} : real[key] });`;

/**
 * Options of esbuild that take the marks away again, and give libraries their empty environment. Where the text says
 * `process.env`, that is simply replaced. A library may also pass `process` on as a value, as in `const { env } = process`.
 * Its bundle then gets a view of the process in which `env` is empty.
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

/** The names by which Node.js gives out the global `process` as a module. */
export const PROCESS_MODULE = /^(node:)?process$/;

/** A plugin that answers an import of that module with the global, so that the same marks and the same view apply to it. */
export const PROCESS_AS_GLOBAL: Esbuild.Plugin = {
  name: 'process',
  setup(build) {
    // By this path, `checkHostAccess` takes it for a library.
    build.onResolve({ filter: PROCESS_MODULE }, () => ({ path: 'host/node_modules/process', namespace: 'process' }));
    build.onLoad({ filter: /^/, namespace: 'process' }, () => ({ contents: 'module.exports = process;' }));
  },
};

const EMPTY_MAP = btoa(JSON.stringify({ version: 3, sources: [], mappings: '' }));

/**
 * Keeps esbuild from following the source maps that libraries ship. Those may name any place, such as `webpack://library/index.js`,
 * and the library would then pass for the user's own code.
 */
export function ignoreMapsOfLibraries(directory: string): Esbuild.Plugin {
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onLoad({ filter: /\/node_modules\/.*\.[cm]?js$/, namespace: 'file' }, ({ path }) => {
      if (!isLibrary(path, directory)) return undefined;
      const text = readFileSync(path, 'utf8');
      // Only the last such comment counts, and an empty map is the same as none.
      const contents = `${text}\n//# sourceMappingURL=data:application/json;base64,${EMPTY_MAP}`;
      return text.includes('sourceMappingURL=') ? { contents, loader: 'default' } : undefined;
    });
  };
  return { name: 'maps', setup };
}

/** `directory` is that of the machine's module. A machine may itself be installed as a package, whose files are then no library. */
function isLibrary(path: string, directory: string): boolean {
  const ownPackage = /^.*\/node_modules\/(@[^/]+\/)?[^/]+\//.exec(`${directory}/`)?.[0];
  const rest = ownPackage !== undefined && path.startsWith(ownPackage) ? path.slice(ownPackage.length - 1) : path;
  return rest.includes('/node_modules/');
}

/** One `import` or `require` in a file of the bundle. */
export interface Import {
  readonly specifier: string;
  /** The absolute path of the file that has it. */
  readonly importer: string;
}

/**
 * Throws BAD_OPTION, with the place, if one of the user's own files uses the host.
 * @param marked - A bundle that was printed with `MARK_HOST_GLOBALS`, and its source map, whose paths start at `directory`.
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
    'read such values in the application, and give them to the machine as settings: declare `settings: schema` in defineMachine, and ' +
    'pass startNode({ machine, settings }) or --machine-settings. Keep code that only the application needs out of the files that the machine imports';
  throw new ScriptoriumError('BAD_OPTION', `${problem}; ${remedy}`);
}
