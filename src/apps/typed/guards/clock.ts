/**
 * Guards the clock and randomness in the thread of a typed state machine, so that all workers compute the same state.
 * What `Date.now()`, `new Date()` and `Math.random()` do depends on which code is running (see scope.ts):
 *
 * - A command gets the time and the seeded random numbers of its log entry.
 * - A query, a migration and the code that creates the initial state have no log entry. There, the three functions
 *   throw if the user's code calls them, except for `new Date()` in a query. Libraries get made-up values, and
 *   `withoutClockOrRandomness` checks that these values do not affect the result.
 * - While the machine's module loads, the functions throw for the user's code, and return fixed values to libraries.
 * - Outside the machine, the functions work as usual.
 *
 * Sources that cannot be made repeatable, such as `crypto.randomUUID()` and `performance.now()`, throw in a machine.
 */
import crypto from 'node:crypto';
import os from 'node:os';
import { Entry } from '../../../node/machine/entry.ts';
import { callerIn, isCausedByUser, placeOf, tracedError } from './frames.ts';
import { patch } from './patches.ts';
import {
  currentScope,
  forbid,
  forbidGetter,
  isInMachine,
  LOADING,
  type Method,
  refuse,
  replace,
  within,
} from './scope.ts';
import { nativeTemporal, type Zoned } from './temporal.ts';
import { timeInUtc } from './time-zone.ts';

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
const NO_ENTRY = 'only a command has the clock and randomness of the log, so pass the value in or keep it in the state';
const USE_NOW = 'use context.now in a command';

/**
 * The made-up times that libraries get: the winter of 1970 and the summer of 2200. Most dates that programs use lie
 * between the two, and the two differ in every field (year, month, hour and so on). So a result that depends on the
 * clock is likely to change from one time to the other.
 */
const DISTANT_TIMES = [0, Date.UTC(2200, 6, 20, 13, 31, 41, 501)];
/**
 * To tell whether the user's code or a library has read the clock, the guard takes a stack trace. That is slow, so
 * `withoutClockOrRandomness` traces only this many reads. Later reads are assumed to come from a library.
 */
const MAX_TRACED_READS = 8;

/** The nth made-up random number is `(n * GOLDEN_RATIO) % 1`. These numbers are spread evenly between 0 and 1. */
const GOLDEN_RATIO = 0.618_033_988_749_895;

/** The clock and randomness that libraries get during a run of `work` in `withoutClockOrRandomness`. */
interface MadeUpClock {
  /** The time that this run sees, in milliseconds since 1970; 'present' stands for the host's real clock. */
  millis: number | 'present';
  /** How many times the clock or randomness was used. */
  reads: number;
  /** How many random numbers this run has drawn. */
  draws: number;
  /** The stack traces of the first uses. The message of each error names the function that was called. */
  readonly traces: Error[];
}

/** The host's monotonic clock, taken before the guards replace it. It may be used to measure, but never to decide. */
export const hostNanos = process.hrtime.bigint;

let madeUp: MadeUpClock | null = null;
let hostNow = Date.now;
/**
 * A fake log entry that supplies time and randomness while the machine's module loads. Some libraries seed themselves
 * at that point, and all workers must get the same seeds.
 */
let loadingEntry = new Entry(0, 0, 0);

export function resetLoadingEntry(): void {
  loadingEntry = new Entry(0, 0, 0);
}

/**
 * Runs `work`, which has no log entry, and throws if its result depends on the clock or on randomness.
 *
 * Libraries cannot simply be forbidden to use the clock and randomness: date libraries read the clock even to parse a
 * complete date, and some libraries draw a random seed. So if `work` has used either, it is run again with other times
 * and random numbers, and the results are compared.
 *
 * @param what The name of the work in error messages, such as "a query".
 * @param options.isSame Returns whether two results of `work` are equal.
 * @param options.isLogged True if the result becomes replicated state. All workers must then agree on whether this
 *   function throws, so every run sees a made-up time. If false, the first run sees the host's real time.
 */
export function withoutClockOrRandomness<Result>(
  what: string,
  work: () => Result,
  { isSame, isLogged }: { isSame(one: Result, other: Result): boolean; isLogged: boolean },
): Result {
  const before = madeUp;
  const clock: MadeUpClock = { millis: isLogged ? DISTANT_TIMES[0]! : 'present', reads: 0, draws: 0, traces: [] };
  madeUp = clock;
  try {
    const result = within(what, work);
    if (clock.reads === 0) return result;
    clock.reads = MAX_TRACED_READS; // Turns tracing off for the repeated runs.
    for (const millis of DISTANT_TIMES.slice(isLogged ? 1 : 0)) {
      clock.millis = millis;
      clock.draws = 0;
      if (isSame(result, within(what, work))) continue;
      const calls = new Set(clock.traces.map(describeRead));
      within(what, () => refuse([...calls].join(' or '), NO_ENTRY));
    }
    return result;
  } finally {
    madeUp = before;
  }
}

const describeRead = (trace: Error): string =>
  `${trace.message}${callerIn(trace) === 'library' ? ' in a library' : ''} (${placeOf(trace)})`;

/**
 * Counts a use of the clock or randomness outside a command, and returns the made-up clock. Throws if the call comes
 * from the user's own code, or from outside `withoutClockOrRandomness`.
 */
function readMadeUp(what: string): MadeUpClock {
  if (madeUp === null) return refuse(what, NO_ENTRY);
  if (madeUp.reads < MAX_TRACED_READS) {
    const trace = tracedError(what);
    madeUp.traces.push(trace);
    // As an exception, the user's code may call `new Date()` in a query, because parsing with date-fns requires it:
    // `parse(text, format, new Date())`. Allowing it is safe, because the query is run again at both DISTANT_TIMES, and
    // fails if its answer changes.
    const mayBeParsing = what === 'new Date()' && madeUp.millis === 'present';
    if (!mayBeParsing && callerIn(trace) === 'user') refuse(what, NO_ENTRY);
  }
  madeUp.reads++;
  return madeUp;
}

/**
 * Returns a made-up random number. In the run whose clock shows the year 2200, the numbers are mirrored: `x` becomes
 * about `1 - x`. A result that depends on the numbers is therefore likely to differ between the runs.
 */
function madeUpRandom(): number {
  const clock = readMadeUp('Math.random()');
  const number = (clock.draws++ * GOLDEN_RATIO) % 1;
  return clock.millis === DISTANT_TIMES[1] ? 1 - Number.EPSILON - number : number;
}

function now(what: string): number {
  const scope = currentScope();
  if (typeof scope === 'object') return scope?.timestampMillis ?? hostNow();
  if (scope === LOADING) return entryWhileLoading(what)?.timestampMillis ?? hostNow();
  const { millis } = readMadeUp(what);
  return millis === 'present' ? hostNow() : millis;
}

/**
 * Returns the entry that supplies time and randomness to a library while the machine's module loads. Throws if the
 * call comes from the user's code. Returns null if it comes from Node.js or this package, whose own work continues
 * during the load and needs the real clock.
 */
function entryWhileLoading(what: string): Entry | null {
  const caller = callerIn(tracedError());
  if (caller === 'user') refuse(what, NO_ENTRY);
  return caller === 'library' ? loadingEntry : null;
}

export function guardClock(): void {
  hostNow = Date.now;
  replace(Date, 'now', () => now('Date.now()'));
  const timeOf = (given: unknown[]): unknown => (given.length === 0 ? now('new Date()') : timeInUtc(given));
  const guarded: DateConstructor = new Proxy(Date, {
    construct: (target, given, made) =>
      Reflect.construct(target, isInMachine() ? [timeOf(given)] : given, made === guarded ? target : made),
    apply: (target) => (isInMachine() ? String(new target(now('Date()'))) : target()),
  });
  patch(Date.prototype, 'constructor', { value: guarded });
  patch(globalThis, 'Date', { value: guarded });

  forbid(performance, 'performance', ['now', 'mark', 'measure'], USE_NOW);
  forbidGetter(Object.getPrototypeOf(performance), 'performance', 'timeOrigin', USE_NOW);
  forbidGetter(Event.prototype, 'event', 'timeStamp', USE_NOW);
  forbidGetter(File.prototype, 'file', 'lastModified', USE_NOW);
  forbid(process.hrtime, 'process.hrtime', ['bigint'], USE_NOW);
  forbid(process, 'process', ['hrtime', 'uptime', 'cpuUsage'], USE_NOW);
  forbid(os, 'os', ['uptime'], USE_NOW);
  guardFormats();
  guardTemporalNow();
}

function guardFormats(): void {
  const { prototype } = Intl.DateTimeFormat;
  const dated = (date: unknown): unknown => (date === undefined ? now('formatting the present time') : date);
  replace(prototype, 'formatToParts', (self, [date], original) => original.call(self, dated(date)));
  const formatOf = Object.getOwnPropertyDescriptor(prototype, 'format')?.get as () => Method;
  patch(prototype, 'format', {
    get(this: unknown) {
      const format = formatOf.call(this);
      return (date: unknown) => format(isInMachine() ? dated(date) : date);
    },
  });
}

const PRESENT: Record<string, (zoned: Zoned) => unknown> = {
  instant: (zoned) => zoned.toInstant(),
  zonedDateTimeISO: (zoned) => zoned,
  plainDateTimeISO: (zoned) => zoned.toPlainDateTime(),
  plainDateISO: (zoned) => zoned.toPlainDate(),
  plainTimeISO: (zoned) => zoned.toPlainTime(),
};

function guardTemporalNow(): void {
  const temporal = nativeTemporal();
  if (temporal === undefined) return;
  const { Now, Instant } = temporal;
  forbid(Now, 'Temporal.Now', Object.getOwnPropertyNames(Now), USE_NOW);
  replace(Now, 'timeZoneId', () => 'UTC');
  for (const [name, convert] of Object.entries(PRESENT))
    replace(Now, name, (_, [zone = 'UTC']) =>
      convert(Instant.fromEpochMilliseconds(now(`Temporal.Now.${name}()`)).toZonedDateTimeISO(zone)),
    );
}

export function guardRandomness(): void {
  replace(Math, 'random', (_self, _given, original) => {
    const scope = currentScope();
    const entry = scope === LOADING ? entryWhileLoading('Math.random()') : scope;
    return typeof entry === 'string' ? madeUpRandom() : (entry?.random() ?? original());
  });
  // Fill the result of `allocUnsafe` with zeros. Otherwise it holds leftover memory, which differs between workers.
  for (const name of ['allocUnsafe', 'allocUnsafeSlow'])
    replace(Buffer, name, (self, given, original) => (original.apply(self, given) as Buffer).fill(0));
  const remedy = 'pass ids and secrets in as input, or use context.random() in a command';
  forbid(crypto, 'crypto', CRYPTO, remedy, isCausedByUser);
  forbid(crypto.ECDH.prototype, 'ecdh', ['generateKeys'], remedy, isCausedByUser);
  forbid(Object.getPrototypeOf(crypto.webcrypto), 'crypto', ['randomUUID', 'getRandomValues'], remedy, isCausedByUser);
}
