/**
 * The interface between the protocol core and its drivers. The core does no I/O and reads no clock. A driver passes it
 * one event at a time, and gets back effects: records to write, messages to send, entries to apply. The driver must
 * carry out the effects in order. scribe/core.ts and worker/core.ts explain the protocol.
 */
import type { MembershipChange } from './membership.ts';
import type { Append, Message, PeerKey } from './messages.ts';
import type {
  Batch,
  Configuration,
  EntryId,
  FoundConfiguration,
  HardState,
  Incarnation,
  Index,
  LoggedConfiguration,
  ScribeId,
  SnapshotBase,
  StorageUuid,
  Term,
  WorkerIdentity,
} from './types.ts';

export interface Send {
  readonly to: PeerKey;
  readonly message: Message;
}

/** A record to write to the journal. Records become durable in the order in which they are listed. */
export type Persist =
  | { readonly kind: 'hardState'; readonly hardState: HardState }
  | { readonly kind: 'append'; readonly batch: Batch }
  | { readonly kind: 'truncateSuffix'; readonly from: Index }
  /** Drops the entries up to and including `through`. A snapshot on the same disk covers them. */
  | { readonly kind: 'truncatePrefix'; readonly through: EntryId }
  /** Notes that the log is committed up to `commit`. The scribe never truncates those entries, even after a restart. */
  | { readonly kind: 'commitHint'; readonly commit: EntryId };

export type Peer =
  | { readonly role: 'worker'; readonly identity: WorkerIdentity }
  | { readonly role: 'scribe'; readonly storageUuid: StorageUuid; readonly scribeId: ScribeId };

interface LinkEvents {
  /** A handshake with this peer succeeded. A newer link replaces the older one without a `linkDown` event. */
  linkUp: { readonly kind: 'linkUp'; readonly from: PeerKey; readonly peer: Peer };
  linkDown: { readonly kind: 'linkDown'; readonly from: PeerKey };
  message: { readonly kind: 'message'; readonly from: PeerKey; readonly message: Message };
  /** Part of a large message from this peer has arrived. The peer is alive, so requests to it get a new deadline. */
  moving: { readonly kind: 'moving'; readonly from: PeerKey };
  /** The time that the core has asked for in its `wakeAt` property has come. A tick at any other time is harmless. */
  tick: { readonly kind: 'tick' };
}

export type ScribeEvent =
  | LinkEvents[keyof LinkEvents]
  /** An append arrived, but is not stored: the journal is full (S27). It still shows that the leader is alive. */
  | { readonly kind: 'unstored'; readonly from: PeerKey; readonly message: Append }
  /** All `Persist` records up to number `write` are durable. The numbering begins at 1 whenever the scribe starts. */
  | { readonly kind: 'durable'; readonly write: number; readonly fsyncMicros: number }
  /** The journal cannot read the entries from index `from` to index `to` from disk (R29). */
  | { readonly kind: 'damaged'; readonly from: Index; readonly to: Index }
  /** The journal has replaced a damaged batch with this copy. The copy is durable. */
  | { readonly kind: 'repaired'; readonly batch: Batch }
  /** This disk now holds a complete snapshot, which is durable. */
  | { readonly kind: 'snapshot'; readonly snapshot: SnapshotBase }
  /** Result of a `ReadLog` request: whole batches in log order. Empty if the journal could not read them. */
  | { readonly kind: 'logRead'; readonly token: number; readonly batches: readonly Batch[] };

/**
 * A request to read the durable batches from index `from` to index `to` from the journal. The result has at most
 * `maxBytes` bytes, but at least one batch.
 */
export interface ReadLog {
  /** Identifies the read. The `logRead` event repeats it. */
  readonly token: number;
  readonly from: Index;
  readonly to: Index;
  readonly maxBytes: number;
  /** Bulk batches up to this index may be returned as stubs, that is, without their content. */
  readonly stubsThrough?: Index;
}

export interface ScribeEffects {
  readonly persists: readonly Persist[];
  readonly sends: readonly Send[];
  readonly reads: readonly ReadLog[];
  /** Intact copies that replace damaged batches in the journal. Unlike `persists`, these writes are not numbered. */
  readonly repairs: readonly Batch[];
}

/** The state that a scribe reads from its disk when it starts. */
export interface ScribeStart {
  readonly scribeId: ScribeId;
  readonly storageUuid: StorageUuid;
  readonly hardState: HardState;
  /** The newest complete snapshot on this disk. After a crash, the log may still have the entries that it covers. */
  readonly snapshot: SnapshotBase | null;
  /** The last entry that was dropped from the start of the log. The log keeps only later entries. */
  readonly logStart: EntryId;
  readonly tail: EntryId;
  /** The index at which each term begins in the log, in ascending order. */
  readonly termRuns: readonly { readonly term: Term; readonly firstIndex: Index }[];
  /** The commit hint that was saved last. The true commit index may be higher. */
  readonly commit: EntryId;
  /** All configuration entries in the log, in ascending order. The last one is active. */
  readonly configurations: readonly FoundConfiguration[];
}

export type WorkerEvent =
  | LinkEvents[keyof LinkEvents]
  /** Append a batch. Ignored unless this worker leads the batch's term and the batch directly follows the log. */
  | { readonly kind: 'propose'; readonly batch: Batch }
  /** Request a linearizable read. The caller chooses the number `request`. */
  | { readonly kind: 'read'; readonly request: number }
  /** Change the scribes or their quorum sizes (P27). The caller chooses the number `request`; the answer repeats it. */
  | { readonly kind: 'change'; readonly request: number; readonly change: MembershipChange }
  /** Hand leadership to worker `to`, or to the most up-to-date worker if `to` is null. */
  | { readonly kind: 'transfer'; readonly request: number; readonly to: Incarnation | null }
  /** The state machine has applied all entries up to `index`. */
  | { readonly kind: 'applied'; readonly index: Index };

/** What a worker does in its term: it follows the leader, asks for votes, or leads. */
export type Role = 'learner' | 'candidate' | 'leader';

/** A committed entry that is missing from the leader's log. */
export interface MissingEntry extends EntryId {
  /** Id of the scribe or worker that knows this entry to be committed. */
  readonly knownBy: string;
}

/** A problem that an operator must look into. A worker reports the same anomaly only once. */
export type Anomaly = DiskAnomaly | ({ readonly kind: 'lacks-committed' } & MissingEntry);

interface DiskAnomaly {
  /**
   * `disk-went-back`: a disk has lost entries that it acknowledged, so the leader stops counting the scribe (R26).
   * `unknown-disk`: a scribe's storage uuid does not match the configuration, so its answers do not count (R13).
   * `far-term`: a scribe reports a term far above the terms of the other scribes, so the report is ignored (P26).
   */
  readonly kind: 'disk-went-back' | 'unknown-disk' | 'far-term';
  readonly scribeId: ScribeId;
  readonly storageUuid: StorageUuid;
}

export interface ChangeAnswer {
  readonly request: number;
  /**
   * `done`: the change is complete and committed. `refused` or `not-leader`: nothing was changed.
   * `unknown`: leadership ended during the change, and the next leader may continue the change.
   */
  readonly outcome: 'done' | 'refused' | 'not-leader' | 'unknown';
  readonly reason: string;
}

export interface TransferAnswer {
  readonly request: number;
  /** `done`: this worker no longer leads. `kept`: no other worker took over. `refused`: no transfer was started. */
  readonly outcome: 'done' | 'kept' | 'refused';
  readonly reason: string;
}

export interface WorkerEffects {
  readonly sends: readonly Send[];
  /** Newly committed batches in log order. Each batch is reported once. */
  readonly commits: readonly Batch[];
  /** First index that was truncated from the log in memory, or null. Process the truncation before `commits`. */
  readonly truncatedFrom: Index | null;
  /** Reads that may be served once the state machine has applied the entry at `index`. */
  readonly readable: readonly { readonly request: number; readonly index: Index }[];
  /** Request numbers of reads that this worker cannot serve. The caller may try them again. */
  readonly refusedReads: readonly number[];
  readonly changes: readonly ChangeAnswer[];
  readonly transfers: readonly TransferAnswer[];
  readonly anomalies: readonly Anomaly[];
  /**
   * Set if the scribes have dropped entries that this worker needs. The worker must then start again from a snapshot
   * that covers this index.
   */
  readonly outdatedBy: Index | null;
  /**
   * True if the role, term, leader or configuration changed. Also true if the core's `awaitsLeader` became false, which
   * means that the worker no longer expects to find a leader soon.
   */
  readonly changed: boolean;
}

export interface ScribeOptions {
  /**
   * How long a silent leader still counts as live, in milliseconds. The leader can announce a longer timeout (R8).
   */
  readonly electionTimeoutMinMillis: number;
  /** The longest lease that this scribe grants a leader, in milliseconds. 0: no leases. */
  readonly maxLeaseMillis: number;
  /** The longest lease that this scribe may have granted before it restarted, in milliseconds (R10). 0: none. */
  readonly presumedLeaseMillis: number;
}

export interface WorkerOptions {
  readonly heartbeatMillis: number;
  /** The interval between heartbeats while the leader is idle (worker/heartbeat-pace.ts). Default: `heartbeatMillis`. */
  readonly idleHeartbeatMillis?: number;
  readonly electionTimeoutMinMillis: number;
  readonly electionTimeoutMaxMillis: number;
  /**
   * How long a worker without log entries waits for all voters to answer its election probe, even if a quorum has
   * answered. If disks have lost data, a scribe outside that quorum may be the only one that still has a committed
   * entry (R31). Must be below the minimum election timeout. 0: no wait.
   */
  readonly hearingMillis: number;
  /**
   * A candidate that knows no leader raises the term by a random amount from 1 to `termSpread`. Scribes that were
   * restored from old copies of their disks may have forgotten their latest terms and votes. If a candidate always
   * added 1, these scribes could elect it for a term that another worker has already led (R2).
   */
  readonly termSpread: number;
  /** The lease that a leader requests from scribes, in milliseconds (R22). 0: every read asks a quorum. */
  readonly leaseMillis: number;
  /** Largest assumed error of any clock's speed, as a fraction: 0.05 means 5 %. */
  readonly clockDrift: number;
  /** Applied batches stay in memory for lagging followers until the log in memory exceeds this many bytes. */
  readonly windowBytes: number;
  /** Maximum number of appends that a leader sends to one follower before the follower answers. */
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /**
   * The initial limit of unanswered bytes for a follower, after a replication probe. As in TCP's slow start, the limit
   * grows by the bytes that the follower acknowledges, up to `maxInflightBytes`.
   */
  readonly firstInflightBytes: number;
  /** Approximate maximum size in bytes of an append message or a catch-up read. Each contains at least one batch. */
  readonly maxAppendBytes: number;
  /**
   * For how long the leader gathers committed batches for a learner at which nobody waits (worker/followers.ts). 0: every
   * learner gets each batch when it is proposed.
   */
  readonly gatherMillis: number;
  /** Maximum number of learners that the leader sends the log to. The other learners read the log from scribes. */
  readonly maxFedLearners: number;
  /**
   * Learners beyond `maxFedLearners` normally read the log from scribes. But while the log is quiet, the leader sends
   * them committed batches too. The log is quiet if it grows by at most this many bytes between two heartbeats.
   */
  readonly quietLogBytes: number;
  /** Maximum bytes of unapplied entries. Above this limit, proposals are refused and catch-up reads pause. */
  readonly maxUnappliedBytes: number;
}

export interface WorkerStart {
  readonly identity: WorkerIdentity;
  /** The scribes to contact first, as named by the operator. The configuration in the log replaces them (R28). */
  readonly configuration: LoggedConfiguration;
  /** The snapshot from which the state machine was restored. Null if the log is read from its first entry. */
  readonly snapshot: SnapshotBase | null;
  readonly options: WorkerOptions;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** Encodes the no-op batch that starts a term (R11). The batch's timestamp is at least `atLeastMillis`. */
  readonly encodeNoop: (term: Term, firstIndex: Index, atLeastMillis: number) => Batch;
  /** Encodes a batch with one configuration entry. The batch's timestamp is at least `atLeastMillis`. */
  readonly encodeConfiguration: (
    place: { readonly term: Term; readonly firstIndex: Index; readonly atLeastMillis: number },
    configuration: Configuration,
  ) => Batch;
  readonly now: number;
}

/** One journal write: its write sequence number, and the index at which the log ends once the write is durable. */
interface FastPathWrite {
  readonly writeSequence: number;
  readonly tail: number;
}

/**
 * The state with which a scribe's core hands the leader's link to the native fast path (native/link/fast_path.h). The
 * fast path then stores and acknowledges ordinary appends of that leader without calling JavaScript.
 */
export interface FastPathGrant {
  /** Term and incarnation of the leader. The fast path accepts appends only from this leader. */
  readonly term: number;
  readonly incarnation: string;
  /** Index of the last entry in the log. */
  readonly tail: number;
  /** Index of the last durable entry. */
  readonly durable: number;
  /** The highest index that the scribe has reported to the leader as durable. */
  readonly acknowledged: number;
  readonly commit: number;
  /** The highest commit index that was given to the journal. */
  readonly savedCommit: number;
  /** The number of the leader's newest ReadIndex round. Replies repeat it, to confirm that the leader still leads. */
  readonly round: number;
  readonly fsyncMicros: number;
  /** The lease that the scribe grants this leader now, and the longest lease that it would grant. */
  readonly leaseMillis: number;
  readonly maxLeaseMillis: number;
  /** The journal writes that are not durable yet, oldest first. */
  readonly unfinished: readonly FastPathWrite[];
}

/** What the fast path has done since its last report. */
export interface FastPathProgress
  extends Pick<FastPathGrant, 'acknowledged' | 'commit' | 'savedCommit' | 'round' | 'fsyncMicros'> {
  /** The new journal writes, oldest first. If several are already durable, only the last of those is listed. */
  readonly writes: readonly FastPathWrite[];
  readonly durableWriteSequence: number;
  readonly appendedBytes: number;
  /**
   * Describes the last append that was accepted. `commit` and `leaderTimeoutMillis` are copied from that append, and
   * `silentMillis` is the time since it arrived. Null if no append was accepted since the last report.
   */
  readonly heard: {
    readonly commit: number;
    readonly leaderTimeoutMillis: number;
    readonly silentMillis: number;
  } | null;
  /** How long each group commit took. */
  readonly syncsMicros: Uint32Array;
}
