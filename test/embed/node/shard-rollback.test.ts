/** Rolls back a machine of two shards from a program, on one real node with a secret. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../../src/base/log.ts';
import { planRollback, rollBack, startNode } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { openAdminSecret } from '../../../src/node/client/by-secret.ts';
import { upgradeMachine } from '../../../src/ops/operator/control/upgrade-code.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { writeTree } from '../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';

const LONG = { deadlineMillis: 240_000 };

const counter = (version: number): string => `import { defineMachine } from 'scriptorium/machine';
  export default defineMachine({
    name: 'counter', version: ${version}, state: () => ({ count: 0 }),
    ${version === 1 ? '' : 'migrations: { 2: (old) => old },'}
    commands: (command) => ({ add: command((state) => (state.count += ${version}), { revision: ${version} }) }),
    queries: (query) => ({ count: query((state) => state.count) }),
  });`;

test('a program with the secret, and a migrated machine of two shards', async (context) => {
  const home = writeTree({ 'one.mjs': counter(1), 'two.mjs': counter(2) });
  const [address = '', silent = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const secret = '4f1c9a7be2d05836'.repeat(4);
  const start = async (file: string) => {
    const started = await startNode({
      directory: join(home, 'data'),
      address,
      peers: [address],
      secret,
      segmentBytes: SEGMENT_BYTES,
      electionTimeoutMillis: 1500,
      logger: silentLogger,
      machines: { seats: { machine: pathToFileURL(join(home, file)), shards: 2 } },
    });
    context.after(() => started.stop());
    await started.ready(LONG);
    await started.deployed(LONG);
    for (const shard of started.machines.seats.shards) await shard.commands.add!(undefined, LONG);
    return started;
  };
  await (await start('one.mjs')).stop();
  const node = await start('two.mjs');
  const counts = () => node.machines.seats.queryAll.count!(undefined, LONG);
  const where = { workers: [silent, address], secret, shard: 'seats' };
  const plan = await planRollback(1, where);

  await context.test('a plan counts the calls of all shards', () => {
    assert.deepEqual(Object.keys(plan.shards!), ['seats/0', 'seats/1']);
    assert.deepEqual(
      plan.groups.map(({ fate, count }) => [fate, count]),
      [['differs', 2]],
    );
  });
  await context.test('a wrong secret, or a plan that lacks a shard, changes nothing', async () => {
    await assert.rejects(rollBack(plan, { ...where, secret: `${secret}0` }), { code: 'BAD_CERTIFICATE' });
    const partial = { ...plan, shards: { 'seats/0': plan.shards!['seats/0']! } };
    await assert.rejects(rollBack(partial, where), { outcome: 'not-executed', message: /does not cover seats\/1/ });
    assert.deepEqual(await counts(), [3, 3]);
  });
  await context.test("a worker's refusal recommends a command for its own shard", async () => {
    const { security, release } = await openAdminSecret(secret, [address], LONG.deadlineMillis);
    context.after(release);
    const { clusterId } = (await node.status()).worker!;
    const contacts = { clusterId, security, shard: 2, scribes: [address], workers: [] };
    await assert.rejects(
      upgradeMachine(contacts, join(home, 'one.mjs'), false),
      /`scriptorium rollback 1 --shard seats\/1`/,
    );
  });
  await context.test('a rollback that has reached one shard is finished by the same plan', async () => {
    await rollBack(plan, { ...where, shard: 'seats/0' });
    assert.deepEqual(await counts(), [2, 3]);
    assert.deepEqual((await rollBack(plan, where)).groups, plan.groups);
    assert.deepEqual(await counts(), [2, 2]);
  });
  await context.test("the node's refusal of a changed call recommends a command for that shard", async () => {
    const shard = node.machines.seats.shards[1]!;
    await until('the refusal of the code', () => shard.code?.state === 'refused' || undefined, LONG.deadlineMillis);
    await assert.rejects(shard.commands.add!(undefined, LONG), /`scriptorium upgrade-code --shard seats\/1`/);
  });
});
