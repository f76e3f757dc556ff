/** The kinds of alarms that scribes and workers raise themselves. Services bring further ones. */
import type { AlarmKind } from './alarms.ts';

/** For `forMillis`. What is shown so briefly raises an alert only if it keeps coming. */
export const RECURRING_MILLIS = 60_000;
/** For `forMillis`. What is shown so long raises an alert even if it has happened once. */
export const NOTABLE_MILLIS = 3_600_000;

/**
 * The alarm of a background job that has no kind of its own.
 * @example await worker.alarms.attempt(FAILING_JOB, 'mail cannot be sent', async () => {});
 */
export const FAILING_JOB: AlarmKind = {
  code: 'failing-job',
  severity: 'warning',
  costs: 'this work is not done meanwhile',
  remedy: 'fix what the error names; the server tries again by itself',
};

/** The alarm of a file that is read again when it changes, and cannot be used as it is now. */
export const UNUSABLE_FILE: AlarmKind = {
  code: 'unusable-file',
  severity: 'warning',
  costs: 'what was read before stays in force, so nobody is let in or locked out by the change, and a restart may fail',
  remedy: 'correct the file; it is read again by itself',
};

/** The alarm of a port that turns callers away. `openPort` raises it by itself. */
export const FULL_PORT: AlarmKind = {
  code: 'full-port',
  severity: 'warning',
  costs: 'further clients are refused',
  remedy: 'look for clients that leave connections open, raise `ulimit -n`, or start more workers',
};

export const FAILED_SERVICE: AlarmKind = {
  code: 'failed-service',
  severity: 'warning',
  costs: 'its work is not done, and this worker may refuse queries',
  remedy: 'correct the service, and restart the workers with it',
};

export const FAILED_READ: AlarmKind = {
  code: 'failed-read',
  severity: 'warning',
  costs: 'readers do not get data that was acknowledged',
  remedy: 'bring back a scribe or an archive that has what the error names, or restore a backup',
};

export const HELD_WRITES: AlarmKind = {
  code: 'held-writes',
  severity: 'warning',
  costs: 'commands wait, and fail at their deadline',
  remedy: 'fix what the reason names; commands with `evenIfFull` still pass',
};

export const SLOWED_WRITES: AlarmKind = {
  code: 'slowed-writes',
  severity: 'warning',
  costs: 'writes take longer until the snapshot is stored',
  remedy: 'raise --snapshot-log-mib, or start a further worker, which then takes the snapshots',
};

export const CRASH_LOOP: AlarmKind = {
  code: 'crash-loop',
  severity: 'warning',
  costs: 'each time, the worker serves nobody until it has rebuilt its state',
  remedy: 'fix what the error names; the alarm ends a minute after the last crash',
};

export const UNREPEATABLE_STATE: AlarmKind = {
  code: 'unrepeatable-state',
  severity: 'warning',
  costs: 'after a restart, this worker may answer differently',
  remedy: 'see docs/operating/state-divergence.md',
};

export const DIVERGED_REPLAY: AlarmKind = {
  code: 'diverged-replay',
  severity: 'bad',
  costs: 'this worker serves nobody',
  remedy: 'see docs/operating/state-divergence.md',
};

export const REBUILT_ENGINE: AlarmKind = {
  code: 'rebuilt-engine',
  severity: 'warning',
  costs: 'each time, the worker serves nobody until it has built its engine again',
  remedy: 'see docs/operating/state-divergence.md; the alarm ends after an hour',
};

export const ACCEPTED_DIFFERENCE: AlarmKind = {
  code: 'accepted-difference',
  severity: 'warning',
  costs: 'some data may not be as clients were told',
  remedy: "check the data that this worker's log names; the alarm ends after an hour",
};

export const UNVERIFIED_REPLAY: AlarmKind = {
  code: 'unverified-replay',
  severity: 'warning',
  costs: 'what these entries have computed may differ from what their callers were told',
  remedy: 'see docs/operating/state-divergence.md',
};

export const DUPLICATE_SERVER: AlarmKind = {
  code: 'duplicate-server',
  severity: 'warning',
  costs: 'the two are mistaken for each other; a copy that takes the place of a scribe lacks acknowledged writes',
  remedy: 'stop the copy of the scribe, or give each worker its own --id',
};

export const ABSENT_PEER: AlarmKind = {
  code: 'absent-peer',
  severity: 'warning',
  costs: 'the log has fewer copies than the list of peers suggests',
  remedy: 'start that peer with the same peers and secret and an empty directory, or take it off the list',
};

export const UNLISTED_MEMBER: AlarmKind = {
  code: 'unlisted-member',
  severity: 'warning',
  costs: 'if the listed disks are lost, a second cluster may be formed',
  remedy: 'restart it with all members as its peers',
};

export const SECOND_CLUSTER: AlarmKind = {
  code: 'second-cluster',
  severity: 'bad',
  costs: 'writes go to two logs, and only one can be kept',
  remedy: 'restart it with its peers and an empty directory, or stop the callers',
};

export const FAULTY_PEER: AlarmKind = {
  code: 'faulty-peer',
  severity: 'warning',
  costs: 'links break, and there may be needless elections',
  remedy: 'look at the memory, the network and the version of that server; stop it if this goes on',
};

export const FAILING_REPAIR: AlarmKind = {
  code: 'failing-repair',
  severity: 'warning',
  costs: 'what this scribe lacks or cannot read stays on fewer disks',
  remedy: 'fix what the error names; the scribe tries again by itself',
};

export const FAILING_COMPACTION: AlarmKind = {
  code: 'failing-compaction',
  severity: 'warning',
  costs: 'its disk does not get back the space of old log and of deleted records',
  remedy: 'fix what the error names; the scribe tries again each second',
};

export const WRONG_LOG_TIME: AlarmKind = {
  code: 'wrong-log-time',
  severity: 'warning',
  scope: 'cluster',
  costs: 'timers and expiry come at wrong times, and a restore to a time of day ends at another moment',
  remedy: 'have all scribes run, and set their clocks; a log that is ahead comes nearer by 6 minutes an hour',
};

export const FAILING_LEADER_TASK: AlarmKind = {
  code: 'failing-leader-task',
  severity: 'warning',
  costs: 'what the application does on the leader is not done',
  remedy: 'remove the cause; the task is called again by itself',
};

export const SERVER_ALARMS: readonly AlarmKind[] = [
  FAILING_JOB,
  UNUSABLE_FILE,
  FULL_PORT,
  FAILED_SERVICE,
  FAILED_READ,
  HELD_WRITES,
  SLOWED_WRITES,
  CRASH_LOOP,
  UNREPEATABLE_STATE,
  DIVERGED_REPLAY,
  UNVERIFIED_REPLAY,
  REBUILT_ENGINE,
  ACCEPTED_DIFFERENCE,
  DUPLICATE_SERVER,
  ABSENT_PEER,
  UNLISTED_MEMBER,
  SECOND_CLUSTER,
  FAULTY_PEER,
  FAILING_REPAIR,
  FAILING_COMPACTION,
  WRONG_LOG_TIME,
  FAILING_LEADER_TASK,
];
