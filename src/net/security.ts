/** How servers and clients protect their connections. */

import { type Logger, silentLogger } from '../base/log.ts';
import { OBJECT, rule, TEXT } from '../base/options.ts';
import { Credentials } from './tls/credentials.ts';

/** How a process authenticates itself, and whether it may do without TLS. */
export interface Security {
  /** Null: connections are neither encrypted nor authenticated. */
  readonly credentials: Credentials | null;
  /** Without credentials: whether other machines may connect all the same. */
  readonly insecure: boolean;
  /** True in a scribe or a worker. The connections that it opens do not count as those of clients. */
  readonly isServer?: boolean;
  /**
   * True for what an application keeps open: a client or a change feed. It leaves the operators' places on a port alone.
   * @internal
   */
  readonly isApplication?: boolean;
}

/** No TLS, so only loopback addresses are allowed. */
export const LOOPBACK_ONLY: Security = { credentials: null, insecure: false };

/** What it takes to reach the servers of a cluster. */
export interface Access {
  /** Servers of any other cluster are refused. */
  readonly clusterId: string;
  /** Default: links without TLS. */
  readonly security?: Security | undefined;
  /** The zone of the caller. Objects and data blobs are read from scribes in it, if they keep up. */
  readonly zone?: string | undefined;
  /** Told the cluster id of each server that answers. Throws WRONG_CLUSTER to refuse the server. */
  keepTo?(clusterId: string): void;
}

/** A directory with `tls.key`, `tls.crt` and `ca.crt`, or what several objects of this process share. */
export type TlsOption = string | Security;

/** Public options name a directory as `tls`. Inside this package, they may share credentials that are open already. */
export type SharingSecurity<Options> = Omit<Options, 'tls'> & { readonly tls?: TlsOption | undefined };

export interface OpenedSecurity {
  readonly security: Security;
  release(): void;
}

/**
 * Opens the credentials in a directory. `release` closes them, if they are not shared. Rejects with BAD_CERTIFICATE if they
 * cannot be used.
 */
export async function openSecurity(
  tls: TlsOption = LOOPBACK_ONLY,
  log: Logger = silentLogger,
): Promise<OpenedSecurity> {
  if (typeof tls !== 'string') return { security: tls, release: () => {} };
  const credentials = await Credentials.open(tls, log);
  return { security: { credentials, insecure: false }, release: () => credentials.close() };
}

export const TLS = rule(
  'the path of a directory with tls.key, tls.crt and ca.crt',
  (value) => TEXT.accepts(value) || (OBJECT.accepts(value) && 'credentials' in (value as object)),
);
