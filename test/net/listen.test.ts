/** Tests `listen`, through which the project opens every port, and the wait for addresses at start-up. */
import assert from 'node:assert/strict';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { WAIT_MILLIS, waitForAddresses } from '../../src/net/late-addresses.ts';
import { listen } from '../../src/net/listen.ts';

test('S28: a server keeps listening when it runs out of descriptors during an accept', async () => {
  const server = createServer();
  const port = await listen(server, '127.0.0.1', 0);
  server.emit('error', Object.assign(new Error('accept EMFILE'), { code: 'EMFILE' })); // Throws without a listener.
  assert.ok(server.listening && port > 0);
  await new Promise((resolve) => server.close(resolve));
});

test('listening on a port that is taken fails with PORT_IN_USE', async () => {
  const server = createServer();
  const port = await listen(server, '127.0.0.1', 0);
  await assert.rejects(listen(createServer(), '127.0.0.1', port), { code: 'PORT_IN_USE' });
  await new Promise((resolve) => server.close(resolve));
});

test('a host name that resolves to loopback is refused, because no other machine could reach the server', async () => {
  const other = '127.1'; // Does not look like a loopback address, but resolves to 127.0.0.1.
  await assert.rejects(listen(createServer(), other, 0), { code: 'BAD_OPTION', message: /127\.0\.0\.1.*0\.0\.0\.0/ });
});

test('listening on an address that this machine lacks fails with ADDRESS_UNAVAILABLE', async () => {
  await assert.rejects(listen(createServer(), '203.0.113.77', 0), { code: 'ADDRESS_UNAVAILABLE' });
});

test('a server waits a limited time for an address that this machine lacks', async () => {
  let now = 0;
  const clock = {
    now: () => now,
    setTimer(millis: number, callback: () => void) {
      now += millis;
      callback();
      return () => {};
    },
  };
  await waitForAddresses(['127.0.0.1:1', undefined], silentLogger, clock);
  assert.equal(now, 0);
  await waitForAddresses(['203.0.113.77:1'], silentLogger, clock);
  assert.equal(now, WAIT_MILLIS);
});
