/** Runs a program in the state machine's thread. Of a bundle, it reads nothing from the disk but native packages. */
import { existsSync, realpathSync } from 'node:fs';
import { createRequire, isBuiltin, SourceMap } from 'node:module';
import { dirname, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type Bundle, HOST_REQUIRE, isOwnPackage, NOWHERE, type Program, runtimeOf } from '../code.ts';
import { exportedMachine } from './exported-machine.ts';
import { findPackage } from './native-packages.ts';

const ownRequire = createRequire(import.meta.url);
/** For each bundle that was loaded, by its name in stack traces: tells the user's file and line. */
const locators = new Map<string, (line: number, column: number) => string | null>();
let loads = 0;

/**
 * Returns the state machine that is exported by a new instance of a bundle. It replaces globals, so call it in a thread of its own.
 * `home`: URL of the module, from where native packages are looked for. `mayBeLogged`: as for `exportedMachine`.
 * @throws What the module's top level throws.
 */
export async function loadProgram(program: Program, home: string, mayBeLogged = false): Promise<unknown> {
  if ('module' in program) return (await import(program.module)).default;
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

/** Adds the remedy to the error of a bundle that has looked for a file beside its module. */
export function rethrowExplained(error: unknown): never {
  if (!(error instanceof Error)) throw error;
  error.message = error.message.replaceAll(/data:text\/javascript;base64,[\w+/=]*/g, 'the bundle');
  if (error.message.includes(NOWHERE))
    error.message += '; a state machine is bundled and cannot open files beside it, so `import` the file';
  throw error;
}

function requireFor({ packages }: Bundle, directory: string): (specifier: string) => unknown {
  const natives = packages.map((one) => ({ id: `${one.name}@${one.version}`, load: findPackage(one, directory) }));
  return (specifier) => {
    if (isBuiltin(specifier) || isOwnPackage(specifier)) return ownRequire(specifier);
    const native = natives.find(({ id }) => `${specifier}/`.startsWith(`${id}/`));
    if (native !== undefined) return native.load(specifier.slice(native.id.length));
    const message = `Cannot find module '${specifier}': a state machine is bundled, so name its imports by constant strings`;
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
