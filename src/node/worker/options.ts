/** Declares the options of a worker, with their defaults and the rules that validate them. */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { LoggedClock } from '../../base/logged-clock.ts';
import {
  BOOLEAN,
  checkArgument,
  FUNCTION,
  integer,
  matching,
  NUMBER,
  nested,
  OBJECT,
  optionsCheck,
  type Rules,
  required,
  rule,
  TEXT,
} from '../../base/options.ts';
import type { Wakeups } from '../../base/periodic-task.ts';
import { REPLACE_AFTER_MILLIS } from '../../core/timing.ts';
import type { Index } from '../../core/types.ts';
import type { LinksOptions } from '../../net/links/links.ts';
import type { Transport } from '../../net/links/transport/transport.ts';
import { ADDRESSES, CLUSTER_ID, SHARD, WORKER_ID, ZONE } from '../../net/rpc/option-rules.ts';
import { SERVER_RULES, type ServerOptions } from '../../net/rpc/server-options.ts';
import type { Access, SharingSecurity } from '../../net/security.ts';
import type { IndexedConfiguration } from '../../net/status/status.ts';
import type { ObjectId } from '../../wire/objects.ts';
import type { LogService } from '../client/log-service.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import type { MachineHostOptions, MachineOptions } from '../machine/host.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';
import type { BuiltInServiceFactory, LazyService } from './built-in-service.ts';
import { type Engine, isEngine } from './engine.ts';
import type { WorkerMetrics } from './health/metrics.ts';
import type { Readiness } from './health/readiness.ts';
import type { BatchLimits } from './proposals/batch-limits.ts';
import type { ProposalLimits } from './proposals/proposals.ts';
import type { CrashLoop } from './restart-policy.ts';
import type { ServiceFactory } from './service.ts';

/** The options of a worker itself, without the options of its built-in services. */
export interface BareWorkerOptions extends ServerOptions, BatchLimits {
  /** Name of the worker, for people: letters, digits, `.`, `_`, `-`. */
  readonly workerId: string;
  /** Id of the cluster, as in its cluster file: 32 hex digits. */
  readonly clusterId: string;
  /**
   * The number of the shard that this worker serves. The default is shard 0, the cluster's first log.
   * @internal
   */
  readonly shard?: number | undefined;
  /**
   * The name of that shard, such as `seats/3`, for messages.
   * @internal
   */
  readonly shardLabel?: string | undefined;
  /**
   * The directory in which the worker notes a log entry that ends the whole process. A node gives that of its scribe.
   * @internal
   */
  readonly directory?: string | undefined;
  /**
   * Returns the scribe that runs in the worker's thread, if there is one now.
   * @internal
   */
  readonly ownScribe?: LinksOptions['ownScribe'];
  /** Scribes to contact at startup, at least one, as `host:port`. Later the worker uses those that the log lists. */
  readonly scribes: readonly string[];
  /** Port to listen on. It must not be 0: other servers find this worker by its port. */
  readonly port: number;
  /** The state machine, or an engine that holds the state in its place. */
  readonly machine: MachineOptions | Engine;
  /**
   * Your own services, by name. A name is a letter followed by up to 63 letters, digits or `-`. Give all workers the
   * same services. Each query is offered to them in this order. See `scriptorium/service`.
   */
  readonly services?: Readonly<Record<string, ServiceFactory>> | undefined;
  /**
   * The leader takes a snapshot when the log has grown by this many bytes since the last snapshot: 1 MiB or more, or 0
   * for never. It takes a snapshot earlier if disk space runs low, or if replaying the log would take over 20 s. The
   * state machine must have `snapshot` and `restore`.
   *
   * A large out-of-line value that is still in use counts only in part, because a snapshot would not free the value's
   * space. At most 64 KiB are counted per MiB of the value, with the value's size rounded up to whole MiB.
   * @defaultValue 256 MiB
   */
  readonly snapshotLogBytes?: number | undefined;
  /**
   * Scribes keep the entries that a snapshot covers for a while, for readers that lag. They drop these entries once the
   * log has grown by this many bytes since the snapshot, or after `retainLogMillis`.
   *
   * While a reader is still reading these entries, the scribes wait longer: until the log has grown by the largest of
   * 256 MiB, eight times this many bytes, and four times the snapshot's size.
   * @defaultValue 1/4 of `snapshotLogBytes`: 64 MiB
   */
  readonly retainLogBytes?: number | undefined;
  /**
   * Milliseconds after a snapshot at which scribes drop the log that it covers, even if little was written since.
   * @defaultValue 24 hours
   */
  readonly retainLogMillis?: number | undefined;
  /**
   * Election timeout in milliseconds: 100 to 60,000. If this worker leads and falls silent, the others wait this long
   * before they replace it. Use one value for all servers, and make it longer than a healthy server's usual pauses.
   * @defaultValue 300 ms
   */
  readonly electionTimeoutMillis?: number | undefined;
  /**
   * Milliseconds between heartbeats of a leader: at least 10, at most 1/3 of the election timeout.
   * @defaultValue 1/5 of the election timeout: 60 ms
   */
  readonly heartbeatMillis?: number | undefined;
  /**
   * Leader lease in milliseconds: 100 to 300, or 0 for none. A leader with a lease serves reads without asking a
   * quorum. In return, replacing a failed leader takes longer by the length of the lease.
   * @defaultValue 0 ms
   */
  readonly leaseMillis?: number;
  /**
   * Zone in which the leader should be. If this worker leads from another zone, it transfers leadership to a ready
   * worker in that zone.
   */
  readonly leaderZone?: string | undefined;
  /**
   * Blank scribes, as `host:port`. While this worker leads, it replaces a dead scribe with one of them, provided that
   * all other scribes are healthy.
   */
  readonly spares?: readonly string[] | undefined;
  /**
   * Milliseconds for which a scribe must be dead before a spare replaces it: at least 5000.
   * @defaultValue 10 minutes
   */
  readonly replaceAfterMillis?: number | undefined;
}

/** A worker's options plus internal ones: shared TLS state, settings of the machine's thread, and built-in services. */
export interface WorkerSettings extends Omit<SharingSecurity<BareWorkerOptions>, 'machine' | 'services'> {
  /** Null for the idle worker of shard 0 (idle-host.ts). */
  readonly machine: MachineHostOptions | Engine | null;
  readonly services?: Readonly<Record<string, BuiltInServiceFactory>> | undefined;
}

/** What `WorkerNode` gives to each of its incarnations. */
export interface WorkerIncarnationOptions extends Omit<WorkerSettings, 'transport'> {
  readonly transport: Transport;
  readonly access: Access;
  readonly log: Logger;
  /** Shared by all incarnations. */
  readonly alarms: Alarms;
  /** The built-in services, and those of the option `services`. */
  readonly serviceTable: Readonly<Record<string, BuiltInServiceFactory | LazyService>>;
  readonly proposals: ProposalLimits;
  /** Wakes the background jobs that rest while the worker is idle. Shared by all incarnations. */
  readonly wakeups: Wakeups;
  readonly readiness: Pick<
    Readiness,
    'whyNot' | 'settledIndex' | 'plannedStops' | 'isClusterStopping' | 'logFailedWork'
  >;
  /**
   * The state machine must start from a snapshot that covers this index, usually because the scribes have dropped the
   * log up to there. 0 if there is no such requirement.
   */
  readonly needs: Index;
  /** True if the worker is idle and the log has a state machine. The worker then only answers statuses. */
  readonly isDormant?: boolean;
  /** Returns what a dormant worker reports as `WorkerStatus.listing`. */
  listing?(): IndexedConfiguration | undefined;
  /** Returns what the worker reports as `WorkerStatus.awaitedShards`. */
  awaitedShards?(): readonly string[];
  readonly loggedClock: LoggedClock;
  /** History of state machine crashes, shared by all incarnations of this worker. */
  readonly crashes: CrashHistory;
  readonly crashLoop: Pick<CrashLoop, 'isBackingOff'>;
  readonly poison: PoisonEntries;
  /** The snapshots that earlier incarnations could not restore. `StateRecovery` keeps this set up to date. */
  readonly unusable: Set<ObjectId>;
  readonly metrics: WorkerMetrics;
  /** The worker's own client interface, with which services propose and read. */
  readonly service: LogService;
  /**
   * Called when the incarnation has stopped, because its state machine crashed or must start again from a snapshot.
   * @param needs The option `needs` for the next incarnation, if the worker starts one.
   */
  ended(cause: unknown, needs: Index): void;
}

export const DEFAULT_SNAPSHOT_LOG_BYTES = 256 * 1024 * 1024;
const MIN_SNAPSHOT_LOG_BYTES = 1024 * 1024;

const DEFAULT_RETAIN_MILLIS = 24 * 60 * 60 * 1000;

/**
 * Returns when the scribes drop the log that a snapshot covers: once the log has grown by `bytes` since the snapshot,
 * or `millis` after the snapshot.
 */
export const retentionOf = ({
  snapshotLogBytes,
  retainLogBytes = Math.ceil((snapshotLogBytes || DEFAULT_SNAPSHOT_LOG_BYTES) / 4),
  retainLogMillis = DEFAULT_RETAIN_MILLIS,
}: Pick<BareWorkerOptions, 'snapshotLogBytes' | 'retainLogBytes' | 'retainLogMillis'>): {
  bytes: number;
  millis: number;
} => ({ bytes: retainLogBytes, millis: retainLogMillis });

const checkMachineFields = optionsCheck<MachineOptions>({
  module: required(
    rule("a URL, such as new URL('./machine.js', import.meta.url)", (value) => TEXT.accepts((value as URL)?.href)),
  ),
  name: TEXT,
  settings: OBJECT,
  resourceLimits: OBJECT,
  runDeadlineMillis: NUMBER,
  memoryBytes: integer(1),
  version: integer(1, 99_999_999),
  oldestVersion: integer(1, 99_999_999),
  isInline: BOOLEAN,
});

const checkMachine: typeof checkMachineFields = (machine, path) => {
  checkMachineFields(machine, path);
  const { name, version, isInline } = machine as MachineOptions;
  if (isInline === true && version === undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'machine.isInline: only a built-in state machine runs inline; leave it out',
    );
  if (name !== undefined && version === undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'machine.name: a state machine must declare its `name` in its own code; move the name there',
    );
};

/** Options of `WorkerNode.takeSnapshot`. */
export interface SnapshotOptions {
  /**
   * Drop the log before the snapshot immediately, even if readers still need it.
   * @defaultValue false
   */
  readonly compact?: boolean;
}

export const checkSnapshotOptions = optionsCheck<SnapshotOptions>({ compact: BOOLEAN });

const BATCH_RULES = { maxBatchBytes: NUMBER, maxBatchesInFlight: NUMBER };

const SERVICE_NAME = matching(
  'a name that consists of a letter followed by up to 63 letters, digits or -',
  /^[a-z][a-z\d-]{0,63}$/i,
);

function checkServices(services: unknown): void {
  for (const [name, factory] of Object.entries(services as object)) {
    checkArgument('services', name, SERVICE_NAME);
    checkArgument(`services.${name}`, factory, FUNCTION);
  }
}

/** Checks only the fields of `Engine`. An engine is the user's own object, so other fields are allowed. */
function checkEngine({ name, start, status, services = {} }: Engine): void {
  checkArgument('machine.name', name, TEXT);
  checkArgument('machine.start', start, FUNCTION);
  checkArgument('machine.status', status, FUNCTION);
  checkServices(services);
}

export const WORKER_RULES: Rules<BareWorkerOptions> = {
  ...SERVER_RULES,
  ...BATCH_RULES,
  workerId: required(WORKER_ID),
  clusterId: required(CLUSTER_ID),
  shard: SHARD,
  shardLabel: TEXT,
  directory: TEXT,
  ownScribe: FUNCTION,
  scribes: required(ADDRESSES),
  port: required({
    ...integer(1, 65_535),
    expected: 'a fixed port from 1 to 65535, because other servers find the worker by its port',
  }),
  machine: required({
    ...nested((machine, path) =>
      isEngine(machine as object) ? checkEngine(machine as Engine) : checkMachine(machine, path),
    ),
    // A URL is an object too, so refuse it explicitly. Passing one is an easy mistake, because `startNode` does accept
    // a URL as `machine`.
    accepts: (machine) => OBJECT.accepts(machine) && !(machine instanceof URL),
    expected: "an object such as { module: new URL('./machine.js', import.meta.url) }",
  }),
  services: nested(checkServices),
  snapshotLogBytes: rule(
    '0, or a number of bytes of at least 1 MiB',
    (value) => typeof value === 'number' && (value === 0 || value >= MIN_SNAPSHOT_LOG_BYTES),
  ),
  retainLogBytes: integer(0),
  retainLogMillis: integer(0),
  electionTimeoutMillis: NUMBER,
  heartbeatMillis: NUMBER,
  leaseMillis: NUMBER,
  leaderZone: ZONE,
  spares: ADDRESSES,
  replaceAfterMillis: integer(REPLACE_AFTER_MILLIS.min),
};
