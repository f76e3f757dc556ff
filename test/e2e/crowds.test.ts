/**
 * Floods the ports of a cluster with connections that are silent, stop halfway through a handshake, or send very
 * slowly. Writes must continue meanwhile, and a restarted server must be able to connect again.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';
import { INCREMENT } from './writers.ts';

/** Connections to each port. */
const CROWD = 400;
/** Connections to each port that send a byte every second. */
const SLOW = 50;
const ANSWERS = 20;
const MAX_GROWTH_KIBIBYTES = 160 * 1024;

const memoryOf = (pid: number): number =>
  Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);

/** Silent connections are opened this many at a time. */
const STEP = 200;
/** The start of a TLS handshake of 512 bytes. */
const HALF_HANDSHAKE = Buffer.from('16030102000100', 'hex');
const HALF_UPGRADE = Buffer.from('GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n');

function keysIn(directory: string): ConnectionOptions {
  const [key, cert, ca] = ['tls.key', 'tls.crt', 'ca.crt'].map((name) => readFileSync(join(directory, name)));
  return { key, cert, ca, checkServerIdentity: () => undefined };
}

/** Many connections to one port, which send nothing, half a handshake, or one byte every second. */
class Crowd {
  readonly #target: { readonly host: string; readonly port: number };
  readonly #keys: ConnectionOptions | null;
  readonly #sockets = new Set<Socket>();

  /** With a directory of `certificates`, every other slow connection gets past the TLS handshake. */
  constructor(address: string, certificates: string | null) {
    const [host = '', port] = address.split(':');
    this.#target = { host, port: Number(port) };
    this.#keys = certificates === null ? null : keysIn(certificates);
  }

  /** Opens `count` connections that send a byte every second. */
  async addSlow(count: number): Promise<void> {
    for (let number = 0; number < count; number += 1) {
      const keys = number % 2 === 0 ? this.#keys : null;
      if (keys === null) this.#dribble(await this.#anonymous(number), HALF_HANDSHAKE);
      else
        this.#dribble(await this.#join(connectSecurely({ ...this.#target, ...keys }), 'secureConnect'), HALF_UPGRADE);
    }
  }

  /** Opens `count` connections, of which half begin a handshake. They stay until the server closes them. */
  async addSilent(count: number): Promise<void> {
    for (let opened = 0; opened < count; opened += STEP) {
      const step = await Promise.all(Array.from({ length: STEP }, (_, number) => this.#anonymous(number)));
      for (const socket of step.slice(STEP / 2)) socket.write(HALF_HANDSHAKE);
    }
  }

  leave(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Connects without TLS from one of many local addresses, so that the crowd does not look like a single host. */
  #anonymous(number: number): Promise<Socket> {
    return this.#join(connect({ ...this.#target, localAddress: `127.0.1.${1 + (number % 100)}` }), 'connect');
  }

  async #join(socket: Socket, event: string): Promise<Socket> {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    socket.on('error', () => {});
    socket.resume();
    await Promise.race([once(socket, event), once(socket, 'close')]).catch(() => {});
    return socket;
  }

  #dribble(socket: Socket, bytes: Buffer): void {
    if (socket.destroyed) return;
    let at = 0;
    const timer = setInterval(() => socket.write(bytes.subarray(at, ++at)), 1000);
    socket.once('close', () => clearInterval(timer));
  }
}

test('N11 N12 N14: crowds of silent and slow connections neither stop a server nor lock a member out', (context) =>
  withCluster({ scribes: 1, workers: 2, tls: true }, async (cluster) => {
    const shop = await cluster.certify('client', 'shop');
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address), tls: shop });
    const write = async (): Promise<void> => {
      for (let count = 0; count < ANSWERS; count += 1) await client.propose(INCREMENT, { deadlineMillis: 60_000 });
    };
    await write();
    const servers = [...cluster.scribes, ...cluster.workers];
    const memory = servers.map(({ id }) => memoryOf(cluster.process(id).pid));

    const leader = await cluster.leader();
    const [scribe] = cluster.scribes;
    for (const address of [leader.address, leader.redis, leader.admin, scribe!.address]) {
      const crowd = new Crowd(address, address === leader.admin ? null : shop);
      await crowd.addSlow(SLOW);
      await crowd.addSilent(CROWD);
      await write();
      if (address === scribe!.address) {
        // A restarted worker has to connect to the scribe through the crowd.
        await cluster.process(leader.id).killHard();
        await cluster.startWorker(leader.id);
        await until(
          'the worker to be linked again',
          async () =>
            (await cluster.scribeStatus(scribe!.id))?.workers.some(({ workerId }) => workerId === leader.id) ||
            undefined,
        );
      }
      crowd.leave();
    }
    await write();
    for (const [at, { id }] of servers.entries()) {
      assert.ok(cluster.isRunning(id), `${id} ended`);
      const grown = memoryOf(cluster.process(id).pid) - memory[at]!;
      context.diagnostic(`${id} grew by ${grown} KiB`);
      assert.ok(grown < MAX_GROWTH_KIBIBYTES, `${id} grew by ${grown} KiB`);
    }
  }));

// An attacker opens more sockets to every port than a server has file descriptors, and sends nothing or half a request.

const DESCRIPTORS = 256;
const SOCKETS = 400;
const VALUE = Buffer.alloc(900_000);
/** Writes during each attack. They fill more than a small segment, so that files are opened meanwhile. */
const WRITES = 20;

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

test('N12 O07: servers keep accepting clients when idle sockets outnumber their file descriptors', () =>
  withCluster({ scribes: 1, workers: 1, descriptors: DESCRIPTORS }, async (cluster) => {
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
      for (let count = 0; count < WRITES; count++) await write(before, VALUE);
      for (const socket of sockets) socket.destroy();
    }
    for (const { id } of [...cluster.scribes, ...cluster.workers]) assert.ok(cluster.isRunning(id), `${id} ended`);
    // A scribe that comes back is linked again.
    const { id } = cluster.scribes[0]!;
    await cluster.process(id).killHard();
    await cluster.startScribe(id);
    await using after = await Client.connect({ workers: [address] });
    await write(after, VALUE);
  }));
