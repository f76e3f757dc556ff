/**
 * Replaces `Date` and `Math.random` with fakes, so that `checkMachine` can pretend that each instance of a state
 * machine runs on a different host. Importing this file changes the globals, so only the check's thread may import it.
 */
import { Entry } from '../../../node/machine/entry.ts';

/** The time of the first log entry of a check. */
export const START_MILLIS = Date.UTC(2030, 0, 1);
/**
 * The hosts' clocks differ by multiples of this time. It is the sum of a year, a month, a day, an hour, a minute, a
 * second and a millisecond, so that adding it changes every field of a date.
 */
const SKEW_MILLIS = ((397 * 24 + 1) * 3600 + 61) * 1000 + 1;

let nowMillis = START_MILLIS;
/** Serves only as a seeded random generator for `Math.random`. */
let entry = new Entry(0, 0, 0);

const now = (): number => nowMillis;
Object.assign(Math, { random: () => entry.random() });
Object.assign(Date, { now });
globalThis.Date = new Proxy(Date, {
  construct: (target, given, made) => Reflect.construct(target, given.length === 0 ? [now()] : given, made),
  apply: (target) => new target(now()).toString(),
});

/**
 * Switches to the clock and the random numbers of the host `number`. Both are deterministic, so that failures can be
 * reproduced. The clock of host 0 is behind START_MILLIS, and the clocks of all other hosts are ahead of it.
 */
export function becomeHost(number: number): void {
  nowMillis = START_MILLIS + (2 * number - 1) * SKEW_MILLIS;
  entry = new Entry(number, 0, 0);
}
