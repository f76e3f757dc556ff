/** Tests with real servers that the shards of named machines follow the members of shard 0, and spread their leaders. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import type { MembershipChange } from '../../../src/core/membership.ts';
import { Client } from '../../../src/node/client/client.ts';
import { createMachine, listMachines, setMachineQuota } from '../../../src/ops/operator/control/machines.ts';
import { awaitShards, completeMembershipChange, findLeader } from '../../../src/ops/operator/control/members.ts';
import { formatNonVoter } from '../../../src/ops/operator/files/cluster-file.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';
import { ask, sell } from './seat-cluster.ts';

const machine = { module: new URL('../machine/machines/seats.js', import.meta.url) };
/** All servers share one event loop, and its delays must not cause an election. */
const TIMING = { electionTimeoutMillis: 3000 };
const TIMEOUT = { deadlineMillis: 600_000 };

test('the shards of named machines follow shard 0', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const contacts = { ...rig.contacts, workers: [] };
  const startWorker = async (shard: number, id = `w${shard}`) => {
    const worker = await rig.startWorker(id, { machine, shard, ...TIMING });
    await worker.ready(TIMEOUT);
    return worker;
  };
  const votersOf = (id: string) =>
    rig.workers
      .get(id)!
      .status()
      .configuration.scribes.map(({ scribeId }) => scribeId)
      .sort()
      .join();
  const changeIn = async (shard: number, change: MembershipChange): Promise<void> => {
    await using client = await Client.connect({
      workers: [await rig.addressOf(`w${shard}`)],
      shard,
      responseTimeoutMillis: 60_000,
    });
    await client.changeMembers(change, TIMEOUT);
  };
  const replacing = async (scribeId: string, number: number): Promise<MembershipChange> => {
    await formatNonVoter(rig.file, `s${number}`, rig.pathOf(`s${number}`), FORMAT);
    const { storageUuid, address } = (await rig.startScribe(number)).status();
    return { kind: 'replace', scribeId, member: { scribeId: `s${number}`, storageUuid, address } };
  };
  await startWorker(0);

  await context.test('machines can be created at the same time, and again', async () => {
    const create = (name: string, shards = 1) => createMachine(contacts, { name, shards }, TIMEOUT);
    const [billing, again] = await Promise.all([create('billing'), create('billing')]);
    assert.deepEqual(billing, again);
    await Promise.all([create('mail'), setMachineQuota(contacts, 'billing', 2 ** 30, TIMEOUT)]);
    await assert.rejects(create('mail', 2), { code: 'CHANGE_REFUSED', outcome: 'not-executed' });
    const listed = await listMachines(contacts, TIMEOUT);
    assert.deepEqual(
      listed.map(({ name, firstShard, quotaBytes }) => [name, firstShard, quotaBytes]),
      [
        ['billing', 1, 2 ** 30],
        ['mail', 2, undefined],
      ],
    );
  });

  await context.test('a change that meets an uncommitted configuration waits for it, and is not refused', async () => {
    await using client = await Client.connect({ workers: [await rig.addressOf('w0')], responseTimeoutMillis: 60_000 });
    const quotas = [4, 3, 2].map((gibibytes) => gibibytes * 2 ** 30);
    const set = (quotaBytes: number) =>
      client.changeMembers({ kind: 'machineQuota', name: 'billing', quotaBytes }, TIMEOUT);
    await Promise.all(quotas.map(set));
    assert.ok(quotas.includes((await listMachines(contacts, TIMEOUT))[0]!.quotaBytes!));
  });

  await context.test('R35: a shard refuses a change of its own members', async () => {
    await sell(await startWorker(1), '1A');
    const refusal = { code: 'CHANGE_REFUSED', message: /without naming a shard/ };
    await assert.rejects(changeIn(1, { kind: 'remove', scribeId: 's2' }), refusal);
  });

  await context.test('R36: a replacement is not finished while a shard has no worker', async () => {
    await changeIn(0, await replacing('s2', 3));
    const { configuration } = (await findLeader(contacts, 60_000)).status;
    await assert.rejects(awaitShards(contacts, configuration, 0), { code: 'DEADLINE_EXCEEDED', message: /mail/ });
    await until('billing to follow', () => votersOf('w1') === 's0,s1,s3' || undefined);
  });

  await context.test('R36: meanwhile a working voter of that shard must stay', async () => {
    const refusal = { code: 'CHANGE_REFUSED', message: /s1 must stay for now.*mail.*start a worker/ };
    await assert.rejects(changeIn(0, { kind: 'remove', scribeId: 's1' }), refusal);
  });

  await context.test(
    'R36: a dead voter is replaced all the same, and the shard catches up with both changes',
    async () => {
      await rig.scribes[1]!.stop();
      const change = await replacing('s1', 4);
      await until(
        'the loss to be noticed',
        () => rig.workers.get('w0')!.summary.clusterView?.scribes.some(({ isReached }) => !isReached) || undefined,
      );
      await changeIn(0, change);
      await startWorker(2);
      await completeMembershipChange(contacts, { leader: await findLeader(contacts, 60_000), change, ...TIMEOUT });
      for (const id of ['w0', 'w1', 'w2']) assert.equal(votersOf(id), 's0,s3,s4');
      await Promise.all([0, 2].map((number) => rig.scribes[number]!.stop()));
      await rig.workers.get('w1')!.kill();
      rig.workers.delete('w1');
      const scribes = [await rig.addressOf('s3'), await rig.addressOf('s4')];
      const worker = await rig.startWorker('w1', { machine, shard: 1, scribes, ...TIMING });
      assert.equal(await ask(worker, '1A'), 'true', 'the new scribes alone have the log');
    },
  );

  await context.test('R37: leadership moves to the preferred worker', async () => {
    const scribes = [await rig.addressOf('s3'), await rig.addressOf('s4')];
    // Shard 1 prefers the second of two addresses.
    const ids = await Promise.all(['x', 'y'].map(async (id) => ({ id, address: await rig.addressOf(id) })));
    const [first, second] = ids.sort((one, other) => (one.address < other.address ? -1 : 1));
    await rig.workers.get('w1')!.kill();
    await (await rig.startWorker(first!.id, { machine, shard: 1, scribes, ...TIMING })).ready(TIMEOUT);
    const preferred = await rig.startWorker(second!.id, { machine, shard: 1, scribes, ...TIMING });
    await until('the transfer', () => preferred.status().tookOver || undefined);
  });
});
