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

export interface View {
  readonly leader: Leader | null;
  readonly members: readonly Member[];
  readonly alarms: readonly Alarm[];
}

export const EMPTY_VIEW: View = { leader: null, members: [], alarms: [] };
