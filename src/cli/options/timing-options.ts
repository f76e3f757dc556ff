/** Command-line options for the election timeout and the heartbeat interval, shared by several commands. */
import { ELECTION_TIMEOUT_BOUNDS, ELECTION_TIMEOUT_MILLIS, HEARTBEAT_BOUNDS } from '../../core/timing.ts';
import { integer } from './options.ts';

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
