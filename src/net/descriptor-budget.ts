/** Limits the incoming connections, so that enough file descriptors (`ulimit -n`) remain for files and other links. */
import { readFileSync } from 'node:fs';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

/**
 * The fraction of the available file descriptors that each port of a process may use. The fractions add up to 1, so a
 * flood on one port cannot starve another.
 * - `links`: the port of the cluster's own protocol.
 * - `protocol`: the port on which a worker serves an application's protocol, such as Redis or HTTP.
 * - `admin`: the port for metrics and health checks.
 */
const SHARES = { links: 1 / 2, protocol: 3 / 8, admin: 1 / 8 } as const;

/** By default, half of all file descriptors are reserved for files and outgoing links, but at most this many. */
const MAX_RESERVE = 1024;
export const MIN_CONNECTIONS = 4;

const COUNTS_KEY = 'scriptorium.descriptors';
const RESERVE = 0;
const SHARD_SERVERS = 1;
const DEFAULT_RESERVE = -1;

/**
 * The numbers at the positions RESERVE and SHARD_SERVERS. The limit on descriptors applies to the whole process, but
 * the workers of shards run in threads of their own. So the numbers are in shared memory, which new threads inherit.
 */
let shared: Int32Array | undefined;

function counts(): Int32Array {
  shared ??= getEnvironmentData(COUNTS_KEY) as Int32Array | undefined;
  if (shared !== undefined) return shared;
  shared = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
  shared[RESERVE] = DEFAULT_RESERVE;
  setEnvironmentData(COUNTS_KEY, shared);
  return shared;
}

/**
 * Returns how many scribes and workers of shards other than 0 accept links in this process. They and the servers of
 * shard 0 get equal parts of the budget for `links`, so that a flood on one shard cannot starve another.
 */
export const shardServers = (): number => Atomics.load(counts(), SHARD_SERVERS);

/** Records that a server of a shard other than 0 has begun (1) or ceased (-1) to accept links. */
export function countShardServer(change: 1 | -1): void {
  Atomics.add(counts(), SHARD_SERVERS, change);
}

/**
 * Sets how many file descriptors are reserved for files and outgoing links. Null restores the default. Call this before
 * opening any port.
 */
export function reserveDescriptors(count: number | null): void {
  Atomics.store(counts(), RESERVE, Math.min(count ?? DEFAULT_RESERVE, 2 ** 31 - 1));
}

/** Returns how many connections a port may have at a time: `wanted`, or fewer if file descriptors are scarce. */
export function descriptorBudget(port: 'links' | 'protocol' | 'admin', wanted: number): number {
  const limit = descriptorLimit();
  const reserve = Atomics.load(counts(), RESERVE);
  const free = limit - (reserve === DEFAULT_RESERVE ? Math.min(MAX_RESERVE, limit / 2) : reserve);
  return Math.min(wanted, Math.max(MIN_CONNECTIONS, Math.floor(free * SHARES[port])));
}

let knownLimit = Number.POSITIVE_INFINITY;

/** Returns the limit on this process's file descriptors, or infinity if the limit has never been readable. */
export function descriptorLimit(): number {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    knownLimit = limit === undefined ? Number.POSITIVE_INFINITY : Number(limit);
  } catch {
    // Reading the limit needs a descriptor, so it fails just when the limit matters most.
  }
  return knownLimit;
}
