/**
 * Writes, checks and reads the snapshots of the Redis engine. A snapshot is one line with the capabilities of the
 * server that made it (../process/capabilities.ts), followed by the server's data in Redis' own snapshot format, RDB.
 */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { open, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type BackupSnapshot, ScriptoriumError } from 'scriptorium/service';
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

/**
 * Yields the RDB in a snapshot. `capabilities` describes the server that is to load the RDB. Throws CODE_MISSING if
 * that server might not understand the RDB.
 */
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

/**
 * Yields a snapshot's first line, and then the remaining bytes in blocks. The line always lies within the first block,
 * because every block except the last has 256 KiB.
 */
async function* partsOf(snapshot: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let isFirst = true;
  for await (const block of snapshot) {
    const end = isFirst ? block.indexOf(0x0a) : -1;
    if (isFirst) yield block.subarray(0, Math.max(0, end));
    yield block.subarray(end + 1);
    isFirst = false;
  }
}

/** How many characters from the end of the output of `redis-check-rdb` are kept for the error message. */
const OUTPUT_TAIL = 600;

/**
 * Yields the blocks of an RDB unchanged, and then checks that Redis can load them. Throws SNAPSHOT_REFUSED after the
 * last block if Redis cannot. `directory` is the server's working directory, where a temporary copy is written.
 *
 * A server can write an RDB that it cannot load (Redis 8.8 does, for a stream with an empty node), and such a snapshot
 * must not replace the log. The check uses `redis-check-rdb`, which holds only one value in memory at a time.
 */
export async function* checkedRdb(
  blocks: AsyncIterable<Uint8Array>,
  directory: string,
  control: Control,
): AsyncGenerator<Uint8Array, void> {
  const path = join(directory, `${randomBytes(8).toString('hex')}.rdb`);
  const noFile = ({ message }: Error): never => {
    throw new ScriptoriumError('SNAPSHOT_REFUSED', `checking a snapshot needs free space in TMPDIR: ${message}`);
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

/**
 * Returns the path in /proc of the server's running executable. The configured path is not used, because it may name a
 * wrapper script, or a program that has been upgraded since the server started.
 *
 * The path is made from the process id that the server reports. If the server runs in another PID namespace, that id
 * may belong to an unrelated process here. To rule this out, the process must have the server's working `directory`.
 */
async function programOf(control: Control, directory: string): Promise<string> {
  const entry = `/proc/${Number(new Map(await control.info('server')).get('process_id'))}`;
  if ((await realpath(`${entry}/cwd`).catch(() => null)) === (await realpath(directory))) return `${entry}/exe`;
  throw new ScriptoriumError('SNAPSHOT_REFUSED', `${entry} is not Redis; run Redis in the worker's Linux namespaces`);
}

async function check(program: string, path: string): Promise<void> {
  // The Redis and Valkey executables act as the RDB checker when they are started under the name `redis-check-rdb`.
  const child = spawn(program, [path], { argv0: 'redis-check-rdb', stdio: ['ignore', 'pipe', 'ignore'] });
  await once(child, 'spawn'); // a child that could not be started may have no pipes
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
  /** The capabilities of the server that wrote the RDB, such as `redis=7.0 databases=16`. */
  readonly capabilities: string;
  readonly blocks: AsyncIterable<Uint8Array>;
}

/**
 * Extracts the RDB from a snapshot of the Redis engine, byte for byte as the Redis server wrote it. Rejects with
 * BAD_OPTION if the snapshot comes from a state machine instead.
 */
export async function rdbIn(backup: BackupSnapshot): Promise<Rdb> {
  const { machine } = backup;
  if (machine !== ENGINE_NAME)
    throw new ScriptoriumError(
      'BAD_OPTION',
      `this is a backup of ${machine}; only a backup of the Redis engine has an RDB`,
    );
  const blocks = partsOf(backup.blocks());
  const { value: first = [] } = await blocks.next();
  return { capabilities: Buffer.from(first).toString(), blocks };
}
