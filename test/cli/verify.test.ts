/** Tests that `verify` ends with 0 only if it has found and read everything that a scribe must have. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { NAMED_LOGS, NamedLogs } from '../../src/logs.ts';
import { compareLogs } from '../../src/ops/operator/control/compare-logs.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { startRig } from '../harness/cluster.ts';
import { runHere } from './in-process.ts';

const WORKER = { machine: NAMED_LOGS, electionTimeoutMillis: 5000 };
const DATA_BLOB = /^\d{16}\.blob$/;

/** Overwrites bytes of a file in place, so that a running scribe meets the damage. */
function overwrite(path: string, start: (bytes: Buffer) => number, length: number): void {
  const bytes = readFileSync(path);
  const at = start(bytes);
  writeFileSync(path, bytes.fill(0, at, at + length), { flag: 'r+' });
}

const firstSegmentIn = (directory: string): string =>
  join(directory, readdirSync(directory).find((name) => name.startsWith('segment-'))!);

test('`verify --dir`', async (context) => {
  const rig = await startRig(context);
  const worker = await rig.startWorker('w', { ...WORKER, flushing: { flushBytes: 64 * 1024, flushMillis: 100 } });
  const logs = new NamedLogs(worker);
  const log = logs.log('orders');
  const directory = rig.pathOf('s0');
  const blobs = join(directory, 'blobs');
  await log.append(randomBytes(100_000));
  // Tiny appends to many logs go to the tails, whose flush makes a file.
  await Promise.all(Array.from({ length: 20 }, (_, at) => logs.log(`tiny-${at}`).append(randomBytes(1000))));
  const flushed = await until('a flush', () => readdirSync(blobs).find((name) => DATA_BLOB.test(name)));
  const saved = () => readdirSync(blobs).includes('CATALOG') && readFileSync(join(blobs, 'CATALOG'));
  const id = Buffer.alloc(8);
  id.writeBigUInt64LE(BigInt(Number.parseInt(flushed, 10)));
  await log.append(randomBytes(100_000));
  await until('a catalog that lists the data blob', () => (saved() || undefined)?.includes(id) || undefined);
  await rig.stopAll();
  const verifyAfter = (name: string, damage: (copy: string) => void) => {
    cpSync(directory, rig.pathOf(name), { recursive: true });
    damage(rig.pathOf(name));
    return runHere('verify', '--dir', rig.pathOf(name));
  };

  await context.test('does not miss the large records that are still in the log', async () => {
    const { code, stdout } = await runHere('verify', '--dir', directory);
    assert.equal(code, 0, stdout);
  });

  await context.test('reports a file of records that is gone', async () => {
    const { code, stdout } = await verifyAfter('lost', (copy) => rmSync(join(copy, 'blobs', flushed)));
    assert.equal(code, 5);
    assert.match(stdout, new RegExp(`NOT sound.*\\n.*damaged or missing: ${Number.parseInt(flushed, 10)}\\n`));
  });

  await context.test('reports one bad copy of the header of a segment', async () => {
    const { code, stdout } = await verifyAfter('header', (copy) => overwrite(firstSegmentIn(copy), () => 0, 16));
    assert.equal(code, 5);
    assert.match(stdout, /one of the two headers is damaged in segment-/);
  });
});

test('`verify --peers` reports a zeroed block, even if its own read makes the scribe repair the block', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const log = new NamedLogs(await rig.startWorker('w', WORKER)).log('orders');
  const record = randomBytes(9000);
  await log.append(record);
  await log.append(randomBytes(9000));
  const { commitIndex } = rig.workers.get('w')!.status();
  await until('all scribes', () => rig.scribes.every((it) => it.status().commitIndex >= commitIndex) || undefined);
  // A restart empties the memory from which the scribe serves its newest entries.
  await rig.scribes[1]!.stop();
  await rig.startScribe(1);
  overwrite(firstSegmentIn(rig.pathOf('s1')), (bytes) => bytes.indexOf(record.subarray(4000, 4016)), 512);
  const { sound, scribes } = await compareLogs(rig.contacts, rig.file);
  assert.deepEqual([sound, scribes[1]!.state], [false, 'damaged']);
  await until('the repair', async () => (await compareLogs(rig.contacts, rig.file)).sound || undefined);
});
