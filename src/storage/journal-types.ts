/** Options and results of the journal. Numbers are below 2^53. Cluster ids and storage uuids have 32 hex digits. */
import type { DamagedRange, JournalIdentity } from '../addon/values.ts';
import type { ScriptoriumError } from '../errors.ts';

export type {
  DamagedRange,
  GroupState,
  HardState,
  IndexTerm,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  JournalStats,
  RecoveryReport,
} from '../addon/values.ts';

/** Number of the cluster's replicated log. A journal can hold several logs, called groups, each with a number. */
export const CLUSTER_GROUP = 0;
/** Number of the log in which a scribe keeps snapshots of the state machine. */
export const SNAPSHOT_GROUP = 1;

export interface FormatOptions {
  /** Directory to format. It must be absent or empty, and its parent must exist. */
  readonly directory: string;
  /** Identity of the new journal. Ids that are not given are generated. */
  readonly identity: Pick<JournalIdentity, 'scribeId'> & Partial<JournalIdentity>;
  /** Size of a segment file in bytes: a multiple of 64 KiB from 16 MiB to 1 GiB. Default 64 MiB. */
  readonly segmentBytes?: number;
  /** Allow file systems without direct I/O (O_DIRECT), such as tmpfs. If false (default), they cause NO_DIRECT_IO. */
  readonly allowBuffered?: boolean;
  /** Encoded batches of log entries that the new journal contains from the start. Default: none. */
  readonly genesis?: readonly Uint8Array[];
  /** Initial Raft term of the log with the number `group`. The new journal contains no vote for this term. */
  readonly hardState?: { readonly group: number; readonly term: number };
}

/** Options for writing blocks to the disk and caching them in memory. One block holds one group commit. */
export interface WriteOptions {
  /** Maximum size of a group commit. A larger batch is committed alone. Default 1 MiB, from 64 KiB to 4 MiB. */
  readonly maxBlockBytes?: number;
  /** How blocks are made durable. `auto` (default) picks a working mode. A chosen mode that fails causes BAD_OPTION. */
  readonly writeMode?: 'auto' | 'io_uring' | 'dsync' | 'fdatasync';
  /** Maximum number of group commits written at the same time. Used only with io_uring. Default 4, from 1 to 64. */
  readonly blocksInFlight?: number;
  /** Maximum time that a block waits for more records, in microseconds. Default 0: no wait. At most 1 second. */
  readonly lingerMicros?: number;
  /** Size in bytes at which a block stops waiting for more records. Default maxBlockBytes, from 1 byte to 4 MiB. */
  readonly lingerBytes?: number;
  /** Bytes of recent blocks that stay in memory for fast reads. Default 8 MiB, up to 1 GiB. */
  readonly windowBytes?: number;
}

export interface JournalOptions extends WriteOptions {
  readonly directory: string;
  /** Expected identity of the journal. Opening rejects with WRONG_IDENTITY if the journal has a different identity. */
  readonly identity?: Partial<JournalIdentity>;
  /** Bytes per new segment file: a multiple of 64 KiB from 16 MiB to 1 GiB. Default: the size of the newest segment. */
  readonly segmentBytes?: number;
  /** Maximum number of old segment files to keep for reuse. Further old files are deleted. Default 2, from 0 to 64. */
  readonly spareSegments?: number;
  /** Maximum bytes that wait for the disk. Further appends throw OVERLOADED. Default 64 MiB, from 8 MiB to 1 GiB. */
  readonly maxPendingBytes?: number;
  /** Allow file systems without direct I/O (O_DIRECT), such as tmpfs. If false (default), they cause NO_DIRECT_IO. */
  readonly allowBuffered?: boolean;
  /** Bytes per second that the background check for damage may read. Default 4 MiB, up to 1 GiB. 0: no check. */
  readonly scrubBytesPerSecond?: number;
  /** Called when all records up to number `ticket` are durable. `micros`: duration of the newest disk write. */
  readonly onDurable: (ticket: number, micros: number) => void;
  /** Called once if the journal fails. After that, no further record becomes durable (R30). */
  readonly onFailure: (error: ScriptoriumError) => void;
  /** Called once for each damaged batch that a read or the background check finds. */
  readonly onDamage?: (range: DamagedRange) => void;
  /**
   * Called with an error when there is no room for another segment file, and with null when there is room again. The
   * error is NO_SPACE, or RESOURCE_EXHAUSTED if no file can be opened. Appends still work until the last segment is
   * almost full. On a copy-on-write file system, the error can also mean that there is no room for a block.
   */
  readonly onSpace?: (shortage: ScriptoriumError | null) => void;
  /** Called every 10 s while `open` waits (up to 2 minutes) for the kernel to finish the writes of a killed process. */
  readonly onWaiting?: (reason: string) => void;
  /** Called when appended records wait for disk space (NO_SPACE). The records become durable once there is space. */
  readonly onBlockedOnSpace?: (shortage: ScriptoriumError) => void;
}
