/** The contract of an engine: a server beside the worker that holds the state in place of a state machine. */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Index, SnapshotBase, Term } from '../../core/types.ts';
import type { ServiceFactory } from './service.ts';

/**
 * Replicates a server that is not deterministic. The leader's server executes its clients' commands first, appends their effects
 * to the log, and answers once they are committed. All other servers apply the effects. So an engine has its own port, and its
 * worker refuses commands and queries with BAD_OPTION. Give it to a worker as the option `machine`. See docs/guides/engines.md.
 * @example await startWorker('data/cluster.json', { port: 7120, machine: engine });
 */
export interface Engine {
  /** Name of the engine in the log and in `status`. A worker does not go on with a log that names another. */
  readonly name: string;
  /** Run on the worker besides those of its option `services`, and are made anew for each server. */
  readonly services?: Readonly<Record<string, ServiceFactory>>;
  /** The field `engine` of the worker's status, as plain JSON: for example where its port is. It must not throw. */
  status(): object;
  /** Starts a server with an empty state. Called again after the last one has stopped. If it rejects, the worker gives up. */
  start(worker: EngineContext): Promise<EngineServer>;
}

/** What a server tells its worker. The functions need no `this`. */
export interface EngineContext {
  /** The worker's list, which `check` shows. What is reported there outlasts this server. */
  readonly alarms: Alarms;
  /**
   * The state is lost, or has effects that will never be committed. The worker stops this server and builds another from the
   * log. It gives up instead if `cause` is a ScriptoriumError with CODE_MISSING or SNAPSHOT_REFUSED.
   */
  died(cause: unknown): void;
  /**
   * Blames a death on the entry `index`, or with null on a snapshot. After three without progress, the worker stops before
   * that entry until an operator has it skipped; for a snapshot, it gives up.
   */
  blame(index: Index | null): void;
  /** The server has come past the entry `index`, although the call of `apply` is not over. That counts as progress. */
  passed(index: Index): void;
}

/**
 * One server of an engine. A rejection of `restore` or `apply` counts as its death, and is blamed on what it was given, unless
 * the server has called `died` or `blame`.
 */
export interface EngineServer {
  /** Any text. Its hash is the `code` in the worker's status, by which workers notice that their servers differ. */
  readonly version: string;
  /** Why the server could not take a client now; null if it could. The worker is not ready meanwhile. */
  readonly whyNotReady: string | null;
  /** Loads the bytes that `StateCopy.blocks` has given, which may be cut in other places. If it is called, then before all else. */
  restore(blocks: AsyncIterable<Uint8Array>): Promise<void>;
  /** Called once, after `restore` and before `apply`. */
  begin(log: EngineLog): void;
  /**
   * Gets all committed batches in order, also those that this server has appended. The next call may come before this one has
   * ended; they must end in order. The bytes stay valid.
   */
  apply(batches: readonly EngineBatch[]): Promise<void>;
  /** Called when `leadingTerm` or `otherLeader` of the log may have changed. */
  changed(): void;
  /**
   * Copies the state with all that is applied, and nothing that is not committed. The scribes drop their log for it, and the worker
   * cannot verify it, so check that it can be loaded. Reject with SNAPSHOT_REFUSED if the server cannot be copied now.
   */
  copy(): Promise<StateCopy>;
  /**
   * Lets the workers notice if their states differ; a server has both this and `verifyStateHash`, or neither. It is called on the
   * leader about a second after a change, if there are other workers. It hashes the whole state, at once or part by part, and gives the
   * hashes to `EngineLog.appendStateHash`. It resolves when it has done so, and need not settle if the lead is lost. It is not called
   * again meanwhile in the same term. A rejection shows as `failing-job`, and the call is repeated.
   */
  logStateHashes?(): Promise<void>;
  /**
   * Compares the state with hashes that another server has given to `EngineLog.appendStateHash`. It is called when `apply` has ended
   * for all entries up to that state hash, and before it gets a later one. Resolves with null if they match, or if it cannot tell.
   * Otherwise it resolves with what differs, such as `'a key in database 0'`. The status shows that text, so it must not quote users'
   * data. The worker then stops serving, and builds a new server from a snapshot of the leader. A rejection counts as a death.
   */
  verifyStateHash?(hashes: Uint8Array): Promise<string | null>;
  /** The last call, also after a death. It must not reject. */
  stop(): Promise<void>;
}

/** Committed log entries of one term. */
export interface EngineBatch {
  /** The log index of the first entry. */
  readonly firstIndex: Index;
  /** The term of the leader that appended them. */
  readonly term: Term;
  /** What an engine has appended, to be read once. None in a batch of the cluster's own, with which each term begins. */
  readonly entries: Iterable<Uint8Array>;
  /** True if an operator has ordered that it must not take effect, since servers die over it. */
  readonly isSkipped: boolean;
  /** True if this batch is a state hash, which has no `entries`. A leader learns from it that its state hash is committed. */
  readonly isStateHash: boolean;
  /** What a copy of the state after this batch stands for. `base.id.index` is its last entry. */
  readonly base: SnapshotBase;
}

/** The state after the log entry `base.id`. The worker closes it, perhaps twice. */
export interface StateCopy {
  /** The place in the log that the copy stands for. */
  readonly base: SnapshotBase;
  /** Yields the state once, in blocks of at most 256 KiB. */
  blocks(): AsyncIterable<Uint8Array>;
  /** Frees what the copy holds. */
  close(): void;
}

/** The log of a worker, as its engine uses it. */
export interface EngineLog {
  /** The snapshot from which the server was restored; null if it applies the log from its first entry on. */
  readonly start: SnapshotBase | null;
  /** Whether the log, as far as it is applied, names this engine. Until then, nothing can be appended. */
  isNamed(): boolean;
  /** The term in which this worker leads; null if it does not lead, or cannot serve. */
  leadingTerm(): Term | null;
  /** The other worker that is known to lead; null if there is none. */
  otherLeader(): { readonly address: string; readonly term: Term } | null;
  /** False if no leader has been heard for several election timeouts. `otherLeader` may still name the last one. */
  hearsLeader(): boolean;
  /**
   * Appends an entry at once and in `term`, or never: returns false if this worker does not lead in it, or has no room now.
   * Entries of one term are committed in order and without a gap, and then come to `apply`. Throws TOO_LARGE
   * for more than 1 MiB.
   */
  append(term: Term, entry: Uint8Array): boolean;
  /**
   * Like `append`, for hashes of the state after exactly the entries that were appended so far. Their format is the engine's own. The
   * other servers get them in `verifyStateHash`. Throws TOO_LARGE for more than MAX_ENTRY_BYTES less 16 bytes.
   */
  appendStateHash(term: Term, hashes: Uint8Array): boolean;
  /** Has `logStateHashes` called soon, because the leader's state may have changed although it has appended no entry. */
  requestStateHashes(): void;
  /** Resolves when all entries are applied that were committed before the call, by whichever leader. Rejects without a leader or quorum. */
  catchUp(): Promise<void>;
}

export const isEngine = (machine: object): machine is Engine => 'start' in machine;
