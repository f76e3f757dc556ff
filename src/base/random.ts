/** The only source of randomness. The code in src/core is given a `random` function, so that tests can control it. */
import { randomBytes } from 'node:crypto';

/**
 * Returns a random number in [0, 1). Use it to spread timeouts, never for secrets.
 * @example await pause(100 * random());
 * @throws Never.
 */
export const random = (): number => Math.random();

/**
 * So many cryptographically random bytes, as twice as many hex digits.
 * @example const id = randomHex(16);
 * @throws Never.
 */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
