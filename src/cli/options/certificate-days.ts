/** `--days`, for the commands that make a certificate. */
import { DEFAULT_DAYS } from '../../ops/operator/pki/certificates.ts';
import { integer } from './options.ts';

export const certificateDays = integer({
  description: 'How long it is valid.',
  defaultValue: DEFAULT_DAYS,
  minimum: 1,
  maximum: 3650,
  unit: 'days',
});
