/**
 * `npm run bench -- idle-shards [SHARDS]` measures what an idle shard costs each node. Two clusters of three embedded
 * nodes rest side by side: one with only `machine`, and one with SHARDS further shards (default 8). Exits with 1 if a goal
 * is missed.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pause } from '../src/base/clock.ts';
import { freePorts } from '../src/net/free-ports.ts';
import type { IdleNode, Usage } from './shards/idle-node.ts';

const SHARDS = Number(process.argv[2] ?? 8);
const GOAL = { memory: 0.35, percentFor64: 10 };
/** New scribes prepare their segments after a minute, and V8 is still compiling meanwhile. */
const SETTLE_MILLIS = 90_000;
const MEASURE_MILLIS = 30_000;

const root = mkdtempSync(join(tmpdir(), 'scriptorium-idle-shards-'));
const children: ChildProcess[] = [];
const nodeEnded = new AbortController();

async function startCluster(shards: number): Promise<ChildProcess[]> {
  console.error(`starting three nodes with ${shards} further shards`);
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const secret = randomBytes(32).toString('hex');
  const nodes = peers.map((address) => {
    const node: IdleNode = { directory: join(root, address), address, peers, secret, shards };
    const child = fork(new URL('shards/idle-node.js', import.meta.url), [JSON.stringify(node)]);
    return child.on('exit', () => nodeEnded.abort(new Error(`the node at ${address} has ended`)));
  });
  children.push(...nodes);
  await Promise.all(nodes.map((node) => once(node, 'message', nodeEnded)));
  return nodes;
}

async function usageOf(node: ChildProcess): Promise<Usage> {
  node.send('usage');
  return (await once(node, 'message', nodeEnded))[0];
}

/** Resolves with the mean of the nodes: the percentage of a core, and the resident memory. */
async function costOf(nodes: readonly ChildProcess[]): Promise<{ percent: number; mebibytes: number }> {
  const meanOf = (all: readonly Usage[], field: keyof Usage): number =>
    all.reduce((sum, usage) => sum + usage[field], 0) / all.length;
  const before = await Promise.all(nodes.map(usageOf));
  await pause(MEASURE_MILLIS);
  const after = await Promise.all(nodes.map(usageOf));
  const millis = meanOf(after, 'processorMillis') - meanOf(before, 'processorMillis');
  return { percent: (100 * millis) / MEASURE_MILLIS, mebibytes: meanOf(after, 'residentBytes') / 2 ** 20 };
}

try {
  const plainNodes = await startCluster(0);
  const shardedNodes = await startCluster(SHARDS);
  console.error(`resting for ${SETTLE_MILLIS / 1000} s, and then measuring for ${MEASURE_MILLIS / 1000} s`);
  await pause(SETTLE_MILLIS);
  const [plain, sharded] = await Promise.all([costOf(plainNodes), costOf(shardedNodes)]);
  const percent = (sharded.percent - plain.percent) / SHARDS;
  const mebibytes = (sharded.mebibytes - plain.mebibytes) / SHARDS;
  const memory = mebibytes / plain.mebibytes;
  const percentFor64 = plain.percent + 64 * percent;
  console.log(`a node: ${plain.percent.toFixed(2)} % of a core, ${plain.mebibytes.toFixed(0)} MiB`);
  console.log(`a further shard: ${percent.toFixed(2)} % of a core, ${(percent / plain.percent).toFixed(2)} ×`);
  console.log(`its memory: ${mebibytes.toFixed(0)} MiB, ${memory.toFixed(2)} × (goal: at most ${GOAL.memory} ×)`);
  console.log(`computed for 64 shards: ${percentFor64.toFixed(0)} % of a core (goal: at most ${GOAL.percentFor64} %)`);
  if (memory > GOAL.memory || percentFor64 > GOAL.percentFor64) process.exitCode = 1;
} finally {
  await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
  rmSync(root, { recursive: true });
}
