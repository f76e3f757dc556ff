/**
 * Records one run of a command or timer, so that a rollback can replay the run with the code from before a migration.
 *
 * The recording contains the handler's input, the time, the random seeds and the return values of `context.cancel`. It
 * does not contain the settings: a replay uses the settings that the old code is deployed with. The recording also has
 * checksums of the validated input, the result, the emitted events and the timer changes. The replay compares these
 * checksums to detect whether the old code behaves differently.
 */

import { crc32 } from 'node:zlib';
import type { Entry } from '../../../node/machine/entry.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import * as codec from '../../../wire/codec.ts';
import { CALL_NAME } from '../format/calls.ts';
import type { CommandContext, Handler } from '../format/definition.ts';
import { encodeValue } from '../values/index.ts';

const { ascii, bytes, flag, list, struct, u32, u64 } = codec;

export const TEXT = bytes(u32).convert(
  (text) => Buffer.from(text).toString(),
  (text) => Buffer.from(text),
);

/** The encoding of a recorded run. Only runs that have taken effect are recorded. */
export const RUN = struct({
  index: u64,
  timestampMillis: u64,
  /**
   * Lets a replay draw the same random numbers as the original run. Holds the random generator's state at the start of
   * the run, and after each call of `context.after` or `context.emit`. A replay skips those calls, which may have drawn
   * random numbers.
   */
  seeds: list(u32, u32),
  isTimer: flag,
  name: ascii(CALL_NAME),
  key: TEXT,
  input: bytes(u32),
  /** The return value of each call of `context.cancel`. */
  cancelled: list(u32, flag),
  sums: struct({ input: u32, result: u32, events: u32, timers: u32 }),
});
export type Run = codec.ValueOf<typeof RUN>;

export class Trace {
  readonly seeds: number[];
  readonly cancelled: boolean[] = [];
  readonly #sums = { input: 0, events: 0, timers: 0 };
  readonly #entry: Entry;

  constructor(entry: Entry) {
    this.#entry = entry;
    this.seeds = [entry.seed];
  }

  /**
   * Runs the handler with a context that records the handler's calls.
   *
   * @param input The input as the handler's schema has returned it, not the raw input. This lets the replay notice if
   *   the old code's schema strips a field that the new code's schema keeps, because the checksums then differ.
   */
  run(handler: Handler, state: unknown, input: unknown, context: CommandContext): unknown {
    this.#add('input', input);
    const traced: CommandContext = {
      settings: context.settings,
      log: context.log,
      get now() {
        return context.now;
      },
      get index() {
        return context.index;
      },
      random: context.random,
      after: (millis, name, input, options) => {
        context.after(millis, name, input, options);
        this.seeds.push(this.#entry.seed);
        this.#add('timers', [millis, name, input, options?.id]);
      },
      cancel: (id) => {
        const wasPending = context.cancel(id);
        this.cancelled.push(wasPending);
        this.#add('timers', id);
        return wasPending;
      },
      emit: (log, event) => {
        context.emit(log, event);
        this.seeds.push(this.#entry.seed);
        this.#add('events', [log, event]);
      },
    };
    return handler.run(state as never, input as never, Object.freeze(traced) as never);
  }

  sums(result: Uint8Array): Run['sums'] {
    return { ...this.#sums, result: crc32(result) };
  }

  #add(part: 'input' | 'events' | 'timers', value: unknown): void {
    this.#sums[part] = crc32(comparable(value), this.#sums[part]);
  }
}

/**
 * Returns bytes or text from which to compute the checksum of `value`. Falls back to JSON, because an input or event
 * may hold class instances, which `encodeValue` refuses. Tracing must not make a command fail, so this throws only a
 * failed allocation.
 */
function comparable(value: unknown): Uint8Array | string {
  try {
    return encodeValue(value);
  } catch (error) {
    rethrowFailedAllocation(error);
    try {
      return JSON.stringify(value) ?? '?';
    } catch {
      return '?';
    }
  }
}
