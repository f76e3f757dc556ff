/**
 * The types of the journal's options and results. All numbers must be below 2^53. Cluster ids and storage uuids are
 * strings of 32 hex digits.
 */

import type { DamagedRange, JournalIdentity } from '../base/addon/values.ts';
import type { ScriptoriumError } from '../base/errors.ts';
import { NUMBER, oneOf, type Rules } from '../base/options.ts';

export type * from '../base/addon/values.ts';

/** Number of the cluster's replicated log. A journal can hold several logs, called sublogs, each with a number. */
export const CLUSTER_SUBLOG = 0;

/** The Raft term of every entry of a `DurableLog`. It is constant, because such a log has no elections. */
export const TERM = 1;
/** Owner name stored in the files of a `DurableLog`. Files of another owner, such as a scribe, are refused. */
export const DURABLE_LOG_OWNER = 'durable-log';

export interface FormatOptions {
  /** Directory to format. It must be absent or empty, and its parent must exist. */
  readonly directory: string;
  /** Identity of the new journal. Ids that are not given are generated. */
  readonly identity: Pick<JournalIdentity, 'scribeId'> & Partial<JournalIdentity>;
  /** Size of a segment file in bytes: a multiple of 64 KiB from 16 MiB to 1 GiB. Default 64 MiB. */
  readonly segmentBytes?: number;
  /**
   * Creates the first segment with a size below 1 MiB. The drawback is a smaller segment reserve, the space in which a
   * scribe can still write its votes when the disk is full. Default false.
   */
  readonly startsSmall?: boolean;
  /** Finishes sooner, by leaving most zeros of the first segment to `Journal.prepareWhileIdle`. Default false. */
  readonly defersZeros?: boolean;
  /** Allow file systems without direct I/O (O_DIRECT), such as tmpfs. If false (default), they cause NO_DIRECT_IO. */
  readonly allowBuffered?: boolean;
  /** Encoded batches of log entries that the new journal contains from the start. Default: none. */
  readonly genesis?: readonly Uint8Array[];
  /** Initial Raft term of the log with the number `sublog`. The new journal contains no vote for this term. */
  readonly hardState?: { readonly sublog: number; readonly term: number };
}

/** The limits that the native journal uses if `WriteOptions` leave them out. */
export const DEFAULT_BLOCK_LIMITS = { maxBlockBytes: 1 << 20, blocksInFlight: 4 };

/** The ranges that the native journal accepts. A server checks them first, because it may open its journal late. */
export const WRITE_BOUNDS = {
  maxBlockBytes: { minimum: 64 << 10, maximum: 4 << 20 },
  blocksInFlight: { minimum: 1, maximum: 64 },
  lingerMicros: { minimum: 0, maximum: 1_000_000 },
};

/** Options for writing blocks to the disk and caching them in memory. One block holds one group commit. */
export interface WriteOptions {
  /**
   * Maximum bytes of a group commit: 64 KiB to 4 MiB. A larger batch is committed alone.
   * @defaultValue 1 MiB
   */
  readonly maxBlockBytes?: number;
  /**
   * How blocks are made durable. `auto` picks a mode that works. Any other mode causes BAD_OPTION if it does not work.
   * @defaultValue `auto`
   */
  readonly writeMode?: 'auto' | 'io_uring' | 'dsync' | 'fdatasync';
  /**
   * Maximum number of group commits that are written at the same time: 1 to 64. Used only with io_uring.
   * @defaultValue 4 blocks
   */
  readonly blocksInFlight?: number;
  /**
   * Maximum time that a block waits for more entries, in microseconds: up to 1 second.
   * @defaultValue 0 µs
   */
  readonly lingerMicros?: number;
  /**
   * Size in bytes at which a block stops waiting for more entries: 1 byte to 4 MiB.
   * @defaultValue `maxBlockBytes`
   */
  readonly lingerBytes?: number;
  /**
   * Bytes of recent blocks that are cached in memory for fast reads: up to 1 GiB. If a whole cache's worth of bytes is
   * written without any read, caching pauses until the next read.
   * @defaultValue 8 MiB
   */
  readonly windowBytes?: number;
}

/** Checks the types of `WriteOptions`. The native addon checks the ranges of the numbers. */
export const WRITE_RULES: Rules<WriteOptions> = {
  maxBlockBytes: NUMBER,
  writeMode: oneOf('auto', 'io_uring', 'dsync', 'fdatasync'),
  blocksInFlight: NUMBER,
  lingerMicros: NUMBER,
  lingerBytes: NUMBER,
  windowBytes: NUMBER,
};

/** Options of `DurableLog.open`. */
export interface DurableLogOptions extends WriteOptions {
  /** The directory of the log. */
  readonly directory: string;
  /**
   * If the directory is absent or empty, create the log and any missing parent directories. Without this option, `open`
   * rejects with NOT_FORMATTED in that case.
   * @defaultValue false
   */
  readonly create?: boolean;
  /**
   * Size of a new segment file: a multiple of 64 KiB from 16 MiB to 1 GiB. A log's first few segments are smaller.
   * @defaultValue the size that was used last; 64 MiB in a new log
   */
  readonly segmentBytes?: number;
  /**
   * Maximum number of old segment files that are kept for reuse: 0 to 64. Reuse is faster, because a new file must
   * first be filled with zeros. A good value is the number of files that one truncation typically frees.
   * @defaultValue 6 files
   */
  readonly freeSegments?: number;
  /**
   * Bytes that may be on their way to the disk: 4 to 512 MiB. Further appends wait in memory, in order, and
   * `needsDrain` is true meanwhile.
   * @defaultValue 64 MiB
   */
  readonly maxPendingBytes?: number;
  /**
   * Allow a file system without direct I/O (O_DIRECT), such as tmpfs, instead of rejecting with NO_DIRECT_IO.
   * @defaultValue false
   */
  readonly allowBuffered?: boolean;
  /**
   * Bytes per second that the background check for damage may read from the disk: up to 1 GiB, or 0 for no check. The
   * first pass after `open` runs at this rate, and each later pass is spread over six hours.
   * @defaultValue 4 MiB per second
   */
  readonly scrubBytesPerSecond?: number;
  /**
   * Called once for each damaged batch that `open`, a read or the background check finds.
   * @defaultValue `open` rejects with CORRUPT, and damage that is found later causes a warning of the process
   */
  readonly onDamage?: (range: DamagedRange) => void;
  /**
   * Called with an error when there is no room for another segment file, and with null when there is room again. The
   * error is NO_SPACE, or RESOURCE_EXHAUSTED if no file can be opened. Appends still work until they reach the space
   * that is reserved for compaction and snapshots. On a copy-on-write file system, the error can also mean that there
   * is no room for a block.
   */
  readonly onSpace?: (shortage: ScriptoriumError | null) => void;
  /** Called every 10 s while `open` waits (up to 2 minutes) for the kernel to finish the writes of a killed process. */
  readonly onWaiting?: (reason: string) => void;
}

export interface JournalOptions extends Omit<DurableLogOptions, 'create' | 'maxPendingBytes'> {
  /** Expected identity of the journal. Opening rejects with WRONG_IDENTITY if the journal has a different identity. */
  readonly identity?: Partial<JournalIdentity>;
  /** Upgrades the directory to the on-disk format that `Journal.apply` needs for its atomic changes. Default false. */
  readonly isExtended?: boolean;
  /** Makes appends leave disk space for compaction and for the snapshots of a `DurableLog`. Default false. */
  readonly keepsReserve?: boolean;
  /**
   * Once the journal has more than one log, makes `admits` and the fast path leave disk space for compaction: about one
   * segment. Compaction can then free a full disk although a quiet log has batches in the oldest segment. Default
   * false.
   */
  readonly reservesWhenShared?: boolean;
  /**
   * How long an append may block while the disk provides space for the next segment: 1 ms to 1 minute. After that time,
   * `admits` returns false. Default: no limit.
   */
  readonly maxSpaceWaitMillis?: number;
  /** Maximum bytes appended but not yet durable: 8 MiB to 1 GiB, default 64 MiB. Further appends get OVERLOADED. */
  readonly maxPendingBytes?: number;
  /**
   * Called when all records up to `writeSequence` are durable. The newest disk write took `micros` microseconds.
   * `isCounted` is true if the fast path lists that write in a progress report, so metrics must not count it again.
   */
  readonly onDurable: (writeSequence: number, micros: number, isCounted: boolean) => void;
  /** Called once if the journal fails. After that, no further record becomes durable (R30). */
  readonly onFailure: (error: ScriptoriumError) => void;
  /** Called when appended records wait for disk space (NO_SPACE). The records become durable once there is space. */
  readonly onBlockedOnSpace?: (shortage: ScriptoriumError) => void;
}
