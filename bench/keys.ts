/**
 * `npm run bench -- keys [SECONDS [RESULT [RATE]]]` sends calls with new idempotency keys to an embedded node that has
 * the default options. By default it sends 5,000 calls a second for 600 seconds. RESULT is the command of
 * typed/receipts.ts to call: `receipt` (the default), `number` or `noise`. The node is a cluster of one in this process,
 * so the memory is that of application, worker and scribe together.
 *
 * A snapshot adds to the memory. The log may not grow enough to make one due, so the benchmark asks for a
 * snapshot after half and after three quarters of the time. It also repeats old calls, to check that their keys are
 * remembered. Exits with 1 if a call fails, if a repeat runs again, or if the process ever has more than 512 MiB.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { pause } from '../src/base/clock.ts';
import { formatBytes, formatCount, formatFailures, formatSpan } from '../src/base/format.ts';
import { isScriptoriumError, startNode } from '../src/index.ts';
import { residentBytes } from '../src/node/machine/memory/process-memory.ts';
import { scriptorium } from '../src/tools/cluster/command.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import machine from './typed/receipts.ts';

const TARGET_BYTES = 512 * 1024 * 1024;
const TICK_MILLIS = 5;
/** After a stall the load catches up, but with no more than this many calls in flight. */
const MAX_IN_FLIGHT = 2000;
const LINES = 20;
const SNAPSHOTS_AT = [1 / 2, 3 / 4];
/** One call of each second is repeated this much later, which is just within the default window. */
const REPEAT_MILLIS = 110_000;
const DEADLINE_MILLIS = 60_000;

const seconds = Number(process.argv[2] ?? 600);
const command = (process.argv[3] ?? 'receipt') as keyof typeof machine.definition.commands;
const rate = Number(process.argv[4] ?? 5000);
if (!(seconds > 0 && command in machine.definition.commands && rate >= 1))
  throw new Error('give SECONDS, then receipt, number or noise, and then RATE');

const scratch = scratchDirectory();
const directory = join(scratch.path, 'node');
const node = await startNode({ directory, machine, electionTimeoutMillis: 5000 });
const counts = { sent: 0, answered: 0, inFlight: 0, repeats: 0 };
const failures: Record<string, number> = {};
const samples: { readonly key: string; readonly result: unknown; readonly sentMillis: number }[] = [];
const input = { item: 'item-12345', count: 2 };

const order = (idempotencyKey: string): Promise<unknown> =>
  node.commands[command](input, { idempotencyKey, deadlineMillis: DEADLINE_MILLIS });

function fail(error: unknown): void {
  const code = isScriptoriumError(error) ? error.code : String(error);
  failures[code] = (failures[code] ?? 0) + 1;
}

async function send(isSample: boolean): Promise<void> {
  const key = randomUUID();
  const sentMillis = performance.now();
  counts.inFlight++;
  try {
    const result = await order(key);
    counts.answered++;
    if (isSample) samples.push({ key, result, sentMillis });
  } catch (error) {
    fail(error);
  }
  counts.inFlight--;
}

async function repeatOldest(): Promise<void> {
  const { key, result } = samples.shift()!;
  counts.repeats++;
  await order(key).then((again) => isDeepStrictEqual(again, result) || fail('a repeat that ran again'), fail);
}

async function printLine(elapsedMillis: number): Promise<void> {
  const bounds = (await node.status()).worker?.bounds ?? [];
  const used = (name: string): number => bounds.find((bound) => bound.name === name)?.used ?? 0;
  const keys = used('idempotency-keys');
  const perKey = keys === 0 ? 0 : used('idempotency-bytes') / keys;
  const alarms = node.alarms.map(({ code }) => code).join(', ') || 'none';
  console.log(
    `${formatSpan(elapsedMillis)}: ${formatCount(counts.answered)} calls, failures: ${formatFailures(failures)}; ` +
      `process ${formatBytes(process.memoryUsage.rss())} (${formatBytes(residentBytes())} without mapped files); ` +
      `${formatCount(keys)} keys in their window, ` +
      `${formatCount(perKey)} bytes each; alarms: ${alarms}`,
  );
}

async function snapshot(): Promise<void> {
  const start = performance.now();
  const { code, stdout, stderr } = await scriptorium('snapshot', 'take', '--cluster', join(directory, 'cluster.json'));
  if (code !== 0) throw new Error(`no snapshot: ${stderr}`);
  console.log(`  after ${formatSpan(performance.now() - start)}: ${stdout.trim()}`);
}

try {
  await node.ready();
  await printLine(0);
  const start = performance.now();
  const background: Promise<void>[] = [];
  let lines = 0;
  let snapshots = 0;
  while (counts.sent < seconds * rate) {
    await pause(TICK_MILLIS);
    const now = performance.now();
    const due = Math.min((now - start) / 1000, seconds) * rate;
    while (counts.sent < due && counts.inFlight < MAX_IN_FLIGHT) void send(counts.sent++ % rate === 0);
    if (now - (samples[0]?.sentMillis ?? now) > REPEAT_MILLIS) background.push(repeatOldest());
    const progress = counts.sent / (seconds * rate);
    if (progress >= (SNAPSHOTS_AT[snapshots] ?? Infinity)) {
      snapshots++;
      background.push(snapshot().catch(fail));
    }
    if (progress * LINES >= lines + 1) {
      lines++;
      background.push(printLine(now - start));
    }
  }
  while (counts.inFlight > 0) await pause(TICK_MILLIS);
  const reached = (1000 * counts.answered) / (performance.now() - start);
  await Promise.all(background);
  const peakBytes = 1024 * process.resourceUsage().maxRSS;
  console.log(
    `${formatCount(reached)} calls a second, and ${counts.repeats} repeats; failures: ${formatFailures(failures)}`,
  );
  console.log(`the process had at most ${formatBytes(peakBytes)} (target: ${formatBytes(TARGET_BYTES)})`);
  if (Object.keys(failures).length > 0 || peakBytes > TARGET_BYTES) process.exitCode = 1;
} finally {
  await node.stop();
  scratch.remove();
}
