/** Runs the manual's snippets for a browser and for Redis clients, each against a cluster of `scriptorium dev`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { freePorts, reservePortBlock } from '../../src/net/free-ports.ts';
import { compile, movePorts, runNode } from '../cli/document-programs.ts';
import { firstLine, start, succeed } from '../cli/program.ts';
import { NEEDS_REDIS, REDIS_SERVER } from '../e2e/engine/servers.ts';
import { NEEDS_BROWSER, withPage } from '../harness/browser.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { fileOn } from './snippets.ts';

/** Starts a cluster that ends with the test. */
async function startDev(context: TestContext, ...flags: string[]) {
  const directory = join(temporaryDirectory(), 'data');
  const basePort = await reservePortBlock();
  const dev = start('dev', '--dir', directory, '--base-port', String(basePort), '--scribe-count', '1', ...flags);
  const closed = once(dev, 'close');
  context.after(async () => {
    dev.kill('SIGTERM');
    await closed;
  });
  await firstLine(dev);
  return { basePort, clusterFile: join(directory, 'cluster.json') };
}

test("a web page follows the events of the guide's state machine", NEEDS_BROWSER, async (context) => {
  const folder = await compile({ 'seats.ts': fileOn('guides/typed-machines.md', 'seats.ts') });
  const { basePort, clusterFile } = await startDev(context, '--machine', join(folder, 'dist/seats.js'));
  await succeed('call', 'hold', '{"seat":"A1","user":"ann"}', '--cluster', clusterFile);
  const html = `<script>${movePorts(fileOn('reference/typed-machines.md', 'page.js'), basePort)}</script>`;
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end(html));
  const [port] = await freePorts(1);
  await once(site.listen(port, '127.0.0.1'), 'listening');
  context.after(() => site.close());
  await withPage(async (page) => {
    const [logged] = await Promise.all([page.waitForEvent('console'), page.goto(`http://127.0.0.1:${port}`)]);
    assert.equal(logged.text(), 'A1 ann');
  });
});

test('both Redis clients find the cluster through its Sentinel ports', NEEDS_REDIS, async (context) => {
  const { basePort } = await startDev(context, '--engine', REDIS_SERVER);
  const program = `${movePorts(fileOn('guides/redis-engine.md', 'clients.ts'), basePort)}
    await ioredis.set('drink', 'tea');
    console.log(await nodeRedis.get('drink'));
    await Promise.all([ioredis.quit(), nodeRedis.close()]);`;
  const folder = await compile({ 'clients.ts': program }, { libraries: ['@types/node', 'ioredis', 'redis'] });
  assert.deepEqual(await runNode(folder, 'dist/clients.js'), ['tea', '']);
});
