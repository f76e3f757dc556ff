/**
 * `npm run bench -- large-state [ENTRIES]` measures how the cost of a typed machine grows with its state, by default a
 * million small accounts. The baseline is the same accounts in a plain `Map`, which `v8.serialize` writes.
 *
 * A cluster of one node is filled, and takes two snapshots while one caller keeps writing. The node is then killed and
 * started again. Each of these two lives is a process of its own, and so is the baseline. The time of a snapshot is that
 * of the command `scriptorium snapshot take`, and the time of the restart includes the start of Node.js. Exits with 1 if
 * a ratio misses its target.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { startNode } from '../src/index.ts';
import { scriptorium } from '../src/tools/cluster/command.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import machine, { type Account, OPENED_AT_ONCE, openAccounts, totalOf } from './typed/accounts.ts';

const LONG = { deadlineMillis: 300_000 };
const MEBIBYTE = 1024 * 1024;

const entries = Number(process.argv[2] ?? 1_000_000);
if (!Number.isSafeInteger(entries / OPENED_AT_ONCE) || entries <= 0)
  throw new Error(`the number of entries must be a multiple of ${OPENED_AT_ONCE}`);

async function millisOf(work: () => unknown): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

async function firstLife(directory: string) {
  const node = await startNode({ directory, machine });
  await node.ready();
  const emptyBytes = process.memoryUsage.rss();
  for (let from = 0; from < entries; from += OPENED_AT_ONCE) await node.commands.open(from, LONG);
  const scanMillis = await millisOf(() => node.queries.total(undefined, LONG));
  let isWriting = true;
  let longestWriteMillis = 0;
  const write = async (): Promise<void> => {
    for (let id = 0; isWriting; id = (id + 1) % entries)
      longestWriteMillis = Math.max(longestWriteMillis, await millisOf(() => node.commands.pay(id, LONG)));
  };
  const snapshot = async (): Promise<void> => {
    const { code, stderr } = await scriptorium('snapshot', 'take', '--cluster', join(directory, 'cluster.json'));
    if (code !== 0) throw new Error(`no snapshot: ${stderr}`);
  };
  const writing = write();
  const firstMillis = await millisOf(snapshot);
  const secondMillis = await millisOf(snapshot);
  isWriting = false;
  await writing;
  const peakBytes = 1024 * process.resourceUsage().maxRSS - emptyBytes;
  return { scanMillis, firstMillis, secondMillis, longestWriteMillis, peakBytes };
}

async function secondLife(directory: string) {
  const node = await startNode({ directory, machine });
  await node.ready(LONG);
  const size = await node.queries.size(undefined, LONG);
  if (size !== entries) throw new Error(`the restarted node has ${size} of ${entries} accounts`);
  return { restartMillis: performance.now() };
}

async function baseline() {
  const before = process.memoryUsage.rss();
  const accounts = new Map<string, Account>();
  for (let from = 0; from < entries; from += OPENED_AT_ONCE) openAccounts(accounts, from);
  const bytes = process.memoryUsage.rss() - before;
  const scanMillis = await millisOf(() => totalOf(accounts));
  let serialized: Buffer;
  const serializeMillis = await millisOf(() => {
    serialized = serialize(accounts);
  });
  return { bytes, scanMillis, serializeMillis, deserializeMillis: await millisOf(() => deserialize(serialized)) };
}

const PARTS = { firstLife, secondLife, baseline };
type Part = keyof typeof PARTS;

/** Runs a part in a new process, and kills that process once it has reported its figures. */
async function run<Name extends Part>(
  name: Name,
  directory: string,
): Promise<Awaited<ReturnType<(typeof PARTS)[Name]>>> {
  const child = fork(new URL(import.meta.url), [String(entries), name, directory]);
  const exit = once(child, 'exit');
  const [figures] = await Promise.race([once(child, 'message'), exit.then(() => [null])]);
  child.kill('SIGKILL');
  await exit;
  if (figures === null) throw new Error(`the process of ${name} has ended without its figures`);
  return figures;
}

function report(what: string, value: number, beside: string, base: number, unit: string, target: number): void {
  const ratio = value / base;
  const figures = `${value.toFixed(0)} ${unit}, ${ratio.toFixed(2)} × ${beside} (${base.toFixed(0)} ${unit})`;
  console.log(`${what}: ${figures}; target ${target} ×${ratio > target ? ': MISSED' : ''}`);
  if (ratio > target) process.exitCode = 1;
}

async function compare(directory: string): Promise<void> {
  const ours = await run('firstLife', directory);
  const { restartMillis } = await run('secondLife', directory);
  const plain = await run('baseline', directory);
  report('first snapshot', ours.firstMillis, 'v8.serialize', plain.serializeMillis, 'ms', 4);
  report('second snapshot', ours.secondMillis, 'the first', ours.firstMillis, 'ms', 0.25);
  report('peak memory above the empty node', ours.peakBytes / MEBIBYTE, 'the Map', plain.bytes / MEBIBYTE, 'MiB', 2);
  report('a query that sums all entries', ours.scanMillis, 'the Map', plain.scanMillis, 'ms', 4);
  report('restart after a kill', restartMillis, 'v8.deserialize', plain.deserializeMillis, 'ms', 1.5);
  console.log(`longest write during the snapshots: ${ours.longestWriteMillis.toFixed(0)} ms`);
}

const [part, partDirectory] = process.argv.slice(3);
if (part !== undefined && partDirectory !== undefined) {
  process.on('disconnect', () => process.exit());
  process.send!(await PARTS[part as Part](partDirectory));
} else {
  const scratch = scratchDirectory();
  await compare(join(scratch.path, 'node')).finally(() => scratch.remove());
}
