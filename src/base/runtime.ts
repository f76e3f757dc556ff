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
  // Newer versions of Node.js forbid fsync under the permission model, and no flag allows it again.
  if ('permission' in process)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'scribes and workers cannot run under the permission model of Node.js, because they need fsync, an addon, ' +
        'threads and a child process; start this process without --permission (--experimental-permission), ' +
        'or run the servers in a process of their own and connect with a Client',
    );
  addon();
}
