/** The defaults of a machine's `idempotency` options. docs/guides/idempotency-keys.md derives the rates that they allow. */
import type { IdempotencyOptions } from '../format/definition.ts';

const MEBIBYTE = 1024 * 1024;
const DAY_MILLIS = 24 * 60 * 60 * 1000;
const DEFAULT_WINDOW_MILLIS = 2 * 60 * 1000;
/** 5,000 calls a second fill about half of this, so that they raise no alarm. */
const DEFAULT_MAX_KEYS = 1_250_000;
/** 5,000 calls a second fit into this even if their results have 200 bytes that cannot be compressed. */
const DEFAULT_MAX_BYTES = 168 * MEBIBYTE;
/** Unless the machine asks for more, the keys take at most this share of its memory. */
const MEMORY_SHARE = 1 / 4;
/** A machine that sets `maxKeys` gets room for a result of at least 256 bytes with each key. */
const BYTES_PER_REQUESTED_KEY = 320;

/** The values that each numeric option may have. The addresses of pages.ts limit `maxBytes`. */
export const IDEMPOTENCY_RANGES = {
  windowMillis: { min: 1, max: 2 ** 45 },
  keepMillis: { min: 1, max: 2 ** 45 },
  maxKeys: { min: 1, max: 8_000_000 },
  maxBytes: { min: 16 * MEBIBYTE, max: 3072 * MEBIBYTE },
} as const;

export interface KeyLimits {
  readonly maxKeys: number;
  readonly maxBytes: number;
}

/** How long a key lives, counted from its first use. */
export interface Lifetime {
  /** The key is never forgotten before this time has passed. */
  readonly windowMillis: number;
  /** The key is forgotten after this time at the latest. It is at least `windowMillis`. */
  readonly keepMillis: number;
}

/** `memoryBytes` is the memory that the machine's state lives in. */
export function limitsOf({ maxKeys, maxBytes }: IdempotencyOptions, memoryBytes = Number.POSITIVE_INFINITY): KeyLimits {
  const defaultBytes = Math.min(DEFAULT_MAX_BYTES, Math.floor(memoryBytes * MEMORY_SHARE));
  return {
    maxKeys: maxKeys ?? DEFAULT_MAX_KEYS,
    maxBytes: maxBytes ?? Math.max(defaultBytes, BYTES_PER_REQUESTED_KEY * (maxKeys ?? 0)),
  };
}

/** Returns the lifetime of the keys of `command`. */
export function lifetimeOf(options: IdempotencyOptions, command: string): Lifetime {
  const { commands = {}, keepMillis } = options;
  const own = Object.hasOwn(commands, command) ? commands[command]?.windowMillis : undefined;
  // Before the option `windowMillis` existed, `keepMillis` was the guaranteed time. A machine that sets only
  // `keepMillis` keeps that guarantee.
  const windowMillis = own ?? options.windowMillis ?? keepMillis ?? DEFAULT_WINDOW_MILLIS;
  return { windowMillis, keepMillis: Math.max(windowMillis, keepMillis ?? DAY_MILLIS) };
}
