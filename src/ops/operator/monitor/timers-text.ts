/** The line about timers in `status`. It quotes errors of users' code. */
import { formatCount, formatCounted } from '../../../base/format.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** No line for a cluster without timers. */
export function describeTimers(workers: readonly WorkerStatus[]): string[] {
  const timers = (leaderAmong(workers) ?? workers.find((it) => it.timers !== undefined))?.timers;
  if (timers === undefined || timers.pending + timers.failed === 0) return [];
  const { pending, nextMillis, failed, lastFailure } = timers;
  const parts = [formatCounted(pending, 'pending timer')];
  if (nextMillis !== null) parts.push(`next at ${new Date(nextMillis).toISOString()}`);
  if (failed > 0) parts.push(`${formatCount(failed)} FAILED, see the named log failed-timers`);
  if (lastFailure !== null) parts.push(`last in ${lastFailure}`);
  return [parts.join('; ')];
}
