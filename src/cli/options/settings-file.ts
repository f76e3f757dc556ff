/** Reads the settings file: TOML with one table per command. Unknown names are errors, to reveal misspelt ones. */
import { readFileSync } from 'node:fs';
import { parse, TomlError } from 'smol-toml';
import { nearest } from '../../base/options.ts';
import { badOption } from './options.ts';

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

export function readSettingsFile(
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
