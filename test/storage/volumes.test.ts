/** What a directory lies on, for real: overlays, FUSE and memory, mounted for the test. Skipped where mounting is not allowed. */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { DurableLog } from '../../src/journal.ts';
import { missing } from '../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { mount, mountMemory, undoAfter } from '../harness/mount.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from './temporary.ts';

const create = { create: true, segmentBytes: SEGMENT_BYTES } as const;

/** An overlay whose upper directory is made in `under`; null if mounting is not allowed. */
function overlay(context: TestContext, under: string, ...options: string[]): string | null {
  const [lower, upper, work, merged] = ['lower', 'upper', 'work', 'merged'].map((name) => {
    const path = join(name === 'upper' || name === 'work' ? under : temporaryDirectory(), name);
    mkdirSync(path);
    return path;
  }) as [string, string, string, string];
  // As the kernel wants them: what stands in an option escapes its commas.
  const escaped = (path: string): string => path.replace(/[\\,:]/g, '\\$&');
  const layers = [`lowerdir=${escaped(lower)}`, `upperdir=${escaped(upper)}`, `workdir=${escaped(work)}`];
  return mount(context, merged, '-t', 'overlay', '-o', [...options, ...layers].join(','), 'overlay') ? merged : null;
}

const refused = (reason: RegExp) => (error: Error & { code?: string }) => {
  assert.equal(error.code, 'NO_DIRECT_IO');
  assert.match(error.message, reason);
  return true;
};

test('S32: an overlay over memory is refused like memory, and the error says what lies there', async (context) => {
  const memory = join(temporaryDirectory(), 'in memory, they say');
  mkdirSync(memory);
  if (!mountMemory(context, memory, 64 << 20)) return;
  const merged = overlay(context, memory);
  if (merged === null) return;
  const directory = join(merged, 'log');
  await assert.rejects(DurableLog.open({ directory, ...create }), refused(/tmpfs.*in memory, they say.*use a disk/));
  // Neither does another way to it help.
  const again = temporaryDirectory();
  if (!mount(context, again, '--bind', merged)) return;
  await assert.rejects(DurableLog.open({ directory: join(again, 'log'), ...create }), refused(/tmpfs/));
  const log = await DurableLog.open({ directory, ...create, allowBuffered: true });
  assert.match(log.stats().durabilityWarning ?? '', /tmpfs/);
  assert.equal(log.stats().directIo, false);
  await log.close();
});

test('S32: an overlay that is mounted volatile is refused, one on a disk is as good as the disk', async (context) => {
  const careless = overlay(context, temporaryDirectory(), 'volatile');
  if (careless === null) return;
  await assert.rejects(DurableLog.open({ directory: join(careless, 'log'), ...create }), refused(/volatile/));
  // On top of it, where the same path means another mount.
  const careful = overlay(context, temporaryDirectory());
  if (careful === null || !mount(context, careless, '--bind', careful)) return;
  const log = await DurableLog.open({ directory: join(careless, 'log'), ...create });
  assert.equal(log.stats().durabilityWarning, null);
  assert.equal(log.stats().directIo, true);
  await log.close();
});

/** How often the disk under a path was told to empty its cache. */
function flushesOf(path: string): number {
  const { dev } = statSync(path);
  const fields = readFileSync(`/sys/dev/block/${dev >> 8}:${dev & 0xff}/stat`, 'utf8')
    .trim()
    .split(/\s+/);
  return Number(fields[15]);
}

test('S32 S39: on FUSE every acknowledgement follows a flush, and a mode that has none is refused', {
  skip: noLoopDisks() || missing('fuse-overlayfs'),
}, async (context) => {
  const scratch = scratchDirectory();
  undoAfter(context, () => scratch.remove());
  const disk = LoopDisk.create(join(scratch.path, 'disk'), 64);
  undoAfter(context, () => disk.remove());
  const [lower, upper, work] = ['lower', 'upper', 'work'].map((name) => join(disk.path, name)) as [
    string,
    string,
    string,
  ];
  for (const path of [lower, upper, work]) mkdirSync(path);
  const merged = temporaryDirectory();
  execFileSync('fuse-overlayfs', ['-o', `lowerdir=${lower},upperdir=${upper},workdir=${work}`, merged], {
    stdio: 'pipe',
  });
  undoAfter(context, () => execFileSync('umount', [merged]));
  const directory = join(merged, 'log');
  const log = await DurableLog.open({ directory, ...create });
  assert.equal(log.stats().writeMode, 'fdatasync');
  const before = flushesOf(disk.path);
  for (let entry = 0; entry < 50; entry += 1) await log.append(Buffer.from(`entry ${entry}`));
  assert.ok(flushesOf(disk.path) - before >= 50, 'acknowledged without a flush');
  await log.close();
  for (const writeMode of ['io_uring', 'dsync'] as const) {
    await assert.rejects(DurableLog.open({ directory, writeMode }), {
      code: 'BAD_OPTION',
      message: /fuse; fdatasync does/,
    });
  }
});

test('S39: a disk that is mounted without barriers, or that is a file in memory, is used and doubted', {
  skip: noLoopDisks(),
}, async (context) => {
  const memory = temporaryDirectory();
  if (!mountMemory(context, memory, 80 << 20)) return;
  const disk = LoopDisk.create(join(memory, 'disk'), 64);
  undoAfter(context, () => disk.remove());
  const directory = join(disk.path, 'log');
  const log = await DurableLog.open({ directory, ...create });
  assert.match(log.stats().durabilityWarning ?? '', /file in memory/);
  await log.close();
  execFileSync('mount', ['-o', 'remount,nobarrier', disk.path]);
  const again = await DurableLog.open({ directory });
  assert.match(again.stats().durabilityWarning ?? '', /barriers/);
  await again.close();
});
