/** Logs where the state machine throws: each place once a minute, also while a long log is applied again. */
import { systemClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { RateLimitedLog } from '../../../net/links/rate-limited-log.ts';
import type { ThrownError } from '../../machine/thrown-errors.ts';

export function logThrown(log: Logger): (error: ThrownError) => void {
  const limit = new RateLimitedLog(systemClock);
  return ({ index, name, code, message, place }) => {
    if (!limit.shouldReport(`${place} ${name}`)) return;
    const fields = { error: `${name}: ${message}`, place, ...(code !== undefined && { code }) };
    if (index === null) log.warn(fields, '`read` threw');
    else log.warn({ index, ...fields }, '`apply` threw; what it had changed before stays');
  };
}
