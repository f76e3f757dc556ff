/**
 * Tests that a disk is known by its identity, with real ports, disks and TLS: disks move, are copied or are lost.
 * The simulator's scenario `movedNodes` covers more moves, and a disk that goes back in time.
 */

import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Servers } from '../../src/embed/servers.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere } from '../cli/in-process.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { kill, read, secret, threeAt, untilSays, write } from './peers-rig.ts';

const LIMIT_MILLIS = 120_000;
const secretFile = join(writeTree({ secret }), 'secret');

/** Repeats a command until it prints `text`. On a busy host, a command may give up on a server too early. */
const untilPrints = (name: string, peers: readonly string[], text: RegExp) =>
  until(
    `${name} to print ${text}`,
    async () => {
      const result = await runHere(name, '--json', '--peers', peers.join(), '--secret-file', secretFile);
      return text.test(result.stdout) ? result : undefined;
    },
    LIMIT_MILLIS,
  );

const allReady = (nodes: readonly Servers[]) => Promise.all(nodes.map((node) => untilSays(node, /^ready$/)));

/** Waits until the configuration of each node has the address of every node in `nodes`. */
function untilRecorded(nodes: readonly Servers[]): Promise<true> {
  const knows = (one: Servers, other: Servers): boolean =>
    one.scribe!.summary.configuration.scribes.some(
      ({ storageUuid, address }) => storageUuid === other.scribe!.status().storageUuid && address === other.address,
    );
  const isRecorded = () => nodes.every((one) => nodes.every((other) => knows(one, other))) || undefined;
  return until('the new addresses to be recorded', isRecorded, LIMIT_MILLIS);
}

function copyOf(directory: string): string {
  const copy = temporaryDirectory();
  cpSync(directory, copy, { recursive: true });
  return copy;
}

test('three nodes whose disks change places', async (context) => {
  const { peers, of, start } = await threeAt(context, '127.0.0.1');
  const spare = `127.0.0.1:${(await freePorts(4)).find((port) => !peers.includes(`127.0.0.1:${port}`))}`;
  let nodes = await Promise.all([0, 1, 2].map((disk) => start(of(disk))));
  await allReady(nodes);
  await write(nodes[0]!.worker!, 'a');
  /** Restarts the nodes. `places` has the address for each disk, or null for a node that stays down. */
  const restart = async (places: readonly (string | null)[], listed = peers): Promise<void> => {
    await Promise.all(nodes.map(kill));
    nodes = await Promise.all(
      places.flatMap((address, disk) => (address === null ? [] : start({ ...of(disk), address, peers: listed }))),
    );
    await Promise.all(nodes.map(({ started }) => started));
  };

  await context.test('serve again after two have exchanged their addresses', async () => {
    await restart([peers[1]!, peers[0]!, peers[2]!]);
    await write(nodes[0]!.worker!, 'b');
    assert.equal(await read(nodes[1]!.worker!), 'ab');
    await untilRecorded(nodes);
  });

  await context.test('serve if one moves to a new address while another is down', async () => {
    await restart([spare, peers[0]!, null], [spare, peers[0]!, peers[2]!]);
    await write(nodes[0]!.worker!, 'c');
    await untilRecorded(nodes);
  });

  await context.test('serve if two move at once while the third is down', async () => {
    await restart([peers[2]!, peers[1]!, null]);
    await write(nodes[1]!.worker!, 'd');
    await untilRecorded(nodes);
  });

  await context.test('show a node as down although another has moved to its address', async () => {
    const { stdout, stderr } = await untilPrints('status', [peers[1]!], /has moved to this address/);
    const whys = JSON.parse(stdout || '{}').scribes?.map(({ why }: { why?: string }) => why);
    assert.match(`${whys}`, /has moved to this address/, stderr);
  });

  await Promise.all(nodes.map(kill));
  const copy = { ...of(0), directory: copyOf(of(0).directory), address: spare };
  const startCopy = () => start(copy).then(async ({ failed }) => Promise.reject(await failed));

  await context.test('refuse a copy, and advise no empty directory while the other voters are no quorum', async () => {
    await restart([peers[2]!, peers[1]!, null]);
    await assert.rejects(startCopy(), { code: 'WRONG_IDENTITY', message: /is a copy; .* and delete nothing/ });
  });

  await context.test('refuse a copy although a quorum without the original answers', async () => {
    await restart([peers[2]!, peers[1]!, peers[0]!]);
    await assert.rejects(startCopy(), { code: 'WRONG_IDENTITY', message: /is a copy/ });
  });

  await context.test('admit a blank disk at the first address of a member that has moved', async () => {
    const listed = [...peers, spare];
    await restart([spare, peers[1]!, peers[2]!], listed);
    nodes.push(await start({ ...of(0), directory: temporaryDirectory(), peers: listed }));
    await until('a fourth voter', () => nodes[3]!.scribe?.status().state === 'ok' || undefined, LIMIT_MILLIS);
    await allReady(nodes);
    await untilRecorded(nodes);
    assert.equal(new Set(nodes.map(({ scribe }) => scribe!.status().scribeId)).size, 4);
    assert.equal(await read(nodes[3]!.worker!), 'abcd');
  });
});

test('three nodes that have lost their disks one after the other', async (context) => {
  const { peers, of, start } = await threeAt(context, '127.0.0.1');
  // Without a worker, no new disk can copy the log before the next disk is lost.
  const nodes = await Promise.all([0, 1, 2].map((disk) => start({ ...of(disk), roles: ['scribe'] })));
  await Promise.all(nodes.map(({ started }) => started));
  const lose = async (disk: number, roles: readonly ('scribe' | 'worker')[]): Promise<void> => {
    await nodes[disk]!.stop();
    const node = await start({ ...of(disk), directory: temporaryDirectory(), roles });
    await until('the scribe to run', () => node.scribe ?? undefined, LIMIT_MILLIS);
    nodes[disk] = node;
  };
  await lose(0, ['scribe']);
  await lose(1, ['scribe']);

  await context.test('name the lost disks on every node once a quorum is lost, and in `check`', async () => {
    for (const node of nodes) await untilSays(node, /^the disks of \S+, \S+ are lost/);
    const { code, stdout, stderr } = await untilPrints('check', peers, /"lost-quorum"/);
    assert.equal(code, 5, stderr);
    assert.doesNotMatch(stdout, /start a worker/);
  });
  await lose(2, ['scribe', 'worker']);

  await context.test('form no new cluster once all disks are lost, but wait for a voter', async () => {
    for (const node of nodes.slice(0, 2)) await untilSays(node, /^the scribe has no vote/);
    assert.equal(new Set(nodes.map(({ scribe }) => scribe!.clusterId)).size, 1);
  });
});
