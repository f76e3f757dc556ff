/** The types of the plain values that the native addon takes and returns. All numbers are integers below 2^53. */

/** Names the cluster and the scribe that own a journal. It is written once, when the directory is formatted. */
export interface JournalIdentity {
  /** The cluster's id: 32 lower-case hex digits. */
  readonly clusterId: string;
  /** The scribe's name: 1 to 64 bytes of UTF-8. */
  readonly scribeId: string;
  /**
   * A random id of this directory, as 32 hex digits. Votes are counted by this id and not by the scribe's name, so a
   * scribe with a wiped disk cannot vote as its former self.
   */
  readonly storageUuid: string;
}

/** Log entries that were stored on this disk but can no longer be read. A scribe repairs them from another scribe. */
export interface DamagedRange {
  /** The number of the log that the entries belong to. */
  readonly sublog: number;
  /** Present if the damage is in a snapshot of this log. `from` and `to` then count snapshot pieces, not entries. */
  readonly inSnapshot?: true;
  /** Index of the first damaged entry. */
  readonly from: number;
  /** Index of the last damaged entry. */
  readonly to: number;
  /** Name of the segment file that contains the damaged batch. Null if no file contains it. */
  readonly segment: string | null;
  /** Where the batch begins in `segment`, in bytes. Null if no file contains it. */
  readonly offset: number | null;
}

/** Identifies a log entry by its index and term. */
export interface IndexTerm {
  /** The position of an entry, counted from 1. The index 0 stands for the position before the first entry. */
  readonly index: number;
  /** The term in which that entry was written. */
  readonly term: number;
}

/** The Raft state that a scribe must store durably: its current term, and its vote in that term. */
export interface HardState {
  readonly term: number;
  /** The incarnation (the id of one start of a worker) that got this scribe's vote in `term`; null if none did. */
  readonly votedFor: string | null;
}

/** What a journal knows about one of its logs. */
export interface SublogState {
  /** Index and term of the last entry that was dropped from the start of the log. Both are 0 if none was dropped. */
  readonly logStart: IndexTerm;
  /** Index and term of the last entry. */
  readonly tail: IndexTerm;
  readonly hardState: HardState;
  /** The last commit index that was saved on disk, and the term of that entry. Both are 0 if none was saved. */
  readonly commitHint: IndexTerm;
  /** The terms of the stored log entries, ascending. `firstIndex` is the index of the first entry of a term. */
  readonly termRuns: readonly { readonly term: number; readonly firstIndex: number }[];
  /** Index of the first entry of each stored batch that contains a cluster configuration, ascending. */
  readonly configurations: readonly number[];
  /** Number of stored batches. */
  readonly batches: number;
  /** Total size of the stored batches in bytes. */
  readonly bytes: number;
  /** A small value that the log's owner stores beside the entries (see `Sublog.setValue`). Absent if there is none. */
  readonly value?: Uint8Array;
}

/**
 * A change to one log, for `Journal.apply`. It has at most one of `batch`, `truncateFrom` and `truncateThrough`, and
 * may also set `value`.
 */
export interface Change {
  readonly sublog: number;
  /** One or more encoded batches to append, back to back. The journal fills in their checksums. */
  readonly batch?: Uint8Array;
  /**
   * Removes the entry at this index and all later entries. If the index lies inside a batch, that batch is not
   * rewritten. A read still returns all of its bytes, with a header that counts only the remaining entries.
   */
  readonly truncateFrom?: number;
  /** Removes this entry and all earlier entries. */
  readonly truncateThrough?: IndexTerm;
  /** Replaces the small value stored beside the log: at most 1 KiB. An empty array removes the value. */
  readonly value?: Uint8Array | undefined;
}

/** Describes what recovery kept and what it dropped when the journal was opened. */
export interface RecoveryReport {
  /** Number of segment files. */
  readonly segments: number;
  /** Number of blocks that recovery kept. */
  readonly blocks: number;
  /** Number of records in the blocks that were kept. */
  readonly records: number;
  /** Number of batches in the blocks that were kept. */
  readonly batches: number;
  /** Size in bytes of the data that was kept. */
  readonly bytes: number;
  /** Sequence number of the last block that was kept. */
  readonly lastSequence: number;
  /** Number of the segment in which the kept data ends. */
  readonly endSegment: number;
  /** Where the kept data ends in the file of `endSegment`, in bytes. */
  readonly endOffset: number;
  /** `torn`: recovery dropped unfinished writes at the end of the journal. They had never been acknowledged. */
  readonly tail: 'clean' | 'torn';
  /** Number of bytes from the end of the last valid block to the last byte that was written. */
  readonly tornBytes: number;
  /** Number of valid blocks in the data that recovery dropped. */
  readonly droppedBlocks: number;
  /**
   * True if the last block has only seal, base or footer records, which hold no new data. This is the case if the
   * journal was idle or closed before its process exited.
   */
  readonly sealed: boolean;
  /** Number of damaged blocks that recovery kept, because the damage is limited to some of their batches. */
  readonly damagedBlocks: number;
  /** Number of damaged blocks whose header was lost and has been rebuilt. */
  readonly rebuiltBlocks: number;
  /** Number of segment files whose first header copy was damaged, so that recovery used the second copy. */
  readonly headerCopiesUsed: number;
}

/** Statistics since the journal was opened. */
export interface JournalStats {
  /** Number of group commits. Each one writes one block. */
  readonly blocks: number;
  /** Total size of the blocks that were written. */
  readonly blockBytes: number;
  /** Number of records in those blocks. */
  readonly records: number;
  /** The number of times that the disk was asked to make writes durable. */
  readonly syncs: number;
  /** Time from submitting the newest block to the disk until the block was durable, in microseconds. */
  readonly lastDurableMicros: number;
  /** Number of segment files in use. */
  readonly segments: number;
  /** Size of a full segment file. */
  readonly segmentBytes: number;
  /** Every block starts and ends at a multiple of this many bytes. */
  readonly alignment: number;
  /** True if writes bypass the page cache. */
  readonly directIo: boolean;
  /** The type of the directory's file system. */
  readonly fileSystem: string;
  /** Why this disk may lose acknowledged data, for example a mount without write barriers. Usually null. */
  readonly durabilityWarning: string | null;
  /** How a block is written and made durable. */
  readonly writeMode: 'io_uring' | 'dsync' | 'fdatasync';
  /** Maximum number of group commits that may be written to the disk at the same time. */
  readonly blocksInFlight: number;
  /** Number of segment files that are no longer needed, and are kept to be written again. */
  readonly freeSegments: number;
  /** True if there is no room for another segment file. Writes fail, now or soon, with the error code in `shortage`. */
  readonly noSpace: boolean;
  /** Why there is no room: the disk is full, or file descriptors or memory ran out. Null while there is room. */
  readonly shortage: 'NO_SPACE' | 'RESOURCE_EXHAUSTED' | null;
  /** Number of damaged batches found when opening, reading or scrubbing. */
  readonly damaged: number;
  /** Number of damaged batches that were restored from a copy. */
  readonly repaired: number;
  /** Bytes that the scrubber, a background check for damage, has read from the disk. */
  readonly scrubbedBytes: number;
  /** How many times the scrubber has read back the whole journal. */
  readonly scrubPasses: number;
}

/** A position at which a damaged journal can be truncated: a segment's file name and an offset in the file. */
export interface CutPlace {
  /** The name of the segment file. */
  readonly segment: string;
  /** Bytes from the start of that file. */
  readonly offset: number;
}

/** One way to make a damaged journal usable: a position at which to truncate it, with what would be kept and lost. */
export interface Cut extends CutPlace {
  /** For each log, the last entry that would remain. */
  readonly keeps: readonly { readonly sublog: number; readonly tail: IndexTerm }[];
  /** The readable data beyond this position, which would be lost. */
  readonly loses: {
    readonly bytes: number;
    readonly blocks: number;
    readonly batches: readonly Omit<DamagedRange, 'segment' | 'offset'>[];
    /** True if the lost data includes a record of the scribe's term or vote. */
    readonly votes: boolean;
    /** Numbers of the logs whose value (see `setValue`) would revert to an earlier value. */
    readonly values: readonly number[];
    /** Numbers of the logs in which a `truncateSuffix` would be undone, so that truncated entries may reappear. */
    readonly cuts: readonly number[];
    /** Names of the journal files from which a repair would remove data. */
    readonly segments: readonly string[];
  };
}

/** What `repairDirectory` has changed. */
export interface Repaired {
  /** Names of the segment files in which the repair replaced a damaged copy of the header with the good copy. */
  readonly headers: readonly string[];
  /** The files, or the directory, in which the repair has kept the removed data. Nothing is deleted. */
  readonly setAside: readonly string[];
}

/** The header of a segment file. */
export interface InspectedSegment {
  /** The file's name within the directory. */
  readonly name: string;
  /** The segment's number. Later segments have higher numbers. */
  readonly number: number;
  /** The segment's size, as its header gives it. */
  readonly segmentBytes: number;
  /** Its blocks start and end at multiples of this many bytes. */
  readonly alignment: number;
  /** When the segment was created, in milliseconds since 1970. */
  readonly createdMillis: number;
}

/** One of the logs in a journal. Its entries up to `logStart` were dropped. */
export interface InspectedLog {
  /** The log's number. */
  readonly sublog: number;
  /** The last entry that was dropped. */
  readonly logStart: IndexTerm;
  /** The newest entry. */
  readonly tail: IndexTerm;
  /** The size of the log's entries in bytes. */
  readonly bytes: number;
  /** The size in bytes of the snapshot that replaces the entries up to `logStart`. Absent if there is no snapshot. */
  readonly snapshotBytes?: number;
}

/** A block of the journal: the records that one group commit wrote to the disk. */
export interface InspectedBlock {
  /** The number of the segment that contains it. */
  readonly segment: number;
  /** Bytes from the start of that segment's file. */
  readonly offset: number;
  /** The block's sequence number, which counts all blocks of the journal in the order of writing. */
  readonly sequence: number;
  /** Sequence number up to which all blocks were durable when this block was submitted to the disk. */
  readonly durableThrough: number;
  /** How many records it holds. */
  readonly records: number;
  /** The size of its records. */
  readonly contentBytes: number;
  /** Its size on the disk, with header and padding. */
  readonly blockBytes: number;
}

/**
 * What a scribe's read server (the addon's code that sends data blobs to readers) has done since the scribe started.
 */
export interface NativeReadStats {
  /** The requests for data blobs that it has answered. */
  readonly replies: number;
  /** The bytes of the blocks in those replies. */
  readonly replyBytes: number;
  /** Its reads of blocks from the disk. Requests for adjacent blocks share a read. */
  readonly diskReads: number;
  /** The allowed requests that it has left to JavaScript, because a block was absent or damaged. */
  readonly passedRequests: number;
  /** The links that it has aborted, because their unsent replies occupied memory that other readers needed. */
  readonly abortedLinks: number;
  /** The memory that it has now. */
  readonly memoryBytes: number;
}
