/** Tests clients that reach the workers only through another address, as behind a load balancer. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { type TestContext, test } from 'node:test';
import type { CertifiedRole } from '../../../src/net/tls/certified-name.ts';
import { createAuthority } from '../../../src/net/tls/issue.ts';
import { Client } from '../../../src/node/client/client.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { createRig } from '../../harness/cluster.ts';
import { certified } from '../../net/tls/certified.ts';
import { ScriptedWorker } from './scripted-worker.ts';

const HOST = '127.0.0.1';
const LONG = { deadlineMillis: 120_000 };
const machine = { module: new URL('../machine/machines/recorder.js', import.meta.url), settings: { prefix: '#' } };

/** Starts a round-robin TCP load balancer for the addresses, and returns its own address. */
async function balance(context: TestContext, ...addresses: readonly string[]): Promise<string> {
  let turn = 0;
  const server = createServer((near) => {
    const far = connect(Number(addresses[turn++ % addresses.length]!.split(':')[1]), HOST);
    near.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => near.destroy()).pipe(near);
  }).listen(0, HOST);
  context.after(() => server.close());
  await once(server, 'listening');
  return `${HOST}:${(server.address() as AddressInfo).port}`;
}

test('a learner that relays for a client that cannot reach the leader', async (context) => {
  const rig = await createRig(context);
  const { clusterId } = rig.file;
  // Clients do not trust the leader's certificate authority, so they cannot connect to the leader.
  const known = await createAuthority(clusterId, 30);
  const unknown = await createAuthority(clusterId, 30);
  const serverTls = (role: CertifiedRole, id: string) =>
    certified(id === 'leader' ? unknown : known, { clusterId, role, id }, [known, unknown]);
  await rig.format();
  await rig.startScribe(0, { tls: await serverTls('scribe', 's0') });
  const advertise = await rig.addressOf('relay');
  const relay = await Relay.start(advertise, await rig.addressOf('leader'));
  context.after(() => relay.close());
  const leader = await rig.startWorker('leader', { machine, advertise, tls: await serverTls('worker', 'leader') });
  await leader.ready(LONG);
  const follower = await rig.startWorker('follower', { machine, tls: await serverTls('worker', 'follower') });
  const workers = [await balance(context, follower.address)];
  const connectAs = async (role: CertifiedRole) =>
    Client.connect({ workers, tls: await certified(known, { clusterId, role }) });

  await using client = await connectAs('client');
  await client.propose(Buffer.from('first'), LONG);

  await context.test("has a command applied once when the leader's answer is lost", async () => {
    relay.cutOff([process.pid], 'from-server');
    const { appliedIndex } = leader.status();
    const second = client.propose(Buffer.from('second'), LONG);
    await until('the command to be applied', () => leader.status().appliedIndex > appliedIndex || undefined);
    relay.interrupt(process.pid);
    relay.heal();
    await second;
    const remembered = Buffer.from(await client.read(Buffer.from('all'), LONG)).toString();
    assert.deepEqual(remembered.match(/first|second/g), ['first', 'second']);
  });

  await context.test("forwards a membership change only if the client's certificate allows it", async () => {
    const change = { kind: 'remove', scribeId: 's0' } as const;
    await assert.rejects(client.changeMembers(change), { code: 'FORBIDDEN' });
    await using operator = await connectAs('admin');
    await assert.rejects(operator.changeMembers(change), { code: 'CHANGE_REFUSED' });
    assert.equal(leader.status().role, 'leader');
  });
});

test('a client dials a load balancer again when the worker behind it keeps refusing', async (context) => {
  await using cutOff = await ScriptedWorker.start();
  await using sound = await ScriptedWorker.start();
  for (const worker of [cutOff, sound]) worker.welcomeAll();
  const refusal = { kind: 'failure', code: 'NO_QUORUM', outcome: 'not-executed', message: '', leader: null } as const;
  const refuseAll = (): void =>
    void cutOff.request().then(({ request, answer }) => {
      answer({ ...refusal, request: request.request });
      refuseAll();
    });
  refuseAll();

  await using client = await Client.connect({ workers: [await balance(context, cutOff.address, sound.address)] });
  const reading = client.read(Buffer.from('?'), LONG);
  const { request, answer } = await sound.request();
  answer({ kind: 'queryReply', request: request.request, result: Buffer.from('!') });
  assert.equal(Buffer.from(await reading).toString(), '!');
});
