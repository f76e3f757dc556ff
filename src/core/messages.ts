/**
 * All messages between workers and scribes. wire/message.ts encodes and validates them. The handshake of a link has
 * authenticated the peer, so a message need not say who sent it.
 */
import type {
  Batch,
  EntryId,
  Incarnation,
  Index,
  LoggedConfiguration,
  StorageUuid,
  Term,
  WorkerIdentity,
} from './types.ts';

/** Identifies the server at the other end of a link, with its role. */
export type PeerKey = `scribe:${string}` | `worker:${string}`;

export const scribeKey = (storageUuid: StorageUuid): PeerKey => `scribe:${storageUuid}`;
export const workerKey = (incarnation: Incarnation): PeerKey => `worker:${incarnation}`;

/**
 * Worker to scribe, before an election (PreVote): asks for the scribe's term, tail and leader. Changes no state (R7).
 */
export interface Probe {
  readonly kind: 'probe';
  /** Chosen by the worker. The reply repeats it. */
  readonly round: number;
}

/**
 * `not-member`: the scribe has no vote. `repairing`: the scribe can vote, but part of its log is unreadable, and other
 * scribes must supply that part (R29).
 */
export type StorageState = 'ok' | 'not-member' | 'repairing';

export interface ProbeReply {
  readonly kind: 'probeReply';
  readonly round: number;
  readonly term: Term;
  /** The last durable entry of the scribe's log. */
  readonly tail: EntryId;
  /** The last entry that was dropped from the start of the scribe's log. */
  readonly logStart: EntryId;
  /** The highest entry that the scribe knows to be committed, or `ORIGIN` (index 0) if it knows none. */
  readonly commit: EntryId;
  /** The newest configuration that the scribe knows. If the scribe cannot read it, an empty one with id `ORIGIN`. */
  readonly configuration: LoggedConfiguration;
  /** The leader of the scribe's term, and the time since its last message. Null if no such leader has made contact. */
  readonly leader: { readonly identity: WorkerIdentity; readonly term: Term; readonly silentMillis: number } | null;
  /** True if the scribe would refuse to vote now because of a live leader or a lease (R8, R9). */
  readonly leaderLive: boolean;
  readonly storage: StorageState;
}

/** What a candidate says when it asks for a vote: the term that it wants to lead, and the last entry of its log. */
export interface Candidacy {
  readonly term: Term;
  readonly incarnation: Incarnation;
  readonly tail: EntryId;
}

export interface VoteRequest extends Candidacy {
  readonly kind: 'vote';
}

/** A vote request in a leadership transfer. Scribes may grant it even though the current leader is alive (P38). */
export interface TransferVoteRequest extends Candidacy {
  readonly kind: 'transferVote';
  /** Term of the leader that started the transfer. */
  readonly askedIn: Term;
}

export type VoteReason = 'granted' | 'stale-term' | 'already-voted' | 'log-behind' | 'leader-live' | 'storage';

export interface VoteReply {
  readonly kind: 'voteReply';
  readonly requestTerm: Term;
  /** The scribe's current term. The scribe makes the term durable before it sends this reply (R3). */
  readonly term: Term;
  readonly reason: VoteReason;
  readonly tail: EntryId;
}

/** Leader to scribe or learner: the batches that follow the entry `prev`. Without batches, it is a heartbeat. */
export interface Append {
  readonly kind: 'append';
  readonly term: Term;
  readonly incarnation: Incarnation;
  readonly prev: EntryId;
  readonly batches: readonly Batch[];
  readonly commit: Index;
  /**
   * Before it serves a read, the leader confirms that it still leads, in numbered rounds (ReadIndex). This is the
   * number of its newest round. A scribe gives its confirmation by repeating the number in its reply (R19).
   */
  readonly round: number;
  /**
   * If true, the follower replies immediately, without waiting until the batches are durable. The leader needs such a
   * reply for a read, or to find where the logs diverge. If `echo` is false, a learner replies to an empty append only
   * to report that the logs differ.
   */
  readonly echo: boolean;
  /** Requests a lease: the scribe must vote for no other worker for this many milliseconds (R22). 0 requests none. */
  readonly leaseMillis: number;
  /** The leader counts as alive for this many milliseconds after this message, unless its link closes (R8). */
  readonly leaderTimeoutMillis: number;
}

export interface AppendReply {
  readonly kind: 'appendReply';
  readonly term: Term;
  /** The incarnation of the leader that this reply is for. */
  readonly incarnation: Incarnation;
  /** The follower's last entry that is known to be in the leader's log too. On a scribe, it must be durable (R14). */
  readonly durable: EntryId;
  /** If the logs differ: the last entry that leader and follower may share. The leader resends all later ones (R18). */
  readonly conflict: EntryId | null;
  readonly round: number;
  /** The lease that the scribe grants the leader (R22): it votes for no other worker for this many milliseconds. */
  readonly leaseMillis: number;
  /** How long the scribe's last fsync took. Only for metrics. */
  readonly fsyncMicros: number;
}

/**
 * Scribe to leader: the leader's log contradicts an entry that this scribe knows to be committed. That can only happen
 * if the scribes that elected the leader have lost data. The leader then stops serving (R31).
 */
export interface CommitConflict {
  readonly kind: 'commitConflict';
  readonly term: Term;
  readonly incarnation: Incarnation;
  /** The highest entry that the scribe knows to be committed. */
  readonly committed: EntryId;
}

/**
 * Asks a scribe for its durable entries after `prev`, up to the entry `asOf`, or up to the end if `asOf` is null. The
 * scribe sends entries only if its log contains both of these:
 * - `prev`, which proves that the entries continue the reader's log (R6);
 * - `asOf`, if given, which proves that the entries are from the log that the reader wants, not another leader's (R16).
 */
export interface Read {
  readonly kind: 'read';
  readonly request: number;
  readonly prev: EntryId;
  readonly asOf: EntryId | null;
  /** A scribe that asks for more than `FETCH_STEP_BYTES.min` may get several replies; see `ReadReply.hint`. */
  readonly maxBytes: number;
  /** Set if the reader does not need the content of committed bulk batches, so that stubs are enough. */
  readonly takesStubs?: true;
}

export interface ReadReply {
  readonly kind: 'readReply';
  readonly request: number;
  /**
   * - `entries`: `batches` has the entries after `prev`, if there are any. The first batch may include `prev` itself.
   * - `conflict`: the scribe's log does not contain `prev`. Retry from `hint`.
   * - `gone`: the entries were dropped from the start of the log.
   * - `unable`: the scribe cannot answer now, for example because it is busy, or its log does not contain `asOf`.
   * - `unknown`: the entry after `prev` is damaged on the scribe's disk (R29).
   */
  readonly outcome: 'entries' | 'conflict' | 'gone' | 'unable' | 'unknown';
  readonly batches: readonly Batch[];
  /**
   * - With `conflict`: the last entry that both logs may share.
   * - With `gone`: the last entry that was dropped.
   * - With `entries`: the last entry of `batches` if another reply to the same request follows, and otherwise `ORIGIN`.
   */
  readonly hint: EntryId;
  /** The highest entry that the scribe knows to be committed. */
  readonly commit: EntryId;
}

/**
 * Leader to follower: read the log up to the committed entry `upTo` from the scribe `source`. The leader sends this
 * when it no longer has the entries in memory, or to reduce its own load (R16).
 */
export interface Fetch {
  readonly kind: 'fetch';
  readonly term: Term;
  readonly incarnation: Incarnation;
  /** Storage uuid of the scribe to read from. */
  readonly source: string;
  readonly upTo: EntryId;
  readonly leaderTimeoutMillis: number;
}

/**
 * A worker sends the newest configuration to a server that cannot learn it from its own log. The receiver is one of:
 * - a follower that is far behind;
 * - a scribe that is new, or was removed (R27);
 * - a scribe that cannot read its own copy of the configuration.
 */
export interface ConfigurationNotice {
  readonly kind: 'configurationNotice';
  /**
   * Of several notices, a scribe keeps the one with the highest `term`. The leader sends its own term. Other workers
   * choose the term by the receiver:
   * - A removed scribe gets the term of the configuration's log entry.
   * - A scribe that cannot read its configuration gets the term from its own probe reply.
   */
  readonly term: Term;
  readonly configuration: LoggedConfiguration;
  readonly committed: boolean;
}

/** A leader asks another worker to replace it: start an election now, but only if your log ends at the entry `tail`. */
export interface TakeOver {
  readonly kind: 'takeOver';
  readonly term: Term;
  readonly incarnation: Incarnation;
  readonly tail: EntryId;
}

/** Learner to leader: send me the log entries after `tail`. */
export interface Follow {
  readonly kind: 'follow';
  readonly tail: EntryId;
}

/** Informs a worker which worker is the leader now. `leader` is null if the sender does not know it. */
interface LeaderNotice {
  readonly kind: 'leaderNotice';
  readonly term: Term;
  readonly leader: WorkerIdentity | null;
}

/** Scribe to every connected worker: the scribe's link to the leader has closed (R9). */
export interface LeaderGone {
  readonly kind: 'leaderGone';
  /**
   * The workers take turns to start an election, in an order on which all scribes agree. This is the receiver's
   * position in that order, counted from 0.
   */
  readonly turn: number;
  readonly answer: ProbeReply;
}

/** Learner to leader: ask which index the learner must have applied before it may serve a linearizable read (R20). */
interface IndexRequest {
  readonly kind: 'indexRequest';
  readonly request: number;
}

export interface IndexReply {
  readonly kind: 'indexReply';
  readonly request: number;
  /** The index that must be applied before the read is served. Null if the replying worker is not the leader. */
  readonly index: Index | null;
}

/** Scribe to worker: the scribe's time of day, in milliseconds since 1970. Used for timestamps, never by Raft (P34). */
interface Time {
  readonly kind: 'time';
  readonly wallMillis: number;
}

export type Message =
  | Probe
  | ProbeReply
  | VoteRequest
  | TransferVoteRequest
  | VoteReply
  | Append
  | AppendReply
  | CommitConflict
  | Read
  | ReadReply
  | Fetch
  | ConfigurationNotice
  | TakeOver
  | Follow
  | LeaderNotice
  | LeaderGone
  | IndexRequest
  | IndexReply
  | Time;
