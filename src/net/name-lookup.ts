/**
 * Resolves host names so that one hanging look-up does not delay the others.
 *
 * Node calls the system's resolver on its thread pool, at most two calls at a time, and cannot cancel a call. Two
 * hanging look-ups would therefore block all reconnections. So we start up to three methods, and take the first answer:
 *
 * 1. At once, the system's resolver. Callers that ask for the same name share one look-up.
 * 2. After 100 ms, our own query of /etc/hosts and DNS, which needs no thread.
 * 3. After 200 ms, the last known address. An outdated address does no harm, because the link's handshake verifies the
 *    identity of the server that answers.
 */
import { type LookupAddress, promises } from 'node:dns';
import { readFileSync } from 'node:fs';
import { isIP, type LookupFunction } from 'node:net';
import { type Clock, systemClock } from '../base/clock.ts';
import { addressOf, isAnyHost, splitAddress } from './address.ts';

/** How long each method of resolving may take before the next method is tried as well. */
export const HEAD_START_MILLIS = 100;
/** The most names whose addresses are remembered. The cache needs a limit, because peers can send us new names. */
const MAX_REMEMBERED = 1024;

type Addresses = readonly LookupAddress[];

export interface NameLookupOptions {
  readonly clock: Clock;
  /** Looks up `host` with the system's resolver (`getaddrinfo`), whose answer is authoritative. */
  system(host: string, hints: number): Promise<Addresses>;
  /** Looks up `host` without using the thread pool. Never rejects; returns no addresses on failure. */
  direct(host: string, signal: AbortSignal): Promise<Addresses>;
}

export class NameLookup {
  readonly #options: NameLookupOptions;
  /** The callers that wait for the system's resolver, by host. A host has an entry as long as its look-up runs. */
  readonly #waiting = new Map<string, Set<Waiter>>();
  readonly #remembered = new Map<string, Addresses>();

  constructor(options: NameLookupOptions) {
    this.#options = options;
  }

  /** Resolves with at least one address, or rejects with the error of the system's resolver. */
  find(host: string, hints = 0): Promise<Addresses> {
    const { clock, direct } = this.#options;
    const waiters = this.#waiting.get(host) ?? this.#askSystem(host, hints);
    return new Promise((resolve, reject) => {
      const settled = new AbortController();
      const settle: Waiter = (outcome) => {
        waiters.delete(settle);
        for (const cancel of timers) cancel();
        settled.abort();
        if (outcome instanceof Error) reject(outcome);
        else resolve(outcome);
      };
      const askDirectly = async (): Promise<void> => {
        const found = await direct(host, settled.signal);
        if (found.length > 0) settle(this.#remember(host, found));
      };
      const recall = (): void => {
        const found = this.#remembered.get(host);
        if (found !== undefined) settle(found);
      };
      const timers = [
        clock.setTimer(HEAD_START_MILLIS, () => void askDirectly()),
        clock.setTimer(2 * HEAD_START_MILLIS, recall),
      ];
      waiters.add(settle);
    });
  }

  #askSystem(host: string, hints: number): Set<Waiter> {
    const waiters = new Set<Waiter>();
    this.#waiting.set(host, waiters);
    void this.#options
      .system(host, hints)
      .then(
        (found) => this.#remember(host, found),
        (error: NodeJS.ErrnoException) => {
          // EAI_AGAIN means that the name server failed, not that the name is gone. So keep the last known address.
          if (error.code !== 'EAI_AGAIN') this.#remembered.delete(host);
          return this.#remembered.get(host) ?? error;
        },
      )
      .then((outcome) => {
        this.#waiting.delete(host);
        for (const settle of waiters) settle(outcome);
      });
    return waiters;
  }

  #remember(host: string, found: Addresses): Addresses {
    this.#remembered.delete(host);
    this.#remembered.set(host, found);
    if (this.#remembered.size > MAX_REMEMBERED) this.#remembered.delete(this.#remembered.keys().next().value!);
    return found;
  }
}

type Waiter = (outcome: Addresses | Error) => void;

// The rest of this file imitates the system's resolver without a thread: it tries the hosts file, and then DNS.

const QUERY_MILLIS = 1000;
/** Error codes that mean that a name does not exist, so that the next search domain should be tried. */
const UNKNOWN: readonly unknown[] = ['ENOTFOUND', 'ENODATA'];

/** Looks up `host`. Returns no addresses if the name is unknown, no name server answers, or `signal` is aborted. */
export async function resolveDirectly(host: string, signal: AbortSignal): Promise<readonly LookupAddress[]> {
  const listed = listedIn(read('/etc/hosts'), host);
  if (listed.length > 0) return listed.map(withFamily);
  const resolver = new promises.Resolver({ timeout: QUERY_MILLIS, tries: 1 });
  signal.addEventListener('abort', () => resolver.cancel());
  for (const name of fullNames(read('/etc/resolv.conf'), host)) {
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
    const isUnknown = answers.every((answer) => answer.status === 'rejected' && UNKNOWN.includes(answer.reason.code));
    if (!isUnknown || signal.aborted) return found.map(withFamily);
  }
  return [];
}

/** The addresses that the text of a hosts file gives to `host`. */
export const listedIn = (hosts: string, host: string): readonly string[] =>
  linesOf(hosts.toLowerCase()).flatMap(([address = '', ...names]) =>
    isIP(address) !== 0 && names.includes(host.toLowerCase()) ? [address] : [],
  );

/**
 * Returns the names to query for `host`, in order. `settings` is the text of resolv.conf, whose `search` and `ndots`
 * entries determine the names and their order.
 */
export function fullNames(settings: string, host: string): readonly string[] {
  if (host.endsWith('.')) return [host];
  const lines = linesOf(settings);
  const domains = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? [];
  const minDots = Number(/\bndots:(\d+)/.exec(lines.flat().join(' '))?.[1] ?? 1);
  const searched = domains.filter((domain) => domain !== '.').map((domain) => `${host}.${domain}`);
  return host.split('.').length > minDots ? [host, ...searched] : [...searched, host];
}

const withFamily = (address: string): LookupAddress => ({ address, family: isIP(address) });

const linesOf = (text: string): string[][] =>
  text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );

function read(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

const names = new NameLookup({
  clock: systemClock,
  system: (host, hints) => promises.lookup(host, { all: true, hints }),
  direct: resolveDirectly,
});

/**
 * Returns `ip:port` for each server behind the address `host:port`. A server with both IPv4 and IPv6 must count once,
 * so the result has only one family: `family` if given, else IPv4 if the name has such an address. Rejects with the
 * resolver's error.
 */
export async function serversAt(address: string, family?: number): Promise<readonly string[]> {
  const { host, port } = splitAddress(address);
  const found = (await names.find(host)).filter((one) => !isAnyHost(one.address) && !one.address.includes('%'));
  const wanted = family ?? (found.some((one) => one.family === 4) ? 4 : 6);
  return [...new Set(found.flatMap((one) => (one.family === wanted ? addressOf(one.address, port) : [])))];
}

/**
 * Replaces each name that stands for several servers with the addresses of those servers. Never rejects: an address
 * that cannot be resolved stays in the list, so that the attempt to connect reports the error.
 */
export async function expandNames(addresses: readonly string[]): Promise<readonly string[]> {
  const expand = async (address: string): Promise<readonly string[]> => {
    const servers = isIP(splitAddress(address).host) === 0 ? await serversAt(address).catch(() => []) : [];
    return servers.length > 1 ? servers : [address];
  };
  return [...new Set((await Promise.all(addresses.map(expand))).flat())];
}

/** The option `lookup` for `net.connect`. Every connection to a server of the cluster uses it. */
export const lookup: LookupFunction = (host, { all, hints }, done) => {
  names.find(host, hints).then(
    (found) => (all === true ? done(null, [...found]) : done(null, found[0]!.address, found[0]!.family)),
    (error: Error) => done(error, ''),
  );
};
