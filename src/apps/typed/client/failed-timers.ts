/** What an operator does with timers that have thrown. */

import { checkArgument, integer, rule } from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { TYPED_COMMAND } from '../format/calls.ts';
import { FAILED_PAGE, FAILED_QUERY, NUMBERS, RESOLVED } from '../timers/format.ts';
import { decodeValue } from '../values/index.ts';
import { describeMachine, readFailure } from './outcomes.ts';

/** A timer whose last attempt has thrown. */
export interface FailedTimer {
  /** Names it for `retry` and `drop`. */
  readonly number: number;
  /** Of its handler. */
  readonly name: string;
  /** What it was given in `after`, if anything. */
  readonly id: string | null;
  /** Absent if it has more than 64 KiB. */
  readonly input?: unknown;
  /** How often it has run and thrown. */
  readonly attempts: number;
  /** That of the last attempt, with file and line. */
  readonly error: string;
  /** When it is tried again, in milliseconds since 1970 by the log's clock; null if it waits for `retry`. */
  readonly nextMillis: number | null;
}

/** The failed timers of a typed state machine. Each call rejects like a command, and can be repeated. */
export interface FailedTimers {
  /**
   * Yields them in the order in which they were set.
   * @example for await (const { name, error } of cluster.client.failedTimers.list()) console.log(name, error);
   */
  list(options?: CallOptions): AsyncGenerator<FailedTimer, void>;
  /**
   * Makes up to 10,000 of them due now, and resolves with how many it has found. One that throws again stays in the list.
   * @example await cluster.client.failedTimers.retry([17]);
   */
  retry(numbers: readonly number[], options?: CallOptions): Promise<number>;
  /**
   * Removes up to 10,000 of them for good, and resolves with how many it has found.
   * @example await cluster.client.failedTimers.drop([17]);
   */
  drop(numbers: readonly number[], options?: CallOptions): Promise<number>;
}

const NUMBER = integer(0);
const SOME_NUMBERS = rule(
  'an array with the `number` of up to 10,000 timers',
  (given) => Array.isArray(given) && given.length <= 10_000 && given.every((one) => NUMBER.accepts(one)),
);

export const readFailedPage = (service: LogService, from: number, options: CallOptions = {}) =>
  service
    .read(FAILED_QUERY.encode(from), options)
    .then((answer) => FAILED_PAGE.decode(answer))
    .catch((error: unknown) => Promise.reject(readFailure(error)));

export function failedTimersOf(service: LogService): FailedTimers {
  async function resolve(kind: number, numbers: readonly number[], options: CallOptions = {}): Promise<number> {
    checkArgument('numbers', numbers, SOME_NUMBERS);
    const command = Buffer.concat([Uint8Array.of(kind), NUMBERS.encode(numbers)]);
    await describeMachine(service, options); // to another kind of machine, the command would mean something else
    return RESOLVED.decode((await service.propose(command, { ...options, evenIfFull: true })).result);
  }
  return {
    async *list(options) {
      for (let from = 0; ; ) {
        const { timers } = await readFailedPage(service, from, options);
        if (timers.length === 0) return;
        for (const { sequence: number, command: name, id, input, dueMillis, failure } of timers) {
          const { attempts, error, isGivenUp } = failure!;
          const given = input.length > 0 && { input: decodeValue(input) };
          yield { number, name, id, ...given, attempts, error, nextMillis: isGivenUp ? null : dueMillis };
          from = number + 1;
        }
      }
    },
    retry: (numbers, options) => resolve(TYPED_COMMAND.retryTimers, numbers, options),
    drop: (numbers, options) => resolve(TYPED_COMMAND.dropTimers, numbers, options),
  };
}
