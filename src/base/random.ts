/** The only source of randomness. The code in src/core is given a `random` function, so that tests can control it. */
import { randomBytes } from 'node:crypto';

/** Returns a random number in [0, 1). Use it to spread timeouts, never for secrets. */
export const random = (): number => Math.random();

/** Returns `bytes` cryptographically random bytes, encoded as hex. */
export const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
