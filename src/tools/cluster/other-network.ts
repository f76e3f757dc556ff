/**
 * Loaded into a server's process before its program, with a query like `?7101=8101&7102=8102`: its connections go to these other
 * ports, and to no further ones. So a copy of a cluster, whose log names the original's addresses, can run beside it without root.
 */
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import tls from 'node:tls';

/** Nobody can listen there. */
const NO_PORT = 0;
const ports = new URL(import.meta.url).searchParams;

for (const module of [net, tls]) {
  const connect = module.connect as (options: object) => net.Socket;
  Reflect.set(module, 'connect', (options: { readonly port: number }) =>
    connect({ ...options, port: Number(ports.get(String(options.port)) ?? NO_PORT) }),
  );
}
syncBuiltinESMExports();
