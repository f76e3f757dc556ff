/** Runs the burn-in on a real disk, and on a disk that loses what it has not really synced. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { DurableLog } from '../../../src/journal.ts';
import { type DiskCondition, LazyDisk, noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { type BurnInLoad, checkBurnIn, runBurnIn } from '../../../src/tools/drive/burn-in.ts';
import { openLog, spaceIn, verifyJournal } from '../../../src/tools/drive/records.ts';
import { Values } from '../../../src/tools/load/values.ts';
import { start } from '../../cli/program.ts';
import { temporaryDirectory, writeTree } from '../../harness/temporary.ts';
import { fieldsOf, golden } from './golden.ts';

const LOAD: BurnInLoad = {
  sizeBytes: 2 ** 21,
  passes: 3,
  seconds: null,
  maxStallSeconds: 600,
  blockSize: 32_768,
  queueDepth: 4,
  compressibility: 0,
};

/** Runs a burn-in, and calls the action for a stage, such as `writing 2`, when that stage begins. */
const burnIn = (parent: string, actions: Record<string, (directory: string) => void>, load = LOAD) =>
  runBurnIn(parent, load, {
    signal: new AbortController().signal,
    note() {},
    onProgress({ stage, pass }, report) {
      actions[`${stage} ${pass}`]?.(report().directory);
      delete actions[`${stage} ${pass}`];
    },
  });

test('a burn-in on a disk that loses its cache before a verification', { skip: noLazyDisk() ?? false }, async (t) => {
  const mountPoint = temporaryDirectory();
  const disk = await LazyDisk.mount(mountPoint, temporaryDirectory());
  t.after(() => disk.unmount());
  const run = (condition: DiskCondition) => {
    mkdirSync(join(mountPoint, condition));
    return burnIn(join(mountPoint, condition), {
      'writing 2': () => disk.setCondition(condition, condition),
      'verifying 2'() {
        disk.cutPower(condition, 0);
        disk.setCondition(condition, 'good');
      },
    });
  };

  await t.test('is valid if the flushes are honest, and has the fields of the golden report', async () => {
    const report = await run('good');
    assert.deepEqual([report.verdict, report.reason, report.passes.length], ['valid', null, 3]);
    for (const { records, verified } of report.passes) assert.ok(records > 50 && verified === records);
    assert.equal(existsSync(report.directory), false);
    const byChance = { drops: [], noise: [] };
    assert.deepEqual(fieldsOf({ ...report, ...byChance }), fieldsOf({ ...golden('burn-in', 2), ...byChance }));
  });

  await t.test('is invalid if the flushes are lies, and keeps the files', async () => {
    const { verdict, reason, directory } = await run('lying');
    assert.equal(verdict, 'invalid');
    assert.match(reason!, /^in pass 2, /);
    assert.ok(existsSync(directory));
  });

  await t.test('is invalid if the disk stops answering, and does not wait for it', async (context) => {
    const parent = join(mountPoint, 'frozen');
    mkdirSync(parent);
    context.after(() => disk.setCondition('frozen', 'good'));
    const freeze = (): void => disk.setCondition('frozen', 'frozen');
    const { verdict, reason } = await burnIn(parent, { 'writing 1': freeze }, { ...LOAD, maxStallSeconds: 3 });
    assert.match(`${verdict}: ${reason}`, /^invalid: the drive stalled/);
  });
});

test('a burn-in drops its earlier passes, and finds one changed bit', async () => {
  const load = { ...LOAD, sizeBytes: 2 ** 18, blockSize: 16, queueDepth: 1 };
  const flipBit = (directory: string): void => {
    const values = readdirSync(directory)
      .filter((name) => name.startsWith('segment-'))
      .sort()
      .flatMap((name) => {
        const path = join(directory, name);
        const bytes = readFileSync(path);
        return [...bytes.toString('latin1').matchAll(/0{12}\d{4}/g)].map(({ index }) => ({ path, bytes, index }));
      });
    const { path, bytes, index } = values.at(-3)!;
    bytes[index]! ^= 1;
    writeFileSync(path, bytes);
  };
  const { verdict, reason, passes, directory } = await burnIn(temporaryDirectory(), { 'verifying 2': flipBit }, load);
  assert.equal(verdict, 'invalid');
  assert.match(reason!, /^in pass 2, .*CORRUPT/);
  assert.ok(passes[0]!.records <= load.sizeBytes / 512 + 1, 'the padding of small records counts towards the size');
  await using log = await DurableLog.openReadOnly({ directory });
  assert.ok(log.firstIndex >= passes[0]!.records);
});

test('a time limit ends a burn-in within a pass, whose records are still verified', async () => {
  const load = { ...LOAD, sizeBytes: 2 ** 40, blockSize: 16, queueDepth: 1, seconds: 1 };
  const { verdict, passes } = await burnIn(temporaryDirectory(), {}, load);
  assert.deepEqual([verdict, passes.length, passes[0]!.verified], ['valid', 1, passes[0]!.records]);
});

test('the verification finds a record with a good checksum but the wrong content', async () => {
  const directory = temporaryDirectory();
  const values = new Values({ seed: 1, blockSize: 64 });
  await using log = await openLog(directory, true);
  await log.appendBatch([values.make(1), new Values({ seed: 2, blockSize: 64 }).make(2)]);
  const read: boolean[] = [];
  const { problem } = await verifyJournal(directory, values, { from: 1, to: 2 }, (isIntact) => read.push(isIntact));
  assert.deepEqual(read.toSorted(), [false, true], 'a wrong record also counts as an answer of the drive');
  assert.equal(problem, 'record 2 differs from what was written');
});

test('a burn-in that would fill the disk, or whose directory is missing, is refused', async () => {
  const parent = temporaryDirectory();
  const sizeBytes = (await spaceIn(parent)).freeBytes;
  await assert.rejects(checkBurnIn(parent, { ...LOAD, sizeBytes }), { code: 'NO_SPACE', message: /most that fits/ });
  await assert.rejects(checkBurnIn(join(parent, 'none'), LOAD), { code: 'BAD_OPTION' });
});

test("the command survives SIGHUP, keeps its report after SIGINT, and leaves only the user's files", async () => {
  const parent = writeTree({ mine: 'precious' });
  const results = temporaryDirectory();
  const child = start(...`stress burn-in --size 8MiB --passes 1000 --dir ${parent} --out-dir ${results}`.split(' '));
  const lines = createInterface({ input: child.stderr! }).on('line', (line) => {
    if (line.startsWith('results in')) child.kill('SIGHUP');
    if (!/^pass \d+ of 1000/.test(line)) return;
    lines.removeAllListeners('line');
    child.kill('SIGINT');
  });
  const [[code], output] = await Promise.all([once(child, 'close'), child.stdout!.toArray()]);
  assert.equal(code, 1);
  assert.match(output.join(''), /Burn-in +Unknown: the run was interrupted/);
  assert.equal(JSON.parse(readFileSync(join(results, 'report.json'), 'utf8')).verdict, 'unknown');
  assert.deepEqual(readdirSync(results), ['report.html', 'report.json']);
  assert.deepEqual(readdirSync(parent), ['mine']);
});
