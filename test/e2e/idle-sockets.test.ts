/** Somebody opens more sockets to every port than a server has descriptors, and says nothing, or half of something. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { withCluster } from '../harness/cluster.ts';

const DESCRIPTORS = 256;
const SOCKETS = 400;
/** More than a segment holds, so that files are opened meanwhile. */
const VALUE = Buffer.alloc(900_000);
const WRITES = 100;

const half: Readonly<Record<string, string>> = {
  nothing: '',
  'half an upgrade': 'GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n',
  'half a request': '*3\r\n$3\r\nSET\r\n$1\r\n',
};

async function open(address: string, text: string): Promise<Socket> {
  const [host = '', port] = address.split(':');
  const socket = connect({ host, port: Number(port) });
  socket.on('error', () => {});
  socket.write(text);
  await Promise.race([once(socket, 'connect'), once(socket, 'close')]);
  return socket;
}

test('N12 O07: idle sockets beyond the descriptors lock nobody out and end no server', () =>
  withCluster({ workers: 1, descriptors: DESCRIPTORS }, async (cluster) => {
    const { address, redis } = await cluster.leader();
    const ports = [...cluster.scribes.map((scribe) => scribe.address), address, redis];
    await using before = await Client.connect({ workers: [address] });
    const write = (client: Client, value: Buffer): Promise<unknown> =>
      client.propose(encodeCommand([Buffer.from('SET'), Buffer.from('key'), value]), { deadlineMillis: 60_000 });
    await write(before, VALUE);
    for (const text of Object.values(half)) {
      const sockets = await Promise.all(
        ports.flatMap((port) => Array.from({ length: SOCKETS }, () => open(port, text))),
      );
      await using late = await Client.connect({ workers: [address] });
      await write(late, Buffer.from('value'));
      for (let count = 0; count < WRITES / 3; count++) await write(before, VALUE);
      for (const socket of sockets) socket.destroy();
    }
    for (const { id } of [...cluster.scribes, ...cluster.workers]) assert.ok(cluster.isRunning(id), `${id} ended`);
    // A scribe that comes back finds the others.
    const { id } = cluster.scribes[0]!;
    await cluster.process(id).killHard();
    await cluster.startScribe(id);
    await using after = await Client.connect({ workers: [address] });
    await write(after, VALUE);
  }));
