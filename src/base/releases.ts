/** The errors for data that this build cannot read, because an older or a newer release has written it. */
import { ScriptoriumError } from './errors.ts';

/** The oldest release whose data this build reads, and with whose servers and clients it works. */
export const OLDEST_RELEASE = '0.3.0';

/** @param what - Says what was found, as a sentence without a full stop. */
export const olderData = (what: string): ScriptoriumError =>
  new ScriptoriumError(
    'UNSUPPORTED_FORMAT',
    `${what}, which is older than release ${OLDEST_RELEASE}; run release ${OLDEST_RELEASE} on all nodes until it has ` +
      'deployed its own version of the state machine, run its `snapshot take --compact`, and upgrade after that',
  );

/** @param what - Says what was found, as a sentence without a full stop. */
export const newerData = (what: string): ScriptoriumError =>
  new ScriptoriumError('UNSUPPORTED_FORMAT', `${what}, which a newer release has written; run that release`);
