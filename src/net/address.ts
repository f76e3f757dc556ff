/** Formats the address of a node, and recognises hosts with a meaning of their own. */
import { isIPv4 } from 'node:net';

/** `host:port`, with brackets around an IPv6 address. */
export const addressOf = (host: string, port: number): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Whether only this machine can reach a server that listens there. */
export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'));

/** Whether a server that listens there listens at all addresses of its machine. */
export const isAnyHost = (host: string): boolean => host === '0.0.0.0' || host === '::';

const WORKER_SUFFIX = '/worker';

/** The address of the worker on a port. A scribe that shares the port has plain `host:port`; a worker alone answers to both. */
export const workerAt = (address: string): string => hostAndPort(address) + WORKER_SUFFIX;

export const namesWorker = (address: string): boolean => address.endsWith(WORKER_SUFFIX);

/** Undoes `workerAt`. */
export const hostAndPort = (address: string): string =>
  namesWorker(address) ? address.slice(0, -WORKER_SUFFIX.length) : address;

/** Splits a valid `host:port` into host and port. Removes the brackets around an IPv6 address. */
export function splitAddress(value: string): { readonly host: string; readonly port: number } {
  const split = value.lastIndexOf(':');
  return { host: value.slice(0, split).replace(/^\[|\]$/g, ''), port: Number(hostAndPort(value).slice(split + 1)) };
}
