/**
 * Copies keys from a source server into the cluster, for an import. It uses `DUMP` and `RESTORE`, which preserve a
 * whole value, including the expiry of hash fields and the consumer groups of a stream.
 */
import { ScriptoriumError } from 'scriptorium/service';
import type { Changed } from './changes.ts';
import type { Connection, Words } from './connection.ts';
import { MARKER, type Target } from './target.ts';

const BATCH_KEYS = 500;
/** A batch ends once its keys take this much memory on the source. */
const BATCH_BYTES = 8 * 1024 * 1024;

/** Receives a line of text that describes the progress of the import. */
export type Progress = (text: string) => void;

export const totalOf = (counts: Iterable<number>): number => [...counts].reduce((sum, count) => sum + count, 0);

/** Copies all keys and functions into an empty target. The caller must recopy whatever changes during the copy. */
export async function copyAll(source: Connection, target: Target, progress: Progress): Promise<void> {
  await source.call('SELECT', '0');
  if ((await source.call('EXISTS', MARKER)) === '1')
    throw new ScriptoriumError('BAD_OPTION', `${source.name} is itself an unfinished import: it has the key ${MARKER}`);
  // Copy the Redis functions (server-side scripts) first. Even if the source has none, restoring the empty dump shows
  // early whether the cluster can read the source's dump format.
  await copyFunctions(source, target);
  const counts = await source.keyCounts();
  const total = totalOf(counts.values());
  let copied = 0;
  for (const database of counts.keys()) {
    for await (const keys of scan(source, database)) {
      await copyKeys(source, target, database, keys);
      copied += keys.length;
      progress(`copied ${copied} of ${Math.max(copied, total)} keys`);
    }
  }
}

export async function copyType(source: Connection, target: Target, type: string): Promise<void> {
  for (const database of (await source.keyCounts()).keys())
    for await (const keys of scan(source, database, 'TYPE', type)) await copyKeys(source, target, database, keys);
}

export async function copyChanged(source: Connection, target: Target, changed: Changed): Promise<void> {
  if (changed.functions) await copyFunctions(source, target);
  for (const [database, names] of changed.keys) {
    await source.call('SELECT', `${database}`);
    const keys = [...names].map((name) => Buffer.from(name, 'latin1'));
    for (let start = 0; start < keys.length; start += BATCH_KEYS)
      await copyKeys(source, target, database, keys.slice(start, start + BATCH_KEYS));
  }
}

/** Selects the database, and yields its keys in batches. Every key that exists during the whole scan is included. */
async function* scan(source: Connection, database: number, ...filter: Words): AsyncGenerator<Buffer[], void> {
  await source.call('SELECT', `${database}`);
  let cursor = '0';
  do {
    const [next, keys] = (await source.call('SCAN', cursor, 'COUNT', `${BATCH_KEYS}`, ...filter)) as [Buffer, Buffer[]];
    yield keys;
    cursor = String(next);
  } while (cursor !== '0');
}

async function copyFunctions(source: Connection, target: Target): Promise<void> {
  await target.write(0, [['FUNCTION', 'RESTORE', (await source.call('FUNCTION', 'DUMP')) as Buffer, 'FLUSH']]);
}

/**
 * Copies `keys` to the target. A key that no longer exists on the source is deleted from the target. The source
 * connection must have selected `database`.
 */
async function copyKeys(source: Connection, target: Target, database: number, keys: readonly Buffer[]): Promise<void> {
  const sizes = await source.pipeline(keys.map((key) => ['MEMORY', 'USAGE', key]));
  for (let start = 0, end = 0; start < keys.length; start = end) {
    for (let bytes = 0; end < keys.length && bytes < BATCH_BYTES; end++) bytes += Number(sizes[end]);
    const batch = keys.slice(start, end);
    const replies = await source.pipeline(batch.flatMap((key) => ['DUMP', 'PEXPIRETIME'].map((verb) => [verb, key])));
    const writes = batch.map((key, at) => writeOf(key, replies[2 * at] as Buffer | null, String(replies[2 * at + 1])));
    await target.write(database, writes);
  }
}

/**
 * Returns the command that copies or deletes one key. `expiry` is the reply to `PEXPIRETIME`: a time, -1 if the key
 * never expires, or -2 if the key does not exist.
 */
const writeOf = (key: Buffer, value: Buffer | null, expiry: string): Words =>
  value === null || expiry === '-2'
    ? ['UNLINK', key]
    : ['RESTORE', key, expiry === '-1' ? '0' : expiry, value, 'REPLACE', 'ABSTTL'];
