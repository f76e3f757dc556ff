/** Copies keys with `DUMP` and `RESTORE`, which keep all of a value: also the expiry of fields, and the groups of a stream. */
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Changed } from './changes.ts';
import type { Connection, Words } from './connection.ts';
import { MARKER, type Target } from './target.ts';

const BATCH_KEYS = 500;
/** A batch ends with the key by which it has so much of the source's memory. */
const BATCH_BYTES = 8 * 1024 * 1024;

/** Gets a line that says how far the work is. */
export type Progress = (text: string) => void;

export const totalOf = (counts: Iterable<number>): number => [...counts].reduce((sum, count) => sum + count, 0);

/** Copies all keys and functions into an empty target. What changes meanwhile must be copied again. */
export async function copyAll(source: Connection, target: Target, progress: Progress): Promise<void> {
  await source.call('SELECT', '0');
  if ((await source.call('EXISTS', MARKER)) === '1')
    throw new ScriptoriumError('BAD_OPTION', `${source.name} is itself an unfinished import: it has the key ${MARKER}`);
  await copyFunctions(source, target); // first, because even none of them show whether the engine reads the source's format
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

/** Selects the database, and yields at least those of its keys that exist all the while. */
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

/** The source has selected the database. Keys that it no longer has are deleted. */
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

/** `expiry` is -1 for a key that stays, and -2 for one that is gone. */
const writeOf = (key: Buffer, value: Buffer | null, expiry: string): Words =>
  value === null || expiry === '-2'
    ? ['UNLINK', key]
    : ['RESTORE', key, expiry === '-1' ? '0' : expiry, value, 'REPLACE', 'ABSTTL'];
