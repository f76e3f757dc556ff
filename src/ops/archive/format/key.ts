/** The user's encryption key for an archive. The key is secret: only its id may be logged, stored or sent. */
import { createSecretKey, hkdfSync, type KeyObject } from 'node:crypto';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';

const KEY_BYTES = 32;
const ID_BYTES = 16;

export class ArchiveKey {
  /** 32 hex digits that identify the key without revealing anything about it. */
  readonly id: string;
  readonly #secret: KeyObject;

  /** `text` must be 64 hex digits, as in a key file. Otherwise this throws BAD_OPTION, with `source` in the message. */
  constructor(text: string, source = 'the key') {
    if (!/^[0-9a-f]{64}$/i.test(text.trim()))
      throw new ScriptoriumError('BAD_OPTION', `${source} is not a valid archive key; a key must be 64 hex digits`);
    this.#secret = createSecretKey(text.trim(), 'hex');
    this.id = this.#derive('id', ID_BYTES).toString('hex');
  }

  /**
   * Derives the key that encrypts the object `name`. Because each object has its own key, one object cannot be
   * substituted for another, and a nonce needs to be unique only among the writes of one object.
   */
  forObject(name: string): Buffer {
    return this.#derive(`object ${name}`, KEY_BYTES);
  }

  #derive(purpose: string, bytes: number): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#secret, 'scriptorium archive 1', purpose, bytes));
  }
}

export const newKeyText = (): string => `${randomHex(KEY_BYTES)}\n`;
