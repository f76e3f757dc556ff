/** Authorization for the HTTP port: which named logs the sender of a request may read and write. */

export type Right = 'read' | 'write';

/**
 * A caller's rights. Each right applies to the logs whose names start with one of its prefixes. Neither right implies
 * the other.
 */
export type Caller = Readonly<Record<Right, readonly string[]>>;

/** The rights of every caller on a port that requires no access tokens. The empty prefix matches all names. */
export const ANYBODY: Caller = { read: [''], write: [''] };

/** No rights. Used for a CORS preflight request, which carries no access token. */
export const NOBODY: Caller = { read: [], write: [] };

/**
 * Returns whether the caller has `right` on the log `name`. The name must already be percent-decoded. If the caller
 * does not have the right, the handler answers with status 403.
 */
export function may(caller: Caller, right: Right, name: string): boolean {
  return caller[right].some((prefix) => name.startsWith(prefix));
}
