/** Tests over HTTP that a read which is not live returns the whole stream, however many pages that takes. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type { HttpPortOptions } from '../../../src/apps/streams/http/port.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { LIBRARIES, send } from './http/ports.ts';
import { JSON_TYPE, localStreams, TEXT } from './local-streams.ts';

const MIB = 1024 * 1024;
/** These records are larger in total than the buffers of a connection. */
const RECORDS = Array.from({ length: 40 }, (_, position) => `${position}`.padEnd(MIB / 2, '.'));

/** Creates a long stream, and starts a read whose client has taken only the headers of the response. */
async function stalledRead(context: TestContext, options: Partial<HttpPortOptions>) {
  const streams = await localStreams(context, options);
  await streams.ask('PUT', 's', TEXT);
  for (const record of RECORDS) await streams.local.logs.log('s').append(Buffer.from(record));
  const response = await fetch(streams.url('s'));
  await until('the port has stalled', () => streams.port.status().unsentBytes > 0 || undefined);
  return { ...streams, response };
}

for (const { library, transport, skip } of LIBRARIES)
  describe(`a long response through ${library}`, { skip }, () => {
    test('waits for a slow client, and ends at the offset in its headers', async (context) => {
      const { ask, port, response } = await stalledRead(context, { transport });
      await ask('POST', 's', TEXT, 'later');
      assert.ok(port.status().unsentBytes < 2 * MIB);
      assert.ok((await response.text()) === RECORDS.join(''));
      assert.equal(response.headers.get('stream-up-to-date'), 'true');
      assert.equal((await ask('GET', `s?offset=${response.headers.get('stream-next-offset')}`)).text, 'later');
    });

    test('is aborted if its records are trimmed', async (context) => {
      const { local, response } = await stalledRead(context, { transport });
      await local.logs.log('s').truncatePrefix(RECORDS.length - 1);
      await assert.rejects(response.text(), /terminated/);
    });

    test('is one JSON array with the Stream-Closed and ETag headers', async (context) => {
      const { ask } = await localStreams(context, { transport });
      const json = JSON.stringify(RECORDS.slice(0, 7));
      await ask('PUT', 's', { ...JSON_TYPE, 'stream-closed': 'true' }, json);
      const { text, header } = await ask('GET', 's');
      assert.ok(text === json);
      assert.equal(header('stream-closed'), 'true');
      assert.equal((await ask('GET', 's', { 'if-none-match': header('etag') })).status, 304);
    });
  });

test('HTTP/1.0 gets a partial response if measuring the whole takes too long', async (context) => {
  const { ask, port } = await localStreams(context);
  const messages = RECORDS.slice(0, 9);
  await ask('PUT', 's', { ...JSON_TYPE, 'stream-closed': 'true' }, JSON.stringify(messages));
  let now = systemClock.now();
  context.mock.method(systemClock, 'now', () => (now += 20_000));
  const answer = await send(context, port, 'GET /v1/stream/s HTTP/1.0\r\n\r\n').toArray();
  context.mock.restoreAll();
  const [head = '', body = ''] = answer.join('').split('\r\n\r\n');
  assert.match(head, new RegExp(`content-length: ${body.length}\\b`));
  assert.doesNotMatch(head, /stream-up-to-date|stream-closed/);
  const rest = await ask('GET', `s?offset=${/stream-next-offset: (\w+)/.exec(head)?.[1]}`);
  assert.ok([...JSON.parse(body), ...JSON.parse(rest.text)].join() === messages.join());
});
