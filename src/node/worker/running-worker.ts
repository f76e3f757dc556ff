/** What the background jobs of an incarnation work with. They never call the incarnation or the node. */

import { ScriptoriumError } from '../../base/errors.ts';
import type { MembershipChange } from '../../core/membership.ts';
import type { Incarnation, Index } from '../../core/types.ts';
import type { Peers } from '../../net/rpc/peers.ts';
import type { MachineHost } from '../machine/host.ts';
import type { AdminCommands } from './apply/admin-commands.ts';
import type { EngineHost, StateHost } from './apply/engine.ts';
import type { WorkerDriver } from './driver.ts';
import type { Members } from './members.ts';
import type { WorkerIncarnationOptions } from './options.ts';

export interface RunningWorker {
  readonly options: WorkerIncarnationOptions;
  readonly incarnation: Incarnation;
  readonly driver: WorkerDriver;
  readonly members: Members;
  readonly adminCommands: AdminCommands;
  /** What holds the state: it is either `thread` or `engine`, and the other one is null. */
  readonly host: StateHost;
  readonly thread: MachineHost | null;
  readonly engine: EngineHost | null;
  readonly peers: Peers;
  /** Aborted when the incarnation ends. */
  readonly signal: AbortSignal;
  /** Addresses of the other workers; none while this one does not lead. */
  followers(): readonly string[];
  /** As if a client had asked for it. */
  changeMembers(change: MembershipChange): Promise<void>;
  /** Ends the incarnation. The next one starts from a snapshot that covers `needs`. */
  restart(cause: unknown, needs: Index): void;
}

export const onlyByEngine = (name: string): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `this worker runs ${name} and no state machine; connect a client of ${name}`);
