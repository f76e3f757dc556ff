/**
 * An engine is a server beside the worker that holds the state in place of a state machine. The leader's server executes
 * commands first, and the log gets their effects. So an engine appends its own entries, and takes none from clients.
 */
import type { Index, MachineCode, SnapshotBase, Swap, Term } from '../../../core/types.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { CrashHistory } from '../../machine/crash-history.ts';
import type { ApplyTarget } from './applier.ts';

/** What holds the state of a worker: the thread of a state machine, or the server of an engine. See `MachineHost`. */
export interface StateHost extends ApplyTarget {
  readonly machineName: string;
  readonly isNamed: boolean;
  readonly code: MachineCode;
  readonly canSnapshot: boolean;
  /** `position`: the entry that the state stands for, if the order is not from the log but from a snapshot. */
  swap(swap: Swap, index: Index, position?: Index): PromiseLike<void>;
  restore(index: number, blocks: AsyncIterable<Uint8Array>): Promise<void>;
  stop(): Promise<void>;
}

export interface Engine {
  /** Name of the engine in the log and in `status`. */
  readonly name: string;
  /** `host:port` at which other workers reach the port for the engine's clients. */
  readonly address: string;
  /** Whether that port asks for passwords. */
  readonly hasUsers: boolean;
  /** `host:port` of the port that tells clients where the leader is, and the name they ask for; null without one. */
  readonly sentinel: { readonly address: string; readonly name: string } | null;
  /** The commands that clients may not run, because a failover could change their results. */
  readonly refusedCommands?: readonly string[];
  /** Starts a server with an empty state. Called again after the last one has stopped. */
  start(crashes: CrashHistory): Promise<EngineHost>;
}

export interface EngineHost extends StateHost {
  /** Why the server could not take a client now; null if it could. */
  readonly whyNotReady: string | null;
  /** While it has a `difference`, the server neither serves nor is copied. */
  readonly contents: NonNullable<NonNullable<WorkerStatus['engine']>['contents']>;
  /** Logs checks of the whole state, which the other workers verify. Null unless it serves. Never settles if that ends. */
  logChecks(): Promise<void> | null;
  /** Makes the state count as right. */
  acceptDifference(): void;
  /** Called once, after `restore` and before `apply`. */
  begin(log: EngineLog): void;
  /** Called when `leadingTerm` or `otherLeader` of the log may have changed. */
  changed(): void;
  /**
   * Copies the state with all that is committed. Rejects if the worker cannot apply all that, or with SNAPSHOT_REFUSED if
   * the server cannot now.
   */
  copy(): Promise<StateCopy>;
}

/** The state after the log entry `base.id`. It must be closed. */
export interface StateCopy {
  readonly base: SnapshotBase;
  /** Yields the state once, in blocks of at most SNAPSHOT_BLOCK_BYTES. */
  blocks(): AsyncIterable<Uint8Array>;
  close(): void;
}

export interface EngineLog {
  /** The snapshot from which the server was restored; null if it applies the log from its first entry on. */
  readonly start: SnapshotBase | null;
  /** The term in which this worker leads; null if it does not lead, or cannot serve. */
  leadingTerm(): Term | null;
  /** The other worker that is known to lead; null if there is none. */
  otherLeader(): { readonly address: string; readonly term: Term } | null;
  /** False if no leader has been heard for several election timeouts. `otherLeader` may still name the last one. */
  hearsLeader(): boolean;
  /**
   * Appends an entry at once and in `term`, or never: returns false if this worker does not lead in it, or has no room now.
   * Entries of one term are committed in order and without a gap, and then come to `apply`.
   */
  append(term: Term, entry: Uint8Array): boolean;
  /** Resolves when all entries are applied that were committed before the call, by whichever leader (R19). */
  catchUp(): Promise<void>;
}

export const isEngine = (machine: object): machine is Engine => 'start' in machine;
