/** Tests the Durable Streams handler in real HTTP servers. All tests share one real node, which the last test stops. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage, request } from 'node:http';
import { after, describe, test } from 'node:test';
import { DurableStream } from '@durable-streams/client';
import type { CallsStatus } from '../../../src/apps/streams/http/calls.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { HandlerOptions } from '../../../src/index.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ask, express, listen, newNode, PREFIX, SERVERS } from './servers.ts';

const MIB = 1024 * 1024;
const TEXT = { 'content-type': 'text/plain' };
const JSON_TYPE = { 'content-type': 'application/json' };
const warnings: string[] = [];
const node = await newNode({ logger: { ...silentLogger, warn: (_, message) => warnings.push(message) } });
after(() => node.stop());
const open = (options: HandlerOptions = {}) => node.streams({ ...options, read: () => true, write: () => true });
const send = (method: string, name: string, body: string) =>
  ask(open(), `/v1/stream/${name}`, { method, headers: TEXT, body });

const untilCalls = (what: string, holds: (status: CallsStatus) => boolean) =>
  until(what, async () => {
    const { http } = JSON.parse(await (await ask(node.admin({ allow: () => true }), '/status')).text()).worker;
    return holds(http) ? (http as CallsStatus) : undefined;
  });
const untilIdle = () => untilCalls('no request', ({ requests, bufferedBytes }) => requests + bufferedBytes === 0);

assert.equal((await send('PUT', 'news', 'a')).status, 201, 'a request waits for the first leader');
for (let count = 0; count < 24; count++) await send(count === 0 ? 'PUT' : 'POST', 'large', 'x'.repeat(MIB));

for (const [server, mount] of Object.entries(SERVERS))
  describe(server, { timeout: 60_000 }, () => {
    test('the official client appends, and follows by server-sent events and by long polls', async (context) => {
      const url = `${await listen(context, mount(open))}/v1/stream/${server}/chat`;
      const stream = await DurableStream.create({ url, contentType: 'application/json' });
      for (const live of ['sse', 'long-poll'] as const) {
        const reading = await stream.stream({ offset: 'now', live });
        const first = new Promise((resolve) =>
          reading.subscribeJson(({ items }) => void (items.length > 0 && resolve(items))),
        );
        await untilCalls('the reader to wait', ({ waitingReaders }) => waitingReaders === 1);
        await stream.append(JSON.stringify({ live }));
        assert.deepEqual(await first, [{ live }]);
        reading.cancel();
        await untilIdle();
      }
      assert.equal((await fetch(url, { method: 'HEAD' })).headers.has('stream-earliest-offset'), true);
    });

    test("a fork is created and appended to through prefixed URLs, with the stream's ETag", async (context) => {
      const url = `${await listen(context, mount(open))}/v1/stream/forks/${server}`;
      const made = await fetch(url, { method: 'PUT', headers: { 'stream-forked-from': `${PREFIX}/v1/stream/news` } });
      assert.equal(new URL(made.headers.get('location')!, url).href, url);
      const headers = { ...TEXT, 'if-match': (await fetch(url)).headers.get('etag')! };
      assert.equal((await fetch(url, { method: 'POST', headers, body: 'b' })).status, 204);
      assert.equal(await (await fetch(url)).text(), 'ab');
    });

    test('the server buffers only one page for a stalled reader, who later gets the whole stream', async (context) => {
      const [response] = await once(get(`${await listen(context, mount(open))}/v1/stream/large`), 'response');
      const { unsentBytes } = await untilCalls('the reader to stall', (status) => status.unsentBytes > 0);
      assert.ok(unsentBytes <= 2 * MIB);
      let bytes = 0;
      for await (const chunk of response) bytes += chunk.length;
      assert.equal(bytes, 24 * MIB);
    });

    test('a response ends in a reset if its stream is deleted during the read', async (context) => {
      context.mock.method(console, 'error', () => {}); // Hono's server logs the reset.
      const url = `${await listen(context, mount(open))}/v1/stream/cut`;
      await fetch(url, { method: 'PUT', headers: { 'stream-forked-from': '/v1/stream/large' } });
      const [response] = await once(get(url), 'response');
      await fetch(url, { method: 'DELETE' });
      await assert.rejects(response.toArray(), { code: 'ECONNRESET' });
    });

    test('a request whose body is incomplete or too large appends nothing', async (context) => {
      const url = `${await listen(context, mount(open))}/v1/stream/news`;
      const [half, large] = [1, 2].map(() => request(url, { method: 'POST', headers: TEXT }).on('error', () => {}));
      half!.write('half');
      await untilCalls('the first half', ({ bufferedBytes }) => bufferedBytes > 0);
      half!.destroy();
      large!.write(Buffer.alloc(17 * MIB));
      assert.equal((await once(large!, 'response'))[0].statusCode, 413);
      large!.destroy();
      await untilIdle();
      assert.equal(await (await fetch(url)).text(), 'a');
    });

    test('a client that disconnects during the access check leaves no open request', async (context) => {
      let leave = (): void => {};
      const left = new Promise<boolean>((resolve) => (leave = () => resolve(true)));
      const read = () => {
        asking.destroy();
        return left;
      };
      const listener = mount((options) => node.streams({ ...options, read }));
      const base = await listen(context, (incoming, response) => listener(incoming, response.once('close', leave)));
      const asking = get(`${base}/v1/stream/news?offset=-1&live=sse`).on('error', () => {});
      await left;
      await ask(open(), '/v1/stream/news');
      await untilIdle();
    });
  });

test('the streams handler cannot be made without the option `read`', () => {
  assert.throws(() => node.streams({} as never), { code: 'BAD_OPTION', message: /^read/ });
});

test('a handler with only a `read` list serves the listed streams privately, and forbids the rest', async () => {
  const feed = node.streams({ read: ['news'] });
  const { status, headers } = await ask(feed, '/v1/stream/n%65ws');
  assert.deepEqual([status, headers.get('access-control-allow-origin')], [200, null]);
  assert.match(headers.get('cache-control')!, /^private/);
  for (const name of ['large', 'news2', 'x/v1/stream/news'])
    assert.equal((await ask(feed, `/v1/stream/${name}`)).status, 403);
  for (const method of ['POST', 'PUT', 'PATCH', 'DELETE'])
    assert.equal((await ask(feed, '/v1/stream/news', { method })).status, 403);
});

test('a client without write access cannot fill the buffer for request bodies', async () => {
  const body = new ReadableStream({ start: (controller) => controller.enqueue(Buffer.alloc(MIB)) });
  const leaving = new AbortController();
  void ask(node.streams({ read: [] }), '/v1/stream/a', {
    method: 'OPTIONS',
    body,
    duplex: 'half',
    signal: leaving.signal,
  });
  await new Promise(setImmediate);
  const { bufferedBytes } = await untilCalls('the request', ({ requests }) => requests === 1);
  leaving.abort();
  assert.equal(bufferedBytes, 0);
});

test('a `write` function', async (context) => {
  const own = node.streams({ read: [], write: async (name, { headers }) => name === headers['x-user']!.toLowerCase() });
  const put = (headers: Record<string, string>) => ask(own, '/v1/stream/ada', { method: 'PUT', headers });
  await context.test('forbids a write by returning false', async () => {
    assert.equal((await put({ 'x-user': 'Bob' })).status, 403);
  });
  await context.test('does not allow a fork of a stream that the client may not read', async () => {
    assert.equal((await put({ 'x-user': 'Ada', 'stream-forked-from': '/x/v1/stream/news' })).status, 403);
  });
  await context.test('that throws has its error reported in an alarm, and not to the client', async () => {
    assert.match(await (await put({})).text(), /^not executed: the request could not be checked/);
    await until('the alarm', () => node.alarms.find(({ detail }) => detail?.includes('toLowerCase')));
  });
  await context.test('allows a write by returning true', async () => {
    assert.equal((await put({ 'x-user': 'Ada' })).status, 201);
  });
});

test("another site's form cannot append with its visitor's cookie", async () => {
  await send('PUT', 'notes', '');
  for (const [headers, status] of [
    [{ 'sec-fetch-site': 'cross-site' }, 403],
    [{ origin: 'http://evil.example', host: 'app.example' }, 403],
    [{ origin: 'http://app.example', host: 'app.example' }, 204],
    [{ 'sec-fetch-site': 'cross-site', 'x-requested-with': 'fetch' }, 204],
  ] as const)
    assert.equal(
      (await ask(open(), '/v1/stream/notes', { method: 'POST', headers: { ...TEXT, ...headers }, body: 'a' })).status,
      status,
    );
});

test('behind a body parser, the handler stores the bytes as they were sent or refuses them', async (context) => {
  const body = '[9007199254740993]';
  const init = { method: 'PUT', headers: JSON_TYPE, body };
  const verify = (incoming: IncomingMessage, _: unknown, rawBody: Buffer) => Object.assign(incoming, { rawBody });
  const parsers = {
    parsed: express.json(),
    kept: express.json({ verify }),
    raw: express.raw({ type: '*/*' }),
    other: express.text(),
  };
  for (const [name, parser] of Object.entries(parsers)) {
    const url = `${await listen(context, express().use(parser).use(PREFIX, open()))}/v1/stream/${name}`;
    const answer = await (await fetch(url, init)).text();
    if (name === 'parsed') {
      assert.match(answer, /^not executed: .*mount the streams before/);
      assert.equal((await fetch(url, { ...init, body: '' })).status, 201);
    } else assert.equal(await (await fetch(url)).text(), body);
  }
  const used = new Request('http://app.example/v1/stream/used', init);
  await used.json();
  assert.match(await (await open().fetch(used)).text(), /mount the streams before/);
});

test('readers of many streams cause no warning of too many listeners', async (context) => {
  const warned = context.mock.method(process, 'emitWarning');
  const names = Array.from({ length: 12 }, (_, number) => `quiet/${number}`);
  await Promise.all(names.map((name) => send('PUT', name, '')));
  const readers = await Promise.all(names.map((name) => ask(open(), `/v1/stream/${name}?offset=now&live=sse`)));
  for (const { body } of readers) await body!.cancel();
  await untilIdle();
  assert.equal(warned.mock.callCount(), 0);
});

test('a stop ends live reads cleanly, and answers an append in flight', { timeout: 60_000 }, async (context) => {
  const bases = await Promise.all(Object.values(SERVERS).map((mount) => listen(context, mount(open))));
  const read = (live: string) =>
    Promise.all(bases.map((base) => fetch(`${base}/v1/stream/news?offset=now&live=${live}`)));
  const events = await read('sse');
  const polls = read('long-poll');
  await untilCalls('the readers', ({ waitingReaders }) => waitingReaders === 6);
  const append = send('POST', 'notes', 'last');
  await new Promise(setImmediate);
  warnings.length = 0;
  const stopped = node.stop();
  assert.equal((await ask(node.admin(), '/readyz')).status, 503);
  await stopped;
  assert.doesNotMatch(warnings.join(), /stopping the node although/);
  assert.equal((await append).status, 204);
  for (const response of events) assert.match(await response.text(), /^event: control/);
  for (const { status } of await polls) assert.equal(status, 204);
  for (const { status } of await read('sse')) assert.equal(status, 503);
  const again = await ask(open(), '/v1/stream/news?offset=-1&live=sse', { headers: { accept: 'text/event-stream' } });
  assert.equal(again.status, 200, 'an EventSource goes on trying');
  assert.equal((await ask(node.admin(), '/livez')).status, 503);
});
