/**
 * Adjusts absolute expiry times (EXAT, PXAT, EXPIREAT, PEXPIREAT). Clients use the time of the system clock, but keys
 * expire by the time in the log entries. The two times differ if the clock of a leader was wrong once.
 */
import { parseInteger } from '../store/integers.ts';

/** Ignore a difference below 1 s between the system clock and the time in log entries: clocks always differ. */
const MIN_DIFFERENCE_MILLIS = 1000;

const UNITS: Readonly<Record<string, number>> = { EXAT: 1000, PXAT: 1, EXPIREAT: 1000, PEXPIREAT: 1 };

export function inLoggedTime(words: readonly Buffer[], aheadMillis: () => number): readonly Buffer[] {
  const position = timestampIn(words);
  const timestamp = parseInteger(words[position]?.toString('latin1') ?? '');
  if (timestamp === null || timestamp <= 0n) return words;
  const difference = aheadMillis();
  if (Math.abs(difference) < MIN_DIFFERENCE_MILLIS) return words;
  const unit = UNITS[String(words[position - 1]).toUpperCase()] ?? UNITS[String(words[0]).toUpperCase()] ?? 1;
  const translated = timestamp + BigInt(Math.round(difference / unit));
  return words.with(position, Buffer.from(`${translated > 0n ? translated : 1n}`));
}

/** Position of the absolute expiry time in the command; -1 if there is none. */
function timestampIn(words: readonly Buffer[]): number {
  const name = String(words[0]);
  if (name === 'expireat' || name === 'pexpireat') return 2;
  if (name !== 'set' || words.length < 5) return -1;
  const option = words.findIndex((word, position) => position > 2 && /^[ep]xat$/i.test(String(word)));
  return option < 0 ? -1 : option + 1;
}
