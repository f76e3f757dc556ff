/**
 * The first byte of a command or a query is its kind. The named logs use only the kinds below this one, so a state
 * machine that contains named logs can give the other kinds to its own commands and queries.
 */
export const FIRST_FREE_KIND = 200;
