/** The options with which a worker runs an engine in place of a state machine. The engine comes from another package. */

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { EnginePackage } from '../../node/worker/engine.ts';
import { badOption, type Option, refuse, repeatedIn, type Settings, text } from './options.ts';

const checked = (given: unknown): string =>
  typeof given === 'string' && /^[\w-]+=./s.test(given) ? given : refuse(given, 'NAME=VALUE');

const engineOption: Option<readonly string[]> = {
  kind: 'list',
  placeholder: 'name=value',
  description:
    "An option for --engine, which the engine's own manual explains; repeat the flag, or separate options with semicolons.",
  defaultValue: [],
  parse: (given) => repeatedIn(given).map(checked),
};

export const engineOptions = {
  engine: text({ placeholder: 'module', rule: 'a package or a file', test: (value) => value !== '' })({
    description:
      'Package or file of an engine that holds the state in place of a state machine, such as scriptorium-redis.',
  }),
  engineOption,
};

/** Splits each value of `--engine-option` into its name and its value. */
export const pairsIn = (options: readonly string[]): (readonly [name: string, value: string])[] =>
  options.map((text) => [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)]);

/** Finds a file, a package of the current project, or a package that is installed beside this one. */
function locate(name: string): string | null {
  if (/^\.{0,2}\/|\.[cm]?js$/.test(name) && existsSync(name)) return resolve(name);
  for (const from of [resolve('package.json'), import.meta.url])
    try {
      return createRequire(from).resolve(name);
    } catch {
      // The next place may have the package.
    }
  return null;
}

/** Loads what `--engine` names. Resolves with null without that flag, and rejects with BAD_OPTION. */
export async function loadEngine(
  settings: Settings<typeof engineOptions> & { readonly machine: string | undefined },
): Promise<EnginePackage | null> {
  const { engine: name, machine } = settings;
  if (name === undefined && settings.engineOption.length > 0) throw badOption('--engine-option requires --engine');
  if (name === undefined) return null;
  if (machine !== undefined) throw badOption('--engine cannot be combined with --machine');
  const forRedis = 'for Redis, install the package scriptorium-redis and give --engine scriptorium-redis';
  const path = locate(name);
  if (path === null) throw badOption(`--engine: there is no file or installed package ${name}; ${forRedis}`);
  const loaded = await import(pathToFileURL(path).href).catch(({ message }: Error) => {
    throw badOption(`--engine: ${name} cannot be loaded (${message}); ${forRedis}`);
  });
  const { open, addressOptions } = loaded.default ?? {};
  if (typeof open !== 'function' || !Array.isArray(addressOptions))
    throw badOption(`--engine: the default export of ${name} is no EnginePackage; ${forRedis}`);
  return loaded.default;
}
