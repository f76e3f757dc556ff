/**
 * Rules of the health checker (checker.ts) for the scribes: whether each one is a working member, is connected to the
 * leader, and keeps up with the log.
 */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatCount, formatMicros } from '../../../base/format.ts';
import { median } from '../../../base/statistics.ts';
import { type FollowingScribe, LOST_FILES, type ScribeStatus, type WorkerStatus } from '../../../net/status/status.ts';
import { isFenced } from '../monitor/cluster-status.ts';
import { about, type ClusterFacts, foundAt, keyOf, leaderIn, scribesIn, titleOf } from './facts.ts';
import { alarm } from './kinds.ts';
import { codeOfCut } from './network.ts';

/**
 * A scribe is slow if its acknowledgements take at least `LATER_RATIO` times as long as those of the other scribes, and
 * also at least `LATER_MICROS` longer.
 */
const LATER_RATIO = 5;
const LATER_MICROS = 20_000;
/** Servers record their latencies per interval of 2 s. This many of the latest intervals are considered. */
const RECENT_INTERVALS = 15;
/** A scribe can be called slow only if at least this many of the recent intervals had writes. */
const FEW_INTERVALS = 3;

/** Returns what the leader knows about this scribe. */
export const followerOf = ({ scribeId }: ScribeStatus, leader: WorkerStatus | null): FollowingScribe | undefined =>
  leader?.scribes.find((one) => one.scribeId === scribeId);

/** Returns the median latency of the recent intervals that had writes, or null if there are too few such intervals. */
function typicalOf(samples: readonly number[] = []): number | null {
  const lately = samples.slice(-RECENT_INTERVALS).filter((micros) => micros > 0);
  return lately.length < FEW_INTERVALS ? null : median(lately);
}

/**
 * Compares one scribe's latency with the median latency of the other scribes. Returns both values if the scribe is slow
 * (see `LATER_RATIO`), and otherwise null.
 * @param of - Returns a scribe's latency in microseconds, or null if it is unknown.
 */
function muchLonger(facts: ClusterFacts, scribe: ScribeStatus, of: (scribe: ScribeStatus) => number | null) {
  const own = of(scribe);
  const others = median(scribesIn(facts).flatMap((other) => (other === scribe ? [] : (of(other) ?? []))));
  if (own === null || others === null || own < LATER_RATIO * others || own < others + LATER_MICROS) return null;
  return { own, others };
}

function checkDelay(facts: ClusterFacts, scribe: ScribeStatus, leader: WorkerStatus): readonly Alarm[] {
  const delays = muchLonger(facts, scribe, (each) => typicalOf(followerOf(each, leader)?.delaysMicros));
  if (delays === null) return [];
  const isDisk = muchLonger(facts, scribe, ({ history }) => typicalOf(history.activity.p50Micros)) !== null;
  const cause = isDisk ? 'its disk is slow' : 'its network or processor is slow, not its disk';
  const message = `it confirms a write after ${formatMicros(delays.own)}, the others after ${formatMicros(delays.others)}: ${cause}`;
  return [alarm('slow-scribe', { ...about(scribe), state: 'slow', message })];
}

/**
 * Checks that the scribe is linked to the leader and keeps up with it. This uses the leader's view, because a scribe
 * that is cut off believes itself to be up to date.
 */
function checkFollows(facts: ClusterFacts, scribe: ScribeStatus, leader: WorkerStatus): readonly Alarm[] {
  if (leader.links !== null && !leader.links.peers.some(({ key }) => key === keyOf(scribe))) {
    const address = foundAt(facts.cluster, scribe);
    const failure = leader.links.wanted.find((wanted) => wanted.address === address)?.failure;
    const message = `the leader has no link to ${address}${failure == null ? '' : `: ${failure}`}`;
    return [
      alarm(codeOfCut(failure), {
        ...about(scribe),
        subject: `${leader.workerId} → ${titleOf(scribe)}`,
        state: 'cut off',
        message,
      }),
    ];
  }
  const durableIndex = followerOf(scribe, leader)?.durableIndex ?? 0;
  if (durableIndex >= leader.settledIndex) return checkDelay(facts, scribe, leader);
  const message =
    durableIndex === 0
      ? 'it has confirmed nothing to this leader'
      : `it lacks ${formatCount(leader.commitIndex - durableIndex)} committed entries`;
  return [alarm('lagging-scribe', { ...about(scribe), state: 'behind', message })];
}

export function checkScribes(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  return scribesIn(facts).flatMap((scribe): readonly Alarm[] => {
    const { state, damaged } = scribe;
    if (state !== 'ok') {
      const isBlank = state === 'not-member' && scribe.tail.index === 0;
      const why = isBlank ? ': its directory is new, and adding it to the cluster requires a quorum of members' : '';
      const message = state === 'unsure' ? `it ${LOST_FILES}` : `its state is ${state}${why}`;
      return [alarm('idle-scribe', { ...about(scribe), state, message })];
    }
    if (isFenced(scribe, leader)) {
      const message = 'its disk has lost entries that it acknowledged';
      return [alarm('fenced-scribe', { ...about(scribe), state: 'fenced', message })];
    }
    const found = leader === null || scribe.noSpace ? [] : checkFollows(facts, scribe, leader);
    if (damaged.length === 0) return found;
    const message = `its disk cannot read ${damaged.length} parts of the log`;
    return [alarm('damaged-log', { ...about(scribe), state: 'damaged', message }), ...found];
  });
}
