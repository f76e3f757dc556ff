/** How a port tells from the first bytes of a handshake who is to serve it. */
import assert from 'node:assert/strict';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { type ConnectionOptions, connect } from 'node:tls';
import { asksForWorker, isNativeHello } from '../../src/net/first-bytes.ts';
import { newKey, upgradeRequest } from '../../src/net/links/transport/upgrade.ts';

const helloOf = (options: ConnectionOptions): Promise<Buffer> =>
  new Promise((write) => connect({ ...options, socket: new Duplex({ read() {}, write }) }));

test('only the offer by ALPN makes a handshake native, and not a host of that name', async () => {
  const offer = await helloOf({ ALPNProtocols: ['scriptorium-native'] });
  assert.equal(isNativeHello(offer), true);
  assert.equal(isNativeHello(offer.subarray(0, 50)), undefined);
  assert.equal(isNativeHello(await helloOf({ servername: 'scriptorium-native.example' })), false);
});

test('no beginning of a request for the worker is taken for one for the scribe', async () => {
  const request = (address: string): Buffer => Buffer.from(upgradeRequest(address, newKey(), true));
  for (const whole of [await helloOf({ ALPNProtocols: ['scriptorium-worker'] }), request('a:1/worker')]) {
    for (let length = 1; length < whole.length; length++)
      assert.notEqual(asksForWorker(whole.subarray(0, length)), false);
    assert.equal(asksForWorker(whole), true);
  }
  assert.equal(asksForWorker(await helloOf({ servername: 'scriptorium-worker' })), false);
  assert.equal(asksForWorker(request('scriptorium-worker:1')), false);
});

test('whatever a caller sends, 8 KiB decide', () => {
  for (const start of ['GET /', '\x16\x03\x01\xff\xff', '\0'])
    assert.equal(asksForWorker(Buffer.from(start.padEnd(8192, 'a'), 'latin1')), false);
});
