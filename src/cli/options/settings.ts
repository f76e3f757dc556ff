/** Finds the value of each option. Tried in this order: flag, environment variable, settings file, default. */
import { type Option, type Options, parseOption, type Settings } from './options.ts';
import { readSettingsFile } from './settings-file.ts';

export interface Sources {
  readonly command: string;
  /** Name of a command's table in the settings file → the options of this command. */
  readonly commands: Readonly<Record<string, Options>>;
  readonly flags: Readonly<Record<string, unknown>>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly file: string | undefined;
}

export interface Resolved<O extends Options> {
  readonly settings: Settings<O>;
  /** Option name → source of the value: `flag`, name of the environment variable, settings file, or `default`. */
  readonly origins: Readonly<Record<string, string>>;
}

export const dashed = (name: string): string => name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/** An option's environment variable, such as `SCRIPTORIUM_DIR` for `--dir` or `SCRIPTORIUM_DEV_DIR` for `dev --dir`. */
export const variable = (name: string, command?: string): string =>
  ['scriptorium', ...(command === undefined ? [] : [command]), dashed(name)]
    .join('_')
    .replaceAll('-', '_')
    .toUpperCase();

function fits(option: Option<unknown>, given: string): boolean {
  try {
    option.parse(given);
    return true;
  } catch {
    return false;
  }
}

/**
 * True if an environment variable is meant for another command. For example, `SCRIPTORIUM_WORKERS=3` sets the number of
 * workers for `dev`. The `status` command ignores this value, because its option `workers` takes addresses.
 */
function isForAnother(option: Option<unknown>, given: string, namesakes: readonly Option<unknown>[]): boolean {
  const taken = namesakes.filter((other) => fits(other, given));
  return taken.some(({ kind }) => kind === 'switch')
    ? option.kind !== 'switch'
    : !fits(option, given) && taken.length > 0;
}

export function resolveSettings<O extends Options>(options: O, sources: Sources): Resolved<O> {
  const names = Object.keys(options);
  const { file, command, commands, environment } = sources;
  const table = file === undefined ? {} : readSettingsFile(file, command, Object.keys(commands), names.map(dashed));
  const origins: Record<string, string> = {};
  const settings: Record<string, unknown> = {};
  for (const [name, option] of Object.entries(options)) {
    const own = variable(name, command);
    const shared = variable(name);
    const given = environment[shared];
    const namesakes = Object.values(commands).flatMap((other) => other[name] ?? []);
    const forAnother = given !== undefined && isForAnother(option, given, namesakes);
    const candidates: readonly (readonly [unknown, string, string])[] = [
      [sources.flags[name], 'flag', `--${dashed(name)}`],
      [environment[own], own, own],
      [forAnother ? undefined : given, shared, shared],
      [table[dashed(name)], `${file}`, `${file}: ${dashed(name)}`],
    ];
    const found = candidates.find(([value]) => value !== undefined);
    origins[name] = found?.[1] ?? 'default';
    settings[name] = found === undefined ? option.defaultValue : parseOption(option, found[0], found[2]);
  }
  // The type cast is safe, because each option has checked and converted its own value.
  return { settings: settings as Settings<O>, origins };
}
