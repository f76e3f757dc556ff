/**
 * Renews the certificate of a running server before it expires. That is possible only if the server can read the key of
 * the certificate authority; otherwise the server logs a warning.
 */
import { type Clock, idleClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { Authority, hasAuthority } from './authority.ts';
import { certificateAt, endsSoon, isDue, renew } from './certificates.ts';

const POLL_MILLIS = 3600 * 1000;
const DAY_MILLIS = 24 * POLL_MILLIS;

export interface OwnCertificateOptions {
  /** The directory with the server's `tls.key`, `tls.crt` and `ca.crt`. */
  readonly directory: string;
  /**
   * The directory of the certificate authority. If it has no `ca.key`, the certificate is not renewed, and a warning is
   * logged each day once the renewal is due.
   */
  readonly authority: string;
  readonly log: Logger;
  readonly clock?: Pick<Clock, 'now' | 'setTimer'>;
}

/**
 * Checks the certificate immediately and then every hour, and renews it when less than a third of its lifetime is left.
 * Resolves after the first check, to a function that stops the checks. A failed renewal is logged, and is tried again
 * at the next check.
 */
export async function keepOwnCertificate(options: OwnCertificateOptions): Promise<() => void> {
  const { directory, log, clock = idleClock } = options;
  let cancel = (): void => {};
  let isStopped = false;
  let warnedMillis = -Infinity;
  const warn = (fields: object, message: string): void => {
    if (clock.now() - warnedMillis < DAY_MILLIS) return;
    warnedMillis = clock.now();
    log.warn({ directory, ...fields }, message);
  };
  const poll = async (): Promise<void> => {
    try {
      await pollOnce(options, warn);
    } catch (error) {
      warn({ error: String(error) }, 'the certificate of this server could not be renewed');
    }
    if (!isStopped) cancel = clock.setTimer(POLL_MILLIS, () => void poll());
  };
  await poll();
  return () => {
    isStopped = true;
    cancel();
  };
}

async function pollOnce(
  { directory, authority, log }: OwnCertificateOptions,
  warn: (fields: object, message: string) => void,
): Promise<void> {
  const known = await certificateAt(directory);
  if (known === null) return;
  const ends = known.certificate.validTo;
  if (!hasAuthority(authority)) {
    if (endsSoon(known.certificate))
      warn({ ends }, 'the certificate of this server expires soon: renew it, and copy the new files to this host');
    return;
  }
  if (!(await isDue(known))) return;
  const renewed = await renew(await Authority.open(authority), known);
  if (renewed === null)
    warn(
      { ends },
      'the certificate of this server expires soon, and cannot be renewed: it was withdrawn, or another authority ' +
        'signed it',
    );
  else log.info({ directory, ends: renewed.certificate.validTo }, 'renewed the certificate of this server');
}
