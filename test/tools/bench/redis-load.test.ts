/** Tests the benchmark's Redis client and its verification of keys, against a real RESP server and fake servers. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { type RespServer, startRespServer } from '../../../src/apps/kv/server.ts';
import { command } from '../../../src/apps/resp/encode.ts';
import { splitAddress } from '../../../src/net/address.ts';
import { LOOPBACK_ONLY } from '../../../src/net/security.ts';
import { RedisConnection } from '../../../src/tools/bench/redis-connection.ts';
import { keyValueSubject, UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { OrderedLog } from '../../apps/kv/ordered-log.ts';

const words = (text: string): Buffer => command(...text.split(' '));

let server: RespServer;
let control: RedisConnection;

before(async () => {
  server = await startRespServer({ host: '127.0.0.1', port: 0, security: LOOPBACK_ONLY, worker: new OrderedLog() });
  control = await RedisConnection.open('127.0.0.1', splitAddress(server.address).port);
});
after(async () => {
  control.close();
  await server.close();
});

test('a key-value load', async (context) => {
  const options = {
    host: '127.0.0.1',
    port: splitAddress(server.address).port,
    system: UNOBSERVED,
    prefix: 'bench:',
    verify: true,
  };
  const subject = await keyValueSubject(options);
  const target = subject.target({ batch: 10, blockSize: 64, compressibility: 50 });
  const call = target.caller();
  for (const first of [0, 10, 20]) target.acknowledged(await call(first, performance.now()), first);
  await context.test('reads back every key that it wrote', async () => {
    assert.deepEqual(await subject.readBack(), { of: 'keys', acknowledged: 30, found: 30, inSnapshot: 0 });
  });
  await context.test('detects keys that were deleted or changed', async () => {
    await control.send(words('DEL bench:0007'));
    await control.send(words('SET bench:0008 0000000000000001'));
    assert.equal((await subject.readBack())?.found, 28);
  });
  await context.test('removes only its own keys when it closes', async () => {
    await control.send(words('SET somebody else'));
    await subject.close();
    assert.deepEqual(await control.send(words('DBSIZE')), [1]);
  });
});

/** Answers every request with the same bytes, in pieces. */
async function answering(pieces: readonly string[]): Promise<{ readonly port: number; close(): void }> {
  const sockets: Socket[] = [];
  const fake = createServer((socket) => {
    sockets.push(socket);
    socket.setNoDelay(true).on('data', async () => {
      for (const piece of pieces) await new Promise((resolve) => socket.write(piece, resolve));
      if (pieces.length === 0) socket.destroy();
    });
  }).listen(0, '127.0.0.1');
  await once(fake, 'listening');
  const close = (): void => {
    for (const socket of sockets) socket.destroy();
    fake.close();
  };
  return { port: (fake.address() as AddressInfo).port, close };
}

test('replies are parsed wherever they are split', async () => {
  const fake = await answering(['*2\r\n$', '5\r\nhe', 'llo\r', '\n$-1\r\n+O', 'K\r\n']);
  const connection = await RedisConnection.open('127.0.0.1', fake.port);
  assert.deepEqual(await connection.send(words('ANY'), 2), [['hello', null], 'OK']);
  connection.close();
  fake.close();
});

test('errors and lost connections are failures with a code', async () => {
  for (const [pieces, code] of [
    [['-ERR no\r\n'], 'COMMAND_FAILED'],
    [[], 'CONNECTION_LOST'],
  ] as const) {
    const fake = await answering(pieces);
    const connection = await RedisConnection.open('127.0.0.1', fake.port);
    await assert.rejects(connection.send(words('ANY')), { code });
    connection.close();
    fake.close();
  }
});
