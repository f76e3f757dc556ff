/**
 * Tests how a program shrinks a cluster of four real embedded nodes. Each test continues with the cluster that the test
 * before it has left.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE, type Node, start, untilEvent, untilRemoved } from './rig.ts';

const root = temporaryDirectory();
const peers = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
const common = { peers, secret: '4f1c9a7be2d05836'.repeat(4), electionTimeoutMillis: 1500, logger: silentLogger };
let nodes: Node[] = [];
after(() => Promise.all(nodes.map((node) => node.stop())));

const untilTolerance = (expected: number): Promise<unknown> =>
  until(
    `a failure tolerance of ${expected}`,
    async () => (await nodes[0]!.failureTolerance()) === expected || undefined,
  );

/** Waits until all running nodes know that they are the only members. */
async function untilOnlyMembers(): Promise<void> {
  const expected = nodes
    .map(({ address }) => address)
    .sort()
    .join();
  for (const node of nodes)
    await untilEvent(
      node,
      'members',
      () =>
        node.members
          .map(({ address }) => address)
          .sort()
          .join() === expected,
    );
}

test('four nodes tolerate one failure', async () => {
  const started = peers.map((address) => start({ ...common, address, directory: join(root, address) }));
  nodes = (await Promise.all(started)).map(({ node }) => node);
  for (const node of nodes) await node.ready(LONG_DEADLINE);
  await untilTolerance(1);
});

test('the outage of a listed voter lowers the failure tolerance, and leaves the other nodes ready', async () => {
  await nodes.pop()!.stop();
  for (const node of nodes) await node.ready(LONG_DEADLINE);
  await untilTolerance(0);
});

test('a working voter is not given up while another voter is down, and its node keeps serving', async () => {
  const [first, second] = nodes as [Node, Node];
  const refusal = {
    code: 'CHANGE_REFUSED',
    outcome: 'not-executed',
    message: new RegExp(`${peers[3]}.* cannot store`),
  };
  await assert.rejects(first.decommission(), refusal);
  await assert.rejects(first.removeMember(second.address), refusal);
  assert.equal(await first.commands.tick(undefined, LONG_DEADLINE), 1);
});

test('the removal of an address that no member has is refused', async () => {
  await assert.rejects(nodes[0]!.removeMember('127.0.0.1:1'), { code: 'BAD_OPTION', message: /the members are/ });
});

test('the removal of a dead voter raises the failure tolerance', async () => {
  await untilRemoved(() => nodes[0]!.removeMember(peers[3]!));
  await untilOnlyMembers();
  await untilTolerance(1);
});

test('leaders decommission themselves down to one node, and no write is lost with their directories', async () => {
  for (const count of [2, 3]) {
    const leader = await until('a leader', () => nodes.find((node) => node.leader?.isSelf));
    assert.equal(await leader.commands.tick(undefined, LONG_DEADLINE), count);
    await untilRemoved(() => leader.decommission());
    rmSync(join(root, leader.address), { recursive: true });
    nodes = nodes.filter((node) => node !== leader);
    await assert.rejects(leader.status(), { code: 'CLOSED' });
    await untilOnlyMembers();
  }
  assert.equal(await nodes[0]!.commands.tick(undefined, LONG_DEADLINE), 4);
});

test('the last voter cannot be decommissioned', async () => {
  await assert.rejects(nodes[0]!.decommission(), { code: 'CHANGE_REFUSED', message: /the last scribe/ });
});
