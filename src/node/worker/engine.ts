/** The contract of an engine: a server beside the worker that holds the state in place of a state machine. */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Index, SnapshotBase, Term } from '../../core/types.ts';
import type { ServiceFactory } from './service.ts';

/**
 * Replicates a server that is not deterministic. The leader's server executes its clients' commands first, appends
 * their effects to the log, and answers once they are committed. All other servers apply the effects. Clients connect
 * to the engine's own port, and the worker refuses commands and queries with BAD_OPTION. Give an engine to a worker as
 * the option `machine`. See docs/guides/engines.md.
 * @example await startWorker('data/cluster.json', { port: 7120, machine: engine });
 */
export interface Engine {
  /** Name of the engine in the log and in `status`. A worker refuses to apply a log that names another engine. */
  readonly name: string;
  /** Services that run on the worker in addition to its option `services`. They are created again for each server. */
  readonly services?: Readonly<Record<string, ServiceFactory>>;
  /** The field `engine` of the worker's status, as plain JSON: for example where its port is. It must not throw. */
  status(): object;
  /** Starts a server with an empty state. Called again after a server has stopped. If it rejects, the worker fails. */
  start(worker: EngineContext): Promise<EngineServer>;
}

/** The calls with which an engine's server reports to its worker. The functions need no `this`. */
export interface EngineContext {
  /** The worker's alarms, which `scriptorium check` shows. An alarm that is raised here outlasts this server. */
  readonly alarms: Alarms;
  /**
   * Reports that the state is lost, or contains effects that will never be committed. The worker stops this server and
   * builds a new one from the log. If `cause` is a ScriptoriumError with CODE_MISSING or SNAPSHOT_REFUSED, the worker
   * fails instead.
   */
  died(cause: unknown): void;
  /**
   * Blames the server's death on the entry `index`, or on the snapshot if `index` is null. After three deaths without
   * progress, the worker stops before that entry until an operator skips it. If the snapshot is blamed, the worker
   * fails.
   */
  blame(index: Index | null): void;
  /**
   * Reports that the entry `index` is applied, while the call of `apply` still runs. This counts as progress for
   * `blame`.
   */
  passed(index: Index): void;
}

/**
 * One server of an engine. If `restore` or `apply` rejects, the server counts as dead. The death is blamed on the
 * snapshot or the entries of that call, unless the server has called `died` or `blame`.
 */
export interface EngineServer {
  /**
   * Any text that identifies the server's build. The status shows its hash as `code`, which reveals differing builds.
   */
  readonly version: string;
  /**
   * Why the server cannot accept clients now; null if it can. While this is set, the worker reports that it is not
   * ready.
   */
  readonly whyNotReady: string | null;
  /**
   * Loads the bytes from `StateCopy.blocks`, perhaps split differently. Called first, and only if there is a snapshot.
   */
  restore(blocks: AsyncIterable<Uint8Array>): Promise<void>;
  /** Called once, after `restore` and before `apply`. */
  begin(log: EngineLog): void;
  /**
   * Applies committed batches, in log order. They include the batches that this server has appended. Calls may overlap,
   * and must finish in the order in which they were made. The bytes stay valid after the call.
   */
  apply(batches: readonly EngineBatch[]): Promise<void>;
  /** Called when `leadingTerm` or `otherLeader` of the log may have changed. */
  changed(): void;
  /**
   * Copies the state for a snapshot. The copy must contain all applied entries and nothing uncommitted. The scribes
   * will drop the log that it covers, and the worker cannot verify it, so check that the copy can be loaded. Reject
   * with SNAPSHOT_REFUSED if the server cannot be copied now.
   */
  copy(): Promise<StateCopy>;
  /**
   * Hashes the whole state, at once or part by part, and passes the hashes to `EngineLog.appendStateHash`. This lets
   * the workers notice if their states differ. A server has both this method and `verifyStateHash`, or neither.
   *
   * The leader calls it about a second after a change, if there are other workers. Calls do not overlap within a term.
   * The promise resolves when all hashes are appended, and need not settle if leadership is lost. A rejection raises
   * the alarm `failing-job`, and the call is repeated.
   */
  logStateHashes?(): Promise<void>;
  /**
   * Compares the state with hashes that another server has passed to `EngineLog.appendStateHash`. Called when `apply`
   * has finished all entries up to that state hash, and before any later entry. Resolves with null if the hashes match,
   * or if the server cannot tell. Otherwise resolves with what differs, such as `'a key in database 0'`. The status
   * shows that text, so it must not quote users' data. The worker then stops serving, and builds a new server from a
   * snapshot of the leader. If this rejects, the server counts as dead.
   */
  verifyStateHash?(hashes: Uint8Array): Promise<string | null>;
  /** Stops the server. This is the last call, and is also made after the server has died. It must not reject. */
  stop(): Promise<void>;
}

/** Committed log entries of one term. */
export interface EngineBatch {
  /** The log index of the first entry. */
  readonly firstIndex: Index;
  /** The term of the leader that appended them. */
  readonly term: Term;
  /** The entries that an engine has appended; iterate only once. Empty for internal batches, such as a term's first. */
  readonly entries: Iterable<Uint8Array>;
  /** True if the batch must not be applied: it kills servers, and an operator has ordered all workers to skip it. */
  readonly isSkipped: boolean;
  /**
   * True if this batch is a state hash, which has no `entries`. A leader learns from it that its state hash is
   * committed.
   */
  readonly isStateHash: boolean;
  /** The log position to give as `StateCopy.base` for the state after this batch. `base.id.index` is its last entry. */
  readonly base: SnapshotBase;
}

/** A copy of the state after the log entry `base.id`. The worker calls `close`, and may call it twice. */
export interface StateCopy {
  /** The log position of the copy: the `EngineBatch.base` of the last batch that it contains. */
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
  /**
   * False if no leader has sent a message for several election timeouts. `otherLeader` may still name the last leader.
   */
  hearsLeader(): boolean;
  /**
   * Appends an entry at once, in `term`. Returns false, and appends nothing, if this worker does not lead in that term
   * or has no room now. Entries of one term are committed in order and without a gap, and then reach `apply`. Inside
   * a call of `apply`, there may be room for only one entry. Throws BAD_OPTION, or TOO_LARGE for more than 1 MiB.
   */
  append(term: Term, entry: Uint8Array): boolean;
  /**
   * Like `append`, but for hashes of the state after exactly the entries that were appended so far. The engine chooses
   * their format. The other servers get them in `verifyStateHash`. Throws TOO_LARGE above MAX_ENTRY_BYTES minus 16
   * bytes.
   */
  appendStateHash(term: Term, hashes: Uint8Array): boolean;
  /**
   * Requests a call of `logStateHashes` soon. Use it if the leader's state may have changed without an appended entry.
   */
  requestStateHashes(): void;
  /** Resolves when all entries that were committed before the call are applied. Rejects without a leader or quorum. */
  catchUp(): Promise<void>;
}

export const isEngine = (machine: object): machine is Engine => 'start' in machine;
