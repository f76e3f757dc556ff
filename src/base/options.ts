/**
 * Validates the arguments and options of the public API at run time, because JavaScript callers have no compiler to do
 * it. A `Rule` describes the allowed values of one option, and `optionsCheck` combines rules into a check of a whole
 * options object. A check that passes allocates nothing, so hot calls such as `propose` and `append` can afford it.
 * Limits that depend on other options are checked where the option is used.
 */
import { inspect } from 'node:util';
import { isBytes } from './bytes.ts';
import { ScriptoriumError } from './errors.ts';

/** Which values an option or an argument may have. */
export interface Rule {
  /** Describes the allowed values, such as "a number". An error message uses it like this: "…; give a number". */
  readonly expected: string;
  /** True if the value is allowed. */
  accepts(value: unknown): boolean;
  /** True if the option must be given. */
  readonly isRequired?: boolean;
  /** If the value is itself an object of options, the check for that object. */
  readonly inner?: OptionsCheck;
}

/**
 * Throws BAD_OPTION for an unknown, missing or malformed option. For nested options, `path` is the name of the
 * enclosing option. Error messages put it in front of the inner option's name, as in `outer.inner`.
 */
export type OptionsCheck = (options: unknown, path?: string) => void;

/** One rule for each field of `Options`. The compiler reports an option that has no rule. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: Rule };

export const rule = (expected: string, accepts: (value: unknown) => boolean): Rule => ({ expected, accepts });
export const required = (optional: Rule): Rule => ({ ...optional, isRequired: true });

export const ANYTHING = rule('anything', () => true);
export const BOOLEAN = rule('true or false', (value) => typeof value === 'boolean');
export const NUMBER = rule('a number', (value) => typeof value === 'number');
export const FUNCTION = rule('a function', (value) => typeof value === 'function');
export const TEXT = rule('a string that is not empty', (value) => typeof value === 'string' && value !== '');
export const BYTES = rule('a Uint8Array that is not detached', isBytes);
export const OBJECT = rule('an object', (value) => typeof value === 'object' && !!value && !Array.isArray(value));

export const integer = (min: number, max = Number.MAX_SAFE_INTEGER): Rule =>
  rule(
    `a whole number ${max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`}`,
    (value) => Number.isInteger(value) && (value as number) >= min && (value as number) <= max,
  );

export const matching = (expected: string, pattern: RegExp): Rule =>
  rule(expected, (value) => typeof value === 'string' && pattern.test(value));

export const oneOf = (...choices: readonly unknown[]): Rule =>
  rule(`one of ${choices.join(', ')}`, (value) => choices.includes(value));

/**
 * Accepts any object that has these methods. `instanceof` would reject objects from another realm, which some test
 * runners create.
 */
export const withMethods = (expected: string, ...methods: readonly string[]): Rule =>
  rule(expected, (value) => {
    for (const method of methods) if (typeof (value as Record<string, unknown>)?.[method] !== 'function') return false;
    return true;
  });

export const nested = (inner: OptionsCheck): Rule => ({ ...OBJECT, inner });

export const INDEX = integer(1);
export const SIGNAL = withMethods('an AbortSignal', 'addEventListener', 'removeEventListener');
export const LOGGER = withMethods('a Logger, with debug, info, warn and error', 'debug', 'info', 'warn', 'error');
export const TIME = rule('a Date, or whole milliseconds since 1970', (value) => {
  const millis = typeof value === 'object' ? value?.valueOf() : value;
  return Number.isSafeInteger(millis) && (millis as number) >= 0;
});

const badOption = (name: string, problem: string): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `${name}: ${problem}`);

function malformed(name: string, value: unknown, { expected }: Rule): ScriptoriumError {
  const shown = inspect(value, { depth: 0, breakLength: Number.POSITIVE_INFINITY, maxStringLength: 100 });
  return badOption(name, `${value === undefined ? 'it is missing' : `${shown} is not allowed`}; give ${expected}`);
}

/**
 * Checks that the argument `name` follows the rule.
 * @throws BAD_OPTION, with a message that describes the allowed values.
 */
export function checkArgument(name: string, value: unknown, wanted: Rule): void {
  if (!wanted.accepts(value)) throw malformed(name, value, wanted);
  wanted.inner?.(value, name);
}

/** Builds the check for an options object from a rule for each option. An `undefined` option counts as not given. */
export function optionsCheck<Options>(byName: Rules<Options>): OptionsCheck {
  const known = new Map(Object.entries<Rule>(byName));
  const needed = [...known].filter(([, { isRequired }]) => isRequired);
  const within = (path: string | undefined, name: string): string => (path === undefined ? name : `${path}.${name}`);
  return (options, path) => {
    if (!OBJECT.accepts(options)) throw malformed(path ?? 'options', options, OBJECT);
    const given = options as Record<string, unknown>;
    for (const name in given) {
      const wanted = known.get(name);
      if (wanted === undefined) {
        const names = [...known.keys()];
        throw badOption(within(path, name), `unknown option${nearest(name, names) || `; use ${names.join(', ')}`}`);
      }
      const value = given[name];
      if (value !== undefined) checkArgument(within(path, name), value, wanted);
    }
    if (needed.length === 0) return;
    for (const [name, wanted] of needed)
      if (given[name] === undefined) throw malformed(within(path, name), undefined, wanted);
  };
}

/** Minimum number of character edits that turn `left` into `right` (Levenshtein distance). */
function distance(left: string, right: string): number {
  let previous = Array.from({ length: right.length + 1 }, (_, column) => column);
  for (let row = 1; row <= left.length; row += 1) {
    const current = [row];
    for (let column = 1; column <= right.length; column += 1) {
      const replaced = previous[column - 1]! + (left[row - 1] === right[column - 1] ? 0 : 1);
      current.push(Math.min(replaced, previous[column]! + 1, current[column - 1]! + 1));
    }
    previous = current;
  }
  return previous[right.length]!;
}

/** Returns a suffix for an error message that suggests a known name for a misspelt one. Empty if none is similar. */
export function nearest(name: string, known: readonly string[]): string {
  const ranked = known
    .map((candidate) => ({ candidate, edits: distance(name, candidate) }))
    .filter(({ candidate, edits }) => edits <= Math.max(1, Math.floor(Math.max(name.length, candidate.length) / 3)))
    .sort((left, right) => left.edits - right.edits);
  return ranked[0] === undefined ? '' : ` (nearest: ${ranked[0].candidate})`;
}
