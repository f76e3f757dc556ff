/**
 * The interfaces through which background jobs and services reach the other parts of a running worker. They exist so
 * that those jobs need not import `WorkerIncarnation` or `WorkerNode`, the classes that create the jobs.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { ScriptoriumError } from '../../base/errors.ts';
import type { MembershipChange } from '../../core/membership.ts';
import type { CodeUpgrade, Incarnation, Index, MachineCode, SnapshotBase } from '../../core/types.ts';
import type { Links } from '../../net/links/links.ts';
import type { Peers } from '../../net/rpc/peers.ts';
import type { Program } from '../machine/code.ts';
import type { MachineHost } from '../machine/host.ts';
import type { AdminCommands } from './apply/admin-commands.ts';
import type { ApplyTarget } from './apply/applier.ts';
import type { WorkerDriver } from './driver.ts';
import type { StateCopy } from './engine.ts';
import type { Members } from './members.ts';
import type { WorkerIncarnationOptions } from './options.ts';

export interface RunningWorker {
  readonly options: WorkerIncarnationOptions;
  readonly incarnation: Incarnation;
  readonly driver: WorkerDriver;
  readonly members: Members;
  readonly adminCommands: AdminCommands;
  readonly host: StateHost;
  readonly peers: Peers;
  readonly links: Pick<Links, 'protocolOf'>;
  /** Aborted when the incarnation ends. */
  readonly signal: AbortSignal;
  /** For raising alarms that are cleared when the incarnation ends. */
  readonly alarms: Alarms;
  /** Returns the addresses of the other workers; empty unless this worker leads. */
  learners(): readonly string[];
  /**
   * Transfers leadership to the worker `to`, and resolves with true on success. With a state machine, any state hash
   * that is due is logged first, and the transfer may be refused: see `StateHashWriter.transferLeadership`.
   */
  transferLeadership(to: Incarnation): Promise<boolean>;
  /**
   * Changes the cluster's configuration, with the same checks as for a client's request. `begin` is called after the
   * checks, and may throw to stop the change.
   */
  changeMembers(change: MembershipChange, begin?: () => void): Promise<void>;
  /** Ends the incarnation. `needs` is a log index: the next incarnation starts from a snapshot that covers it. */
  restart(cause: unknown, needs: Index): void;
}

/**
 * The part of `ReplayGuard` that the host of an engine uses. The guard halts a worker whose state differs from the
 * leader's.
 */
export interface EngineGuard {
  /**
   * Reports that the engine's state does not match the state hash that the leader has logged at the index `entry`.
   * `what` describes the part that differs, and must not contain user data.
   */
  engineDiffers(entry: Index, what: string): void;
}

/** Holds the state of a worker. It is either the thread of a state machine or the server of an engine; see hosts.ts. */
export interface StateHost
  extends Omit<ApplyTarget, 'upgradeCode'>,
    Readonly<Pick<MachineHost, 'machineName' | 'isNamed' | 'code' | 'loggedCode' | 'requiredServices'>>,
    Pick<
      MachineHost,
      | 'memory'
      | 'deployMemory'
      | 'digests'
      | 'sessions'
      | 'applyMillis'
      | 'canSnapshot'
      | 'canFreeze'
      | 'requestReport'
      | 'measureBounds'
      | 'upgradeCode'
      | 'restore'
      | 'stop'
    > {
  /**
   * The entry that a leader appends before the first command, to record which state machine or engine the log is for.
   * Null for an idle worker, which has neither.
   */
  readonly naming: CodeUpgrade | null;
  /** Why the state could not serve a client now; null if it could. */
  readonly whyNotReady: string | null;
  /**
   * The error with which the worker refuses proposed commands; null if it accepts them. A worker with an engine refuses
   * them, because an engine takes commands on its own port.
   */
  readonly commandRefusal: ScriptoriumError | null;
  /** True if the host may use the bytes of a batch after applying it, so that their memory cannot be reused. */
  readonly keepsBatches: boolean;
  /**
   * Copies an engine's state for a snapshot. Null for a state machine, whose state the worker freezes or rebuilds.
   */
  readonly copy: (() => Promise<StateCopy>) | null;
  /** Returns the state machine's host, for operations such as code upgrades. Throws BAD_OPTION for an engine. */
  asThread(): MachineHost;
  /** Loads the program for `code`; resolves with null for an engine. Rejects with CODE_MISSING. */
  programOf(code: MachineCode): Promise<Program | null>;
  /**
   * Called once, before the first batch.
   * @param start - The snapshot from which the state was restored, if any.
   * @param services - Callbacks that pass on each result of `StateMachine.report`, and announce each change of code.
   */
  begin(worker: RunningWorker, start: SnapshotBase | null, services: MachineHost['observer'], guard: EngineGuard): void;
  /** Called when the role or the leader may have changed. */
  changed(): void;
}
