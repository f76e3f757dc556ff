/**
 * Commands that were proposed one by one, in one tick and with equal options. They travel as one call, with one number,
 * one deadline and one answer, so that each costs only its promise and its result (decision 0058).
 */
import { ResultReader } from '../../wire/results.ts';
import { EncodedCommands } from './encoded-commands.ts';
import type { Applied, ProposeOptions } from './log-service.ts';
import { failureOf, firstIndexOf, type Proposed } from './results.ts';

/** Resolving with a rejected promise works like rejecting, so one function for each command is enough. */
type Resolve = (applied: Applied | Promise<never>) => void;

let newest: Resolve;
/** All promises share this function: one for each would cost as much as the promise. */
const keep = (resolve: Resolve): void => {
  newest = resolve;
};

export class CommandGroup {
  readonly commands: EncodedCommands;
  /** A copy: the caller may change its own object. */
  readonly options: ProposeOptions;
  readonly #callers: Resolve[] = [];
  #answered = 0;

  constructor({ deadlineMillis, signal, evenIfFull }: ProposeOptions, expectedBytes: number) {
    this.options = { deadlineMillis, signal, evenIfFull } as ProposeOptions;
    this.commands = new EncodedCommands(expectedBytes);
  }

  hasOptions({ deadlineMillis, signal, evenIfFull }: ProposeOptions): boolean {
    const own = this.options;
    return deadlineMillis === own.deadlineMillis && signal === own.signal && evenIfFull === own.evenIfFull;
  }

  add(command: Uint8Array): Promise<Applied> {
    this.commands.add(command);
    const promise = new Promise<Applied>(keep);
    this.#callers.push(newest);
    return promise;
  }

  /** Gives each caller its own result or failure. Throws what concerns them all, such as SESSION_EXPIRED. */
  resolve(proposed: Proposed): void {
    const firstIndex = firstIndexOf(proposed);
    const results = new ResultReader(proposed.results);
    for (const resolve of this.#callers) {
      const result = results.next();
      resolve(results.failed ? Promise.reject(failureOf(result)) : { index: firstIndex + this.#answered, result });
      this.#answered++;
    }
    // Once V8 allocates such arrays in its old generation, a dead one keeps its promises alive through scavenges.
    this.#callers.length = 0;
  }

  reject(error: unknown): void {
    for (const resolve of this.#callers.splice(0).slice(this.#answered)) resolve(Promise.reject(error));
  }
}
