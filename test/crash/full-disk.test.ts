/**
 * Tests a log on a full copy-on-write file system, on real loop devices. A reflink copy on XFS or a snapshot on btrfs
 * shares the segments, so even overwriting preallocated space needs new space. The log must report the shortage, keep
 * what it acknowledged, and continue when there is room.
 */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isScriptoriumError, type ScriptoriumError } from '../../src/base/errors.ts';
import { DurableLog } from '../../src/journal.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { command, FILE_SYSTEMS, type FileSystem, mountAll, notHere } from './mounts.ts';

type WriteMode = 'io_uring' | 'dsync';

const ENTRY = Buffer.alloc(3000, 'x');
/** More entries than fit into the space that a file system reserves for itself. */
const MANY = 5000;

const SHARED: Readonly<Record<string, (path: string) => readonly string[]>> = {
  xfs: (path) => ['cp', '-r', '--reflink=always', join(path, 'log'), join(path, 'backup')],
  btrfs: (path) => ['btrfs', 'subvolume', 'snapshot', path, join(path, 'snapshot')],
};

/** Fills the disk with a folder of files, and returns the folder. Removing it frees the space again. */
async function fill(path: string): Promise<string> {
  const folder = join(path, 'ballast');
  mkdirSync(folder);
  let count = 0;
  for (let bytes = statfsSync(path).bavail * 4096; bytes >= 4096; ) {
    count += 1;
    // The free space may not be available in one piece, so halve the size after each failure.
    await command(['fallocate', '-l', String(bytes), join(folder, String(count))]).catch(() => {
      rmSync(join(folder, String(count)), { force: true });
      bytes = Math.floor(bytes / 2);
    });
  }
  await command(['sync', '-f', path]);
  return folder;
}

/** A log whose segments are shared with a copy, on a disk that is full. */
class FullDisk {
  readonly path: string;
  readonly #ballast: string;

  private constructor(path: string, ballast: string) {
    this.path = path;
    this.#ballast = ballast;
  }

  static async make(path: string, shared: readonly string[]): Promise<FullDisk> {
    await command(shared);
    return new FullDisk(path, await fill(path));
  }

  free(): void {
    rmSync(this.#ballast, { recursive: true });
  }
}

/** Opens the log at `path`. `spaceReturned` resolves when the log reports that there is room again. */
async function open(path: string, writeMode: WriteMode): Promise<{ log: DurableLog; spaceReturned: Promise<void> }> {
  let heard: () => void = () => {};
  const spaceReturned = new Promise<void>((resolve) => {
    heard = resolve;
  });
  const onSpace = (shortage: ScriptoriumError | null): void => void (shortage === null && heard());
  const directory = join(path, 'log');
  return {
    log: await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES, writeMode, onSpace }),
    spaceReturned,
  };
}

/**
 * Appends until the disk is full. The append that hit the shortage may still become durable; later ones are refused.
 */
async function appendUntilFull(log: DurableLog): Promise<void> {
  const shortage = await (async () => {
    while (log.lastIndex < MANY) await log.append(ENTRY);
  })().catch((error: unknown) => error);
  assert.ok(isScriptoriumError(shortage) && shortage.code === 'NO_SPACE', String(shortage));
  await assert.rejects(log.append(ENTRY), { code: 'NO_SPACE', outcome: 'not-executed' });
  assert.equal(log.stats().noSpace, true);
}

/** Keeps the process alive until `promise` settles, which an idle journal does not do. */
async function holding<T>(promise: Promise<T>): Promise<T> {
  const alive = setInterval(() => {}, 60_000);
  return promise.finally(() => clearInterval(alive));
}

async function assertHolds(log: DurableLog, last: number): Promise<void> {
  assert.equal(log.lastIndex, last);
  for await (const { index, bytes } of log.read()) assert.ok(ENTRY.equals(bytes), `entry ${index}`);
}

async function withDisk(fileSystem: FileSystem, place: string, use: (path: string) => Promise<void>): Promise<void> {
  const image = join(place, 'image');
  await command(['truncate', '-s', String(fileSystem.bytes), image]);
  await command([...fileSystem.make, image]);
  const { path, unmount } = await mountAll(fileSystem, image, place, ['-o', 'loop']);
  try {
    await use(path);
  } finally {
    await unmount();
  }
}

async function goOn(path: string, shared: readonly string[], writeMode: WriteMode): Promise<void> {
  const { log, spaceReturned } = await open(path, writeMode);
  await log.append(ENTRY);
  const disk = await FullDisk.make(path, shared);
  await appendUntilFull(log);
  const last = log.lastIndex;
  await assertHolds(log, last);
  disk.free();
  await holding(spaceReturned);
  assert.equal(await log.append(ENTRY), last + 2, 'the append with an unknown outcome became durable');
  await log.close();
  const again = await open(path, writeMode);
  assert.equal(again.log.report.tail, 'clean');
  await assertHolds(again.log, last + 2);
  await again.log.close();
}

async function closeAndOpen(path: string, shared: readonly string[], writeMode: WriteMode): Promise<void> {
  const { log } = await open(path, writeMode);
  await log.append(ENTRY);
  const disk = await FullDisk.make(path, shared);
  await appendUntilFull(log);
  const last = log.lastIndex;
  await assert.rejects(log.close(), { code: 'NO_SPACE' });
  const full = await open(path, writeMode);
  assert.ok(full.log.lastIndex >= last);
  await appendUntilFull(full.log);
  disk.free();
  await holding(full.spaceReturned);
  const next = await full.log.append(ENTRY);
  assert.ok(next > last);
  await full.log.close();
  const again = await open(path, writeMode);
  await assertHolds(again.log, next);
  await again.log.close();
}

for (const fileSystem of FILE_SYSTEMS.filter(({ name }) => name in SHARED)) {
  const shared = SHARED[fileSystem.name] as (path: string) => readonly string[];
  for (const [writeMode, what, use] of [
    ['io_uring', 'continues once space is freed', goOn],
    ['dsync', 'can be closed and reopened', closeAndOpen],
  ] as const) {
    test(`S27: a log whose segments are shared with a copy on a full ${fileSystem.name} ${what} (${writeMode})`, {
      skip: notHere(fileSystem),
    }, async (context) => {
      const scratch = scratchDirectory();
      context.after(() => scratch.remove());
      await withDisk(fileSystem, scratch.path, (path) => use(path, shared(path), writeMode));
    });
  }
}
