/** How a port tells from the first bytes of a handshake who is to serve it. */
import assert from 'node:assert/strict';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { type ConnectionOptions, connect } from 'node:tls';
import { isNativeHello } from '../../../src/net/tls/native-socket.ts';

const helloOf = (options: ConnectionOptions): Promise<Buffer> =>
  new Promise((write) => connect({ ...options, socket: new Duplex({ read() {}, write }) }));

test('only the offer by ALPN makes a handshake native, and not a host of that name', async () => {
  const offer = await helloOf({ ALPNProtocols: ['scriptorium-native'] });
  assert.equal(isNativeHello(offer), true);
  assert.equal(isNativeHello(offer.subarray(0, 50)), undefined);
  assert.equal(isNativeHello(await helloOf({ servername: 'scriptorium-native.example' })), false);
});
