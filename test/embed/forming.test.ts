/** Nodes with real ports, disks and TLS. The simulator's `wipedNode` and `grownNode` try the same under faults. */
import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../src/base/log.ts';
import { type NodeSettings, type Servers, startServers } from '../../src/embed/servers.ts';
import { type LogService, startNode } from '../../src/index.ts';
import { splitAddress } from '../../src/net/address.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';

const LONG = { deadlineMillis: 60_000 };
const BOTH = ['scribe', 'worker'] as const;
const secret = 's'.repeat(32);

function machineOf(version: number) {
  const source = `export default () => {
    let all = '';
    return {
      toString: () => 'version ${version}',
      apply: (command) => void (all += Buffer.from(command)),
      read: () => Buffer.from(all),
      snapshot: () => [Buffer.from(all)],
      restore(blocks) { for (const block of blocks) all += Buffer.from(block); },
    };
  };`;
  return { module: pathToFileURL(join(writeTree({ 'list.mjs': source }), 'list.mjs')) };
}

const machine = machineOf(1);
const write = (service: LogService, text: string) => service.propose(Buffer.from(text), LONG);
const read = async (service: LogService, options = LONG) =>
  Buffer.from(await service.read(Buffer.of(0), options)).toString();

const untilSays = (servers: Servers, why: RegExp) =>
  until(`${why}`, () => why.test(servers.whyNotReady() ?? 'ready') || undefined);

async function threeAt(context: TestContext, host: string) {
  const peers = (await freePorts(3)).map((port) => `${host}:${port}`);
  const root = temporaryDirectory();
  const of = (n: number) => ({ directory: join(root, 'missing', `${n}`), address: peers[n]!, peers, secret, machine });
  const start = async (settings: NodeSettings): Promise<Servers> => {
    const servers = await startServers(settings, { log: silentLogger });
    context.after(() => servers.worker?.kill().then(() => servers.stop()) ?? servers.stop());
    return servers;
  };
  return { peers, of, start };
}

test('a stop in the midst of forming leaves no port and no timer; loopback stays loopback', async (context) => {
  const { of, start } = await threeAt(context, '127.0.0.1');
  const timers = new Set<number>();
  const hook = createHook({
    init: (id, type) => type === 'Timeout' && timers.add(id),
    destroy: (id) => timers.delete(id),
  }).enable();
  context.after(() => hook.disable());
  const [a, b] = [await start(of(0)), await start(of(1))];
  await untilSays(b, /is blank; \S+ is blank; \S+ does not answer/);
  const isRefused = (host: string) =>
    assert.rejects(once(connect(splitAddress(a.address).port, host), 'connect'), /ECONNREFUSED/);
  await isRefused('127.0.0.2');
  await assert.rejects(start({ ...of(2), directory: of(0).directory }), { code: 'WRONG_IDENTITY' });
  await assert.rejects(start(of(0)), { code: 'PORT_IN_USE' });
  await Promise.all([a.stop(), b.stop()]);
  await assert.rejects(a.started, { code: 'CLOSED' });
  await isRefused('127.0.0.1');
  await turn();
  assert.equal(timers.size, 0);
});

test('a mistake in the settings is refused at once, under the name of the option', async (context) => {
  const { peers, of, start } = await threeAt(context, '127.0.0.1');
  const mistakes: readonly (readonly [object, RegExp])[] = [
    [{ secret: undefined }, /^secret: it is needed/],
    [{ secret: undefined, peers: [], listen: '0.0.0.0:1' }, /^secret: it is needed for 0\.0\.0\.0/],
    [{ secret: 'password' }, /^secret: it has 8 bytes/],
    [{ secret: [secret] }, /^secret: it is neither/],
    [{ address: '0.0.0.0:1' }, /^address: nobody can call/],
    [{ address: undefined }, /^peers: .*say with address/],
    [{ address: peers[0]!.replace('127.0.0.1', 'localhost') }, /^peers: .*are one address/],
    [{ peers: peers.join() }, /^peers: .*give an array/],
    [{ roles: ['worker'] }, /^peers: .*name only the scribes/],
    [{ roles: [] }, /^roles: /],
    [{ directory: undefined }, /^directory: it is missing/],
    [{ machine: undefined }, /^machine: it is missing/],
    [{ electionTimeoutMillis: 1 }, /election/],
  ];
  for (const [given, message] of mistakes)
    await assert.rejects(start({ ...of(0), ...given }), { code: 'BAD_OPTION', message });
});

test('a node with only a directory grows to three, with a secret and new code at once', async (context) => {
  const { peers, of, start } = await threeAt(context, 'localhost');
  const bare = { directory: of(0).directory, machine };
  const alone = await start(bare);
  await write(alone.worker!, 'a');
  await alone.stop();
  const b = await start({ ...of(1), roles: ['scribe'], peers: peers.toSpliced(1, 1) });
  const a = await start({ ...of(0), machine: machineOf(2) });
  const c = await start({ ...of(2), roles: ['scribe'], secret: Buffer.from(`${secret}\n`) });
  for (const servers of [a, b, c]) await untilSays(servers, /^ready$/);
  await write(a.worker!, 'b');
  const guest = await start({
    roles: ['worker'],
    address: `localhost:${await freePorts(1)}`,
    peers,
    secret,
    machine: machineOf(2),
  });
  await untilSays(guest, /^ready$/);
  await a.stop();
  assert.equal(await read(guest.worker!), 'ab');

  await assert.rejects(start(bare), { code: 'BAD_OPTION', message: /further members/ });
  await c.stop();
  const directory = temporaryDirectory();
  cpSync(bare.directory, directory, { recursive: true });
  await assert.rejects(start({ ...of(2), directory }), { code: 'WRONG_IDENTITY', message: /belongs to scribe first/ });
  await untilSays(
    await start({ ...of(2), directory: temporaryDirectory(), secret: `${secret}!` }),
    /not of this secret/,
  );
  rmSync(bare.directory, { recursive: true });
  await untilSays(
    await start({ ...of(0), peers: undefined }),
    /call this address, so no new one is formed: give peers/,
  );
});

test('a cluster of one serves while its new peers are absent, and reports them', async (context) => {
  const { of, start } = await threeAt(context, '127.0.0.1');
  const alone = await start({ ...of(0), peers: [], secret: undefined });
  await write(alone.worker!, 'a');
  await alone.stop();
  const servers = await start(of(0));
  await servers.started;
  assert.equal(await read(servers.worker!), 'a');
  await until(
    'a trouble',
    () => servers.worker!.troubles.list().some(({ code }) => code === 'absent-peer') || undefined,
  );
});

test('a node that has lost its disk does not vote as its former self', async (context) => {
  const { of } = await threeAt(context, '127.0.0.1');
  const start = async (n: number, roles: NodeSettings['roles'] = ['scribe']) => {
    const node = await startNode({ ...of(n), logger: silentLogger, roles });
    context.after(() => node.stop());
    return node;
  };
  const [a, b, c] = await Promise.all([start(0, BOTH), start(1), start(2)]);
  await write(a, 'a');
  await c.stop();
  await write(a, 'b');
  await a.stop();
  await b.stop();
  rmSync(of(1).directory, { recursive: true });
  const [blank, behind] = await Promise.all([start(1), start(2, BOTH)]);
  await until('the blank scribe runs', async () => (await blank.status()).scribe?.state === 'not-member' || undefined);
  await assert.rejects(read(behind, { deadlineMillis: 1500 }), { outcome: 'not-executed' });
  await start(0);
  assert.equal(await read(behind), 'ab');
  await blank.ready(LONG);
});
