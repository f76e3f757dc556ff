/** Tests a port that a scribe and a worker share: how callers are routed, and what limits unauthenticated callers. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { NAMED_LOGS } from '../../src/apps/logs/module.ts';
import { Rig } from '../../src/apps/testing/rig.ts';
import { silentLogger } from '../../src/base/log.ts';
import { Client } from '../../src/index.ts';
import { NamedLogs } from '../../src/logs.ts';
import { WORKER_HEADER } from '../../src/net/first-bytes.ts';
import { openPort } from '../../src/net/port.ts';
import { scribeStatus, workerStatus } from '../../src/net/rpc/status-queries.ts';
import { LOOPBACK_ONLY } from '../../src/net/security.ts';
import { openSharedPort } from '../../src/net/shared-port.ts';
import type { CertifiedName } from '../../src/net/tls/certified-name.ts';
import { Secret } from '../../src/net/tls/secret.ts';
import { findLeader } from '../../src/ops/operator/control/members.ts';
import { ClusterWatch } from '../../src/ops/operator/monitor/cluster-status.ts';

const host = '127.0.0.1';
const SECRET = 's'.repeat(32);
const FOR = { scribe: 'GET / HTTP/1.1\r\n\r\n', worker: `GET / HTTP/1.1\r\n${WORKER_HEADER}\r\n\r\n` };

/** Opens a shared port and starts a scribe on it. The test starts the worker. */
async function node(context: TestContext, secret: string | undefined) {
  const rig = await Rig.create();
  const { clusterId, scribes: addresses } = rig.contacts;
  const shared = await openSharedPort({ host, port: await rig.portOf('s0') });
  context.after(() => rig.close().then(shared.close));
  const authority = secret === undefined ? null : await Secret.from(secret);
  const securityOf = (role: CertifiedName['role'], id: string) =>
    authority?.securityOf({ clusterId, role, id }, [], silentLogger);
  await rig.format();
  await rig.startScribe(0, { share: shared.scribe, tls: (await securityOf('scribe', 's0')) as never });
  const tls = (await securityOf('worker', 'w')) as never;
  const startWorker = () => rig.startWorker('w', { port: shared.port, share: shared.worker, machine: NAMED_LOGS, tls });
  return { rig, addresses, startWorker, access: { clusterId, security: await securityOf('admin', 'me') } };
}

for (const secret of [undefined, SECRET])
  test(`clients and operators reach both servers on one port, ${secret ? 'with' : 'without'} TLS`, async (context) => {
    const { rig, addresses: workers, startWorker, access } = await node(context, secret);
    assert.equal(await workerStatus(workers[0]!, access), null);
    await using client = await Client.connect({ workers, secret });
    for (const count of [1, 2]) {
      const appended = new NamedLogs(client, { deadlineMillis: 60_000 }).log('a').append(Buffer.of(count));
      const worker = await startWorker();
      await appended;
      assert.deepEqual(worker.status().links?.notNativeWith, []);
    }
    assert.equal((await scribeStatus(workers[0]!, access))?.scribeId, 's0');
    assert.equal((await findLeader({ ...access, scribes: [], workers })).address, `${workers[0]}/worker`);
    const seen = async (scribes: string[]) => {
      const status = await new ClusterWatch().poll({ access, scribes, workers });
      return [status.scribes.map(({ state }) => state), status.workers.map(({ workerId }) => workerId)];
    };
    assert.deepEqual(await seen([]), [['ok'], ['w']]);
    assert.deepEqual(await seen(workers), [['ok'], ['w']]);
    await rig.workers.get('w')!.stop();
    assert.deepEqual(await seen(workers), [['ok'], []]);
  });

test('a client that connects with a secret', async (context) => {
  const { addresses: workers, startWorker, access } = await node(context, SECRET);
  await startWorker();
  await context.test("may not send an operator's requests", async () => {
    await using client = await Client.connect({ workers, secret: SECRET, clusterId: access.clusterId });
    await assert.rejects(client.changeMembers({ kind: 'remove', scribeId: 's0' }), { code: 'FORBIDDEN' });
  });
  await context.test('fails with BAD_CERTIFICATE if the secret is wrong', async () => {
    await using other = await Client.connect({ workers, secret: 'x'.repeat(32) });
    await assert.rejects(other.status(), { code: 'BAD_CERTIFICATE', message: /not of this secret/ });
  });
  await context.test('fails with WRONG_CLUSTER if it expects another cluster', async () => {
    await using astray = await Client.connect({ workers, secret: SECRET, clusterId: 'a'.repeat(32) });
    await assert.rejects(astray.status(), { code: 'WRONG_CLUSTER' });
  });
  await context.test('fails with BAD_OPTION if the secret is short or comes with certificates', async () => {
    await assert.rejects(Client.connect({ workers, secret: 'short' }), { code: 'BAD_OPTION' });
    await assert.rejects(Client.connect({ workers, secret: SECRET, tls: 'tls' }), { code: 'BAD_OPTION' });
  });
});

/** Opens a shared port on which each role admits one connection and answers with its name. Returns a dial function. */
async function smallPort(context: TestContext) {
  const shared = await openSharedPort({ host, port: 0 });
  const place = { host, port: shared.port, security: LOOPBACK_ONLY, capacity: 1, hasLoginTimeout: false };
  const sockets: Socket[] = [];
  context.after(() => {
    for (const socket of sockets) socket.destroy();
    return shared.close();
  });
  for (const share of [shared.scribe, shared.worker]) {
    const connected = (socket: Socket): void => {
      sockets.push(socket);
      port.admit(socket);
      socket.write(share.role);
    };
    const port = await openPort({ ...place, share, connected });
    await assert.rejects(openPort({ ...place, share, connected }), { code: 'PORT_IN_USE' });
  }
  return (first: string) => {
    const socket = connect(shared.port, host).on('error', () => {});
    sockets.push(socket);
    socket.write(first);
    const heard = new Promise((resolve) => socket.once('data', resolve).once('close', () => resolve('closed')));
    return { socket, heard: heard.then(String) };
  };
}

test('each server of a shared port keeps its own capacity while silent callers flood the port', async (context) => {
  const call = await smallPort(context);
  const oldest = call('');
  await once(oldest.socket, 'connect');
  await Promise.all(Array.from({ length: 128 }, () => once(call('GET').socket, 'connect')));
  assert.equal(await call(FOR.worker).heard, 'worker');
  assert.equal(await call(FOR.worker).heard, 'closed');
  assert.equal(await call(FOR.scribe).heard, 'scribe');
  assert.ok(oldest.socket.readableEnded);
});

test('a caller that trickles bytes is disconnected', { timeout: 60_000 }, async (context) => {
  const { socket, heard } = (await smallPort(context))('GET /');
  const dripping = setInterval(() => socket.write('a'), 500);
  context.after(() => clearInterval(dripping));
  assert.equal(await heard, 'closed');
});
