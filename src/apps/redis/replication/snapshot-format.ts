/** A snapshot of the Redis engine: a line with the abilities of the server that made it, then its state in the format RDB. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { checkCapabilities } from '../process/capabilities.ts';
import type { Control } from '../process/control.ts';
import { ENGINE_NAME } from '../status.ts';

export async function* snapshotOf(
  state: AsyncIterable<Uint8Array>,
  capabilities: string,
): AsyncGenerator<Uint8Array, void> {
  yield Buffer.from(`${capabilities}\n`);
  yield* state;
}

/** Throws CODE_MISSING if a server with these abilities may not understand the state. */
export async function* stateIn(
  snapshot: AsyncIterable<Uint8Array>,
  capabilities: string,
): AsyncGenerator<Uint8Array, void> {
  let isFirst = true;
  for await (const part of partsOf(snapshot)) {
    if (isFirst) checkCapabilities(capabilities, part, 'the snapshot');
    else yield part;
    isFirst = false;
  }
}

/** The first line, and then the rest. All blocks of a stored snapshot but the last are full, so the first has that line. */
async function* partsOf(snapshot: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let isFirst = true;
  for await (const block of snapshot) {
    const end = isFirst ? block.indexOf(0x0a) : -1;
    if (isFirst) yield block.subarray(0, Math.max(0, end));
    yield block.subarray(end + 1);
    isFirst = false;
  }
}

/** Of what the checker prints, so much is kept for the error message. */
const OUTPUT_TAIL = 600;

/**
 * Has a server's program read an RDB, because a server can write one that it does not load (Redis 8.8, with an empty node in a
 * stream). Such a snapshot must not replace the log. The checker holds one value at a time, where a second server would hold all.
 * Passes an RDB on. Throws SNAPSHOT_REFUSED after the last block if the server that works in `directory` cannot load it.
 */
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

interface Rdb {
  /** Those of the server that wrote it, such as `redis=7.0 databases=16`. */
  readonly capabilities: string;
  readonly blocks: AsyncIterable<Uint8Array>;
}

/**
 * Takes the RDB out of a snapshot of the Redis engine, byte for byte as its server wrote it.
 * Rejects with BAD_OPTION if the snapshot is that of a state machine.
 */
export async function rdbIn(backup: {
  readonly snapshot: { readonly machine: string };
  blocks(): AsyncIterable<Uint8Array>;
}): Promise<Rdb> {
  const { machine } = backup.snapshot;
  if (machine !== ENGINE_NAME)
    throw new ScriptoriumError('BAD_OPTION', `this is a backup of ${machine}; only one of the Redis engine has an RDB`);
  const blocks = partsOf(backup.blocks());
  const { value: first = [] } = await blocks.next();
  return { capabilities: Buffer.from(first).toString(), blocks };
}
