/**
 * Has a server's program read an RDB, because a server can write one that it does not load (Redis 8.8, with an empty node in a
 * stream). Such a snapshot must not replace the log. The checker holds one value at a time, where a second server would hold all.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import type { Control } from './control.ts';

/** Of what the checker prints, so much is kept for the error message. */
const OUTPUT_TAIL = 600;

/** Passes an RDB on. Throws SNAPSHOT_REFUSED after the last block if the server that works in `directory` cannot load it. */
export async function* checkedRdb(
  blocks: AsyncIterable<Uint8Array>,
  directory: string,
  control: Control,
): AsyncGenerator<Uint8Array, void> {
  const path = join(directory, `${randomHex(8)}.rdb`);
  const noFile = ({ message }: Error): never => {
    throw new ScriptoriumError('SNAPSHOT_REFUSED', `the check of a snapshot needs room in TMPDIR: ${message}`);
  };
  const file = await open(path, 'wx').catch(noFile);
  try {
    for await (const block of blocks) {
      await file.writeFile(block).catch(noFile);
      yield block;
    }
    await check(await programOf(control, directory), path);
  } finally {
    await file.close();
    await rm(path, { force: true });
  }
}

/** The file that really runs. The one that was started may be a script, or may have been upgraded since. */
async function programOf(control: Control, directory: string): Promise<string> {
  const entry = `/proc/${Number(new Map(await control.info('server')).get('process_id'))}`;
  if ((await realpath(`${entry}/cwd`).catch(() => null)) === (await realpath(directory))) return `${entry}/exe`;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', `${entry} is not the Redis server; run it in the worker's namespaces`);
}

async function check(program: string, path: string): Promise<void> {
  // Redis and Valkey become their checker when they are called by its name.
  const child = spawn(program, [path], { argv0: 'redis-check-rdb', stdio: ['ignore', 'pipe', 'ignore'] });
  let printed = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    printed = (printed + text).slice(-OUTPUT_TAIL);
  });
  const [code, signal] = await once(child, 'close');
  if (code === 0) return;
  const said = `${signal ?? code}: ${printed.trim().replaceAll(/\s+/g, ' ')}`;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', `the Redis server cannot load its own snapshot (${said})`);
}
