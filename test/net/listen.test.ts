/** The one way in which this project opens a port. */
import assert from 'node:assert/strict';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { WAIT_MILLIS, waitForAddresses } from '../../src/net/late-addresses.ts';
import { listen } from '../../src/net/listen.ts';

test('S28: a server that cannot accept a connection for want of descriptors goes on', async () => {
  const server = createServer();
  const port = await listen(server, '127.0.0.1', 0);
  server.emit('error', Object.assign(new Error('accept EMFILE'), { code: 'EMFILE' })); // throws if nobody listens
  assert.ok(server.listening && port > 0);
  const second = createServer();
  await assert.rejects(listen(second, '127.0.0.1', port), { code: 'PORT_IN_USE' });
  await new Promise((resolve) => server.close(resolve));
});

test('a host name that leads to this machine only is refused, since nobody else would reach the server', async () => {
  const other = '127.1'; // not a loopback address as it is written, but resolved to one
  await assert.rejects(listen(createServer(), other, 0), { code: 'BAD_OPTION', message: /127\.0\.0\.1.*0\.0\.0\.0/ });
});

test('an address that this machine lacks is no wrong option, and is waited for, but not for ever', async () => {
  await assert.rejects(listen(createServer(), '203.0.113.77', 0), { code: 'ADDRESS_UNAVAILABLE' });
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
