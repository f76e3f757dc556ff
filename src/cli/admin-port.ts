/**
 * Opens the port of `--admin`. The admin pages and their libraries are a third of the modules that a scribe would load,
 * so a server loads them only if it is given that flag.
 */

import { splitAddress } from '../net/address.ts';
import type { Security } from '../net/security.ts';
import type { AdminServer } from '../ops/admin/admin-server.ts';
import type * as adapters from '../ops/admin/nodes.ts';
import type { Answers } from '../ops/admin/pages.ts';

/** The functions that supply the data of the admin pages from a scribe, a worker or a node. */
export type AdminAdapters = typeof adapters;

export interface AdminPort {
  readonly adapters: AdminAdapters;
  open(security: Security, answers: Answers): Promise<AdminServer>;
}

/**
 * Loads the code of the admin port at `address`, or resolves with null if there is no address. Loading blocks the event
 * loop for a while, so call this before the server starts.
 */
export async function loadAdminPort(address: string | undefined): Promise<AdminPort | null> {
  if (address === undefined) return null;
  const { startAdminServer } = await import('../ops/admin/admin-server.ts');
  return {
    adapters: await import('../ops/admin/nodes.ts'),
    open: (security, answers) => startAdminServer({ ...splitAddress(address), security, ...answers }),
  };
}
