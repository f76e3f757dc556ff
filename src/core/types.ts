/** Basic types. Indexes and terms are below 2^53. Times are in milliseconds; compare only those of one clock. */

/** A number or string type with its own name. The compiler rejects a term as an index, but accepts a plain number. */
export type Named<Value, Name extends string> = Value & { readonly is?: Name };

/** Position of an entry in the log: 1, 2, 3 and so on, without gaps. 0 means "before the first entry". */
export type Index = Named<number, 'index'>;

/** Election term. 0 means "before the first term". */
export type Term = Named<number, 'term'>;

/** Identifies one run of a worker process: 128 random bits as 32 hex digits, new at every start (R1). */
export type Incarnation = Named<string, 'incarnation'>;

/** The name of a scribe, for people. If the scribe's disk is replaced, the new disk may get the same name. */
export type ScribeId = Named<string, 'scribe id'>;

/** Id of a scribe's disk: 32 hex digits, created when the disk is formatted. Votes count per disk (R26). */
export type StorageUuid = Named<string, 'storage uuid'>;

/** Identifies one log entry for ever. Two logs that share an entry also share all entries before it (Log Matching). */
export interface EntryId {
  /** The entry's position in the log, from 1. */
  readonly index: Index;
  /** The term of the leader that appended it. */
  readonly term: Term;
}

export const ORIGIN: EntryId = { index: 0, term: 0 };

/** The term of the first log entry, which `init` writes. No worker leads in this term. */
export const FIRST_TERM: Term = 1;

/**
 * `skip`: an operator's order that no state machine apply an earlier entry (R33). `codeUpgrade`: an operator's order that another
 * module run the state machine from here on. `synthetic`: the load of a benchmark or a `ReplayNote`, which no state machine sees.
 */
export type BatchKind = 'noop' | 'command' | 'configuration' | 'skip' | 'codeUpgrade' | 'synthetic' | BulkKind;

/** Bulk batches hold what only scribes need. `outOfLineValue`: a part of a later command's out-of-line value. `plan`: how to assemble a data blob. */
export type BulkKind = 'outOfLineValue' | 'plan';

export const isBulk = (kind: BatchKind): kind is BulkKind => kind === 'outOfLineValue' || kind === 'plan';

/** `length` bytes of the data blob with the id `dataBlob`, from the byte `offset` on. */
export interface DataBlobRange {
  /** The data blob's id. */
  readonly dataBlob: number;
  /** Bytes from the start of the data blob's content. */
  readonly offset: number;
  /** In bytes. */
  readonly length: number;
}

/** True for the kinds that hold what callers propose. The others hold one entry of the cluster's own. */
export const isLoad = (kind: BatchKind): boolean => kind === 'command' || kind === 'synthetic' || isBulk(kind);

/** Identifies the code of a state machine by the hash of its bundle, or by its version, as 32 hex digits. */
export interface MachineCode {
  /**
   * The file that a bundle was made of. It serves messages, and finding the file for `upgrade-code`; it is no part of the identity of the
   * state machine. An engine or a state machine of this package has its name here.
   */
  readonly file: string;
  /** 32 hex digits. */
  readonly hash: string;
  /** If an operator has upgraded to it: code that command lines may still name, and that is not to be deployed again. */
  readonly overrides?: readonly MachineCode[];
}

/** A change of the state machine's code, which all workers make at the same log entry. */
export interface CodeUpgrade {
  /** The code that applies the entries before it. */
  readonly from: MachineCode;
  /** The code that applies the entries after it. */
  readonly to: MachineCode;
  /** The state is not handed over: `to` builds it again from the log, for which it has given the same answers as `from`. */
  readonly replays?: true;
}

/** What a leader logs so that whoever applies its entries again comes to its answers, or notices that it does not. */
export type ReplayNote =
  /** Every worker makes a state hash after this entry. The entries after it are answered by this version of Node.js. */
  | { readonly kind: 'mark'; readonly nodeMajor: number }
  /** The leader's state hash at the mark in the entry `index`. */
  | { readonly kind: 'stateHash'; readonly index: Index; readonly results: number; readonly digest: string | null }
  /** Another version of Node.js takes over. The snapshot up to `index` is truer than what that has computed from the log. */
  | { readonly kind: 'snapshot'; readonly index: Index }
  /** The state hash of an engine: hashes of some of its state after the entries before this one, in the engine's own format. */
  | { readonly kind: 'engine'; readonly hashes: Uint8Array };

/** Marks the place in a log at which a restore or a recovery has made a new cluster of an old one's history. */
export interface RestoreMark {
  /** The last entry that was taken over. What the old cluster logged after it is lost, though its clients may know it. */
  readonly lastIndex: Index;
  /** Whether the operator wants nothing to expire, and no timer to fire, until released. */
  readonly holds: boolean;
}

/** Stands for any file of a name. */
export const ANY_HASH = '0'.repeat(32);

/** Whether an order says which state machine the log is for, before any command. */
export const isNamingCommand = ({ from }: CodeUpgrade): boolean => from.hash === ANY_HASH;

/** How much memory a state needs: of its heap, or with the process and a snapshot's copy, of its container. */
export interface MemoryUse {
  /** Part of `limitBytes` that the state needs. The state machine dies shortly before 1. */
  readonly share: number;
  /** The limit of which `share` is a part. */
  readonly limitBytes: number;
}

/** Stands for the whole state of a state machine after the log entry `index`. */
export interface StateDigest {
  /** The last entry that the state includes. */
  readonly index: Index;
  /** Equal on all workers whose states are equal. */
  readonly digest: string;
}

/**
 * Consecutive log entries of one term: the unit of transfer and storage. Nobody changes or splits `bytes` (which
 * include the header) after the leader has encoded them, so logs are truncated only at batch boundaries.
 */
export interface Batch {
  /** What its entries are. */
  readonly kind: BatchKind;
  /** The term of the leader that made it. */
  readonly term: Term;
  /** The log index of its first entry. */
  readonly firstIndex: Index;
  /** Number of entries in the batch, at least 1. */
  readonly count: number;
  /** When the leader built the batch, in milliseconds since 1970. Timestamps never decrease along the log. */
  readonly timestampMillis: number;
  /** The encoded batch, with its header. */
  readonly bytes: Uint8Array;
  /** The new members and quorums, if this batch changes them. */
  readonly configuration?: Configuration;
  /** In a batch of kind `skip`: index of the entry that is not to be applied. */
  readonly skipped?: Index;
  /** Set in a batch of kind `codeUpgrade`. */
  readonly codeUpgrade?: CodeUpgrade;
  /** Set in the no-op that is the last entry of a restore or a recovery. */
  readonly restored?: RestoreMark;
  /** Set in a synthetic batch that holds one. */
  readonly note?: ReplayNote;
  /** Set in a bulk batch: the data blob that its content is for. */
  readonly place?: DataBlobRange;
  /** Set in a bulk batch that has its content: the same entry without it. */
  readonly stub?: Batch;
}

/** Whether the content of a bulk batch is left out. No scribe may ever be sent such a batch. */
export const isStub = ({ place, stub }: Batch): boolean =>
  place !== undefined && place.length > 0 && stub === undefined;

export const lastIndex = (batch: Batch): Index => batch.firstIndex + batch.count - 1;

/** A scribe of the cluster. The storage uuid of its disk identifies a scribe, not its name or its address (R26). */
export interface ScribeMember {
  /** The name by which operators know it. */
  readonly scribeId: ScribeId;
  /** The random id that its directory got when it was formatted. */
  readonly storageUuid: StorageUuid;
  /** The scribe's network address as `host:port`. */
  readonly address: string;
}

/** How many scribes it takes to commit an entry and to elect a leader. quorum.ts checks which sizes are safe. */
export interface Quorums {
  /** How many scribes must have an entry on disk before it is acknowledged. */
  readonly commit: number;
  /** How many votes elect a leader. */
  readonly vote: number;
}

/** Scribes that decide together. Without `quorums`, a majority decides, however many scribes there are. */
export interface Voters {
  /** Each has one vote. */
  readonly scribes: readonly ScribeMember[];
  /** Absent if a majority decides. */
  readonly quorums?: Quorums;
}

/** The scribes that store the log and vote. A configuration is a log entry and takes effect when it is appended. */
export interface Configuration extends Voters {
  /** Set during a membership change: the previous voters. Every decision then also needs a quorum of them. */
  readonly outgoing?: Voters;
  /** The voters after a membership change. Set only while newly added scribes still copy the log. */
  readonly target?: Voters;
  /** Where the cluster archives its log; absent if it does not. */
  readonly archive?: ArchiveSetting;
  /**
   * The data blobs up to this id are cold: their copies in `archive` were read back and compared while every worker could read it, so
   * a scribe may lack them. Absent if there are none.
   */
  readonly coldThrough?: number;
  /** Set in place of `archive` once that was turned off: log and snapshots still hold what only protocol 19 reads. */
  readonly hadArchive?: true;
  /** Set by a restore or a recovery, until there is an archive: only protocol 19 reads the mark that it has left in the log. */
  readonly wasRestored?: true;
}

/** What all servers must agree on about the archive. It never holds a credential or a key. */
export interface ArchiveSetting {
  /** `s3://…` or the absolute path of a folder; at most 1024 bytes. */
  readonly url: string;
  /** The fingerprint of the key that seals the archive, as 8 to 64 hex digits; absent if it is not sealed. */
  readonly keyId?: string;
  /** How far back a restore must be possible, from 1 to 65535 days; absent: nothing is ever removed. */
  readonly retentionDays?: number;
  /** True if a scribe that is short of space may leave old data blobs to the archive. Absent: the archive is only a backup. */
  readonly tiering?: boolean;
}

/** A configuration with its place in the log. */
export interface LoggedConfiguration {
  /** The entry that holds it. */
  readonly id: EntryId;
  /** The members and quorums from that entry on. */
  readonly configuration: Configuration;
}

/** What a snapshot says about the log: it replaces all entries up to `id`, which were committed. */
export interface SnapshotBase {
  /** The last entry that the snapshot includes. */
  readonly id: EntryId;
  /** Timestamp of the entry `id`. Later entries never have a lower one. */
  readonly timestampMillis: number;
  /** The newest configuration in the log up to `id`. */
  readonly configuration: LoggedConfiguration;
}

/** A configuration entry found on disk. `configuration` is null if it is unreadable and not yet repaired (R29). */
export interface FoundConfiguration {
  readonly id: EntryId;
  readonly configuration: Configuration | null;
}

export interface WorkerIdentity {
  readonly workerId: string;
  readonly incarnation: Incarnation;
  /** `host:port` at which other servers and clients reach the worker. */
  readonly address: string;
}

/** A scribe's term and vote. Both must be durable before the scribe sends a reply that depends on them (R3). */
export interface HardState {
  readonly term: Term;
  readonly votedFor: Incarnation | null;
}

/** Compares the ends of two logs as elections do: by term first, then by index (Raft §5.4.1). */
export const compareIds = (left: EntryId, right: EntryId): number => left.term - right.term || left.index - right.index;

export const sameId = (left: EntryId, right: EntryId): boolean =>
  left.term === right.term && left.index === right.index;

/** A scribe's own view of its membership. `unsure`: it cannot read the member list on its disk (R29). `ok`: it votes.
 *  `joining`: it is catching up to become a voter. `removed`: a worker told it that it is no longer a member. */
export type MembershipState = 'unsure' | 'ok' | 'joining' | 'removed' | 'not-member';
