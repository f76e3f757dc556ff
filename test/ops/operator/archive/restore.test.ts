/** Tests that a restore from a real cluster's archive has exactly the state of the chosen moment, or says why not. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NAMED_LOGS } from '../../../../src/apps/logs/module.ts';
import { type Batch, lastIndex } from '../../../../src/core/types.ts';
import { readClusterLog } from '../../../../src/net/rpc/log-reader.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { ScribeNode } from '../../../../src/node/scribe/node.ts';
import { Archive } from '../../../../src/ops/archive/archive.ts';
import { ArchiveKey, newKeyText } from '../../../../src/ops/archive/format/key.ts';
import { openStore } from '../../../../src/ops/archive/store/open.ts';
import { withArchive } from '../../../../src/ops/operator/archive/open.ts';
import { type RestoreOptions, restoreFromArchive } from '../../../../src/ops/operator/archive/restore.ts';
import { withRestoredState } from '../../../../src/ops/operator/archive/restored-state.ts';
import { verifyArchive } from '../../../../src/ops/operator/archive/verify.ts';
import { withDirectoryHistory } from '../../../../src/ops/operator/control/log-source.ts';
import { firstEntry, readClusterFile } from '../../../../src/ops/operator/files/cluster-file.ts';
import { until as waitFor } from '../../../../src/tools/cluster/until.ts';
import { encodeSkipBatch } from '../../../../src/wire/batch/batch.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { listingOf } from '../../archive/listing.ts';
import { archivedCluster, damage, FORMAT, filesOf, restore, startCluster } from './archived.ts';

/**
 * Archives the commands `a` to `f`, in segments that end with `a`, `d`, `e` and `f`, with snapshots after `a` and `e`.
 * `b`, `c` and `d` are one call of a client. The returned indexes `a` and `e` are those of the state hashes after these
 * commands. The helper waits for those state hashes, which would otherwise enter the log at unpredictable indexes.
 */
async function history(context: TestContext, key: ArchiveKey | null = null) {
  const old = await archivedCluster(context, key);
  const stateHashAfter = (index: number): Promise<number> =>
    waitFor('a state hash', async () => {
      const log = readClusterLog(old.where, old.where.scribes, undefined, { until: old.worker.status().appliedIndex });
      for await (const { note, firstIndex } of log)
        if (note?.kind === 'stateHash' && note.index > index) return firstIndex;
      return undefined;
    });
  const a = await stateHashAfter(await old.write('a'));
  await old.segment(a);
  await old.snapshot();
  const client = await Client.connect({ clusterId: old.where.clusterId, workers: [old.address] });
  const b = (await client.proposeBatch(['b', 'c', 'd'].map((text) => Buffer.from(text)))).firstIndex;
  await client.close();
  await old.segment(b);
  const e = await stateHashAfter(await old.write('e'));
  await old.segment(e);
  await old.snapshot();
  const f = await old.write('f');
  const last = (await old.segment(f)).at(-1)!;
  await old.stop();
  return { ...old, a, b, e, f, last };
}

async function stateOf(context: TestContext, archive: Archive, options?: RestoreOptions) {
  const restored = await restore(archive, options);
  const { worker, scribe, write, stop } = await startCluster(context, restored.cluster, restored.root);
  const index = await write('!');
  const state = Buffer.from(await worker.read(new Uint8Array(0))).toString();
  const { configuration } = scribe.status();
  await stop();
  return { ...restored, state, index, configuration };
}

const logIn = (directory: string): Promise<Batch[]> =>
  withDirectoryHistory(directory, false, async (found) => {
    const batches: Batch[] = [];
    for await (const batch of found.batches()) batches.push(batch);
    return batches;
  });

/** Expects a restore to fail and to leave nothing behind. Resolves with the error. */
async function refusal(archive: Archive, options?: RestoreOptions): Promise<{ code: string; message: string }> {
  const root = temporaryDirectory();
  const error = await restore(archive, options, root).then(
    () => assert.fail('it was restored'),
    (thrown) => thrown,
  );
  assert.deepEqual(
    readdirSync(root, { recursive: true }).filter((name) => name !== 'a'),
    [],
  );
  return error;
}

test('a restore', async (context) => {
  const key = new ArchiveKey(newKeyText());
  const { archive, url, a, b, e, f, last } = await history(context, key);
  const copy = (): Archive => {
    const copied = temporaryDirectory();
    cpSync(url, copied, { recursive: true });
    return new Archive(openStore(copied), archive.clusterId, key);
  };

  await context.test('ends at the chosen index, even inside a call, and then the indexes jump', async (inner) => {
    const { state, reached, snapshotIndex, index, cluster, configuration } = await stateOf(inner, archive, {
      until: { index: b + 1 },
    });
    assert.deepEqual([state, reached.index, snapshotIndex], ['abc!', b + 1, a]);
    assert.ok(index > f + 2 ** 32);
    assert.deepEqual(configuration.scribes, cluster.scribes);
  });

  await context.test('from entry 1 replaces the old members and obeys a later skip entry', async (inner) => {
    const other = copy();
    for (const path of filesOf(other, 'snapshots')) rmSync(path);
    await other.putSegment({ batches: [encodeSkipBatch({ ...last, firstIndex: f + 1 }, b)], dataBlobs: [] });
    const { state, snapshotIndex, root, cluster } = await stateOf(inner, other, { until: { index: e } });
    assert.deepEqual([state, snapshotIndex], ['acde!', 0]);
    const named = (await logIn(join(root, 'a'))).flatMap(({ configuration }) => configuration ?? []);
    assert.deepEqual(named, [{ scribes: cluster.scribes }, { scribes: cluster.scribes, wasRestored: true }]);
  });

  for (const [where, distance] of [
    ['several segments after the next snapshot', 1],
    ['after a hole', 5],
  ] as const)
    await context.test(`obeys a skip entry that lies ${where}`, async () => {
      const other = copy();
      await other.putSegment({ batches: [encodeSkipBatch({ ...last, firstIndex: f + distance }, b)], dataBlobs: [] });
      assert.deepEqual((await restore(other, { until: { index: b + 2 } })).cluster.restored?.skipped, [b]);
    });

  await context.test("can query the restored state with the archive's own code", async () => {
    const restored = await restore(archive, { until: { index: b + 1 } });
    const state = await withRestoredState(archive, restored, NAMED_LOGS, (read) => read(Uint8Array.of(1)));
    assert.equal(Buffer.from(state).toString(), 'abc');
  });

  await context.test('gives another host the same log, although the archive has grown', async () => {
    const other = copy();
    const { root } = await restore(other);
    await other.putSegment({ batches: [encodeSkipBatch({ ...last, firstIndex: f + 1 }, f)], dataBlobs: [] });
    const cluster = await readClusterFile(join(root, 'cluster.json'));
    const directory = temporaryDirectory();
    await restoreFromArchive(other, cluster, [{ scribeId: 'a', directory }], { format: FORMAT });
    const log = await logIn(directory);
    assert.deepEqual(log, await logIn(join(root, 'a')));
    assert.equal(lastIndex(log.at(-1)!), firstEntry(cluster).index);
  });

  await context.test('accepts a time inside the archive, and refuses a time or index outside it', async () => {
    const millis = last.timestampMillis;
    assert.equal((await restore(archive, { until: { millis } })).reached.index, f);
    assert.equal((await restore(archive, { until: { millis: millis - 1 } })).reached.index, e);
    for (const until of [{ millis: millis + 1 }, { index: f + 1 }])
      assert.match((await refusal(archive, { until })).message, new RegExp(`ends before it.*--until ${f}\``));
    assert.match((await refusal(archive, { until: { millis: 0 } })).message, /begins after it.*--until 1`/);
  });

  await context.test('falls back on an older snapshot with a warning if the newest is damaged', async () => {
    const other = copy();
    damage(filesOf(other, 'parts').at(-1)!);
    const { reached, snapshotIndex, warnings } = await restore(other);
    assert.deepEqual([reached.index, snapshotIndex], [f, a]);
    assert.match(warnings.join(), /parts\/.* is damaged/);
    const verified = await verifyArchive(other);
    assert.deepEqual([verified.isWhole, verified.holes, verified.faults.length], [false, [], 1]);
  });

  await context.test('names the last restorable index after a hole, damage or a missing data blob', async () => {
    const until = { index: b + 1 };
    const cases: [RegExp, (other: Archive) => unknown][] = [
      [/has a hole/, (other) => rmSync(filesOf(other, 'log')[1]!)],
      [/log\/.* is damaged/, (other) => damage(filesOf(other, 'log')[1]!)],
      [
        /packs\/0+1 is missing/,
        async (other) =>
          other.putSegment({ ...(await other.getSegment((await listingOf(other)).segments[1]!)), dataBlobs: [1] }),
      ],
    ];
    for (const [named, injectFault] of cases) {
      const other = copy();
      await injectFault(other);
      const { message } = await refusal(other, { until });
      assert.match(message, named);
      assert.match(message, new RegExp(`--until ${a}\``));
      const { isWhole, spans, holes } = await verifyArchive(other);
      const ends = spans.map(({ first, last: end }) => [first.index, end.index]);
      assert.deepEqual(
        [isWhole, ends, holes],
        [
          false,
          [
            [1, a],
            [e, f],
          ],
          [{ firstIndex: a + 1, lastIndex: b + 2 }],
        ],
      );
    }
  });

  await context.test('fails instead of stopping early when the end of the archive is damaged', async () => {
    const other = copy();
    damage(filesOf(other, 'log').at(-1)!);
    assert.match((await refusal(other)).message, new RegExp(`is damaged.*--until ${e}\``));
    for (const path of filesOf(other, 'log').slice(-2)) rmSync(path);
    rmSync(filesOf(other, 'parts').at(-1)!);
    assert.match((await refusal(other)).message, new RegExp(`a part of .* is missing.*--until ${b + 2}\``));
  });

  await context.test('reads the entries of a damaged segment from an overlapping segment', async () => {
    const other = copy();
    const { batches } = await other.getSegment((await listingOf(other)).segments[0]!);
    damage(filesOf(other, 'log')[0]!);
    await other.putSegment({ batches: batches.slice(0, -1), dataBlobs: [] });
    assert.equal((await restore(other, { until: { index: a - 1 } })).reached.index, a - 1);
  });

  await context.test('refuses to choose between two histories, also if one is only in a snapshot', async () => {
    const other = copy();
    await other.putSegment({
      batches: [f, f + 1].map((firstIndex) => encodeSkipBatch({ ...last, firstIndex }, b)),
      dataBlobs: [],
    });
    assert.match((await refusal(other)).message, new RegExp(`two histories.*--until ${f - 1}\``));
    assert.equal((await restore(other, { until: { index: f - 1 } })).reached.index, f - 1);

    const mixed = copy();
    const { snapshot, dataBlobs, blocks } = await mixed.getSnapshot((await mixed.lister().startFor())!);
    await mixed.putSnapshot({ snapshot: { ...snapshot, id: { index: f, term: last.term + 1 } }, dataBlobs }, blocks);
    assert.match((await refusal(mixed)).message, /two histories: log.* and snapshots/);
  });

  await context.test('reports a wrong key as WRONG_KEY, not as damage', async () => {
    const other = new Archive(openStore(url), archive.clusterId, new ArchiveKey(newKeyText()));
    for (const until of [undefined, { index: 1 }]) assert.equal((await refusal(other, { until })).code, 'WRONG_KEY');
    await assert.rejects(verifyArchive(other), { code: 'WRONG_KEY' });
    assert.equal((await verifyArchive(archive)).isWhole, true);
  });

  await context.test('lists the clusters to choose from if the store has several', async () => {
    const shared = join(copy().url, '..');
    await new Archive(openStore(shared), 'ab'.repeat(16)).putSegment({ batches: [last], dataBlobs: [] });
    const idAt = (at: string) => withArchive({ url: at }, async ({ clusterId }) => clusterId);
    await assert.rejects(idAt(shared), { message: new RegExp(`${archive.clusterId} \\(up to entry ${f} `) });
    assert.equal(await idAt(join(shared, archive.clusterId)), archive.clusterId);
  });

  await context.test('leaves blank directories if it is aborted', async () => {
    const stop = new AbortController();
    assert.equal((await refusal(archive, { signal: stop.signal, progress: () => stop.abort() })).code, 'ABORTED');
  });

  await context.test('leaves a directory that a scribe refuses if it is killed halfway', async () => {
    const root = temporaryDirectory();
    const killed = temporaryDirectory();
    const progress = (step: string): void => {
      if (step === 'restoring the log') cpSync(join(root, 'a'), killed, { recursive: true });
    };
    await restore(archive, { progress }, root);
    await assert.rejects(ScribeNode.start({ directory: killed, host: '127.0.0.1', port: 0 }), {
      code: 'NOT_FORMATTED',
      message: /not finished/,
    });
  });
});
