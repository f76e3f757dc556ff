/** Reads all that clients can see of a server's keys, as text that can be compared. */
import type { Control } from '../../../../src/apps/redis/process/control.ts';

/** What is not promised of a stream: when consumers were seen and served, its layout in memory, and what it knows of producers. */
const UNPROMISED = /^(?:seen-time|active-time|radix-tree-\w+|(?:pids|iids)-\w+)$/;
/** Redis 7.0 does not replicate these. */
const GROUP_COUNTERS = /^(?:entries-read|lag)$/;

type Call = (...words: readonly string[]) => Promise<unknown>;

export async function contentsOf(control: Control, capabilities: string): Promise<ReadonlyMap<string, string>> {
  const call: Call = (...words) => control.call(...words);
  const isOld = capabilities.startsWith('redis=7.0');
  const hasFieldExpiry = ((await call('COMMAND', 'INFO', 'hpexpiretime')) as unknown[])[0] !== null;
  const contents = new Map([['functions', JSON.stringify(await call('FUNCTION', 'LIST', 'WITHCODE'))]]);
  for (const database of ['1', '0']) {
    await call('SELECT', database);
    const read = ((await call('KEYS', '*')) as string[]).map(async (key) => {
      const type = String(await call('TYPE', key));
      const value = await (type === 'hash' ? hashAt(call, key, hasFieldExpiry) : valueAt(call, key, type, isOld));
      if (value !== null) contents.set(`${database}/${key}`, JSON.stringify([await call('PEXPIRETIME', key), value]));
    });
    await Promise.all(read);
  }
  return contents;
}

async function hashAt(call: Call, key: string, hasFieldExpiry: boolean): Promise<unknown> {
  const fields = ((await call('HKEYS', key)) as string[]).sort();
  if (fields.length === 0) return null;
  const expiries = hasFieldExpiry && (await call('HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields));
  return [fields, await call('HMGET', key, ...fields), expiries];
}

async function valueAt(call: Call, key: string, type: string, isOld: boolean): Promise<unknown> {
  switch (type) {
    case 'none':
      return null;
    case 'string':
      return call('EVAL_RO', "return redis.sha1hex(redis.call('GET', KEYS[1]))", '1', key);
    case 'list':
      return call('LRANGE', key, '0', '-1');
    case 'set':
      return ((await call('SMEMBERS', key)) as string[]).sort();
    case 'zset':
      return call('ZRANGE', key, '0', '-1', 'WITHSCORES');
    case 'stream': {
      const ids = ((await call('XRANGE', key, '-', '+')) as [string][]).map(([id]) => id);
      return promisedOf(await call('XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'), isOld, ids);
    }
    case 'array':
      return [await call('ARSCAN', key, '0', '1000'), await call('ARNEXT', key)];
    case 'vectorset': {
      const members = (await call('VRANGE', key, '-', '+')) as string[];
      return Promise.all(
        members.map(async (one) => [one, await call('VEMB', key, one), await call('VGETATTR', key, one)]),
      );
    }
    default:
      throw new Error(`cannot read ${key}, which is a ${type}`);
  }
}

function promisedOf(reply: unknown, isOld: boolean, ids: readonly string[]): unknown {
  if (!Array.isArray(reply)) return reply;
  // A pending entry that was deleted is never delivered again, so only its id and its consumer count.
  if (/^\d+-\d+$/.test(typeof reply[0] === 'string' ? reply[0] : '') && !ids.includes(reply[0]))
    return reply.filter((item) => typeof item === 'string');
  const isLeftOut = (name: unknown): boolean =>
    typeof name === 'string' && (UNPROMISED.test(name) || (isOld && GROUP_COUNTERS.test(name)));
  return reply
    .filter((item, position) => !isLeftOut(item) && !isLeftOut(reply[position - 1]))
    .map((item) => (typeof item === 'number' && item > 1e12 ? 'time' : promisedOf(item, isOld, ids)));
}
