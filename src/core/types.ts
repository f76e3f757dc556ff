/**
 * The basic types of the consensus protocol. Indexes and terms are below 2^53. Times are in milliseconds, and two times
 * may be compared only if they come from the same clock.
 */

/**
 * A number or string type that the compiler tells apart by `Name`. For example, a `Term` cannot be passed as an
 * `Index`, but a plain number can.
 */
export type Named<Value, Name extends string> = Value & { readonly is?: Name };

/** Position of an entry in the log: 1, 2, 3 and so on, without gaps. 0 means "before the first entry". */
export type Index = Named<number, 'index'>;

/** Election term. 0 means "before the first term". */
export type Term = Named<number, 'term'>;

/** Identifies one start of a worker's state machine: 128 random bits as 32 hex digits, new at every start (R1). */
export type Incarnation = Named<string, 'incarnation'>;

/** The human-readable name of a scribe. If the scribe's disk is replaced, the new disk may get the same name. */
export type ScribeId = Named<string, 'scribe id'>;

/** Id of a scribe's disk: 32 hex digits, created when the disk is formatted. Votes count per disk. */
export type StorageUuid = Named<string, 'storage uuid'>;

/** Uniquely identifies a log entry. Two logs that share an entry also share all entries before it (Log Matching). */
export interface EntryId {
  /** The entry's position in the log, from 1. */
  readonly index: Index;
  /** The term of the leader that appended it. */
  readonly term: Term;
}

export const ORIGIN: EntryId = { index: 0, term: 0 };

/** The term of the first log entry, which formatting writes. No worker leads in this term. */
export const FIRST_TERM: Term = 1;

/**
 * What the entries of a batch are.
 * - `noop`: the first entry of a leader's term, or the entries of an index jump after a restore.
 * - `command`: commands for the state machine. The batch may have a body: their out-of-line values, for the scribes.
 * - `configuration`: the scribes and their quorums.
 * - `skip`: an operator's order to all state machines not to apply a certain earlier entry (R33).
 * - `codeUpgrade`: an order to run the state machine with different code from this entry on.
 * - `synthetic`: the load of a benchmark, or a `ReplayNote`. No state machine sees these entries.
 * - `outOfLineValue`: a piece of a later command's out-of-line value that is too large for a body (see `isBulk`).
 */
export type BatchKind = 'noop' | 'command' | 'configuration' | 'skip' | 'codeUpgrade' | 'synthetic' | 'outOfLineValue';

/** A bulk batch carries content that only scribes need, and that ends up in a data blob. */
export const isBulk = (kind: BatchKind): boolean => kind === 'outOfLineValue';

/** A range of bytes in a data blob. */
export interface DataBlobRange {
  /** The id of the data blob. */
  readonly dataBlob: number;
  /** Bytes from the start of the data blob's content. */
  readonly offset: number;
  /** In bytes. */
  readonly length: number;
}

/**
 * True for the kinds of batch that carry the clients' load. A batch of any other kind is for the cluster's own use, and
 * stores a single entry. In a no-op batch, that entry may stand for many indexes.
 */
export const isLoad = (kind: BatchKind): boolean => kind === 'command' || kind === 'synthetic' || isBulk(kind);

/** Identifies the code of a state machine. */
export interface MachineCode {
  /**
   * The name of the file from which the bundle was made, or the name of an engine or a built-in state machine. The name
   * appears in messages, and helps to find the file for a code upgrade. It is not part of the code's identity.
   */
  readonly file: string;
  /** The hash of the code's bundle, or a value that is derived from the code's version: 32 hex digits. */
  readonly hash: string;
  /**
   * The versions of the code that workers must not deploy automatically. Set only if an operator has deployed this
   * code by hand. Without the list, a worker would bring back the version that it was started with.
   */
  readonly overrides?: readonly MachineCode[];
}

/** A change of the state machine's code, which all workers make at the same log entry. */
export interface CodeUpgrade {
  /** The code that applies the entries before the upgrade. */
  readonly from: MachineCode;
  /** The code that applies the entries after the upgrade. */
  readonly to: MachineCode;
  /**
   * Set if the new code rebuilds the state by replaying the log. The leader has checked beforehand that the new code
   * gives the same results. If this is not set, the new code continues from the state that the old code has built.
   */
  readonly replays?: true;
}

/** A note that a leader logs, so that a worker that applies the log later can notice if it computes other results. */
export type ReplayNote =
  /**
   * Every worker computes a state hash after this entry. `nodeMajor` is the major version of Node.js on which the
   * leader applies the entries that follow.
   */
  | { readonly kind: 'mark'; readonly nodeMajor: number }
  /**
   * The state hash that the leader computed at the mark in the entry `index`. `results` is a checksum of the results of
   * all commands so far. `digest` is what the state machine's `digest` method returned, or null if it has none.
   */
  | { readonly kind: 'stateHash'; readonly index: Index; readonly results: number; readonly digest: string | null }
  /**
   * Announces the snapshot at `index`. A worker may compute wrong results if its major version of Node.js differs from
   * the leader's. If the snapshot covers entries with such doubtful results, the worker restores the snapshot.
   */
  | { readonly kind: 'snapshot'; readonly index: Index }
  /** The state hash of an engine: hashes of part of its state before this entry, in the engine's own format. */
  | { readonly kind: 'engine'; readonly hashes: Uint8Array };

/** Marks the place in a log where a restore or a recovery has started a new cluster from an old cluster's history. */
export interface RestoreMark {
  /** The last entry taken from the old cluster. All entries after it are lost, although clients may have seen them. */
  readonly lastIndex: Index;
  /** True if nothing may expire and no timer may fire until the operator releases the hold. */
  readonly holds: boolean;
}

/** A placeholder for `MachineCode.hash`, where only a name is recorded and no particular version of the code. */
export const ANY_HASH = '0'.repeat(32);

/**
 * True for the naming command: a special code upgrade that comes before all commands of a log, and records which state
 * machine the log is for. It replaces no code, so it has ANY_HASH as the hash of `from`.
 */
export const isNamingCommand = ({ from }: CodeUpgrade): boolean => from.hash === ANY_HASH;

/**
 * How much memory a state machine's state uses. The fields describe whichever of two limits is closer to being reached:
 * - The limit of the JavaScript heap.
 * - The limit of the container. It must also cover the rest of the process, and a copy of the state if each snapshot
 *   requires one. The copies for a deploy are not counted.
 */
export interface MemoryUse {
  /** The fraction of `limitBytes` that is needed. The state machine dies shortly before this reaches 1. */
  readonly share: number;
  /** The memory limit, in bytes. */
  readonly limitBytes: number;
  /** True if the limit is the quota of a shard (`memoryBytes`). Absent if it is the limit of the heap or the process. */
  readonly isQuota?: true;
}

/** A hash of the whole state of a state machine after the log entry `index`. */
export interface StateDigest {
  /** The last entry that the state includes. */
  readonly index: Index;
  /** Equal on all workers whose states are equal. */
  readonly digest: string;
}

/**
 * Consecutive log entries of one term: the unit of transfer and storage. Once the leader has encoded a batch, its bytes
 * are never changed or split. Logs are therefore truncated only at batch boundaries.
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
  /** Set in a batch that is a code upgrade. */
  readonly codeUpgrade?: CodeUpgrade;
  /** Set in the no-op that is the last entry of a restore or a recovery. */
  readonly restored?: RestoreMark;
  /** Set in a synthetic batch that holds a replay note. */
  readonly note?: ReplayNote;
  /** Set in a bulk batch, and in a batch with a body: where in a data blob that content belongs. */
  readonly place?: DataBlobRange;
  /** A copy of this batch without the content. Learners are sent the copy. Set if the batch has such content. */
  readonly stub?: Batch;
}

/** True for a stub: a batch whose content for a data blob is left out. A scribe must never be sent a stub. */
export const isStub = ({ place, stub }: Batch): boolean =>
  place !== undefined && place.length > 0 && stub === undefined;

export const lastIndex = (batch: Batch): Index => batch.firstIndex + batch.count - 1;

/** A scribe of the cluster. Only its storage uuid identifies a scribe. Its name and its address do not. */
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

/** A set of voting scribes. Without `quorums`, a majority of them decides. */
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
  /**
   * The voters that a membership change is heading for. Set only in the first phase of the change, while the newly
   * added scribes still copy the log and do not vote.
   */
  readonly target?: Voters;
  /** Where the cluster archives its log; absent if it does not. */
  readonly archive?: ArchiveSetting;
  /**
   * The data blobs up to this id are cold, which means that scribes may delete them. Their copies in `archive` were
   * read back and verified, at a time when every worker could read the archive. Absent if no data blob is cold.
   */
  readonly coldThrough?: number;
  /**
   * The workers that must be shown to share the leader's archive store before a data blob leaves the scribes, whether
   * they are connected or not. Absent until tiering is on, or a worker is found to use another store.
   */
  readonly archiveWorkers?: readonly ArchiveWorker[];
  /**
   * Set once the archive has been turned off. The log and the snapshots then still hold data about the archive, which
   * servers with a protocol version below 19 cannot read. This flag keeps such servers out of the cluster.
   */
  readonly hadArchive?: true;
  /**
   * Set after a restore or a recovery, to keep servers with a protocol version below 19 out of the cluster. They cannot
   * read the `RestoreMark` in the log. The flag is not needed once `archive` is set, which also keeps them out.
   */
  readonly wasRestored?: true;
  /** The named machines, in the order of their creation. Only shard 0 lists them. Absent if there is none. */
  readonly machines?: readonly NamedMachine[];
  /** The names of all deleted machines, which no new machine can have. Absent if there is none. */
  readonly deletedNames?: readonly string[];
  /**
   * The number that the next new shard gets. Absent until the first named machine is created. From then on, all servers
   * need protocol version 20 or later, even after all named machines are deleted.
   */
  readonly nextShard?: number;
  /**
   * In any shard but shard 0: the entry of shard 0's log whose voters the last change of the members has followed.
   * Absent until the first such change.
   */
  readonly followedIndex?: Index;
}

/** A state machine beside the cluster's first one. Each of its shards has its own log and its own leader. */
export interface NamedMachine {
  /** A letter, followed by up to 63 letters, digits, `_` and `-`. */
  readonly name: string;
  /** The number of the machine's first shard, from 1. Its other shards have the numbers that follow. */
  readonly firstShard: number;
  /** How many shards the machine has, from 1 to 64. This never changes. */
  readonly shards: number;
  /** The voters of shard 0 when the machine was created. The log of each shard begins with this configuration. */
  readonly firstVoters: Voters;
  /** How many bytes of disk each shard may use on each scribe. Absent for the default quota. */
  readonly quotaBytes?: number;
}

/** A worker that a leader has met while the cluster had its present archive. */
export interface ArchiveWorker {
  /** The worker's name. */
  readonly workerId: string;
  /** The newest incarnation that a leader has met, as 32 hex digits. It names the worker's mark in the archive. */
  readonly incarnation: string;
  /** A 32-bit hash of the name of the worker's host. */
  readonly host: number;
}

/** What all servers must agree on about the archive. It never holds a credential or a key. */
export interface ArchiveSetting {
  /** `s3://…` or the absolute path of a folder; at most 1024 bytes. */
  readonly url: string;
  /** The fingerprint of the key that encrypts the archive, as 8 to 64 hex digits. Absent if it is not encrypted. */
  readonly keyId?: string;
  /** How far back a restore must be possible, from 1 to 65535 days. If absent, the archive keeps everything. */
  readonly retentionDays?: number;
  /**
   * True if a scribe that is short of space may delete old data blobs that the archive holds. If absent, the archive is
   * only a backup.
   */
  readonly tiering?: boolean;
}

/** What a leader must do for a requested change of the configuration. */
export type Plan =
  | { readonly kind: 'append'; readonly configuration: Configuration }
  /** Nothing to append: the requested change is complete or already in progress. */
  | { readonly kind: 'same' }
  | { readonly kind: 'refused'; readonly reason: string };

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

/**
 * A scribe's own view of its membership.
 * - `ok`: it votes.
 * - `joining`: it is copying the log to become a voter.
 * - `unsure`: it cannot read the configuration on its disk.
 * - `removed`: it was a voter, and a worker has told it that it is no longer a member.
 * - `not-member`: its configuration does not list its disk.
 */
export type MembershipState = 'unsure' | 'ok' | 'joining' | 'removed' | 'not-member';
