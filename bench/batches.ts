/**
 * `npm run bench -- batches [BYTES] [MIB]` reads a named log from the scribes in turns with `read` and `readBatches`.
 * It prints the rate and the client's processor time of each, and their ratios. By default, the log has 128 MiB of
 * records of 256 bytes.
 */

import { randomBytes } from 'node:crypto';
import type { NamedLog } from '../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';

const MEBIBYTE = 1024 * 1024;
const RECORD_BYTES = Number(process.argv[2] ?? 256);
const APPEND = Array.from({ length: Math.ceil(65_536 / RECORD_BYTES) }, () => randomBytes(RECORD_BYTES));
const APPENDS = Math.ceil((Number(process.argv[3] ?? 128) * MEBIBYTE) / (APPEND.length * RECORD_BYTES));
const LOG_BYTES = APPENDS * APPEND.length * RECORD_BYTES;
const APPENDS_IN_FLIGHT = 32;
const TURNS = 3;

interface Turn {
  readonly mebibytesPerSecond: number;
  readonly secondsPerGibibyte: number;
}

async function oneByOne(log: NamedLog): Promise<number> {
  let bytes = 0;
  for await (const record of log.read()) bytes += record.bytes.length;
  return bytes;
}

async function inBatches(log: NamedLog): Promise<number> {
  let bytes = 0;
  for await (const batch of log.readBatches()) for (const record of batch) bytes += record.bytes.length;
  return bytes;
}

async function measure(read: () => Promise<number>): Promise<Turn> {
  const usageBefore = process.cpuUsage();
  const since = performance.now();
  const bytes = await read();
  const seconds = (performance.now() - since) / 1000;
  const { user, system } = process.cpuUsage(usageBefore);
  if (bytes !== LOG_BYTES) throw new Error(`read ${bytes} bytes instead of ${LOG_BYTES}`);
  const mebibytes = bytes / MEBIBYTE;
  return { mebibytesPerSecond: mebibytes / seconds, secondsPerGibibyte: (user + system) / 1e6 / (mebibytes / 1024) };
}

/** Prints the turn with the median rate, and returns it. */
function report(name: string, turns: readonly Turn[]): Turn {
  const median = turns.toSorted((one, other) => one.mebibytesPerSecond - other.mebibytesPerSecond)[TURNS >> 1]!;
  const rate = `${median.mebibytesPerSecond.toFixed(0)} MiB/s`;
  console.log(`${name}: ${rate}, ${median.secondsPerGibibyte.toFixed(2)} s of the client's processor time for a GiB`);
  return median;
}

await Cluster.with({ workers: 1, machine: 'scriptorium/logs' }, async (cluster) => {
  await using client = await Client.connect({ workers: [(await cluster.leader()).address] });
  const log = new NamedLogs(client, { deadlineMillis: 60_000 }).log('records');
  let left = APPENDS;
  const append = async (): Promise<void> => {
    while (left-- > 0) await log.appendBatch(APPEND);
  };
  await Promise.all(Array.from({ length: APPENDS_IN_FLIGHT }, append));
  const singleTurns: Turn[] = [];
  const batchTurns: Turn[] = [];
  for (let turn = 0; turn < TURNS; turn++) {
    singleTurns.push(await measure(() => oneByOne(log)));
    batchTurns.push(await measure(() => inBatches(log)));
  }
  const single = report('read', singleTurns);
  const batches = report('readBatches', batchTurns);
  const rate = (batches.mebibytesPerSecond / single.mebibytesPerSecond).toFixed(2);
  const time = (batches.secondsPerGibibyte / single.secondsPerGibibyte).toFixed(2);
  console.log(`batches have ${rate} times the rate, and take ${time} times the processor time`);
});
