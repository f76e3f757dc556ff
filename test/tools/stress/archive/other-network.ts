/**
 * Redirects a server's outgoing connections to other ports. Node loads this module with `--import`, before the
 * server's program. The query string of the module's URL maps the ports: with `?7101=8101&7102=8102`, a connection to
 * port 7101 goes to 8101. Connections to ports that are not listed fail.
 *
 * The stress test uses this to run a copy of a cluster. The copy's log still names the addresses of the original
 * cluster, which the copy must not reach. A network namespace would also isolate the copy, but needs root privileges.
 */
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import tls from 'node:tls';
import { preloadInShards } from '../../../../src/tools/cluster/shard-preload.ts';

/** Nothing can listen on port 0, so a connection to it fails. */
const NO_PORT = 0;
const ports = new URL(import.meta.url).searchParams;

for (const module of [net, tls]) {
  const connect = module.connect as (options: object) => net.Socket;
  Reflect.set(module, 'connect', (options: { readonly port: number }) =>
    connect({ ...options, port: Number(ports.get(String(options.port)) ?? NO_PORT) }),
  );
}
syncBuiltinESMExports();
preloadInShards(import.meta.url);
