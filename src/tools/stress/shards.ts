/**
 * Spreads a workload over the shards of a stress run. Nothing is atomic across shards, so every guarantee is one that a
 * single shard gives. Each shard therefore gets its own clients, keys and checker, and all shards suffer the same faults.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { labelOf } from '../cluster/local-cluster.ts';
import { inShard, type Stats } from './target.ts';
import type { OpenWorkload, Workload, WorkloadContext } from './workload.ts';

/** Opens `open` in one shard. If there are several, its histories get their own folder, and its failures name the shard. */
export async function openInShard(open: OpenWorkload, context: WorkloadContext, shard: number): Promise<Workload> {
  if (shard === 0) return await open(context);
  const isAlone = context.target.shards?.length === 1;
  const where = isAlone ? '' : `in shard ${labelOf(shard)}: `;
  const directory = isAlone ? context.directory : join(context.directory, labelOf(shard));
  mkdirSync(directory, { recursive: true });
  const workload = await open({
    ...context,
    directory,
    target: inShard(context.target, shard),
    fail: ({ verdict, report }) => context.fail({ verdict, report: where + report }),
  });
  const naming = (step: Promise<void>): Promise<void> =>
    step.catch((error: Error) => {
      error.message = where + error.message;
      throw error;
    });
  return {
    start: () => workload.start(),
    served: () => naming(workload.served()),
    closePhase: () => naming(workload.closePhase()),
    finish: () => naming(workload.finish()),
    readAgain: (servers) => naming(workload.readAgain(inShard(servers, shard))),
    stats: () => workload.stats(),
    close: (isValid) => workload.close(isValid),
  };
}

/** Adds up the counters of the same name. */
export function sumOfStats(all: readonly Stats[]): Stats {
  const sums: Record<string, number> = {};
  for (const [name, count] of all.flatMap(Object.entries<number>)) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}
