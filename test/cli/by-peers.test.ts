/**
 * Tests that commands and programs reach a cluster by its peers, whichever way its directories and certificates were
 * made.
 */

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { KEY_VALUE_STORE } from '../../src/apps/kv/machine.ts';
import { Client, startWorker } from '../../src/index.ts';
import { NamedLogs } from '../../src/logs.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { certifyCluster } from '../../src/ops/operator/pki/certificates.ts';
import { Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { createCluster } from '../harness/cluster.ts';
import { formatCluster } from '../harness/formatted.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { UWS_DOES_NOT_LOAD } from '../net/links/uws-skip.ts';
import { release } from '../node/worker/releases.ts';
import { runHere, succeedHere } from './in-process.ts';
import { succeed } from './program.ts';

const LONG = { deadlineMillis: 120_000 };
/** Each poll costs a TLS handshake with every server. */
const POLL_PAUSE_MILLIS = 500;
const SMALL = ['--segment-mebibytes', '16'];
const INCREMENT = encodeCommand([Buffer.from('incr'), Buffer.from('n')]);

const addressesFor = async (count: number) => (await freePorts(count)).map((port) => `127.0.0.1:${port}`);

async function serve(context: TestContext, ...args: readonly string[]): Promise<ServerProcess> {
  const server = await ServerProcess.start(args);
  context.after(() => server.killHard());
  return server;
}

/** Increments a counter in the key-value store, and returns its new value. */
async function increment(options: Parameters<typeof Client.connect>[0]): Promise<number> {
  await using client = await Client.connect(options);
  const { result } = await client.propose(INCREMENT, LONG);
  return Number(/\d+/.exec(Buffer.from(result).toString())?.[0]);
}

/** Pauses, and then returns what a command prints. Returns no text if the command fails, as it may without a leader. */
async function poll(...args: readonly string[]): Promise<string> {
  await pause(POLL_PAUSE_MILLIS);
  return (await runHere(...args)).stdout;
}

/** Waits until the cluster has `count` sound members and no change is under way. Returns their ids. */
const untilMembers = (flags: readonly string[], count: number): Promise<string[]> =>
  until(
    `${count} members`,
    async () => {
      const stdout = await poll('members', 'list', '--json', ...flags);
      const { members = [], changing = true } = JSON.parse(stdout || '{}');
      const rows = members as { readonly scribeId: string; readonly state: string }[];
      const isDone = !changing && rows.length === count && rows.every(({ state }) => state === 'ok');
      return isDone ? rows.map(({ scribeId }) => scribeId).sort() : undefined;
    },
    LONG.deadlineMillis,
  );

test('a node with a secret', async (context) => {
  const folder = temporaryDirectory();
  const [address, second, third] = (await addressesFor(3)) as [string, string, string];
  const secret = 's'.repeat(32);
  const secretFile = join(folder, 'secret');
  writeFileSync(secretFile, secret);
  const named = ['--peers', address, '--secret-file', secretFile];
  const node = await serve(context, 'node', '--dir', join(folder, 'node'), '--address', address, ...named, ...SMALL);

  await context.test('is checked by stress', async () => {
    assert.match(await succeed('stress', ...named, '--seconds', '1', '--out-dir', join(folder, 'stress')), /^valid$/m);
  });

  await context.test('is measured by bench', async () => {
    const load = ['--queue-depth', '1', '--seconds', '1', '--warmup-seconds', '0'];
    const { code, stderr } = await scriptorium('bench', ...named, ...load);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /writing synthetic entries/);
  });

  await context.test('is reached by tune', async () => {
    assert.match((await scriptorium('tune', '--seconds', '3', ...named)).stdout, /^Verdict/m);
  });

  await context.test('is joined by a worker that a program starts', async () => {
    const port = Number(second.split(':')[1]);
    await using worker = await startWorker({ peers: [address], secret }, { port, machine: KEY_VALUE_STORE });
    await worker.propose(INCREMENT, LONG);
  });

  await context.test('is restored on one host, and a second node with a blank directory joins it', async () => {
    const backup = join(folder, 'backup');
    await succeedHere('snapshot', 'take', ...named);
    await succeedHere('snapshot', 'export', ...named, '--out', backup);
    await node.killHard();
    await succeed('init', '--from', backup, '--dir', join(folder, 'restored'), '--scribe', `a=${address}`, ...SMALL);
    const peers = ['--peers', `${address},${third}`, '--secret-file', secretFile];
    const start = (name: string, at: string) =>
      serve(
        context,
        'node',
        '--dir',
        join(folder, 'restored', name),
        '--address',
        at,
        '--never-form',
        ...peers,
        ...SMALL,
      );
    await Promise.all([start('a', address), start('b', third)]);
    await untilMembers(peers, 2);
    assert.equal(await increment({ workers: [third], secret }), 2);
  });
});

test('a cluster that was formatted in advance, with certificates for its id, runs by peers and keeps its ids', async (context) => {
  const cluster = await createCluster({ workers: 1 });
  context.after(() => cluster.end());
  // Version 0.3.0 has made such clusters for `dev` and `fleet up`.
  const file = await formatCluster(
    cluster.directory,
    Object.fromEntries(cluster.scribes.map((it) => [it.id, it.address])),
  );
  await certifyCluster(file, cluster.directory, join(cluster.directory, 'ca'));
  await cluster.certify('worker', 'w1');
  await cluster.startAll();
  const { address, redis } = cluster.workers[0]!;
  const machines = ['--resp', redis, '--serve', 'news=scriptorium/logs'];
  const client = { workers: [address], tls: cluster.tls! };
  assert.equal(await increment(client), 1);
  await cluster.stop();
  const peers = ['--peers', cluster.scribes.map((scribe) => scribe.address).join()];
  // The cluster kills these processes before it removes their directories.
  const restart = async (id: string, ...args: string[]) => cluster.processes.set(id, await ServerProcess.start(args));
  await Promise.all([
    ...cluster.scribes.map((it) => restart(it.id, 'scribe', '--dir', it.directory, '--listen', it.address, ...peers)),
    restart('w1', 'worker', '--listen', address, '--tls', join(cluster.directory, 'w1', 'tls'), ...peers, ...machines),
  ]);
  assert.equal(await increment(client), 2);
  assert.deepEqual(await untilMembers([...peers, '--tls', cluster.tls!], 3), ['a', 'b', 'c']);

  await context.test("a named machine is served with the worker's certificate", async () => {
    await using caller = await Client.connect(client);
    const news = await until('the machine', () => caller.machine('news').catch(() => undefined), LONG.deadlineMillis);
    await news.shards[0]!.ready(LONG);
    await new NamedLogs(news, LONG).log('sales').append(Buffer.from('one'));
  });
});

test('scribes with certificates from `certificate` form a cluster, and a spare waits until it is needed', async (context) => {
  const home = temporaryDirectory();
  const [spare, worker, ...scribes] = (await addressesFor(5)) as [string, string, ...string[]];
  const ids = ['a', 'b', 'c'];
  await succeedHere('certificate', 'init', '--dir', home);
  for (const id of [...ids, 'd']) await succeedHere('certificate', 'scribe', id, '--dir', home);
  await succeedHere('certificate', 'worker', 'w', '--dir', home);
  const peers = ['--peers', scribes.join()];
  const named = [...peers, '--tls', join(home, 'tls')];
  const start = (id: string, address: string, ...more: string[]) =>
    serve(
      context,
      'scribe',
      '--dir',
      join(home, id),
      '--advertise',
      address,
      '--zone',
      `zone-${id}`,
      ...peers,
      ...SMALL,
      ...more,
    );
  const spares = ['--spares', spare, '--replace-after-seconds', '5', '--zone', 'zone-a', '--leader-zone', 'zone-a'];
  const [, , c] = await Promise.all([
    ...ids.map((id, at) => start(id, scribes[at]!)),
    start('d', spare, '--spare'),
    serve(context, 'worker', '--listen', worker, '--tls', join(home, 'w', 'tls'), ...peers, ...spares),
  ]);
  const shows = (text: RegExp) =>
    until(`${text}`, async () => text.test(await poll('status', ...named)) || undefined, LONG.deadlineMillis);
  await shows(/spare d at \S+ in zone zone-d: ready/);
  const [{ zone, leaderZone }] = JSON.parse(await poll('status', '--json', ...named)).workers;
  assert.deepEqual([zone, leaderZone], ['zone-a', 'zone-a']);
  assert.deepEqual(await untilMembers(named, 3), ids);
  await c!.killHard();
  await shows(/scribe d at \S+ replaces scribe c/);
  assert.deepEqual(await untilMembers(named, 3), ['a', 'b', 'd']);
});

test('a restored cluster archives its code without a false alarm, although the old cluster has signed that code', async (context) => {
  const folder = temporaryDirectory();
  const at = (name: string): string => join(folder, name);
  const [address = ''] = await addressesFor(1);
  writeFileSync(at('secret'), 'a secret that is only used by this test', { mode: 0o600 });
  const named = ['--peers', address, '--secret-file', at('secret')];
  const node = ['node', '--address', address, '--machine', fileURLToPath(release(10)), ...named, ...SMALL];
  const old = await serve(context, ...node, '--dir', at('old'));
  // The node listens before its log names the code, and refuses a snapshot until then.
  const hasSnapshot = async () => {
    const { code, stderr } = await runHere('snapshot', 'take', ...named);
    if (code !== 0) assert.match(stderr, /no state to save yet|NO_LEADER|UNREACHABLE/);
    return code === 0 || undefined;
  };
  await until('a snapshot', hasSnapshot, LONG.deadlineMillis);
  await succeedHere('snapshot', 'export', ...named, '--out', at('backup'));
  await old.killHard();
  await succeed('init', '--from', at('backup'), '--dir', at('new'), '--scribe', `a=${address}`, ...SMALL);

  const restored = await serve(context, ...node, '--dir', at('new/a'), '--archive', at('archive'));
  await until(
    'a whole archive',
    async () =>
      /can be restored: from.*is whole/s.test(await poll('archive', 'verify', at('archive'))) ? true : undefined,
    LONG.deadlineMillis,
  );
  assert.doesNotMatch(restored.output, /no scribe has a trusted copy|damaged-archive|have dropped the entries/);
});

test('scribes that have formed their cluster by peers serve with uWebSockets.js', { skip: UWS_DOES_NOT_LOAD }, () =>
  Cluster.with({ scribes: 2, workers: 1, settings: { ...SMALL_SEGMENTS, transport: 'uws' } }, async (cluster) => {
    assert.equal(await increment({ workers: [cluster.workers[0]!.address] }), 1);
    for (const { id } of cluster.scribes) assert.equal((await cluster.scribeStatus(id))?.links.transport, 'uws');
  }),
);
