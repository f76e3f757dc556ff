/**
 * Randomness for the whole code base, which must use no other source. src/core does not import this file. It is passed
 * a `random` function instead, so that tests can control its random numbers.
 */
import { randomBytes } from 'node:crypto';

/** Returns a random number in [0, 1). Use it to spread timeouts, never for secrets. */
export const random = (): number => Math.random();

/** Returns `bytes` cryptographically random bytes, encoded as hex. */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
