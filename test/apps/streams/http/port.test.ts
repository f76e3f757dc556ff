/**
 * Tests over real sockets that the HTTP port behaves alike with both libraries, and that no client can make it exceed
 * its limits.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { describe, test } from 'node:test';
import type { Exchange } from '../../../../src/apps/streams/http/exchange.ts';
import type { HttpStatus } from '../../../../src/apps/streams/http/port.ts';
import { Alarms } from '../../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { rotation } from '../../../harness/rotation.ts';
import { closing, echo, headOf, LIBRARIES, openHttp, send, statusOn } from './ports.ts';

const MIB = 1024 * 1024;
const EVENT = `data: ${'x'.repeat(MIB - 8)}\n\n`;
const when = (what: string, holds: () => boolean) => until(what, () => holds() || undefined);

/** Writes `count` events as fast as the port allows, and leaves the stream open. */
function flood(exchange: Exchange, count: number, written = (): void => {}): void {
  let left = count;
  exchange.begin(200, { 'content-type': 'text/event-stream' });
  exchange.onDrain = () => {
    while (left-- > 0) {
      written();
      if (!exchange.write(EVENT)) return;
    }
  };
  exchange.onDrain();
}

for (const { library, transport, skip } of LIBRARIES)
  describe(`an HTTP port served by ${library}`, { skip, concurrency: true }, () => {
    test('passes the request to the handler, and the response to the client', async (t) => {
      const port = await openHttp(t, { transport }, (it) =>
        it.respond(201, { 'x-seen': `${it.method} ${it.path} ${it.query} ${it.header('x-a')}` }, it.body),
      );
      for (const body of [Buffer.alloc(0), randomBytes(256), randomBytes(4 * MIB)]) {
        const response = await fetch(`http://${port.address}/a%2Fb?c=d?e`, {
          method: 'PUT',
          body,
          headers: { 'X-A': 'b' },
        });
        assert.deepEqual([response.status, response.headers.get('x-seen')], [201, 'PUT /a%2Fb c=d?e b']);
        assert.ok(body.equals(Buffer.from(await response.arrayBuffer())));
      }
      await when('all is sent', () => port.status().requests === 0);
      const { bufferedBytes, responses, library: used } = port.status();
      assert.deepEqual([used, bufferedBytes, responses], [library, 0, { 201: 3 }]);
    });

    test('sends no body for HEAD, 204 and 304, so that the connection stays usable', async (t) => {
      const port = await openHttp(t, { transport }, (it) => it.respond(Number(it.path.slice(1)), {}, 'body'));
      const socket = send(t, port, '');
      for (const line of ['HEAD /200', 'GET /204', 'GET /304']) {
        socket.write(headOf(line));
        assert.match(String((await once(socket, 'data'))[0]), /^HTTP\/1.1 \d+ .*\r\n\r\n$/s);
      }
    });

    test('refuses malformed and oversized requests before they reach the handler', async (t) => {
      let handled = 0;
      const port = await openHttp(t, { transport, limits: { bodyBytes: 10 } }, () => void handled++);
      const chunked = headOf('POST /a', 'Transfer-Encoding: chunked');
      const cases: readonly (readonly [number, string])[] = [
        [413, headOf('POST /a', 'Content-Length: 11')],
        [413, `${chunked}6\r\nabcdef\r\n6\r\nabcdef\r\n`],
        [400, `${chunked}zz\r\nab\r\n0\r\n\r\n`],
        [400, headOf('POST /a', 'Content-Length: x')],
        [400, `${headOf('POST /a', 'Content-Length: 1', 'Content-Length: 2')}ab`],
        [400, `${headOf('POST /a', 'Content-Length: 5', 'Transfer-Encoding: chunked')}0\r\n\r\n`],
        [400, `${headOf('POST /a', 'Transfer-Encoding: gzip')}0\r\n\r\n`],
        [400, headOf('GET /\xe4')],
        [415, `${headOf('POST /a', 'Content-Length: 1', 'Content-Encoding: gzip')}a`],
        [414, headOf(`GET /${'a'.repeat(4096)}`)],
        [431, headOf('GET /a', `X: ${'a'.repeat(17_000)}`)],
        [421, 'GET /a HTTP/1.1\r\nHost: rebound.example\r\n\r\n'],
        [421, 'GET /a HTTP/1.1\r\nHost: rebound\r\nConnection: keep-alive\r\n\r\n'],
        [403, headOf('DELETE /a', 'Origin: https://localhost.example')],
        [403, headOf('GET /a', 'Origin: null')],
      ];
      for (const [status, bytes] of cases)
        assert.equal(await statusOn(send(t, port, bytes)), status, bytes.slice(0, 99));
      await when('all have ended', () => port.status().requests === 0);
      assert.deepEqual([handled, port.status().bufferedBytes], [0, 0]);
    });

    test('accepts requests from web pages with a loopback origin', async (t) => {
      const port = await openHttp(t, { transport });
      for (const origin of ['http://localhost:5173', 'http://127.0.0.1', 'https://[::1]:8443'])
        assert.equal(await statusOn(send(t, port, headOf('GET /a', `Origin: ${origin}`))), 200);
    });

    test('delivers its 413 to a client that sends its whole body before it reads', async (t) => {
      const port = await openHttp(t, { transport });
      for (const connection of ['close', 'keep-alive']) {
        const socket = send(t, port, headOf('POST /a', `Content-Length: ${20 * MIB}`, `Connection: ${connection}`));
        assert.ifError(await new Promise((resolve) => socket.write(Buffer.alloc(20 * MIB), resolve)));
        assert.equal(await statusOn(socket), 413);
      }
    });

    test('limits the total size of bodies, even of closed connections, but accepts small ones', async (t) => {
      const held: (() => void)[] = [];
      const port = await openHttp(t, { transport, limits: { bufferedBytes: 10_000 } }, (it) =>
        it.path === '/hold' ? new Promise<void>((resolve) => held.push(resolve)) : echo(it),
      );
      const post = (path: string, bytes: number) =>
        send(t, port, `${headOf(`POST ${path}`, `Content-Length: ${bytes}`)}${'x'.repeat(bytes)}`);
      const first = post('/hold', 9900);
      await when('it is held', () => held.length === 1);
      first.destroy();
      await when('it has left', () => port.status().requests === 0);
      assert.deepEqual([await statusOn(post('/a', 5000)), await statusOn(post('/a', 256))], [429, 200]);
      held[0]!();
      assert.equal(await statusOn(post('/a', 5000)), 200);
    });

    test('limits its connections', async (t) => {
      const waiting: Exchange[] = [];
      const alarms = new Alarms(silentLogger);
      const port = await openHttp(t, { transport, alarms, limits: { connections: 8, waitingShare: 0.5 } }, (it) =>
        it.method === 'GET' ? void waiting.push(it) : echo(it),
      );
      const read = () => send(t, port, headOf('GET /a?offset=now&live=sse'));
      const readers = [read(), read(), read(), read()];
      await when('they wait', () => waiting.length === 4);
      await t.test('waiting readers get only their share, so that writers can connect', async () => {
        assert.deepEqual([await statusOn(read()), await statusOn(send(t, port, headOf('POST /a')))], [429, 200]);
        assert.equal(alarms.list()[0]?.code, 'full-port');
      });
      await t.test('connections beyond the limit are closed without aborting readers', async () => {
        let closed = 0;
        for (let count = 0; count < 20; count++) void closing(send(t, port, '')).then(() => closed++);
        await when('the surplus is closed', () => closed >= 16);
        assert.ok(port.status().connections <= 8 && waiting.every((it) => !it.isAborted));
      });
      await t.test('a reader that disconnects frees its place', async () => {
        for (const reader of readers) reader.destroy();
        await when('they are aborted', () => waiting.every((it) => it.isAborted));
        assert.equal(port.status().waitingReaders, 0);
      });
    });

    test('sends all events to a slow reader, and only as fast as it reads', async (t) => {
      const count = 48;
      let written = 0;
      let received = 0;
      let lead = 0;
      const port = await openHttp(t, { transport }, (it) =>
        flood(it, count, () => (lead = Math.max(lead, ++written - received / MIB))),
      );
      const [response] = (await once(get(`http://${port.address}/a`), 'response')) as [IncomingMessage];
      await when('the port has stalled', () => port.status().unsentBytes > 0);
      for await (const chunk of response as AsyncIterable<Buffer>) {
        received += chunk.toString('latin1').replaceAll('\n', '').length;
        if (received === count * (MIB - 2)) break;
      }
      assert.equal(received, count * (MIB - 2));
      assert.ok(lead < 16, `${lead} MiB were on their way`); // the kernel holds up to 10
    });

    test('drops clients that do not read once too many bytes wait for them', async (t) => {
      const port = await openHttp(t, { transport, limits: { unsentBytes: 1, tickMillis: 20 } }, (it) =>
        it.path === '/events' ? flood(it, 99) : it.respond(200, {}, Buffer.alloc(16 * MIB)),
      );
      for (const path of ['/events', '/page']) send(t, port, headOf(`GET ${path}`));
      await when('both are dropped', () => port.status().slowClients === 2);
      assert.deepEqual([port.status().unsentBytes, port.status().requests], [0, 0]);
    });

    test('answers a body that never ends with 408, but lets a reader wait', async (t) => {
      const waiting: Exchange[] = [];
      const limits = { slowMillis: 500, tickMillis: 50 };
      const port = await openHttp(t, { transport, limits }, (it) => void waiting.push(it));
      const reader = send(t, port, headOf('GET /a'));
      await when('it waits', () => waiting.length === 1);
      const slowHead = library === 'node' ? closing(send(t, port, 'GET /a HT')) : null; // uws waits for 10 s
      assert.equal(await statusOn(send(t, port, `${headOf('POST /a', 'Content-Length: 9')}abc`)), 408);
      await slowHead;
      waiting[0]!.respond(204, {});
      assert.deepEqual([await statusOn(reader), waiting.length], [204, 1]);
    });

    test('answers 500 if the handler throws, or would split the response', async (t) => {
      const alarms = new Alarms(silentLogger);
      const port = await openHttp(t, { transport, alarms }, async (it) => {
        if (it.path === '/throw') throw new Error('a bug');
        it.respond(200, { 'content-type': 'a\r\nset-cookie: b' });
      });
      for (const path of ['/throw', '/split']) assert.equal(await statusOn(send(t, port, headOf(`GET ${path}`))), 500);
      assert.equal(alarms.list()[0]?.code, 'failed-request');
    });

    test('answers requests in flight before it closes and frees its address', async (t) => {
      const open = new Map<string, Exchange>();
      const port = await openHttp(
        t,
        { transport, limits: { stopMillis: 500 } },
        (it) => void open.set(it.path, it),
        () => open.get('/poll')!.respond(204, {}),
      );
      const ask = (path: string) =>
        fetch(`http://${port.address}${path}`).then(
          ({ status }) => status,
          () => 'lost',
        );
      const answers = Promise.all(['/poll', '/append', '/never'].map(ask));
      await when('all have come', () => open.size === 3);
      const closed = port.close();
      assert.equal(await ask('/late'), 'lost');
      open.get('/append')!.respond(200, {}, 'stored');
      assert.deepEqual(await answers, [204, 200, 'lost']);
      await closed;
      await openHttp(t, { transport, port: Number(port.address.split(':')[1]) });
    });
  });

// Many readers follow one log over server-sent events, at a worker that does not lead.

const READERS = 200;
const RECORDS = Array.from({ length: 10 }, (_, position) => position);
const headers = { 'content-type': 'application/json' };

async function open(url: string, offset: string): Promise<IncomingMessage> {
  const [response] = await once(get(`${url}?offset=${offset}&live=sse`, { agent: false }), 'response');
  assert.equal(response.statusCode, 200);
  return response.setEncoding('utf8');
}

/** Reads until the log is closed. If the server ends the response earlier, reconnects at the last offset. */
async function recordsOf(url: string, first: IncomingMessage): Promise<unknown[]> {
  const records: unknown[] = [];
  for (let [response, offset] = [first, '-1']; ; response = await open(url, offset)) {
    const text = (await response.toArray()).join('');
    for (const [, type, lines = ''] of text.matchAll(/^event: ?(\w+)\n((?:.+\n)+)\n/gm)) {
      const data = JSON.parse((lines.match(/(?<=^data:).*/gm) ?? []).join('\n'));
      if (type === 'data') records.push(...data);
      else if (data.streamClosed === true) return records;
      else offset = data.streamNextOffset;
    }
  }
}

for (const { library, transport, skip } of rotation.shareOf(LIBRARIES, ({ library }) => library))
  test(`${READERS} readers of one log all get every record, with ${library}`, { skip }, () =>
    Cluster.with(
      { hasAdminPorts: true, scribes: 1, workers: 2, machine: 'scriptorium/logs', flags: ['--transport', transport] },
      async (cluster) => {
        const leader = await cluster.leader();
        const follower = cluster.workers.find((it) => it !== leader)!;
        const toWrite = `http://${leader.http}/v1/stream/news`;
        const toRead = `http://${follower.http}/v1/stream/news`;
        assert.equal((await fetch(toWrite, { method: 'PUT', headers })).status, 201);
        const readers: Promise<unknown[]>[] = [];
        while (readers.length < READERS)
          for (const response of await Promise.all(Array.from({ length: 100 }, () => open(toRead, '-1'))))
            readers.push(recordsOf(toRead, response));
        const { http } = (await (await fetch(`http://${follower.admin}/status`)).json()) as { http: HttpStatus };
        assert.deepEqual([http.library, http.waitingReaders], [library, READERS]);
        for (const record of RECORDS)
          assert.ok((await fetch(toWrite, { method: 'POST', headers, body: `${record}` })).ok);
        assert.ok((await fetch(toWrite, { method: 'POST', headers: { 'stream-closed': 'true' } })).ok);
        for (const records of await Promise.all(readers)) assert.deepEqual(records, RECORDS);
      },
    ),
  );
