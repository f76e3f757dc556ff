/** The admin server for a worker in the user's own program. */
import { checkArgument, integer, optionsCheck, required, rule, TEXT } from '../../base/options.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { AdminServer } from './admin-server.ts';

/** Where `serveAdmin` listens. */
export interface ServeAdminOptions {
  /** Address to listen on. Any but a loopback address needs a server with `tls` or `insecure`. */
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
}

const checkOptions = optionsCheck<ServeAdminOptions>({
  host: required(TEXT),
  port: required({ ...integer(0, 65_535), expected: 'a port, 0 to 65535' }),
});

const SERVER = rule(
  'a WorkerNode; a node of startNode has node.admin()',
  (value) => 'security' in Object(value) && 'propose' in Object(value),
);

/**
 * Serves over HTTP what `--admin` does: `/metrics`, `/livez`, `/readyz`, `/status` and the dashboard.
 * Beyond loopback it uses the server's TLS, and only the two probes need no certificate. Close it before the server stops.
 * @example const admin = await serveAdmin(worker, { host: '127.0.0.1', port: 9100 });
 * @throws BAD_OPTION, PORT_IN_USE.
 */
export async function serveAdmin(server: WorkerNode, options: ServeAdminOptions): Promise<AdminServer> {
  checkArgument('server', server, SERVER);
  checkOptions(options);
  // Clients import this file too, through the package's root. The dashboard finds its files by a path, which their bundles lack.
  const [{ startAdminServer }, { adminOfWorker }] = await Promise.all([
    import('./admin-server.ts'),
    import('./nodes.ts'),
  ]);
  const { security } = server;
  return await startAdminServer({ ...options, security, ...adminOfWorker(server, security) });
}
