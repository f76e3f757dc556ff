/**
 * The contract of a service: code that runs beside the state machine, in the main thread of each worker. Unlike the state
 * machine it may wait, read clocks and do I/O. It must never change the state other than by proposing a command.
 */

import type { Logger } from '../../base/log.ts';
import type { Troubles } from '../../base/troubles/troubles.ts';
import type { MembershipChange } from '../../core/membership.ts';
import type { ArchiveSetting, Batch, Configuration, EntryId, Index, MemoryUse } from '../../core/types.ts';
import type { PackStore } from '../../net/rpc/packs.ts';
import type { ServiceMetric, ServiceStatus } from '../../net/status/services.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import type { PackCatalog } from '../../wire/pack.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { LogService } from '../client/log-service.ts';
import type { PackLimits } from './proposals/open-pack.ts';

/**
 * Makes a service, without waiting for anything. A worker calls it once it has reached the scribes, and again whenever it has
 * rebuilt its state or the service has failed. So a service keeps nothing that it cannot learn from the state again.
 * @example const service: ServiceFactory = (worker) => ({ status: () => ({ figures: { leads: worker.isLeader() } }) });
 */
export type ServiceFactory = (worker: WorkerContext) => Service;

/**
 * The hooks that a worker calls; all are optional. If the factory, `admit`, `applied`, `committed` or `changed` throws, the service may have
 * missed something: it is stopped, and made again after a second. Any hook that fails or hangs shows in `scriptorium check`.
 */
export interface Service {
  /**
   * Is offered each query before the state machine. Returns null to pass it on, or else the answer, of at most 4 MiB. Callers
   * expect a linearizable answer, so begin with `worker.read` or `worker.barrier`. A ScriptoriumError reaches the caller as it
   * is, and any other error as COMMAND_FAILED.
   */
  read?(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null;
  /**
   * Backpressure on the leader: returns null if commands of so many bytes may enter the log now, or else why not. They then wait, with all
   * that follow, until `worker.resumeWrites` or their deadline (DEADLINE_BEFORE_SEND, with the reason). Commands with
   * `evenIfFull` pass unasked. Many commands may pass before the next report, so a hard limit belongs into the state machine.
   */
  admit?(bytes: number): string | null;
  /**
   * Called when entries were applied, before their callers are answered. `report` is what `StateMachine.report` has given under
   * the name of this service, if anything. A required service is made only once there is a report, and gets that first.
   */
  applied?(report: unknown): void;
  /** Called at the start, and when this worker may have begun or ceased to lead, or has another configuration. */
  changed?(): void;
  /**
   * Sees each batch of the log that this worker learns to be committed while the service runs. Writes wait for it, so it must
   * be quick. It must not ask the worker to do anything, and must copy the bytes that it keeps. A batch of the kind `body` or `plan`
   * may be a stub, which lacks its content.
   */
  committed?(batch: Batch): void;
  /** Called at the time of `worker.wakeAt`, never twice at once. If it rejects, it is called again after 250 ms. */
  wake?(): Promise<void>;
  /** For the one service that stores packs: those that the state needs, after the entry `index` or a later one. It has 30 s. */
  livePacks?(index: Index): Promise<LivePacks>;
  /**
   * For the service that has `livePacks`: lets commands have a body. Without it, they are refused with BAD_OPTION. Bodies stay on
   * the scribes until the service calls `PackStore.retain` with a catalog by which their pack is dead.
   */
  readonly bodies?: BodyPolicy;
  /** For the one service that keeps the archive: what other services get from `worker.coldTier`. */
  coldTier?(): ColdTier | null;
  /** What `status` and `check` show of this service: at most 64 KiB as JSON. Called often, so it must be quick. */
  status?(): ServiceStatus | undefined;
  /** What `/metrics` of this worker shows of this service. */
  metrics?(): readonly ServiceMetric[];
  /** Called before a planned stop, while the worker still serves. The worker waits for at most 5 s. */
  flush?(): Promise<void>;
  /** The last call, after `worker.signal` was aborted. The worker waits for at most 5 s. */
  stop?(): Promise<void> | void;
}

/**
 * How a leader treats the bodies of commands.
 * @example const bodies = { packBytes: 2 ** 25, packMillis: 10_000 };
 */
export interface BodyPolicy extends PackLimits {
  /**
   * Sees a command and the consecutive parts of its body before they enter the log, which is the last look that any code has at a
   * body. They are valid only during the call. What it throws is the caller's answer: BAD_OPTION, not executed.
   */
  check?(command: Uint8Array, body: readonly Uint8Array[]): void;
}

/** The packs that a state needs. */
export interface LivePacks extends PackCatalog {
  /**
   * The bytes of each live pack, by its id. With them, a service says that it also reads through `worker.coldTier`.
   * @defaultValue none: its packs never leave the scribes
   */
  readonly sizes?: ReadonlyMap<number, number>;
}

/** Who has sent a query. */
export interface Caller {
  /** For how many milliseconds the caller waits for the answer. */
  readonly timeoutMillis: number;
  /** Aborted if the caller is gone. All queries of a connection share it, so listen with `onAbort`. */
  readonly signal?: AbortSignal | undefined;
}

/** What a worker offers to one service. Its functions need no `this`. */
export interface WorkerContext {
  /** The cluster that the worker belongs to. */
  readonly clusterId: string;
  /** The name by which operators know the worker. */
  readonly workerId: string;
  /** A random id, which is new each time that the worker starts or rebuilds its state. Its status has it too. */
  readonly incarnation: string;
  /** Writes to the worker's log. Report what lasts to `troubles` instead. */
  readonly logger: Logger;
  /** Takes what fails in the background, so that `check` shows it. What the service has reported ends with it. */
  readonly troubles: Troubles;
  /** Aborted when this service ends. */
  readonly signal: AbortSignal;
  /** The argument of the state machine's factory. */
  readonly machineOptions: unknown;
  /** The worker as its own client. Commands take effect once, through whichever worker leads. */
  readonly client: LogService;
  /** Whether this worker believes that it leads. A deposed leader may for a moment, so let the state machine decide. */
  isLeader(): boolean;
  /** The `incarnation` of the worker that this one believes to lead; null if it knows none. */
  leaderIncarnation(): string | null;
  /** The timestamp that a new entry would get, in milliseconds since 1970. It never goes back. */
  loggedMillis(): number;
  /**
   * A timer for waiting on `loggedMillis` at any worker, where `wakeAt` is for the leader. It also fires when a test advances the
   * clock, so look at the time again. Returns the function that cancels it.
   */
  setLoggedTimer(millis: number, callback: () => void): () => void;
  /** How much memory the state needs; null until it is measured. */
  memory(): MemoryUse | null;
  /** The newest members and settings of the cluster that this worker knows. */
  configuration(): Configuration;
  /** Changes them, with the checks that an operator's request gets. Rejects with BAD_OPTION, NOT_LEADER, CHANGE_REFUSED or LEADERSHIP_LOST. */
  changeConfiguration(change: MembershipChange): Promise<void>;
  /** The last entry that this worker knows to be committed. */
  commitIndex(): Index;
  /** The last entry of this worker's log, committed or not. */
  tailIndex(): Index;
  /** Asks the state machine itself, linearizably. Rejects with COMMAND_FAILED if that throws, or without a leader or quorum. */
  read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array>;
  /** Resolves when this worker has applied all that was acknowledged before the call, and has told `Service.applied`. */
  barrier(timeoutMillis: number): Promise<unknown>;
  /**
   * Asks the state machine without a quorum, once it has applied the entry `index` (default: at once), for which it waits up to
   * 10 s. The answer may be stale, but shows only what is committed, and no less than any earlier one.
   */
  readApplied(query: Uint8Array, index?: Index): Promise<Uint8Array>;
  /**
   * Like `readApplied`, for a query whose answer may depend on more than the state, such as on what was applied since a restore.
   * Snapshots are not verified with it. The service must keep clients from sending that query.
   */
  readHint(query: Uint8Array): Promise<Uint8Array>;
  /**
   * Has `Service.wake` called once, when `loggedMillis` has reached this time and this worker leads. Replaces the time that was
   * set before; null cancels it.
   */
  wakeAt(loggedMillis: number | null): void;
  /** Has `Service.admit` asked again for the commands that wait. */
  resumeWrites(): void;
  /** The statuses of the scribes that answer soon. */
  scribeStatuses(): Promise<readonly ScribeStatus[]>;
  /** The other workers that answer soon; none unless this one leads. */
  followers(): Promise<readonly { readonly address: string; readonly status: WorkerStatus }[]>;
  /** Whether snapshots are taken unasked: the state can be saved, and `snapshotLogBytes` is not 0. */
  takesSnapshots(): boolean;
  /** Has a snapshot taken, proven and stored on the scribes. Rejects with SNAPSHOT_REFUSED, or with what has hindered it. */
  takeSnapshot(): Promise<Snapshot>;
  /** A snapshot of what this very worker has applied, which no other is asked to take. It rejects for the same reasons. */
  takeOwnSnapshot(): Promise<Snapshot>;
  /**
   * Drops this worker's state, which ends all services, and builds it from a snapshot that covers the entry `index`. Does nothing
   * while there is none, or while this worker leads. `reason` is for its log. Rejects if the scribes do not answer.
   */
  restoreFrom(index: Index, reason: string): Promise<void>;
  /**
   * Hands the lead to the worker with this incarnation, and resolves with true on success. That takes up to an election timeout.
   * With your own state machine, a checkpoint comes first, and a worker on another major version of Node.js does not get it.
   */
  transferLeadership(to: string): Promise<boolean>;
  /** What the scribes store, for a service that copies it. Its links stay open until `signal` is aborted. */
  openHistory(signal: AbortSignal): StoredHistory;
  /**
   * Large immutable files on the scribes. The service closes the store. It writes and deletes only for the one service that has
   * `livePacks`, and else rejects with BAD_OPTION. Named logs, and so typed machines, have that hook.
   */
  openPacks(): PackStore;
  /**
   * The answer of `Service.livePacks`; null if no service stores packs. To find that out, it waits only for the entry
   * `codeSince` (default: `index`), after which no other code is deployed up to `index`. Rejects with NO_LEADER while a service
   * that may store packs is down.
   */
  livePacks(index: Index, codeSince?: Index): Promise<LivePacks | null>;
  /** The archive that the log names now, if any. */
  coldTier(): ColdTier | null;
  /**
   * For the one service that keeps the archive: writes into the log that `archive` has all live packs up to the id `through`, and
   * that the scribes must have all others. Rejects with CHANGE_REFUSED if the log names another archive or forbids tiering,
   * NOT_LEADER or LEADERSHIP_LOST.
   */
  markCold(archive: ArchiveSetting, through: number): Promise<void>;
}

/** The history of a cluster on its scribes. Reads reject with RANGE_GONE for what was dropped, and with UNREACHABLE. */
export interface StoredHistory {
  /** The committed batches after an entry, up to `until` or about `maxBytes`. */
  log(after: EntryId, until: Index, maxBytes: number, signal: AbortSignal): Promise<readonly Batch[]>;
  /** The batch with this entry, once that is committed; null if the scribes have dropped it, or none of them can read it. */
  batchAt(index: Index, signal: AbortSignal): Promise<Batch | null>;
  /** Has the leader append an entry that no state machine sees, and that no earlier copy of the disks has. Waits for nothing. */
  extend(): void;
  /** The proven snapshots, oldest first; one for each index. */
  snapshots(): Promise<readonly Snapshot[]>;
  /** The bytes of a snapshot. */
  blocks(snapshot: Snapshot, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The code with this hash; null if the scribes have none that this worker would run, since a restore vouches for a copy. */
  bundle(hash: string, signal: AbortSignal): Promise<{ readonly meta: Uint8Array; readonly bytes: Uint8Array } | null>;
  /**
   * The ids of all packs that were stored before this call and are still needed. `isHarmless` tells whether a scribe that has
   * deleted by a catalog still has those. Rejects with RANGE_GONE if too few do.
   */
  packIds(isHarmless: (catalog: PackCatalog) => boolean): Promise<readonly number[]>;
  /**
   * Lists the scribes' packs once. Resolves with a function that gets the bytes of one that was not open any more by then. Of a dead or
   * cold pack, only a short copy may be left. With `provesEnd`, it rejects unless a scribe of each quorum still has one.
   */
  packReader(): Promise<(id: number, provesEnd?: boolean) => Promise<readonly Uint8Array[]>>;
  /** The members that answer soon, with their packs. */
  packHolders(): Promise<readonly PackHolder[]>;
  /** The highest index that any leader has passed to `markArchived`; 0 if none is known. */
  archivedIndex(): Promise<Index>;
  /** Lets the scribes drop what the archive at `url` has. Waits for nobody: a scribe that misses it keeps more until the next call. */
  markArchived(url: string, index: Index): void;
}

/** A scribe as a place for packs. Its functions reject with the scribe's error, such as NO_SPACE or UNREACHABLE. */
export interface PackHolder {
  /** What the scribe has reported of itself. */
  readonly status: ScribeStatus;
  /** The ids of the live packs by the catalog on its disk, which may lag. `release` deletes no others. */
  readonly live: ReadonlySet<number>;
  /** Its copies by id: their bytes, and whether it knows of no damage and no gap in them. */
  readonly packs: ReadonlyMap<number, { readonly size: number; readonly isWhole: boolean }>;
  /** Resolves when it has this copy durably, in place of its own. */
  store(id: number, bytes: Uint8Array): Promise<void>;
  /** Lets it delete these cold packs now, if it needs the space. */
  release(ids: readonly number[]): Promise<void>;
}

/** The archive as a place for packs. A pack is cold once the log says that the scribes need not keep it. */
export interface ColdTier {
  /** For messages. */
  readonly url: string;
  /** The packs up to this id that are still needed are in the archive, and perhaps nowhere else. 0 if there are none. */
  readonly through: number;
  /** Checked bytes. Null if the archive has no such pack. */
  read(id: number, offset: number, length: number): Promise<Uint8Array | null>;
  /** @internal Resolves when the archive's copies of these packs were read back and compared. Only a leader that writes there has it. */
  readonly prove?: ((ids: readonly number[]) => Promise<void>) | undefined;
}

/** A service that comes with this package. It is loaded and run only while the state machine requires it, or `isWanted`. */
export interface LazyService {
  load(): Promise<ServiceFactory>;
  isWanted?(configuration: Configuration): boolean;
}
