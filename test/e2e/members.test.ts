/**
 * Changes the members of a running cluster from the command line, with real processes under load. No acknowledged
 * write may be lost, and a scribe that was replaced while it was down must not disturb the cluster when it returns.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import type { Load } from '../../src/tools/stress/load.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ClientAccess } from '../../src/tools/stress/store-access.ts';
import { succeedHere } from '../cli/in-process.ts';
import { operate, start } from '../cli/program.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { formatCluster } from '../harness/formatted.ts';
import { budget } from '../harness/tier.ts';
import { verifyLogs } from './operations.ts';
import { RedisAccess } from './redis-access.ts';
import { assertRefused, snapshot } from './refusals.ts';
import { sharedCluster } from './shared-cluster.ts';
import { PacedLoad, WRITES_BETWEEN } from './survive.ts';

const SEED = 20_261_125;

interface Listed {
  readonly changing: boolean;
  readonly members: readonly { readonly scribeId: string; readonly part: string; readonly state: string }[];
}

async function members(cluster: Cluster, ...args: readonly string[]): Promise<Listed> {
  return JSON.parse(await operate(cluster, 'members', ...args, '--json')) as Listed;
}

/** Like `members`, but without a new process. */
async function membersHere({ clusterFile }: Cluster, ...args: readonly string[]): Promise<Listed> {
  return JSON.parse(await succeedHere('members', ...args, '--json', '--cluster', clusterFile)) as Listed;
}

/** Runs `members ARGS`, and starts the scribe `id` only when the command waits for it. */
async function membersBeforeStart(cluster: Cluster, id: string, ...args: readonly string[]) {
  const command = start('members', ...args, '--cluster', cluster.clusterFile);
  const closed = once(command, 'close');
  let said = '';
  for await (const line of createInterface({ input: command.stderr! })) {
    said += `${line}\n`;
    if (line.includes('waiting up to 60 s')) await cluster.startScribe(id);
  }
  const [code] = await closed;
  return { code, said };
}

/** Returns a line such as `a voter ok` for each member. */
const described = ({ members: all }: Listed): string[] =>
  all.map(({ scribeId, part, state }) => `${scribeId} ${part} ${state}`).toSorted();

/** Makes a scribe listen at `to`, or at a free port, from its next start. The cluster file is not updated. */
async function moveScribe({ scribes }: Cluster, id: string, to?: string): Promise<{ address: string }> {
  const at = scribes.findIndex((it) => it.id === id);
  scribes[at] = { ...scribes[at]!, address: to ?? `127.0.0.1:${(await freePorts(1))[0]}` };
  return scribes[at];
}

/** Runs `use` under a load whose keys have `prefix`, and then checks that the clients' history is linearizable. */
async function underLoad(cluster: Cluster, prefix: string, use: (load: Load) => Promise<void>): Promise<string> {
  const addresses = cluster.workers.map((worker) => worker.address);
  const redis = cluster.workers.map((worker) => worker.redis);
  const accesses = [0, 1, 2].flatMap((first) => [new RedisAccess(redis, first), new ClientAccess(addresses)]);
  using load = new PacedLoad(accesses, new Random(SEED), { prefix });
  load.start();
  await load.moreWrites(WRITES_BETWEEN);
  await use(load);
  load.nextKeySet();
  await load.moreWrites(WRITES_BETWEEN);
  const history = await load.finish();
  const { verdict, report } = checkHistory(history);
  assert.equal(verdict, 'valid', report);
  await verifyLogs(cluster);
  return `${history.length} calls`;
}

describe('the members of a running cluster', () => {
  const onCluster = sharedCluster({ workers: 2 });

  test('P27 R26: a scribe whose disk is lost is replaced under load with one command, under its own name', (context) =>
    onCluster(async (cluster) => {
      const counts = await underLoad(cluster, 'lost:', async (load) => {
        await cluster.process('c').killHard();
        await load.moreWrites(WRITES_BETWEEN);
        await cluster.startNonVoter('c', 'c');
        assert.deepEqual(described(await members(cluster, 'list')), [
          'a voter ok',
          'b voter ok',
          'c voter another-disk',
        ]);
        const changed = await members(cluster, 'replace', '--id', 'c');
        assert.deepEqual(described(changed), ['a voter ok', 'b voter ok', 'c voter ok']);
        assert.equal(changed.changing, false);
        const repeated = await membersHere(cluster, 'replace', '--id', 'c');
        assert.deepEqual(described(repeated), described(changed), 'the command can be repeated');
        await load.moreWrites(WRITES_BETWEEN);
        // From here on, every write needs the new scribe.
        await cluster.process('b').killHard();
        await load.moreWrites(WRITES_BETWEEN);
        const returned = await membersBeforeStart(cluster, 'b', 'replace', '--id', 'b');
        assert.match(returned.said, /CHANGE_REFUSED: scribe b has come back .* nothing was replaced/);
      });
      context.diagnostic(counts);
    }));

  test('P27 R27: a scribe that was replaced while it was down does not disturb the cluster when it returns', () =>
    onCluster(async (cluster) => {
      await underLoad(cluster, 'returned:', async (load) => {
        await cluster.process('c').killHard();
        const { address } = await cluster.startNonVoter('d');
        await cluster.process('d').stop();
        const replaced = await membersBeforeStart(cluster, 'd', 'replace', '--id', 'c', '--non-voter', address);
        assert.equal(replaced.code, 0, replaced.said);
        const { id, term } = await leaderOf(cluster);
        await cluster.startScribe('c');
        await until('c to hear that it is out', async () =>
          (await cluster.scribeStatus('c'))?.state === 'removed' ? true : undefined,
        );
        await load.moreWrites(WRITES_BETWEEN);
        assert.deepEqual(await leaderOf(cluster), { id, term });
        assert.deepEqual(described(await membersHere(cluster, 'list')), ['a voter ok', 'b voter ok', 'd voter ok']);
        // The command can be repeated, although no scribe is called c any more.
        await membersHere(cluster, 'replace', '--id', 'c', '--non-voter', address);
        await membersHere(cluster, 'replace', '--id', 'c');
        // Restarted workers know only the cluster file, and reach the old scribe first. Its configuration is outdated.
        const ids = cluster.workers.map((worker) => worker.id);
        await Promise.all([...ids, 'a', 'b', 'd'].map((one) => cluster.process(one).killHard()));
        await Promise.all(ids.map((one) => cluster.startWorker(one)));
        await Promise.all(['a', 'b', 'd'].map((one) => cluster.startScribe(one)));
        await cluster.leader();
        assert.deepEqual(described(await members(cluster, 'list')), ['a voter ok', 'b voter ok', 'd voter ok']);
      });
    }));
});

test('R26: unsafe changes of the members are refused', (context) =>
  withCluster({ scribes: 2, workers: 1 }, async (cluster) => {
    const { clusterFile } = cluster;
    const b = cluster.scribes[1]!;
    await members(cluster, 'remove', '--id', 'b');
    await cluster.process('b').stop();
    const before = snapshot(b.directory);
    const join = (directory: string) => [
      'scribe',
      '--dir',
      directory,
      '--cluster',
      clusterFile,
      '--id',
      'x',
      '--listen',
      b.address,
    ];
    await context.test("`scribe --cluster` refuses another scribe's directory, and leaves it unchanged", async () => {
      await assertRefused(join(b.directory), { exit: 3, code: 'WRONG_IDENTITY', reason: /scribe/ });
      assert.deepEqual(snapshot(b.directory), before);
    });
    await context.test('`scribe --cluster` refuses a directory that holds other files', async () => {
      await assertRefused(join(cluster.directory), { exit: 3, code: 'NOT_EMPTY', reason: /empty/ });
    });
    await cluster.startScribe('b');
    const add = ['members', 'add', '--cluster', clusterFile, '--non-voter'];
    await context.test('`members add` refuses a disk that has voted before', async () => {
      await assertRefused([...add, b.address], {
        exit: 3,
        code: 'NOT_EMPTY',
        reason: /start it on a blank directory/,
      });
    });
    await context.test("`members add` refuses a worker's address", async () => {
      await assertRefused([...add, cluster.workers[0]!.address], {
        exit: 2,
        code: 'BAD_OPTION',
        reason: /is a worker/,
      });
    });
    await context.test('`members add` gives up on an address at which no server starts', async () => {
      const [port] = await freePorts(1);
      await assert.rejects(succeedHere(...add, `127.0.0.1:${port}`, '--wait-seconds', '1'), {
        code: 'UNREACHABLE',
        message: /check the address/,
      });
    });
    await context.test('`members remove` refuses to remove the last scribe', async () => {
      const remove = ['members', 'remove', '--cluster', clusterFile, '--id', 'a'];
      await assertRefused(remove, { exit: 1, code: 'CHANGE_REFUSED', reason: /the last scribe/ });
    });
  }));

async function leaderOf(cluster: Cluster): Promise<{ id: string; term: number | undefined }> {
  const { id } = await cluster.leader();
  return { id, term: (await cluster.workerStatus(id))?.term };
}

// Scribes that restart at other addresses. Their disks identify them, and the configuration learns the new addresses
// with or without an operator's command (N18, R26, R28).

const DEADLINE_MILLIS = 20_000;

async function write(cluster: Cluster): Promise<void> {
  await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  await client.propose(encodeCommand([Buffer.from('incr'), Buffer.from('n')]), { deadlineMillis: DEADLINE_MILLIS });
}

/** Waits until the leader's configuration has the current address of every scribe. */
async function untilLearned(cluster: Cluster): Promise<void> {
  const wanted = cluster.scribes.map(({ id, address }) => `${id} ${address}`).toSorted();
  await until(`the configuration to say ${wanted.join(', ')}`, async () => {
    const { id } = await cluster.leader();
    const { configuration } = (await cluster.workerStatus(id))!;
    const known = configuration.scribes.map(({ scribeId, address }) => `${scribeId} ${address}`).toSorted();
    return known.join() === wanted.join() ? true : undefined;
  });
}

async function move(cluster: Cluster, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) await cluster.process(id).stop();
  for (const id of ids) await moveScribe(cluster, id);
  for (const id of ids) await cluster.startScribe(id);
}

describe('scribes that have moved', () => {
  const onCluster = sharedCluster({ workers: budget(1, 2) });

  test('N18: are found without a command when one moves, two of three move, or two swap addresses', () =>
    onCluster(async (cluster) => {
      await write(cluster);
      await move(cluster, 'c');
      await untilLearned(cluster);
      await cluster.process('b').killHard();
      await write(cluster); // the quorum now needs c
      await cluster.startScribe('b');
      await move(cluster, 'a', 'b');
      await untilLearned(cluster);
      await write(cluster);
      const a = cluster.scribes[0]!.address;
      const b = cluster.scribes[1]!.address;
      for (const id of ['a', 'b']) await cluster.process(id).stop();
      await moveScribe(cluster, 'a', b);
      await moveScribe(cluster, 'b', a);
      for (const id of ['a', 'b']) await cluster.startScribe(id);
      await untilLearned(cluster);
      await write(cluster);
      // All addresses in the cluster file are outdated. The command updates the file, although the cluster knows them.
      const where = ['--scribe', cluster.scribes.map(({ id, address }) => `${id}=${address}`).join()];
      await operate(cluster, 'members', 'moved', ...where);
      await operate(cluster, 'verify');
    }));

  test('N18: rejoin the cluster when all of them move at once', () =>
    onCluster(async (cluster) => {
      await write(cluster);
      await until('the scribes to know the workers', () =>
        cluster.scribes.every(({ directory }) => existsSync(join(directory, 'workers'))) ? true : undefined,
      );
      await move(cluster, 'a', 'b', 'c');
      const lost = await scriptorium('status', '--cluster', cluster.clusterFile);
      assert.equal(lost.code, 4, lost.stdout);
      await write(cluster);
      await untilLearned(cluster);
      // Restarted workers know only the outdated cluster file, so they need `members moved`.
      for (const { id } of cluster.workers) await cluster.process(id).killHard();
      await move(cluster, 'a', 'b', 'c');
      const scribes = cluster.scribes.map(({ id, address }) => `${id}=${address}`).join();
      const told = scriptorium('members', 'moved', '--cluster', cluster.clusterFile, '--scribe', scribes);
      for (const { id } of cluster.workers) await cluster.startWorker(id);
      const { code, stderr } = await told;
      assert.equal(code, 0, stderr);
      await write(cluster);
      await untilLearned(cluster);
    }));

  test('N18 R26: are recorded by `members moved`, which trusts no copied directory and no foreign scribe', () =>
    onCluster(async (cluster) => {
      await write(cluster);
      const known = cluster.scribes[2]!.address;
      await cluster.process('c').stop();
      cpSync(cluster.scribes[2]!.directory, join(cluster.directory, 'copy', 'c'), { recursive: true });
      const moved = (where: string, ...flags: readonly string[]) =>
        scriptorium('members', 'moved', '--cluster', cluster.clusterFile, '--scribe', `c=${where}`, ...flags);
      const { address } = await moveScribe(cluster, 'c');
      const early = await moved(address, '--wait-seconds', '1');
      assert.equal(early.code, 4, 'nobody is there yet');
      assert.match(early.stderr, /waiting up to 1 s/);
      await cluster.startScribe('c');
      const told = await moved(address);
      assert.equal(told.code, 0, told.stderr);
      assert.match(told.stdout, new RegExp(`c +voter +${address} +ok`));
      await untilLearned(cluster);

      const [port] = await freePorts(1);
      const copy = ['scribe', '--dir', join(cluster.directory, 'copy', 'c'), '--listen', `127.0.0.1:${port}`];
      const second = await ServerProcess.start(copy);
      const strange = await createCluster({ scribes: 1, workers: 0 });
      try {
        await formatCluster(join(strange.directory, 'other'), { c: known });
        const other = await ServerProcess.start(['scribe', '--dir', join(strange.directory, 'other', 'c')]);
        const refused = await moved(known);
        assert.notEqual(refused.code, 0, 'another cluster');
        await other.killHard();
        await until('the copy to be told of', async () =>
          /copies of one directory/.test(cluster.output()) ? true : undefined,
        );
        await write(cluster);
        await untilLearned(cluster);
      } finally {
        await second.killHard();
        await strange.end();
      }
    }));
});
