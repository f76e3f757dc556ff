/** A trim by id can leave a node without entries at the head of a stream, and Redis 8.8 does not load an RDB with such a node. */
import { command } from '../../resp/encode-command.ts';

/** Trims up to the first entry, which removes no entry. It has no effects, so each server must run it for itself. */
const DROP_EMPTY_NODE = `#!lua flags=allow-oom
if ARGV[1] then redis.call('SELECT', ARGV[1]) end
if redis.call('TYPE', KEYS[1]).ok ~= 'stream' then return end
local first = redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', 1)[1]
redis.call('XTRIM', KEYS[1], 'MINID', first and first[1] or '18446744073709551615-18446744073709551615')`;

/** Without `database`, for the one that is selected. */
export const dropEmptyNode = (key: Buffer, ...database: readonly string[]): Buffer =>
  command('EVAL', DROP_EMPTY_NODE, '1', key, ...database);
