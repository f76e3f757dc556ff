/** What the parts of an incarnation work with. They never call the incarnation or the node. */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { ScriptoriumError } from '../../base/errors.ts';
import type { MembershipChange } from '../../core/membership.ts';
import type { CodeUpgrade, Incarnation, Index, MachineCode, SnapshotBase } from '../../core/types.ts';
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
  /** Aborted when the incarnation ends. */
  readonly signal: AbortSignal;
  /** For those that end with the incarnation. */
  readonly alarms: Alarms;
  /** Addresses of the other workers; none while this one does not lead. */
  learners(): readonly string[];
  /** See `StateHashWriter.transferLeadership`. */
  transferLeadership(to: Incarnation): Promise<boolean>;
  /** As if a client had asked for it. */
  changeMembers(change: MembershipChange): Promise<void>;
  /** Ends the incarnation. The next one starts from a snapshot that covers `needs`. */
  restart(cause: unknown, needs: Index): void;
}

/** The part of `ReplayGuard` that the host of an engine needs. */
export interface EngineGuard {
  /** The engine has found that its state differs from the state hash in `entry`. `what` says in what, without users' data. */
  engineDiffers(entry: Index, what: string): void;
}

/** What holds the state of a worker: the thread of a state machine, or the server of an engine. */
export interface StateHost
  extends Omit<ApplyTarget, 'upgradeCode'>,
    Readonly<Pick<MachineHost, 'machineName' | 'isNamed' | 'code' | 'loggedCode' | 'requiredServices'>>,
    Pick<
      MachineHost,
      'memory' | 'digests' | 'sessions' | 'canSnapshot' | 'requestReport' | 'upgradeCode' | 'restore' | 'stop'
    > {
  /** The first order in a log, which says what the log is for. */
  readonly naming: CodeUpgrade;
  /** Why the state could not serve a client now; null if it could. */
  readonly whyNotReady: string | null;
  /** The error for a command of the worker's clients; null if the state takes them. */
  readonly commandRefusal: ScriptoriumError | null;
  /** True if it may use the bytes of a batch after it has applied it, so that their memory cannot be reused. */
  readonly keepsBatches: boolean;
  /** Copies the state for a snapshot. Null if the worker must build a second state machine for that. */
  readonly copy: (() => Promise<StateCopy>) | null;
  /** For what only a state machine can do: second copies, and other code. An engine throws BAD_OPTION. */
  asThread(): MachineHost;
  /** What a thread would run for this code; null for an engine. Rejects with CODE_MISSING. */
  programOf(code: MachineCode): Promise<Program | null>;
  /** Called once, before the first batch. `start`: the snapshot from which the state was restored. */
  begin(worker: RunningWorker, start: SnapshotBase | null, services: MachineHost['observer'], guard: EngineGuard): void;
  /** Called when the role or the leader may have changed. */
  changed(): void;
}
