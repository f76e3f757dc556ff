/** Gives each instance of a check the clock and randomness of another host. Only the check's own thread may load this. */
import { Entry } from '../../../node/machine/entry.ts';

/** The time of the first log entry of a check. */
export const START_MILLIS = Date.UTC(2030, 0, 1);
/** A year, a month, a day, an hour, a minute, a second and a bit, so that no part of a date is the same. */
const SKEW_MILLIS = ((397 * 24 + 1) * 3600 + 61) * 1000 + 1;

let nowMillis = START_MILLIS;
let entry = new Entry(0, 0, 0);

const now = (): number => nowMillis;
Object.assign(Math, { random: () => entry.random() });
Object.assign(Date, { now });
globalThis.Date = new Proxy(Date, {
  construct: (target, given, made) => Reflect.construct(target, given.length === 0 ? [now()] : given, made),
  apply: (target) => new target(now()).toString(),
});

/** Both repeat, so that a failure does. The clock of host 0 is behind the log's, and those of all others are ahead. */
export function becomeHost(number: number): void {
  nowMillis = START_MILLIS + (2 * number - 1) * SKEW_MILLIS;
  entry = new Entry(number, 0, 0);
}
