/** Measures key-value writes on local clusters, for benchmarks that compare several clusters in turn. */
import assert from 'node:assert/strict';
import { Client } from '../src/node/client/client.ts';
import { Cluster, type ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { commandTarget } from '../src/tools/load/command-target.ts';
import { totalCpuSeconds } from '../src/tools/load/cpu.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { keyValueWorkload } from '../src/tools/load/workload.ts';

const VALUE_BYTES = 256;
const LOAD = { queueDepth: 1000, rate: null, batch: 1, warmupSeconds: 0.5 };

export interface Subject {
  readonly cluster: Cluster;
  readonly client: Client;
}

export interface Writes {
  readonly throughput: number;
  /** Processor time of the servers and of this process for each write. */
  readonly cpuMicros: number;
}

/** Starts a cluster with one worker and a client for each set of options, calls `use`, and stops the clusters. */
export async function withSubjects(
  [kind, ...others]: readonly ClusterOptions[],
  use: (subjects: readonly Subject[]) => Promise<void>,
): Promise<void> {
  if (kind === undefined) return await use([]);
  await Cluster.with({ workers: 1, ...kind }, async (cluster) => {
    const tls = kind.tls === true ? await cluster.certify('client', 'shop') : undefined;
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address), tls });
    await withSubjects(others, (subjects) => use([{ cluster, client }, ...subjects]));
  });
}

export async function measureWrites({ cluster, client }: Subject, seconds: number): Promise<Writes> {
  const pids = [process.pid, ...[...cluster.scribes, ...cluster.workers].map(({ id }) => cluster.process(id).pid)];
  let before = 0;
  const onStart = (): void => {
    before = totalCpuSeconds(pids);
  };
  const target = commandTarget({ service: client, command: keyValueWorkload(VALUE_BYTES), batch: 1 });
  const { throughput, acknowledged, errors } = await runLoad(target, { ...LOAD, seconds, onStart });
  assert.deepEqual(errors, {});
  return { throughput: Math.round(throughput), cpuMicros: ((totalCpuSeconds(pids) - before) * 1e6) / acknowledged };
}
