/** The options that scribes and workers have in common. */
import type { Logger } from '../../base/log.ts';
import { BOOLEAN, LOGGER, OBJECT, oneOf, type Rules, required, TEXT } from '../../base/options.ts';
import { addressOf, workerAt } from '../address.ts';
import type { TransportChoice } from '../links/transport/select.ts';
import { type OpenedSecurity, openSecurity, type SharingSecurity, TLS } from '../security.ts';
import type { PortShare } from '../shared-port.ts';
import { ADDRESS, ZONE } from './option-rules.ts';

/** Where a scribe or a worker listens, who may connect, and where it logs. */
export interface ServerOptions {
  /** Address to listen on. Any but a loopback address needs `tls` or `insecure`. */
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
   * Without `tls`, let every machine that reaches the port read and change everything.
   * @defaultValue false
   */
  readonly insecure?: boolean;
  /**
   * What serves links. With `auto`, the links between workers and scribes are native, and `ws` serves the others. `ws` and
   * `uws` serve all links, without the scribes' fast path. `uws` needs the optional package uWebSockets.js, and serves no TLS.
   * @defaultValue `auto`
   */
  readonly transport?: TransportChoice;
  /**
   * Receives diagnostic messages. A pino logger fits.
   * @defaultValue none: nothing is logged
   */
  readonly logger?: Logger;
  /**
   * Where the connections come from, if `host` and `port` are those of a shared port.
   * @internal
   */
  readonly share?: PortShare | undefined;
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
};

/** Where others reach a server. */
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
