/** Follows docs/guides/http-streams.md with curl, Python and a browser, against a cluster that `dev` runs. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { NEEDS_BROWSER, servePage, withPage } from '../harness/browser.ts';
import { missing } from '../harness/missing.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { linkPackage, walkThrough } from './document-programs.ts';
import { runHere } from './in-process.ts';
import { type DevCluster, startDev } from './program.ts';

const ONE_LOG_WORKER = ['--worker-count', '1', '--machine', 'scriptorium/logs'];
const folder = temporaryDirectory();
let dev: DevCluster;

before(async () => {
  dev = await startDev(join(folder, 'data'), ...ONE_LOG_WORKER);
});
after(() => dev[Symbol.asyncDispose]());

test('curl and Python print what the guide says', { skip: missing('curl') }, async () => {
  linkPackage(folder);
  await walkThrough('docs/guides/http-streams.md', folder, dev.basePort, (script) =>
    script.replace(/^.* dev .*&$/m, ''),
  );
});

test('the example page shows each message once, also across reloads', NEEDS_BROWSER, async (context) => {
  const url = await servePage(context, readFileSync(join(ROOT, 'examples', 'stream-page.html'), 'utf8'));
  const stream = `http://127.0.0.1:${dev.basePort + 24}/v1/stream/page`;
  const send = async (method: string, message: string, more = {}): Promise<string | null> => {
    const headers = { 'content-type': 'application/json', ...more };
    const answer = await fetch(stream, { method, headers, body: JSON.stringify(message) });
    assert.ok(answer.ok, await answer.text());
    return answer.headers.get('stream-next-offset');
  };
  await send('PUT', '<b>one</b>');
  await withPage(async (page) => {
    const address = `${url}?stream=${stream}`;
    await page.goto(address);
    await page.getByText('live').waitFor();
    const offset = await send('POST', 'two');
    await page.getByText('two').waitFor();
    await page.goto('about:blank');
    await send('POST', 'while away');
    const resumed = page.waitForRequest((request) => request.url().startsWith(stream));
    await page.goto(address);
    assert.equal(new URL((await resumed).url()).searchParams.get('offset'), offset);
    // An EventSource gives up at any status but 200, such as a proxy's 502. A 204 does not count as an error of the page.
    const headers = { 'access-control-allow-origin': '*' };
    await page.route(/live=sse/, (route) => route.fulfill({ status: 204, headers }), { times: 1 });
    await page.reload();
    await send('POST', 'last', { 'stream-closed': 'true' });
    await page.getByText('ended').waitFor();
    assert.deepEqual(await page.locator('li').allTextContents(), ['"<b>one</b>"', '"two"', '"while away"', '"last"']);
  });
});

test('dev --http-tokens admits only requests with a token', async () => {
  const file = join(folder, 'tokens.json');
  const token = (await runHere('token', 'add', '--file', file, '--name', 'shop', '--write', '*')).stdout.trim();
  const directory = join(folder, 'guarded');
  const refused = await scriptorium('dev', '--dir', directory, '--http-tokens', file);
  assert.match(refused.stderr, /it needs --machine scriptorium\/logs/);
  await using guarded = await startDev(directory, '--http-tokens', file, ...ONE_LOG_WORKER);
  const stream = `http://127.0.0.1:${guarded.basePort + 24}/v1/stream/orders`;
  assert.equal((await fetch(stream, { method: 'PUT' })).status, 401);
  assert.equal((await fetch(stream, { method: 'PUT', headers: { authorization: `Bearer ${token}` } })).status, 201);
});
