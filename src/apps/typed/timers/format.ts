/** The bytes of timers: the result of the command that fires them, and their part of a snapshot. */
import { codec } from '../../../service.ts';
import type { Timer } from './queue.ts';

const { bytes, nullable, struct, tagged, u32, u64 } = codec;

/** The kind of a command that only brings the time into the log. It does no harm if it comes early or twice. */
export const FIRE_TIMERS = 201;

const VERSION = 1;

export const FIRED = struct({
  /** The timestamp of the entry. */
  nowMillis: u64,
  /** When the next timer is due; null without one. */
  nextMillis: u64.convert(
    (millis) => millis || null,
    (millis) => millis ?? 0,
  ),
});

/** The first piece in a snapshot: how many timers were ever set, and how many of those have failed, are pending or suspected. */
export const HEAD = tagged(
  VERSION,
  struct({ set: u64, failed: u64, pending: u64, suspects: u64 }),
  'the snapshot has timers of another format; upgrade scriptorium',
);

/** UTF-16LE keeps every string as it is. */
const TEXT = bytes(u32).convert(
  (text) => Buffer.from(text).toString('utf16le'),
  (text) => Buffer.from(text, 'utf16le'),
);

/** The further pieces hold the pending timers, in firing order. */
export const TIMER: codec.Codec<Timer> = struct({
  dueMillis: u64,
  sequence: u64,
  command: TEXT,
  id: nullable(TEXT),
  input: bytes(u32),
});
