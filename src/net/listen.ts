/** Makes a TCP server listen, with clear errors. Also checks that a server without certificates is not exposed. */

import type { AddressInfo, Server } from 'node:net';
import { type ErrorCode, ScriptoriumError } from '../base/errors.ts';
import { isShortage } from '../base/shortage.ts';
import { addressOf, isLoopback } from './address.ts';
import type { Security } from './security.ts';

/**
 * Checks that a server may listen on `host`: it needs certificates, a loopback address, or the option `insecure`.
 * `what` names the server in the error message.
 * @throws BAD_OPTION if other machines could connect without a certificate, and `insecure` is not set.
 */
export function checkHost(host: string, what: string, { credentials, insecure }: Security): void {
  if (credentials !== null || insecure || isLoopback(host)) return;
  const remedy =
    'create them with `scriptorium certificate` and pass their directory as `tls`, ' +
    'or allow anyone to connect with the option `insecure` (on the command line: --tls, --insecure)';
  throw new ScriptoriumError('BAD_OPTION', `${what} can listen on ${host} only with certificates: ${remedy}`);
}

function codeOf({ code, syscall }: NodeJS.ErrnoException): ErrorCode {
  if (isShortage(code)) return 'RESOURCE_EXHAUSTED';
  if (code === 'EADDRINUSE') return 'PORT_IN_USE';
  return code === 'EADDRNOTAVAIL' || syscall === 'getaddrinfo' ? 'ADDRESS_UNAVAILABLE' : 'BAD_OPTION';
}

/**
 * Makes `server` listen, and resolves with its port. Port 0 picks a free port. Rejects with PORT_IN_USE,
 * ADDRESS_UNAVAILABLE, RESOURCE_EXHAUSTED or BAD_OPTION.
 */
export function listen(server: Server, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    // Keep this handler for as long as the server runs, because an unhandled error would crash the process (S28).
    server.on('error', (cause: NodeJS.ErrnoException) => {
      const code = codeOf(cause);
      const why = code === 'PORT_IN_USE' ? 'another process uses it' : cause.message;
      const message = `cannot listen on ${addressOf(host, port)}: ${why}`;
      reject(new ScriptoriumError(code, message, { cause }));
    });
    server.listen({ host, port, exclusive: true }, () => {
      const bound = server.address() as AddressInfo;
      if (isLoopback(host) || !isLoopback(bound.address)) return resolve(bound.port);
      // The host name resolved to a loopback address, so other machines could not reach the server.
      server.close();
      const why = `${host} resolves to ${bound.address} here (see /etc/hosts), which other machines cannot reach`;
      reject(new ScriptoriumError('BAD_OPTION', `${why}; listen on 0.0.0.0:${port}, and advertise ${host}:${port}`));
    });
  });
}
