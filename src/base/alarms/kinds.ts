/**
 * The kinds of alarms that scribes and workers raise. Services define further kinds. docs/reference/alarms.md says when
 * each alarm is raised. A test checks that the costs and remedies on that page match this file.
 */
import type { AlarmKind } from './alarms.ts';

/**
 * How long the alarm for a minor event lasts (the option `forMillis` of `Alarms.raise`). Monitoring alerts only on an
 * alarm that has lasted for some minutes, so a minor event causes an alert only if it keeps recurring.
 */
export const RECURRING_MILLIS = 60_000;
/** How long an alarm for a serious event lasts. This is long enough for monitoring to alert on a single event. */
export const NOTABLE_MILLIS = 3_600_000;

/**
 * A general-purpose alarm for a failing background job that has no alarm kind of its own.
 * @example await worker.alarms.attempt(FAILING_JOB, 'mail cannot be sent', async () => {});
 */
export const FAILING_JOB: AlarmKind = {
  code: 'failing-job',
  severity: 'warning',
  costs: "the job's work is not done until a run succeeds",
  remedy: 'fix what the error names; the server tries again by itself',
};

/** A file that is reloaded when it changes, such as a certificate, now has content that cannot be used. */
export const UNUSABLE_FILE: AlarmKind = {
  code: 'unusable-file',
  severity: 'warning',
  costs: 'the previous content stays in force, so the change neither grants nor revokes access, and a restart may fail',
  remedy: 'correct the file; the server reloads it by itself',
};

/** A port refuses new connections because too many are open. `openPort` raises this alarm automatically. */
export const FULL_PORT: AlarmKind = {
  code: 'full-port',
  severity: 'warning',
  costs: 'further clients are refused',
  remedy: 'look for clients that leave connections open, raise `ulimit -n`, or start more workers',
};

/** The TLS handshake of a caller has failed. `openPort` raises this alarm automatically. */
export const REFUSED_CALLER: AlarmKind = {
  code: 'refused-caller',
  severity: 'warning',
  costs: 'that caller cannot use this server',
  remedy: 'fix what the alarm names, or keep the caller away if it is a stranger',
};

export const FAILED_SERVICE: AlarmKind = {
  code: 'failed-service',
  severity: 'warning',
  costs: "the service's work is not done, and this worker may refuse queries",
  remedy: 'fix the service, and restart the workers with the fixed version',
};

export const FAILED_READ: AlarmKind = {
  code: 'failed-read',
  severity: 'warning',
  costs: 'readers do not get data that was acknowledged',
  remedy: 'bring back a scribe or an archive that has the data named in the error, or restore a backup',
};

export const HELD_WRITES: AlarmKind = {
  code: 'held-writes',
  severity: 'warning',
  costs: 'commands wait, and fail at their deadline',
  remedy: 'fix the cause that the alarm names; commands with `evenIfFull` are still accepted',
};

export const SLOWED_WRITES: AlarmKind = {
  code: 'slowed-writes',
  severity: 'warning',
  costs: 'writes take longer until the snapshot is stored',
  remedy: 'raise --snapshot-log-mib, or start another worker, which then takes the snapshots',
};

export const SLOW_CATCH_UP: AlarmKind = {
  code: 'slow-catch-up',
  severity: 'warning',
  costs: 'writes take longer until the scribe has caught up',
  remedy: 'wait, or give the scribe a faster disk or link; if you stop the scribe, writes return to full speed',
};

export const CRASH_LOOP: AlarmKind = {
  code: 'crash-loop',
  severity: 'warning',
  costs: 'after each crash, the worker serves no requests until it has rebuilt its state',
  remedy: 'fix what the error names; the alarm ends a minute after the last crash',
};

export const FAILED_SHARD_WORKER: AlarmKind = {
  code: 'failed-shard-worker',
  severity: 'warning',
  costs: 'this process serves no calls for that shard meanwhile; its other shards are not affected',
  remedy: 'fix what the error names; a failed worker is started again by itself',
};

export const UNSERVED_MACHINE: AlarmKind = {
  code: 'unserved-machine',
  severity: 'warning',
  costs: 'calls of that named machine fail in this process; its other machines are not affected',
  remedy: 'do what the alarm says; a machine that cannot be created yet is created as soon as that is possible',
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
  costs: 'this worker serves no requests',
  remedy: 'see docs/operating/state-divergence.md',
};

/** An engine's server held wrong data, and the worker builds a new server. */
export const REBUILT_ENGINE: AlarmKind = {
  code: 'rebuilt-engine',
  severity: 'warning',
  costs: 'the worker serves no requests while it rebuilds its engine',
  remedy: 'see docs/operating/state-divergence.md; the alarm ends after an hour',
};

/** An engine's server differed from that of the last leader, and had to lead all the same. */
export const ACCEPTED_DIFFERENCE: AlarmKind = {
  code: 'accepted-difference',
  severity: 'warning',
  costs: 'some data may differ from the results that clients received',
  remedy: "check the data that this worker's log names; the alarm ends after an hour",
};

export const UNVERIFIED_REPLAY: AlarmKind = {
  code: 'unverified-replay',
  severity: 'warning',
  costs: 'the state after these entries may differ from the results that their callers received',
  remedy: 'see docs/operating/state-divergence.md',
};

export const DUPLICATE_SERVER: AlarmKind = {
  code: 'duplicate-server',
  severity: 'warning',
  costs:
    'the two servers are mistaken for each other; a copy that takes the place of a scribe lacks acknowledged writes',
  remedy: 'stop the copy of the scribe, or give each worker its own --id',
};

export const ABSENT_PEER: AlarmKind = {
  code: 'absent-peer',
  severity: 'warning',
  costs: 'that peer keeps no copy of the log, but the copies of the members are not affected',
  remedy:
    'if that peer was replaced or removed, take it off every list; if it should join, start it with the same peers and secret, or read why it waits',
};

export const UNLISTED_MEMBER: AlarmKind = {
  code: 'unlisted-member',
  severity: 'warning',
  costs: 'if the disks of the listed peers are lost, a second cluster may be formed',
  remedy: 'give all nodes the same peers; a voter loses its place once most voters no longer list it',
};

export const NOT_A_MEMBER: AlarmKind = {
  code: 'not-a-member',
  severity: 'warning',
  costs: 'this node keeps no copy of the log, and has no vote',
  remedy: 'wait, unless the message asks for a step; the node keeps asking the leader by itself',
};

export const OPEN_CHANGE: AlarmKind = {
  code: 'open-change',
  severity: 'warning',
  costs: 'the voters are not the intended ones, so the cluster may survive fewer losses than expected',
  remedy: 'do what the message says, or let a large copy finish; `members remove` cancels the addition of a scribe',
};

export const HELD_DEPLOY: AlarmKind = {
  code: 'held-deploy',
  severity: 'warning',
  costs: 'the old code goes on serving',
  remedy: 'start that node with the new code, replace it, remove it, or deploy without it by `upgrade-code`',
};

export const SECOND_CLUSTER: AlarmKind = {
  code: 'second-cluster',
  severity: 'bad',
  costs: 'writes go to two separate logs, and only one of the logs can be kept',
  remedy: 'see which cluster has the data that you need, stop the other cluster, and set its directories aside',
};

export const LOST_QUORUM: AlarmKind = {
  code: 'lost-quorum',
  severity: 'bad',
  costs: 'nothing is served, and waiting does not help',
  remedy: 'start a node on one of the lost disks, or see docs/operating/lost-quorum.md',
};

export const FENCED_SCRIBE: AlarmKind = {
  code: 'fenced-scribe',
  severity: 'bad',
  costs: 'this leader does not count the scribe; the next leader would, and acknowledged writes could be lost',
  remedy: 'give the scribe a new disk with `members replace`, before another worker leads',
};

export const FAULTY_PEER: AlarmKind = {
  code: 'faulty-peer',
  severity: 'warning',
  costs: 'links break, and there may be needless elections',
  remedy: 'check the memory, the network and the version of that server; stop the server if the alarm persists',
};

export const FAILED_SHARD: AlarmKind = {
  code: 'failed-shard',
  severity: 'warning',
  costs: 'that shard has one copy fewer, or a deleted shard still takes space',
  remedy: 'fix what the error names; if the alarm stays, restart or replace the scribe',
};

export const FAILING_REPAIR: AlarmKind = {
  code: 'failing-repair',
  severity: 'warning',
  costs: 'the data that this scribe lacks or cannot read has one copy fewer',
  remedy: 'fix what the error names; the scribe tries again by itself',
};

export const FAILING_COMPACTION: AlarmKind = {
  code: 'failing-compaction',
  severity: 'warning',
  costs: 'the scribe cannot free the disk space of old log entries and deleted records',
  remedy: 'fix what the error names; the scribe tries again each second',
};

export const FULL_QUOTA: AlarmKind = {
  code: 'full-quota',
  severity: 'bad',
  costs: "the scribe stores the shard's writes slowly or not at all; the other shards go on",
  remedy: 'delete data in the shard, free disk space, or raise the quota with `scriptorium machines quota NAME SIZE`',
};

export const STALLED_READERS: AlarmKind = {
  code: 'stalled-readers',
  severity: 'warning',
  costs: 'those readers must ask another scribe or a worker, and other readers wait for memory',
  remedy: 'look for clients that are blocked or have a slow network; the alarm ends a minute after the last abort',
};

export const WRONG_LOG_TIME: AlarmKind = {
  code: 'wrong-log-time',
  severity: 'warning',
  scope: 'cluster',
  costs: 'timers fire and data expires at the wrong time, and a restore to a point in time stops at the wrong entry',
  remedy:
    "start all scribes, and set their clocks; if the log's time is ahead, the gap then shrinks by 6 minutes per hour",
};

export const FAILING_LEADER_TASK: AlarmKind = {
  code: 'failing-leader-task',
  severity: 'warning',
  costs: "the application's `whileLeader` task is not doing its work",
  remedy: 'fix the cause; the task is restarted automatically',
};

/** A raised alarm of this kind, and of the next, has the costs and the remedy of its bound. See bounds.ts. */
export const FILLING_BOUND: AlarmKind = {
  code: 'filling-bound',
  severity: 'warning',
  costs: 'none yet; the alarm says what happens once the bound is full',
  remedy: 'do what the alarm says, before the bound is full',
};

export const FULL_BOUND: AlarmKind = {
  code: 'full-bound',
  severity: 'warning',
  costs: 'the alarm says what is refused or forgotten',
  remedy: 'do what the alarm says',
};

export const SERVER_ALARMS: readonly AlarmKind[] = [
  FAILING_JOB,
  UNUSABLE_FILE,
  FULL_PORT,
  REFUSED_CALLER,
  FAILED_SERVICE,
  FAILED_SHARD_WORKER,
  UNSERVED_MACHINE,
  FAILED_READ,
  HELD_WRITES,
  SLOWED_WRITES,
  SLOW_CATCH_UP,
  CRASH_LOOP,
  UNREPEATABLE_STATE,
  DIVERGED_REPLAY,
  UNVERIFIED_REPLAY,
  REBUILT_ENGINE,
  ACCEPTED_DIFFERENCE,
  DUPLICATE_SERVER,
  ABSENT_PEER,
  UNLISTED_MEMBER,
  NOT_A_MEMBER,
  OPEN_CHANGE,
  HELD_DEPLOY,
  SECOND_CLUSTER,
  LOST_QUORUM,
  FENCED_SCRIBE,
  FAULTY_PEER,
  FAILED_SHARD,
  FAILING_REPAIR,
  FAILING_COMPACTION,
  FULL_QUOTA,
  STALLED_READERS,
  WRONG_LOG_TIME,
  FAILING_LEADER_TASK,
  FILLING_BOUND,
  FULL_BOUND,
];
