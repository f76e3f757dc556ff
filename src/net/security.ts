/** How servers and clients protect their connections. */
import { type Logger, silentLogger } from '../base/log.ts';
import { Credentials } from '../tls/credentials.ts';

export interface Security {
  /** Null: connections are neither encrypted nor authenticated. */
  readonly credentials: Credentials | null;
  /** Without credentials: whether other machines may connect all the same. */
  readonly insecure: boolean;
}

export const LOOPBACK_ONLY: Security = { credentials: null, insecure: false };

/** What it takes to reach the servers of a cluster. */
export interface Access {
  readonly clusterId: string;
  /** Default: links without TLS. */
  readonly security?: Security | undefined;
}

/** A directory with `tls.key`, `tls.crt` and `ca.crt`, or what several objects of this process share. */
export type TlsOption = string | Security;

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
