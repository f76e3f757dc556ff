/** Looks at the whole cluster for the dashboard and the metrics, at most once a second, however many browsers ask. */

import { systemClock } from '../../base/clock.ts';
import { type ClusterContacts, ClusterWatch } from '../operator/monitor/cluster-status.ts';
import { type Overview, overviewOf } from '../operator/monitor/overview.ts';

/** A server that hangs is shown as silent after this time. */
const ANSWER_MILLIS = 800;
const FRESH_MILLIS = 900;

/** `contacts` returns the servers that are known now. */
export function cachedOverview(contacts: () => ClusterContacts): () => Promise<Overview> {
  const watch = new ClusterWatch(ANSWER_MILLIS);
  let newest: Promise<Overview> | null = null;
  let askedAt = 0;
  const poll = async (): Promise<Overview> => overviewOf(await watch.poll(contacts()));
  return () => {
    if (newest === null || systemClock.now() - askedAt > FRESH_MILLIS) {
      askedAt = systemClock.now();
      newest = poll();
    }
    return newest;
  };
}
