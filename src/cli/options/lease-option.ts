/** Option for the duration of the leader's read lease (R22). Servers and the API accept the same range of values. */
import { MAX_LEASE_MILLIS, MIN_LEASE_MILLIS } from '../../core/timing.ts';
import { integer, type Option, refuse } from './options.ts';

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
