/** Encodes commands for a Redis server. */
import * as resp from './encode.ts';

export const command = (...words: readonly string[]): Buffer =>
  Buffer.from(resp.array(words.map((word) => resp.bulk(Buffer.from(word).toString('latin1')))), 'latin1');
