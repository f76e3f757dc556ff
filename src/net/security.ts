/** The types that say how a server or client secures its connections, and the function that loads its certificates. */

import { type Logger, silentLogger } from '../base/log.ts';
import { OBJECT, rule, TEXT } from '../base/options.ts';
import { Credentials } from './tls/credentials.ts';

/** How a process authenticates itself, and whether it may do without TLS. */
export interface Security {
  /** The key and certificates for TLS. If null, connections are neither encrypted nor authenticated. */
  readonly credentials: Credentials | null;
  /** Whether other machines may connect even though there are no credentials. */
  readonly insecure: boolean;
  /** True if this process is a scribe or a worker. Other servers then exempt its links from the limits for clients. */
  readonly isServer?: boolean;
  /**
   * True if the caller is an application's client or change feed. Such a caller does not use the links that servers
   * reserve for operators' tools (links/client-limits.ts).
   * @internal
   */
  readonly isApplication?: boolean;
}

/** No TLS, so only loopback addresses are allowed. */
export const LOOPBACK_ONLY: Security = { credentials: null, insecure: false };

/** What a caller needs to connect to the servers of a cluster. */
export interface Access {
  /** Servers of any other cluster are refused. */
  readonly clusterId: string;
  /**
   * The shard that the caller's links belong to. Absent or 0 for the cluster's first log. A request that loses this
   * field acts on shard 0, so copy an `Access` with a spread, and never field by field.
   */
  readonly shard?: number | undefined;
  /** The caller's credentials. By default, links use no TLS. */
  readonly security?: Security | undefined;
  /** The caller's zone. Blobs are read from scribes in the same zone, as long as those answer fast enough. */
  readonly zone?: string | undefined;
  /** The id that the caller gives itself in its handshakes. It grants no right. */
  readonly callerId?: string;
  /** True if the links are for reading data blobs. A scribe's addon then serves them, without its event loop. */
  readonly readsDataBlobs?: boolean;
  /**
   * Called with the cluster id of each server that answers. Throws WRONG_CLUSTER to refuse the server. This is for
   * callers that know no cluster id: they accept the first id that they see, and refuse any other (see `firstCluster`).
   */
  keepTo?(clusterId: string): void;
}

/**
 * The path of a directory with `tls.key`, `tls.crt` and `ca.crt`, or credentials that this process has already loaded.
 */
export type TlsOption = string | Security;

/** Widens the option `tls` for internal callers, which may pass loaded credentials in place of a directory. */
export type SharingSecurity<Options> = Omit<Options, 'tls'> & { readonly tls?: TlsOption | undefined };

export interface OpenedSecurity {
  readonly security: Security;
  release(): void;
}

/**
 * Loads the credentials from the directory `tls`, or returns `tls` itself if it is already loaded. `release` closes the
 * credentials only if this call loaded them. Rejects with BAD_CERTIFICATE if the files cannot be used.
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
