/** Formats zones and spares as text, for the commands `status` and `top` and for the dashboard. */
import { formatSpan } from '../../../base/format.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/**
 * Returns a function that inserts a zone as the second cell of a table row. If no server has a zone, the function
 * leaves rows unchanged.
 */
export function zoneColumn(zones: readonly (string | null)[]) {
  const hasZones = zones.some((zone) => zone !== null);
  return <Cell>(row: readonly Cell[], zone: string | null): (Cell | string)[] =>
    hasZones ? [...row.slice(0, 1), zone ?? '', ...row.slice(1)] : [...row];
}

/** Returns a line for each spare that the leader knows. Adds a line for each worker's latest use of a spare, if any. */
export function describeSpares(workers: readonly WorkerStatus[]): readonly string[] {
  const { spares = [], afterMillis = 0 } = leaderAmong(workers)?.spares ?? {};
  const lines = spares.map(({ address, scribeId, zone, state }) => {
    const use = state === 'ready' ? `, to replace a scribe that has been dead for ${formatSpan(afterMillis)}` : '';
    return `spare ${scribeId ?? '?'} at ${address}${zone === null ? '' : ` in zone ${zone}`}: ${state}${use}`;
  });
  const past = workers.flatMap((worker) => worker.spares?.last ?? []);
  return [...lines, ...past.map(({ what, ageMillis }) => `${formatSpan(ageMillis)} ago: ${what}`)];
}
