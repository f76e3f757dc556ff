/** Describes the bounds of the named logs' state (see src/base/alarms/bounds.ts). */
import type { Bound, BoundKind } from '../../../base/alarms/bounds.ts';
import type { FullestOwner } from '../../../base/alarms/fullest.ts';

export const LOGS: BoundKind = {
  name: 'logs',
  counts: 'named logs',
  whenFull: 'no further log can be created',
  remedy: 'delete the logs that are no longer needed, and give short-lived streams an expiry',
};

export const CURSORS: BoundKind = {
  name: 'cursors',
  counts: 'cursors of one log',
  whenFull: 'a new cursor of that log is refused with FULL',
  remedy: 'remove the cursors of readers that are gone, by setting them to 0',
};

export const GROUPS_OF_LOG: BoundKind = {
  name: 'groups-of-log',
  counts: 'consumer groups of one log',
  whenFull: 'a new group of that log is refused with FULL',
  remedy: 'delete the groups that no longer have consumers, and name a group after its job, not after a process',
};

export const GROUP_RESERVATIONS: BoundKind = {
  name: 'group-reservations',
  counts: 'places that consumer groups reserve for unacknowledged records',
  whenFull: 'a new group, or a higher `maxPending`, is refused with FULL',
  remedy: 'delete the groups that no longer have consumers, or lower their `maxPending`',
};

const FIX_FAILING_JOBS = 'fix what makes the jobs fail, or give the group `maxDeliveries` and a `deadLetter` log';

export const WAITING_RETRIES: BoundKind = {
  name: 'waiting-retries',
  counts: 'places of one consumer group for records that wait for a retry',
  whenFull: 'that group delivers only retries, and its new records wait',
  remedy: FIX_FAILING_JOBS,
};

export const ALL_WAITING_RETRIES: BoundKind = {
  name: 'all-waiting-retries',
  counts: 'places of all consumer groups for records that wait for a retry',
  whenFull: 'each group in which `maxPending` or more records wait delivers only retries',
  remedy: FIX_FAILING_JOBS,
};

export const DEAD_LETTERS: BoundKind = {
  name: 'dead-letters',
  counts: 'dead letters in one log without retention',
  whenFull: 'no letter is refused or dropped, but the letters keep their disk space for ever',
  remedy: 'fix the jobs and retry their dead letters, then trim the dead-letter log or give it a retention',
};

export const PRODUCERS: BoundKind = {
  name: 'producers',
  counts: 'producers that have written to one stream within an hour',
  whenFull: 'a new producer of that stream gets the HTTP status 429',
  remedy: 'let each writer keep its producer id, and raise its epoch when it restarts',
};

export const ALL_PRODUCERS: BoundKind = {
  name: 'all-producers',
  counts: 'producers that have written to any stream within an hour',
  whenFull: 'a new producer of any stream gets the HTTP status 429',
  remedy: `${PRODUCERS.remedy}; or give the machine more memory`,
};

export const DATA_BLOBS: BoundKind = {
  name: 'data-blobs',
  counts: 'data blobs with records of named logs',
  whenFull: 'no records can be flushed, and appends and commands that emit events fail with OVERLOADED',
  remedy: 'give the largest logs a retention, or trim or delete them; `status` names the largest log',
};

/** Returns a bound that each log has, given the fullest log. */
export const boundOfLog = (kind: BoundKind, fullest: FullestOwner | null, limit: number): Bound => ({
  ...kind,
  used: fullest?.used ?? 0,
  limit,
  fullest: fullest === null ? undefined : `log ${fullest.name}`,
});
