/** Tests that a link belongs to one shard, and that a shared port finds the server of that shard. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { systemClock } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { randomHex } from '../../src/base/random.ts';
import { shardOf } from '../../src/base/shard-of.ts';
import { workerAt } from '../../src/net/address.ts';
import { descriptorLimit, reserveDescriptors } from '../../src/net/descriptor-budget.ts';
import { Links, type LinksHandlers } from '../../src/net/links/links.ts';
import { selectTransport } from '../../src/net/links/transport/select.ts';
import { connectTo } from '../../src/net/rpc/status-queries.ts';
import { LOOPBACK_ONLY } from '../../src/net/security.ts';
import { openSharedPort, type PortShare } from '../../src/net/shared-port.ts';
import type { CertifiedName } from '../../src/net/tls/certified-name.ts';
import { Secret } from '../../src/net/tls/secret.ts';

const host = '127.0.0.1';
const clusterId = 'c'.repeat(32);

/** Opens a shared port. `served` receives the role and the shard of each server that accepts a client. */
async function node(context: TestContext, isSecure: boolean, onlyRole?: PortShare['role']) {
  const port = await openSharedPort({ host, port: 0 }, onlyRole);
  const address = `${host}:${port.port}`;
  const secret = isSecure ? await Secret.from('s'.repeat(32)) : null;
  const securityOf = async (role: CertifiedName['role'], id: string) =>
    (await secret?.securityOf({ clusterId, role, id }, [], silentLogger)) ?? LOOPBACK_ONLY;
  const all: Links[] = [];
  context.after(async () => {
    await Promise.all(all.map((links) => links.close()));
    await port.close();
    secret?.close();
  });
  const served: string[] = [];
  async function linksOf(role: PortShare['role'], shard: number, linkUp: LinksHandlers['linkUp'], share?: PortShare) {
    const id = `${role}-of-${shard}`;
    const security = await securityOf(role, id);
    const client = () => {
      served.push(id);
      return { message() {}, closed() {} };
    };
    const links = new Links({
      transport: await selectTransport('auto', security, role, share),
      security,
      clusterId,
      shard,
      identity: { role, id, key: randomHex(16), address },
      log: silentLogger,
      clock: systemClock,
      copyFrames: true,
      handlers: { linkUp, linkDown() {}, message() {}, client },
    });
    all.push(links);
    return links;
  }
  async function serve(role: PortShare['role'], shard: number): Promise<Links> {
    const links = await linksOf(role, shard, () => {}, port.share(role, shard));
    await links.listen({ host, port: port.port });
    return links;
  }
  return { address, served, serve, linksOf, access: { clusterId, security: await securityOf('admin', 'me') } };
}

for (const isSecure of [false, true])
  test(`a shared port ${isSecure ? 'with' : 'without'} TLS`, async (context) => {
    const { address, served, serve, linksOf, access } = await node(context, isSecure);
    for (const shard of [0, 1, 12]) for (const role of ['scribe', 'worker'] as const) await serve(role, shard);

    await context.test('passes a client to the server of its role and shard', async () => {
      for (const shard of [0, 1, 12]) {
        (await connectTo(address, { ...access, shard })).close();
        (await connectTo(address, { ...access, shard, readsDataBlobs: true })).close();
        (await connectTo(workerAt(address), { ...access, shard })).close();
        assert.deepEqual(served.splice(0), [`scribe-of-${shard}`, `scribe-of-${shard}`, `worker-of-${shard}`]);
      }
    });

    await context.test("passes a worker's native link to the scribe of its shard", async () => {
      const peer = await new Promise((resolve) => {
        void linksOf('worker', 12, (_key, up) => resolve(up)).then((links) => links.want(new Set([address])));
      });
      assert.match(JSON.stringify(peer), /scribe-of-12/);
    });

    await context.test('refuses a shard that has no server, or none any longer, by its number', async () => {
      await (await serve('worker', 5)).close();
      const refusal = { code: 'WRONG_SHARD', outcome: 'not-executed', message: /does not serve shard 5$/ };
      for (const wanted of [address, workerAt(address)])
        await assert.rejects(connectTo(wanted, { ...access, shard: 5 }), refusal);
      assert.deepEqual(served, []);
    });
  });

test('a port with servers of one role passes them the callers of both roles', async (context) => {
  const { address, served, serve, access } = await node(context, false, 'worker');
  await serve('worker', 3);
  for (const wanted of [address, workerAt(address)]) (await connectTo(wanted, { ...access, shard: 3 })).close();
  assert.deepEqual(served, ['worker-of-3', 'worker-of-3']);
});

test('the shards of a process divide its file descriptors among them, in all threads', async (context) => {
  // Half of the free descriptors are for links. A single worker gets 72, which is room for 56 clients.
  reserveDescriptors(descriptorLimit() - 144);
  context.after(() => reserveDescriptors(null));
  const { address, serve, access } = await node(context, false, 'worker');
  await serve('worker', 0);
  const application = { ...access, security: { ...access.security, isApplication: true } };
  const connectMany = async (count: number): Promise<void> => {
    for (let opened = 0; opened < count; opened++) await connectTo(address, application);
  };
  await connectMany(14);
  const others = [await serve('worker', 1), await serve('worker', 2), await serve('worker', 3)];
  await assert.rejects(connectMany(1), { code: 'OVERLOADED' });

  const module = JSON.stringify(new URL('../../src/net/descriptor-budget.js', import.meta.url).href);
  const report =
    "(it) => require('worker_threads').parentPort.postMessage([it.shardServers(), it.descriptorBudget('links', 999)])";
  assert.deepEqual(await once(new Worker(`import(${module}).then(${report})`, { eval: true }), 'message'), [[3, 72]]);

  for (const links of others) await links.close();
  await connectMany(14);
});

test('shardOf gives the golden positions, which are those of CRC-32 in other languages', () => {
  const keys = ['', 'a', '123456789', 'tenant-17', 'Zürich', '東京', '😀'];
  assert.deepEqual(
    keys.map((key) => shardOf(key, 64)),
    [0, 3, 38, 6, 62, 47, 4],
  );
  assert.deepEqual(
    keys.map((key) => shardOf(key, 7)),
    [0, 4, 5, 2, 5, 4, 6],
  );
  assert.throws(() => shardOf(17 as never, 8), { code: 'BAD_OPTION' });
  assert.throws(() => shardOf('a', 0), { code: 'BAD_OPTION' });
});
