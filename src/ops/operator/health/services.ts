/** Gathers the texts of the workers' services. It knows no service. */

import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import { servicesOf } from '../../../net/status/service-checks.ts';
import { type ServiceStatus, TOP_LEVEL_STATS } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** The texts may have control characters, and quote users' data. */
export type ServiceTexts = Required<Pick<ServiceStatus, 'lines' | 'tiles' | 'tables'>>;

/** What each service says at the leader, or else at the first worker that runs it. The package's own come first. */
export function describeServices(workers: readonly WorkerStatus[]): ServiceTexts {
  const leader = leaderAmong(workers);
  const byName = new Map<string, ServiceStatus>(TOP_LEVEL_STATS.map((name) => [name, {}]));
  for (const worker of [...workers.toReversed(), ...(leader === null ? [] : [leader])])
    for (const [name, status] of servicesOf(worker)) byName.set(name, status);
  const all = [...byName];
  return {
    lines: all.flatMap(([name, { lines, stats }]) => lines ?? statsLine(name, stats)),
    tiles: all.flatMap(([, { tiles }]) => tiles ?? []),
    tables: all.flatMap(([, { tables }]) => tables ?? []),
  };
}

function statsLine(name: string, stats: object = {}): readonly string[] {
  const plain = Object.entries(stats).filter(([, value]) => value === null || typeof value !== 'object');
  return plain.length === 0 ? [] : [`${name}: ${plain.map(([field, value]) => `${field} ${value}`).join(', ')}`];
}
