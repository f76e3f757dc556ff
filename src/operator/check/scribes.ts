/** Whether each scribe does its part. */
import { formatCount, formatMicros } from '../../base/format.ts';
import { median } from '../../base/median.ts';
import { leaderAmong } from '../../rpc/status-queries.ts';
import type { WorkerStatus } from '../../status/status.ts';
import { FENCED, isFenced } from '../monitor/cluster-status.ts';
import { type Facts, scribesIn } from './facts.ts';
import type { Found } from './findings.ts';

/** A scribe is slow if it confirms writes so much later than the others, in the median of the last intervals. */
const LATER_RATIO = 5;
const LATER_MICROS = 50_000;
const RECENT_INTERVALS = 30;
const FEW_INTERVALS = 3;
/** A scribe is behind if it lacks what the cluster commits in this time, and more than a few entries. */
const BEHIND_SECONDS = 5;
const BEHIND_ENTRIES = 16;

type Follower = WorkerStatus['scribes'][number];

function delayOf({ delaysMicros }: Follower): number | null {
  const lately = delaysMicros.slice(-RECENT_INTERVALS).filter((micros) => micros > 0);
  return lately.length < FEW_INTERVALS ? null : median(lately);
}

function whySlow(it: Follower, leader: WorkerStatus): string | null {
  const { amounts, intervalMillis } = leader.history.activity;
  const lately = amounts.slice(-FEW_INTERVALS);
  const perSecond = (Math.max(0, ...lately) * 1000) / intervalMillis;
  const behind = leader.commitIndex - it.durableIndex;
  if (behind > Math.max(BEHIND_ENTRIES, BEHIND_SECONDS * perSecond))
    return `it lacks ${formatCount(behind)} committed entries`;
  const own = delayOf(it);
  const typical = median(leader.scribes.flatMap((other) => (other === it ? [] : (delayOf(other) ?? []))));
  if (own === null || typical === null || own < LATER_RATIO * typical || own < typical + LATER_MICROS) return null;
  return `it confirms a write after ${formatMicros(own)}, the others after ${formatMicros(typical)}`;
}

export function checkScribes(facts: Facts): readonly Found[] {
  const leader = leaderAmong(facts.cluster.workers);
  return scribesIn(facts).flatMap((it) => {
    const where = `scribe ${it.scribeId}`;
    if (it.state !== 'ok') return [{ code: 'idle-scribe', where, what: `its state is ${it.state}` }];
    if (isFenced(it, leader)) return [{ code: 'fenced-scribe', where, what: FENCED }];
    const found: Found[] = [];
    if (it.damaged.length > 0)
      found.push({ code: 'damaged-log', where, what: `its disk cannot read ${it.damaged.length} parts of the log` });
    const follower = leader?.scribes.find(({ scribeId }) => scribeId === it.scribeId);
    const slow = leader === null || follower === undefined ? null : whySlow(follower, leader);
    if (slow !== null) found.push({ code: 'slow-scribe', where, what: slow });
    return found;
  });
}
