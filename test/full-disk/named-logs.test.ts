/**
 * Tests on real file systems that named logs always have a way out of the scribes' full disks. Segments and data blobs
 * are small, so that a disk is soon full.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { FORMAT, Rig } from '../../src/apps/testing/rig.ts';
import { isScriptoriumError, type ScriptoriumError } from '../../src/base/errors.ts';
import { NAMED_LOGS, NamedLogs } from '../../src/logs.ts';
import { Client } from '../../src/node/client/client.ts';
import { formatScribe } from '../../src/ops/operator/files/cluster-file.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { noLoopDisks } from '../harness/loop-disk.ts';
import { rotation } from '../harness/rotation.ts';
import { MEBIBYTE, ModelLog, secondsSince, smallDisk } from './disks.ts';

const ON_DISK = { skip: noLoopDisks() };
const PATIENCE_MILLIS = 120_000;
/** All servers share one event loop, and its delays must not cause an election. */
const TIMING = { electionTimeoutMillis: 3000 };
const FLUSHING = { flushBytes: MEBIBYTE, flushMillis: 2000 };

/** Scribes with their directories on the given disks, one worker, and a client. */
class Servers implements AsyncDisposable {
  readonly #rig: Rig;
  readonly #directories: readonly string[];
  /** The logs with an append whose outcome is unknown. They may have more records than their models. */
  readonly #uncertain = new Set<ModelLog>();
  readonly #ofWorker: object;
  #client: Client | null = null;

  private constructor(rig: Rig, directories: readonly string[], ofWorker: object) {
    this.#ofWorker = ofWorker;
    this.#rig = rig;
    this.#directories = directories;
  }

  static async start(disks: readonly string[], ofWorker = {}): Promise<Servers> {
    const rig = await Rig.create({ scribes: disks.length });
    const directories = disks.map((disk, number) => join(disk, `s${number}`));
    for (const [number, directory] of directories.entries())
      await formatScribe(rig.file, `s${number}`, directory, FORMAT);
    const servers = new Servers(rig, directories, ofWorker);
    await servers.restart();
    return servers;
  }

  async restart(): Promise<void> {
    await this.#client?.close();
    await this.#rig.stopAll();
    for (const [number, directory] of this.#directories.entries())
      await this.#rig.startScribe(number, { ...TIMING, directory });
    const { address } = await this.#rig.startWorker('w', {
      ...TIMING,
      machine: NAMED_LOGS,
      flushing: FLUSHING,
      ...this.#ofWorker,
    });
    this.#client = await Client.connect({ workers: [address] });
  }

  logOf(model: ModelLog, deadlineMillis = PATIENCE_MILLIS) {
    return new NamedLogs(this.#client!, { deadlineMillis }).log(model.name);
  }

  /** Appends about `bytes` to one log. Resolves with the bytes appended, or with undefined if the leader refuses. */
  async append(model: ModelLog, bytes: number): Promise<number | undefined> {
    const records = model.nextRecords(bytes);
    try {
      // The leader holds a command for most of its deadline before it refuses it, so the deadline is short.
      await this.logOf(model, 2000).appendBatch(records, { at: model.nextIndex });
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      if (error.code === 'INDEX_TAKEN') model.nextIndex = error.nextIndex!;
      if (error.outcome === 'unknown') this.#uncertain.add(model);
      return undefined;
    }
    model.nextIndex += records.length;
    return records.length * model.recordBytes;
  }

  /** Deletes the oldest `count` records of a log. If that leaves none, deletes the log. */
  async drop(model: ModelLog, count: number): Promise<void> {
    model.firstIndex += count;
    // An append with an unknown outcome could still land in a log that was deleted and created again.
    if (model.count > 0 || this.#uncertain.has(model))
      return void (await this.logOf(model).truncatePrefix(model.firstIndex - 1));
    await this.logOf(model).delete();
    model.firstIndex = 1;
    model.nextIndex = 1;
  }

  /** Appends to the logs that `next` chooses, until an append is refused and a scribe reports a full disk. */
  async fill(next: () => ModelLog, bytes: () => number): Promise<void> {
    const isFull = (): boolean => this.#rig.scribes.some((scribe) => scribe.status().dataBlobs.isFull);
    while ((await this.append(next(), bytes())) !== undefined || !isFull());
  }

  /** Appends at least `bytes` to a log, and waits for space where necessary. Reports how long that has taken. */
  async resume(context: TestContext, model: ModelLog, bytes: number, since: number): Promise<void> {
    const append = (): Promise<number | undefined> => this.append(model, MEBIBYTE / 4);
    let left = bytes - (await until('the first append', append, PATIENCE_MILLIS));
    const first = secondsSince(since);
    while (left > 0) left -= await until(`space for ${left} more bytes`, append, PATIENCE_MILLIS);
    context.diagnostic(`resumed after ${first} s; ${Math.round(bytes / MEBIBYTE)} MiB after ${secondsSince(since)} s`);
  }

  /** The size of the data blobs on the first scribe. */
  get dataBlobBytes(): number {
    return this.#rig.scribes[0]!.status().dataBlobs.bytes;
  }

  async assertIntact(models: readonly ModelLog[]): Promise<void> {
    for (const model of models) {
      const limit = this.#uncertain.has(model) ? { limit: model.count } : {};
      if (model.count > 0) assert.ok(await model.matches(this.logOf(model).read(limit)), `log ${model.name}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.close();
    await this.#rig.close();
  }
}

test('S27: a deleted log gives its space back although every data blob has live records', ON_DISK, async (context) => {
  await using servers = await Servers.start([smallDisk(context, 176).path]);
  const deleted = new ModelLog('deleted', 300_000);
  const kept = new ModelLog('kept', 100_000);
  await servers.fill(
    () => (kept.count < deleted.count ? kept : deleted),
    () => 1,
  );
  await servers.logOf(deleted).delete();
  await servers.resume(
    context,
    new ModelLog('new', 300_000),
    (deleted.count * deleted.recordBytes) / 2,
    performance.now(),
  );
  await servers.assertIntact([kept]);
});

test(
  "S27: compaction goes on while root's reserved blocks are in use, so that freed space does not show",
  ON_DISK,
  async (context) => {
    const { path } = smallDisk(context, 320, '-m', '40');
    await using servers = await Servers.start([path]);
    const [deleted, kept] = [new ModelLog('deleted', 9000), new ModelLog('kept', 9000)];
    await servers.fill(
      () => (kept.count < deleted.count ? kept : deleted),
      () => 250_000,
    );
    execFileSync('fallocate', ['--length', '110MiB', join(path, 'of-root')]);
    const fullBytes = servers.dataBlobBytes;
    await servers.logOf(deleted).delete();
    await until('the end of compaction', () => servers.dataBlobBytes < 0.65 * fullBytes || undefined, PATIENCE_MILLIS);
    await servers.assertIntact([kept]);
  },
);

test(
  "S27: the journal takes no extra segments while commands wait for the snapshot's room",
  ON_DISK,
  async (context) => {
    const disk = smallDisk(context, 176);
    await using servers = await Servers.start([disk.path], { snapshotLogBytes: 0 });
    const model = new ModelLog('small', 500);
    await servers.append(model, 1);
    disk.fill('ballast');
    // Appends of this size stay in the log, so the room for the next snapshot has to grow.
    while ((await servers.append(model, 8000)) !== undefined);
    rmSync(join(disk.path, 'ballast'));
    await servers.resume(context, model, 1, performance.now());
    const segments = readdirSync(join(disk.path, 's0')).filter((name) => /^(segment|spare)-/.test(name));
    assert.ok(segments.length <= 2, segments.join());
  },
);

test(
  'S27: a snapshot that fills the disk keeps the old snapshot, and gives its space back',
  ON_DISK,
  async (context) => {
    await using servers = await Servers.start([smallDisk(context, 128).path]);
    const model = new ModelLog('store', 100_000);
    const log = servers.logOf(model);
    model.nextIndex = (await log.appendBatch(model.nextRecords(300_000))) + 3;
    await log.saveSnapshot(() => ({ index: 1, pieces: [Buffer.from('old')] }));
    model.firstIndex = 2;
    const tooLarge = { index: 3, pieces: Array(128).fill(Buffer.alloc(MEBIBYTE)), immutable: true };
    // On a busy host, the short deadline may also pass while there is room.
    const save = () =>
      servers
        .logOf(model, 2000)
        .saveSnapshot(() => tooLarge)
        .then(
          () => assert.fail('a snapshot of the size of the disk was saved'),
          (error: ScriptoriumError) => (/enlarge their disks/.test(error.message) ? error : undefined),
        );
    assert.equal((await until('a refusal that names the full disk', save, PATIENCE_MILLIS)).outcome, 'not-executed');
    const pieces: string[] = [];
    for await (const piece of (await log.loadSnapshot())!) pieces.push(String(piece));
    assert.deepEqual(pieces, ['old']);
    await servers.assertIntact([model]);
    await servers.resume(context, model, 8 * MEBIBYTE, performance.now());
  },
);

/** Deletes or trims logs at random, until at least `share` of their bytes are gone. Resolves with those bytes. */
async function dropAtRandom(
  random: Random,
  servers: Servers,
  models: readonly ModelLog[],
  share: number,
): Promise<number> {
  const goalBytes = share * models.reduce((sum, { count, recordBytes }) => sum + count * recordBytes, 0);
  let droppedBytes = 0;
  while (droppedBytes < goalBytes) {
    const model = random.pick(models.filter(({ count }) => count > 0));
    const count = random.chance(0.5) ? model.count : random.integer(0, model.count) + 1;
    droppedBytes += count * model.recordBytes;
    await servers.drop(model, count);
  }
  return droppedBytes;
}

const LAYOUTS: Record<string, (context: TestContext) => string[]> = {
  'three scribes on one disk': (context) => Array(3).fill(smallDisk(context, 448).path),
  'one scribe': (context) => [smallDisk(context, 176).path],
  'three scribes': (context) => [160, 160, 176].map((mebibytes) => smallDisk(context, mebibytes).path),
};

for (const seed of rotation.seeds(3)) {
  const [layout, disksFor] = Object.entries(LAYOUTS)[seed % 3]!;
  test(`S27: appends resume after a random part was deleted (seed ${seed}, ${layout})`, ON_DISK, async (context) => {
    const random = new Random(seed);
    await using servers = await Servers.start(disksFor(context));
    // Records from 16 KiB on are out-of-line values, which stay in journal segments. Smaller records are flushed.
    const sizes = random.pick([
      [2000, 9000],
      [40_000, 300_000],
      [500, 9000, 40_000, 300_000],
    ]);
    const models = Array.from(
      { length: random.pick([3, 8, 40]) },
      (_, at) => new ModelLog(`log-${at}`, random.pick(sizes)),
    );
    let busy = models;
    const next = (): ModelLog => {
      if (random.chance(0.01)) busy = [random.pick(models), ...random.subset(models, 0.5)];
      return random.pick(busy);
    };
    await servers.fill(next, () => random.skewed(50_000, 500_000));
    const droppedBytes = await dropAtRandom(random, servers, models, 0.2 + 0.5 * random.next());
    if (seed % 2 === 0) await servers.restart();
    await servers.resume(context, models[0]!, droppedBytes / 2, performance.now());
    await servers.assertIntact(models);
  });
}
