/** One round of key-value writes against a cluster of this machine, for benchmarks that compare clusters in turn. */
import assert from 'node:assert/strict';
import type { Client } from '../src/node/client/client.ts';
import type { Cluster } from '../src/tools/cluster/cluster.ts';
import { commandTarget } from '../src/tools/load/command-target.ts';
import { totalCpuSeconds } from '../src/tools/load/cpu.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { keyValueWorkload } from '../src/tools/load/workload.ts';

const VALUE_BYTES = 256;
const LOAD = { outstanding: 1000, rate: null, batch: 1, warmupSeconds: 0.5 };

/** `cpuMicros`: processor time of the servers and of this process for each write. */
export async function measureWrites(
  { cluster, client }: { readonly cluster: Cluster; readonly client: Client },
  seconds: number,
): Promise<{ throughput: number; cpuMicros: number }> {
  const pids = [process.pid, ...[...cluster.scribes, ...cluster.workers].map(({ id }) => cluster.process(id).pid)];
  let before = 0;
  const onStart = (): void => {
    before = totalCpuSeconds(pids);
  };
  const target = commandTarget({ service: client, command: keyValueWorkload(VALUE_BYTES), batch: 1 });
  const { throughput, acknowledged, errors } = await runLoad(target, { ...LOAD, seconds, onStart });
  assert.deepEqual(errors, {});
  return { throughput, cpuMicros: ((totalCpuSeconds(pids) - before) * 1e6) / acknowledged };
}
