/**
 * Tests power cuts on real file systems. A process appends to a log on a disk that records every write and flush. From
 * the recording, the test builds the disk images that a power cut could leave at the moment of an acknowledgement. It
 * mounts each image and checks that the log contains everything that had been acknowledged.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { DurableLog, type LogReader } from '../../src/journal.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { mountMemory } from '../harness/mount.ts';
import { contentOf, LogScript } from '../storage/log-script.ts';
import { command, FILE_SYSTEMS, type FileSystem, mountAll, notHere, unmountWhenIdle } from './mounts.ts';
import { Recording, SMALL_BYTES } from './recorded-cuts.ts';

const ENTRIES = 720;
const CUTS = 60;
/** Overlays get fewer cuts, because the ext4 below them is already tested with all cuts. */
const CUTS_BELOW_AN_OVERLAY = 20;
/** How many images are checked concurrently. */
const WORKERS = 2;
const MEMORY_BYTES = 2 ** 31;
const DIRECTORY = 'parents/are/missing/log';

const script = new LogScript();
const isStep = (mark: string): boolean => mark.startsWith('step');
const isPair = (mark: string): boolean => mark.startsWith('pair');
const isFence = (mark: string): boolean => mark.startsWith('fence');
const program = (name: string): string => join(import.meta.dirname, `${name}.js`);

/** Runs cut-writer.ts on the file system and records its disk writes. Resolves with the write mode that it used. */
async function record(fileSystem: FileSystem, folder: string, recording: string): Promise<string> {
  const served = join(folder, 'served');
  mkdirSync(served);
  const disk = spawn(process.execPath, [program('recording-disk'), served, String(fileSystem.bytes), recording], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(disk, 'exit');
  assert.ok(await Promise.race([once(disk.stdout, 'data'), ended.then(() => false)]), 'the recording disk serves');
  try {
    const device = await command(['losetup', '--find', '--show', join(served, 'disk')]);
    try {
      await command([...fileSystem.make, device]);
      const mounted = await mountAll(fileSystem, device, folder);
      try {
        const directory = join(mounted.path, DIRECTORY);
        return await command([
          process.execPath,
          program('cut-writer'),
          directory,
          join(served, 'marks'),
          String(ENTRIES),
        ]);
      } finally {
        await mounted.unmount();
      }
    } finally {
      await command(['losetup', '--detach', device]);
    }
  } finally {
    await unmountWhenIdle(served);
    await ended;
  }
}

/** Checks that the `count` acknowledged pairs have taken effect, and that no truncation has survived without its pair. */
async function checkPairs(queue: LogReader, count: number): Promise<void> {
  const { firstIndex, lastIndex } = queue;
  assert.ok(firstIndex >= 2 * count && lastIndex >= 2 * count && lastIndex % 2 === 0, `${firstIndex} to ${lastIndex}`);
  if (lastIndex > 0) assert.equal(String(await queue.get(lastIndex)), String(lastIndex));
}

/** Mounts the image of a power cut, and checks that its log contains every acknowledged entry and step. */
async function checkAfterCut(fileSystem: FileSystem, image: string, place: string, acknowledged: readonly string[]) {
  const mounted = await mountAll(fileSystem, image, place, fileSystem.besides ?? ['-o', 'loop']);
  try {
    const directory = join(mounted.path, DIRECTORY);
    await using view = await DurableLog.openReadOnly({ directory });
    const content = await contentOf(view.sublog(2));
    const steps = acknowledged.filter(isStep).length;
    assert.ok(
      [steps, steps + 1].some((count) => script.contentAfter(count) === content),
      `after step ${steps}: ${content}`,
    );
    const log = await DurableLog.open({ directory });
    try {
      assert.equal(await contentOf(log.sublog(2)), content);
      await checkPairs(log.sublog(3), acknowledged.filter(isPair).length);
      const fences = acknowledged.filter(isFence).length;
      const { fence } = await log.sublog(3).status();
      assert.ok(fence === fences || fence === fences + 1, `the fence is ${fence} after ${fences} were returned`);
      const entries = new Map<number, string>();
      for await (const { index, bytes } of log.read()) entries.set(index, Buffer.from(bytes).toString());
      for (const mark of acknowledged.filter((each) => /^\d/.test(each))) {
        const [index, begin] = mark.split(' ') as [string, string];
        assert.ok(entries.get(Number(index))?.startsWith(begin), `${mark} is there, among ${entries.size}`);
      }
    } finally {
      await log.close();
    }
  } finally {
    await mounted.unmount();
  }
}

async function cutAndInspect(fileSystem: FileSystem, folder: string, recording: Recording): Promise<void> {
  const random = new Random(1);
  const marks = recording.marks();
  const texts = marks.map(({ text }) => text);
  assert.ok(marks.length >= CUTS);
  const cuts = fileSystem.lay === undefined ? CUTS : CUTS_BELOW_AN_OVERLAY;
  const failures: Error[] = [];
  let next = 0;
  const worker = async (number: number): Promise<void> => {
    const place = join(folder, `worker-${number}`);
    while (next < cuts && failures.length === 0) {
      const cut = next++;
      const at = Math.floor((cut * marks.length) / cuts);
      const after = (marks[at] as { after: number }).after;
      const image = join(folder, 'memory', `cut-${cut}`);
      // The share of the unflushed pieces that survives.
      const share = [0, 1, 0.5, 0.1, 0.9][cut % 5] as number;
      recording.cut(after, fileSystem.bytes, () => random.chance(share), image);
      await checkAfterCut(fileSystem, image, place, texts.slice(0, at + 1)).catch((cause: unknown) => {
        failures.push(
          new Error(`cut ${cut}, after ${after} of ${recording.length}, ${share} of the rest: ${cause}`, { cause }),
        );
      });
      rmSync(image);
    }
  };
  const workers = fileSystem.besides === undefined ? 1 : WORKERS;
  await Promise.all(Array.from({ length: workers }, (_, number) => worker(number)));
  if (failures.length > 0) throw failures[0];
}

async function tryPowerCuts(context: TestContext, fileSystem: FileSystem): Promise<void> {
  const scratch = scratchDirectory();
  const memory = join(scratch.path, 'memory');
  mkdirSync(memory);
  const mounted = mountMemory(context, memory, MEMORY_BYTES);
  // After it was unmounted.
  context.after(() => scratch.remove());
  if (!mounted) return;
  const path = join(memory, 'recording');
  const writeMode = await record(fileSystem, scratch.path, path);
  const recording = new Recording(path, fileSystem.pieceBytes);
  const { flushes, bytes } = recording.cost();
  context.diagnostic(`${writeMode}: ${flushes} flushes and ${bytes} bytes for a durable write of ${SMALL_BYTES}`);
  await cutAndInspect(fileSystem, scratch.path, recording);
}

for (const fileSystem of FILE_SYSTEMS) {
  test(
    `S34 S36 S38: all acknowledged writes survive a power cut on ${fileSystem.name}`,
    {
      skip: notHere(fileSystem),
    },
    (context) => tryPowerCuts(context, fileSystem),
  );
}
