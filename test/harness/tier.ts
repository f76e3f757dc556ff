/** How much a test does in the tier that runs. scripts/tiers.mjs says which files belong to which tier. */

/** How long a soak lasts; 0 outside of one. */
export const SOAK_MINUTES = Number(process.env.SCRIPTORIUM_SOAK_MINUTES ?? 0);

/** Chooses a number of rounds, seeds or bytes: a small one for every run, a large one for `npm run soak`. */
export const budget = <T>(small: T, inSoak: T): T => (SOAK_MINUTES > 0 ? inSoak : small);

/** The `skip` option of a test that is too slow for every run. */
export const UNLESS_SOAK = SOAK_MINUTES === 0 && 'runs in npm run soak';
