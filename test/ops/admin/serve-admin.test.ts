import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serveAdmin } from '../../../src/index.ts';
import { createRig } from '../../harness/cluster.ts';
import { parseExposition } from './exposition-parser.ts';

const host = '127.0.0.1';
const machine = { module: new URL('../../node/machine/machines/recorder.js', import.meta.url), options: '#' };

test('an embedded worker has metrics and probes, and shows them to strangers only if it may', async (context) => {
  const worker = await (await createRig(context)).startWorker('w', { machine });
  const admin = await serveAdmin(worker, { host, port: 0 });
  context.after(() => admin.close());
  const get = (path: string): Promise<Response> => fetch(`http://${admin.address}${path}`);

  assert.equal((await get('/livez')).status, 200);
  assert.equal((await get('/readyz')).status, 503);
  const samples = parseExposition(await (await get('/metrics')).text()).flatMap((family) => family.samples);
  assert.ok(samples.some(({ name }) => name.startsWith('scriptorium_worker_')));
  await assert.rejects(serveAdmin(worker, { host: '0.0.0.0', port: 0 }), { code: 'BAD_OPTION' });
});
