/**
 * Tests how nodes form a cluster, with real ports, disks and TLS. The simulator's scenarios `wipedNode` and `grownNode`
 * cover the same steps under faults.
 */

import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { splitAddress } from '../../src/net/address.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere } from '../cli/in-process.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { kill, machine, machineOf, read, secret, threeAt, untilSays, write } from './peers-rig.ts';

test('two of three nodes that are forming a cluster', async (context) => {
  const { of, start } = await threeAt(context, '127.0.0.1');
  const timers = new Set<number>();
  const hook = createHook({
    init: (id, type) => type === 'Timeout' && timers.add(id),
    destroy: (id) => timers.delete(id),
  }).enable();
  context.after(() => hook.disable());
  const a = await start(of(0));
  const b = await start(of(1));
  await untilSays(b, /is blank; \S+ is blank; \S+ does not answer/);
  const isRefused = (host: string) =>
    assert.rejects(once(connect(splitAddress(a.address).port, host), 'connect'), /ECONNREFUSED/);
  await context.test('listen only on the loopback address that they were given', () => isRefused('127.0.0.2'));
  await context.test('keep another node from taking their directory or port', async () => {
    await assert.rejects(start({ ...of(2), directory: of(0).directory }), { code: 'WRONG_IDENTITY' });
    await assert.rejects(start(of(0)), { code: 'PORT_IN_USE' });
  });
  await context.test('leave no open port and no timer when they are stopped', async () => {
    await Promise.all([a.stop(), b.stop()]);
    await assert.rejects(a.started, { code: 'CLOSED' });
    await isRefused('127.0.0.1');
    // The timer of a connection ends at its event `close`, and the hook hears of that one turn later.
    for (let turns = 0; turns < 3; turns++) await turn();
    assert.equal(timers.size, 0);
  });
});

test('a node refuses a wrong setting at once, with an error that names the option', async (context) => {
  const { peers, of, start } = await threeAt(context, '127.0.0.1');
  const mistakes: readonly (readonly [object, RegExp])[] = [
    [{ secret: undefined, peers: ['10.0.0.2:7101'] }, /^secret: it is needed for 10\.0\.0\.2/],
    [{ tls: 'tls' }, /^secret: it cannot be combined with tls/],
    [{ segmentBytes: 1000 }, /^segmentBytes: /],
    [{ secret: undefined, peers: [], listen: '0.0.0.0:1' }, /^secret: it is needed for 0\.0\.0\.0/],
    [{ secret: 'password' }, /^secret: it has 8 bytes/],
    [{ secret: [secret] }, /^secret: it is neither/],
    [{ address: '0.0.0.0:1' }, /^address: other servers cannot connect to/],
    [{ address: undefined }, /^peers: .*set address to/],
    [{ address: peers[0]!.replace('127.0.0.1', 'localhost') }, /^peers: .*are the same address/],
    [{ peers: peers.join() }, /^peers: .*give an array/],
    [{ roles: ['worker'] }, /^peers: .*name only the scribes/],
    [{ peerCount: 3 }, /^peerCount: .*one DNS name/],
    [{ peerCount: 0, peers: ['localhost:1'] }, /^peerCount: /],
    [{ peerCount: 3, peers: ['localhost:1'], address: 'localhost:1' }, /^address: .*IP address/],
    [{ roles: [] }, /^roles: /],
    [{ directory: undefined }, /^directory: it is missing/],
    [{ machine: undefined }, /^machine: it is missing/],
    [{ electionTimeoutMillis: 1 }, /election/],
  ];
  for (const [given, message] of mistakes)
    await assert.rejects(start({ ...of(0), ...given }), { code: 'BAD_OPTION', message });
});

test('a node that was started with only a directory', async (context) => {
  const { peers, of, start } = await threeAt(context, 'localhost');
  const bare = { directory: of(0).directory, machine };
  const alone = await start(bare);
  await write(alone.worker!, 'a');
  await alone.worker!.kill();
  context.mock.method(alone.worker!, 'stop', () => Promise.reject(new Error('stuck')));
  await assert.rejects(alone.stop(), /stuck/); // The failed stop still releases the directory.
  const b = await start({ ...of(1), roles: ['scribe'], peers: peers.toSpliced(1, 1) });
  const a = await start({ ...of(0), machine: machineOf(2) });
  const c = await start({ ...of(2), roles: ['scribe'], secret: Buffer.from(`${secret}\n`) });

  await context.test('grows to three nodes, and gets a secret and new code in the same restart', async () => {
    for (const servers of [a, b, c]) await untilSays(servers, /^ready$/);
    await write(a.worker!, 'b');
    assert.equal(await read(a.worker!), 'ab');
    const secretFile = join(writeTree({ secret }), 'secret');
    const { stdout, stderr } = await runHere('status', '--json', '--peers', b.address, '--secret-file', secretFile);
    assert.equal(JSON.parse(stdout || '{}').scribes?.length, 3, stderr);
  });
  await kill(a);

  await context.test('refuses to start alone again after the cluster has grown', async () => {
    await assert.rejects(start(bare), { code: 'BAD_OPTION', message: /has other members/ });
  });
  await c.stop();

  await context.test('is not joined by a node that has another secret', async () => {
    await untilSays(
      await start({ ...of(2), directory: temporaryDirectory(), secret: `${secret}!` }),
      /not of this secret/,
    );
  });

  const forgetful = { ...of(0), peers: undefined, roles: ['scribe'] } as const;
  await context.test('raises an alarm if it has formed a second cluster after losing its disk and peers', async () => {
    // No worker runs when the node starts again, so no server of the old cluster calls the node in time.
    await b.stop();
    rmSync(bare.directory, { recursive: true });
    const stray = await start(forgetful);
    await stray.started;
    await start({ ...of(1), machine: machineOf(2) });
    await until('the alarm', () => stray.scribe!.summary.alarms.find(({ code }) => code === 'second-cluster'));
    await stray.stop();
  });

  await context.test('refuses to start without a secret once it has had one', async () => {
    await assert.rejects(start({ ...forgetful, secret: undefined }), { code: 'BAD_OPTION', message: /has had one/ });
  });

  await context.test('forms no new cluster on a blank disk while the old cluster calls its address', async () => {
    rmSync(bare.directory, { recursive: true });
    await untilSays(
      await start({ ...of(0), peers: [a.address] }),
      /are connecting to this address, so no new cluster is formed: give peers/,
    );
  });
});
