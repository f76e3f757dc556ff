/**
 * The internal contract between the kernel and the services that come with this package.
 *
 * Named logs keep their records in data blobs on the scribes, and the archive copies the log, the snapshots and those data blobs. Both need
 * to know much more of a worker than a user's service does. A mistake with these calls can delete data, and they change whenever
 * the storage does, so no entry point exports them. The kernel still imports no application: it declares here what it offers,
 * and src/start-worker.ts hands it the services.
 *
 * The types extend the public ones of service.ts. So every user's service is also a valid built-in one, and the worker runs and
 * supervises both kinds with the same code.
 */

import type { MembershipChange } from '../../core/membership.ts';
import type { ArchiveSetting, Batch, Configuration, EntryId, Index, MemoryUse } from '../../core/types.ts';
import type { DataBlobStore } from '../../net/rpc/data-blobs.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import type { DataBlobCatalog } from '../../wire/data-blob.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { DataBlobLimits } from './proposals/open-data-blob.ts';
import type { Service, WorkerContext } from './service.ts';

/** Makes a built-in service. A worker calls it at the same times as a `ServiceFactory`. */
export type BuiltInServiceFactory = (worker: BuiltInContext) => BuiltInService;

/** The further hooks of a built-in service. If `batchCommitted` or `coldTier` throws, the service is made again after a second. */
export interface BuiltInService extends Service {
  /**
   * Sees each batch of the log that this worker learns to be committed while the service runs. Writes wait for it, so it must
   * be quick. It must not ask the worker to do anything, and must copy the bytes that it keeps. A batch of the kind `outOfLineValue` or `plan`
   * may be a stub, which lacks its content.
   */
  batchCommitted?(batch: Batch): void;
  /** For the one service that stores data blobs: those that the state needs, after the entry `index` or a later one. It has 30 s. */
  liveDataBlobs?(index: Index): Promise<LiveDataBlobs>;
  /**
   * For the service that has `liveDataBlobs`: lets commands have an out-of-line value. Without it, they are refused with BAD_OPTION. Out-of-line values stay on
   * the scribes until the service calls `DataBlobStore.retain` with a catalog by which their data blob is dead.
   */
  readonly outOfLineValues?: OutOfLinePolicy;
  /** For the one service that keeps the archive: what other services get from `worker.coldTier`. */
  coldTier?(): ColdTier | null;
}

/** What a worker offers to a built-in service besides the public calls. */
export interface BuiltInContext extends WorkerContext {
  // This worker and its state machine

  /** A random id, which is new each time that the worker starts or rebuilds its state. Its status has it too. */
  readonly incarnation: string;
  /** How much memory the state needs; null until it is measured. */
  memory(): MemoryUse | null;
  /**
   * A timer for waiting on `loggedMillis` at any worker, where `wakeAt` is for the leader. It also fires when a test advances the
   * clock, so look at the time again. Returns the function that cancels it.
   */
  setLoggedTimer(millis: number, callback: () => void): () => void;
  /**
   * Like `readApplied`, for a query whose answer may depend on more than the state, such as on what was applied since a restore.
   * Snapshots are not verified with it. The service must keep clients from sending that query.
   */
  readHint(query: Uint8Array): Promise<Uint8Array>;

  // The cluster and its log

  /** The `incarnation` of the worker that this one believes to lead; null if it knows none. */
  leaderIncarnation(): string | null;
  /** The newest members and settings of the cluster that this worker knows. */
  configuration(): Configuration;
  /** Changes them, with the checks that an operator's request gets. Rejects with BAD_OPTION, NOT_LEADER, CHANGE_REFUSED or LEADERSHIP_LOST. */
  changeConfiguration(change: MembershipChange): Promise<void>;
  /** The last entry that this worker knows to be committed. */
  commitIndex(): Index;
  /** The last entry of this worker's log, committed or not. */
  tailIndex(): Index;
  /** The statuses of the scribes that answer soon. */
  scribeStatuses(): Promise<readonly ScribeStatus[]>;
  /** The other workers that answer soon; none unless this one leads. */
  learners(): Promise<readonly { readonly address: string; readonly status: WorkerStatus }[]>;

  // Snapshots

  /** Whether snapshots are taken unasked: the state can be saved, and `snapshotLogBytes` is not 0. */
  takesSnapshots(): boolean;
  /** Has a snapshot taken, verified and stored on the scribes. Rejects with SNAPSHOT_REFUSED, or with what has hindered it. */
  takeSnapshot(): Promise<Snapshot>;

  // Data blobs, history and the cold tier

  /** What the scribes store, for a service that copies it. Its links stay open until `signal` is aborted. */
  openHistory(signal: AbortSignal): StoredHistory;
  /**
   * Large immutable files on the scribes. The service closes the store. It writes and deletes only for the one service that has
   * `liveDataBlobs`, and else rejects with BAD_OPTION. Named logs, and so typed machines, have that hook.
   */
  openDataBlobs(): DataBlobStore;
  /**
   * The answer of `BuiltInService.liveDataBlobs`; null if no service stores data blobs. To find that out, it waits only for the entry
   * `codeSince` (default: `index`), after which no other code is deployed up to `index`. Rejects with NO_LEADER while a service
   * that may store data blobs is down.
   */
  liveDataBlobs(index: Index, codeSince?: Index): Promise<LiveDataBlobs | null>;
  /** The archive that the log names now, if any. */
  coldTier(): ColdTier | null;
  /**
   * For the one service that keeps the archive: writes into the log that `archive` has all live data blobs up to the id `through`, and
   * that the scribes must have all others. Rejects with CHANGE_REFUSED if the log names another archive or forbids tiering,
   * NOT_LEADER or LEADERSHIP_LOST.
   */
  markCold(archive: ArchiveSetting, through: number): Promise<void>;
}

/** How a leader treats the out-of-line values of commands. */
export interface OutOfLinePolicy extends DataBlobLimits {
  /**
   * Sees a command and the consecutive parts of its out-of-line value before they enter the log, which is the last look that any code has at an
   * out-of-line value. They are valid only during the call. What it throws is the caller's answer: BAD_OPTION, not executed.
   */
  check?(command: Uint8Array, outOfLineValue: readonly Uint8Array[]): void;
}

/** The data blobs that a state needs. */
export interface LiveDataBlobs extends DataBlobCatalog {
  /**
   * The bytes of each live data blob, by its id. With them, a service says that it also reads through `worker.coldTier`.
   * @defaultValue none: its data blobs never leave the scribes
   */
  readonly sizes?: ReadonlyMap<number, number>;
}

/** The history of a cluster on its scribes. Reads reject with RANGE_GONE for what was dropped, and with UNREACHABLE. */
export interface StoredHistory {
  /** The committed batches after an entry, up to `until` or about `maxBytes`. */
  log(after: EntryId, until: Index, maxBytes: number, signal: AbortSignal): Promise<readonly Batch[]>;
  /** The batch with this entry, once that is committed; null if the scribes have dropped it, or none of them can read it. */
  batchAt(index: Index, signal: AbortSignal): Promise<Batch | null>;
  /** Has the leader append an entry that no state machine sees, and that no earlier copy of the disks has. Waits for nothing. */
  extend(): void;
  /** The verified snapshots, oldest first; one for each index. */
  snapshots(): Promise<readonly Snapshot[]>;
  /** The bytes of a snapshot. */
  blocks(snapshot: Snapshot, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The code with this hash; null if the scribes have none that this worker would run, since a restore vouches for a copy. */
  bundle(hash: string, signal: AbortSignal): Promise<{ readonly meta: Uint8Array; readonly bytes: Uint8Array } | null>;
  /**
   * The ids of all data blobs that were stored before this call and are still needed. `keepsNeededBlobs` tells whether a scribe that has
   * deleted by a catalog still has those. Rejects with RANGE_GONE if too few do.
   */
  dataBlobIds(keepsNeededBlobs: (catalog: DataBlobCatalog) => boolean): Promise<readonly number[]>;
  /**
   * Lists the scribes' data blobs once. Resolves with a function that gets the bytes of one that was not open any more by then. Of a dead or
   * cold data blob, only a short copy may be left. With `verifiesEnd`, it rejects unless a scribe of each quorum still has one.
   */
  dataBlobReader(): Promise<(id: number, verifiesEnd?: boolean) => Promise<readonly Uint8Array[]>>;
  /** The members that answer soon, with their data blobs. */
  dataBlobHolders(): Promise<readonly DataBlobHolder[]>;
  /** The highest index that any leader has passed to `markArchived`; 0 if none is known. */
  archivedIndex(): Promise<Index>;
  /** Lets the scribes drop what the archive at `url` has. Waits for nobody: a scribe that misses it keeps more until the next call. */
  markArchived(url: string, index: Index): void;
}

/** A scribe as a place for data blobs. Its functions reject with the scribe's error, such as NO_SPACE or UNREACHABLE. */
export interface DataBlobHolder {
  /** What the scribe has reported of itself. */
  readonly status: ScribeStatus;
  /** The ids of the live data blobs by the catalog on its disk, which may lag. `release` deletes no others. */
  readonly live: ReadonlySet<number>;
  /** Its copies by id: their bytes, and whether it knows of no damage and no gap in them. */
  readonly dataBlobs: ReadonlyMap<number, { readonly size: number; readonly isWhole: boolean }>;
  /** Resolves when it has this copy durably, in place of its own. */
  store(id: number, bytes: Uint8Array): Promise<void>;
  /** Lets it delete these cold data blobs now, if it needs the space. */
  release(ids: readonly number[]): Promise<void>;
}

/** The archive as a place for data blobs. A data blob is cold once the log says that the scribes need not keep it. */
export interface ColdTier {
  /** For messages. */
  readonly url: string;
  /** The data blobs up to this id that are still needed are in the archive, and perhaps nowhere else. 0 if there are none. */
  readonly through: number;
  /** Checked bytes. Null if the archive has no such data blob. */
  read(id: number, offset: number, length: number): Promise<Uint8Array | null>;
  /** Resolves when the archive's copies of these data blobs were read back and compared. Only a leader that writes there has it. */
  readonly verify?: ((ids: readonly number[]) => Promise<void>) | undefined;
}

/** A service that comes with this package. It is loaded and run only while the state machine requires it, or `isWanted`. */
export interface LazyService {
  load(): Promise<BuiltInServiceFactory>;
  isWanted?(configuration: Configuration): boolean;
}
