/** Follows docs/guides/http-streams.md with curl, Python and a browser, against a cluster that `dev` runs. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { NEEDS_BROWSER, withPage } from '../harness/browser.ts';
import { missing } from '../harness/missing.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { linkPackage, walkThrough } from './document-programs.ts';
import { firstLine, start } from './program.ts';

const folder = temporaryDirectory();
let basePort = 0;
let dev: ChildProcess;

before(async () => {
  basePort = await reservePortBlock();
  const flags = ['--dir', join(folder, 'data'), '--base-port', String(basePort), '--scribe-count', '1'];
  dev = start('dev', ...flags, '--worker-count', '1', '--machine', 'scriptorium/logs');
  await firstLine(dev);
});
after(async () => {
  dev.kill('SIGTERM');
  await once(dev, 'close');
});

test('curl and Python print what the guide says', { skip: missing('curl') }, async () => {
  linkPackage(folder);
  await walkThrough('docs/guides/http-streams.md', folder, basePort, (script) => script.replace(/^.* dev .*&$/m, ''));
});

test('the example page shows each message once, also across reloads', NEEDS_BROWSER, async (context) => {
  const html = readFileSync(join(ROOT, 'examples', 'stream-page.html'));
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end(html));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  context.after(() => site.close());
  const stream = `http://127.0.0.1:${basePort + 24}/v1/stream/page`;
  const send = async (method: string, message: string, more = {}): Promise<string | null> => {
    const headers = { 'content-type': 'application/json', ...more };
    const answer = await fetch(stream, { method, headers, body: JSON.stringify(message) });
    assert.ok(answer.ok, await answer.text());
    return answer.headers.get('stream-next-offset');
  };
  await send('PUT', '<b>one</b>');
  await withPage(async (page) => {
    const address = `http://127.0.0.1:${(site.address() as AddressInfo).port}/?stream=${stream}`;
    await page.goto(address);
    await page.getByText('live').waitFor();
    const offset = await send('POST', 'two');
    await page.getByText('two').waitFor();
    await page.goto('about:blank');
    await send('POST', 'while away');
    const resumed = page.waitForRequest((request) => request.url().startsWith(stream));
    await page.goto(address);
    assert.equal(new URL((await resumed).url()).searchParams.get('offset'), offset);
    await page.reload();
    await send('POST', 'last', { 'stream-closed': 'true' });
    await page.getByText('ended').waitFor();
    assert.deepEqual(await page.locator('li').allTextContents(), ['"<b>one</b>"', '"two"', '"while away"', '"last"']);
  });
});

test('dev --http-tokens admits only requests with a token', async (context) => {
  const file = join(folder, 'tokens.json');
  const token = (await scriptorium('token', 'add', '--file', file, '--name', 'shop', '--write', '*')).stdout.trim();
  const port = await reservePortBlock();
  const flags = ['--dir', join(folder, 'guarded'), '--base-port', String(port), '--http-tokens', file];
  assert.match((await scriptorium('dev', ...flags)).stderr, /it needs --machine scriptorium\/logs/);
  const guarded = start('dev', ...flags, '--scribe-count', '1', '--worker-count', '1', '--machine', 'scriptorium/logs');
  const closed = once(guarded, 'close');
  context.after(async () => {
    guarded.kill('SIGTERM');
    await closed;
  });
  await firstLine(guarded);
  const stream = `http://127.0.0.1:${port + 24}/v1/stream/orders`;
  assert.equal((await fetch(stream, { method: 'PUT' })).status, 401);
  assert.equal((await fetch(stream, { method: 'PUT', headers: { authorization: `Bearer ${token}` } })).status, 201);
});
