/**
 * The status reports of scribes and workers, as the command `status --json` and the HTTP path `/status` return them.
 * Servers send these objects to each other as JSON, also between versions, so a newer field must be optional.
 *
 * The other files of this folder define or collect parts of a status: recent events (event-history.ts), the process and
 * its threads (process-status.ts, threads.ts), services (services.ts, service-checks.ts), and spares (zones.ts).
 */

import type { NativeReadStats } from '../../base/addon/values.ts';
import type { Alarm } from '../../base/alarms/alarms.ts';
import type { Bound } from '../../base/alarms/bounds.ts';
import type { MissingEntry, Role } from '../../core/effects.ts';
import { MAX_PEERS } from '../../core/limits.ts';
import type {
  Configuration,
  EntryId,
  MembershipState,
  MemoryUse,
  NamedMachine,
  Quorums,
  StateDigest,
  Voters,
} from '../../core/types.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { LinksStatus } from '../links/links.ts';
import type { HistoryStatus } from './event-history.ts';
import type { HostStatus } from './process-status.ts';
import type { ServicesStatus } from './services.ts';
import type { SparesStatus } from './zones.ts';

/** An object (a snapshot or a bundle of code) that is missing or damaged on a scribe. */
export interface IncompleteObject {
  /** The id under which scribes store the object. */
  readonly id: string;
  /** The kind of object. If the damage hides the kind, this is `snapshot` and `index` is null. */
  readonly kind: 'snapshot' | 'bundle';
  /** For a snapshot, the last log entry that it covers; otherwise null. */
  readonly index: number | null;
}

/** The snapshots and bundles of code on a scribe's disk. */
export interface ObjectsStatus {
  /** The number of objects that the scribe has. */
  readonly held: number;
  /** The total size of those objects. A chunk that several snapshots share counts once. */
  readonly bytes: number;
  /** Up to 16 of the damaged objects. The scribe repairs them from the other scribes. */
  readonly damaged: readonly IncompleteObject[];
  /** Up to 16 of the objects that another scribe has and this scribe is still fetching. */
  readonly missing: readonly IncompleteObject[];
  /** Number of damaged objects that were replaced since this scribe started. */
  readonly repaired: number;
  /** The `detail` of the alarm `failing-repair`, or null if that alarm is not raised. */
  readonly lastError: string | null;
}

/** The data blobs on a scribe's disk: the out-of-line values of commands, and the older records of named logs. */
export interface DataBlobsStatus {
  /** The number of data blobs that the scribe has. */
  readonly held: number;
  /** The total size of those data blobs. */
  readonly bytes: number;
  /** Bytes of data blobs that the scribe wants to delete from its disk once the archive has them; 0 without tiering. */
  readonly excessBytes: number;
  /**
   * The bytes that the scribe has free for fetching cold data blobs again. A data blob is cold if the archive has it,
   * so that the scribe may have deleted its own copy.
   */
  readonly spareBytes: number;
  /** Number of data blobs that this scribe lacks. It gets them from the other scribes. */
  readonly missing: number;
  /** Number of data blobs with blocks that this scribe cannot read. It repairs them from the other scribes. */
  readonly damaged: number;
  /** Number of damaged data blobs that were replaced since this scribe started. */
  readonly repaired: number;
  /** True if the scribe refused the last data blob for lack of space, and has deleted no data blob since. */
  readonly isFull: boolean;
  /** The reads of data blobs that the addon has served. Absent without native links. */
  readonly nativeReads?: NativeReadStats;
  /** The `detail` of the alarm `failing-repair`, or null if that alarm is not raised. */
  readonly lastError: string | null;
}

/** Members and quorum sizes of the cluster. */
export interface IndexedConfiguration extends Configuration {
  /** The log entry that holds this configuration, or 0 if there is none. */
  readonly index: number;
}

/** The newest configuration of shard 0 that a scribe knows to be committed. All other shards follow it. */
export interface ClusterConfiguration {
  /** The entry of shard 0's log that holds this configuration. */
  readonly index: number;
  /** The voters and quorum sizes. In a joint configuration, these are the new voters. Joining scribes are left out. */
  readonly voters: Voters;
  /** The named machines. */
  readonly machines: readonly NamedMachine[];
  /** The archive's setting, which applies to all shards. Absent if the cluster has no archive. */
  readonly archive?: Configuration['archive'];
}

/** The state of one shard's log on one scribe. */
export interface ShardSummary {
  /** The shard's number, from 1. */
  readonly shard: number;
  /** The highest term of this shard that the scribe has seen. */
  readonly term: number;
  /** The shard's leader, whose entries this scribe accepts; null if there is none. */
  readonly leader: { readonly workerId: string; readonly address: string } | null;
  /** The highest index of the shard's log that the scribe knows to be committed. */
  readonly commitIndex: number;
  /** The index up to which the shard's log is fsynced on this scribe. */
  readonly durableIndex: number;
  /** Membership of this scribe in the shard, as in `ScribeStatus.state`. */
  readonly state: MembershipState | 'failed';
  /** The entry that holds the shard's newest configuration that the scribe knows to be committed; 0 if none does. */
  readonly configurationIndex: number;
  /** The storage uuids of the voters in that configuration. In a joint configuration, both sets are included. */
  readonly voters: readonly string[];
  /** The quorum sizes in that configuration. Absent if a majority decides. */
  readonly quorums?: Quorums;
  /** True if that configuration is a step of a change of the voters, or the log holds a newer configuration. */
  readonly isChanging: boolean;
  /** The bytes of this disk that the shard uses for its log, snapshots and other blobs. The quota limits them. */
  readonly usedBytes: number;
  /** True if the scribe refuses the shard's new entries, because the disk or the shard's quota is full. */
  readonly noSpace: boolean;
}

/** What a scribe reports of itself. The fields about a log describe the shard that the connection belongs to. */
export interface ScribeStatus {
  /** The number of the shard that this status describes. Absent if the cluster has no named machines. */
  readonly shard?: number;
  /** What this scribe knows of the cluster's voters and machines. Absent if the cluster has no named machines. */
  readonly cluster?: ClusterConfiguration;
  /** The other shards on this scribe, by rising number. Only in the status of shard 0, and only with named machines. */
  readonly shards?: readonly ShardSummary[];
  /** The scribe's name, as operators know it. */
  readonly scribeId: string;
  /** The random id of the scribe's directory. Votes are counted by this id. */
  readonly storageUuid: string;
  /** The scribe's address, as `host:port`. */
  readonly address: string;
  /** The scribe's zone. Absent if not set. */
  readonly zone?: string;
  /** The scribe's list of peers, or the present addresses of its DNS name. Absent if it has none, or is a spare. */
  readonly peers?: readonly string[];
  /** The number of voters that the scribe was given together with a DNS name. Absent for a fixed list of peers. */
  readonly peerCount?: number;
  /** True if the scribe's node also runs a worker of this shard, at the same address. Otherwise absent. */
  readonly hasWorker?: true;
  /** As `WorkerStatus.awaitedShards`. A node's scribe reports them too, because it answers before the node's worker does. */
  readonly awaitedShards?: readonly string[];
  /** The highest term that the scribe has seen. */
  readonly term: number;
  /** Worker id and client address of the leader whose entries this scribe accepts; null if there is none. */
  readonly leader: { readonly workerId: string; readonly address: string } | null;
  /** The workers that are connected to this scribe. */
  readonly workers: readonly { readonly workerId: string; readonly address: string }[];
  /** The last entry that was dropped from the start of the log. Index and term are 0 if none was dropped. */
  readonly logStart: EntryId;
  /** The last entry of the scribe's log, which may not be durable yet. */
  readonly tail: EntryId;
  /** The index up to which the scribe's log is fsynced. */
  readonly durableIndex: number;
  /** Size of the log on this disk. A snapshot lets the scribe drop the entries that it covers. */
  readonly logBytes: number;
  /**
   * A running count of the bytes that the scribe has appended to its log, or has fetched as blobs from other scribes.
   * The difference between two readings shows how fast a scribe catches up.
   */
  readonly receivedBytes: number;
  /**
   * The estimated size of the entries that follow the newest snapshot. The leader uses it to decide when to take the
   * next snapshot. Large out-of-line values that are still in use count only in part, as a snapshot cannot free them.
   */
  readonly logBytesSinceSnapshot: number;
  /** True if the disk is running out of space, and the log is so large that a snapshot would help. */
  readonly isShortOfSpace: boolean;
  /**
   * The index up to which the log is archived; 0 until a leader has reported it, and absent without an archive. The
   * scribe keeps the entries after this index, unless they grow beyond a limit.
   */
  readonly archivedIndex?: number;
  /** Free space in the file system of this disk; null until it was first measured. */
  readonly freeBytes: number | null;
  /** The highest index that the scribe knows to be committed. The leader's commit index may be higher. */
  readonly commitIndex: number;
  /** Membership of this scribe in the cluster. `failed`: the scribe does not take part, because its journal failed. */
  readonly state: MembershipState | 'failed';
  /** Why this scribe does not count for the quorum now, as readable text; null if it does. */
  readonly notReady: string | null;
  /** The newest configuration (members and quorum sizes) in this scribe's log. */
  readonly configuration: IndexedConfiguration;
  /** The scribe's disk. `device` is a text like `nvme0n1 (Samsung SSD 990, write back, FUA)`, or null if unknown. */
  readonly disk: { readonly fileSystem: string; readonly device: string | null };
  /** True if the journal's writes bypass the page cache. */
  readonly directIo: boolean;
  /** How the journal makes a block durable. */
  readonly writeMode: 'io_uring' | 'dsync' | 'fdatasync';
  /** The bytes that this scribe has written to its disk since it started, and the number of syncs. */
  readonly written: { readonly bytes: number; readonly syncs: number };
  /** True if the scribe has no space for another log file. It refuses new entries now, or will do so soon. */
  readonly noSpace: boolean;
  /**
   * Reason for `noSpace`: NO_SPACE (the disk is full), RESOURCE_EXHAUSTED (no file can be opened), QUOTA (the shard's
   * commands wait for its quota) or null.
   */
  readonly shortage: 'NO_SPACE' | 'RESOURCE_EXHAUSTED' | 'QUOTA' | null;
  /** The shard's quota on this disk. Absent in a cluster without named machines. */
  readonly quota?: {
    readonly bytes: number;
    /** True if the machine sets no `quotaBytes`. The quota then follows the disk's free space. */
    readonly isDefault: boolean;
    /** The size of the shard's log, snapshots, code and data blobs. */
    readonly usedBytes: number;
    /** True if commands or data blobs wait for room within the quota. */
    readonly isReached: boolean;
  };
  /** Index ranges of log entries that the disk cannot read back. Other scribes provide the data to repair them. */
  readonly damaged: readonly { readonly from: number; readonly to: number }[];
  /** Number of damaged log batches repaired since this scribe started. */
  readonly repaired: number;
  /**
   * The scribe's newest verified, undamaged snapshot, or null if it has none. `index` and `term` identify the last
   * entry that the snapshot covers. `machine` is the name of the state machine that made it, and `bytes` is its size.
   */
  readonly snapshot: (EntryId & Pick<Snapshot, 'machine' | 'bytes'>) | null;
  /** The snapshots and bundles of code on the scribe's disk. */
  readonly objects: ObjectsStatus;
  /** The data blobs on the scribe's disk. */
  readonly dataBlobs: DataBlobsStatus;
  /** The alarms that this server has raised. `scriptorium status` derives more from the statuses of all servers. */
  readonly alarms?: readonly Alarm[];
  /** The scribe's network connections. */
  readonly links: LinksStatus;
  /** Milliseconds of silence after which a leader counts as lost. A leader may ask for a longer time. */
  readonly electionTimeoutMillis: number;
  /** Longest lease that this scribe promises to a leader, in milliseconds; 0: no leases. */
  readonly maxLeaseMillis: number;
  /** The scribe's recent events and load. */
  readonly history: HistoryStatus;
  /** The computer that the scribe runs on, and the scribe's process. */
  readonly host: HostStatus;
  /** Why this disk may lose acknowledged writes in a power cut, according to the kernel; null if no risk is known. */
  readonly durabilityWarning: string | null;
}

/** The latency of small synced writes on a scribe's disk, measured with one write at a time. */
export interface DiskTimes {
  readonly p50Micros: number;
  readonly maxMicros: number;
}

/** A scribe as the leader sees it. */
export interface FollowingScribe {
  /** The scribe's name. */
  readonly scribeId: string;
  /** The last index that the scribe has reported as durable. */
  readonly durableIndex: number;
  /**
   * True if the scribe has lost entries that it had acknowledged, so that the leader no longer counts it for a quorum.
   */
  readonly isFenced: boolean;
  /**
   * The scribe's median time to acknowledge a batch, for each interval of `history.activity`; 0 if there was no batch.
   */
  readonly delaysMicros: readonly number[];
}

/** The outcome of the snapshots that a worker has attempted. */
export interface SnapshotsStatus {
  /** Why the last attempt failed; null if it did not. */
  readonly lastError: string | null;
  /** Number of attempts that have failed in a row. */
  readonly failures: number;
  /** The size of the log at which a snapshot is taken automatically; null if automatic snapshots are off. */
  readonly logBytes: number | null;
}

/** What a worker reports of itself and of the cluster. */
export interface WorkerStatus extends ServicesStatus {
  /** The worker's name, as operators know it. */
  readonly workerId: string;
  /** A random id of this start of the worker. */
  readonly incarnation: string;
  /** The id of the worker's cluster. */
  readonly clusterId: string;
  /** The number of the shard that this worker serves. Absent for shard 0, the cluster's first log. */
  readonly shard?: number;
  /** The zone of this worker. Absent if not set. */
  readonly zone?: string;
  /** The zone in which the leader should preferably run. Absent if not set. */
  readonly leaderZone?: string;
  /** The zone that each scribe last reported, by storage uuid. Absent if this worker has neither a zone nor spares. */
  readonly scribeZones?: Readonly<Record<string, string | null>>;
  /** The state of the spare scribes. Absent if this worker was given no spares. */
  readonly spares?: SparesStatus;
  /** The name of the worker's state machine. */
  readonly machine: string;
  /** The hash of the running code, as recorded in the log. For a built-in state machine, this is its version. */
  readonly code: string;
  /** The hash of the code that this worker was started with. The log may make the worker run other code (`code`). */
  readonly startedCode: string;
  /**
   * True for a worker of shard 0 that has no state machine, because its process serves only named machines. Such a worker
   * takes part in shard 0 only while that log names no state machine. Absent for any other worker.
   */
  readonly isIdle?: true;
  /**
   * The committed voters and named machines, as the scribes have told them. Present only if this worker is idle and no
   * longer follows the log, so that its `configuration` is empty.
   */
  readonly listing?: IndexedConfiguration;
  /**
   * The shards of named machines, such as `seats/3`, that this process must serve, and that have been neither ready nor
   * halted since its start. Only the status for shard 0 has this field, and only while there are such shards.
   */
  readonly awaitedShards?: readonly string[];
  /** The settings of the running code, as they were given. The hash `code` covers them. Absent if there are none. */
  readonly machineSettings?: Readonly<Record<string, unknown>>;
  /**
   * The major version of Node.js that originally ran the last applied commands, on the leader of that time.
   * Absent if the log does not record the version, or if the state machine's results cannot depend on the version.
   */
  readonly answeringNodeMajor?: number;
  /**
   * Set while the code that this worker was started with (`wanted`) waits to be deployed; otherwise null. If this
   * worker leads and its attempt to deploy has failed, `refusal` gives the reason and the remedy. `waitsFor` is set
   * on the leader while only absent workers or nodes hold the deploy back. It lists their addresses, as `host:port`.
   */
  readonly deploy: {
    readonly wanted: string;
    readonly refusal: string | null;
    readonly waitsFor?: readonly string[];
  } | null;
  /**
   * True if this worker leads, and all code on the scribes that it trusts is signed under its own secret or authority.
   * The stored code then does not need the previous secret.
   */
  readonly isCodeSigned?: boolean;
  /** The result of `Engine.status`. Absent if the worker runs a state machine and not an engine. */
  readonly engine?: object;
  /** How much memory the state needs, as last measured; null until the first garbage collection. */
  readonly memory: MemoryUse | null;
  /**
   * This worker's newest state hashes, oldest first, for tools such as `stress`. Each hash is a text that begins with
   * a checksum of all command results. If the state machine has a `digest` method, that method's result is appended.
   */
  readonly digests: readonly StateDigest[];
  /** The number of client sessions in the state. Sessions make sure that a repeated call is applied only once. */
  readonly sessions: number;
  /** The use of everything that fills up with time, as measured about a second ago. Empty in the first second. */
  readonly bounds: readonly Bound[];
  /** The outcome of the worker's recent snapshots. */
  readonly snapshots: SnapshotsStatus;
  /** The alarms that this server has raised. `scriptorium status` derives more from the statuses of all servers. */
  readonly alarms?: readonly Alarm[];
  /** The worker's current role, such as `leader`. */
  readonly role: Role;
  /** The highest term that the worker has seen. */
  readonly term: number;
  /** True if this worker leads because the previous leader handed leadership over. */
  readonly tookOver: boolean;
  /** The current leader; null if this worker knows of none. */
  readonly leader: { readonly workerId: string; readonly address: string } | null;
  /** Why this worker cannot serve calls now, as readable text; null if it can. */
  readonly notReady: string | null;
  /** Other workers that have a connection to this worker. On the leader, these are all other running workers. */
  readonly workers: readonly { readonly workerId: string; readonly address: string }[];
  /** The newest configuration (scribes and quorum sizes) that the worker knows. */
  readonly configuration: IndexedConfiguration;
  /** Index of a log entry that this worker needs but no scribe can deliver. Null unless the worker has halted. */
  readonly haltedAt: number | null;
  /**
   * A committed entry that this leader's log lacks; null if none is known. `knownBy` names the server that knows the
   * entry to be committed.
   */
  readonly missing: MissingEntry | null;
  /** The index of the last entry in the worker's log, which may not be committed yet. */
  readonly tailIndex: number;
  /** The highest index that the worker knows to be committed. */
  readonly commitIndex: number;
  /** The commit index as it was up to two seconds ago. A scribe that does not have this entry yet counts as lagging. */
  readonly settledIndex: number;
  /** The index of the last entry that was applied to the state. */
  readonly appliedIndex: number;
  /** The interval between heartbeats while this worker leads. */
  readonly heartbeatMillis: number;
  /** How long a leader may be silent before an election. */
  readonly electionTimeoutMillis: number;
  /**
   * `millis` is the length of the leader's lease, or 0 if leases are off. While `held` is true, reads need no
   * round trip to the scribes.
   */
  readonly lease: { readonly millis: number; readonly held: boolean };
  /** Network connections of this worker, and why other servers cannot be reached; null while the worker restarts. */
  readonly links: LinksStatus | null;
  /** Batches that this leader has sent and that are not committed yet. */
  readonly batchesInFlight: number;
  /** The limit of `batchesInFlight`. */
  readonly maxBatchesInFlight: number;
  /** What this leader knows of each scribe; empty unless this worker leads. */
  readonly scribes: readonly FollowingScribe[];
  /**
   * A histogram for each stage of a write. Each maps a duration in microseconds to the number of batches that took
   * that long, since the worker started.
   */
  readonly stages: Readonly<Record<string, Readonly<Record<number, number>>>>;
  /** The worker's recent events and load. */
  readonly history: HistoryStatus;
  /** The computer that the worker runs on, and the worker's process. */
  readonly host: HostStatus;
}

/** `notReady` contains this text if the log belongs to a different state machine. Waiting will not resolve that. */
export const WRONG_MACHINE = 'this worker applies nothing';

/** Explains the state `unsure`, after a subject that names the scribe. Other shards on the same disk are not affected. */
export const LOST_FILES =
  'has lost files of this log, or cannot read them, and has no vote in this log until it has copied them from another scribe';

/** Reads `peers` from another server's status. Returns null if the field is absent or malformed. */
export const textsIn = (field: unknown): readonly string[] | null =>
  Array.isArray(field) && field.length <= MAX_PEERS && field.every((text) => typeof text === 'string') ? field : null;
