/** The binary formats of a typed machine's timers: in commands, in queries and in snapshots. */
import * as codec from '../../../wire/codec.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import type { Timer } from './queue.ts';

const { bytes, flag, nullable, repeated, struct, tagged, u32, u64 } = codec;

/**
 * The byte that identifies the command for firing timers. The leader proposes this command when a timer is due. The
 * command names no timer: it fires whichever timers are due at its log entry's timestamp. So it does no harm if it is
 * proposed too early or twice.
 */
export const FIRE_TIMERS = 201;

/** The error that is stored for a timer whose log entry an operator has skipped with `scriptorium skip`. */
export const SKIPPED = 'it ended the state machine, and an operator had it skipped';

const VERSION = 2;

/** The result of a `FIRE_TIMERS` command. */
export const FIRED = struct({
  /** The timestamp of the entry. */
  nowMillis: u64,
  /** When the next timer is due; null if no timer is pending. */
  nextMillis: u64.convert(
    (millis) => millis || null,
    (millis) => millis ?? 0,
  ),
  /** How many attempts to run a timer have ever failed. */
  failed: u64,
  /** True if timers are paused because named logs hold too many records in memory. A flush of those logs ends this. */
  mustWait: flag,
});

/** Text is stored as UTF-16LE, which unlike UTF-8 preserves lone surrogates. */
export const TEXT = bytes(u32).convert(
  (text) => Buffer.from(text).toString('utf16le'),
  (text) => Buffer.from(text, 'utf16le'),
);

/**
 * The first piece of the timers' part of a snapshot.
 * - `set`: how many timers were ever set.
 * - `failed`: how many attempts to run a timer have ever failed.
 * - `count`: how many timers follow in the snapshot.
 * - `suspects`: how many timers are still suspected of having crashed the machine; normally 0. When an operator skips a
 *   log entry, the timers that were due become suspects. They fire one per entry, to reveal the guilty one (table.ts).
 */
export const HEAD = tagged(
  VERSION,
  struct({ set: u64, failed: u64, count: u64, suspects: u64, lastFailure: nullable(TEXT) }),
  'the snapshot has timers of another format; upgrade scriptorium',
);

/** One timer. The pieces after `HEAD` hold the timers in any order. */
export const TIMER: codec.Codec<Timer> = struct({
  dueMillis: u64,
  sequence: u64,
  command: TEXT,
  id: nullable(TEXT),
  input: bytes(u32),
  failure: nullable(struct({ attempts: u32, isGivenUp: flag, error: TEXT })),
});

/**
 * Requests the failed timers whose `sequence` is at least the given number. The answer is a `FAILED_PAGE`. In it, a
 * timer's `input` is empty if the real input is too long.
 */
export const FAILED_QUERY = tagged(TYPED_QUERY.failedTimers, u64);
export const FAILED_PAGE = struct({
  lastFailure: nullable(TEXT),
  timers: repeated(TIMER.refuse('a timer that has not failed', ({ failure }) => failure === null)),
});

/** The content of the commands `retryTimers` and `dropTimers`: the sequence numbers of timers. */
export const NUMBERS = repeated(u64);
/** The result of those commands: how many of the numbers belonged to failed timers. */
export const RESOLVED = u32;
