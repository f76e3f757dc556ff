/** Tests the admin pages and metrics of real nodes, mounted in an application's HTTP server and Prometheus registry. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { collectDefaultMetrics, Registry } from 'prom-client';
import type { HttpRequest } from '../../../src/index.ts';
import { parseExposition } from '../../ops/admin/exposition-parser.ts';
import { ask, express, freeAddress, listen, newNode, SERVERS } from './servers.ts';

const allow = ({ headers }: HttpRequest): boolean => headers.authorization === 'Bearer ops';
const OPS = { headers: { authorization: 'Bearer ops' } };
const peers = [await freeAddress(), await freeAddress(), await freeAddress()];
const node = await newNode({ machine: new URL('../../../src/tools/load/counter.js', import.meta.url) });
const forming = await newNode({ address: peers[0]!, peers, secret: '0123456789abcdef'.repeat(4) });
after(() => Promise.all([node.stop(), forming.stop()]));
await node.ready();

for (const [server, mount] of Object.entries(SERVERS))
  test(`${server}: every admin page except the probes is forbidden unless \`allow\` accepts`, async (context) => {
    const base = await listen(
      context,
      mount((options) => node.admin({ ...options, allow })),
    );
    const paths = ['/livez', '/readyz', '', '/', '/status', '/metrics?x', '/cluster', '/x/status'];
    const codes = (init?: RequestInit) =>
      Promise.all(paths.map(async (path) => (await fetch(base + path, init)).status));
    assert.deepEqual(await codes(), [200, 200, 403, 403, 403, 403, 403, 404]);
    assert.deepEqual(await codes(OPS), [200, 200, 200, 200, 200, 200, 200, 404]);
  });

test('without `allow`, the admin handler serves only the probes and passes other paths on', async (context) => {
  assert.equal((await ask(node.admin(), '/status', OPS)).status, 404);
  const base = await listen(context, express().use(node.admin()));
  assert.match(await (await fetch(new URL('/', base))).text(), /Cannot GET/);
});

test('a node that waits for its peers is live but not ready, and tells only allowed callers why', async () => {
  const admin = forming.admin({ allow });
  assert.equal((await ask(admin, '/livez')).status, 200);
  const probe = await ask(admin, '/readyz');
  assert.deepEqual([probe.status, await probe.text()], [503, 'not ready\n']);
  assert.match(await (await ask(admin, '/readyz', OPS)).text(), /^not ready: ./);
  assert.equal((await ask(admin, '/cluster', OPS)).status, 503);
});

test('/metrics lists each family and each series once, for both roles', async () => {
  const families = parseExposition(await (await ask(node.admin({ allow }), '/metrics', OPS)).text());
  const terms = families.filter(({ name }) => name === 'scriptorium_term');
  assert.deepEqual(
    terms.map(({ samples }) => samples.map(({ labels }) => labels.role)),
    [['scribe', 'worker']],
  );
});

test("nodes that share the application's registry", async (context) => {
  const registry = new Registry();
  const waiting = ask(forming.streams({ read: ['a'] }), '/v1/stream/a');
  for (const each of [forming, node, node]) await each.registerMetrics(registry);
  collectDefaultMetrics({ register: registry }); // throws if a name is taken
  const ready = async () => (await registry.metrics()).match(/^scriptorium_ready.*role="node".*/gm);
  const lines = [forming, node].map(
    ({ address }, value) => `scriptorium_ready{node="${address}",role="node"} ${value}`,
  );

  await context.test('each export their metrics once, with their address as a label', async () => {
    assert.deepEqual(await ready(), lines);
    assert.match(
      await registry.metrics(),
      /^scriptorium_scribe_sync_duration_seconds_bucket\{node=.*le="\+Inf"\} [1-9]/m,
    );
  });

  await context.test('export a metric that first appears after the registration', async () => {
    const put = await ask(node.streams({ read: [], write: ['a'] }), '/v1/stream/a', { method: 'PUT' });
    assert.equal(put.status, 501, 'a state machine without named logs gets no request for a stream');
    await registry.metrics();
    assert.match(await registry.metrics(), /http_responses_total.*"501"/, 'a metric that came later');
  });

  await context.test('keep the names of their counters in the OpenMetrics format', async () => {
    registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE as never);
    assert.match(await registry.metrics(), /^scriptorium_worker_leaderships_total\{/m);
  });

  await context.test('can register in a registry whose only node has stopped', async () => {
    const reused = new Registry();
    await forming.registerMetrics(reused);
    await forming.stop();
    await node.registerMetrics(reused);
    assert.match(await reused.metrics(), /^scriptorium_ready.* 1$/m);
    assert.equal((await waiting).status, 503, 'a request that has waited for the cluster ends too');
  });

  await context.test('remove their own metrics, and no others, when they stop', async () => {
    assert.deepEqual(await ready(), lines.slice(1));
    await node.stop();
    assert.doesNotMatch(await registry.metrics(), /scriptorium/);
    assert.match(await registry.metrics(), /^process_open_fds \d/m);
  });
});
