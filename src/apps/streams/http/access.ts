/** Authorization: what the sender of a request may do. */

export type Right = 'read' | 'write';

/** For each right, the prefixes of the names of the logs on which the caller has it. Neither right includes the other. */
export type Caller = Readonly<Record<Right, readonly string[]>>;

/** Every caller of a port without tokens. */
export const ANYBODY: Caller = { read: [''], write: [''] };

/** The sender of a CORS preflight, which carries no token. */
export const NOBODY: Caller = { read: [], write: [] };

/** `name` is that of the log, after decoding. A handler answers 403 if this is false. */
export function may(caller: Caller, right: Right, name: string): boolean {
  return caller[right].some((prefix) => name.startsWith(prefix));
}
