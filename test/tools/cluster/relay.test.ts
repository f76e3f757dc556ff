/** Tests that the relays add no fault of their own to a stress run, and that their failure is reported. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { freePorts } from '../../../src/net/free-ports.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { RelayThread } from '../../../src/tools/cluster/relay-thread.ts';

for (const delayMillis of [0, 50])
  test(`a client that has closed its side gets its reply through a relay with ${delayMillis} ms of delay`, async (context) => {
    const [from, to] = await freePorts(2);
    const server = createServer({ allowHalfOpen: true }, (socket) =>
      socket.resume().on('end', () => socket.end('reply')),
    );
    await once(server.listen(to, '127.0.0.1'), 'listening');
    context.after(() => server.close());
    const relay = await Relay.start(`127.0.0.1:${from}`, `127.0.0.1:${to}`, { delayMillis });
    context.after(() => relay.close());
    assert.equal(await text(connect(from!, '127.0.0.1').end('request')), 'reply');
  });

test("a failure of the relays' thread does not end the process, and fails the next call", async (context) => {
  const [from] = await freePorts(1);
  const relays = new RelayThread();
  context.after(() => relays.close());
  // The port is out of range, so the thread throws when it passes the first connection on.
  const relay = relays.start(`127.0.0.1:${from}`, '127.0.0.1:65536');
  const warned = once(process, 'warning');
  connect(from!, '127.0.0.1').on('error', () => {});
  assert.match(String(await warned), /the relays between the servers have failed/);
  assert.throws(() => relay.heal(), /the relays between the servers have failed/);
});
