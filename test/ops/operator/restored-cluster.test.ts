/** A new cluster begins with the state in a backup, on each of its first scribes, and its indexes leap. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  createCluster,
  firstEntry,
  formatScribe,
  readClusterFile,
  writeClusterFile,
} from '../../../src/ops/operator/files/cluster-file.ts';
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { formatFromSnapshot, restoredFrom } from '../../../src/ops/operator/offline/restored-cluster.ts';
import { StoppedScribe } from '../../../src/ops/operator/offline/stopped-scribe.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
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
    assert.deepEqual(stored?.snapshot, { ...backup.snapshot, id, timestampMillis, configuration });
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
