/**
 * Makes UTC the local time zone inside a typed state machine. Workers may run on hosts in different time zones, and
 * methods such as `getHours` and `Date.parse` must give the same result on all of them.
 */
import { types } from 'node:util';
import { type Method, replace, replaceConstructor } from './scope.ts';
import { temporalPrototypes } from './temporal.ts';

const DATE_FIELDS = ['FullYear', 'Month', 'Date', 'Day', 'Hours', 'Minutes', 'Seconds', 'Milliseconds'];
/**
 * Splits the result of `toUTCString` into parts. `DATE_TEXTS` rearranges them into the formats of the local methods.
 */
const UTC_TEXT = /^(\w+), (\d+) (\w+) (\S+) (\S+) GMT$/;
const DATE_TEXTS = {
  toString: '$1 $3 $2 $4 $5 GMT+0000 (Coordinated Universal Time)',
  toDateString: '$1 $3 $2 $4',
  toTimeString: '$5 GMT+0000 (Coordinated Universal Time)',
};
const ISO_DATE = /^(\d{4}|[+-]\d{6})(-\d\d){0,2}$/;
const ISO_TIME = /^(?:\d{4}|[+-]\d{6})(?:-\d\d){0,2}T[\d:.]+(Z|[+-][\d:]+)?$/i;
/** For a date that is not in ISO format: matches the name of a zone, and an optional offset after that name. */
const ZONE_NAME = /(?<![a-z])(Z|GMT|UTC?|[ECMP][SD]T)(?![a-z])\s*([+-]\d+(?::\d+)?)?/i;
/** For a date that is not in ISO format: matches an offset after the time of day. */
const OFFSET = /:\d[^+-]{0,64}([+-]\d+(?::\d+)?)/;

const { parse, UTC } = Date;

/**
 * Like `Date.parse`, but treats a text without a time zone as UTC.
 *
 * V8 uses the last zone in a text, and falls back on the host's zone only if there is none. So every text that this
 * function gives to V8 ends with a zone. That is the zone that the patterns above find in the text, or else UTC. Even
 * if the patterns find the wrong zone, the result is the same on all hosts.
 */
function parseInUtc(given: string): number {
  const [text = ''] = given.split('\0', 1); // V8's date parser stops at a NUL character.
  const iso = ISO_TIME.exec(text);
  const time = iso ? parse(iso[1] ? text : `${text}Z`) : ISO_DATE.test(text) ? parse(`${text}T00:00Z`) : Number.NaN;
  if (!Number.isNaN(time)) return time;
  const bare = withoutComments(text);
  // V8 ignores words before the first number, so the search for a zone skips them too.
  const [, name = 'UTC', offset = OFFSET.exec(bare)?.[1] ?? ''] = ZONE_NAME.exec(bare.replace(/^\D+/, '')) ?? [];
  return parse(`${bare} ${name}${offset}`);
}

/**
 * Replaces text in parentheses by spaces. V8's date parser skips such text, even if the parenthesis is never closed.
 */
function withoutComments(text: string): string {
  let bare = '';
  let depth = 0;
  for (const character of text) {
    if (character === '(') depth++;
    bare += depth === 0 ? character : ' ';
    if (character === ')' && depth > 0) depth--;
  }
  return bare;
}

/** Converts the arguments of `new Date(...)` into one argument that does not depend on the host's time zone. */
export function timeInUtc(given: unknown[]): unknown {
  if (given.length > 1) return Reflect.apply(UTC, Date, given);
  const value = typeof given[0] === 'number' || types.isDate(given[0]) ? given[0] : primitiveOf(given[0]);
  return typeof value === 'string' ? parseInUtc(value) : value;
}

/**
 * Converts a value to a primitive as `new Date(value)` does. This is needed because an array, or an object of a date
 * library, may convert to a string, which must then be parsed as UTC.
 */
function primitiveOf(value: unknown): unknown {
  if (Object(value) !== value) return value;
  const own: Method | undefined = Reflect.get(value as object, Symbol.toPrimitive);
  return own ? own.call(value, 'default') : Date.prototype[Symbol.toPrimitive].call(value, 'number');
}

/**
 * Adds `timeZone: 'UTC'` to the arguments of a function that formats a date, unless they name a zone. The new options
 * inherit from the given ones, because a copy would lose inherited options.
 */
function inUtc([locale, options = {}]: unknown[]): unknown[] {
  if (options === null || Object(options).timeZone !== undefined) return [locale, options];
  return [locale, Object.create(Object(options), { timeZone: { value: 'UTC', enumerable: true } })];
}

export function guardTimeZone(): void {
  const prototype = Date.prototype as unknown as Record<string, Method>;
  replace(Date, 'parse', (_, [text]) => parseInUtc(String(text)));
  for (const field of DATE_FIELDS)
    for (const verb of ['get', 'set']) {
      const universal = prototype[`${verb}UTC${field}`];
      replace(prototype, verb + field, (self, given) => universal?.apply(self, given));
    }
  replace(prototype, 'getYear', (self) => (self as Date).getUTCFullYear() - 1900);
  replace(prototype, 'setYear', (self, [year]) =>
    (self as Date).setUTCFullYear(new Date(UTC(Number(year))).getUTCFullYear()),
  );
  replace(prototype, 'getTimezoneOffset', (self) => (Number.isNaN((self as Date).getTime()) ? Number.NaN : 0));
  for (const [name, pattern] of Object.entries(DATE_TEXTS))
    replace(prototype, name, (self) => (self as Date).toUTCString().replace(UTC_TEXT, pattern));

  for (const owner of [prototype, ...temporalPrototypes(/^(Instant|Plain)/)])
    for (const name of ['toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'])
      replace(owner, name, (self, given, original) => original.apply(self, inUtc(given)));
  replaceConstructor(Intl, 'DateTimeFormat', inUtc);
}
