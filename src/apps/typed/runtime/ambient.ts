/**
 * Enforces determinism: stands between a typed state machine and the clock, chance and time zone of its host. The globals
 * of a thread are replaced once, and only where such a machine runs. Outside of `within` they do what they always did.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import timers from 'node:timers';
import { fileURLToPath } from 'node:url';
import type { EntryContext } from '../../../service.ts';

/** The entry that is applied, or else the name of what runs without one, such as "a query". */
type Scope = EntryContext | string;

/** Libraries draw ids and note the time while they load, so here only the user's own files are refused. */
const LOADING = 'the top level of a module';

const CRYPTO = [
  'randomUUID',
  'randomUUIDv7',
  'randomBytes',
  'randomInt',
  'randomFill',
  'randomFillSync',
  'pseudoRandomBytes',
  'generateKeySync',
  'generateKeyPairSync',
  'generatePrimeSync',
];
const DATE_FIELDS = ['FullYear', 'Month', 'Date', 'Day', 'Hours', 'Minutes', 'Seconds', 'Milliseconds'];
/** What `toUTCString` gives, and how the local texts are made of its parts. */
const UTC_TEXT = /^(\w+), (\d+) (\w+) (\S+) (\S+) GMT$/;
const DATE_TEXTS = {
  toString: '$1 $3 $2 $4 $5 GMT+0000 (Coordinated Universal Time)',
  toDateString: '$1 $3 $2 $4',
  toTimeString: '$5 GMT+0000 (Coordinated Universal Time)',
};
const ISO_WITHOUT_ZONE = /^[+-]?\d+-\d\d-\d\dT[\d:.]+$/i;
const ISO_DATE_OR_ZONED = /^[+-]?\d{4,6}(-\d\d){0,2}$|\d\s*Z$|\b(GMT|UTC?|[ECMP][SD]T)\b|:\d\d(\.\d+)?\s*[+-]\d\d/i;

type Method = (this: unknown, ...parameters: unknown[]) => unknown;

let scope: Scope | null = null;
let refusals = 0;
let isInstalled = false;

/** Only for the thread of a state machine, where nothing else runs meanwhile. */
export async function whileLoading<Result>(load: () => Promise<Result>): Promise<Result> {
  guardAmbient();
  scope = LOADING;
  try {
    return await load();
  } finally {
    scope = null;
  }
}

export function within<Result>(next: Scope, work: () => Result): Result {
  const before = scope;
  scope = next;
  try {
    return work();
  } finally {
    scope = before;
  }
}

/** Grows with each refusal, also if the machine catches it. */
export const refusalCount = (): number => refusals;

export function guardAmbient(): void {
  if (isInstalled) return;
  isInstalled = true;
  guardClock();
  guardTimeZone();
  guardChance();
  guardDeferring();
  syncBuiltinESMExports();
}

function guardClock(): void {
  const now = (what: string): number => entryFor(what).timestampMillis;
  const { parse, UTC } = Date;
  const parseInUtc = (text: string): number =>
    parse(ISO_WITHOUT_ZONE.test(text) ? `${text}Z` : ISO_DATE_OR_ZONED.test(text) ? text : `${text} UTC`);
  const timeOf = (given: unknown[]): unknown => {
    if (given.length === 0) return now('new Date()');
    if (given.length > 1) return Reflect.apply(UTC, Date, given);
    return typeof given[0] === 'string' ? parseInUtc(given[0]) : given[0];
  };
  replace(Date, 'now', () => now('Date.now()'));
  replace(Date, 'parse', (_, [text]) => parseInUtc(String(text)));
  const guarded: DateConstructor = new Proxy(Date, {
    construct: (target, given, made) =>
      Reflect.construct(target, isGuarded() ? [timeOf(given)] : given, made === guarded ? target : made),
    apply: (target) => (isGuarded() ? refuse('Date()', 'use new Date().toISOString()') : target()),
  });
  Date.prototype.constructor = guarded;
  globalThis.Date = guarded;

  const remedy = 'use context.now in a command';
  forbid(performance, 'performance', ['now'], remedy);
  forbid(process.hrtime, 'process.hrtime', ['bigint'], remedy);
  forbid(process, 'process', ['hrtime', 'uptime', 'cpuUsage'], remedy);
  forbid(os, 'os', ['uptime'], remedy);
  const temporalNow = (globalThis as { Temporal?: { Now: object } }).Temporal?.Now;
  if (temporalNow !== undefined) forbid(temporalNow, 'Temporal.Now', Object.getOwnPropertyNames(temporalNow), remedy);

  const { prototype } = Intl.DateTimeFormat;
  const dated = (date: unknown): unknown => (date === undefined ? now('formatting the present time') : date);
  replace(prototype, 'formatToParts', (self, [date], original) => original.call(self, dated(date)));
  const formatOf = Object.getOwnPropertyDescriptor(prototype, 'format')?.get as () => Method;
  Object.defineProperty(prototype, 'format', {
    get(this: unknown) {
      const format = formatOf.call(this);
      return (date: unknown) => format(isGuarded() ? dated(date) : date);
    },
  });
}

/** Hosts may be in different time zones, so inside a machine local time is UTC. */
function guardTimeZone(): void {
  const prototype = Date.prototype as unknown as Record<string, Method>;
  for (const field of DATE_FIELDS)
    for (const verb of ['get', 'set'])
      replace(prototype, verb + field, (self, given) => prototype[`${verb}UTC${field}`]?.apply(self, given));
  replace(prototype, 'getTimezoneOffset', () => 0);
  for (const [name, pattern] of Object.entries(DATE_TEXTS))
    replace(prototype, name, (self) => (self as Date).toUTCString().replace(UTC_TEXT, pattern));
  const inUtc = ([locale = 'en-US', options]: unknown[]): unknown[] => [
    locale,
    { timeZone: 'UTC', ...Object(options) },
  ];
  for (const name of ['toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'])
    replace(prototype, name, (self, given, original) => original.apply(self, inUtc(given)));
  Intl.DateTimeFormat = new Proxy(Intl.DateTimeFormat, {
    construct: (target, given, made) => Reflect.construct(target, scope === null ? given : inUtc(given), made),
    apply: (target, self, given) => Reflect.apply(target, self, scope === null ? given : inUtc(given)),
  });
}

function guardChance(): void {
  replace(Math, 'random', () => entryFor('Math.random()').random());
  const remedy = 'pass ids and secrets in as input, or use context.random() in a command';
  forbid(crypto, 'crypto', CRYPTO, remedy);
  forbid(Object.getPrototypeOf(crypto.webcrypto), 'crypto', ['randomUUID', 'getRandomValues'], remedy);
}

/** The other ways to leave work for later than those of `forbidLateWork`. A module that is being loaded may wait. */
function guardDeferring(): void {
  const remedy = 'use context.after in a command, or emit an event and do the work outside';
  const guard = (owner: object, name: string): void =>
    replace(owner, name, (self, given, original) =>
      scope === LOADING ? original.apply(self, given) : refuse(`${name}()`, remedy),
    );
  guard(globalThis, 'fetch');
  for (const owner of [timers, timers.promises])
    for (const name of ['setTimeout', 'setInterval', 'setImmediate']) guard(owner, name);
}

function isGuarded(): boolean {
  if (scope !== LOADING) return scope !== null;
  const lines = String(new Error().stack).split('\n');
  const caller = lines.find((line, at) => at > 0 && !line.includes('/runtime/ambient.'));
  return framesOf({ stack: caller ?? '' })[0]?.isLibrary === false;
}

function entryFor(what: string): EntryContext {
  if (typeof scope === 'object' && scope !== null) return scope;
  return refuse(
    what,
    'only a command has the clock and chance of the log, so pass the value in or keep it in the state',
  );
}

function refuse(what: string, remedy: string): never {
  refusals++;
  const where = typeof scope === 'string' ? scope : 'a command';
  const error = new Error(`${what} would differ between workers, and is not available in ${where}; ${remedy}`);
  // Nothing catches an error at the top level that could add the place.
  if (scope === LOADING) error.message += ` (${framesOf(error)[0]?.place})`;
  throw error;
}

function forbid(owner: object, ownerName: string, names: readonly string[], remedy: string): void {
  for (const name of names) replace(owner, name, () => refuse(`${ownerName}.${name}()`, remedy));
}

/** Lets `inside` stand in for a method within a machine. Does nothing if this version of Node.js has no such method. */
export function replace(
  owner: object,
  name: string,
  inside: (self: unknown, given: unknown[], original: Method) => unknown,
): void {
  const original: unknown = Reflect.get(owner, name);
  if (typeof original !== 'function') return;
  function guarded(this: unknown, ...given: unknown[]): unknown {
    return isGuarded() ? inside(this, given, original as Method) : (original as Method).apply(this, given);
  }
  Object.defineProperties(guarded, Object.getOwnPropertyDescriptors(original));
  Object.defineProperty(owner, name, { value: guarded, writable: true, configurable: true });
}

export interface Frame {
  /** `file:line`, without the directory, which differs between hosts. */
  readonly place: string;
  readonly isLibrary: boolean;
}

const FRAME = /^ {4}at (?:.*? \()?(?:file:\/\/)?(\/.*\/)([^/]+:\d+):\d+\)?$/gm;

/** The frames that are neither of Node.js nor of this package, the innermost first. */
export function framesOf({ stack }: Pick<Error, 'stack'>): Frame[] {
  const own = new URL('../../../', import.meta.url);
  // With source maps, frames name the sources in place of the compiled files.
  const ownDirectories = [own.pathname, fileURLToPath(own)].flatMap((path) => [
    path,
    path.replace(/dist\/src\/$/, 'src/'),
  ]);
  return [...String(stack).matchAll(FRAME)]
    .filter(([, directory = '']) => !ownDirectories.some((path) => directory.startsWith(path)))
    .map(([, directory = '', place = '']) => ({ place, isLibrary: directory.includes('/node_modules/') }));
}
