/**
 * Tests that a real node which was removed joins again on its old directory. Each test continues with the cluster that
 * the test before it has left.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { beginDiscarding } from '../../../src/ops/bootstrap/discarding.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE, type Node, start, untilEvent, untilRemoved } from './rig.ts';

const root = temporaryDirectory();
const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
const common = { peers, secret: '4f1c9a7be2d05836'.repeat(4), electionTimeoutMillis: 1500, logger: silentLogger };
const third = peers[2]!;
const notes = join(root, third, 'notes.txt');
let nodes: Node[] = [];
after(() => Promise.all(nodes.map((node) => node.stop())));

const startAt = async (address: string): Promise<Node> =>
  (await start({ ...common, address, directory: join(root, address) })).node;
const uuidOfThird = async (): Promise<string | undefined> => (await nodes[2]!.status()).scribe?.storageUuid;
const untilThirdSays = (reason: RegExp): Promise<unknown> =>
  until(
    `the reason ${reason}`,
    async () => reason.test((await nodes[2]!.status()).notReady ?? '') || undefined,
    LONG_DEADLINE.deadlineMillis,
  );

async function demandNewMember(formerUuid: string | undefined): Promise<void> {
  await nodes[2]!.ready(LONG_DEADLINE);
  await untilEvent(nodes[0]!, 'members', () => nodes[0]!.members.filter(({ isVoter }) => isVoter).length === 3);
  assert.notEqual(await uuidOfThird(), formerUuid);
}

test('a removed node that keeps running stays out, and says how it can join again', async () => {
  // A file in place of the folder `tls` stands for a read-only mount: not even root can create anything in it.
  mkdirSync(join(root, third));
  writeFileSync(join(root, third, 'tls'), '');
  nodes = await Promise.all(peers.map(startAt));
  for (const node of nodes) await node.ready(LONG_DEADLINE);
  assert.equal(await nodes[0]!.commands.tick(undefined, LONG_DEADLINE), 1);
  await untilRemoved(() => nodes[0]!.removeMember(third));
  await untilThirdSays(/was removed.*restart it to make it join again/);
});

test("a removed node does not empty a directory that holds somebody else's file", async () => {
  await nodes[2]!.stop();
  writeFileSync(notes, 'keep this');
  nodes[2] = await startAt(third);
  await untilThirdSays(/once notes.txt is moved out/);
  assert.ok(existsSync(notes));
});

test('a removed node that was restarted joins as a new member', async () => {
  const formerUuid = await uuidOfThird();
  rmSync(notes);
  await demandNewMember(formerUuid);
  assert.equal(await nodes[2]!.commands.tick(undefined, LONG_DEADLINE), 2);
});

test('a node that crashed while it emptied its directory finishes that at its next start', async () => {
  const formerUuid = await uuidOfThird();
  await nodes[2]!.stop();
  await beginDiscarding(join(root, third));
  rmSync(join(root, third, 'IDENTITY'));
  nodes[2] = await startAt(third);
  await demandNewMember(formerUuid);
});
