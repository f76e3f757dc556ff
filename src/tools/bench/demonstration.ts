/**
 * The demonstration that `npm start` runs. It writes to a local cluster for some seconds, and kills the leader with
 * SIGKILL halfway through. Afterwards it looks for every acknowledged entry on the scribes' disks.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { ScriptoriumError } from '../../base/errors.ts';
import { awaitLeader } from '../../net/rpc/status-queries.ts';
import { Client } from '../../node/client/client.ts';
import { readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import type { LocalCluster } from '../cluster/local-cluster.ts';
import { commandTarget } from '../load/command-target.ts';
import { runLoad } from '../load/load.ts';
import { Acknowledgements, type ReadBack } from '../load/readback.ts';
import type { Recorded, Recorder } from '../load/recorder.ts';
import { keyValueWorkload } from '../load/workload.ts';

export interface DemonstrationOptions {
  readonly cluster: LocalCluster;
  readonly seconds: number;
  /** The number of calls in flight. */
  readonly queueDepth: number;
  readonly blockSize: number;
  readonly onProgress: (recorder: Recorder, second: number) => void;
  readonly onKill: (workerId: string, pid: number) => void;
  readonly signal: AbortSignal;
}

export interface Demonstration {
  readonly recorded: Recorded;
  readonly leaderBefore: string;
  readonly leaderAfter: string;
  /** How many of the acknowledged entries were found on a commit quorum of scribes. */
  readonly readBack: ReadBack;
}

export async function demonstrate(options: DemonstrationOptions): Promise<Demonstration> {
  const { cluster, seconds, queueDepth, onProgress, signal } = options;
  const workers = cluster.workers.map(({ address }) => address);
  const leader = await awaitLeader(workers, { signal });
  const client = await Client.connect({ workers, clusterId: cluster.clusterId });
  const acknowledgements = new Acknowledgements();
  const command = keyValueWorkload(options.blockSize);
  try {
    const onAcknowledged = acknowledgements.add.bind(acknowledgements);
    const target = commandTarget({ service: client, command, batch: 1, onAcknowledged });
    const load = runLoad(target, { queueDepth, rate: null, batch: 1, seconds, warmupSeconds: 0, onProgress, signal });
    const killed = delay((seconds * 1000) / 2, undefined, { signal }).then(
      () => {
        options.onKill(leader.workerId, cluster.process(leader.workerId).pid);
        cluster.process(leader.workerId).kill('SIGKILL');
      },
      () => {}, // The demonstration was aborted, so the leader is not killed.
    );
    const [recorded] = await Promise.all([load, killed]);
    if (signal.aborted) throw new ScriptoriumError('ABORTED', 'the demonstration was interrupted');
    const after = await awaitLeader(workers, { signal });
    const readBack = await acknowledgements.readBack(await readClusterFile(cluster.clusterFile), command);
    return { recorded, leaderBefore: leader.workerId, leaderAfter: after.workerId, readBack };
  } finally {
    await client.close();
  }
}
