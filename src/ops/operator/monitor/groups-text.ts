/** The consumer groups as lines of `status`. Names come from clients. */
import { formatCount, formatCounted } from '../../../base/format.ts';
import type { GroupFigures, LogsStatus } from '../../../net/status/logs-status.ts';

function describeGroup({ log, name, lag, pending, deadLetters, trimmed, refused }: GroupFigures): string {
  const parts = [`lag ${formatCount(lag)}`, `${formatCount(pending)} pending`];
  if (deadLetters > 0) parts.push(formatCounted(deadLetters, 'dead letter'));
  if (refused > 0) parts.push(`${formatCount(refused)} refused by the dead-letter log`);
  if (trimmed > 0) parts.push(`STOPPED: ${formatCount(trimmed)} trimmed under it; call skipTrimmed()`);
  return `group ${name} of ${log}: ${parts.join(', ')}`;
}

export function describeGroups({ groups }: Pick<LogsStatus, 'groups'>): readonly string[] {
  if (groups === undefined) return [];
  const others = groups.count - groups.lagging.length;
  return [...groups.lagging.map(describeGroup), ...(others > 0 ? [`and ${formatCounted(others, 'other group')}`] : [])];
}
