/**
 * Tests that peers form a cluster with certificates from an authority or with none, and that forming can be forbidden.
 * Also tests the options for the scribe's disk.
 */

import assert from 'node:assert/strict';
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NAMED_LOGS } from '../../src/apps/logs/module.ts';
import { silentLogger } from '../../src/base/log.ts';
import { type NodeSettings, type Servers, startServers } from '../../src/embed/servers.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { askStatus, withConnection } from '../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../src/net/security.ts';
import { newRealm } from '../../src/net/tls/certified-name.ts';
import { createAuthorityDirectory } from '../../src/ops/operator/pki/authority.ts';
import { certify } from '../../src/ops/operator/pki/certificates.ts';
import { launchWorker } from '../../src/start-worker.ts';
import { Journal } from '../../src/storage/journal.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere } from '../cli/in-process.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { kill, untilSays } from './peers-rig.ts';

const SEGMENT_BYTES = 16 * 1024 * 1024;
const NAMES = ['a', 'b', 'c'];

async function threeNodes(context: TestContext, settingsOf: (name: string) => NodeSettings = () => ({})) {
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const root = temporaryDirectory();
  const start = async (at: number, more: NodeSettings = {}): Promise<Servers> => {
    const name = NAMES[at]!;
    const place = { directory: join(root, name), address: peers[at], peers, segmentBytes: SEGMENT_BYTES };
    const settings = { ...place, machine: NAMED_LOGS, ...settingsOf(name), ...more };
    const servers = await startServers(settings, { log: silentLogger });
    context.after(() => kill(servers).catch(() => {}));
    return servers;
  };
  const wipe = (at: number): void => rmSync(join(root, NAMES[at]!), { recursive: true });
  return { peers, root, start, wipe };
}

/** Makes certificates for nodes, and then deletes the authority. Returns the folder with a directory for each node. */
async function certificatesFor(clusterId: string, names: readonly string[]): Promise<string> {
  const home = temporaryDirectory();
  const authority = await createAuthorityDirectory(join(home, 'authority'), clusterId, false);
  for (const id of names)
    for (const role of ['scribe', 'worker'] as const)
      await certify(authority, join(home, id, role), { name: { clusterId, role, id }, hosts: [], days: 1 });
  rmSync(authority.directory, { recursive: true });
  return home;
}

test('three nodes without certificates, on loopback', async (context) => {
  const { root, start, wipe } = await threeNodes(context);
  let nodes = await Promise.all([0, 1, 2].map((at) => start(at)));

  await context.test('form a cluster, with the segment size that they were given', async () => {
    for (const node of nodes) await untilSays(node, /^ready$/);
    const segment = readdirSync(join(root, 'a')).find((name) => /^segment-.*\.log$/.test(name))!;
    assert.equal(statSync(join(root, 'a', segment)).size, SEGMENT_BYTES);
  });

  await context.test('replace a lost disk although forming is forbidden', async () => {
    const { clusterId } = nodes[2]!.scribe!;
    await kill(nodes[2]!);
    wipe(2);
    nodes[2] = await start(2, { neverForm: true });
    await untilSays(nodes[2], /^ready$/);
    assert.equal(nodes[2].scribe!.clusterId, clusterId);
  });

  await context.test('all wait after every disk is lost, and name the one node that forbids forming', async () => {
    for (const node of nodes) await kill(node);
    for (const at of [0, 1, 2]) wipe(at);
    nodes = await Promise.all([0, 1, 2].map((at) => start(at, { neverForm: at === 1 })));
    const why = `forbidden, because ${nodes[1]!.address} has the option neverForm.*(is blank.*){3}init --from`;
    for (const node of nodes) await untilSays(node, new RegExp(why));
    const status = async () => (await runHere('status', '--peers', nodes[1]!.address)).stderr;
    await until('`status` to name the ban', async () => /has the option neverForm/.test(await status()) || undefined);
  });

  await context.test('form a new cluster once that node is started without the ban', async () => {
    await kill(nodes[1]!);
    await untilSays(await start(1), /^ready$/);
  });
});

test('the options for disk writes are checked before anything is created, and reach the journal', async (context) => {
  const { root, start } = await threeNodes(context);
  const wrong = { writeMode: 'fsync', maxBlockBytes: 65_535, blocksInFlight: 65, lingerMicros: -1 };
  for (const [name, value] of Object.entries(wrong))
    await assert.rejects(start(0, { [name]: value }), { code: 'BAD_OPTION', message: new RegExp(`^${name}: `) });
  assert.deepEqual(readdirSync(root), []);

  // The status shows only the write mode. So observe the real call too.
  const open = context.mock.method(Journal, 'open');
  const writing = { writeMode: 'fdatasync', maxBlockBytes: 65_536, blocksInFlight: 2, lingerMicros: 50 } as const;
  const node = await start(0, { peers: [], ...writing });
  await node.started;
  assert.equal(node.scribe!.status().writeMode, 'fdatasync');
  const { maxBlockBytes, blocksInFlight, lingerMicros } = open.mock.calls.at(-1)!.arguments[0]!;
  assert.deepEqual([maxBlockBytes, blocksInFlight, lingerMicros], [65_536, 2, 50]);
});

test('three scribes without certificates, under a worker that has no list of peers', async (context) => {
  const { peers, start } = await threeNodes(context, () => ({ roles: ['scribe'] }));
  const scribes = await Promise.all([0, 1, 2].map((at) => start(at)));
  for (const scribe of scribes) await scribe.started;
  const { clusterId } = scribes[0]!.scribe!;
  const [port] = await freePorts(1);
  const place = { host: '127.0.0.1', port: port!, workerId: 'w', clusterId, scribes: peers };
  const worker = await launchWorker({ ...place, machine: NAMED_LOGS, logger: silentLogger });
  context.after(() => worker.kill());
  for (const scribe of scribes) await untilSays(scribe, /^ready$/);

  async function shrinkTo(size: number): Promise<void> {
    // Two scribes are a majority of three, and also of two.
    for (const at of [1, 0]) {
      await kill(scribes[at]!);
      scribes[at] = await start(at, { peers: peers.slice(0, size) });
    }
    const hasShrunk = () => scribes[0]!.scribe?.summary.settledVoters.length === size || undefined;
    await until(`${size} voters`, hasShrunk, 120_000);
    await untilSays(scribes[0]!, /^ready$/);
  }

  await context.test('shrink to two by their lists', () => shrinkTo(2));
  await context.test('shrink to one by their lists', () => shrinkTo(1));
});

test('three nodes with certificates from an authority whose key is gone', async (context) => {
  const home = await certificatesFor(newRealm(), [...NAMES, 'outsider']);
  const { peers, start, wipe } = await threeNodes(context, (name) => ({ tls: join(home, name) }));
  const nodes = await Promise.all([0, 1, 2].map((at) => start(at)));

  await context.test('form a cluster, in which the servers have the names in their certificates', async () => {
    for (const node of nodes) await untilSays(node, /^ready$/);
    const { configuration, workerId } = nodes[0]!.worker!.status();
    assert.deepEqual([configuration.scribes.map(({ scribeId }) => scribeId), workerId], [NAMES, 'a']);
  });
  const { clusterId } = nodes[0]!.scribe!;

  await context.test('refuse a caller without a certificate', async () => {
    await assert.rejects(askStatus(peers[0]!, { clusterId }), { code: 'BAD_CERTIFICATE' });
  });

  await context.test('give a scribe that is no member their status, but no data', async () => {
    const { security, release } = await openSecurity(join(home, 'outsider', 'scribe'));
    context.after(release);
    const access = { clusterId, security };
    // A server closes the links of such a scribe from time to time, so each call may have to be repeated.
    await until('the status', () => askStatus(peers[0]!, access).catch(() => undefined));
    const list = () => withConnection(peers[0]!, access, (link) => link.call({ kind: 'listObjects' }, 60_000));
    const isRefused = (error: Error) => /outsider is not a member/.test(error.message) || undefined;
    await until('the refusal', () => list().then(() => assert.fail('the scribe got the list'), isRefused));
  });

  await context.test('replace a lost disk', async () => {
    await kill(nodes[2]!);
    wipe(2);
    nodes[2] = await start(2);
    await untilSays(nodes[2], /^ready$/);
    assert.equal(nodes[2].scribe!.clusterId, clusterId);
  });

  await context.test("admit a scribe with a new name, which has only a scribe's certificate", async () => {
    await kill(nodes[2]!);
    wipe(2);
    const newcomer = await start(2, { roles: ['scribe'], tls: join(home, 'outsider', 'scribe') });
    await untilSays(newcomer, /^ready$/);
    const ids = newcomer.scribe!.status().configuration.scribes.map(({ scribeId }) => scribeId);
    assert.deepEqual(ids.sort(), ['a', 'b', 'outsider']);
  });
});

test('a node whose certificate is for one particular cluster never forms another', async (context) => {
  const home = await certificatesFor('0123456789abcdef'.repeat(2), ['a']);
  const { start } = await threeNodes(context, () => ({ tls: join(home, 'a'), peers: [] }));
  await untilSays(await start(0), /forbidden, because \S+ has a certificate that is only for an earlier cluster/);
});

test("a node that has only a scribe's certificate is refused at once", async (context) => {
  const home = await certificatesFor(newRealm(), ['a']);
  const { start } = await threeNodes(context, () => ({ tls: join(home, 'a', 'scribe') }));
  await assert.rejects(start(0), { code: 'BAD_CERTIFICATE', message: /no certificate for a worker/ });
});
