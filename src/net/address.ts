/** Formats and parses the addresses of servers, and recognises loopback and wildcard hosts. */
import { isIPv4 } from 'node:net';

/** Returns `host:port`, with brackets around an IPv6 address. */
export const addressOf = (host: string, port: number): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Whether `host` is a loopback address, which only this machine can reach. */
export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'));

/** Whether `host` is a wildcard address, with which a server listens on all network interfaces. */
export const isAnyHost = (host: string): boolean => host === '0.0.0.0' || host === '::';

const WORKER_SUFFIX = '/worker';

/**
 * Returns `host:port/worker`, the address of the worker on a port. A scribe and a worker can share one port, and plain
 * `host:port` then reaches the scribe. A worker that has the port to itself accepts both forms.
 */
export const workerAt = (address: string): string => hostAndPort(address) + WORKER_SUFFIX;

export const namesWorker = (address: string): boolean => address.endsWith(WORKER_SUFFIX);

/** Removes the suffix `/worker` from an address, if it has one. */
export const hostAndPort = (address: string): string =>
  namesWorker(address) ? address.slice(0, -WORKER_SUFFIX.length) : address;

/** Splits a valid `host:port` into host and port. Removes the brackets around an IPv6 address. */
export function splitAddress(value: string): { readonly host: string; readonly port: number } {
  const split = value.lastIndexOf(':');
  return { host: value.slice(0, split).replace(/^\[|\]$/g, ''), port: Number(hostAndPort(value).slice(split + 1)) };
}
