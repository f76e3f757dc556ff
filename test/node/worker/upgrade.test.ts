/**
 * Tests a rolling upgrade of the protocol. A cluster uses the newer protocol only when all servers have it, and from
 * then on refuses older servers.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { LOG_READER } from '../../../src/net/links/permission.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import type { Link, ListenOptions, Transport } from '../../../src/net/links/transport/transport.ts';
import { connectTo } from '../../../src/net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { Client } from '../../../src/node/client/client.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { decodeReply, encodeReply, encodeRequest } from '../../../src/wire/client-protocol.ts';
import { FRAME_TYPES, peekFrameType } from '../../../src/wire/frame.ts';
import { decodeHandshake, encodeHandshake, type LinkIdentity, refusal } from '../../../src/wire/handshake.ts';
import { PROTOCOL_MIN } from '../../../src/wire/protocols.ts';
import { createRig } from '../../harness/cluster.ts';
import { ask, sell } from './seat-cluster.ts';

// These helpers make servers and clients in this process look like the previous build, by rewriting the protocol number
// in their handshakes and statuses. e2e/upgrade/upgrade.test.ts runs the real previous build.

function withOlderStatus(frame: Uint8Array): Uint8Array {
  const reply = peekFrameType(frame) === FRAME_TYPES.statusReply ? decodeReply(frame) : null;
  if (reply?.kind !== 'statusReply') return frame;
  const status = reply.status as ScribeStatus;
  return encodeReply({ ...reply, status: { ...status, host: { ...status.host, protocol: PROTOCOL_MIN } } });
}

/** Makes servers that listen on a port in `ports`, and callers with an id in `ids`, look older. Needs transport `ws`. */
async function olderBuilds(context: TestContext) {
  const older = { ports: new Set<number>(), ids: new Set<LinkIdentity['id']>() };
  const plain = await selectTransport('ws');
  const { listen } = plain;
  const accept = (options: ListenOptions, link: Link) => {
    const isOlder = older.ports.has(options.port);
    const send = link.send.bind(link);
    if (isOlder) link.send = (frame) => send(withOlderStatus(frame));
    const handlers = options.accept(link);
    return {
      closed: handlers.closed.bind(handlers),
      message(frame: Uint8Array): void {
        const hello = decodeHandshake(frame);
        if (hello.kind !== 'hello' || !(isOlder || older.ids.has(hello.identity.id))) handlers.message(frame);
        else if (hello.protocolMin > PROTOCOL_MIN)
          send(encodeHandshake(refusal('WRONG_PROTOCOL', 'this side is older')));
        else handlers.message(encodeHandshake({ ...hello, protocolMax: PROTOCOL_MIN }));
      },
    };
  };
  context.mock.method(Object.getPrototypeOf(plain), 'listen', function (this: Transport, options: ListenOptions) {
    return listen.call(this, { ...options, accept: (link) => accept(options, link) });
  });
  return older;
}

const SEATS = new URL('../machine/machines/seats.js', import.meta.url);
const TIMEOUT = { deadlineMillis: 600_000 };

test('P39: a cluster with servers of two protocols', async (context) => {
  const older = await olderBuilds(context);
  // Scribe s0 commits alone, so that s1 may be away.
  const rig = await createRig(context, { scribes: 2, quorums: { commit: 1, vote: 2 } });
  const { contacts } = rig;
  const start = async (id: string, age: 'older' | 'newer'): Promise<void> => {
    await rig.workers.get(id)?.stop();
    older.ports[age === 'older' ? 'add' : 'delete'](await rig.portOf(id));
    older.ids[age === 'older' ? 'add' : 'delete'](id);
    if (id.startsWith('s')) await rig.startScribe(Number(id.slice(1)), { transport: 'ws' });
    else await rig.startWorker(id, { transport: 'ws', machine: { module: SEATS } });
  };
  const worker = (id: string): WorkerNode => rig.workers.get(id)!;
  await rig.format();
  await start('s0', 'newer');
  await start('s1', 'older');
  await start('w1', 'newer');
  await worker('w1').ready(TIMEOUT);
  await start('w2', 'older');
  await worker('w2').ready(TIMEOUT);

  await context.test('serves commands and queries on older and newer workers', async () => {
    await sell(worker('w1'), '1A');
    assert.equal(await ask(worker('w2'), '1A'), 'true');
  });

  await using client = await Client.connect({ workers: [worker('w1').address], responseTimeoutMillis: 60_000 });
  const archive = { url: rig.pathOf('archive') };
  const setArchive = (): Promise<void> => client.changeMembers({ kind: 'archive', archive }, TIMEOUT);
  const isRefused = (message: RegExp) =>
    assert.rejects(setArchive(), { code: 'CHANGE_REFUSED', outcome: 'not-executed', message });

  await context.test('refuses an archive, which needs the newer protocol, while older servers run', async () => {
    await isRefused(/scribe s1 speaks 18, worker w2 speaks 18/);
  });

  await context.test('refuses a request of the newer protocol on a link to an older server', async () => {
    const toOlder = await connectTo(contacts.scribes[1]!, contacts);
    const report = { ...archive, index: 1 };
    await assert.rejects(
      toOlder.request((request) => encodeRequest({ kind: 'archived', request, report })),
      { code: 'WRONG_PROTOCOL', outcome: 'not-executed' },
    );
    toOlder.close();
  });

  await context.test('refuses an archive while the older servers are merely absent', async () => {
    await rig.scribes[1]!.stop();
    await worker('w2').stop();
    await until('w2 to be missed', () => worker('w1').status().workers.length === 0 || undefined);
    await isRefused(/scribe s1 at \S+ does not answer, worker w2 spoke 18 and is absent/);
  });

  await context.test('accepts an archive once all servers are upgraded', async () => {
    await start('s1', 'newer');
    await start('w2', 'newer');
    await worker('w2').ready(TIMEOUT);
    await until(
      'all to have met w2 again',
      () =>
        [...rig.scribes, ...rig.workers.values()].every((it) => it.status().links?.olderWorkers?.length === 0) ||
        undefined,
    );
    await setArchive();
  });

  await context.test('refuses an older server from then on, even after the archive is turned off', async () => {
    // The entry that turned the archive on is still in the log.
    await client.changeMembers({ kind: 'archive', archive: null }, TIMEOUT);
    await start('w2', 'older');
    const failure = await until(
      'w2 to be refused',
      () =>
        worker('w2')
          .status()
          .links?.wanted.find((it) => it.address === contacts.scribes[0])?.failure ?? undefined,
    );
    assert.match(failure, /^WRONG_PROTOCOL.*this cluster uses protocol 19, you speak only 18/);
  });

  await context.test('still serves older clients, except for requests of the newer protocol', async () => {
    older.ids.add('client').add(LOG_READER);
    await using oldClient = await Client.connect({ workers: [worker('w1').address], responseTimeoutMillis: 60_000 });
    await oldClient.propose(Buffer.from('1B'), TIMEOUT);
    await assert.rejects(oldClient.changeMembers({ kind: 'archive', archive }, TIMEOUT), { code: 'WRONG_PROTOCOL' });
    const fed: string[] = [];
    for await (const { command } of committedCommands({ ...contacts, live: true }))
      if (fed.push(Buffer.from(command).toString()) === 2) break;
    assert.deepEqual(fed, ['1A', '1B']);
  });
});
