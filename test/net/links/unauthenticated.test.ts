/** Callers without a certificate of the cluster at a port that asks for one. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import { test } from 'node:test';
import { connect as connectSecurely, createSecureContext, type SecureContext } from 'node:tls';
import { silentLogger } from '../../../src/base/log.ts';
import { openPort } from '../../../src/net/port.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { budget } from '../../harness/tier.ts';
import { certified, newAuthority } from '../tls/certified.ts';

const CALLERS = budget(2000, 100_000);
/** Callers of each kind that go through a whole handshake, beside 48 cheap ones: 4 % of all, and 40 % in a soak. */
const WHOLE_HANDSHAKES = budget(1, 16);
const SEED = 7;
/** The start of a TLS record with a ClientHello. */
const TLS_RECORD = [0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3];

const keysIn = (directory: string): SecureContext =>
  createSecureContext({
    key: readFileSync(join(directory, 'tls.key')),
    cert: readFileSync(join(directory, 'tls.crt')),
  });

/** The bytes with which Node begins a TLS handshake. */
async function clientHello(): Promise<Buffer> {
  const sent = new PassThrough();
  const caller = connectSecurely({ socket: Duplex.from({ readable: new PassThrough(), writable: sent }) });
  caller.on('error', () => {});
  const [hello] = (await once(sent, 'data')) as [Buffer];
  caller.destroy();
  return hello;
}

async function closed(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  socket.resume();
  if (!socket.closed) await once(socket, 'close').catch(() => {});
}

test(`N09 N11 N17: none of ${CALLERS} callers without a certificate of the cluster gets past the handshake`, async (context) => {
  const authority = await newAuthority();
  const credentials = await Credentials.open(await certified(authority, { role: 'scribe', id: 'a' }), silentLogger);
  const guests: string[] = [];
  const causes = new Set<string | undefined>();
  const port = await openPort({
    host: '127.0.0.1',
    port: 0,
    security: { credentials, insecure: false },
    capacity: 1000,
    hasLoginTimeout: true,
    connected: (socket, name) => {
      guests.push(`${name?.role}/${name?.id}`);
      socket.end();
    },
    refused: (_remote, { cause }) => void causes.add((cause as NodeJS.ErrnoException | undefined)?.code),
    refusal: (reason) => reason,
  });
  context.after(async () => {
    await port.close();
    credentials.close();
  });
  const { host } = port;
  const address = { host, port: port.port };
  const random = new Random(SEED);
  const foreign = keysIn(await certified(await newAuthority(), { role: 'scribe', id: 'b' }));
  const anonymous = createSecureContext();
  const secure = (secureContext: SecureContext): Socket =>
    connectSecurely({ ...address, secureContext, rejectUnauthorized: false });
  const plain = (bytes: Uint8Array | string): Socket => {
    const socket = connect(address);
    socket.end(bytes);
    return socket;
  };
  const noise = (length: number): number[] => Array.from({ length }, () => random.integer(0, 256));
  const hello = await clientHello();
  const changedHello = (): Buffer => {
    const bytes = Buffer.from(hello);
    bytes[random.integer(0, bytes.length)]! ^= 1 << random.integer(0, 8);
    return bytes;
  };
  /** How many callers of each kind come at once. */
  const kinds: readonly (readonly [number, () => Socket])[] = [
    [11, () => plain(Buffer.from(noise(200)))],
    [11, () => plain(Buffer.from([...TLS_RECORD, ...noise(194)]))],
    [11, () => plain('GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')],
    [11, () => plain(hello.subarray(0, random.integer(1, hello.length)))],
    [4, () => plain(changedHello())],
    [WHOLE_HANDSHAKES, () => secure(anonymous)],
    [WHOLE_HANDSHAKES, () => secure(foreign)],
  ];
  const callers = kinds.flatMap(([count, call]) => new Array<() => Socket>(count).fill(call));
  for (let count = 0; count < CALLERS; count += callers.length) {
    await Promise.all(callers.map((call) => closed(call())));
    assert.ok(!causes.has('ERR_TLS_HANDSHAKE_TIMEOUT'), 'a caller that has stopped sending is not waited for');
  }
  await closed(secure(keysIn(await certified(authority, { role: 'scribe', id: 'b' })))); // only links admit scribes
  assert.deepEqual(guests, []);
  await closed(secure(keysIn(await certified(authority, { role: 'worker', id: 'w1' }))));
  assert.deepEqual(guests, ['worker/w1']);
});
