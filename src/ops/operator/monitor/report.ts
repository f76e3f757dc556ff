/**
 * Writes what a bug report needs into one file of JSON. Servers tell neither keys nor commands, with one exception: errors of
 * the state machine may quote a command. So of an error only the code is kept. A digest is left out, because a short state
 * can be guessed from it. For the same reasons there are no logs, but the events that the servers remember.
 */

import { systemClock } from '../../../base/clock.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import { statsOf, TOP_LEVEL_STATS } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { ClusterFile } from '../files/cluster-file.ts';
import { createFile } from '../files/directories.ts';
import { codeOf } from '../health/facts.ts';
import type { Verdict } from './check.ts';

const codeOnly = (error: string | null): string | null => (error === null ? null : codeOf(error));

const MAX_STATS_DEPTH = 4;

/** The texts and lists among the statistics of a service may be users' data, such as the names of logs. */
function numbersIn(stats: unknown, depth = 0): unknown {
  if (typeof stats === 'number' || typeof stats === 'boolean' || stats === null) return stats;
  if (typeof stats !== 'object' || Array.isArray(stats) || depth === MAX_STATS_DEPTH) return undefined;
  return Object.fromEntries(Object.entries(stats).map(([name, value]) => [name, numbersIn(value, depth + 1)]));
}

function withoutQuotes(worker: WorkerStatus): object {
  const { digests: _, notReady, snapshots, deploy, ...rest } = worker;
  return {
    ...rest,
    ...Object.fromEntries(TOP_LEVEL_STATS.map((name) => [name, numbersIn(statsOf(worker, name))])),
    services: numbersIn(worker.services),
    machineSettings: undefined, // they are the user's data; the hash `code` shows whether workers have the same
    alarms: undefined, // the report lists them once, without the texts of errors
    notReady: codeOnly(notReady),
    snapshots: { ...snapshots, lastError: codeOnly(snapshots.lastError) },
    deploy: deploy && { ...deploy, refusal: codeOnly(deploy.refusal) },
  };
}

/** Rejects if the file exists or cannot be made. `file`: the cluster file, if there is one. */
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
    cluster: {
      ...cluster,
      scribes: cluster.scribes.map((scribe) => ({ ...scribe, alarms: undefined })),
      workers: cluster.workers.map(withoutQuotes),
    },
    clusterFile: file,
  };
  await createFile(path, `${JSON.stringify(report, null, 2)}\n`);
}
