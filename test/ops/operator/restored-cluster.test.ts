/** A new cluster begins with the state in a backup, on each of its first scribes, and its indexes leap. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import {
  createCluster,
  firstEntry,
  formatScribe,
  readClusterFile,
  writeClusterFile,
} from '../../../src/ops/operator/files/cluster-file.ts';
import { readSnapshotFile, writeSnapshotFile } from '../../../src/ops/operator/files/snapshot-file.ts';
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { formatFromSnapshot, restoredFrom } from '../../../src/ops/operator/offline/restored-cluster.ts';
import { StoppedScribe } from '../../../src/ops/operator/offline/stopped-scribe.ts';
import { piecesOf } from '../../../src/wire/blob.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { bitFlips, prefixes } from '../../wire/frames.ts';
import { allOf, BLOCKS, sourceOf } from './snapshot-sources.ts';

const folder = temporaryDirectory();
const OPTIONS = { allowBuffered: true };
const backup = { clusterId: 'ab'.repeat(16), ...sourceOf() };
const { index, term } = backup.snapshot.id;
const made = createCluster([{ scribeId: 'a', address: '127.0.0.1:1' }]);

test('the first log entry lies far beyond those of the old cluster, and names the new members', async () => {
  const path = join(folder, 'cluster.json');
  await writeClusterFile(path, restoredFrom(made, backup));
  const cluster = await readClusterFile(path);
  const directory = join(folder, 'a');
  await formatFromSnapshot(cluster, 'a', directory, backup, OPTIONS);
  await OfflineJournal.withAll([directory], true, async ([opened]) => {
    const { log, snapshots } = await StoppedScribe.of(opened!);
    const id = { index: log.tail.index, term: term + 1 };
    assert.ok(id.index >= index + 2 ** 32);
    assert.deepEqual([log.logStart, log.tail, log.hardState], [id, id, { term: term + 1, votedFor: null }]);
    const [stored] = snapshots;
    const configuration = { id, configuration: { scribes: cluster.scribes } };
    const timestampMillis = cluster.createdMillis;
    const inOneBlock = sourceOf({}, [Buffer.concat(BLOCKS)]);
    assert.deepEqual(stored?.snapshot, { ...inOneBlock.snapshot, id, timestampMillis, configuration });
    assert.deepEqual(await allOf(stored!), Buffer.concat(BLOCKS));
  });
});

test('a second restore of one backup begins above all that the first can have reached', () => {
  const firstIndexAfter = (millis: number): number =>
    firstEntry(restoredFrom({ ...made, createdMillis: backup.snapshot.timestampMillis + millis }, backup)).index;
  assert.ok(firstIndexAfter(61_000) >= firstIndexAfter(1000) + 60 * 1_000_000);
});

test('a backup from a clock that stood at 1970 leaves indexes that can name a session', () => {
  const old = { ...backup, snapshot: { ...backup.snapshot, timestampMillis: 0 } };
  assert.ok(firstEntry(restoredFrom(made, old)).index < 2 ** 47);
});

test('no scribe begins without the snapshot, or with another one', async () => {
  const directory = join(folder, 'refused');
  const cluster = restoredFrom(made, backup);
  await assert.rejects(formatScribe(cluster, 'a', directory, OPTIONS), { code: 'BAD_OPTION', message: /--snapshot/ });
  const other = { ...backup, ...sourceOf({}, BLOCKS.slice(1)) };
  await assert.rejects(formatFromSnapshot(cluster, 'a', directory, other, OPTIONS), { code: 'BAD_OPTION' });
  await assert.rejects(formatFromSnapshot(made, 'a', directory, backup, OPTIONS), { code: 'BAD_OPTION' });
  const changed = { ...backup, blocks: other.blocks };
  await assert.rejects(formatFromSnapshot(cluster, 'a', directory, changed, OPTIONS), { code: 'BAD_SNAPSHOT' });
  assert.deepEqual(readdirSync(directory), []);
});

// A backup in a file: whole or not there, and read only if every byte is as it was written.

const CLUSTER = '00112233445566778899aabbccddeeff';
const GOLDEN = join(ROOT, 'test', 'golden', 'disk', 'snapshot-v2.hex');
const GOLDEN_WITH_PACKS = GOLDEN.replace('-v2.hex', '-v4.hex');
const golden = (path = GOLDEN): Buffer => Buffer.from(readFileSync(path, 'ascii').replaceAll(/\s/g, ''), 'hex');

test('a snapshot is written and read as committed, and never over a file', async () => {
  const path = join(folder, 'backup');
  await writeSnapshotFile(path, CLUSTER, sourceOf());
  assert.deepEqual(readFileSync(path), golden());
  const read = await readSnapshotFile(path);
  assert.deepEqual([read.clusterId, read.snapshot], [CLUSTER, sourceOf().snapshot]);
  assert.deepEqual(await allOf(read), Buffer.concat(BLOCKS));
  await assert.rejects(writeSnapshotFile(path, CLUSTER, sourceOf({ machine: 'other' })), { code: 'NOT_EMPTY' });
  assert.deepEqual(readFileSync(path), golden());
});

test('a snapshot with a pack is written and read as committed', async () => {
  const path = join(folder, 'with-pack');
  const pieces = () => piecesOf(Buffer.from('records'));
  await writeSnapshotFile(path, CLUSTER, { ...sourceOf(), packs: [{ id: 41, size: 7, pieces }] });
  assert.deepEqual(readFileSync(path), golden(GOLDEN_WITH_PACKS));
  const read = [];
  for (const pack of (await readSnapshotFile(path)).packs ?? [])
    for await (const { data } of pack.pieces()) read.push([pack.id, String(data.subarray(0, 7))]);
  assert.deepEqual(read, [[41, 'records']]);
});

test('nothing is left of a file whose snapshot could not be read to its end', async () => {
  const before = readdirSync(folder);
  const lost = {
    ...sourceOf(),
    async *blocks() {
      yield BLOCKS[0]!;
      throw new ScriptoriumError('CONNECTION_LOST', 'the scribe has gone');
    },
  };
  await assert.rejects(writeSnapshotFile(join(folder, 'lost'), CLUSTER, lost), { code: 'CONNECTION_LOST' });
  assert.deepEqual(readdirSync(folder), before);
});

test('a file is refused if it is cut, longer or changed in one bit', async () => {
  const path = join(folder, 'damaged');
  const refused = async (bytes: Uint8Array, what: string): Promise<void> => {
    writeFileSync(path, bytes);
    await assert.rejects(readSnapshotFile(path), { code: /^(BAD_SNAPSHOT|BAD_OPTION|UNSUPPORTED_FORMAT)$/ }, what);
  };
  for (const prefix of prefixes(golden())) await refused(prefix, `${prefix.length} bytes`);
  await refused(Buffer.concat([golden(), Buffer.alloc(1)]), 'one byte more');
  for (const { bytes, bit } of bitFlips(golden())) if (bit % 19 === 0) await refused(bytes, `bit ${bit}`);
  const withPack = golden(GOLDEN_WITH_PACKS);
  for (let cut = 1; cut < 32; cut++) await refused(withPack.subarray(0, -cut), `${cut} bytes less`);
  for (const { bytes, bit } of bitFlips(withPack)) if (bit % 19 === 0) await refused(bytes, `bit ${bit} with a pack`);
  await assert.rejects(readSnapshotFile(join(folder, 'absent')), { code: 'BAD_OPTION' });
  await assert.rejects(readSnapshotFile(folder), { code: 'IO_ERROR' });
});
