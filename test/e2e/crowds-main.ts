/**
 * `npm run bench:crowds [SECONDS]`: the heartbeats of an idle cluster with certificates, first alone, then while 20,000 connections
 * and 200 slow ones come to one port after the other within that time (default 20). Ends with 1 if the leader changes, or if the
 * p99 of the time between two heartbeats doubles.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { freePorts } from '../../src/tools/cluster/ports.ts';
import { HeartbeatTap } from './heartbeat-tap.ts';

const MAX_GROWTH = 2;
const CROWD = join(import.meta.dirname, 'crowd-process.js');

const seconds = Number(process.argv[2] ?? 20);
if (!Number.isSafeInteger(seconds) || seconds < 1) throw new Error('SECONDS is a whole number from 1');

/** Prints the heartbeats during `work`, and returns the p99 of their intervals. */
async function measure(tap: HeartbeatTap, name: string, work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  tap.reset();
  await work();
  const [intervals, answers] = [tap.intervals, tap.answers].map((times) =>
    [50, 99, 100].map((percent) => (times.percentile(percent) / 1000).toFixed(1)).join(' / '),
  );
  const count = `${tap.intervals.count} in ${((performance.now() - began) / 1000).toFixed(1)} s`;
  console.log(`${name}: ${count}, every ${intervals} ms, answered in ${answers} ms`);
  return tap.intervals.percentile(99);
}

const cluster = await Cluster.create({ workers: 1, tls: true });
const behind = `127.0.0.1:${(await freePorts(1))[0]}`;
cluster.scribes[0] = { ...cluster.scribes[0]!, behind };
const tap = await HeartbeatTap.start(cluster.scribes[0].address, behind);
try {
  const shop = await cluster.certify('client', 'shop');
  await cluster.startAll();
  const leader = await cluster.leader();
  const { term } = (await cluster.workerStatus(leader.id))!;
  console.log('heartbeats between the leader and a scribe: p50 / p99 / max');
  const alone = await measure(tap, 'no crowd', () => pause(seconds * 1000));
  const ports = [
    ["the leader's port for links", leader.address, shop],
    ["the leader's port for Redis", leader.redis, shop],
    ["the leader's admin port", leader.admin, ''],
    ["the scribe's port", behind, shop],
  ] as const;
  let worst = 0;
  for (const [name, address, certificates] of ports) {
    const crowded = await measure(tap, name, async () => {
      const { code, stderr } = await runCommand(process.execPath, CROWD, address, certificates, String(seconds));
      assert.equal(code, 0, stderr);
    });
    worst = Math.max(worst, crowded);
  }
  assert.equal((await cluster.workerStatus(leader.id))?.term, term, 'there was an election');
  console.log(
    `p99 of the intervals, worst crowd / none: ${(worst / alone).toFixed(2)} (target: ${MAX_GROWTH} at most)`,
  );
  if (worst > MAX_GROWTH * alone) process.exitCode = 1;
} finally {
  await cluster.end();
  tap.close();
}
