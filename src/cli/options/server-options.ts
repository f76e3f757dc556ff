/** Options of scribes and workers: zones, the read lease, the timing of elections, and TLS. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Logger } from '../../base/log.ts';
import {
  ELECTION_TIMEOUT_BOUNDS,
  ELECTION_TIMEOUT_MILLIS,
  HEARTBEAT_BOUNDS,
  MAX_LEASE_MILLIS,
  MIN_LEASE_MILLIS,
  REPLACE_AFTER_MILLIS,
} from '../../core/timing.ts';
import { openSecurity, type Security } from '../../net/security.ts';
import { keepOwnCertificate } from '../../ops/operator/pki/own-certificate.ts';
import { addresses, badOption, identifier, integer, type Option, refuse, toggle } from './options.ts';
import { findCertificates } from './shared.ts';

export const zone = identifier({
  description: 'Zone of this server: a label for servers that can fail together, such as a rack.',
});

/** Options for zones and spare scribes. */
export const placementOptions = {
  zone,
  leaderZone: identifier({ description: 'Preferred zone for the leader.' }),
  spares: addresses({
    description: 'Blank scribes, started with `scribe --spare`, that replace dead scribes automatically.',
  }),
  replaceAfterSeconds: integer({
    description: 'How long a scribe must be dead before one of --spares replaces it.',
    defaultValue: REPLACE_AFTER_MILLIS.default / 1000,
    minimum: REPLACE_AFTER_MILLIS.min / 1000,
    maximum: 7 * 24 * 3600,
    unit: 's',
  }),
};

/**
 * Declares an option for the duration of a read lease, during which the leader answers reads without asking a quorum
 * (R22). `what` is the start of the help text. The value must be 0 (no lease) or at least `MIN_LEASE_MILLIS`.
 */
export function lease(what: string): Option<number> {
  const option = integer({
    description: `${what}, for reads that need no quorum. Must be 0 (no lease) or at least ${MIN_LEASE_MILLIS}.`,
    defaultValue: 0,
    minimum: 0,
    maximum: MAX_LEASE_MILLIS,
    unit: 'milliseconds',
  });
  return {
    ...option,
    parse(given) {
      const millis = option.parse(given);
      return millis === 0 || millis >= MIN_LEASE_MILLIS
        ? millis
        : refuse(given, `0, or a whole number from ${MIN_LEASE_MILLIS} to ${MAX_LEASE_MILLIS}`);
    },
  };
}

export const electionTimeoutMillis = integer({
  description: 'How long a leader may be silent before another is elected. Use the same value on all servers.',
  defaultValue: ELECTION_TIMEOUT_MILLIS,
  minimum: ELECTION_TIMEOUT_BOUNDS.min,
  maximum: ELECTION_TIMEOUT_BOUNDS.max,
  unit: 'milliseconds',
});

export const heartbeatMillis = integer({
  description: "Time between the leader's heartbeats: at most a third of the election timeout, by default a fifth.",
  minimum: HEARTBEAT_BOUNDS.min,
  maximum: HEARTBEAT_BOUNDS.max,
  unit: 'milliseconds',
});

export const insecure = toggle({
  description: 'Run without certificates, and accept connections from every host that can reach the port.',
});

/**
 * Loads the TLS credentials of a server that was given a cluster file, if it has any. Throws BAD_OPTION if the cluster
 * requires certificates and this server has none.
 *
 * @param home - The server's own directory beside the cluster file, such as `data/a`. Without `--tls`, the certificate
 * is looked for in `home/tls`.
 * @param options.command - The shell command that makes a certificate for this server. The error message quotes it.
 */
export async function securityOf(
  settings: { readonly tls: string | undefined; readonly insecure: boolean },
  home: string | undefined,
  { log, command }: { readonly log: Logger; readonly command: string },
): Promise<Security> {
  const { insecure } = settings;
  const directory = findCertificates(settings.tls, home);
  if (directory === null) {
    // A `tls` directory beside the cluster file shows that the cluster uses certificates. While it holds the file
    // `optional`, servers without a certificate are still accepted.
    const others = home === undefined ? null : join(dirname(home), 'tls');
    if (others !== null && existsSync(others) && !existsSync(join(others, 'optional')))
      throw badOption(
        `this cluster requires certificates, but this server has none in ${home}/tls; make it with \`${command}\``,
      );
    if (insecure)
      log.warn({}, 'there are no certificates: anyone who can reach this port can read and change everything');
    return { credentials: null, insecure };
  }
  if (insecure) log.warn({ directory }, 'there are certificates, so --insecure has no effect');
  // On the host where the cluster was made, the certificate authority is in the directory `ca` beside the cluster file.
  // A server on that host uses it to renew its own certificate.
  if (home !== undefined) await keepOwnCertificate({ directory, authority: join(dirname(home), 'ca'), log });
  const { credentials } = (await openSecurity(directory, log)).security;
  if (credentials?.isOptional === true)
    log.warn({ directory }, 'connections without certificates are accepted too, until `certificate require` is run');
  return { credentials, insecure: false };
}
