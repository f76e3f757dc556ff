/**
 * Writes the JSON file that a user attaches to a bug report (`scriptorium check --out`). The file must not contain the
 * user's data. The servers' statuses contain no keys or commands, but some fields could still reveal such data, so:
 * - Errors are reduced to their codes, because a state machine's error may quote a command.
 * - Digests of the state are left out, because a small state could be guessed from its digest.
 * - Services' statistics are reduced to numbers and booleans.
 * - The servers' log output is not included. The report has only the recent events that each server's status lists.
 */

import { systemClock } from '../../../base/clock.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import { boundsOf } from '../../../net/status/service-checks.ts';
import { statsOf, TOP_LEVEL_STATS } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { ClusterFile } from '../files/cluster-file.ts';
import { createFile } from '../files/directories.ts';
import { codeOf } from '../health/facts.ts';
import type { Verdict } from './check.ts';
import type { ClusterStatus } from './cluster-status.ts';

const codeOnly = (error: string | null): string | null => (error === null ? null : codeOf(error));

const MAX_STATS_DEPTH = 4;

/** Returns a service's statistics without strings and arrays, which may hold users' data such as the names of logs. */
function numbersIn(stats: unknown, depth = 0): unknown {
  if (typeof stats === 'number' || typeof stats === 'boolean' || stats === null) return stats;
  if (typeof stats !== 'object' || Array.isArray(stats) || depth === MAX_STATS_DEPTH) return undefined;
  return Object.fromEntries(Object.entries(stats).map(([name, value]) => [name, numbersIn(value, depth + 1)]));
}

/** Returns a worker's status without the fields that could reveal the user's data. */
function withoutUserData(worker: WorkerStatus): object {
  const { digests: _, notReady, snapshots, deploy, ...rest } = worker;
  return {
    ...rest,
    ...Object.fromEntries(TOP_LEVEL_STATS.map((name) => [name, numbersIn(statsOf(worker, name))])),
    services: numbersIn(worker.services),
    machineSettings: undefined, // user data; the hash in `code` still shows whether all workers have the same settings
    alarms: undefined, // `writeReport` lists all alarms separately, with their error texts removed
    bounds: boundsOf(worker).map(({ name, used, limit }) => ({ name, used, limit })), // `fullest` may name a log
    notReady: codeOnly(notReady),
    snapshots: { ...snapshots, lastError: codeOnly(snapshots.lastError) },
    deploy: deploy && { ...deploy, refusal: codeOnly(deploy.refusal) },
  };
}

const reportOf = (cluster: ClusterStatus): object => ({
  ...cluster,
  scribes: cluster.scribes.map((scribe) => ({ ...scribe, alarms: undefined })),
  workers: cluster.workers.map(withoutUserData),
  shards: cluster.shards?.map((shard) => ({ ...shard, status: reportOf(shard.status) })),
});

/**
 * Writes the report to `path`. Rejects if `path` already exists or cannot be created.
 * @param file The content of the cluster file, which the report includes; null if there is none.
 */
export async function writeReport(path: string, verdict: Verdict, file: ClusterFile | null): Promise<void> {
  const { alarms, unknown, cluster, diskTimes } = verdict;
  const { version, node } = hostStatus(undefined);
  const report = {
    made: new Date(systemClock.wallMillis()).toISOString(),
    version,
    node,
    system: `${process.platform} ${process.arch}`,
    alarms: alarms.map(({ detail: _, ...alarm }) => alarm),
    unknown,
    diskTimes,
    cluster: reportOf(cluster),
    clusterFile: file,
  };
  await createFile(path, `${JSON.stringify(report, null, 2)}\n`);
}
