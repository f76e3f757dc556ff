/** Checks that the JavaScript runtime can run a server. Bun, Deno and bundled applications can run only a client. */
import { addon, RUNTIME } from './addon/addon.ts';
import { ScriptoriumError } from './errors.ts';

export { RUNTIME };

/**
 * Throws unless this process is Node.js with the native addon, which scribes and workers need. The addon provides the
 * clock for leases, which must keep running while the computer is suspended. Node.js provides the worker threads with
 * which a state machine's memory is limited.
 */
export function checkServerRuntime(): void {
  if (RUNTIME !== 'Node.js')
    throw new ScriptoriumError('BAD_OPTION', `${RUNTIME} can be a client only; run scribes and workers with Node.js`);
  addon();
}
