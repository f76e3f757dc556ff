/**
 * Tests quorums that are not majorities, set and changed from the command line on real processes. A small commit
 * quorum lets writes continue with fewer scribes, at the price of a large vote quorum.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { encodeCommand, encodeQuery } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { succeedHere } from '../cli/in-process.ts';
import { operate } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { verifyLogs } from './operations.ts';
import { assertRefused } from './refusals.ts';

const ONE_OF_THREE = ['--commit-quorum', '1', '--vote-quorum', '3'] as const;
/** Long enough for an election to be over if one could be won: two to five time-outs. */
const WELL_PAST_AN_ELECTION_MILLIS = 1500;

const words = (...all: readonly string[]): Buffer[] => all.map((word) => Buffer.from(word));
const get = async (client: Client, key: string) => await client.read(encodeQuery([words('GET', key)]));
const set = async (client: Client, key: string, deadlineMillis = 10_000) =>
  await client.propose(encodeCommand(words('SET', key, 'there')), { deadlineMillis });

const members = ({ clusterFile }: Cluster, ...args: readonly string[]) =>
  succeedHere('members', ...args, '--cluster', clusterFile);

describe('quorums that are not majorities', () => {
  test('P27 P30: with a commit quorum of 1, one scribe commits alone, but an election needs all three', () =>
    withCluster({ workers: 2, quorums: { commit: 1, vote: 3 } }, async (cluster) => {
      assert.match(await members(cluster, 'list'), /^quorums: 1 of 3 commit, 3 elect \(by choice\)$/m);
      const workers = cluster.workers.map(({ address }) => address);
      await using client = await Client.connect({ workers });
      await cluster.process('b').killHard();
      await cluster.process('c').killHard();
      await set(client, 'alone');
      assert.match(String(await get(client, 'alone')), /there/);
      const { id } = await cluster.leader();
      await cluster.process(id).killHard();
      await cluster.startScribe('b');
      await assert.rejects(set(client, 'never', WELL_PAST_AN_ELECTION_MILLIS), { name: 'ScriptoriumError' });
      await cluster.startScribe('c');
      await cluster.leader([id]);
      assert.match(String(await get(client, 'alone')), /there/);
    }));

  test('P27: quorums can be changed while the cluster serves', (context) =>
    withCluster({ workers: 1 }, async (cluster) => {
      assert.match(await members(cluster, 'list'), /^quorums: 2 of 3 commit, 2 elect \(by majorities\)$/m);
      const change = ['members', 'quorums', '--cluster', cluster.clusterFile];
      await context.test('quorums that need not overlap are refused', async () => {
        await assertRefused([...change, '--commit-quorum', '1', '--vote-quorum', '2'], {
          exit: 1,
          code: 'CHANGE_REFUSED',
          reason: /use a vote quorum of at least 3$/,
        });
      });
      await context.test('overlapping quorums are accepted', async () => {
        assert.match(
          await operate(cluster, 'members', 'quorums', ...ONE_OF_THREE),
          /^quorums: 1 of 3 commit, 3 elect \(by choice\)$/m,
        );
      });
      await context.test('a change of the members must name new quorums if they were chosen', async () => {
        const remove = ['members', 'remove', '--cluster', cluster.clusterFile, '--id', 'c'];
        await assertRefused(remove, {
          exit: 1,
          code: 'CHANGE_REFUSED',
          reason: /were chosen for 3 scribes: specify the quorums for 2 scribes /,
        });
        await members(cluster, 'quorums', ...ONE_OF_THREE); // asked twice
        const fewer = await members(cluster, 'remove', '--id', 'c', '--commit-quorum', '1', '--vote-quorum', '2');
        assert.match(fewer, /^quorums: 1 of 2 commit, 2 elect \(by choice\)$/m);
      });
      await context.test('`--majorities` restores majority quorums', async () => {
        const listed = JSON.parse(await members(cluster, 'quorums', '--majorities', '--json'));
        assert.deepEqual([listed.quorums, listed.changing], [{ commit: 2, vote: 2, chosen: false }, false]);
      });
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      await set(client, 'after');
      await verifyLogs(cluster);
    }));
});
