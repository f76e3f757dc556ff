/** Limits the incoming connections, so that enough file descriptors (`ulimit -n`) remain for files and other links. */
import { readFileSync } from 'node:fs';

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

let reserve: number | null = null;

/**
 * Sets how many file descriptors are reserved for files and outgoing links. Null restores the default. Call this before
 * opening any port.
 */
export function reserveDescriptors(count: number | null): void {
  reserve = count;
}

/** Returns how many connections a port may have at a time: `wanted`, or fewer if file descriptors are scarce. */
export function descriptorBudget(port: 'links' | 'protocol' | 'admin', wanted: number): number {
  const limit = descriptorLimit();
  const free = limit - (reserve ?? Math.min(MAX_RESERVE, limit / 2));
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
