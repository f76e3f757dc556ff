/** Tests `serveAdmin`, which gives an embedded worker the admin endpoints, with real servers in this process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serveAdmin } from '../../../src/index.ts';
import { type AlarmKind, counter, type ServiceFactory } from '../../../src/service.ts';
import { runHere } from '../../cli/in-process.ts';
import { createRig, startRig } from '../../harness/cluster.ts';
import { parseExposition } from './exposition-parser.ts';

const host = '127.0.0.1';
const machine = {
  module: new URL('../../node/machine/machines/recorder.js', import.meta.url),
  settings: { prefix: '#' },
};

test('serveAdmin for an embedded worker', async (context) => {
  const worker = await (await createRig(context)).startWorker('w', { machine });
  const admin = await serveAdmin(worker, { host, port: 0 });
  context.after(() => admin.close());
  const get = (path: string): Promise<Response> => fetch(`http://${admin.address}${path}`);

  await context.test('serves the liveness and readiness probes', async () => {
    assert.equal((await get('/livez')).status, 200);
    assert.equal((await get('/readyz')).status, 503);
  });
  await context.test("serves the worker's metrics", async () => {
    const samples = parseExposition(await (await get('/metrics')).text()).flatMap((family) => family.samples);
    assert.ok(samples.some(({ name }) => name.startsWith('scriptorium_worker_')));
  });
  await context.test('refuses to listen beyond loopback without certificates', async () => {
    await assert.rejects(serveAdmin(worker, { host: '0.0.0.0', port: 0 }), { code: 'BAD_OPTION' });
  });
  await context.test('refuses an argument that is not a server', async () => {
    await assert.rejects(serveAdmin({} as never, { host, port: 0 }), { code: 'BAD_OPTION', message: /node\.admin/ });
  });
});

const LATE_MAIL: AlarmKind = { code: 'late-mail', severity: 'warning', costs: 'users wait', remedy: 'hurry' };
const LOST_MAIL: AlarmKind = { ...LATE_MAIL, code: 'lost-mail' };

const mail: ServiceFactory = ({ alarms }) => ({
  checkAlarms() {
    alarms.update(LATE_MAIL, 'mail is late');
    alarms.update(LOST_MAIL, null);
  },
  status: () => ({
    stats: { sent: 3 },
    tiles: [{ label: 'Mail', value: '3', note: 'sent', health: 'good' }],
  }),
  metrics: () => [counter('mail_sent_total', 'Mails that were sent.', 3)],
});

test("a user's service appears in the metrics, the dashboard, `status` and `check`", async (context) => {
  const rig = await startRig(context);
  const worker = await rig.startWorker('w', { machine, services: { mail } });
  await worker.propose(Buffer.from('a'), { deadlineMillis: 60_000 });
  const admin = await serveAdmin(worker, { host, port: 0 });
  context.after(() => admin.close());
  const get = async (path: string): Promise<string> => await (await fetch(`http://${admin.address}${path}`)).text();
  const run = async (command: string) => (await runHere(command, '--peers', rig.contacts.scribes.join())).stdout;

  const metrics = await get('/metrics');
  assert.match(metrics, /^mail_sent_total 3$/m);
  assert.match(metrics, /^scriptorium_alarms\{code="late-mail",severity="warning"\} 1$/m);
  assert.match(metrics, /^scriptorium_alarms\{code="lost-mail",severity="warning"\} 0$/m);
  assert.equal(JSON.parse(await get('/cluster')).tiles.at(-1).label, 'Mail');
  assert.match(await run('status'), /^mail: sent 3$/m);
  assert.match(
    await run('check'),
    /^warning: late-mail: worker w: mail is late\. Cost: users wait\. Remedy: hurry\. Since \d{4}-\S+Z\.$/m,
  );
});
