/**
 * `npm run bench -- catch-up [ROUNDS]` measures how much a reader of an old named log delays small appends at a fixed
 * rate. It also compares reading directly from the scribes with reading through a worker. The reader runs in its own
 * thread, so that it does not disturb the writer's timing.
 */
import { once } from 'node:events';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { pause } from '../src/base/clock.ts';
import { median } from '../src/base/statistics.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

const MEBIBYTE = 2 ** 20;
const OLD_MEBIBYTES = 192;
const OLD_RECORD = Buffer.alloc(64 * 1024, 'old');
const SMALL_RECORD = Buffer.alloc(256);
const APPENDS = 1000;
const APART_MILLIS = 4;
const OPTIONS = { deadlineMillis: 60_000 };
const READERS = ['none', 'from the scribes', 'through the worker'] as const;

/** Reads the old log again and again for the length of one round. Resolves to the number of bytes read. */
async function readForRound(logs: NamedLogs): Promise<number> {
  const end = performance.now() + APPENDS * APART_MILLIS;
  for (let bytes = 0; ; )
    for await (const record of logs.log('old').read()) {
      bytes += record.bytes.length;
      if (performance.now() >= end) return bytes;
    }
}

/** Runs in the reader's thread. Each message starts a round, and is answered with the number of bytes read. */
async function serveReads(): Promise<void> {
  const client = await Client.connect({ workers: [workerData] });
  const withoutReadTokens = Object.assign(await Client.connect({ workers: [workerData] }), { readRanges: undefined });
  parentPort?.on('message', async (reader: (typeof READERS)[number]) => {
    const logs = new NamedLogs(reader === 'from the scribes' ? client : withoutReadTokens, OPTIONS);
    parentPort?.postMessage(reader === 'none' ? 0 : await readForRound(logs));
  });
}

/** Appends at a fixed rate, without waiting for earlier appends. Resolves to the p99 latency in milliseconds. */
async function appendAtFixedRate(logs: NamedLogs): Promise<number> {
  const log = logs.log('small');
  const start = performance.now();
  const appends: Promise<number>[] = [];
  while (appends.length < APPENDS) {
    const early = start + appends.length * APART_MILLIS - performance.now();
    if (early > 0) await pause(early);
    const since = performance.now();
    appends.push(log.append(SMALL_RECORD).then(() => performance.now() - since));
  }
  return (await Promise.all(appends)).sort((one, other) => one - other)[Math.floor(0.99 * APPENDS)]!;
}

async function measure(cluster: Cluster): Promise<void> {
  const { address } = await cluster.leader();
  await using client = await Client.connect({ workers: [address] });
  const logs = new NamedLogs(client, OPTIONS);
  console.error(`writing ${OLD_MEBIBYTES} MiB`);
  for (let bytes = 0; bytes < OLD_MEBIBYTES * MEBIBYTE; bytes += 12 * OLD_RECORD.length)
    await logs.log('old').appendBatch(Array(12).fill(OLD_RECORD));
  const thread = new Worker(new URL(import.meta.url), { workerData: address });
  const results = await inTurn(READERS, { rounds: roundsAsked(5), alternates: true }, async (reader) => {
    console.error(`reader: ${reader}`);
    thread.postMessage(reader);
    const [p99, [bytes]] = await Promise.all([appendAtFixedRate(logs), once(thread, 'message')]);
    return { p99, speed: (1000 * bytes) / MEBIBYTE / (APPENDS * APART_MILLIS) };
  }).finally(() => thread.terminate());
  const of = (position: number, field: 'p99' | 'speed'): number[] => results.at(position)!.map((it) => it[field]);
  for (const [position, reader] of READERS.entries()) {
    const p99 = of(position, 'p99');
    const speed = of(position, 'speed');
    const appends = `p99 of appends ${median(p99)?.toFixed(1)} ms (${medianRatio(p99, of(0, 'p99')).toFixed(2)} ×)`;
    const reads = `${median(speed)?.toFixed(0)} MiB/s (${medianRatio(speed, of(-1, 'speed')).toFixed(2)} ×)`;
    console.log(`reader ${reader}: ${appends}, ${reads}`);
  }
}

await (isMainThread ? Cluster.with({ workers: 1, machine: 'scriptorium/logs' }, measure) : serveReads());
