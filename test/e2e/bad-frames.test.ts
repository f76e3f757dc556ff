/**
 * Sends malformed input to the ports of a running cluster. The server must close only that link, with a close code
 * where the protocol has one. The cluster must keep serving in the same term, with bounded memory.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { WebSocket } from 'ws';
import { KEY_VALUE_STORE } from '../../src/apps/kv/machine.ts';
import { silentLogger } from '../../src/base/log.ts';
import { MAX_FRAME_BYTES } from '../../src/core/limits.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { launchWorker } from '../../src/start-worker.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { encodeHandshake, hello, type LinkRole } from '../../src/wire/handshake.ts';
import { startCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';

const SEED = 7_101;
const FOREIGN_CLUSTER = 'f'.repeat(32);
/** The most by which the memory of one server may grow over all tests. */
const MAX_GROWTH_KIBIBYTES = 64 * 1024;

/** Sends frames over a fresh link and resolves to the code the other side closes it with. */
async function closeCodeAfter(address: string, frames: readonly (Uint8Array | string)[]): Promise<number> {
  const socket = new WebSocket(`ws://${address}/`, { perMessageDeflate: false });
  socket.on('error', () => {}); // a reset; `close` follows
  await once(socket, 'open');
  for (const frame of frames) socket.send(frame);
  const [code] = (await once(socket, 'close')) as [number];
  return code;
}

/** Sends bytes over a bare connection and resolves when the other side has closed it. */
async function closedAfter(address: string, bytes: Uint8Array | string): Promise<void> {
  const [host = '', port = ''] = address.split(':');
  const socket = connect({ host, port: Number(port) });
  socket.on('error', () => {});
  socket.resume();
  await once(socket, 'connect');
  socket.end(bytes);
  if (!socket.closed) await new Promise((resolve) => socket.once('close', resolve)); // a reset closes it too
}

describe('a server of a running cluster', () => {
  let cluster: Cluster;
  let clusterId = '';
  let term = 0;
  const memory = new Map<string, number>();
  const random = new Random(SEED);

  const randomBytes = (length: number): Buffer => Buffer.from(Array.from({ length }, () => random.integer(0, 256)));
  const identify = (role: LinkRole, cluster: string): Uint8Array =>
    encodeHandshake(hello(cluster, { role, id: 'stranger', key: random.hex128(), address: '127.0.0.1:9' }));
  const residentKibibytes = (pid: number): number =>
    Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
  const servers = () => [...cluster.scribes, ...cluster.workers];

  before(async () => {
    cluster = await startCluster({ workers: 1 });
    const leader = await cluster.workerStatus('w1');
    assert.ok(leader !== undefined);
    ({ clusterId, term } = leader);
    for (const { id } of servers()) memory.set(id, residentKibibytes(cluster.process(id).pid));
  });
  after(() => cluster?.end());

  test('closes a link that sends garbage instead of a handshake (N03)', async () => {
    for (const { address } of servers())
      for (const length of [0, 1, 3, 4, 12, 64, 511, 4096, 65_536]) {
        const code = await closeCodeAfter(address, [randomBytes(length)]);
        assert.ok([1002, 1008].includes(code), `closed with ${code} after ${length} bytes`);
      }
  });

  test('closes a link whose handshake is truncated or has a flipped bit (N02, N03)', async () => {
    const good = identify('worker', clusterId);
    for (let round = 0; round < 64; round += 1) {
      const { address } = random.pick(servers());
      const bad = random.chance(0.5) ? good.slice(0, random.integer(0, good.length)) : Uint8Array.from(good);
      if (bad.length === good.length) bad[random.integer(0, 8)]! ^= 1 << random.integer(0, 8);
      assert.ok([1002, 1008].includes(await closeCodeAfter(address, [bad])));
    }
  });

  test('closes a link that sends garbage after a valid handshake (N03, N05)', async () => {
    for (const { address } of servers())
      for (let round = 0; round < 16; round += 1) {
        const role = random.pick(['worker', 'client'] as const);
        const code = await closeCodeAfter(address, [identify(role, clusterId), randomBytes(random.integer(1, 4096))]);
        assert.ok([1002, 1008].includes(code), `${role}: closed with ${code}`);
      }
  });

  test('closes a link that sends a text frame (N16)', async () => {
    for (const { address } of servers()) assert.equal(await closeCodeAfter(address, ['hello']), 1003);
  });

  test('closes a link that sends a frame above the size limit (N01)', async () => {
    for (const { address } of servers()) {
      const code = await closeCodeAfter(address, [new Uint8Array(MAX_FRAME_BYTES + 1)]);
      // A server that closes while data is still arriving resets the connection, so its close frame may be lost.
      assert.ok([1009, 1006].includes(code), `closed with ${code}`);
    }
  });

  test('closes a connection that does not send a WebSocket upgrade (N17)', async () => {
    const requests = ['\r\n\r\n', 'GET / HTTP/1.1\r\nHost: x\r\n\r\n', `GET /${'x'.repeat(100_000)} HTTP/1.1\r\n\r\n`];
    for (const { address } of servers())
      for (const request of [...requests, randomBytes(1000)]) await closedAfter(address, request);
  });

  test('refuses a handshake from another cluster (N06)', async () => {
    for (const { address } of servers())
      assert.equal(await closeCodeAfter(address, [identify('worker', FOREIGN_CLUSTER)]), 1008);
  });

  test('reveals no term, leader or log to a worker of another cluster (N06)', async () => {
    const logged: string[] = [];
    const note = (fields: object, message: string): void => void logged.push(`${JSON.stringify(fields)} ${message}`);
    await using foreigner = await launchWorker({
      workerId: 'x',
      clusterId: FOREIGN_CLUSTER,
      scribes: cluster.peers,
      host: '127.0.0.1',
      port: (await freePorts(1))[0]!,
      machine: KEY_VALUE_STORE,
      logger: { ...silentLogger, warn: note, error: note },
    });
    const line = await until('a word about the cluster', () => logged.find((it) => it.includes('WRONG_CLUSTER')));
    assert.ok(line.includes(clusterId) && line.includes(FOREIGN_CLUSTER), line);
    assert.notEqual(foreigner.whyNotReady(), null);
    const status = foreigner.status();
    assert.deepEqual([status.role, status.term, status.leader, status.tailIndex], ['learner', 0, null, 0]);
  });

  test('still serves in the same term after all the malformed input', async () => {
    const status = await cluster.workerStatus('w1');
    assert.equal(status?.role, 'leader');
    assert.equal(status.term, term);
    const redis = await RedisClient.connect(cluster.workers[0]!.redis);
    assert.equal(await redis.call('SET', 'still', 'here'), 'OK');
    assert.equal(await redis.call('GET', 'still'), 'here');
    redis.close();
  });

  test('has grown by less than 64 MiB after all the malformed input', (context) => {
    for (const { id } of servers()) {
      const grown = residentKibibytes(cluster.process(id).pid) - memory.get(id)!;
      context.diagnostic(`${id} grew by ${grown} KiB`);
      assert.ok(grown < MAX_GROWTH_KIBIBYTES, `${id} grew by ${grown} KiB`);
    }
  });
});
