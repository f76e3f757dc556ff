/**
 * The kinds of command line options, such as `integer`, `toggle` and `address`.
 *
 * A command declares each option once, in a table such as `{ basePort: integer({ … }) }`. The flag (`--base-port`), the
 * environment variable, the key in the settings file and the help text all follow from that declaration. settings.ts
 * finds the value of an option in those sources, and the option's `parse` checks and converts it.
 */
import { isIP } from 'node:net';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_ID_LENGTH } from '../../core/limits.ts';

export interface Option<T> {
  /** A switch takes no value, a single option takes one value, and a list takes any number of values. */
  readonly kind: 'switch' | 'single' | 'list';
  /**
   * How the help text shows the value, such as `host:port`; empty for a switch. If several commands have the same flag,
   * use the same placeholder in all of them.
   */
  readonly placeholder: string;
  readonly description: string;
  readonly defaultValue: T;
  /** Converts a value from a flag, a variable or the settings file. Calls `refuse` if the value is invalid. */
  parse(given: unknown): T;
}

export type Options = Readonly<Record<string, Option<unknown>>>;
/** The parsed values of a table of options, as a command's `run` gets them. */
export type Settings<O extends Options> = { readonly [K in keyof O]: O[K] extends Option<infer T> ? T : never };

/** Thrown when the value of an option is invalid. `parseOption` adds the name of the option to the message. */
class RuleError extends Error {}

/** Rejects a value from within `Option.parse`. `rule` completes the message "VALUE is not …". */
export const refuse = (given: unknown, rule: string): never => {
  throw new RuleError(`${JSON.stringify(given) ?? String(given)} is not ${rule}`);
};

export const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

/**
 * Parses one value, and throws BAD_OPTION if it is invalid.
 * @param named Where the value came from, such as the name of a flag. The error message begins with this text.
 */
export function parseOption<T>(option: Option<T>, given: unknown, named: string): T {
  try {
    return option.parse(given);
  } catch (error) {
    if (error instanceof RuleError) throw badOption(`${named}: ${error.message}`);
    throw error;
  }
}

export interface OptionSpec<T> {
  readonly description: string;
  /** Without a default, the setting is undefined unless the user gives a value. */
  readonly defaultValue?: T;
}

/** Declares an option with a whole number. Its range and default are appended to the help text. */
export function integer<T extends number | undefined = undefined>(
  spec: OptionSpec<T> & { readonly minimum: number; readonly maximum: number; readonly unit?: string },
): Option<number | NoInfer<T>> {
  const { minimum, maximum, unit } = spec;
  const rule = `a whole number from ${minimum} to ${maximum}`;
  const shown = spec.defaultValue === undefined ? '' : `, default ${spec.defaultValue}`;
  return {
    kind: 'single',
    placeholder: unit ?? 'number',
    description: `${spec.description} (${minimum} to ${maximum}${unit === undefined ? '' : ` ${unit}`}${shown})`,
    defaultValue: spec.defaultValue as T,
    parse(given) {
      const size = unit === 'bytes' ? bytesIn(given) : undefined;
      const value = size ?? (typeof given === 'string' && /^\d+$/.test(given) ? Number(given) : given);
      if (typeof value !== 'number' || !Number.isSafeInteger(value)) return refuse(given, rule);
      return value < minimum || value > maximum ? refuse(given, rule) : value;
    },
  };
}

/** Declares an option with several whole numbers. The user separates them by commas or repeats the flag. */
export function integers(spec: {
  readonly description: string;
  readonly minimum: number;
  readonly maximum: number;
  readonly unit?: string;
}): Option<readonly number[]> {
  const each = integer(spec);
  return {
    kind: 'list',
    placeholder: `${each.placeholder},…`,
    description: each.description,
    defaultValue: [],
    parse: (given) => itemsOf(given).map((item) => each.parse(item) as number),
  };
}

/** Declares an option with a fraction from 0 to 1. */
export function share(spec: Required<OptionSpec<number>>): Option<number> {
  return {
    kind: 'single',
    placeholder: 'share',
    description: `${spec.description} (0 to 1, default ${spec.defaultValue})`,
    defaultValue: spec.defaultValue,
    parse(given) {
      const value = typeof given === 'string' && /^[\d.]+$/.test(given) ? Number(given) : given;
      return typeof value === 'number' && value >= 0 && value <= 1 ? value : refuse(given, 'a number from 0 to 1');
    },
  };
}

/** Declares a switch: a flag without a value, which is false by default. */
export function toggle(spec: { readonly description: string }): Option<boolean> {
  return {
    kind: 'switch',
    placeholder: '',
    description: spec.description,
    defaultValue: false,
    parse(given) {
      if (given === true || given === 'true' || given === '1') return true;
      if (given === false || given === 'false' || given === '0') return false;
      return refuse(given, 'true or false');
    },
  };
}

/** Says which texts an option accepts. */
export interface TextRule {
  readonly placeholder: string;
  /** Describes the valid texts for the error message "VALUE is not …". */
  readonly rule: string;
  readonly test: (value: string) => boolean;
}

/**
 * An address `host:port`. The host is a name, an IPv4 address, or an IPv6 address in brackets. Port 0 means any free
 * port.
 */
const ADDRESS: TextRule = {
  placeholder: 'host:port',
  rule: 'an address like 127.0.0.1:7101',
  test: (value) => {
    const port = /^(?:[\w.-]+|\[[\da-f:]+\]):(\d{1,5})$/i.exec(value)?.[1];
    return port !== undefined && Number(port) <= 65535;
  },
};

const IDENTIFIER: TextRule = {
  placeholder: 'id',
  rule: `an id of 1 to ${MAX_ID_LENGTH} letters, digits, ".", "_" or "-"`,
  test: (value) => value.length <= MAX_ID_LENGTH && /^[\w.-]+$/.test(value),
};

const pathOf = (placeholder: string): TextRule => ({
  placeholder,
  rule: `the path of a ${placeholder}`,
  test: (value) => value !== '' && !value.includes('\0'),
});

/** A scribe's id and address. Port 0 (any free port) is invalid, because other servers must know the port. */
const SCRIBE: TextRule = {
  placeholder: 'id=host:port',
  rule: 'a scribe like a=127.0.0.1:7101',
  test: (value) => {
    const split = value.indexOf('=');
    const where = value.slice(split + 1);
    return split > 0 && IDENTIFIER.test(value.slice(0, split)) && ADDRESS.test(where) && !/:0+$/.test(where);
  },
};

const CLUSTER_ID: TextRule = {
  placeholder: 'hex',
  rule: 'a cluster id of 32 hex digits',
  test: (value) => /^[\da-f]{32}$/.test(value),
};

/** The place at which `repair --cut` ends a journal: a segment file, and a byte offset in it. */
const CUT: TextRule = {
  placeholder: 'segment:offset',
  rule: 'a place like segment-0000000000000001.log:139264',
  test: (value) => /^segment-[\da-f]{16}\.log:\d{1,10}$/.test(value),
};

/** The hex digits that `unsafe-recover` prints with its plan. The operator repeats them to confirm the plan. */
const PLAN: TextRule = {
  placeholder: 'hex',
  rule: 'a confirmation of 12 hex digits, as printed with the plan',
  test: (value) => /^[\da-f]{12}$/.test(value),
};

const HOST: TextRule = {
  placeholder: 'host',
  rule: 'a host name or an IP address',
  test: (value) => isIP(value) !== 0 || (value.length <= 253 && /^(?:\*\.)?[\w-]+(?:\.[\w-]+)*$/.test(value)),
};

export const SSH_DESTINATION: TextRule = {
  placeholder: 'host',
  rule: 'an ssh destination, such as vm1 or admin@10.0.0.1',
  test: (value) => /^\w[\w.@:/[\]-]*$/.test(value),
};

const HOLDER: TextRule = {
  placeholder: 'role/name',
  rule: "a certificate's role and name, like client/app",
  test: (value) => /^(?:scribe|worker|client|admin)\/[\w.-]+$/.test(value),
};

const checked = (rule: TextRule, given: unknown): string =>
  typeof given === 'string' && rule.test(given) ? given : refuse(given, rule.rule);

const withDefault = (spec: OptionSpec<string | undefined>): string =>
  spec.defaultValue ? `${spec.description} (default ${spec.defaultValue})` : spec.description;

/**
 * Returns a function that declares an option whose value is a single text that `rule` accepts. For example:
 * `text(ADDRESS)({ description })`.
 */
export const text =
  (rule: TextRule) =>
  <T extends string | undefined = undefined>(spec: OptionSpec<T>): Option<string | NoInfer<T>> => ({
    kind: 'single',
    placeholder: rule.placeholder,
    description: withDefault(spec),
    defaultValue: spec.defaultValue as T,
    parse: (given) => checked(rule, given),
  });

/** Returns the values of a repeated flag. An environment variable cannot be repeated, so a semicolon separates values too. */
export const repeatedIn = (given: unknown): unknown[] =>
  [given].flat().flatMap((one) => (typeof one === 'string' ? one.split(';') : [one]));

/** Splits the value of a list option into items. The value is a text with commas, or an array of such texts. */
const itemsOf = (given: unknown): unknown[] =>
  (Array.isArray(given) ? given : [given]).flatMap((item: unknown) =>
    typeof item === 'string' ? item.split(',') : [item],
  );

/** Like `text`, but for options with several values. The user separates the values by commas or repeats the flag. */
export const list =
  (rule: TextRule) =>
  (spec: { readonly description: string }): Option<readonly string[]> => ({
    kind: 'list',
    placeholder: `${rule.placeholder},…`,
    description: spec.description,
    defaultValue: [],
    parse: (given) => itemsOf(given).map((item) => checked(rule, item)),
  });

export const address = text(ADDRESS);
export const identifier = text(IDENTIFIER);
export const identifiers = list(IDENTIFIER);
export const url = text({ placeholder: 'url', rule: 'a URL', test: (value) => value !== '' });
export const jsonText = text({ placeholder: 'json', rule: 'JSON', test: isJson });
export const filePath = text(pathOf('file'));
/** The path to which a command writes its result, which is usually a file. */
export const outputPath = text({ ...pathOf('path'), rule: 'a path' });
export const directoryPath = text(pathOf('directory'));
export const clusterIdentifier = text(CLUSTER_ID);
export const clusterIdentifiers = list(CLUSTER_ID);
export const cutPlace = text(CUT);
export const planConfirmation = text(PLAN);
export const certificateHolder = text(HOLDER);
export const hosts = list(HOST);
export const directoryPaths = list({ ...pathOf('directory'), placeholder: 'source' });
export const addresses = list(ADDRESS);
export const scribeList = list(SCRIBE);

function isJson(value: string): boolean {
  try {
    JSON.parse(value);
    return true;
  } catch {
    return false;
  }
}

const MAX_SHOWN_CHOICES = 8;

/** Declares an option whose value is one of `spec.choices`. */
export function choice<const C extends string>(
  spec: Required<OptionSpec<C>> & { readonly choices: readonly C[] },
): Option<C> {
  return {
    kind: 'single',
    // A long list would widen the first column of the whole help. The description then explains the choices.
    placeholder: spec.choices.length > MAX_SHOWN_CHOICES ? 'name' : spec.choices.join('|'),
    description: `${spec.description} (default ${spec.defaultValue})`,
    defaultValue: spec.defaultValue,
    parse: (given) => spec.choices.find((name) => name === given) ?? refuse(given, `one of ${spec.choices.join(', ')}`),
  };
}

/**
 * Declares an option that takes any number of `spec.choices`. The user separates them by commas or repeats the flag.
 */
export function choices<const C extends string>(spec: {
  readonly description: string;
  readonly choices: readonly C[];
}): Option<readonly C[]> {
  const named = spec.choices.join(', ');
  const parseItem = (given: unknown): C =>
    spec.choices.find((name) => name === given) ?? refuse(given, `one of ${named}`);
  return {
    kind: 'list',
    placeholder: 'name,…',
    description: `${spec.description} (${named})`,
    defaultValue: [],
    parse: (given) => itemsOf(given).map(parseItem),
  };
}

const SIZE_UNITS = ['K', 'M', 'G', 'T'];

/** Converts a size like `512MiB`, or `512m` and `512MB` as in fio, to bytes. Returns undefined if `given` is no such size, or is 0. */
export function bytesIn(given: unknown): number | undefined {
  const [, count, unit = ''] = /^(\d+) ?([KMGT])i?B?$/i.exec(String(given)) ?? [];
  const bytes = Number(count) * 1024 ** (SIZE_UNITS.indexOf(unit.toUpperCase()) + 1);
  return Number.isSafeInteger(bytes) && bytes > 0 ? bytes : undefined;
}

/** Splits one item of a `scribeList` option, `id=host:port`, into id and address. */
export function parseScribe(text: string): { readonly scribeId: string; readonly address: string } {
  const split = text.indexOf('=');
  return { scribeId: text.slice(0, split), address: text.slice(split + 1) };
}
