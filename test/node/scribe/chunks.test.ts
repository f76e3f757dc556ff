/** Tests snapshots in chunks on real scribes: what is written, kept, dropped and repaired, and what can be read. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { Peer } from '../../../src/net/rpc/peers.ts';
import { SnapshotWriter } from '../../../src/net/rpc/snapshot-writer.ts';
import { markVerified, readSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { verifyBlobs } from '../../../src/ops/operator/offline/offline-data-blobs.ts';
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { StoppedScribe } from '../../../src/ops/operator/offline/stopped-scribe.ts';
import { SurvivingLog } from '../../../src/ops/operator/offline/surviving-log.ts';
import { BlobFiles } from '../../../src/storage/blobs/blob-files.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { piecesOf } from '../../../src/wire/blob.ts';
import { chunksOf, idOfSnapshot, newBytesOf } from '../../../src/wire/objects.ts';
import type { Snapshot } from '../../../src/wire/snapshot.ts';
import { hashOfPiece, unpackHashes } from '../../../src/wire/snapshot-index.ts';
import { startRig } from '../../harness/cluster.ts';
import { collect, damage } from '../../storage/objects.ts';
import { changed, contentOf, PAGE_BYTES, pageOf } from '../../wire/pieces.ts';
import { SNAPSHOT } from '../../wire/samples.ts';

const AT_ONCE = { bytes: 0, millis: 0 };
const ALL = [0, 1, 2];
/** A full chunk has 64 pages, so this state makes two full chunks and a third of 17 pages. */
const STATE = [...Array.from({ length: 145 }, (_, number) => pageOf(number)), Buffer.from('tiny'), Buffer.alloc(0)];
const isPage = (number: number): boolean => number < 145;
const digestsOf = (snapshot: Snapshot): string[] => chunksOf(snapshot).map(({ digest }) => digest);

/** Flips a bit where `content` first occurs. Unlike `damage`, it reads no file that a running scribe may remove. */
function flipIn(path: string, content: Buffer): void {
  const bytes = readFileSync(path);
  bytes[bytes.indexOf(content)]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
}

async function startScribes(context: TestContext) {
  const rig = await startRig(context, { scribes: 3 });
  const { file: cluster, scribes: nodes } = rig;
  const addresses = rig.contacts.scribes;
  const access = { clusterId: cluster.clusterId };
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: cluster.scribes } };
  const directoryOf = (scribe: number): string => rig.pathOf(`s${scribe}`);
  const pathOf = (scribe: number, id: string): string => join(directoryOf(scribe), 'blobs', `${id}.blob`);
  const blobsOn = (scribe: number): string[] =>
    readdirSync(join(directoryOf(scribe), 'blobs'))
      .flatMap((name) => /^(.*)\.blob$/.exec(name)?.[1] ?? [])
      .sort();
  const open = (on = addresses) => SnapshotWriter.open(access, on, 2);
  /** Adds the pieces as a worker does: without their bytes if they are reusable. */
  const add = (writer: SnapshotWriter, pieces: readonly Buffer[]): Promise<void> => {
    const reusable = unpackHashes(writer.reusable);
    const hashes = pieces.map(hashOfPiece);
    return writer.add(hashes.map((hash, number) => ({ hash, bytes: reusable.has(hash) ? null : pieces[number]! })));
  };
  const finish = async (writer: SnapshotWriter, index: number, on = addresses): Promise<Snapshot> => {
    const snapshot = await writer.finish({ ...SNAPSHOT, id: { index, term: 7 }, configuration });
    await writer.verify();
    await markVerified(access, on, 2, snapshot, AT_ONCE);
    return snapshot;
  };
  const write = async (index: number, pieces: readonly Buffer[], on = addresses) => {
    using writer = await open(on);
    await add(writer, pieces);
    return { snapshot: await finish(writer, index, on), counts: writer.counts };
  };
  const whole = (index: number) =>
    until(
      `a whole snapshot up to ${index} on all scribes`,
      () => nodes.every((node) => node.status().snapshot?.index === index) || undefined,
    );
  /** Writes a snapshot, and waits until all scribes have it. */
  const writeToAll = async (index: number, pieces: readonly Buffer[]) => {
    const written = await write(index, pieces);
    await whole(index);
    return written;
  };
  const assertHolds = async (snapshot: Snapshot, pieces: readonly Buffer[], on = addresses): Promise<void> =>
    assert.ok(Buffer.concat(await collect(readSnapshot(access, on, snapshot))).equals(contentOf(pieces)));
  const assertEachHolds = async (snapshot: Snapshot, pieces: readonly Buffer[]): Promise<void> => {
    await whole(snapshot.id.index);
    for (const address of addresses) await assertHolds(snapshot, pieces, [address]);
  };
  const untilOnly = (ids: readonly string[]) =>
    until(
      'the scribes to have exactly these blobs',
      () => ALL.every((scribe) => blobsOn(scribe).join() === ids.toSorted().join()) || undefined,
    );
  const parts = { rig, access, addresses, nodes, directoryOf, pathOf, blobsOn };
  return { ...parts, open, add, finish, write, writeToAll, whole, assertHolds, assertEachHolds, untilOnly };
}

describe('snapshots in chunks', { concurrency: 3 }, () => {
  test('a series of snapshots', async (context) => {
    const { writeToAll, assertEachHolds, assertHolds, untilOnly, nodes } = await startScribes(context);
    const first = await writeToAll(10, STATE);
    const scattered = changed(STATE, 1, (number) => [3, 70, 140].includes(number));
    const decimated = changed(scattered, 2, (number) => number >= 64 && number < 100);

    await context.test('reads from each scribe like a snapshot in one blob', async () => {
      assert.equal(chunksOf(first.snapshot).length, 3);
      assert.equal(first.snapshot.bytes, contentOf(STATE).length);
      await assertEachHolds(first.snapshot, STATE);
    });

    await context.test('writes only the changed pieces, and makes no chunk for a few of them', async () => {
      const { snapshot, counts } = await writeToAll(20, scattered);
      assert.deepEqual([digestsOf(snapshot), counts.reusedPieces], [digestsOf(first.snapshot), 142]);
      assert.ok(counts.writtenBytes < 4 * PAGE_BYTES);
      assert.deepEqual(
        [newBytesOf(first.snapshot, []), newBytesOf(snapshot, [first.snapshot]), newBytesOf(snapshot, [snapshot])],
        [first.counts.writtenBytes, counts.writtenBytes, 0],
      );
      await assertHolds(snapshot, scattered);
    });

    await context.test('gives up a chunk that is mostly dead, and the scribes then delete it', async () => {
      const mostlyDead = digestsOf(first.snapshot)[1]!;
      assert.ok(digestsOf((await writeToAll(30, decimated)).snapshot).includes(mostlyDead));
      const { snapshot } = await writeToAll(40, decimated);
      assert.ok(!digestsOf(snapshot).includes(mostlyDead));
      await untilOnly([idOfSnapshot(snapshot), ...digestsOf(snapshot)]);
      await assertEachHolds(snapshot, decimated);
      const stored = chunksOf(snapshot).reduce((sum, { bytes }) => sum + bytes, snapshot.chunked!.indexBytes);
      assert.equal(nodes[0]!.status().objects.bytes, stored);
    });

    await context.test('returns to one blob when the state has become small', async () => {
      await writeToAll(50, STATE.slice(-2));
      const { snapshot } = await writeToAll(60, STATE.slice(-2));
      assert.equal(snapshot.chunked, undefined);
      await untilOnly([idOfSnapshot(snapshot)]);
    });
  });

  test('a small state is one blob', async (context) => {
    const { writeToAll, assertHolds, blobsOn } = await startScribes(context);
    const { snapshot } = await writeToAll(10, STATE.slice(-12));
    assert.deepEqual([snapshot.chunked, blobsOn(0)], [undefined, [idOfSnapshot(snapshot)]]);
    await assertHolds(snapshot, STATE.slice(-12));
  });

  test('repeated pieces are stored once, and a piece may be larger than a usual chunk', async (context) => {
    const { write, assertHolds } = await startScribes(context);
    const pieces = [pageOf(1), Buffer.alloc(5_000_001, 'huge'), pageOf(1), pageOf(2), pageOf(2), pageOf(1)];
    const { snapshot, counts } = await write(10, pieces);
    assert.deepEqual([chunksOf(snapshot).map(({ bytes }) => bytes), counts.pieces], [[5_000_001 + PAGE_BYTES], 6]);
    await assertHolds(snapshot, pieces);
  });

  test('a piece that does not match its hash fails the snapshot, wherever it is stored', async (context) => {
    const { open, finish } = await startScribes(context);
    const honest = STATE.slice(0, 20).map((bytes) => ({ hash: hashOfPiece(bytes), bytes }));
    const wrong = (bytes: Uint8Array | null) => ({ hash: hashOfPiece(Buffer.from('other')), bytes });
    for (const [pieces, code] of [
      [[wrong(pageOf(99))], 'SNAPSHOT_REFUSED'],
      [[...honest, wrong(pageOf(99))], 'CORRUPT'],
      [[...honest, wrong(Buffer.from('tiny'))], 'SNAPSHOT_REFUSED'],
      [[...honest, wrong(null)], 'SNAPSHOT_REFUSED'],
    ] as const) {
      using writer = await open();
      await assert.rejects(
        writer.add(pieces).then(() => finish(writer, 10)),
        { code },
      );
    }
  });

  test('the chunks of an abandoned snapshot are deleted', async (context) => {
    const { open, add, blobsOn, untilOnly } = await startScribes(context);
    const writer = await open();
    await add(writer, STATE);
    await until('two chunks', () => ALL.some((scribe) => blobsOn(scribe).length === 2) || undefined);
    writer.close();
    await untilOnly([]);
  });

  test('pinned chunks outlive their snapshot, until the link closes', async (context) => {
    const { access, addresses, writeToAll, blobsOn, untilOnly } = await startScribes(context);
    const { snapshot: first } = await writeToAll(10, STATE);
    const link = new Peer(access, addresses[0]!);
    context.after(() => link.close());
    const pinned = chunksOf(first).slice(0, 1);
    const reply = await link.call({ kind: 'pinChunks', chunks: [...pinned, { digest: 'ab'.repeat(32), bytes: 1 }] });
    assert.deepEqual(reply.kind === 'pinnedChunks' && reply.areWhole, [true, false]);
    const { snapshot } = await writeToAll(20, [Buffer.from('another state')]);
    await until('the first snapshot to go', () => blobsOn(0).length <= 2 || undefined);
    assert.deepEqual(blobsOn(0), [idOfSnapshot(snapshot), pinned[0]!.digest].sort());
    link.close();
    await untilOnly([idOfSnapshot(snapshot)]);
  });

  test('two workers build on the same snapshot at once', async (context) => {
    const { open, add, finish, writeToAll, assertEachHolds, untilOnly } = await startScribes(context);
    await writeToAll(10, STATE);
    const states = [changed(STATE, 1, isPage), changed(STATE, 2, (number) => number < 20)];
    using one = await open();
    using other = await open();
    await Promise.all([add(one, states[0]!), add(other, states[1]!)]);
    await assertEachHolds(await finish(one, 20), states[0]!);
    const last = await finish(other, 30);
    assert.equal(other.counts.reusedPieces, 125);
    one.close();
    other.close();
    await untilOnly([idOfSnapshot(last), ...digestsOf(last)]);
    await assertEachHolds(last, states[1]!);
  });

  test('a scribe that has missed snapshots fetches only the chunks that it lacks', async (context) => {
    const { rig, nodes, write, writeToAll, assertEachHolds, pathOf } = await startScribes(context);
    const { snapshot: first } = await writeToAll(10, STATE);
    const filesOfFirst = () => digestsOf(first).map((digest) => statSync(pathOf(0, digest)).mtimeMs);
    const before = filesOfFirst();
    await nodes[0]!.stop();
    const second = changed(STATE, 1, (number) => isPage(number) && number % 5 === 0);
    const third = changed(second, 2, (number) => number === 1);
    assert.equal((await write(20, second)).counts.reusedPieces, 116);
    await rig.startScribe(0);
    const { snapshot, counts } = await write(30, third);
    assert.ok(counts.reusedPieces >= 115);
    await assertEachHolds(snapshot, third);
    assert.deepEqual(filesOfFirst(), before);
  });

  test('S09: a chunk that is damaged or missing', async (context) => {
    const { rig, nodes, write, writeToAll, assertHolds, assertEachHolds, directoryOf, pathOf } =
      await startScribes(context);
    let { snapshot } = await writeToAll(10, STATE);
    /** Stops the scribes, lets `hurt` change their directories, and starts them again. */
    const restart = async (scribes: readonly number[], hurt: (scribe: number) => void): Promise<void> => {
      await Promise.all(scribes.map((scribe) => nodes[scribe]!.stop()));
      for (const scribe of scribes) hurt(scribe);
      await Promise.all(scribes.map((scribe) => rig.startScribe(scribe)));
    };
    const untilRepaired = (scribes: readonly number[]) =>
      until('the repairs', () => scribes.every((scribe) => nodes[scribe]!.status().objects.repaired > 0) || undefined);

    await context.test('on each scribe in turn is repaired from the others', async () => {
      for (const scribe of ALL) {
        await restart([scribe], () => {
          damage(directoryOf(scribe), pageOf(10));
          rmSync(pathOf(scribe, digestsOf(snapshot)[2]!));
        });
        await assertHolds(snapshot, STATE);
        await untilRepaired([scribe]);
        await until('both chunks', async () => {
          const { damaged } = await verifyBlobs(directoryOf(scribe), { ...rig.file, scribeId: `s${scribe}` });
          return damaged.length === 0 || undefined;
        });
      }
      await assertEachHolds(snapshot, STATE);
    });

    await context.test('in another block on each scribe is pieced together', async () => {
      await restart(ALL, (scribe) => damage(directoryOf(scribe), pageOf(10 * scribe)));
      await assertHolds(snapshot, STATE);
      await untilRepaired(ALL);
      await assertEachHolds(snapshot, STATE);
    });

    await context.test('does not fail the next snapshot if each scribe lacks another chunk', async () => {
      for (const scribe of ALL) rmSync(pathOf(scribe, digestsOf(snapshot)[scribe]!));
      ({ snapshot } = await write(20, STATE));
      await assertEachHolds(snapshot, STATE);
    });

    await context.test('on all scribes is left out of the next snapshot, even if no scribe had noticed', async () => {
      const lost = digestsOf(snapshot)[0]!;
      for (const scribe of ALL) truncateSync(pathOf(scribe, lost));
      const next = changed(STATE, 1, (number) => number === 0);
      const written = await write(30, next);
      assert.ok(!digestsOf(written.snapshot).includes(lost) && written.counts.reusedPieces > 0);
      await assertEachHolds(written.snapshot, next);
    });
  });

  test('S09: a block that is lost everywhere shows in the status, until the next snapshot', async (context) => {
    const { access, addresses, nodes, open, writeToAll, assertEachHolds, pathOf } = await startScribes(context);
    const { snapshot } = await writeToAll(10, STATE);
    for (const scribe of ALL) flipIn(pathOf(scribe, digestsOf(snapshot)[1]!), pageOf(70));
    await assert.rejects(collect(readSnapshot(access, addresses, snapshot)), { code: 'CORRUPT' });
    for (const { snapshot, objects } of nodes.map((node) => node.status()))
      assert.deepEqual([snapshot, objects.damaged.map(({ index }) => index)], [null, [10]]);
    await assert.rejects(markVerified(access, addresses, 2, snapshot, AT_ONCE), { code: 'CORRUPT' });
    {
      using writer = await open();
      assert.equal(writer.previous?.isWhole, false);
    }
    const next = changed(STATE, 1, (number) => number === 64);
    await assertEachHolds((await writeToAll(20, next)).snapshot, next);
  });

  test('S09: a snapshot that reuses a chunk with unnoticed damage is not marked as verified', async (context) => {
    const { write, writeToAll, assertEachHolds, pathOf } = await startScribes(context);
    const { snapshot } = await writeToAll(10, STATE);
    for (const scribe of ALL) flipIn(pathOf(scribe, digestsOf(snapshot)[1]!), pageOf(70));
    // The scrubber may have been faster, and the first attempt then writes the chunk anew.
    const next = await write(20, STATE).catch(({ code }) =>
      code === 'CORRUPT' ? write(20, STATE) : assert.fail(code),
    );
    await assertEachHolds(next.snapshot, STATE);
  });

  test('S09: an index that is lost everywhere makes the next snapshot start afresh', async (context) => {
    const { write, writeToAll, assertEachHolds, pathOf } = await startScribes(context);
    const id = idOfSnapshot((await writeToAll(10, STATE)).snapshot);
    for (const scribe of ALL) flipIn(pathOf(scribe, id), Buffer.from(hashOfPiece(pageOf(1)), 'latin1'));
    const { snapshot, counts } = await write(20, STATE);
    assert.equal(counts.reusedPieces, 0);
    await assertEachHolds(snapshot, STATE);
  });

  test('S09: a chunk whose checksums match but whose content is wrong is avoided, and replaced', async (context) => {
    const { rig, access, nodes, writeToAll, assertHolds, assertEachHolds, directoryOf } = await startScribes(context);
    const { snapshot } = await writeToAll(10, STATE);
    const { digest, bytes } = chunksOf(snapshot)[2]!;
    await nodes[0]!.stop();
    const files = await BlobFiles.open(directoryOf(0), access.clusterId);
    await files.store(digest, piecesOf(Buffer.alloc(bytes, 'forged')));
    await rig.startScribe(0);
    await assertHolds(snapshot, STATE);
    await until('the repair', () => nodes[0]!.status().objects.repaired > 0 || undefined);
    await assertEachHolds(snapshot, STATE);
  });

  test('the tools for stopped scribes', async (context) => {
    const { access, nodes, writeToAll, directoryOf, pathOf } = await startScribes(context);
    const { snapshot } = await writeToAll(10, STATE);
    const digests = digestsOf(snapshot);
    await Promise.all(nodes.map((node) => node.stop()));
    damage(directoryOf(0), pageOf(3));
    rmSync(pathOf(0, digests[1]!));
    rmSync(pathOf(1, digests[2]!));

    await context.test('report a damaged chunk and a missing chunk', async () => {
      assert.deepEqual((await verifyBlobs(directoryOf(0), { ...access, scribeId: 's0' })).damaged, digests.slice(0, 2));
    });

    await context.test('piece a snapshot together from two disks, and copy it as one blob', () =>
      OfflineJournal.withAll(ALL.map(directoryOf), true, async (opened) => {
        const [one, other] = await Promise.all(opened.slice(0, 2).map(StoppedScribe.of));
        assert.equal(await new SurvivingLog(other!, []).snapshot(), null);
        await opened[2]!.beginWith((await new SurvivingLog(one!, [other!]).snapshot())!);
        const copy = (await StoppedScribe.of(opened[2]!)).snapshots.find((source) => !source.snapshot.chunked)!;
        assert.ok(Buffer.concat(await collect(copy.blocks())).equals(contentOf(STATE)));
      }),
    );
  });
});
