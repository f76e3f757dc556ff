/**
 * Finds the value of each option of a command. The first of these sources that has a value wins: the flag, the
 * environment variable, the settings file, the default.
 */

import { existsSync, readFileSync } from 'node:fs';
import { parse, TomlError } from 'smol-toml';
import { nearest } from '../../base/options.ts';
import { badOption, type Options, parseOption, type Settings } from './options.ts';

export interface Sources {
  /** The command's table in the settings file, such as `members-add`. */
  readonly command: string;
  /** The tables that a settings file may have: one for each command. */
  readonly tables: readonly string[];
  readonly flags: Readonly<Record<string, unknown>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Path of the settings file, if there is one. */
  readonly file: string | undefined;
}

export interface Resolved<O extends Options> {
  readonly settings: Settings<O>;
  /**
   * Where the value of each option came from, by option name: `flag`, the name of the environment variable, the path of
   * the settings file, or `default`.
   */
  readonly origins: Readonly<Record<string, string>>;
}

/** Converts the name of an option to the spelling of its flag: `basePort` becomes `base-port`. */
export const dashed = (name: string): string => name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/**
 * Returns the environment variable for a flag, such as `SCRIPTORIUM_DEV_DIR` for `dev --dir`. The name always includes
 * the command. Otherwise a variable that the user had set for `status` would also apply to `bench`, which could then
 * put load on a production cluster.
 */
export const variable = (command: string, name: string): string =>
  `scriptorium-${command}-${dashed(name)}`.replaceAll('-', '_').toUpperCase();

const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function readToml(path: string): Record<string, unknown> {
  try {
    return parse(readFileSync(path, 'utf8'));
  } catch (error) {
    if (error instanceof TomlError)
      throw badOption(`${path}:${error.line}:${error.column}: ${error.message.split('\n')[0]}`);
    throw badOption(`cannot read the settings file ${path}: ${error instanceof Error ? error.message : error}`);
  }
}

/**
 * Returns the value of `key` in the table `command` of a settings file, so that one command can look at a setting of
 * another. Returns undefined if the file or the key is missing, or if the value is not a string. The value is not
 * validated here, but when `command` itself runs.
 */
export function textInFile(path: string, command: string, key: string): string | undefined {
  const table = existsSync(path) ? readToml(path)[command] : undefined;
  const value = isTable(table) ? table[key] : undefined;
  return typeof value === 'string' ? value : undefined;
}

/** Returns the table of `command` from a TOML settings file. Unknown tables and keys are errors, to reveal typos. */
function readSettingsFile(
  path: string,
  command: string,
  commands: readonly string[],
  keys: readonly string[],
): Readonly<Record<string, unknown>> {
  const tables = readToml(path);
  for (const [name, value] of Object.entries(tables)) {
    if (!commands.includes(name)) throw badOption(`${path}: unknown table or key "${name}"${nearest(name, commands)}`);
    if (!isTable(value)) throw badOption(`${path}: "${name}" must be a table: [${name}]`);
  }
  const table = tables[command];
  if (!isTable(table)) return {};
  for (const key of Object.keys(table))
    if (!keys.includes(key)) throw badOption(`${path}: unknown key "${key}" in [${command}]${nearest(key, keys)}`);
  return table;
}

/** Returns the parsed value of each option, and where that value came from. Throws BAD_OPTION if a value is invalid. */
export function resolveSettings<O extends Options>(options: O, sources: Sources): Resolved<O> {
  const names = Object.keys(options);
  const { file, command, tables, environment } = sources;
  const table = file === undefined ? {} : readSettingsFile(file, command, tables, names.map(dashed));
  const origins: Record<string, string> = {};
  const settings: Record<string, unknown> = {};
  for (const [name, option] of Object.entries(options)) {
    const own = variable(command, name);
    // Each candidate is a triple: the value, its origin as `--print-config` shows it, and how an error names it.
    const candidates: readonly (readonly [unknown, string, string])[] = [
      [sources.flags[name], 'flag', `--${dashed(name)}`],
      [environment[own], own, own],
      [table[dashed(name)], `${file}`, `${file}: ${dashed(name)}`],
    ];
    const found = candidates.find(([value]) => value !== undefined);
    origins[name] = found?.[1] ?? 'default';
    settings[name] = found === undefined ? option.defaultValue : parseOption(option, found[0], found[2]);
  }
  // The type cast is safe, because each option has checked and converted its own value.
  return { settings: settings as Settings<O>, origins };
}
