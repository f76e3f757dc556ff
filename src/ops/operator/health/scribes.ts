/** Health rules: whether each scribe does its part. */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatCount, formatMicros } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import type { FollowingScribe, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { isFenced } from '../monitor/cluster-status.ts';
import { about, type ClusterFacts, foundAt, keyOf, leaderIn, scribesIn, titleOf } from './facts.ts';
import { alarm } from './kinds.ts';
import { codeOfCut } from './network.ts';

/** A scribe is slow if it confirms writes so much later than the others, in the median of the last intervals. */
const LATER_RATIO = 5;
const LATER_MICROS = 20_000;
const RECENT_INTERVALS = 15;
const FEW_INTERVALS = 3;

export const followerOf = ({ scribeId }: ScribeStatus, leader: WorkerStatus | null): FollowingScribe | undefined =>
  leader?.scribes.find((one) => one.scribeId === scribeId);

function typicalOf(samples: readonly number[] = []): number | null {
  const lately = samples.slice(-RECENT_INTERVALS).filter((micros) => micros > 0);
  return lately.length < FEW_INTERVALS ? null : median(lately);
}

/** Compares a duration of one scribe with that of the others. Returns null unless it is much longer. */
function muchLonger(facts: ClusterFacts, it: ScribeStatus, of: (scribe: ScribeStatus) => number | null) {
  const own = of(it);
  const others = median(scribesIn(facts).flatMap((other) => (other === it ? [] : (of(other) ?? []))));
  if (own === null || others === null || own < LATER_RATIO * others || own < others + LATER_MICROS) return null;
  return { own, others };
}

function checkDelay(facts: ClusterFacts, it: ScribeStatus, leader: WorkerStatus): readonly Alarm[] {
  const delays = muchLonger(facts, it, (scribe) => typicalOf(followerOf(scribe, leader)?.delaysMicros));
  if (delays === null) return [];
  const isDisk = muchLonger(facts, it, ({ history }) => typicalOf(history.activity.p50Micros)) !== null;
  const cause = isDisk ? 'its disk is slow' : 'its network or processor is slow, not its disk';
  const message = `it confirms a write after ${formatMicros(delays.own)}, the others after ${formatMicros(delays.others)}: ${cause}`;
  return [alarm('slow-scribe', { ...about(it), state: 'slow', message })];
}

/** Only the leader knows whether a scribe counts for its quorum: one that is cut off takes itself for up to date. */
function checkFollows(facts: ClusterFacts, it: ScribeStatus, leader: WorkerStatus): readonly Alarm[] {
  if (leader.links !== null && !leader.links.peers.some(({ key }) => key === keyOf(it))) {
    const address = foundAt(facts.cluster, it);
    const failure = leader.links.wanted.find((wanted) => wanted.address === address)?.failure;
    const message = `the leader has no link to ${address}${failure == null ? '' : `: ${failure}`}`;
    return [
      alarm(codeOfCut(failure), {
        ...about(it),
        subject: `${leader.workerId} → ${titleOf(it)}`,
        state: 'cut off',
        message,
      }),
    ];
  }
  const durableIndex = followerOf(it, leader)?.durableIndex ?? 0;
  if (durableIndex >= leader.settledIndex) return checkDelay(facts, it, leader);
  const message =
    durableIndex === 0
      ? 'it has confirmed nothing to this leader'
      : `it lacks ${formatCount(leader.commitIndex - durableIndex)} committed entries`;
  return [alarm('lagging-scribe', { ...about(it), state: 'behind', message })];
}

export function checkScribes(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  return scribesIn(facts).flatMap((it): readonly Alarm[] => {
    const { state, damaged } = it;
    if (state !== 'ok') {
      const isBlank = state === 'not-member' && it.tail.index === 0;
      const why = isBlank ? ': its directory is new, and only a quorum of the members can let it in' : '';
      return [alarm('idle-scribe', { ...about(it), state, message: `its state is ${state}${why}` })];
    }
    if (isFenced(it, leader)) {
      const message = 'its disk has lost entries that it acknowledged';
      return [alarm('fenced-scribe', { ...about(it), state: 'fenced', message })];
    }
    const found = leader === null || it.noSpace ? [] : checkFollows(facts, it, leader);
    if (damaged.length === 0) return found;
    const message = `its disk cannot read ${damaged.length} parts of the log`;
    return [alarm('damaged-log', { ...about(it), state: 'damaged', message }), ...found];
  });
}
