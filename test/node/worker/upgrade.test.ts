/** A cluster with servers of two protocols uses the newer one only when all have it, and then lets no older server in. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../../src/net/free-ports.ts';
import { LOG_READER } from '../../../src/net/links/permission.ts';
import { connectTo } from '../../../src/net/rpc/status-queries.ts';
import { Client } from '../../../src/node/client/client.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import { createCluster, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { encodeRequest } from '../../../src/wire/client-protocol.ts';
import { olderBuilds } from './older-build.ts';
import { ask, sell } from './seat-cluster.ts';

const SEATS = new URL('../machine/machines/seats.js', import.meta.url);
const TIMEOUT = { deadlineMillis: 600_000 };
const IDS = ['a', 'b', 'w1', 'w2'] as const;
type Id = (typeof IDS)[number];

test('P39: an archive waits for the last older server, and then older servers are refused, older clients not', async (context) => {
  const older = await olderBuilds(context);
  const scratch = scratchDirectory();
  const ports = await freePorts(IDS.length);
  const portOf = (id: Id): number => ports[IDS.indexOf(id)]!;
  const addressOf = (id: Id): string => `127.0.0.1:${portOf(id)}`;
  // Scribe a commits alone, so that b may be away.
  const file = createCluster(
    (['a', 'b'] as const).map((id) => ({ scribeId: id, address: addressOf(id) })),
    { commit: 1, vote: 2 },
  );
  const contacts = { clusterId: file.clusterId, scribes: [addressOf('a'), addressOf('b')] };
  const running = new Map<Id, ScribeNode | WorkerNode>();
  const stop = async (id: Id): Promise<void> => {
    await running.get(id)?.stop();
    running.delete(id);
  };
  context.after(async () => {
    for (const id of IDS.toReversed()) await stop(id);
    scratch.remove();
  });
  const start = async (id: Id, age: 'older' | 'newer'): Promise<void> => {
    await stop(id);
    older.ports[age === 'older' ? 'add' : 'delete'](portOf(id));
    older.ids[age === 'older' ? 'add' : 'delete'](id);
    const place = { host: '127.0.0.1', port: portOf(id), transport: 'ws' } as const;
    running.set(
      id,
      id === 'a' || id === 'b'
        ? await ScribeNode.start({ ...place, directory: join(scratch.path, id), allowBuffered: true })
        : await WorkerNode.start({ ...place, ...contacts, workerId: id, machine: { module: SEATS, options: {} } }),
    );
  };
  const worker = (id: Id): WorkerNode => running.get(id) as WorkerNode;
  for (const id of ['a', 'b']) await formatScribe(file, id, join(scratch.path, id), { allowBuffered: true });
  await start('a', 'newer');
  await start('b', 'older');
  await start('w1', 'newer');
  await worker('w1').ready(TIMEOUT);
  await start('w2', 'older');
  await worker('w2').ready(TIMEOUT);
  await sell(worker('w1'), '1A');
  assert.equal(await ask(worker('w2'), '1A'), 'true');

  await using client = await Client.connect({ workers: [addressOf('w1')], responseTimeoutMillis: 60_000 });
  const archive = { url: join(scratch.path, 'archive') };
  const setArchive = (): Promise<void> => client.changeMembers({ kind: 'archive', archive }, TIMEOUT);
  const isRefused = (message: RegExp) =>
    assert.rejects(setArchive(), { code: 'CHANGE_REFUSED', outcome: 'not-executed', message });
  await isRefused(/scribe b speaks 16, worker w2 speaks 16/);
  const toOlder = await connectTo(addressOf('b'), contacts);
  const report = { ...archive, index: 1 };
  await assert.rejects(
    toOlder.request((request) => encodeRequest({ kind: 'archived', request, report })),
    { code: 'WRONG_PROTOCOL', outcome: 'not-executed' },
  );
  toOlder.close();
  await stop('b');
  await stop('w2');
  await until('w2 to be missed', () => worker('w1').status().workers.length === 0 || undefined);
  await isRefused(/scribe b at \S+ does not answer, worker w2 spoke 16 and is absent/);
  await start('b', 'newer');
  await start('w2', 'newer');
  await worker('w2').ready(TIMEOUT);
  await until(
    'all to have met w2 again',
    () => [...running.values()].every((it) => it.status().links?.olderWorkers?.length === 0) || undefined,
  );
  await setArchive();
  // Turned off, it is still in the log.
  await client.changeMembers({ kind: 'archive', archive: null }, TIMEOUT);

  await start('w2', 'older');
  const failure = await until(
    'w2 to be refused',
    () =>
      worker('w2')
        .status()
        .links?.wanted.find((it) => it.address === addressOf('a'))?.failure ?? undefined,
  );
  assert.match(failure, /^WRONG_PROTOCOL.*this cluster uses protocol 17, you speak only 16/);

  older.ids.add('client').add(LOG_READER);
  await using oldClient = await Client.connect({ workers: [addressOf('w1')], responseTimeoutMillis: 60_000 });
  await oldClient.propose(Buffer.from('1B'), TIMEOUT);
  await assert.rejects(oldClient.changeMembers({ kind: 'archive', archive }, TIMEOUT), { code: 'WRONG_PROTOCOL' });
  const fed: string[] = [];
  for await (const { command } of committedCommands({ ...contacts, live: true }))
    if (fed.push(Buffer.from(command).toString()) === 2) break;
  assert.deepEqual(fed, ['1A', '1B']);
});
