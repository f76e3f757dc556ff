/**
 * The interfaces between a worker and an engine. An engine runs an external server, such as Redis, that holds the state
 * in place of a state machine. In this file, "server" always means that external server.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Logger } from '../../base/log.ts';
import type { Index, SnapshotBase, Term } from '../../core/types.ts';
import type { EngineNetwork } from '../../net/rpc/engine-network.ts';
import type { ServiceFactory } from './service.ts';

/**
 * Replicates an external server that is not deterministic. The leader's server first executes a client's command. It
 * then appends the command's effects to the log, and answers once they are committed. The servers of all other workers
 * apply the effects.
 *
 * Pass an engine to a worker as the option `machine`. Clients connect to the engine's own port; the worker itself
 * refuses commands and queries with BAD_OPTION. See docs/guides/engines.md.
 * @example await startWorker({ peers: ['127.0.0.1:7101'] }, { port: 7120, machine: engine });
 */
export interface Engine {
  /** Name of the engine in the log and in `status`. A worker refuses to apply a log that names another engine. */
  readonly name: string;
  /** Services to run in addition to those in the worker's option `services`. They are recreated for each new server. */
  readonly services?: Readonly<Record<string, ServiceFactory>>;
  /** Returns plain JSON for the field `engine` of the worker's status, such as the engine's address. Must not throw. */
  status(): object;
  /** Starts a server with an empty state. Called again after a server has stopped. If it rejects, the worker fails. */
  start(worker: EngineContext): Promise<EngineServer>;
}

/**
 * The default export of a package or module that the flag `--engine` names. It lets the commands `dev`, `node` and `worker`
 * run an engine that they know nothing about.
 */
export interface EnginePackage {
  /**
   * The names of the options that give the addresses of the engine's ports; at most two. `dev` fills them in for each of its
   * workers, and a worker that starts waits until its host has these addresses.
   */
  readonly addressOptions: readonly string[];
  /** Checks the options and opens the ports, once the worker has found its cluster. Reject with BAD_OPTION for a wrong option. */
  open(setup: EngineSetup): Promise<OpenEngine>;
}

/** What {@link EnginePackage.open} gets from the command line. */
export interface EngineSetup {
  /** The flags `--engine-option NAME=VALUE`, in the order in which they were given. A name may occur several times. */
  readonly options: readonly (readonly [name: string, value: string])[];
  /** Opens the engine's ports, and reaches the other workers. */
  readonly network: EngineNetwork;
  /** The log output of the worker. */
  readonly log: Logger;
}

/** An engine whose ports are open. */
export interface OpenEngine extends Engine {
  /** Called before the worker stops. Takes no more requests, and resolves when all that was executed has been answered. */
  finish(): Promise<void>;
  /** Called last, also if the worker has failed to start. Closes the ports and their connections. */
  close(): Promise<void>;
}

/** The functions with which an engine's server reports to its worker. They may be called without `this`. */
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
   * Blames the server's death on the entry `index`, or on the snapshot if `index` is null. The worker acts on the blame
   * once three servers in a row have died without applying any new entry:
   * - If an entry is blamed, the worker stops applying the log before that entry, until an operator skips the entry.
   * - If the snapshot is blamed, the worker fails.
   */
  blame(index: Index | null): void;
  /**
   * Reports progress during a call of `apply`: the entries up to `index` are applied. If no earlier server got this
   * far, the worker resets its count of servers that have died in a row (see `blame`).
   */
  passed(index: Index): void;
}

/**
 * One server of an engine. If `restore` or `apply` rejects, the server counts as dead. The worker then blames the
 * snapshot or the entries that it passed to that call, unless the server has called `died` or `blame` itself.
 */
export interface EngineServer {
  /**
   * Any text that identifies the server's build. The worker's status shows a hash of this text in the field `code`, so
   * that an operator can see if workers run different builds.
   */
  readonly version: string;
  /**
   * Why the server cannot accept clients now; null if it can. While this is not null, the worker reports that it is not
   * ready.
   */
  readonly whyNotReady: string | null;
  /**
   * Loads a snapshot: the bytes that `StateCopy.blocks` yielded, possibly split at different places. This is the first
   * call to a new server, and is omitted if there is no snapshot.
   */
  restore(blocks: AsyncIterable<Uint8Array>): Promise<void>;
  /** Called once, after `restore` and before `apply`. */
  begin(log: EngineLog): void;
  /**
   * Applies committed batches, in log order. They include the batches that this server has appended. Calls may overlap,
   * and must finish in the order in which they were made. The bytes stay valid after the call.
   */
  apply(batches: readonly EngineBatch[]): Promise<void>;
  /** Called when the result of `EngineLog.leadingTerm` or `EngineLog.otherLeader` may have changed. */
  changed(): void;
  /**
   * Copies the state for a snapshot. The copy must contain all applied entries and nothing uncommitted. Reject with
   * SNAPSHOT_REFUSED if the server cannot be copied now.
   *
   * This method must check that the copy can be loaded. The worker has no way to check it, and the scribes will drop
   * the log entries that the copy covers.
   */
  copy(): Promise<StateCopy>;
  /**
   * Hashes the whole state, in one step or in several, and passes the hashes to `EngineLog.appendStateHash`. This lets
   * the workers notice if their states differ. A server must have both this method and `verifyStateHash`, or neither.
   *
   * The leader calls this method about a second after the state has changed, if there are other workers. Calls do not
   * overlap within a term. The promise must resolve when all hashes are appended, but need not settle if leadership is
   * lost. A rejection raises the alarm `failing-job`, and the call is repeated.
   */
  logStateHashes?(): Promise<void>;
  /**
   * Compares the state with hashes that another server has passed to `EngineLog.appendStateHash`. Called at the point
   * of the log where those hashes are: `apply` has finished all batches up to that point, and has got no later batch.
   *
   * Resolve with null if the hashes match, or if the server cannot tell. Otherwise resolve with a description of what
   * differs, such as `'a key in database 0'`. The status shows that text, so it must not quote users' data. After a
   * difference, the worker stops serving, and builds a new server from a snapshot of the leader's state. If the promise
   * rejects, the server counts as dead.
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
  /** The entries that an engine has appended. Iterate only once. Empty for internal batches, such as a no-op. */
  readonly entries: Iterable<Uint8Array>;
  /** True if the batch must not be applied: it kills servers, and an operator has ordered all workers to skip it. */
  readonly isSkipped: boolean;
  /**
   * True if this batch comes from `EngineLog.appendStateHash`. Such a batch has no `entries`. It tells the leader's
   * server that the hashes are committed.
   */
  readonly isStateHash: boolean;
  /** The log position after this batch, for use as `StateCopy.base`. `base.id.index` is the batch's last entry. */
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
  /** Whether the entry that names this engine as the log's owner is applied. Until then, nothing can be appended. */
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
   * Appends an entry immediately, in `term`. Returns false, and appends nothing, if this worker does not lead in that
   * term or cannot take the entry now. If you append several entries inside `apply`, all but the first may be refused.
   *
   * Entries of one term are committed in order and without a gap, and then reach `apply`. Throws BAD_OPTION for an
   * invalid argument, and TOO_LARGE for an entry of more than 1 MiB.
   */
  append(term: Term, entry: Uint8Array): boolean;
  /**
   * Like `append`, but appends hashes of the state, in a format that the engine chooses. The hashed state must reflect
   * exactly the entries that were appended so far. The other servers get the hashes in `verifyStateHash`. Throws
   * TOO_LARGE if `hashes.length > MAX_ENTRY_BYTES - 16`.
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
