/** The line about the archive in `status`. It quotes errors of the store. */
import { formatCount, formatCounted, formatSpan } from '../../../base/format.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** No line for a cluster without an archive. */
export function describeArchive(workers: readonly WorkerStatus[]): string[] {
  const archive = (leaderAmong(workers) ?? workers[0])?.archive;
  if (archive === undefined) return [];
  const { setting, wanted, refusal, progress } = archive;
  if (setting === null) return [`archive OFF, although a worker names ${wanted?.url}${refusal ? `: ${refusal}` : ''}`];
  const parts = [`archive ${setting.url}`];
  if (setting.keyId !== undefined) parts.push('encrypted');
  if (setting.retentionDays !== undefined) parts.push(`keeps ${formatCounted(setting.retentionDays, 'day')}`);
  if (progress === undefined) return [parts.join('; ')];
  const { index, lagMillis, gaps, lastError } = progress;
  if (index !== null) parts.push(`through entry ${formatCount(index)}`);
  parts.push(lagMillis === 0 ? 'up to date' : `lags by ${formatSpan(lagMillis)}`);
  for (const { from, to } of gaps) parts.push(`LACKS entries ${formatCount(from)} to ${formatCount(to)}`);
  if (lastError !== null) parts.push(`FAILS: ${lastError}`);
  return [parts.join('; ')];
}
