/** Tests live reads of streams, by server-sent events and by long polling, without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stream } from '@durable-streams/client';
import { ANYBODY } from '../../../src/apps/streams/http/access.ts';
import type { Exchange, Handler } from '../../../src/apps/streams/http/exchange.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { localStreams, TEXT } from './local-streams.ts';

/** Starts a reader of server-sent events without a socket. It signals backpressure unless `isFlowing` is set. */
function listen(handler: Handler, name: string, isFlowing = true) {
  const written: (Uint8Array | string)[] = [];
  const exchange: Exchange = {
    ...{ via: 'http', method: 'GET', path: `/v1/stream/${name}`, query: 'offset=-1&live=sse' },
    ...{ body: Buffer.alloc(0), caller: ANYBODY, isAborted: false, onAbort: null, onDrain: null },
    header: () => undefined,
    respond: (status) => assert.fail(`status ${status}`),
    begin: () => {},
    write: (chunk) => written.push(chunk) > 0 && reader.isFlowing,
    end: () => {},
    abort: () => assert.fail('aborted'),
  };
  const text = (): string => written.join('');
  const data = (): string => [...text().matchAll(/^event: data\ndata:(.*)$/gm)].map((match) => match[1]).join('');
  const reader = { isFlowing, written, exchange, text, data, ended: handler.handle(exchange) };
  return reader;
}

const reach = (readers: readonly { written: unknown[] }[], count: number) =>
  until(`${count} writes`, () => (readers.every(({ written }) => written.length >= count) ? true : undefined));

test('5,000 live readers of one stream', async (context) => {
  const { local, handler, ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  const readers = Array.from({ length: 5000 }, () => listen(handler, 's'));
  const stalled = listen(handler, 's', false);
  await reach([...readers, stalled], 1);
  const before = local.asked;
  for (let count = 0; count < 10; count++) await ask('POST', 's', TEXT, `${count}`);
  await ask('POST', 's', { 'stream-closed': 'true' });
  await Promise.all(readers.map(({ ended }) => ended));
  await context.test('share each read and its encoding', () => {
    assert.ok(local.asked - before < 100, `${local.asked - before} queries`);
    for (const reader of readers) assert.equal(reader.data(), '0123456789');
    assert.equal(new Set(readers.map(({ written }) => written[1])).size, 1);
  });
  await context.test('leave a stalled reader to catch up by itself', async () => {
    assert.equal(stalled.written.length, 1);
    stalled.isFlowing = true;
    stalled.exchange.onDrain?.();
    await stalled.ended;
    assert.equal(stalled.data(), '0123456789');
  });
});

test('server-sent events end with an error if the log is trimmed or replaced', async (context) => {
  const { local, handler, ask } = await localStreams(context);
  for (const name of ['trimmed', 'replaced']) await ask('PUT', name, TEXT, 'a');
  const readers = [listen(handler, 'trimmed', false), listen(handler, 'replaced', false)];
  await reach(readers, 1);
  await ask('DELETE', 'replaced');
  await ask('PUT', 'replaced', TEXT, 'x');
  for (const name of ['trimmed', 'replaced']) for (const body of 'bc') await ask('POST', name, TEXT, body);
  await local.logs.log('trimmed').truncatePrefix(2);
  for (const { exchange } of readers) exchange.onDrain?.();
  await Promise.all(readers.map(({ ended }) => ended));
  const endings = readers.map(({ data, text }) => [data(), /^: (\d+)/m.exec(text())?.[1]]);
  assert.deepEqual(endings, [
    ['a', '410'],
    ['a', '404'],
  ]);
});

test('the official client gets leading spaces in server-sent events', async (context) => {
  const { url, ask } = await localStreams(context);
  await ask('PUT', 's', TEXT, 'The');
  const words = [' log', '  is\n', ' durable.'];
  let text = '';
  for await (const piece of (await stream({ url: url('s'), live: 'sse' })).textStream()) {
    text += piece;
    if (piece === '' || text.endsWith('.')) continue;
    const word = words.shift();
    await ask('POST', 's', { ...TEXT, 'stream-closed': String(words.length === 0) }, word);
  }
  assert.equal(text, 'The log  is\n durable.');
});

test('an EventSource that reconnects resumes after its last event', async (context) => {
  const { ask } = await localStreams(context);
  const { offset } = await ask('PUT', 's', TEXT, 'seen');
  const last = await ask('POST', 's', { ...TEXT, 'stream-closed': 'true' }, 'unseen');
  const { text } = await ask('GET', 's?offset=-1&live=sse', { 'last-event-id': offset });
  assert.ok(text.startsWith(`event: data\ndata:unseen\nid:${last.offset}\n\n`), text);
});

test('a long poll waits for 30 s, like the reference server', async (context) => {
  const { ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  const { mock } = context.mock.method(systemClock, 'setTimer');
  const poll = ask('GET', 's?offset=now&live=long-poll');
  const timer = await until('it waits for 30 s', () => mock.calls.find((call) => call.arguments[0] === 30_000));
  timer.arguments[1]();
  assert.equal((await poll).status, 204);
});

test('closing the handler ends server-sent events and long polls', async (context) => {
  const { handler, ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  const poll = ask('GET', 's?offset=now&live=long-poll&timeout=60');
  const reader = listen(handler, 's');
  await reach([reader], 1);
  handler.close();
  await reader.ended;
  assert.equal((await poll).status, 204);
});
