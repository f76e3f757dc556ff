/** Values that the native binary returns. Numbers are integers below 2^53. Ids are 32 lower-case hex digits. */

export interface JournalIdentity {
  readonly clusterId: string;
  /** The scribe's name: 1 to 64 bytes of UTF-8. */
  readonly scribeId: string;
  /** Id of the scribe's disk, created when the directory is formatted. Votes count per disk, not per name (R26). */
  readonly storageUuid: string;
}

/** Log entries that this disk should hold but cannot read (R29). `repair` restores them from a copy. */
export interface DamagedRange {
  readonly sublog: number;
  /** Index of the first damaged entry. `to` is the index of the last one. */
  readonly from: number;
  readonly to: number;
  /** Name of the segment file that contains the damaged batch, at position `offset`. Null if no file contains it. */
  readonly segment: string | null;
  readonly offset: number | null;
}

export interface IndexTerm {
  readonly index: number;
  readonly term: number;
}

export interface HardState {
  readonly term: number;
  /** Incarnation (id of the worker process) that got this scribe's vote in `term`. Null if the scribe has not voted. */
  readonly votedFor: string | null;
}

export interface SublogState {
  /** Index and term of the last entry that was dropped from the start of the log. Both are 0 if none was dropped. */
  readonly logStart: IndexTerm;
  readonly tail: IndexTerm;
  readonly hardState: HardState;
  /** The last commit index that was saved on disk, and the term of that entry. Both are 0 if none was saved. */
  readonly commitHint: IndexTerm;
  /** The terms of the stored log entries, ascending. `firstIndex` is the index of the first entry of a term. */
  readonly termRuns: readonly { readonly term: number; readonly firstIndex: number }[];
  /** Index of the first entry of each stored batch that contains a cluster configuration, ascending. */
  readonly configurations: readonly number[];
  readonly batches: number;
  /** Size of these batches. */
  readonly bytes: number;
}

/** Which data recovery kept and which it dropped when the journal was opened. */
export interface RecoveryReport {
  readonly segments: number;
  /** Number of blocks that recovery kept. `records`, `batches` and `bytes` count only the contents of these blocks. */
  readonly blocks: number;
  readonly records: number;
  readonly batches: number;
  readonly bytes: number;
  readonly lastSequence: number;
  /** Position where the data that recovery kept ends: number of the segment, and offset in its file. */
  readonly endSegment: number;
  readonly endOffset: number;
  /** `torn`: recovery dropped unfinished writes at the end of the journal. They had never been acknowledged. */
  readonly tail: 'clean' | 'torn';
  readonly tornBytes: number;
  /** Number of valid blocks in the data that recovery dropped. */
  readonly droppedBlocks: number;
  /** True if the journal was idle or closed when the process that last used it ended. */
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
  readonly blockBytes: number;
  readonly records: number;
  readonly syncs: number;
  /** Time from submitting the newest block to the disk until the block was durable, in microseconds. */
  readonly lastDurableMicros: number;
  readonly segments: number;
  readonly segmentBytes: number;
  /** Every block starts and ends at a multiple of this many bytes. */
  readonly alignment: number;
  readonly directIo: boolean;
  readonly fileSystem: string;
  /** Why this disk may lose acknowledged data, for example a mount without write barriers. Usually null. */
  readonly durabilityWarning: string | null;
  readonly writeMode: 'io_uring' | 'dsync' | 'fdatasync';
  /** Maximum number of group commits that may be written to the disk at the same time. */
  readonly blocksInFlight: number;
  readonly freeSegments: number;
  /** True if there is no room for another segment file. Writes fail, now or soon, with the error code in `shortage`. */
  readonly noSpace: boolean;
  /** Why there is no room: the disk is full, or file descriptors or memory ran out. Null while there is room. */
  readonly shortage: 'NO_SPACE' | 'RESOURCE_EXHAUSTED' | null;
  /** Number of damaged batches found when opening, reading or scrubbing. */
  readonly damaged: number;
  readonly repaired: number;
  readonly scrubbedBytes: number;
  /** How many times the scrubber has read back the whole journal. */
  readonly scrubPasses: number;
}

/** A position at which a damaged journal can be cut off: a segment's file name and an offset in the file. */
export interface CutPlace {
  readonly segment: string;
  readonly offset: number;
}

/** What a damaged journal keeps, and which readable data it loses, if it is cut off at this position. */
export interface Cut extends CutPlace {
  readonly keeps: readonly { readonly sublog: number; readonly tail: IndexTerm }[];
  readonly loses: {
    readonly bytes: number;
    readonly blocks: number;
    readonly batches: readonly { readonly sublog: number; readonly from: number; readonly to: number }[];
    /** True if the lost data includes a record of the scribe's term or vote. */
    readonly votes: boolean;
    /** Names of the journal files from which a repair would remove data. */
    readonly segments: readonly string[];
  };
}

export interface Repaired {
  /** Names of the segment files in which the repair replaced a damaged header copy by the good copy. */
  readonly headers: readonly string[];
  /** Names of the files to which the repair has moved the removed data. Nothing is deleted. */
  readonly setAside: readonly string[];
}

/** The header of a segment file. */
export interface InspectedSegment {
  readonly name: string;
  readonly number: number;
  readonly segmentBytes: number;
  readonly alignment: number;
  readonly createdMillis: number;
}

/** A log of a journal. Its entries up to `logStart` were dropped. */
export interface InspectedLog {
  readonly sublog: number;
  readonly logStart: IndexTerm;
  readonly tail: IndexTerm;
  readonly bytes: number;
}

/** A block of the journal, which was written to the disk in one piece. */
export interface InspectedBlock {
  readonly segment: number;
  readonly offset: number;
  readonly sequence: number;
  /** Sequence number up to which all blocks were durable when this block was submitted to the disk. */
  readonly durableThrough: number;
  readonly records: number;
  readonly bodyBytes: number;
  readonly blockBytes: number;
}
