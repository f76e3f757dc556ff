/** Runs `scriptorium node`, which is a scribe and a worker in one process. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { firstLine, start, succeed } from './program.ts';

test('node serves streams and admin pages from a new directory, and keeps its data after a kill', async (context) => {
  const [http = '', admin = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const directory = join(temporaryDirectory(), 'new');
  const flags = ['--dir', directory, '--machine', 'scriptorium/logs'];
  const serve = async () => {
    const node = start('node', ...flags, '--http', http, '--admin', admin);
    context.after(() => node.kill('SIGKILL'));
    assert.match(await firstLine(node), /^node first listens on 127\.0\.0\.1:\d+$/);
    await until('it is ready', async () => (await fetch(`http://${admin}/readyz`)).ok || undefined);
    return (signal: NodeJS.Signals) => node.kill(signal) && once(node, 'exit');
  };
  const stream = `http://${http}/v1/stream/orders`;
  const kill = await serve();
  assert.equal((await fetch(stream, { method: 'PUT', body: 'kept' })).status, 201);
  await kill('SIGKILL');
  const stop = await serve();
  assert.equal(await (await fetch(`${stream}?offset=-1`)).text(), 'kept');
  assert.match(await (await fetch(`http://${admin}/metrics`)).text(), /scriptorium_scribe_.*scriptorium_worker_/s);
  await succeed('snapshot', 'take', '--cluster', join(directory, 'cluster.json'));
  assert.deepEqual(await stop('SIGTERM'), [0, null]);
});

test('node refuses --address without --secret-file', async () => {
  const flags = ['--dir', join(temporaryDirectory(), 'new'), '--machine', 'scriptorium/logs'];
  assert.match((await scriptorium('node', ...flags, '--address', 'a:1')).stderr, /--secret-file: it is needed/);
});
