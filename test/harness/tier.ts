/** How much a test does. A soak runs the same tests as `.ci/run`, with larger budgets. */

/** How long a soak lasts; 0 outside of one. */
export const SOAK_MINUTES = Number(process.env.SCRIPTORIUM_SOAK_MINUTES ?? 0);

/** Chooses a number of rounds, seeds or bytes: a small one for every run, a large one for `npm run soak`. */
export const budget = <T>(small: T, inSoak: T): T => (SOAK_MINUTES > 0 ? inSoak : small);
