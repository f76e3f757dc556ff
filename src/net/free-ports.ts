/**
 * Finds ports for test servers that are killed and must restart on the same port. The ports lie below the kernel's
 * ephemeral range. Otherwise an outgoing connection could take a server's port while the server is down.
 */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type ListenOptions, type Server } from 'node:net';

/** The lowest port to use. `fetch` and browsers block some lower ports: https://fetch.spec.whatwg.org/#port-blocking */
const LOWEST = 10_100;
const EPHEMERAL = '/proc/sys/net/ipv4/ip_local_port_range';

const BLOCK_PORTS = 100;

const listen = (address: ListenOptions): Promise<Server | null> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(null));
    // Without `exclusive`, the workers of `node:cluster` would share the socket, and all find the port free.
    server.listen({ ...address, exclusive: true }, () => resolve(server));
  });

async function isFree(port: number): Promise<boolean> {
  const server = await listen({ host: '127.0.0.1', port });
  if (server !== null) await once(server.close(), 'close');
  return server !== null;
}

const blockAt = (first: number): number[] => Array.from({ length: BLOCK_PORTS }, (_, offset) => first + offset);

/**
 * Reserves a block of 100 adjacent free ports until this process exits, and returns the first port.
 *
 * A port looks free while its server is down, so a lock is needed to keep other processes from taking the block. The
 * lock is a listening Unix socket that is named after the block. The name is in Linux's abstract namespace, so the
 * kernel releases the lock when the process exits.
 */
export async function reservePortBlock(): Promise<number> {
  const end = Number(readFileSync(EPHEMERAL, 'utf8').split(/\s+/)[0]);
  const blocks = Math.floor((end - LOWEST) / BLOCK_PORTS);
  for (let tried = 0; tried < blocks; tried += 1) {
    const first = LOWEST + ((process.pid + tried) % blocks) * BLOCK_PORTS;
    const lock = await listen({ path: `\0scriptorium-ports-${first}` });
    if (lock === null) continue;
    lock.unref();
    if ((await Promise.all(blockAt(first).map(isFree))).every(Boolean)) return first;
    lock.close();
  }
  throw new Error(`no ${BLOCK_PORTS} adjacent ports are free between ${LOWEST} and ${end} (see ${EPHEMERAL})`);
}

const unused: number[] = [];

/**
 * For tests: returns `count` free ports of 127.0.0.1 that `fetch` accepts. No other caller gets the same ports while
 * this process runs.
 * @throws An Error if no block of 100 ports is free.
 */
export async function freePorts(count: number): Promise<number[]> {
  while (unused.length < count) unused.push(...blockAt(await reservePortBlock()));
  return unused.splice(0, count);
}
