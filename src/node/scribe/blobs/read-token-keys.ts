/**
 * The secret keys behind read tokens. A worker fetches the current key from this scribe, and uses it to sign (with a
 * MAC) the ranges of data blobs that a client may read. The scribe checks the MAC when the client asks for the ranges.
 *
 * Keys exist only in memory and are replaced often. A token expires with its key. Keys expire by this scribe's clock
 * alone, so no synchronized clocks are needed. A worker whose certificate is revoked gets no new key, and can make
 * valid tokens only until its last key expires.
 */
import { timingSafeEqual } from 'node:crypto';
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import { macOf, RANGES } from '../../../wire/read-token.ts';

/** A key is handed to workers for this long after its creation, and is accepted for twice as long. */
const KEY_MILLIS = 30_000;
const KEY_BYTES = 32;

export class ReadTokenKeys {
  /** Called with each new key, and with the time for which that key is accepted. */
  onNewKey: (key: Uint8Array, validMillis: number) => void = () => {};
  readonly #clock: Pick<Clock, 'now'>;
  /** The current key and the previous key, in that order, each with the time of its creation. */
  #keys: readonly { readonly key: Uint8Array; readonly since: number }[] = [];

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Returns the key to hand to a worker. Creates a new key if the current key is too old. */
  current(): Uint8Array {
    const now = this.#clock.now();
    const [newest] = this.#keys;
    if (newest !== undefined && now - newest.since < KEY_MILLIS) return newest.key;
    const key = Buffer.from(randomHex(KEY_BYTES), 'hex');
    this.#keys = [{ key, since: now }, ...this.#keys.slice(0, 1)];
    this.onNewKey(key, 2 * KEY_MILLIS);
    return key;
  }

  /** Throws FORBIDDEN unless `mac` was made for exactly these ranges, with a key that is still accepted. */
  check(ranges: readonly DataBlobRange[], mac: Uint8Array): void {
    const now = this.#clock.now();
    const encoded = RANGES.encode(ranges);
    if (this.#keys.some(({ key, since }) => now - since < 2 * KEY_MILLIS && timingSafeEqual(macOf(key, encoded), mac)))
      return;
    throw new ScriptoriumError(
      'FORBIDDEN',
      'the read token has expired, or is not valid for these ranges; request a new token from a worker',
    );
  }
}
