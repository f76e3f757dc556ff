/** What an embedded node tells its application unasked. */
import type { Alarm } from '../../base/alarms/alarms.ts';

/** The leader, as far as a node knows. */
export interface Leader {
  /** `host:port` of its node. */
  readonly address: string;
  /** Each later leader has a higher one. */
  readonly term: number;
  /** True if it is this node. */
  readonly isSelf: boolean;
}

/** A node that keeps the log. */
export interface Member {
  /** `host:port` of the node. */
  readonly address: string;
  /** False while it still copies the log. */
  readonly isVoter: boolean;
}

export interface View {
  readonly leader: Leader | null;
  readonly members: readonly Member[];
  readonly alarms: readonly Alarm[];
}

export const EMPTY_VIEW: View = { leader: null, members: [], alarms: [] };
