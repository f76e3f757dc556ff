/**
 * The record of one idempotency key, in memory and in snapshots. It is a header, followed by the value of the outcome.
 * Integers are little-endian.
 *
 *   16 bytes   the key's id (hashes.ts)
 *   16 bytes   the fingerprint of the command and its input (hashes.ts)
 *   u48        the time of the key's first use, in milliseconds on the log's clock
 *   u24        twice the length of the stored value, plus 1 if the outcome is a refusal
 *   u16        the number of the template with which the value is compressed (templates.ts), or 0
 */
import { mixWord } from '../../../node/machine/freezing/checksum.ts';
import { OUTCOME } from '../format/calls.ts';
import type { Stored } from './templates.ts';

const HASH_BYTES = 16;
const ID_AT = 0;
const FINGERPRINT_AT = 16;
const TIME_AT = 32;
const LENGTH_AT = 38;
const TEMPLATE_AT = 41;
export const HEADER_BYTES = 43;
const TWO_32 = 2 ** 32;

/** A reusable buffer for the header of one record. Hashes are given as Latin-1 text, of which 16 characters count. */
export class Header {
  readonly bytes = new Uint8Array(HEADER_BYTES);
  readonly #view = new DataView(this.bytes.buffer);

  get millis(): number {
    return this.#view.getUint32(TIME_AT, true) + TWO_32 * this.#view.getUint16(TIME_AT + 4, true);
  }

  get valueBytes(): number {
    return (this.#view.getUint16(LENGTH_AT, true) | (this.bytes[LENGTH_AT + 2]! << 16)) >>> 1;
  }

  get recordBytes(): number {
    return HEADER_BYTES + this.valueBytes;
  }

  get status(): number {
    return this.bytes[LENGTH_AT]! & 1 ? OUTCOME.refused : OUTCOME.returned;
  }

  get template(): number {
    return this.#view.getUint16(TEMPLATE_AT, true);
  }

  /** 32 bits that depend on the key and on its call, for the digest of the table. */
  get checksum(): number {
    return this.idWord(0) ^ this.#view.getInt32(FINGERPRINT_AT, true);
  }

  /** A hash of the whole header, for the check of a snapshot. */
  get hash(): number {
    let hash = this.#view.getInt32(HEADER_BYTES - 4, true);
    for (let at = 0; at < HEADER_BYTES - 4; at += 4) hash = mixWord(hash, this.#view.getInt32(at, true));
    return hash;
  }

  /** Returns one of the four 32-bit words of the id. */
  idWord(word: number): number {
    return this.#view.getInt32(ID_AT + 4 * word, true);
  }

  hasIdOf(other: Header): boolean {
    for (let word = 0; word < HASH_BYTES / 4; word++) if (this.idWord(word) !== other.idWord(word)) return false;
    return true;
  }

  hasFingerprint(fingerprint: string): boolean {
    for (let at = 0; at < HASH_BYTES; at++)
      if (this.bytes[FINGERPRINT_AT + at] !== fingerprint.charCodeAt(at)) return false;
    return true;
  }

  setId(id: string): void {
    this.#setHash(ID_AT, id);
  }

  /** Sets all fields but the id. `status` must be that of a result or of a refusal. */
  setCall(fingerprint: string, millis: number, status: number, { template, bytes }: Stored): void {
    const length = 2 * bytes.length + (status === OUTCOME.refused ? 1 : 0);
    this.#setHash(FINGERPRINT_AT, fingerprint);
    this.#view.setUint32(TIME_AT, millis, true);
    this.#view.setUint16(TIME_AT + 4, millis / TWO_32, true);
    this.#view.setUint16(LENGTH_AT, length, true);
    this.bytes[LENGTH_AT + 2] = length >>> 16;
    this.#view.setUint16(TEMPLATE_AT, template, true);
  }

  #setHash(start: number, hash: string): void {
    for (let at = 0; at < HASH_BYTES; at++) this.bytes[start + at] = hash.charCodeAt(at);
  }
}
