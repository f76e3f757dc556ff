/** Gathers the findings and texts that the services of all workers report. It knows no service. */

import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import {
  type ServiceFinding,
  type ServiceStatus,
  servicesOf,
  TOP_LEVEL_FIGURES,
} from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { about, CLUSTER, type Facts, leaderIn } from './facts.ts';
import type { Finding } from './findings.ts';

/** All that the services of a worker look for, whether it is the case or not. */
export const possibleFindings = (worker: WorkerStatus): readonly ServiceFinding[] =>
  servicesOf(worker).flatMap(([, { findings }]) => findings ?? []);

export function checkServices(facts: Facts): readonly Finding[] {
  const leader = leaderIn(facts);
  return facts.cluster.workers.flatMap((worker) =>
    possibleFindings(worker).flatMap(({ code, severity, what, detail, costs, remedy, scope }) => {
      const isFormerLeader = worker.role === 'leader' && worker !== leader;
      if (what === null || (scope === 'cluster' && isFormerLeader)) return [];
      const place = scope === 'cluster' ? { where: CLUSTER } : about(worker);
      return { code, ...place, what, ...(detail !== undefined && { detail }), severity, costs, remedy };
    }),
  );
}

/** The texts may have control characters, and quote users' data. */
export type ServiceTexts = Required<Pick<ServiceStatus, 'lines' | 'tiles' | 'tables'>>;

/** What each service says at the leader, or else at the first worker that runs it. The package's own come first. */
export function describeServices(workers: readonly WorkerStatus[]): ServiceTexts {
  const leader = leaderAmong(workers);
  const byName = new Map<string, ServiceStatus>(TOP_LEVEL_FIGURES.map((name) => [name, {}]));
  for (const worker of [...workers.toReversed(), ...(leader === null ? [] : [leader])])
    for (const [name, status] of servicesOf(worker)) byName.set(name, status);
  const all = [...byName];
  return {
    lines: all.flatMap(([name, { lines, figures }]) => lines ?? figureLine(name, figures)),
    tiles: all.flatMap(([, { tiles }]) => tiles ?? []),
    tables: all.flatMap(([, { tables }]) => tables ?? []),
  };
}

function figureLine(name: string, figures: object = {}): readonly string[] {
  const plain = Object.entries(figures).filter(([, value]) => value === null || typeof value !== 'object');
  return plain.length === 0 ? [] : [`${name}: ${plain.map(([figure, value]) => `${figure} ${value}`).join(', ')}`];
}
