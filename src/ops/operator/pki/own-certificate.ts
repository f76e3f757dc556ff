/** Renews the certificate of a running server before it ends, where the key of the authority is at hand. */
import { type Clock, idleClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { Authority, hasAuthority } from './authority.ts';
import { certificateAt, endsSoon, isDue, renew } from './certificates.ts';

const POLL_MILLIS = 3600 * 1000;
const DAY_MILLIS = 24 * POLL_MILLIS;

export interface OwnCertificateOptions {
  /** The directory with the server's `tls.key`, `tls.crt` and `ca.crt`. */
  readonly directory: string;
  /** The directory of the authority. If it has no `ca.key`, the certificate is not renewed, but the log warns every day. */
  readonly authority: string;
  readonly log: Logger;
  readonly clock?: Pick<Clock, 'now' | 'setTimer'>;
}

/**
 * Looks at the certificate now and then every hour, and renews it when a third of its life is left. Resolves after the first
 * look, to a function that ends this. Failures are logged, and tried again an hour later.
 */
export async function keepOwnCertificate(options: OwnCertificateOptions): Promise<() => void> {
  const { directory, log, clock = idleClock } = options;
  let cancel = (): void => {};
  let isOver = false;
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
    if (!isOver) cancel = clock.setTimer(POLL_MILLIS, () => void poll());
  };
  await poll();
  return () => {
    isOver = true;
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
      warn({ ends }, 'the certificate of this server ends soon: renew it and copy it here');
    return;
  }
  if (!(await isDue(known))) return;
  const renewed = await renew(await Authority.open(authority), known);
  if (renewed === null)
    warn({ ends }, 'the certificate of this server ends soon, and was withdrawn or is of another authority');
  else log.info({ directory, ends: renewed.certificate.validTo }, 'renewed the own certificate');
}
