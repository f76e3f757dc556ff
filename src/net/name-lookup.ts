/**
 * Finds the addresses of a host so that a name whose look-up hangs delays no other name. Node runs at most two look-ups of
 * the system at a time, on threads that also do file work, and cannot cancel one. So each name has at most one look-up
 * there, and a caller that it keeps waiting is served in another way. An outdated address does no harm, because the
 * handshake checks who answers.
 */
import { type LookupAddress, promises } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { type Clock, systemClock } from '../base/clock.ts';
import { resolveDirectly } from './direct-lookup.ts';

/** How long each way has before the next one is tried as well. */
export const HEAD_START_MILLIS = 100;
/** Names come from peers too, so their number needs a bound. */
const MAX_REMEMBERED = 1024;

type Addresses = readonly LookupAddress[];

export interface NameLookupOptions {
  readonly clock: Clock;
  /** Asks the system's resolver, whose answer is the right one. */
  system(host: string, hints: number): Promise<Addresses>;
  /** Asks without a thread. Never rejects; finds nothing if it cannot tell. */
  direct(host: string, signal: AbortSignal): Promise<Addresses>;
}

export class NameLookup {
  readonly #options: NameLookupOptions;
  /** Those who wait for the system, by host. A host is listed for as long as its look-up runs. */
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
      const over = new AbortController();
      const settle: Waiter = (outcome) => {
        waiters.delete(settle);
        for (const cancel of timers) cancel();
        over.abort();
        if (outcome instanceof Error) reject(outcome);
        else resolve(outcome);
      };
      const askDirectly = async (): Promise<void> => {
        const found = await direct(host, over.signal);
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
          // A name server that fails has not said that the name is gone.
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

const names = new NameLookup({
  clock: systemClock,
  system: (host, hints) => promises.lookup(host, { all: true, hints }),
  direct: resolveDirectly,
});

/** The option `lookup` of every connection to another member. */
export const lookup: LookupFunction = (host, { all, hints }, done) => {
  names.find(host, hints).then(
    (found) => (all === true ? done(null, [...found]) : done(null, found[0]!.address, found[0]!.family)),
    (error: Error) => done(error, ''),
  );
};
