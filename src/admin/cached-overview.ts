/** Looks at the whole cluster for the dashboard, at most once a second, however many browsers ask. */

import { systemClock } from '../base/clock.ts';
import { type ClusterContacts, ClusterWatch } from '../operator/monitor/cluster-status.ts';
import { overviewOf } from '../operator/monitor/overview.ts';
import { describeOverview } from '../operator/monitor/overview-text.ts';
import type { DashboardData } from '../web/browser/data.ts';

/** A server that hangs is shown as silent after this time. */
const ANSWER_MILLIS = 800;
const FRESH_MILLIS = 900;

/** `contacts` returns the servers that are known now. */
export function cachedOverview(contacts: () => ClusterContacts): () => Promise<DashboardData> {
  const watch = new ClusterWatch(ANSWER_MILLIS);
  let newest: Promise<DashboardData> | null = null;
  let askedAt = 0;
  const poll = async (): Promise<DashboardData> => describeOverview(overviewOf(await watch.poll(contacts())));
  return () => {
    if (newest === null || systemClock.now() - askedAt > FRESH_MILLIS) {
      askedAt = systemClock.now();
      newest = poll();
    }
    return newest;
  };
}
