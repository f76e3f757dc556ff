/** Runtime detection: what this code may do in Node.js, Bun, Deno or a bundle. */
import { addon, RUNTIME } from './addon/addon.ts';
import { ScriptoriumError } from './errors.ts';

export { RUNTIME };

/**
 * Throws unless a scribe or a worker can keep its promises here. Leases need the clock of the native binary, which counts
 * suspended time, and the limits on a state machine's memory need Node's threads.
 */
export function checkServerRuntime(): void {
  if (RUNTIME !== 'Node.js')
    throw new ScriptoriumError('BAD_OPTION', `${RUNTIME} can be a client; run scribes and workers with Node.js`);
  addon();
}
