/** Tests `serveStreams` on an embedded worker. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { serveStreams } from '../../../src/index.ts';
import { createRig } from '../../harness/cluster.ts';

const host = '127.0.0.1';

test('serveStreams serves HTTP without protection only on loopback', async (context) => {
  const worker = await (await createRig(context)).startWorker('w', { machine: NAMED_LOGS });
  const streams = await serveStreams(worker, { host, port: 0 });
  context.after(() => streams.close());
  assert.equal((await fetch(`http://${streams.address}/v1/stream/a`, { method: 'OPTIONS' })).status, 204);
  await assert.rejects(serveStreams(worker, { host: '0.0.0.0', port: 0 }), { code: 'BAD_OPTION' });
});

test('serveStreams refuses a worker that does not run named logs', async (context) => {
  const machine = { module: new URL('../../../src/tools/load/counter.js', import.meta.url) };
  const worker = await (await createRig(context)).startWorker('w', { machine });
  await assert.rejects(serveStreams(worker, { host, port: 0 }), { code: 'BAD_OPTION', message: /named logs/ });
});
