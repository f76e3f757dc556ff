/** The user's key for an archive. Only its id may be logged, stored or sent. */
import { createSecretKey, hkdfSync, type KeyObject } from 'node:crypto';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';

const KEY_BYTES = 32;
const ID_BYTES = 16;

export class ArchiveKey {
  /** 32 hex digits that tell keys apart, and nothing about them. */
  readonly id: string;
  readonly #secret: KeyObject;

  /** `text` is 64 hex digits, as in a key file. Throws BAD_OPTION otherwise, and names `source`. */
  constructor(text: string, source = 'the key') {
    if (!/^[0-9a-f]{64}$/i.test(text.trim()))
      throw new ScriptoriumError('BAD_OPTION', `${source} is no key of an archive, which is 64 hex digits`);
    this.#secret = createSecretKey(text.trim(), 'hex');
    this.id = this.#derive('id', ID_BYTES).toString('hex');
  }

  /** Each object has a key of its own. So it cannot stand in for another, and nonces need only differ within it. */
  forObject(name: string): Buffer {
    return this.#derive(`object ${name}`, KEY_BYTES);
  }

  #derive(purpose: string, bytes: number): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#secret, 'scriptorium archive 1', purpose, bytes));
  }
}

export const newKeyText = (): string => `${randomHex(KEY_BYTES)}\n`;
