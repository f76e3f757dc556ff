/** The public function `serveAdmin`, which starts the admin server for a worker that runs in a user's own program. */
import { checkArgument, integer, optionsCheck, required, rule, TEXT } from '../../base/options.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { AdminServer } from './admin-server.ts';

/** Where `serveAdmin` listens. */
export interface ServeAdminOptions {
  /** Address to listen on. Unless it is a loopback address, the worker must have the option `tls` or `insecure`. */
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
}

const checkOptions = optionsCheck<ServeAdminOptions>({
  host: required(TEXT),
  port: required({ ...integer(0, 65_535), expected: 'a port, 0 to 65535' }),
});

const SERVER = rule(
  'a WorkerNode; for a node made by startNode, use node.admin() instead',
  (value) => 'security' in Object(value) && 'propose' in Object(value),
);

/**
 * Serves a worker's admin pages over HTTP, as the flag `--admin` does: `/metrics`, `/livez`, `/readyz`, `/status` and
 * the dashboard. If the worker has TLS and the address is not loopback, every page but `/livez` and `/readyz` needs a
 * client certificate. Otherwise no page needs one. Close the admin server before you stop the worker.
 * @example const admin = await serveAdmin(worker, { host: '127.0.0.1', port: 9100 });
 * @throws BAD_OPTION, PORT_IN_USE.
 */
export async function serveAdmin(server: WorkerNode, options: ServeAdminOptions): Promise<AdminServer> {
  checkArgument('server', server, SERVER);
  checkOptions(options);
  // Import the admin server only when it is needed. Client programs import this file through the package's root, and
  // may be bundled. With a static import, they would load the dashboard's code too. That code looks for its files at a
  // path that does not exist in a bundled program.
  const [{ startAdminServer }, { adminOfWorker }] = await Promise.all([
    import('./admin-server.ts'),
    import('./nodes.ts'),
  ]);
  const { security } = server;
  return await startAdminServer({ ...options, security, ...adminOfWorker(server, security) });
}
