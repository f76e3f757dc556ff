/** The summary of the named logs of a cluster, and its line in `status`. Names come from clients. */
import { formatBytes, formatCount, formatCounted } from '../../../base/format.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { LogsStatus } from '../../../net/status/logs-status.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** The leader's summary, or without a leader another worker's. Null in a cluster without named logs. */
export const logsAmong = (workers: readonly WorkerStatus[]): LogsStatus | null =>
  (leaderAmong(workers) ?? workers.find(({ logs }) => logs !== undefined))?.logs ?? null;

export function describePacks({ packs, packBytes, tailBytes, coldBytes }: NonNullable<LogsStatus['storage']>): string {
  const all = `${formatBytes(tailBytes)} in memory, ${formatBytes(packBytes)} in ${formatCounted(packs, 'pack')}`;
  if (coldBytes === undefined) return all;
  return `${all} (${formatBytes(packBytes - coldBytes)} on the scribes, ${formatBytes(coldBytes)} only in the archive)`;
}

export function describeLogs(logs: LogsStatus): string {
  const { count, bytes, storage, packingError } = logs;
  const [[largest], [busiest]] = [logs.largest, logs.busiest];
  const parts = [`${formatCounted(count, 'named log')}, ${formatBytes(bytes)}`];
  if (largest !== undefined) parts.push(`largest ${largest.name} (${formatBytes(largest.bytes)})`);
  if (busiest !== undefined) parts.push(`busiest ${busiest.name} (${formatCount(busiest.recordsPerSecond)}/s)`);
  if (storage !== undefined && storage.packs > 0) parts.push(describePacks(storage));
  if (packingError !== undefined) parts.push(`PACKING FAILS: ${packingError}`);
  return parts.join('; ');
}
