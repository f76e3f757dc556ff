/** The options that scribes and workers have in common. */
import type { Logger } from '../../base/log.ts';
import { BOOLEAN, FUNCTION, LOGGER, OBJECT, oneOf, type Rules, required, TEXT } from '../../base/options.ts';
import { addressOf, workerAt } from '../address.ts';
import type { TransportChoice } from '../links/transport/select.ts';
import { type OpenedSecurity, openSecurity, type SharingSecurity, TLS } from '../security.ts';
import type { PortShare } from '../shared-port.ts';
import { ADDRESS, ZONE } from './option-rules.ts';

/** Where a scribe or a worker listens, who may connect, and where it logs. */
export interface ServerOptions {
  /** Address to listen on. An address other than loopback needs `tls` or `insecure`. */
  readonly host: string;
  /**
   * `host:port` at which others reach this server, for example through a proxy.
   * @defaultValue `host` and `port`
   */
  readonly advertise?: string | undefined;
  /** Label of the servers that can fail together with this one, such as a rack: letters, digits, `.`, `_`, `-`. */
  readonly zone?: string | undefined;
  /**
   * Directory with this server's `tls.key`, `tls.crt` and `ca.crt`, as `scriptorium certificate` makes it.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /**
   * Allows a non-loopback `host` without `tls`. Anyone who can reach the port can then read and change everything.
   * @defaultValue false
   */
  readonly insecure?: boolean;
  /**
   * The network transport. With `auto`, the C++ addon serves the links between workers and scribes, and the library
   * `ws` serves the others. With `ws` or `uws` the addon serves no links, so scribes have no fast path. `uws` needs the
   * optional package uWebSockets.js, and does not support TLS.
   * @defaultValue `auto`
   */
  readonly transport?: TransportChoice;
  /**
   * Receives diagnostic messages. A pino logger can be used.
   * @defaultValue none: nothing is logged
   */
  readonly logger?: Logger;
  /**
   * Set if a scribe and a worker share one port. The server then gets its connections from here, and opens no port.
   * @internal
   */
  readonly share?: PortShare | undefined;
  /**
   * Set if the server was started by its peers. Returns the list of peers, or the present addresses of the DNS name.
   * @internal
   */
  readonly listedPeers?: (() => readonly string[]) | undefined;
}

export const SERVER_RULES: Rules<ServerOptions> = {
  host: required(TEXT),
  advertise: ADDRESS,
  zone: ZONE,
  tls: TLS,
  insecure: BOOLEAN,
  transport: oneOf('auto', 'uws', 'ws'),
  logger: LOGGER,
  share: OBJECT,
  listedPeers: FUNCTION,
};

/** Returns the address at which others reach a server. A worker on a shared port has the suffix `/worker`. */
export function advertisedBy(
  options: Pick<ServerOptions, 'host' | 'advertise'> & { port: number; share?: PortShare | undefined },
): string {
  const address = options.advertise ?? addressOf(options.host, options.port);
  return options.share?.role === 'worker' ? workerAt(address) : address;
}

export async function openServerSecurity(options: SharingSecurity<ServerOptions>): Promise<OpenedSecurity> {
  const { tls, insecure = false, logger } = options;
  const { security, release } = await openSecurity(tls ?? { credentials: null, insecure }, logger);
  return { security: { ...security, isServer: true }, release };
}
