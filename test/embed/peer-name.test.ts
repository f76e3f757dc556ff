/**
 * Tests nodes whose `peers` are one DNS name. Each node has a loopback address of its own, and all have the same port.
 * The first test replaces only the system's resolver. The second uses that resolver, with a hosts file of its own.
 */

import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { NodeSettings, Servers } from '../../src/embed/servers.ts';
import { splitAddress } from '../../src/net/address.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { kill, read, secret, threeAt, untilSays, write } from './peers-rig.ts';

const LIMIT_MILLIS = 120_000;

test('nodes that are given one DNS name and a count', async (context) => {
  const { peers, of, start } = await threeAt(context, '127.0.0.1');
  const { port } = splitAddress(peers[0]!);
  const name = `peers.test:${port}`;
  const at = (host: number): string => `127.0.0.${host}:${port}`;
  let hosts: readonly number[] | null = [2, 3];
  const { lookup } = dns;
  context.mock.method(dns, 'lookup', async (host: string, options: object) => {
    if (host !== 'peers.test') return await lookup(host, options);
    if (hosts === null) throw Object.assign(new Error('no such name'), { code: 'ENOTFOUND' });
    return hosts.map((last) => ({ address: `127.0.0.${last}`, family: 4 }));
  });
  const startAt = (host: number | undefined, disk: number, more: Partial<NodeSettings> = {}) =>
    start({ ...of(disk), address: host === undefined ? undefined : at(host), peers: [name], peerCount: 3, ...more });
  const untilLists = (node: Servers, ...wanted: number[]) => {
    const lists = () => `${node.scribe?.status().peers?.toSorted()}` === `${wanted.map(at)}` || undefined;
    return until(`the list ${wanted}`, lists, LIMIT_MILLIS);
  };
  const nodes = [await startAt(undefined, 0), await startAt(2, 1), await startAt(3, 2)];
  const [a, b] = nodes as [Servers, Servers, Servers];

  await context.test('wait while the name has too few addresses', async () => {
    await untilSays(a, /^no address of peers.test:\d+ belongs to this host/);
    await untilSays(b, /should have 3 addresses, but has 2/);
  });

  await context.test('find their own addresses, and form a cluster once the name is complete', async () => {
    hosts = [1, 2, 3];
    for (const node of nodes) await untilSays(node, /^ready$/);
    assert.equal(a.address, at(1));
    await write(a.worker!, 'a');
  });

  await context.test('serve a client that has only the name, although its first address is a stranger', async () => {
    const stranger = createServer((socket) => socket.destroy()).listen(port, '127.0.0.9');
    context.after(() => stranger.close());
    await once(stranger, 'listening');
    hosts = [9, 1, 2, 3];
    await using client = await Client.connect({ workers: [name], secret });
    assert.equal(await read(client), 'a');
  });

  await context.test('list a further address, and drop nobody while the name cannot be resolved', async () => {
    await untilLists(b, 1, 2, 3, 9);
    hosts = null;
    await kill(nodes[2]!);
    nodes[2] = await startAt(3, 2);
    await untilSays(nodes[2], /^ready$/);
    assert.equal(nodes[2].scribe!.status().peers, undefined);
    await untilLists(b, 1, 2, 3, 9);
  });

  await context.test('follow a node that takes its disk to a new address', async () => {
    await kill(nodes[2]!);
    hosts = [1, 2, 4];
    nodes[2] = await startAt(4, 2);
    await untilSays(nodes[2], /^ready$/);
    await untilLists(b, 1, 2, 4);
    assert.equal(await read(nodes[2].worker!), 'a');
  });

  await context.test('keep a further node as a spare, until the host that it replaces has left the name', async () => {
    const untilVoters = (...wanted: number[]) => {
      const voters = () => b.scribe!.summary.settledVoters.map(({ address }) => address).sort();
      return until(`the voters ${wanted}`, () => `${voters()}` === `${wanted.map(at)}` || undefined, LIMIT_MILLIS);
    };
    hosts = [1, 2, 4, 5];
    await untilLists(b, 1, 2, 4, 5);
    // Without a worker, the node has no links that would show it that the other voters are alive.
    await untilSays(await startAt(5, 3, { roles: ['scribe'] }), /^ready$/);
    await untilVoters(1, 2, 4);
    await kill(a);
    hosts = [2, 4, 5];
    await untilVoters(2, 4, 5);
    assert.equal(await read(b.worker!), 'a');
  });
});

const canUnshare = spawnSync('unshare', ['--mount', '--pid', '--fork', '--mount-proc', 'true']).status === 0;

test('the command line forms and finds a cluster by a name in the hosts file', {
  skip: !canUnshare,
}, async (context) => {
  const { peers } = await threeAt(context, '127.0.0.1');
  const { port } = splitAddress(peers[0]!);
  const files = writeTree({
    secret,
    hosts: `127.0.0.1 localhost\n${[2, 3, 4].map((last) => `127.0.0.${last} peers.test\n`).join('')}`,
    'host.conf': 'multi on\n',
  });
  const cli = `"${process.execPath}" "${fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))}"`;
  const cluster = `--peers peers.test:${port} --secret-file "${join(files, 'secret')}"`;
  // The shell is the first process of its namespace, so the nodes end with it.
  const script = `
    mount --bind "${files}/hosts" /etc/hosts || exit 1
    export RESOLV_HOST_CONF="${files}/host.conf"
    for last in 2 3 4; do
      ${cli} node --dir "${temporaryDirectory()}/$last" --address 127.0.0.$last:${port} ${cluster} --peer-count 3 \\
        --machine scriptorium/logs >&2 &
    done
    until sleep 3; status=$(${cli} status --json ${cluster}); do :; done
    echo "$status"`;
  const unshare = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc', 'sh', '-c', script];
  const { stdout } = await promisify(execFile)('unshare', unshare, { timeout: LIMIT_MILLIS, killSignal: 'SIGKILL' });
  const addresses = JSON.parse(stdout).scribes.map(({ address }: { address: string }) => address);
  assert.deepEqual(
    addresses.toSorted(),
    [2, 3, 4].map((last) => `127.0.0.${last}:${port}`),
  );
});
