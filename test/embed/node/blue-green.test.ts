/**
 * Switches a cluster with two shards to three new hosts while a program writes. The simulator's act `switchAllHosts` has
 * the same switch with faults and with a DNS name. This test adds the real calls over TLS, and the shards.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { silentLogger as logger } from '../../../src/base/log.ts';
import { type Servers, startServers } from '../../../src/embed/servers.ts';
import { startNode } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';
import { secret, untilSays } from '../peers-rig.ts';
import { LONG_DEADLINE as LONG } from './rig.ts';
import tally from './tally.ts';

const WRITER_PAUSE_MILLIS = 100;

test('blank scribes that list only each other take over from the scribes that call them, with every write', async (context) => {
  const root = temporaryDirectory();
  const [program, ...addresses] = (await freePorts(7)).map((port) => `127.0.0.1:${port}`);
  const [blue, green] = [addresses.slice(0, 3), addresses.slice(3)];
  const common = { secret, electionTimeoutMillis: 1500 };
  const startScribes = (hosts: readonly string[], peers: readonly string[], neverForm: boolean) =>
    Promise.all(
      hosts.map(async (address) => {
        const place = { directory: join(root, address), address, peers, neverForm, segmentBytes: SEGMENT_BYTES };
        const scribe = await startServers({ ...common, ...place, roles: ['scribe'] }, { log: logger });
        context.after(() => scribe.stop());
        return scribe;
      }),
    );
  const stopAll = (scribes: readonly Servers[]) => Promise.all(scribes.map((scribe) => scribe.stop()));
  const startWorker = async (peers: readonly string[]) => {
    const machines = { tally: { machine: tally, shards: 2 } };
    const node = await startNode({ ...common, address: program, peers, roles: ['worker'], machines, logger });
    context.after(() => node.stop({ drainMillis: 0 }));
    await node.ready(LONG);
    return node;
  };

  const first = await startScribes(blue, blue, false);
  const worker = await startWorker(blue);
  await stopAll(first);
  const old = await startScribes(blue, green, true);
  let isSwitched = false;
  const writers = worker.machines.tally.shards.map(async ({ commands }) => {
    let count = 0;
    do {
      assert.equal(await commands.tick(undefined, LONG), ++count);
      await pause(WRITER_PAUSE_MILLIS);
    } while (!isSwitched);
    return count;
  });

  for (const scribe of await startScribes(green, green, true)) await untilSays(scribe, /^ready$/);
  isSwitched = true;
  const counts = await Promise.all(writers);
  await stopAll(old);
  for (const address of blue) rmSync(join(root, address), { recursive: true });
  await worker.stop();
  const next = await startWorker(green);
  assert.deepEqual(await next.machines.tally.queryAll.count(undefined, LONG), counts);
  assert.deepEqual(next.members.map(({ address }) => address).sort(), green.toSorted());
});
