/**
 * Collects the lines, tiles and tables with which the workers' services describe themselves, for `status`, `top` and
 * the dashboard. This file treats all services alike, and has no code for any particular one.
 */

import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import { servicesOf } from '../../../net/status/service-checks.ts';
import { type ServiceStatus, TOP_LEVEL_STATS } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

/** Take care when printing these texts: they may contain control characters and users' data. */
export type ServiceTexts = Required<Pick<ServiceStatus, 'lines' | 'tiles' | 'tables'>>;

/**
 * Returns the texts of every service. They come from the leader if it runs the service, and otherwise from the first
 * worker that does. The built-in services come first.
 */
export function describeServices(workers: readonly WorkerStatus[]): ServiceTexts {
  const leader = leaderAmong(workers);
  const byName = new Map<string, ServiceStatus>(TOP_LEVEL_STATS.map((name) => [name, {}]));
  // Later workers overwrite earlier ones, so the preferred workers come last.
  for (const worker of [...workers.toReversed(), ...(leader === null ? [] : [leader])])
    for (const [name, status] of servicesOf(worker)) byName.set(name, status);
  const all = [...byName];
  return {
    lines: all.flatMap(([name, { lines, stats }]) => lines ?? statsLine(name, stats)),
    tiles: all.flatMap(([, { tiles }]) => tiles ?? []),
    tables: all.flatMap(([, { tables }]) => tables ?? []),
  };
}

/** Returns the default line for a service that has no lines of its own: its statistics, except nested objects. */
function statsLine(name: string, stats: object = {}): readonly string[] {
  const plain = Object.entries(stats).filter(([, value]) => value === null || typeof value !== 'object');
  return plain.length === 0 ? [] : [`${name}: ${plain.map(([field, value]) => `${field} ${value}`).join(', ')}`];
}
