/** Authorization for the HTTP port: which named logs the sender of a request may read and write. */

export type Right = 'read' | 'write';

/**
 * A caller's rights. Each right applies to the logs whose names start with one of its prefixes. Neither right implies
 * the other.
 */
export type Caller = Readonly<Record<Right, readonly string[]>>;

/** The rights of every caller on a port without tokens. The empty prefix matches all names. */
export const ANYBODY: Caller = { read: [''], write: [''] };

/** No rights. This is the caller of a CORS preflight request, which carries no token. */
export const NOBODY: Caller = { read: [], write: [] };

/**
 * Returns whether the caller has `right` on the log `name`, which must be percent-decoded. If not, the handler answers
 * 403.
 */
export function may(caller: Caller, right: Right, name: string): boolean {
  return caller[right].some((prefix) => name.startsWith(prefix));
}
