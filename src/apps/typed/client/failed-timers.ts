/** Lets an operator list, retry and drop a typed machine's failed timers: the timers whose handler has thrown. */

import { checkArgument, integer, rule } from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { TYPED_COMMAND } from '../format/calls.ts';
import { FAILED_PAGE, FAILED_QUERY, NUMBERS, RESOLVED } from '../timers/format.ts';
import { decodeValue } from '../values/index.ts';
import { describeMachine, readFailure } from './outcomes.ts';

/** A timer whose last attempt has thrown. */
export interface FailedTimer {
  /** Identifies the timer in calls of `retry` and `drop`. */
  readonly number: number;
  /** The name of the timer's handler. */
  readonly name: string;
  /** The `id` option that was passed to `context.after`; null if there was none. */
  readonly id: string | null;
  /** The input for the handler. Absent if it is larger than 64 KiB. */
  readonly input?: unknown;
  /** How many times the handler has run and thrown. */
  readonly attempts: number;
  /** The error message of the last attempt, with file and line. */
  readonly error: string;
  /**
   * The time of the next attempt, in milliseconds since 1970 by the log's clock. Null if there are no more automatic
   * attempts, so that the timer runs again only after a call of `retry`.
   */
  readonly nextMillis: number | null;
}

/** The failed timers of a typed state machine. The methods can fail as a command can, and are safe to retry. */
export interface FailedTimers {
  /**
   * Yields the failed timers in the order in which they were set.
   * @example for await (const { name, error } of cluster.client.failedTimers.list()) console.log(name, error);
   */
  list(options?: CallOptions): AsyncGenerator<FailedTimer, void>;
  /**
   * Makes the failed timers with these numbers due immediately. Accepts at most 10,000 numbers. Resolves with the count
   * of timers that were found. A timer that throws again stays in the list.
   * @example await cluster.client.failedTimers.retry([17]);
   */
  retry(numbers: readonly number[], options?: CallOptions): Promise<number>;
  /**
   * Permanently removes the failed timers with these numbers. Accepts at most 10,000 numbers. Resolves with the count
   * of timers that were found.
   * @example await cluster.client.failedTimers.drop([17]);
   */
  drop(numbers: readonly number[], options?: CallOptions): Promise<number>;
}

const NUMBER = integer(0);
const SOME_NUMBERS = rule(
  'an array of at most 10,000 timer numbers',
  (given) => Array.isArray(given) && given.length <= 10_000 && given.every((one) => NUMBER.accepts(one)),
);

/** Reads one page of the failed timers whose number is at least `from`. */
export const readFailedPage = (service: LogService, from: number, options: CallOptions = {}) =>
  service
    .read(FAILED_QUERY.encode(from), options)
    .then((answer) => FAILED_PAGE.decode(answer))
    .catch((error: unknown) => Promise.reject(readFailure(error)));

export function failedTimersOf(service: LogService): FailedTimers {
  async function resolve(kind: number, numbers: readonly number[], options: CallOptions = {}): Promise<number> {
    checkArgument('numbers', numbers, SOME_NUMBERS);
    const command = Buffer.concat([Uint8Array.of(kind), NUMBERS.encode(numbers)]);
    // Check first that the machine is typed. A byte-level state machine could mistake the command for one of its own.
    await describeMachine(service, options);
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
