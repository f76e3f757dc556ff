/**
 * Tests the handlers in a server of `node:http`, mostly over raw sockets. A library converts the server's requests into
 * the classes of `fetch`, and that conversion must not change what clients and middleware see.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { ask, listen, newNode, PREFIX } from './servers.ts';

const classesBefore = [Request, Response];
const node = await newNode();
after(() => node.stop());
const streams = node.streams({ prefix: PREFIX, read: ['news'], write: ['news'] });
const ROOT = `${PREFIX}/v1/stream`;
await ask(streams, `${ROOT}/news`, { method: 'PUT', headers: { 'content-type': 'text/plain' }, body: 'a' });

function connectTo(url: string, ...requests: readonly string[]): Socket {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  socket.write(requests.join(''));
  return socket;
}

const get = (target: string, headers = 'Host: x\r\nConnection: close'): string =>
  `GET ${target} HTTP/1.1\r\n${headers}\r\n\r\n`;

const untilRequests = (count: number) =>
  until(`${count} open requests`, async () => {
    const status = await ask(node.admin({ allow: () => true }), '/status');
    return JSON.parse(await status.text()).worker.http.requests === count || undefined;
  });

test('the handlers do not replace the global classes Request and Response', async (context) => {
  assert.equal(await (await fetch(`${await listen(context, streams)}/v1/stream/news`)).text(), 'a');
  assert.deepEqual([Request, Response], classesBefore);
});

test('a path with `..` cannot reach a stream other than the one that middleware saw', async (context) => {
  const socket = connectTo(await listen(context, streams), get(`${ROOT}/public/../news`));
  assert.match(await text(socket), /^HTTP\/1\.1 403/);
});

test('a request with a malformed host is refused as not executed', async (context) => {
  const socket = connectTo(await listen(context, streams), get(`${ROOT}/news`, 'Host: a b\r\nConnection: close'));
  assert.match(await text(socket), /^HTTP\/1\.1 400.*not executed/s);
});

test('a request in HTTP/1.0 needs no host', async (context) => {
  const socket = connectTo(await listen(context, streams), `GET ${ROOT}/news HTTP/1.0\r\n\r\n`);
  assert.match(await text(socket), /^HTTP\/1\.1 200.*\r\n\r\na$/s);
});

test('a connection serves the next request after a large body was refused', async (context) => {
  const body = 'x'.repeat(4 * 1024 * 1024);
  const refused = `POST ${ROOT}/other HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  const socket = connectTo(await listen(context, streams), refused, get(`${ROOT}/news`));
  assert.match(await text(socket), /^HTTP\/1\.1 403.*HTTP\/1\.1 200/s);
});

test('pipelined live reads end when their connection is lost', async (context) => {
  const live = get(`${ROOT}/news?offset=now&live=sse`, 'Host: x');
  const socket = connectTo(await listen(context, streams), live, live, live);
  await untilRequests(3);
  socket.destroy();
  await untilRequests(0);
});

test('a handler writes and logs nothing after middleware has answered the request', async (context) => {
  const logged = context.mock.method(console, 'error');
  const decision = new EventTarget();
  const allow = async () => {
    decision.dispatchEvent(new Event('asked'));
    return true;
  };
  const admin = node.admin({ prefix: PREFIX, allow });
  const url = await listen(context, (request, response) => {
    decision.addEventListener('asked', () => response.writeHead(504).write('too late'), { once: true });
    admin(request, response);
  });
  const socket = connectTo(url, get(`${PREFIX}/status`));
  assert.match(String(await once(socket, 'data')), /^HTTP\/1\.1 504/);
  await ask(admin, `${PREFIX}/status`); // The node's thread answers in order, so the first page is ready too.
  await new Promise(setImmediate);
  assert.equal(logged.mock.callCount(), 0);
  socket.destroy();
});
