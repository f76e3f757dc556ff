/** The view of the cluster that the node's thread sends to the application's thread whenever the view changes. */
import type { Alarm } from '../../base/alarms/alarms.ts';

/** The cluster's leader, as last known to a node. */
export interface Leader {
  /** `host:port` of the leader's node. */
  readonly address: string;
  /** The leader's term. Each later leader has a higher term. */
  readonly term: number;
  /** True if this node is the leader. */
  readonly isSelf: boolean;
}

/** A node that stores a copy of the log. */
export interface Member {
  /** `host:port` of the node. */
  readonly address: string;
  /** False while the node is still copying the log, and has no vote yet. */
  readonly isVoter: boolean;
}

/** Whether the cluster runs the code that a node was started with. */
export interface NodeCode {
  /** The hash of the code that this node was started with, including its settings. */
  readonly own: string;
  /** The hash of the code that the cluster runs. */
  readonly running: string;
  /**
   * - `running`: the cluster runs this node's code.
   * - `waiting`: it runs other code, and will deploy this node's code when all nodes have it.
   * - `refused`: this node's code has failed its dry run, or an operator has replaced it.
   */
  readonly state: 'running' | 'waiting' | 'refused';
  /** What the deploy waits for, or why it is refused. Null if this node's code runs. */
  readonly reason: string | null;
}

export interface View {
  readonly leader: Leader | null;
  readonly members: readonly Member[];
  readonly alarms: readonly Alarm[];
  readonly code: NodeCode | null;
}

export const EMPTY_VIEW: View = { leader: null, members: [], alarms: [], code: null };
