/**
 * The internal contract between the kernel (the worker itself) and the services that come with this package.
 *
 * Two such services need much more access to a worker than a user's service does. Named logs keep their records in data
 * blobs on the scribes, and the archive copies the log, the snapshots and those data blobs. The kernel must not import
 * application code, so it only declares here what it offers. src/start-worker.ts passes the services in.
 *
 * The package does not export these types, because a mistake in using them can delete data, and because they change
 * whenever the storage does.
 *
 * The types extend the public types of service.ts. So every user's service is also a valid built-in service, and the
 * worker runs and supervises both kinds with the same code.
 */

import type { MembershipChange } from '../../core/membership.ts';
import type {
  ArchiveSetting,
  ArchiveWorker,
  Batch,
  Configuration,
  EntryId,
  Index,
  MemoryUse,
} from '../../core/types.ts';
import type { DataBlobStore } from '../../net/rpc/data-blobs.ts';
import type { Metric } from '../../net/status/histogram.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import type { DataBlobCatalog } from '../../wire/data-blob.ts';
import type { Chunk, Snapshot } from '../../wire/snapshot.ts';
import type { Client } from '../client/client.ts';
import type { DataBlobLimits } from './proposals/open-data-blob.ts';
import type { Service, WorkerContext } from './service.ts';

/** Creates a built-in service. A worker calls it whenever it would call a user's `ServiceFactory`. */
export type BuiltInServiceFactory = (worker: BuiltInContext) => BuiltInService;

/**
 * A service with the extra hooks that only built-in services have. If `batchCommitted`, `answering` or `coldTier`
 * throws, the service is restarted after 1 s.
 */
export interface BuiltInService extends Service {
  /**
   * Called with each batch when this worker learns that it is committed, if the service is running then. Clients'
   * writes wait for this hook, so it must be quick. The hook must not call the worker, and must copy any bytes that it
   * keeps. A batch may be a stub, which lacks the batch's body or its piece of an out-of-line value.
   */
  batchCommitted?(batch: Batch): void;
  /**
   * Called with each batch of commands that this worker has appended as leader: after the hook `applied`, and before the
   * callers get their results. The callers wait for this hook, so it must be quick.
   */
  answering?(batch: Answering): void;
  /** Returns histograms for the worker's `/metrics` page. It must not throw. */
  histograms?(): readonly Metric[];
  /**
   * Returns the data blobs that the state needs at the entry `index` or later. Must resolve within 30 s. Only one
   * service may have this hook, and only that service may store data blobs.
   */
  liveDataBlobs?(index: Index): Promise<LiveDataBlobs>;
  /**
   * Allows commands to have an out-of-line value. Without this policy, such commands are refused with BAD_OPTION. Only
   * the service that has `liveDataBlobs` may set it. An out-of-line value is stored in a data blob. It stays on the
   * scribes until the service calls `DataBlobStore.retain` with a catalog (a list of live data blobs) that omits that
   * data blob.
   */
  readonly outOfLineValues?: OutOfLinePolicy;
  /**
   * Returns access to the data blobs in the archive. Other services get this object from `BuiltInContext.coldTier`.
   * Only the archive's service has this hook.
   */
  coldTier?(): ColdTier | null;
}

/** An applied batch whose callers are about to be answered. Times are milliseconds on the monotonic clock. */
export interface Answering {
  readonly firstIndex: Index;
  readonly count: number;
  /** When the first proposal of the batch entered the leader's queue. */
  readonly queuedAt: number;
  readonly sentAt: number;
  readonly committedAt: number;
  readonly appliedAt: number;
  /**
   * The results of the entries, encoded as in wire/results.ts. The hook may replace them. That changes only what the
   * callers get now: the state hash and the sessions already have the original results.
   */
  results: Uint8Array;
  /** The hook adds the entries in which a command has failed, so that their proposals do not count as `applied`. */
  readonly failedIndexes: Index[];
}

/** What a worker offers to a built-in service, in addition to the public `WorkerContext`. */
export interface BuiltInContext extends WorkerContext {
  // This worker and its state machine

  /** A random id that changes each time the worker starts or rebuilds its state. The worker's status shows it too. */
  readonly incarnation: string;
  /** The number of the shard that this worker serves. */
  readonly shard: number;
  /** Whether most scribes have just been stopped on purpose. Work that needs them then fails, and that is no fault. */
  isClusterStopping(): boolean;
  /** How much memory the state needs; null until it is measured. */
  memory(): MemoryUse | null;
  /**
   * Calls `callback` after a delay of `millis`. Returns a function that cancels the timer.
   *
   * Use this timer on any worker to wait until `WorkerContext.loggedMillis` reaches some time. The callback must check
   * the time again, because the timer fires early if a test moves the clock.
   */
  setLoggedTimer(millis: number, callback: () => void): () => void;
  /**
   * Like `readApplied`, but the query is never used to verify a snapshot.
   *
   * Use this method if two workers with equal states may answer the query differently. Verification repeats recent
   * queries and compares the answers, so this query could make a good snapshot fail. The service must not let clients
   * send this query.
   */
  readHint(query: Uint8Array): Promise<Uint8Array>;

  // The cluster and its log

  /** The `incarnation` of the worker that is believed to lead; null if no leader is known. */
  leaderIncarnation(): string | null;
  /** The newest members and settings of the cluster that this worker knows. */
  configuration(): Configuration;
  /**
   * Changes the cluster's members or settings, with the same checks as for an operator's request. Rejects with
   * BAD_OPTION, NOT_LEADER, CHANGE_REFUSED or LEADERSHIP_LOST.
   */
  changeConfiguration(change: MembershipChange): Promise<void>;
  /** The last entry that this worker knows to be committed. */
  commitIndex(): Index;
  /** The last entry of this worker's log, committed or not. */
  tailIndex(): Index;
  /** Asks the scribes for their statuses. Scribes that do not answer in time are left out. */
  scribeStatuses(): Promise<readonly ScribeStatus[]>;
  /** Asks the other workers for their statuses, omitting those that do not answer. Empty unless this worker leads. */
  learners(): Promise<readonly { readonly address: string; readonly status: WorkerStatus }[]>;

  // Other shards

  /**
   * Returns a client of another shard, which the service must close. Rejects with NO_LEADER if no scribe knows a worker
   * of that shard.
   */
  connectToShard(shard: number): Promise<Client>;

  // Snapshots

  /** Whether snapshots are taken automatically: the state can be saved, and `snapshotLogBytes` is not 0. */
  takesSnapshots(): boolean;
  /** Takes a snapshot, verifies it and stores it on the scribes. Rejects with SNAPSHOT_REFUSED or a scribe's error. */
  takeSnapshot(): Promise<Snapshot>;

  // Data blobs, history and the cold tier

  /** Opens read access to the log, snapshots and data blobs on the scribes. Aborting `signal` closes the links. */
  openHistory(signal: AbortSignal): StoredHistory;
  /**
   * Opens the store of data blobs on the scribes. The service must close the store. Writes and deletions reject with
   * BAD_OPTION unless the service has the hook `liveDataBlobs`.
   */
  openDataBlobs(): DataBlobStore;
  /**
   * Calls the hook `BuiltInService.liveDataBlobs` of the service that stores data blobs. Resolves with null if there is
   * no such service. Rejects with NO_LEADER while a service that may store data blobs is down.
   *
   * The worker first catches up with the code that is in force at `index`, because that code decides which services
   * run.
   *
   * @param index Passed to the hook, which returns the data blobs that the state needs at this entry or later.
   * @param codeSince The entry that the worker must apply before it calls the hook. Default: `index`. An earlier entry
   *   is enough if no code upgrade lies between that entry and `index`.
   */
  liveDataBlobs(index: Index, codeSince?: Index): Promise<LiveDataBlobs | null>;
  /** The archive that the cluster's configuration names, as a source of data blobs; null if there is no archive. */
  coldTier(): ColdTier | null;
  /**
   * Sets the cold mark to `through`. This writes to the log that every live data blob with an id up to `through` is in
   * `archive`. The scribes must keep the live data blobs with higher ids. Only the archive's service calls this.
   *
   * Rejects with NOT_LEADER or LEADERSHIP_LOST. Rejects with CHANGE_REFUSED if the configuration names another archive
   * or has tiering turned off.
   */
  markCold(archive: ArchiveSetting, through: number): Promise<void>;
  /**
   * Sets `Configuration.archiveWorkers`, which must not be empty. Only the archive's service calls this. Rejects with
   * NOT_LEADER or LEADERSHIP_LOST, or with CHANGE_REFUSED if the configuration no longer has the setting `archive`.
   */
  listArchiveWorkers(archive: ArchiveSetting, workers: readonly ArchiveWorker[]): Promise<void>;
}

/** How a leader treats the out-of-line values of commands. */
export interface OutOfLinePolicy extends DataBlobLimits {
  /**
   * Validates a command and its out-of-line value before they enter the log. No code
   * inspects the value later. The bytes are valid only during the call. If this throws, the command is not executed,
   * and its caller gets BAD_OPTION with the thrown message.
   */
  check?(command: Uint8Array, outOfLineValue: Uint8Array): void;
  /** Lets values travel in the bodies of batches (wire/batch/body.ts). Without it, each value is logged in pieces. */
  readonly bodies?: BodyPolicy;
}

export interface BodyPolicy {
  /** The leader writes the batch's time as a u64 at this offset of each value. `check` must leave room for that. */
  readonly timeOffset: number;
  /**
   * Whether the state allows bodies, which workers and scribes of release 0.4.0 cannot read.
   * - `unknown`: the service is finding out. Values wait until it calls `resumeWrites`.
   * - `refused`: the state machine has a version that such workers can run.
   * - `allowed`: only newer workers can run it. Bodies begin once every scribe is known to be newer too.
   * - `begun`: the log has had a body.
   */
  readonly state: 'unknown' | 'refused' | 'allowed' | 'begun';
}

/** The data blobs that a state needs. */
export interface LiveDataBlobs extends DataBlobCatalog {
  /**
   * The size in bytes of each live data blob, by its id. By giving sizes, a service declares that it can read its data
   * blobs from the archive, through `worker.coldTier`.
   * @defaultValue none: the service's data blobs never leave the scribes
   */
  readonly sizes?: ReadonlyMap<number, number>;
}

/** Reads what the scribes store. Reads reject with RANGE_GONE if the data was dropped, or with UNREACHABLE. */
export interface StoredHistory {
  /** Returns the committed batches after the entry `after`. Stops at the index `until`, or after about `maxBytes`. */
  log(after: EntryId, until: Index, maxBytes: number, signal: AbortSignal): Promise<readonly Batch[]>;
  /**
   * Returns the batch that contains the entry `index`, once that entry is committed. Returns null if the scribes have
   * dropped the batch, or none of them can read it.
   */
  batchAt(index: Index, signal: AbortSignal): Promise<Batch | null>;
  /**
   * Makes the leader append a random entry that no state machine sees. Does not wait for the commit. The archive's
   * service calls this when it suspects that a second cluster, started from copies of the scribes' disks, writes to the
   * same archive. The entry makes the two logs differ, so that the clusters can be told apart.
   */
  extend(): void;
  /** The verified snapshots, oldest first; one for each index. */
  snapshots(): Promise<readonly Snapshot[]>;
  /** The blocks of a snapshot as it is stored: those of each of `chunks`, and then those of the snapshot's own blob. */
  blocks(snapshot: Snapshot, chunks: readonly Chunk[], signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The blocks of one chunk. */
  chunk(chunk: Chunk, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Returns the bundle with this hash; null if this worker does not run it, and the scribes have no copy that this
   * worker trusts. Where TLS is required, a worker trusts only validly signed bundles. An untrusted bundle must not be
   * archived, because a restore from the archive would make it trusted.
   */
  bundle(hash: string, signal: AbortSignal): Promise<{ readonly meta: Uint8Array; readonly bytes: Uint8Array } | null>;
  /**
   * Returns the ids of the data blobs that the scribes hold. The result includes every data blob that the caller needs
   * and that was stored before this call. Rejects with RANGE_GONE if too many scribes may have deleted such a data
   * blob.
   *
   * @param keepsNeededBlobs Called with the catalog of each scribe, which tells what that scribe may have deleted. Must
   *   return true if, under that catalog, the scribe keeps every data blob that the caller needs.
   */
  dataBlobIds(keepsNeededBlobs: (catalog: DataBlobCatalog) => boolean): Promise<readonly number[]>;
  /**
   * Lists the scribes' data blobs once, and resolves with a function that reads any data blob that was complete at that
   * time.
   *
   * Pass `verifiesEnd` to the returned function to rule out an incomplete copy. The read then rejects if so few scribes
   * have the data blob that all their copies could be too short. The check is needed because a scribe cannot tell that
   * it has missed the end of a data blob, and the complete copies may have been deleted.
   */
  dataBlobReader(): Promise<(id: number, verifiesEnd?: boolean) => Promise<readonly Uint8Array[]>>;
  /** Lists the data blobs of each scribe of the cluster. Scribes that do not answer in time are left out. */
  dataBlobHolders(): Promise<readonly DataBlobHolder[]>;
  /** The highest index that any leader has passed to `markArchived`; 0 if none is known. */
  archivedIndex(): Promise<Index>;
  /**
   * Lets the scribes drop their log up to `index`, because the archive at `url` has it. Does not wait for answers. A
   * scribe that misses the message just keeps more log until the next call.
   */
  markArchived(url: string, index: Index): void;
}

/**
 * Access to the data blobs of one scribe. The methods reject with the scribe's error, such as NO_SPACE or UNREACHABLE.
 */
export interface DataBlobHolder {
  /** The status that the scribe has reported. */
  readonly status: ScribeStatus;
  /**
   * The ids of the live data blobs according to the scribe's catalog, which may be outdated. `release` has an effect
   * only on these data blobs.
   */
  readonly live: ReadonlySet<number>;
  /** The scribe's copies by id. `size` is in bytes. `isWhole` is true if no damage or gap is known in the copy. */
  readonly dataBlobs: ReadonlyMap<number, { readonly size: number; readonly isWhole: boolean }>;
  /** Stores `bytes` on the scribe in place of its own copy of the data blob. Resolves when they are durable. */
  store(id: number, bytes: Uint8Array): Promise<void>;
  /** Allows the scribe to delete these cold data blobs if it needs the space. */
  release(ids: readonly number[]): Promise<void>;
}

/** Access to the data blobs in the archive. A data blob is cold once the log says that the scribes need not keep it. */
export interface ColdTier {
  /** The location of the archive, for use in messages. */
  readonly url: string;
  /**
   * The cold mark. All live data blobs up to this id are in the archive, and perhaps nowhere else. 0 if no data blob is
   * cold.
   */
  readonly through: number;
  /**
   * Reads a range of a data blob, and verifies its checksums. Resolves with null if the archive lacks the data blob.
   */
  read(id: number, offset: number, length: number): Promise<Uint8Array | null>;
  /**
   * Reads these data blobs back from the archive and checks them. Defined only on a leader that writes to the archive.
   */
  readonly verify?: ((ids: readonly number[]) => Promise<void>) | undefined;
}

/** A built-in service that is loaded and run only while the state machine requires it or `isWanted` returns true. */
export interface LazyService {
  load(): Promise<BuiltInServiceFactory>;
  isWanted?(configuration: Configuration): boolean;
  /**
   * If this is set, the service is *dormant* although the state machine requires it: it is not loaded, and no call passes
   * through it. It starts when the state machine first has a report for it that is not undefined, or as `Demand` says.
   */
  readonly onDemand?: Demand;
}

/** What else starts a dormant service. */
export interface Demand {
  /** Whether the service may answer this query. The query then waits for the service's start. */
  takes?(query: Uint8Array): boolean;
  /** Whether the service has the hooks for data blobs. An out-of-line value and the archive then start it. */
  readonly storesDataBlobs?: boolean;
  /** The statistics that the worker's status shows until the service has started. Tools tell from them what a machine has. */
  readonly stats?: object;
}
