/** The bytes of timers: their commands and queries, and their part of a snapshot. */
import * as codec from '../../../wire/codec.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import type { Timer } from './queue.ts';

const { bytes, flag, nullable, repeated, struct, tagged, u32, u64 } = codec;

/** The kind of a command that only brings the time into the log. It does no harm if it comes early or twice. */
export const FIRE_TIMERS = 201;

/** The error of a timer that was given up without having thrown. */
export const SKIPPED = 'it ended the state machine, and an operator had it skipped';

const VERSION = 2;

export const FIRED = struct({
  /** The timestamp of the entry. */
  nowMillis: u64,
  /** When the next timer is due; null without one. */
  nextMillis: u64.convert(
    (millis) => millis || null,
    (millis) => millis ?? 0,
  ),
  /** How many attempts have ever failed. */
  failed: u64,
  /** Whether timers wait until records of named logs are flushed to a data blob. */
  mustWait: flag,
});

/** UTF-16LE keeps every string as it is. */
const TEXT = bytes(u32).convert(
  (text) => Buffer.from(text).toString('utf16le'),
  (text) => Buffer.from(text, 'utf16le'),
);

/** The first piece in a snapshot: how many timers were ever set, attempts have failed, timers follow, and are suspected. */
export const HEAD = tagged(
  VERSION,
  struct({ set: u64, failed: u64, count: u64, suspects: u64, lastFailure: nullable(TEXT) }),
  'the snapshot has timers of another format; upgrade scriptorium',
);

/** The further pieces hold the timers in firing order, and then those that were given up. */
export const TIMER: codec.Codec<Timer> = struct({
  dueMillis: u64,
  sequence: u64,
  command: TEXT,
  id: nullable(TEXT),
  input: bytes(u32),
  failure: nullable(struct({ attempts: u32, isGivenUp: flag, error: TEXT })),
});

/** Asks for the failed timers from this sequence on. In the answer, a long input is empty. */
export const FAILED_QUERY = tagged(TYPED_QUERY.failedTimers, u64);
export const FAILED_PAGE = struct({
  lastFailure: nullable(TEXT),
  timers: repeated(TIMER.refuse('a timer that has not failed', ({ failure }) => failure === null)),
});

/** What follows the kind of `retryTimers` and `dropTimers`: sequences. The result says how many were those of failed timers. */
export const NUMBERS = repeated(u64);
export const RESOLVED = u32;
