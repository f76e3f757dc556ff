/**
 * The demonstration that `npm start` runs. It appends to a replicated log on three nodes for some seconds, and kills the
 * leading node with SIGKILL halfway through. Afterwards it reads the log from the other two, and compares every record.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { NamedLogs } from '../../apps/logs/client/named-logs.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { awaitLeader, firstCluster } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import { Client } from '../../node/client/client.ts';
import type { LocalCluster } from '../cluster/local-cluster.ts';
import { runLoad } from '../load/load.ts';
import { logTarget } from '../load/log-target.ts';
import { Acknowledgements } from '../load/readback.ts';
import type { Recorded, Recorder } from '../load/recorder.ts';
import { appendWorkload } from '../load/workload.ts';

export interface DemonstrationOptions {
  /** Nodes that run named logs. */
  readonly cluster: LocalCluster;
  readonly seconds: number;
  /** The number of calls in flight. */
  readonly queueDepth: number;
  readonly blockSize: number;
  readonly onProgress: (recorder: Recorder, second: number) => void;
  readonly onKill: (nodeId: string, pid: number) => void;
  readonly signal: AbortSignal;
}

export interface Demonstration {
  readonly recorded: Recorded;
  readonly leaderBefore: string;
  readonly leaderAfter: string;
  readonly acknowledged: number;
  /** How many of the acknowledged records were read back, each at its index and with its bytes. */
  readonly found: number;
}

const interrupted = () => new ScriptoriumError('ABORTED', 'the demonstration was interrupted');

async function leaderOf({ workers, tls }: LocalCluster, signal: AbortSignal): Promise<string> {
  const { security, release } = await openSecurity(tls);
  const addresses = workers.map(({ address }) => address);
  const leader = await awaitLeader(addresses, { access: firstCluster(security), signal }).finally(release);
  return leader.workerId;
}

export async function demonstrate(options: DemonstrationOptions): Promise<Demonstration> {
  const { cluster, seconds, queueDepth, onProgress, signal } = options;
  await leaderOf(cluster, signal);
  await using client = await Client.connect({
    workers: cluster.workers.map(({ address }) => address),
    tls: cluster.tls,
  });
  const log = new NamedLogs(client).log('main');
  const acknowledgements = new Acknowledgements();
  const record = appendWorkload(options.blockSize);
  const target = logTarget(log, record, 1, (index, sequence) => acknowledgements.add(index, sequence, 1));

  const killLeader = async (): Promise<string> => {
    await delay((seconds * 1000) / 2, undefined, { signal });
    const id = await leaderOf(cluster, signal);
    options.onKill(id, cluster.process(id).pid);
    cluster.process(id).kill('SIGKILL');
    return id;
  };
  const [recorded, leaderBefore] = await Promise.all([
    runLoad(target, { queueDepth, rate: null, batch: 1, seconds, warmupSeconds: 0, onProgress, signal }),
    killLeader().catch((error) => (signal.aborted ? '' : Promise.reject(error))),
  ]);
  if (signal.aborted) throw interrupted();

  const leaderAfter = await leaderOf(cluster, signal);
  const buffer = record(0);
  const { acknowledged, found } = await acknowledgements
    .readBackLog(log, (sequence) => record(sequence, buffer), signal)
    .catch((error) => Promise.reject(signal.aborted ? interrupted() : error));
  return { recorded, leaderBefore, leaderAfter, acknowledged, found };
}
