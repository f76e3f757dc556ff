/**
 * Maps a key to a shard of a named machine. The mapping is a format: it says where existing data is, so it never changes.
 */
import { crc32 } from 'node:zlib';
import { ScriptoriumError } from './errors.ts';

/**
 * Returns the position, from 0, of the shard that holds `key` in a named machine with this many shards. The position is
 * the CRC-32 of the key's UTF-8 bytes, as zlib computes it, modulo `shards`. A program in another language can repeat
 * that. In Python, it is `zlib.crc32(key.encode()) % shards`.
 * @example shardOf('123456789', 8); // 6
 * @throws BAD_OPTION if `key` is not a string, or `shards` is not a positive integer.
 */
export function shardOf(key: string, shards: number): number {
  if (typeof key !== 'string')
    throw new ScriptoriumError('BAD_OPTION', `key: the key of a shard must be a string, but its type is ${typeof key}`);
  if (!Number.isInteger(shards) || shards < 1)
    throw new ScriptoriumError('BAD_OPTION', `shards: expected a positive integer, but got ${shards}`);
  return crc32(key) % shards;
}
