/**
 * Loads a state machine's code into the current thread. A bundle is evaluated from memory, and only its native packages
 * are read from disk. Stack traces are mapped back to the user's source files.
 */
import { existsSync, realpathSync } from 'node:fs';
import { createRequire, isBuiltin, SourceMap } from 'node:module';
import { dirname, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type Bundle, HOST_REQUIRE, isOwnPackage, NOWHERE, type Program, runtimeOf } from '../code.ts';
import { exportedMachine } from './exported-machine.ts';
import { findPackage } from './native-packages.ts';

const ownRequire = createRequire(import.meta.url);
/** For each loaded bundle, by its name in stack traces: a function that maps a position to the user's file and line. */
const locators = new Map<string, (line: number, column: number) => string | null>();
/**
 * Counts the loads. The count is appended to each bundle's text as a comment, which makes the text unique. Otherwise
 * `import` would return its cached instance of the module.
 */
let loads = 0;

/**
 * Evaluates a program, and returns the state machine's factory that it exports. Each call makes a new instance of a
 * bundle. This function replaces globals, so call it only in a thread that is reserved for the state machine.
 * @param home - The URL of the worker's module. The search for native packages starts in its directory.
 * @param mayBeLogged - Pass true if the code may come from the replicated log. Old code in the log must still load, so
 *   the flag selects an older rule: a default export wins over any other state machine that the module exports.
 * @throws What the module's top level throws.
 */
export async function loadProgram(program: Program, home: string, mayBeLogged = false): Promise<unknown> {
  if ('module' in program) {
    const builtIn = await import(program.module);
    return program.version === undefined ? builtIn.default : builtIn.factoryOfVersion(program.version);
  }
  const path = fileURLToPath(home);
  const directory = dirname(existsSync(path) ? realpathSync(path) : path);
  const name = `bundle-${program.hash}`;
  locators.set(name, locator(program, directory));
  Error.prepareStackTrace = stackWithSources;
  Object.assign(globalThis, { [HOST_REQUIRE]: requireFor(program, directory) });
  const source = Buffer.from(`${program.text}\n// ${++loads}\n//# sourceURL=${name}`).toString('base64');
  const load = () => import(`data:text/javascript;base64,${source}`);
  const runtime = await runtimeOf(program);
  return exportedMachine(await (runtime?.load(program.text, load) ?? load()), mayBeLogged);
}

/** Rethrows an error from loading a bundle. Adds a remedy if the code tried to open a file relative to its module. */
export function rethrowExplained(error: unknown): never {
  if (!(error instanceof Error)) throw error;
  error.message = error.message.replaceAll(/data:text\/javascript;base64,[\w+/=]*/g, 'the bundle');
  if (error.message.includes(NOWHERE))
    error.message += '; a bundled state machine cannot open files next to its module, so `import` the file instead';
  throw error;
}

function requireFor({ packages }: Bundle, directory: string): (specifier: string) => unknown {
  const natives = packages.map((native) => ({
    id: `${native.name}@${native.version}`,
    load: findPackage(native, directory),
  }));
  return (specifier) => {
    if (isBuiltin(specifier) || isOwnPackage(specifier)) return ownRequire(specifier);
    const native = natives.find(({ id }) => `${specifier}/`.startsWith(`${id}/`));
    if (native !== undefined) return native.load(specifier.slice(native.id.length));
    const remedy = 'a state machine is bundled, so name its imports by constant strings';
    const message = `Cannot find module '${specifier}': ${remedy}`;
    throw Object.assign(new Error(message), { code: 'MODULE_NOT_FOUND' });
  };
}

function locator({ map }: Bundle, directory: string): (line: number, column: number) => string | null {
  let parsed: SourceMap | undefined;
  return (line, column) => {
    parsed ??= new SourceMap(JSON.parse(map));
    const entry = parsed.findEntry(line - 1, column - 1);
    if (!('originalSource' in entry)) return null;
    const file = pathToFileURL(resolve(directory, decodeURIComponent(entry.originalSource)));
    return `${file.href}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  };
}

function stackWithSources(error: Error, sites: NodeJS.CallSite[]): string {
  const located = (place: string, name: string, line: string, column: string): string =>
    locators.get(name)?.(Number(line), Number(column)) ?? place;
  const frames = sites.map((site) => `\n    at ${String(site).replace(/(bundle-\w+):(\d+):(\d+)/, located)}`);
  return Error.prototype.toString.call(error) + frames.join('');
}
