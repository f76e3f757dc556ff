/**
 * Randomness for the whole code base. Use no other source. The code in src/core takes a `random` function from its
 * caller instead of importing this file, so that tests can control the random numbers.
 */
import { randomBytes } from 'node:crypto';

/** Returns a random number in [0, 1). Use it to spread timeouts, never for secrets. */
export const random = (): number => Math.random();

/** Returns `bytes` cryptographically random bytes, encoded as hex. */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
