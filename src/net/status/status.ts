/** Status reports of scribes and workers. The command `status --json` and the HTTP path `/status` return them. */

import type { Alarm } from '../../base/alarms/alarms.ts';
import type { MissingEntry, Role } from '../../core/effects.ts';
import type { Configuration, EntryId, MembershipState, MemoryUse, StateDigest } from '../../core/types.ts';
import type { Settings } from '../../wire/client-protocol.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { LinksStatus } from '../links/links.ts';
import type { HistoryStatus } from './event-history.ts';
import type { HostStatus } from './process-status.ts';
import type { ServicesStatus } from './services.ts';
import type { SparesStatus } from './zones.ts';

/** An object that a scribe does not have whole. */
export interface IncompleteObject {
  /** The id under which scribes store it. */
  readonly id: string;
  /** `snapshot`, without an index, if the damage does not let the scribe tell. */
  readonly kind: 'snapshot' | 'bundle';
  /** For a snapshot, the last log entry that it covers. */
  readonly index: number | null;
}

/** The snapshots and bundles of code on a scribe's disk. */
export interface ObjectsStatus {
  /** How many the scribe has. */
  readonly held: number;
  /** Their total size. */
  readonly bytes: number;
  /** At most 16. They are repaired from the other scribes. */
  readonly damaged: readonly IncompleteObject[];
  /** At most 16. Another scribe has them, and this one is fetching them. */
  readonly missing: readonly IncompleteObject[];
  /** Number of damaged objects that were replaced since this scribe started. */
  readonly repaired: number;
  /** The `detail` of the alarm `failing-repair`, for earlier versions; null without one. */
  readonly lastError: string | null;
}

/** The data blobs on a scribe's disk: the out-of-line values of commands, and the older records of named logs. */
export interface DataBlobsStatus {
  /** How many the scribe has. */
  readonly held: number;
  /** Their total size. */
  readonly bytes: number;
  /** Bytes of data blobs that this scribe wants to leave to the archive; 0 without tiering. Absent in older versions. */
  readonly excessBytes?: number;
  /** Bytes of cold data blobs that it would take back. Absent in older versions. */
  readonly spareBytes?: number;
  /** Number of data blobs that this scribe lacks. It gets them from the other scribes. */
  readonly missing: number;
  /** Number of data blobs that it cannot read whole. It gets them from the other scribes. */
  readonly damaged: number;
  /** Number of damaged data blobs that were replaced since this scribe started. */
  readonly repaired: number;
  /** True if the last data blob was refused for lack of space, and none was deleted since. */
  readonly isFull: boolean;
  /** The `detail` of the alarm `failing-repair`, for earlier versions; null without one. */
  readonly lastError: string | null;
}

/** Members and quorum sizes of the cluster. */
export interface IndexedConfiguration extends Configuration {
  /** The log entry that holds this configuration, or 0 if there is none. */
  readonly index: number;
}

/** The limits of batches or blocks with which a server runs. */
export interface SettingsStatus {
  /** Those in force. */
  readonly settings: Settings;
  /** Those that `tune --apply` has set, until the server ends. Absent before protocol 19. */
  readonly kept?: Settings;
  /** Null unless `tune` has changed some. Unless it renews them, the `configured` ones hold again after `leftMillis`. */
  readonly override: { readonly settings: Settings; readonly configured: Settings; readonly leftMillis: number } | null;
}

/** What a scribe reports of itself. */
export interface ScribeStatus extends SettingsStatus {
  /** The name by which operators know it. */
  readonly scribeId: string;
  /** The id of its directory, by which its vote counts. */
  readonly storageUuid: string;
  /** Where it is reached, as `host:port`. */
  readonly address: string;
  /** Absent if the scribe has no zone. */
  readonly zone?: string;
  /** The highest term that it knows. */
  readonly term: number;
  /** Worker id and client address of the leader whose entries this scribe accepts; null if there is none. */
  readonly leader: { readonly workerId: string; readonly address: string } | null;
  /** The workers that are connected to this scribe. */
  readonly workers: readonly { readonly workerId: string; readonly address: string }[];
  /** The last entry that was dropped from the start of the log; 0 and 0 if the log has its first entry. */
  readonly logStart: EntryId;
  /** The last entry of its log, which may not be durable yet. */
  readonly tail: EntryId;
  /** Its log is fsynced up to this entry. */
  readonly durableIndex: number;
  /** Size of the log on this disk. A snapshot lets the scribe drop the entries that it covers. */
  readonly logBytes: number;
  /** The part of it that follows the newest snapshot, less most of the out-of-line values in use. For entries from before the scribe's start, it is an estimate. */
  readonly logBytesSinceSnapshot: number;
  /** True if this disk runs short of space, and has enough log for a snapshot to free it. */
  readonly isShortOfSpace: boolean;
  /** With an archive: it keeps what follows this entry, within a bound. 0 until a leader has reported. */
  readonly archivedIndex?: number;
  /** Free space in the file system of this disk; null if the system did not tell yet. */
  readonly freeBytes: number | null;
  /** How far it knows the log to be committed. The leader may be further. */
  readonly commitIndex: number;
  /** Membership of this scribe in the cluster. `failed`: the scribe does not take part, because its journal failed. */
  readonly state: MembershipState | 'failed';
  /** Why this scribe does not count for the quorum now, as readable text; null if it does. */
  readonly notReady: string | null;
  /** The newest configuration (members and quorum sizes) in this scribe's log. */
  readonly configuration: IndexedConfiguration;
  /** `device`: as in `nvme0n1 (Samsung SSD 990, write back, FUA)`; null if the system does not tell. */
  readonly disk: { readonly fileSystem: string; readonly device: string | null };
  /** True if its writes bypass the page cache. */
  readonly directIo: boolean;
  /** How it makes a block durable. */
  readonly writeMode: 'io_uring' | 'dsync' | 'fdatasync';
  /** What this scribe has written to its disk since it started: the bytes, and how often it waited for the disk's cache. */
  readonly written: { readonly bytes: number; readonly syncs: number };
  /** True if the scribe has no space for another log file. It refuses new entries now, or will do so soon. */
  readonly noSpace: boolean;
  /** Reason for `noSpace`: NO_SPACE (the disk is full), RESOURCE_EXHAUSTED (no file can be opened) or null. */
  readonly shortage: 'NO_SPACE' | 'RESOURCE_EXHAUSTED' | null;
  /** Index ranges of log entries that the disk cannot read back. Other scribes provide the data to repair them. */
  readonly damaged: readonly { readonly from: number; readonly to: number }[];
  /** Number of damaged log batches repaired since this scribe started. */
  readonly repaired: number;
  /**
   * The newest verified, undamaged snapshot here, or null if it has none. It replaces the log entries up to `index`, of which the
   * last has the term `term`. `machine`: name of the state machine that made it. `bytes`: its size.
   */
  readonly snapshot: (EntryId & Pick<Snapshot, 'machine' | 'bytes'>) | null;
  /** Its snapshots and bundles of code. */
  readonly objects: ObjectsStatus;
  /** The out-of-line values of commands on its disk, and older records of named logs. */
  readonly dataBlobs: DataBlobsStatus;
  /** The alarms that this server has raised. `scriptorium status` adds those that follow from the statuses of all servers. */
  readonly alarms?: readonly Alarm[];
  /** Its connections. */
  readonly links: LinksStatus;
  /** Milliseconds of silence after which a leader counts as lost (R8). A leader may ask for a longer time. */
  readonly electionTimeoutMillis: number;
  /** Longest lease that this scribe promises to a leader, in milliseconds (R22); 0: no leases. */
  readonly maxLeaseMillis: number;
  /** Its recent events and load. */
  readonly history: HistoryStatus;
  /** Its machine and process. */
  readonly host: HostStatus;
  /** Why a power cut may take from this disk what was acknowledged, as far as the kernel tells; null if nothing is known. */
  readonly durabilityWarning: string | null;
}

/** How long small synced writes took on the disk of a scribe, one after the other. */
export interface DiskTimes {
  readonly p50Micros: number;
  readonly maxMicros: number;
}

/** A scribe as the leader sees it. */
export interface FollowingScribe {
  /** The scribe's name. */
  readonly scribeId: string;
  /** The last entry that it has reported as durable. */
  readonly durableIndex: number;
  /** True if its disk has lost entries that it acknowledged, so that this leader no longer counts it. */
  readonly isFenced: boolean;
  /** The median time in which it reported a batch as durable, for each interval of `history.activity`; 0 without any. */
  readonly delaysMicros: readonly number[];
}

/** How the snapshots fare that a worker takes, or has taken as the leader. */
export interface SnapshotsStatus {
  /** Why the last attempt failed; null if it did not. */
  readonly lastError: string | null;
  /** Number of attempts that have failed in a row. */
  readonly failures: number;
  /** Size of the log at which a snapshot is due; null if none is taken unasked. */
  readonly logBytes: number | null;
}

/** What a worker reports of itself and of the cluster. */
export interface WorkerStatus extends SettingsStatus, ServicesStatus {
  /** The name by which operators know it. */
  readonly workerId: string;
  /** A random id of this start of the worker. */
  readonly incarnation: string;
  /** The cluster that it belongs to. */
  readonly clusterId: string;
  /** The zone of this worker. Absent if not set. */
  readonly zone?: string;
  /** The zone in which it wants the leader. Absent if not set. */
  readonly leaderZone?: string;
  /** The zones that scribes have last told, by storage uuid. Absent if this worker has neither a zone nor spares. */
  readonly scribeZones?: Readonly<Record<string, string | null>>;
  /** Absent if this worker has no spares. */
  readonly spares?: SparesStatus;
  /** The name of its state machine. */
  readonly machine: string;
  /** The hash of the code that runs, which the log names. For a state machine of this package, its version. */
  readonly code: string;
  /** The same of the code that this worker was started with. */
  readonly startedCode: string;
  /** The settings that the running code has, as they were given. The hash `code` covers them. Absent if there are none. */
  readonly machineSettings?: Readonly<Record<string, unknown>>;
  /** The major version of Node.js that has answered the last applied commands. Absent if the log does not say. */
  readonly answeringNodeMajor?: number;
  /** Null unless that code waits to be deployed. A leader that has tried in vain says why, with the remedy. */
  readonly deploy: { readonly wanted: string; readonly refusal: string | null } | null;
  /** What `Engine.status` tells. Absent with a state machine. */
  readonly engine?: object;
  /** How much memory the state needs, as last measured; null until garbage was collected for the first time. */
  readonly memory: MemoryUse | null;
  /**
   * The newest state hashes that this worker has made, the oldest first: the checksum of all results, followed by the state machine's
   * `digest` if it has one. They are for tools such as `stress`. Workers compare their states through the log.
   */
  readonly digests: readonly StateDigest[];
  /** Number of clients' sessions in the state (C01). */
  readonly sessions: number;
  /** How its snapshots fare. */
  readonly snapshots: SnapshotsStatus;
  /** The alarms that this server has raised. `scriptorium status` adds those that follow from the statuses of all servers. */
  readonly alarms?: readonly Alarm[];
  /** Whether it leads. */
  readonly role: Role;
  /** The highest term that it knows. */
  readonly term: number;
  /** True if this worker leads because the previous leader handed leadership over. */
  readonly tookOver: boolean;
  /** Null while it knows no leader. */
  readonly leader: { readonly workerId: string; readonly address: string } | null;
  /** Why this worker cannot serve calls now, as readable text; null if it can. */
  readonly notReady: string | null;
  /** Other workers that have a connection to this worker. On the leader, these are all other running workers. */
  readonly workers: readonly { readonly workerId: string; readonly address: string }[];
  /** The scribes and quorum sizes, as far as it knows them. */
  readonly configuration: IndexedConfiguration;
  /** Index of a log entry that this worker needs but no scribe can deliver (R31). Null unless the worker has halted. */
  readonly haltedAt: number | null;
  /** A committed entry that this leader's log lacks, as reported by the server `knownBy`; null if none is known. */
  readonly missing: MissingEntry | null;
  /** The last entry of its log, which may not be committed yet. */
  readonly tailIndex: number;
  /** How far it knows the log to be committed. */
  readonly commitIndex: number;
  /** The commit index of up to two seconds ago. A scribe that lacks this entry lags. */
  readonly settledIndex: number;
  /** The last entry that its state includes. */
  readonly appliedIndex: number;
  /** The time between its heartbeats while it leads. */
  readonly heartbeatMillis: number;
  /** How long a leader may be silent before an election (R8). */
  readonly electionTimeoutMillis: number;
  /** Leader lease in milliseconds (R22); 0: no lease. `held`: the leader can now serve reads without asking scribes. */
  readonly lease: { readonly millis: number; readonly held: boolean };
  /** Network connections of this worker, and why other servers cannot be reached; null while the worker restarts. */
  readonly links: LinksStatus | null;
  /** Batches that this leader has sent and that are not committed yet. */
  readonly batchesInFlight: number;
  /** The limit of `batchesInFlight`. */
  readonly maxBatchesInFlight: number;
  /** What this leader knows of each scribe; empty unless this worker leads. */
  readonly scribes: readonly FollowingScribe[];
  /** For each stage of a write: microseconds → how many batches have spent about that long in it since the start. */
  readonly stages: Readonly<Record<string, Readonly<Record<number, number>>>>;
  /** Its recent events and load. */
  readonly history: HistoryStatus;
  /** Its machine and process. */
  readonly host: HostStatus;
}

/** Part of `notReady` if the log is for another state machine than the worker runs. Waiting does not change that. */
export const WRONG_MACHINE = 'this worker applies nothing';
