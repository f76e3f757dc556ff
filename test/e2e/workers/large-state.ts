/** With ten million entries and 1 GiB of values: what a snapshot does to writes, and how soon a new worker is ready. */
import assert from 'node:assert/strict';
import { pause } from '../../../src/base/clock.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { commandTarget } from '../../../src/tools/load/command-target.ts';
import { runLoad } from '../../../src/tools/load/load.ts';
import { keyValueWorkload } from '../../../src/tools/load/workload.ts';
import { callers, command, connect, LONG_DEADLINE } from './load.ts';

const ENTRIES = 10_000_000;
const KEYS = 1024 * 1024;
const VALUE = Buffer.alloc(1024, 'v');
const BATCH = 256;
const RATE = 5000;
const OPTIONS = {
  workers: 2,
  workerNodeFlags: ['--max-old-space-size=4096'],
  workerFlags: ['--snapshot-log-mib', '0', '--election-timeout-millis', '2000'],
};

/** Milliseconds from the start of the process until it has applied all that is committed. */
async function restart(cluster: Cluster, id: string, index: number): Promise<number> {
  await cluster.process(id).killHard();
  const start = performance.now();
  await cluster.startWorker(id);
  while (((await cluster.workerStatus(id))?.appliedIndex ?? 0) < index) await pause(50);
  return performance.now() - start;
}

/** `machine`: path of the state machine's module; default: the key-value store. */
export const largeState = (machine?: string): Promise<void> =>
  Cluster.with({ ...OPTIONS, ...(machine !== undefined && { machine }) }, async (cluster) => {
    await using client = await connect(cluster);
    const small = new Array(BATCH).fill(command('incr', 'n'));
    let written = 0;
    await callers(
      8,
      () => written < ENTRIES,
      () => {
        const first = written;
        written += BATCH;
        return client.proposeBatch(
          first < KEYS ? small.map((_, at) => command('set', `key:${first + at}`, VALUE)) : small,
          LONG_DEADLINE,
        );
      },
    );
    const leader = await cluster.leader();
    const { id } = cluster.workers.find((worker) => worker !== leader)!;
    const replayMillis = await restart(cluster, id, written);
    const { logBytes } = (await cluster.scribeStatus('a'))!;
    const [entries, megabytes] = [1000 * written, logBytes / 1000].map((amount) => Math.round(amount / replayMillis));
    console.log(`new worker from the log: ${entries} entries/s, ${megabytes} MB/s, ${Math.round(replayMillis)} ms`);

    const measure = async (what: string, seconds: number, signal?: AbortSignal): Promise<number> => {
      const target = commandTarget({ service: client, command: keyValueWorkload(256), batch: 1 });
      const load = {
        outstanding: 1000,
        rate: RATE,
        batch: 1,
        seconds,
        warmupSeconds: signal === undefined ? 5 : 0,
        ...(signal && { signal }),
      };
      const { latencyMicros, longestGapMicros, seconds: measured } = await runLoad(target, load);
      const [p99, gap] = [latencyMicros.p99, longestGapMicros].map((micros) => (micros / 1000).toFixed(1));
      console.log(`${RATE} writes/s ${what}, ${Math.round(measured)} s: p99 ${p99} ms, longest gap ${gap} ms`);
      return latencyMicros.p99;
    };
    const before = await measure('before a snapshot', 45);
    const taken = new AbortController();
    const taking = scriptorium('snapshot', 'take', '--cluster', cluster.clusterFile).finally(() => taken.abort());
    const during = await measure('while one is taken', 3600, taken.signal);
    assert.equal((await taking).code, 0, (await taking).stderr);
    const after = await measure('after it', 45); // the speed of a shared machine drifts
    console.log(`a snapshot makes p99 ${((2 * during) / (before + after)).toFixed(2)} times as long`);

    const { snapshot, commitIndex } = (await cluster.scribeStatus('a'))!;
    const millis = await restart(cluster, id, commitIndex);
    const rest = commitIndex - snapshot!.index;
    console.log(
      `new worker from the snapshot and ${rest} entries: ${Math.round(snapshot!.bytes / 1000 / millis)} MB/s, ${Math.round(millis)} ms`,
    );
  });
