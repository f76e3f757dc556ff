/** Tests how a port decides from the first bytes of a connection which server and which transport get it. */
import assert from 'node:assert/strict';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { type ConnectionOptions, connect } from 'node:tls';
import { destinationOf, isNativeHello } from '../../src/net/first-bytes.ts';
import { newKey, upgradeRequest } from '../../src/net/links/transport/upgrade.ts';

const helloOf = (options: ConnectionOptions): Promise<Buffer> =>
  new Promise((write) => connect({ ...options, socket: new Duplex({ read() {}, write }) }));

const request = (address: string): Buffer => Buffer.from(upgradeRequest(address, newKey(), true));

function asksForWorker(first: Buffer): boolean | undefined {
  const destination = destinationOf(first);
  return destination && destination.role === 'worker';
}

test('the first bytes name the shard, and no part of them names another shard', async () => {
  const cases = [
    [await helloOf({ ALPNProtocols: ['scriptorium-worker/12'] }), 'worker', 12],
    [await helloOf({ ALPNProtocols: ['scriptorium-scribe/12'] }), 'scribe', 12],
    [await helloOf({ ALPNProtocols: ['scriptorium-native/4294967295'] }), 'scribe', 2 ** 32 - 1],
    [await helloOf({ servername: 'scriptorium-worker', ALPNProtocols: ['scriptorium-native/7'] }), 'scribe', 7],
    [await helloOf({ ALPNProtocols: ['scriptorium-worker/-1'] }), 'scribe', 0],
    [Buffer.from(upgradeRequest('a:1/worker', newKey(), true, 12)), 'worker', 12],
    [Buffer.from(upgradeRequest('a:1', newKey(), false, 12)), 'scribe', 12],
  ] as const;
  for (const [whole, role, shard] of cases) {
    assert.deepEqual(destinationOf(whole), { role, shard });
    for (let length = 1; length < whole.length; length++)
      assert.deepEqual(destinationOf(whole.subarray(0, length)) ?? { role, shard }, { role, shard });
  }
});

test('a TLS handshake counts as native only if ALPN offers it, not if the host has that name', async () => {
  const offer = await helloOf({ ALPNProtocols: ['scriptorium-native'] });
  assert.equal(isNativeHello(offer), true);
  assert.equal(isNativeHello(offer.subarray(0, 50)), undefined);
  assert.equal(isNativeHello(await helloOf({ servername: 'scriptorium-native.example' })), false);
});

test('an incomplete request for the worker is never routed to the scribe', async () => {
  for (const whole of [await helloOf({ ALPNProtocols: ['scriptorium-worker'] }), request('a:1/worker')]) {
    for (let length = 1; length < whole.length; length++)
      assert.notEqual(asksForWorker(whole.subarray(0, length)), false);
    assert.equal(asksForWorker(whole), true);
  }
});

test('a request is not routed to the worker just because its host is named scriptorium-worker', async () => {
  assert.equal(asksForWorker(await helloOf({ servername: 'scriptorium-worker' })), false);
  assert.equal(asksForWorker(request('scriptorium-worker:1')), false);
});

test('the port routes any connection after at most 8 KiB', () => {
  for (const start of ['GET /', '\x16\x03\x01\xff\xff', '\0'])
    assert.equal(asksForWorker(Buffer.from(start.padEnd(8192, 'a'), 'latin1')), false);
});
