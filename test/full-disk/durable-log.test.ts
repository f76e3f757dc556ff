/** Tests on real file systems that a `DurableLog` always has a way out of a full disk. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { DurableLog } from '../../src/storage/durable-log.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { idleTime } from '../harness/idle-time.ts';
import { noLoopDisks } from '../harness/loop-disk.ts';
import { rotation } from '../harness/rotation.ts';
import { MEBIBYTE, ModelLog, SEGMENT_BYTES, secondsSince, smallDisk } from './disks.ts';

const ON_DISK = { skip: noLoopDisks() };
const PATIENCE_MILLIS = 120_000;

/** Resolves with true if the write succeeds, and with undefined if a full disk refuses it. */
const fits = (write: Promise<unknown>): Promise<true | undefined> =>
  write.then(
    () => true,
    (error: unknown) => {
      if (isScriptoriumError(error) && error.code === 'NO_SPACE' && error.outcome === 'not-executed') return undefined;
      throw error;
    },
  );

/** One directory, and a model of what its logs must hold. */
class Directory implements AsyncDisposable {
  readonly models: readonly ModelLog[];
  readonly #snapshots = new Map<ModelLog, Buffer>();
  readonly #options: Parameters<typeof DurableLog.open>[0];
  #log!: DurableLog;

  private constructor(directory: string, recordSizes: readonly number[], freeSegments: number) {
    this.models = recordSizes.map((bytes, number) => new ModelLog(String(number), bytes));
    this.#options = { directory, create: true, segmentBytes: SEGMENT_BYTES, freeSegments };
  }

  static async open(directory: string, recordSizes: readonly number[], freeSegments = 6): Promise<Directory> {
    const opened = new Directory(directory, recordSizes, freeSegments);
    opened.#log = await DurableLog.open(opened.#options);
    return opened;
  }

  async restart(): Promise<void> {
    await this.#log.close();
    this.#log = await DurableLog.open(this.#options);
  }

  /** Appends about `bytes` to one log. Resolves with the bytes appended, or with undefined if the disk is full. */
  async append(model: ModelLog, bytes: number): Promise<number | undefined> {
    const records = model.nextRecords(bytes);
    if (!(await fits(this.#logOf(model).appendBatch(records, { at: model.nextIndex })))) return undefined;
    model.nextIndex += records.length;
    return records.length * model.recordBytes;
  }

  /** Appends to all logs in turn, one record each, until the disk is full. */
  async fill(): Promise<void> {
    for (;;) for (const model of this.models) if ((await this.append(model, 1)) === undefined) return;
  }

  /** Appends at least `bytes` to one log, and waits for space where necessary. */
  async write(model: ModelLog, bytes: number): Promise<void> {
    for (let left = bytes; left > 0; ) left -= await until('space', () => this.append(model, 1), PATIENCE_MILLIS);
  }

  hasSnapshot(model: ModelLog): boolean {
    return this.#snapshots.has(model);
  }

  async truncate(model: ModelLog, count: number): Promise<void> {
    model.firstIndex += count;
    await this.#logOf(model).truncatePrefix(model.firstIndex - 1);
  }

  /** Replaces the oldest `count` records of a log by a snapshot. Resolves with undefined if the disk is full. */
  async snapshot(model: ModelLog, count: number, bytes: number): Promise<true | undefined> {
    const state = Buffer.alloc(bytes, `state of ${model.name} at ${model.firstIndex + count};`);
    if (
      !(await fits(this.#logOf(model).saveSnapshot(() => ({ index: model.firstIndex + count - 1, pieces: [state] }))))
    )
      return undefined;
    model.firstIndex += count;
    this.#snapshots.set(model, state);
    return true;
  }

  async assertIntact(): Promise<void> {
    for (const model of this.models) {
      const log = this.#logOf(model);
      assert.ok(await model.matches(log.read()), `the records of log ${model.name}`);
      const pieces: Uint8Array[] = [];
      for await (const piece of log.snapshot ?? []) pieces.push(piece);
      assert.ok(Buffer.concat(pieces).equals(this.#snapshots.get(model) ?? Buffer.alloc(0)), `snapshot ${model.name}`);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#log.close();
  }

  #logOf(model: ModelLog) {
    return this.#log.sublog(Number(model.name));
  }
}

const oneDirectory = (context: TestContext, recordSizes: readonly number[]): Promise<Directory> =>
  Directory.open(join(smallDisk(context, 160).path, 'log'), recordSizes);

test(
  'S27: a dropped log gives its space back although a live log lies between its records',
  ON_DISK,
  async (context) => {
    await using directory = await oneDirectory(context, [1_000_000, 50_000]);
    const large = directory.models[0]!;
    await directory.fill();
    const droppedBytes = large.count * large.recordBytes;
    await directory.truncate(large, large.count);
    await directory.write(large, 0.8 * droppedBytes);
    await directory.assertIntact();
  },
);

test(
  'S27: a dropped log gives its space back although all older segments are wholly live',
  ON_DISK,
  async (context) => {
    await using directory = await oneDirectory(context, [1_000_000, 1_000_000]);
    const [kept, dropped] = directory.models as [ModelLog, ModelLog];
    await directory.write(kept, 70 * MEBIBYTE);
    while ((await directory.append(dropped, 1)) !== undefined);
    const droppedBytes = dropped.count * dropped.recordBytes;
    await directory.truncate(dropped, dropped.count);
    await directory.write(dropped, droppedBytes / 2);
    await directory.assertIntact();
  },
);

test('S27: a full disk takes a snapshot of several megabytes, also after a restart', ON_DISK, async (context) => {
  await using directory = await oneDirectory(context, [500_000]);
  const model = directory.models[0]!;
  await directory.fill();
  await directory.restart();
  assert.ok(await directory.snapshot(model, model.count, 12 * MEBIBYTE));
  await directory.write(model, 20 * MEBIBYTE);
  await directory.assertIntact();
});

test('S27: a log keeps its way out when another program takes all free space', ON_DISK, async (context) => {
  const disk = smallDisk(context, 160);
  await using directory = await Directory.open(join(disk.path, 'log'), [1_000_000, 200_000], 0);
  const large = directory.models[0]!;
  while (large.count < 50) for (const model of directory.models) await directory.append(model, 1);
  disk.fill('ballast');
  await directory.fill();
  assert.ok(await directory.snapshot(large, large.count, 3 * MEBIBYTE));
  await directory.write(large, 20 * MEBIBYTE);
  await directory.assertIntact();
});

test('S27: the space that one directory drops serves another directory on the same disk', ON_DISK, async (context) => {
  const { path } = smallDisk(context, 256);
  await using giver = await Directory.open(join(path, 'giver'), [1_000_000]);
  await using taker = await Directory.open(join(path, 'taker'), [1_000_000]);
  await giver.write(giver.models[0]!, 100 * MEBIBYTE);
  await taker.fill();
  await giver.truncate(giver.models[0]!, giver.models[0]!.count);
  await taker.write(taker.models[0]!, 40 * MEBIBYTE);
});

/** Appends a random mix until every directory has refused. Logs lie both in runs and interleaved. */
async function fillAtRandom(random: Random, directories: readonly Directory[]): Promise<void> {
  const open = new Set(directories);
  for (let busy: readonly ModelLog[] = []; open.size > 0; ) {
    const directory = random.pick([...open]);
    if (random.chance(0.02)) busy = directories.flatMap(({ models }) => random.subset(models, 0.4));
    const models = directory.models.filter((model) => busy.includes(model));
    const model = random.pick(models.length > 0 ? models : directory.models);
    if ((await directory.append(model, random.skewed(50_000, 2 * MEBIBYTE))) === undefined) open.delete(directory);
  }
}

/** Drops a random part of the records, at least 12 MiB. Resolves with the bytes for which that must make room. */
async function dropAtRandom(random: Random, directories: readonly Directory[]): Promise<number> {
  const goalBytes = random.integer(12, 60) * MEBIBYTE;
  const logs = directories.flatMap((directory) => directory.models.map((model) => ({ directory, model })));
  let freedBytes = 0;
  while (freedBytes < goalBytes && logs.some(({ model }) => model.count > 0)) {
    const { directory, model } = random.pick(logs.filter(({ model }) => model.count > 0));
    const count = random.chance(0.5) ? model.count : random.integer(0, model.count) + 1;
    const bytes = count * model.recordBytes;
    if (directory.hasSnapshot(model) || random.chance(0.3)) {
      const stateBytes = Math.min(Math.ceil(bytes / 5), 6 * MEBIBYTE);
      await until('space for a snapshot', () => directory.snapshot(model, count, stateBytes), PATIENCE_MILLIS);
      freedBytes -= 2.25 * stateBytes; // the snapshot itself, and the reserve for its successor
    } else await directory.truncate(model, count);
    freedBytes += bytes;
  }
  // Directories pass space to each other only in whole segments.
  return Math.max(1, 0.75 * freedBytes - 4 * MEBIBYTE - (directories.length - 1) * 2 * SEGMENT_BYTES);
}

for (const seed of rotation.seeds(4))
  test(`S27: writes resume after a random part of a full disk was dropped (seed ${seed})`, ON_DISK, async (context) => {
    const random = new Random(seed);
    const names = seed % 2 === 0 ? ['a', 'b'] : ['a'];
    const { path } = smallDisk(context, names.length * random.integer(128, 176));
    const open = (name: string): Promise<Directory> => {
      const sizes = Array.from({ length: random.pick([2, 5, 40]) }, () => random.pick([200, 5000, 90_000, MEBIBYTE]));
      return Directory.open(join(path, name), sizes, random.pick([0, 6]));
    };
    const directories = await Promise.all(names.map(open));
    try {
      for (const restarts of random.shuffled([false, true])) {
        await fillAtRandom(random, directories);
        const dueBytes = await dropAtRandom(random, directories);
        const since = performance.now();
        if (restarts) for (const directory of directories) await directory.restart();
        const appendAnywhere = async (): Promise<number | undefined> => {
          for (const directory of directories) {
            const bytes = await directory.append(directory.models[0]!, MEBIBYTE / 2);
            if (bytes !== undefined) return bytes;
          }
          return undefined;
        };
        let left = dueBytes - (await until('the first append', appendAnywhere, PATIENCE_MILLIS));
        const first = secondsSince(since);
        while (left > 0) left -= await until(`space for ${left} more bytes`, appendAnywhere, PATIENCE_MILLIS);
        context.diagnostic(
          `resumed after ${first} s; ${Math.round(dueBytes / MEBIBYTE)} MiB after ${secondsSince(since)} s`,
        );
      }
      for (const directory of directories) await directory.restart().then(() => directory.assertIntact());
    } finally {
      for (const directory of directories) await directory[Symbol.asyncDispose]();
    }
  });

test('a reader that holds a snapshot does not keep a writer from a full disk', ON_DISK, async (context) => {
  const directory = join(smallDisk(context, 160).path, 'log');
  await using log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES });
  const entry = Buffer.alloc(MEBIBYTE);
  const save = () => fits(log.saveSnapshot(() => ({ index: log.lastIndex, pieces: [entry] })));
  idleTime(context); // No hold expires.
  await save();
  const held = (await log.loadSnapshot())!;
  // These appends are more than the disk has, and fewer than a hold may keep.
  for (let count = 1; count <= 200; count++) {
    await until('space', () => fits(log.append(entry)), PATIENCE_MILLIS);
    if (count % 10 === 0) await until('space for a snapshot', save, PATIENCE_MILLIS);
  }
  await assert.rejects(held.read().next(), { code: 'RANGE_GONE' });
});
