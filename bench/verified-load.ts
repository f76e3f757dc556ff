/**
 * `npm run bench -- verified-load [ROUNDS] [RATE]` measures what verification costs the load generator of `stress`. The
 * same appends run at the same rate, in turns with and without it. The figure is all processor time of this process,
 * from the connection to the last check, with the reads of all three copies. The servers have processes of their own.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { median } from '../src/base/statistics.ts';
import { ANYBODY } from '../src/net/rpc/status-queries.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { Values } from '../src/tools/load/values.ts';
import { batchOf, meanAppendBytesOf, meanBatchOf, meanRecordBytesOf } from '../src/tools/stress/records/plan.ts';
import { openRecords } from '../src/tools/stress/records/workload.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

const GIBIBYTE = 1024 ** 3;
const SECONDS = 6;
const OPTIONS = {
  seed: 1,
  rate: Number(process.argv[3] ?? 7500),
  blockSizes: [256, 65_536],
  queueDepth: 256,
  compressibility: 0,
  bytesPerScribe: 2 * GIBIBYTE,
};

/** Runs a load, and resolves with the number of bytes that were acknowledged. */
type Load = (workers: readonly string[]) => Promise<number>;

const plain: Load = async (workers) => {
  await using client = await Client.connect({ workers });
  const logs = new NamedLogs(client);
  const appenders = OPTIONS.blockSizes.map((blockSize) => {
    const log = logs.log(`plain-${blockSize}`);
    const values = new Values({ seed: OPTIONS.seed, blockSize });
    const records = Array.from({ length: batchOf(blockSize) }, () => Buffer.alloc(blockSize));
    return (number: number) => log.appendBatch(records.map((it, at) => values.make(number * records.length + at, it)));
  });
  const target = { caller: () => (number: number) => appenders[number % appenders.length]!(number), acknowledged() {} };
  const rate = OPTIONS.rate / meanBatchOf(OPTIONS);
  const { acknowledged } = await runLoad(target, { ...OPTIONS, rate, batch: 1, seconds: SECONDS, warmupSeconds: 0 });
  return acknowledged * meanAppendBytesOf(OPTIONS);
};

const verified: Load = async (workers) => {
  const target = { workers, access: ANYBODY, tls: undefined, prefix: '' };
  // A failed check also makes `finish` reject.
  const workload = await openRecords(OPTIONS, { target, observe() {}, fail() {} });
  workload.start();
  await pause(1000 * SECONDS);
  await workload.finish().finally(() => workload.close(true));
  return workload.stats()['records: acknowledged']! * meanRecordBytesOf(OPTIONS);
};

const workerFlags = ['--flushing', JSON.stringify({ flushMillis: 2000 })];
await Cluster.with({ machine: 'scriptorium/logs', workers: 1, workerFlags }, async (cluster) => {
  const workers = cluster.workers.map(({ address }) => address);
  await using client = await Client.connect({ workers });
  const logs = new NamedLogs(client);
  const [without, including] = await inTurn([plain, verified], { rounds: roundsAsked(3) }, async (load) => {
    const before = process.cpuUsage();
    const bytes = await load(workers);
    const { user, system } = process.cpuUsage(before);
    for await (const name of logs.list()) await logs.log(name).delete();
    const seconds = (user + system) / 1e6 / (bytes / GIBIBYTE);
    console.log(`${load.name}: ${(bytes / 2 ** 20 / SECONDS).toFixed(1)} MiB/s, ${seconds.toFixed(1)} s for a GiB`);
    return seconds;
  });
  console.log(
    `processor seconds for a GiB: ${median(without!)!.toFixed(1)} without verification, ` +
      `${median(including!)!.toFixed(1)} with it; ${medianRatio(including!, without!).toFixed(2)} times as much`,
  );
});
