/**
 * The keys with which workers make read tokens for this scribe. They are in its memory only, and a read token ends with its key. So no
 * two clocks are compared, and a worker whose certificate was revoked can soon make none.
 */
import { timingSafeEqual } from 'node:crypto';
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import { macOf, RANGES } from '../../../wire/read-token.ts';

/** A key is given out for so long, and accepted for twice as long. */
const KEY_MILLIS = 30_000;
const KEY_BYTES = 32;

export class ReadTokenKeys {
  readonly #clock: Pick<Clock, 'now'>;
  /** The newest first. */
  #keys: readonly { readonly key: Uint8Array; readonly since: number }[] = [];

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  current(): Uint8Array {
    const now = this.#clock.now();
    const [newest] = this.#keys;
    if (newest !== undefined && now - newest.since < KEY_MILLIS) return newest.key;
    const key = Buffer.from(randomHex(KEY_BYTES), 'hex');
    this.#keys = [{ key, since: now }, ...this.#keys.slice(0, 1)];
    return key;
  }

  /** Throws FORBIDDEN unless a worker has lately made this MAC for just these ranges. */
  check(ranges: readonly DataBlobRange[], mac: Uint8Array): void {
    const now = this.#clock.now();
    const encoded = RANGES.encode(ranges);
    if (this.#keys.some(({ key, since }) => now - since < 2 * KEY_MILLIS && timingSafeEqual(macOf(key, encoded), mac)))
      return;
    throw new ScriptoriumError(
      'FORBIDDEN',
      'the read token has expired, or is not for these ranges; ask a worker again',
    );
  }
}
