/** How a server protects its ports: with certificates, with and without, or not at all. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Logger } from '../../base/log.ts';
import { openSecurity, type Security } from '../../net/security.ts';
import { keepOwnCertificate } from '../../ops/operator/pki/own-certificate.ts';
import { badOption, type Settings, toggle } from './options.ts';
import { findCertificates, tls } from './shared.ts';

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
