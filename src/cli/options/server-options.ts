/**
 * Options that scribes and workers have in common: zones, the lease, the timing of elections, and the protection of their
 * ports.
 */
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
import { addresses, badOption, identifier, integer, type Option, refuse, type Settings, toggle } from './options.ts';
import { findCertificates, tls } from './shared.ts';

export const zone = identifier({
  description: 'Label of the servers that can fail together with this one, such as a rack.',
});

/** Options for zones and spare scribes. */
export const placementOptions = {
  zone,
  leaderZone: identifier({ description: 'Zone in which the leader should be.' }),
  spares: addresses({ description: 'Blank scribes, started with `scribe --join`, that replace dead ones unasked.' }),
  replaceAfterSeconds: integer({
    description: 'How long a scribe must be dead before one of --spares replaces it.',
    defaultValue: REPLACE_AFTER_MILLIS.default / 1000,
    minimum: REPLACE_AFTER_MILLIS.min / 1000,
    maximum: 7 * 24 * 3600,
    unit: 's',
  }),
};

/** Option for the duration of the leader's read lease (R22). Servers and the API accept the same range of values. */
export function lease(what: string): Option<number> {
  const option = integer({
    description: `${what}, for reads without a quorum; 0: none, else from ${MIN_LEASE_MILLIS}.`,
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
  description: 'How long a leader may be silent before another is elected, the same for all servers.',
  defaultValue: ELECTION_TIMEOUT_MILLIS,
  minimum: ELECTION_TIMEOUT_BOUNDS.min,
  maximum: ELECTION_TIMEOUT_BOUNDS.max,
  unit: 'milliseconds',
});

export const heartbeatMillis = integer({
  description: 'How often a leader is heard, at most a third of the election time-out; without it a fifth.',
  minimum: HEARTBEAT_BOUNDS.min,
  maximum: HEARTBEAT_BOUNDS.max,
  unit: 'milliseconds',
});

/** How a server protects its ports: with certificates, with and without, or not at all. */
export const securityOptions = {
  tls,
  insecure: toggle({ description: 'Without certificates, let every machine that reaches the port connect.' }),
};

/**
 * `home` is where the files of this server lie, beside the cluster file or where it was. Its subdirectory `tls` is used if no
 * other is named. `command` makes a certificate for this server.
 */
export async function securityOf(
  settings: Settings<typeof securityOptions>,
  home: string | undefined,
  { log, command }: { readonly log: Logger; readonly command: string },
): Promise<Security> {
  const { insecure } = settings;
  const directory = findCertificates(settings.tls, home);
  if (directory === null) {
    const others = home === undefined ? null : join(dirname(home), 'tls');
    if (others !== null && existsSync(others) && !existsSync(join(others, 'optional')))
      throw badOption(
        `this cluster has certificates, but there is none for this server in ${home}/tls; make it with \`${command}\``,
      );
    if (insecure) log.warn({}, 'there are no certificates: whoever reaches this port can read and change everything');
    return { credentials: null, insecure };
  }
  if (insecure) log.warn({ directory }, 'there are certificates, so --insecure has no effect');
  // The authority is there if this is the host on which the cluster was made.
  if (home !== undefined) await keepOwnCertificate({ directory, authority: join(dirname(home), 'ca'), log });
  const { credentials } = (await openSecurity(directory, log)).security;
  if (credentials?.isOptional === true)
    log.warn({ directory }, 'connections without certificates are accepted too, until `certificate require` ends this');
  return { credentials, insecure: false };
}
