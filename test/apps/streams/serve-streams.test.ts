import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { serveStreams, WorkerNode } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';

const host = '127.0.0.1';

async function start(machine: { readonly module: URL }): Promise<WorkerNode> {
  const [port, nobody] = (await freePorts(2)) as [number, number];
  const scribes = [`${host}:${nobody}`];
  return await WorkerNode.start({ workerId: 'w', clusterId: 'c1'.repeat(16), scribes, host, port, machine });
}

test('an embedded worker with named logs serves HTTP, to strangers only if it is protected', async (context) => {
  await using worker = await start(NAMED_LOGS);
  const streams = await serveStreams(worker, { host, port: 0 });
  context.after(() => streams.close());
  assert.equal((await fetch(`http://${streams.address}/v1/stream/a`, { method: 'OPTIONS' })).status, 204);
  await assert.rejects(serveStreams(worker, { host: '0.0.0.0', port: 0 }), { code: 'BAD_OPTION' });
});

test('a worker with another state machine does not', async () => {
  await using worker = await start({ module: new URL('../../../src/tools/load/counter.js', import.meta.url) });
  await assert.rejects(serveStreams(worker, { host, port: 0 }), { code: 'BAD_OPTION', message: /named logs/ });
});
