/** What the servers themselves saw during a run. It tells of faults that others made, and of the elections that followed. */
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import { overviewOf } from '../../ops/operator/monitor/overview.ts';
import type { Target } from './target.ts';

export interface ServerEvent {
  /** Since the run began. */
  readonly seconds: number;
  readonly kind: string;
  /** The event in a few words, and in full. */
  readonly label: string;
  readonly text: string;
}

const ANSWER_MILLIS = 2000;

/** The oldest first. A server remembers only its last events, and none from before a restart. */
export async function askServerEvents(
  { workers, access }: Target,
  clock: { readonly seconds: number },
): Promise<ServerEvent[]> {
  const asked = clock.seconds;
  const { events } = overviewOf(await new ClusterWatch(ANSWER_MILLIS).poll({ access, scribes: [], workers }));
  return events
    .map(({ ageMillis, kind, label, text }) => ({ seconds: asked - ageMillis / 1000, kind, label, text }))
    .filter(({ seconds, kind }) => seconds >= 0 && kind !== 'outage') // the clients have measured those themselves
    .reverse();
}
