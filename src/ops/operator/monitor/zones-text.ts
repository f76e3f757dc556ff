/** Zones and spares as text, for `status`, `top` and the dashboard. */
import { formatSpan } from '../../../base/format.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** Returns a function that puts a cell after the first of a row, or leaves the row as it is if no server has a zone. */
export function zoneColumn(zones: readonly (string | null)[]) {
  const hasZones = zones.some((zone) => zone !== null);
  return <Cell>(row: readonly Cell[], zone: string | null): (Cell | string)[] =>
    hasZones ? [...row.slice(0, 1), zone ?? '', ...row.slice(1)] : [...row];
}

export function describeSpares(workers: readonly WorkerStatus[]): readonly string[] {
  const { spares = [], afterMillis = 0 } = leaderAmong(workers)?.spares ?? {};
  const lines = spares.map(({ address, scribeId, zone, state }) => {
    const use = state === 'ready' ? `, for a scribe that is dead for ${formatSpan(afterMillis)}` : '';
    return `spare ${scribeId ?? '?'} at ${address}${zone === null ? '' : ` in zone ${zone}`}: ${state}${use}`;
  });
  const past = workers.flatMap((it) => it.spares?.last ?? []);
  return [...lines, ...past.map(({ what, ageMillis }) => `${formatSpan(ageMillis)} ago: ${what}`)];
}
