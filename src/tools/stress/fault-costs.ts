/**
 * Explains what a fault of a stress run has cost. The same fault may hit the leader or an idle server, so its name says
 * little. The explanation uses only what was observed within the gap in writes: restarts, changes of the leader, and the
 * end of the fault. A setting is advised only if it accounts for much of that gap.
 */
import { formatBytes, formatCounted, formatMicros } from '../../base/format.ts';
import { type FaultRecord, OUTAGE_MILLIS, type Recovery } from './timeline.ts';

interface Explanation {
  /** A few words. `evidence` has the observations behind them. */
  readonly cause: string;
  readonly evidence: string;
  readonly remedy?: string;
}

/** The times of the servers' events are known only this exactly. */
const SLACK_SECONDS = 0.3;
/** With less log than this, a restart is mostly the start of the process. */
const LONG_LOG_BYTES = 64 * 2 ** 20;
/** Noticing a silent leader and electing another takes between these multiples of the election timeout. */
const SILENCE = { least: 0.8, most: 4 };

export const formatSeconds = (seconds: number): string => `${seconds.toFixed(2)} s`;

export function explain(fault: FaultRecord): Explanation {
  const { name, description, longestGapMillis, gapEndSeconds, endSeconds, observed } = fault;
  const { hasNewTerm, leaders, workerStarts, scribeStarts, logBytes, snapshotBytes, electionTimeoutMillis } = observed;
  if (longestGapMillis <= OUTAGE_MILLIS)
    return { cause: 'No outage', evidence: hasNewTerm ? 'writes went on through an election' : 'the leader stayed' };
  const from = gapEndSeconds - longestGapMillis / 1000;
  const isInGap = (at: number | null): boolean =>
    at !== null && at > from - SLACK_SECONDS && at < gapEndSeconds + SLACK_SECONDS;
  const workers = workerStarts.filter(isInGap).length;
  const scribes = scribeStarts.filter(isInGap).length;
  if (workers > 0 && workers === workerStarts.length) {
    const snapshot = snapshotBytes > 0 ? ` after a snapshot of ${formatBytes(snapshotBytes)}` : '';
    return {
      cause: 'The restart of all workers',
      evidence: `the log held ${formatBytes(logBytes)}${snapshot}`,
      ...(logBytes > Math.max(LONG_LOG_BYTES, snapshotBytes) && { remedy: 'a smaller --snapshot-log-mib' }),
    };
  }
  if (2 * scribes > scribeStarts.length)
    return { cause: 'No quorum', evidence: `${scribes} of ${scribeStarts.length} scribes had to start again` };
  const leader = leaders.findLast(({ seconds }) => isInGap(seconds));
  if (leader !== undefined) {
    const electedSeconds = Math.min(gapEndSeconds, Math.max(from, leader.seconds)) - from;
    const restSeconds = longestGapMillis / 1000 - electedSeconds;
    const evidence = `${formatSeconds(electedSeconds)} until the new term (${leader.text}), and ${formatSeconds(restSeconds)} more until a write`;
    if (restSeconds > electedSeconds) return { cause: 'Resuming after an election', evidence };
    // The end of a process closes its links at once, so no timeout was waited for if a worker has restarted.
    const timeouts = (1000 * electedSeconds) / electionTimeoutMillis;
    const wasSilent = workerStarts.every((at) => at === null) && timeouts >= SILENCE.least && timeouts <= SILENCE.most;
    const remedy = `an --election-timeout-millis below ${electionTimeoutMillis}`;
    return { cause: 'An election', evidence, ...(wasSilent && { remedy }) };
  }
  const election = hasNewTerm ? 'no server remembers an election in the gap' : 'the leader stayed';
  if (name !== 'outage' && from < endSeconds - SLACK_SECONDS && gapEndSeconds >= endSeconds)
    return {
      cause: 'The fault itself',
      evidence: `writes resumed ${formatSeconds(gapEndSeconds - endSeconds)} after its end; ${election}`,
    };
  if (name !== 'outage' && gapEndSeconds < endSeconds)
    return {
      cause: 'A stall during the fault',
      evidence: `it ended before the fault did (${description}); ${election}`,
    };
  return { cause: 'A stall of unknown cause', evidence: election };
}

export const formatRecovery = (recovery: Recovery | undefined): string =>
  recovery === undefined ? '' : `${recovery.isBack ? '' : '> '}${formatSeconds(recovery.seconds)}`;

/** Returns the figures of a fault on one line. */
export function describeCost({ longestGapMillis, latencyMicros, rateBack, copiesBack }: FaultRecord): string {
  const p99 = `p99 ${formatMicros(latencyMicros.p99)} of ${formatCounted(latencyMicros.count, 'call')}`;
  const back = rateBack ? `; back: rate ${formatRecovery(rateBack)}, copies ${formatRecovery(copiesBack)}` : '';
  return `gap ${formatSeconds(longestGapMillis / 1000)}; ${p99}${back}`;
}

/** Returns the faults in the order of their gaps in writes, the longest first. */
export const worstFirst = (faults: readonly FaultRecord[]): FaultRecord[] =>
  faults.toSorted((left, right) => right.longestGapMillis - left.longestGapMillis);
