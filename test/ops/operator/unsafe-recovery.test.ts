/** Tests unsafe recovery from the directories of stopped scribes, with damaged logs, full disks and kill -9. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { watch } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Configuration } from '../../../src/core/types.ts';
import { openOwnArchive } from '../../../src/ops/operator/archive/open.ts';
import {
  type ClusterFile,
  createCluster,
  formatScribe,
  readClusterFile,
} from '../../../src/ops/operator/files/cluster-file.ts';
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { StoppedScribe } from '../../../src/ops/operator/offline/stopped-scribe.ts';
import { planRecovery, recover } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import { withCutMark } from '../../../src/storage/cut-mark.ts';
import { inspectDirectory } from '../../../src/storage/journal.ts';
import { CLUSTER_SUBLOG } from '../../../src/storage/journal-types.ts';
import { decodeBatch, encodeConfigurationBatch } from '../../../src/wire/batch/batch.ts';
import { runHere } from '../../cli/in-process.ts';
import { start } from '../../cli/program.ts';
import { alter } from '../../e2e/inspection.ts';
import { mountMemory } from '../../harness/mount.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { blocksNamed, damage } from '../../storage/objects.ts';
import { makeBatch, SEGMENT_BYTES, TestJournal } from '../../storage/temporary.ts';
import { allOf, coverStart, sourceOf } from './snapshot-sources.ts';

const MEBIBYTE = 1 << 20;
const SCRIBES = ['a', 'b', 'c', 'd', 'e'];
/** Entry 1 names the scribes; the others follow, one in each batch. */
const ENTRIES = 9;
const ENTRY_BYTES = 5000;
const BLOCKS = blocksNamed('the state', 3);

interface Lost {
  readonly file: ClusterFile;
  directoryOf(scribeId: string): string;
  /** The entries that a scribe's disk holds from 2 on, as they were written. */
  readonly entries: readonly Uint8Array[];
}

/** Creates the directories of the two surviving scribes of a cluster of five. Their logs are equal. */
async function twoOfFive(entries = ENTRIES, entryBytes = ENTRY_BYTES): Promise<Lost> {
  const folder = temporaryDirectory();
  const file = createCluster(SCRIBES.map((scribeId, at) => ({ scribeId, address: `127.0.0.1:${1 + at}` })));
  const directoryOf = (scribeId: string): string => join(folder, scribeId);
  const written = Array.from({ length: entries - 1 }, (_, at) =>
    makeBatch({ term: 2, firstIndex: 2 + at, entryBytes }),
  );
  for (const scribeId of ['a', 'b']) {
    await formatScribe(file, scribeId, directoryOf(scribeId), { segmentBytes: SEGMENT_BYTES });
    const open = await TestJournal.open(directoryOf(scribeId));
    await open.durable(open.journal.saveHardState(0, { term: 3, votedFor: null }));
    for (const batch of written) await open.durable(open.journal.append(batch));
    await open.journal.close();
  }
  return { file, directoryOf, entries: written };
}

/** Flips a bit in the middle of the entry at `index`. */
async function flip(directory: string, index: number): Promise<void> {
  const { blocks, segments } = await inspectDirectory(directory, 100);
  const block = blocks.filter(({ contentBytes }) => contentBytes > ENTRY_BYTES)[index - 2]!;
  const { name } = segments.find(({ number }) => number === block.segment)!;
  alter(join(directory, name), block.offset + (ENTRY_BYTES >> 1), 1, (bytes) => {
    bytes[0]! ^= 0x10;
  });
}

/** Checks that the new scribe has the old entries 2 to `last`, followed by a configuration entry and an index jump. */
async function assertRecovered(lost: Lost, into: string, last: number): Promise<void> {
  const file = await readClusterFile(join(into, 'cluster.json'));
  assert.notEqual(file.clusterId, lost.file.clusterId);
  assert.deepEqual(file.recovered?.tail, { index: last, term: 2 });
  const { journal } = await TestJournal.open(join(into, file.scribes[0]!.scribeId));
  try {
    for (let index = 2; index <= last; index += 1)
      assert.deepEqual(await journal.read(0, index, 1), lost.entries[index - 2], `entry ${index}`);
    const { tail, hardState, configurations } = journal.sublog(0);
    assert.ok(tail.term === 4 && tail.index >= last + 2 ** 32, 'the indexes jump');
    assert.deepEqual(configurations, [1, last + 1]);
    assert.equal(hardState.term, 4, 'above all that survivors know');
  } finally {
    await journal.close();
  }
}

test('P31 S11: recovery reads from another disk an entry that is damaged on the best disk', async () => {
  const lost = await twoOfFive();
  const directories = ['a', 'b'].map(lost.directoryOf);
  await flip(directories[0]!, 4);
  await flip(directories[1]!, 7);
  const plan = await planRecovery(directories, false);
  assert.equal(plan.chosen.directory, directories[0]);
  assert.equal(plan.chosen.damaged, 1);
  assert.deepEqual(plan.through, { index: ENTRIES, term: 2 });
  const into = temporaryDirectory();
  await recover(plan, into, false);
  await assertRecovered(lost, into, ENTRIES);
});

test('P31: recovery assembles a snapshot that has a different damaged block on each disk', async () => {
  const lost = await twoOfFive();
  const directories = ['a', 'b'].map(lost.directoryOf);
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: lost.file.scribes } };
  for (const [number, directory] of directories.entries()) {
    await coverStart(directory, sourceOf({ id: { index: 5, term: 2 }, configuration }, BLOCKS));
    damage(directory, BLOCKS[number]!);
  }
  const into = temporaryDirectory();
  await recover(await planRecovery(directories, false), into, false);
  await OfflineJournal.withAll([join(into, 'a')], false, async ([opened]) => {
    assert.deepEqual(await allOf((await StoppedScribe.of(opened!)).snapshots[0]!), Buffer.concat(BLOCKS));
  });
});

test('P31 R24: recovery copies the snapshot at which a log begins from any disk that can read it', async () => {
  const lost = await twoOfFive();
  const [a, b] = ['a', 'b'].map(lost.directoryOf) as [string, string];
  const { scribes } = lost.file;
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes } };
  const source = sourceOf({ id: { index: 5, term: 2 }, configuration }, BLOCKS);
  for (const directory of [a, b]) await coverStart(directory, source);
  damage(a, BLOCKS[1]!);
  const plan = await planRecovery([a, b], false);
  assert.deepEqual([plan.chosen.directory, plan.snapshot?.directory], [a, b]);
  const { stdout } = await runHere('unsafe-recover', '--from', a, '--from', b);
  assert.match(
    stdout,
    new RegExp(`a snapshot of entries 1 to 5 would be taken from ${b}\n.* entries 6 to ${ENTRIES}\n`),
  );
  const into = temporaryDirectory();
  await recover(plan, into, false);
  const tail = await OfflineJournal.withAll([join(into, 'a')], false, async ([opened]) => {
    const { log, snapshots } = await StoppedScribe.of(opened!);
    assert.deepEqual([log.logStart, log.tail.term], [source.snapshot.id, 4]);
    for (let index = 6; index <= ENTRIES; index += 1)
      assert.deepEqual(await opened!.journal.read(0, index, 1), lost.entries[index - 2], `entry ${index}`);
    assert.deepEqual(snapshots[0]?.snapshot, source.snapshot);
    assert.deepEqual(await allOf(snapshots[0]!), Buffer.concat(BLOCKS));
    return log.tail;
  });
  const { logs } = await inspectDirectory(join(into, 'a'));
  assert.deepEqual(
    logs.map(({ sublog, logStart, tail }) => [sublog, logStart.index, tail.index]),
    [[CLUSTER_SUBLOG, 5, tail.index]],
  );
  damage(b, BLOCKS[1]!);
  await assert.rejects(planRecovery([a, b], false), { code: 'CORRUPT', message: /begins after entry 5, and none/ });
});

test('P31 R31: the new log ends before an entry that no disk can read', async () => {
  const lost = await twoOfFive();
  const directories = ['a', 'b'].map(lost.directoryOf);
  for (const directory of directories) await flip(directory, 5);
  const plan = await planRecovery(directories, false);
  assert.deepEqual(plan.through, { index: 4, term: 2 });
  const { stdout } = await runHere('unsafe-recover', ...directories.flatMap((directory) => ['--from', directory]));
  assert.match(stdout, new RegExp(`can read entry 5: it would be lost, with all later entries up to ${ENTRIES}`));
  assert.match(stdout, new RegExp(`--confirm-plan ${plan.confirmation}`));
  const into = temporaryDirectory();
  await recover(plan, into, false);
  await assertRecovered(lost, into, 4);
});

test('P31: recovery refuses a surviving quorum, unless damage would halt that quorum for ever (R31)', async () => {
  const folder = temporaryDirectory();
  const file = createCluster([{ scribeId: 'a', address: '127.0.0.1:1' }]);
  const directory = join(folder, 'a');
  await formatScribe(file, 'a', directory, { segmentBytes: SEGMENT_BYTES });
  const open = await TestJournal.open(directory);
  const batches = [2, 3].map((firstIndex) => makeBatch({ term: 1, firstIndex, entryBytes: ENTRY_BYTES }));
  for (const batch of batches) await open.durable(open.journal.append(batch));
  await open.journal.close();
  await assert.rejects(planRecovery([directory], false), { code: 'CHANGE_REFUSED', message: /are a quorum/ });
  await flip(directory, 3);
  const plan = await planRecovery([directory], false);
  assert.deepEqual(plan.through, { index: 2, term: 1 });
  assert.deepEqual(plan.lost, []);
});

test('P31 R31: recovery prefers the log with the committed entries to the log with the highest term', async () => {
  const lost = await twoOfFive();
  const [a, b] = ['a', 'b'].map(lost.directoryOf) as [string, string];
  const whole = await TestJournal.open(a);
  await whole.durable(whole.journal.saveCommitHint(0, { index: ENTRIES, term: 2 }));
  await whole.journal.close();
  // An old copy of a disk, to which a later leader has appended.
  const restored = await TestJournal.open(b);
  restored.journal.truncateSuffix(0, 4);
  restored.journal.append(makeBatch({ term: 3, firstIndex: 4, entryBytes: ENTRY_BYTES }));
  await restored.durable(restored.journal.saveCommitHint(0, { index: 4, term: 3 }));
  await restored.journal.close();
  const plan = await planRecovery([a, b], false);
  assert.equal(plan.chosen.identity.scribeId, 'a');
  assert.deepEqual(plan.missing, [{ index: 4, term: 3, knownBy: 'b' }]);
  const { stdout } = await runHere('unsafe-recover', '--from', a, '--from', b);
  assert.match(stdout, /entry 4 of term 3, which b knows to be committed, is not in that log/);
  const into = temporaryDirectory();
  await recover(plan, into, false);
  await assertRecovered(lost, into, ENTRIES);
});

/** Appends a configuration entry to a scribe's log. */
async function appendMembers(directory: string, configuration: Configuration): Promise<void> {
  const open = await TestJournal.open(directory);
  const place = { term: 2, firstIndex: ENTRIES + 1, timestampMillis: 1 };
  await open.durable(open.journal.append(encodeConfigurationBatch(place, configuration).bytes));
  await open.journal.close();
}

test('P31: recovery can use the log of an outgoing scribe during a membership change', async () => {
  const lost = await twoOfFive();
  const { scribes } = lost.file;
  await appendMembers(lost.directoryOf('a'), { scribes: scribes.slice(1), outgoing: { scribes } });
  const plan = await planRecovery(['a', 'b'].map(lost.directoryOf), false);
  assert.equal(plan.chosen.identity.scribeId, 'a');
  const { scribes: made } = await recover(plan, temporaryDirectory(), false);
  assert.deepEqual(
    made.map(({ scribeId, address }) => [scribeId, address]),
    [['a', '127.0.0.1:1']],
  );
});

test('P31: recovery removes the archive setting from the configuration entries that it copies', async () => {
  const lost = await twoOfFive();
  const { scribes } = lost.file;
  await appendMembers(lost.directoryOf('a'), { scribes, archive: { url: '/archive' } });
  const into = temporaryDirectory();
  await recover(await planRecovery([lost.directoryOf('a')], false, { archiveUrl: null }), into, false);
  const { journal } = await TestJournal.open(join(into, 'a'));
  const { configuration } = decodeBatch(await journal.read(0, ENTRIES + 1, 1));
  await journal.close();
  assert.deepEqual(configuration, { scribes });
});

/** Creates an archive with one segment for each list of batches, and returns its URL. */
async function archiveOf({ file }: Lost, ...segments: (readonly Uint8Array[])[]): Promise<string> {
  const url = temporaryDirectory();
  const archive = openOwnArchive(url, file.clusterId, null);
  for (const batches of segments)
    await archive.putSegment({ batches: batches.map((it) => decodeBatch(it)), dataBlobs: [] });
  return url;
}

const entryOf = (term: number, firstIndex: number): Uint8Array => makeBatch({ term, firstIndex, entryBytes: 100 });

test('P31: recovery with the archive', async (context) => {
  const lost = await twoOfFive();
  const [a, b] = ['a', 'b'].map(lost.directoryOf) as [string, string];
  const entries = (first: number, last: number) => lost.entries.slice(first - 2, last - 1);
  const planWith = async (...segments: (readonly Uint8Array[])[]) =>
    planRecovery([a], false, { archiveUrl: await archiveOf(lost, ...segments) });

  await context.test(
    'takes each entry from a disk or the archive, including entries that only the archive has',
    async () => {
      await flip(b, 4);
      const later = entryOf(2, ENTRIES + 1);
      const archiveUrl = await archiveOf(lost, entries(3, 5), entries(6, 7), [later]);
      const log = join(archiveUrl, lost.file.clusterId, 'log');
      truncateSync(join(log, readdirSync(log).sort()[1]!), 100);
      const plan = await planRecovery([b], false, { archiveUrl });
      assert.equal(plan.archive?.faults.length, 1);
      const into = temporaryDirectory();
      await recover(plan, into, false);
      await assertRecovered({ ...lost, entries: [...lost.entries, later] }, into, ENTRIES + 1);
      rmSync(join(log, readdirSync(log).sort()[2]!));
      await assert.rejects(recover(plan, temporaryDirectory(), false), { message: /has changed/ });
    },
  );

  await context.test("drops the end of a disk's log if the archive shows that it was never committed", async () => {
    assert.deepEqual((await planWith(entries(2, 5), [entryOf(3, 6)])).through, { index: 6, term: 3 });
  });

  await context.test('does not append archived entries after a hole to possibly uncommitted entries', async () => {
    const { through, archive } = await planWith(entries(2, 5), [entryOf(4, ENTRIES + 1)]);
    assert.deepEqual([through.index, archive?.lastIndex], [ENTRIES, ENTRIES + 1]);
  });

  await context.test('refuses an archive with a different history', async () => {
    await assert.rejects(planWith([...entries(2, 5), entryOf(2, 6)]), { code: 'WRONG_CLUSTER', message: /entry 6/ });
  });

  await context.test('requires the archive that the log names, unless --without-archive is given', async () => {
    await appendMembers(a, { scribes: lost.file.scribes, archive: { url: temporaryDirectory() } });
    await assert.rejects(planRecovery([a], false), { code: 'RANGE_GONE', message: /--without-archive/ });
    const { stdout } = await runHere('unsafe-recover', '--from', a, '--without-archive');
    assert.match(stdout, /no archive would be used.*--confirm-plan/s);
  });
});

test('P31: the log of a scribe that was removed is refused before anything is confirmed', async () => {
  const lost = await twoOfFive();
  await appendMembers(lost.directoryOf('a'), { scribes: lost.file.scribes.slice(1) });
  const refusal = { code: 'CHANGE_REFUSED', message: /a is not a voter .* without this directory/ };
  await assert.rejects(planRecovery(['a', 'b'].map(lost.directoryOf), false), refusal);
});

test('P31: recovery refuses the same disk twice, by path or as a copy', async () => {
  const { directoryOf } = await twoOfFive();
  const a = directoryOf('a');
  await assert.rejects(planRecovery([a, join(a, '.')], false), { code: 'BAD_OPTION', message: /named twice/ });
  const copied = join(temporaryDirectory(), 'copied');
  cpSync(a, copied, { recursive: true });
  await assert.rejects(planRecovery([a, copied], false), { code: 'BAD_OPTION', message: /copies of one disk/ });
});

/** A log of `LONG_LOG` entries of 1 MiB needs more than the one segment that fits a disk of `ONE_SEGMENT` bytes. */
const LONG_LOG = 68;
const ONE_SEGMENT = 66 * MEBIBYTE;

test('P31 S27: a recovery that fills the disk leaves nothing behind', async (context) => {
  const disk = temporaryDirectory();
  if (!mountMemory(context, disk, ONE_SEGMENT)) return;
  const lost = await twoOfFive(LONG_LOG, MEBIBYTE);
  const plan = await planRecovery([lost.directoryOf('a')], false);
  const into = join(disk, 'into');
  await assert.rejects(recover(plan, into, true), { code: 'NO_SPACE', outcome: 'not-executed' });
  assert.deepEqual(readdirSync(into), []);
  const elsewhere = temporaryDirectory();
  await recover(plan, elsewhere, false);
  await assertRecovered(lost, elsewhere, LONG_LOG);
});

/** Resolves when the new directory in `into` is formatted and part of the log has been copied there. */
async function copyingIn(into: string, signal: AbortSignal): Promise<void> {
  for await (const _ of watch(into, { signal })) break;
  let writes = -1;
  for await (const { filename } of watch(join(into, 'a'), { signal })) {
    if (filename === 'IDENTITY') writes = 0;
    if (writes >= 0 && filename?.endsWith('.log') === true && ++writes === WRITES) break;
  }
}

/** How many of the copy's 67 writes happen before the kill. */
const WRITES = 10;

test('P31 S46: a recovery that is killed during the copy leaves no cluster, and the old log intact', async () => {
  const lost = await twoOfFive(LONG_LOG, MEBIBYTE);
  const from = lost.directoryOf('a');
  const { confirmation } = await planRecovery([from], false);
  const into = temporaryDirectory();
  const confirmed = ['--confirm-cluster', lost.file.clusterId, '--confirm-plan', confirmation];
  const copying = ['unsafe-recover', '--from', from, '--into', into, ...confirmed];
  const child = start(...copying);
  const ended = once(child, 'close');
  const watching = new AbortController();
  await Promise.race([copyingIn(into, watching.signal), ended]);
  watching.abort();
  child.kill('SIGKILL');
  await ended;
  assert.ok(!existsSync(join(into, 'cluster.json')), 'the copy was over before the signal came');
  const again = await runHere(...copying);
  assert.equal(again.code, 3, again.stderr);
  assert.match(again.stderr, /has not finished/);
  const plan = await planRecovery([from], false);
  assert.equal(plan.confirmation, confirmation);
  const elsewhere = temporaryDirectory();
  await recover(plan, elsewhere, false);
  await assertRecovered(lost, elsewhere, LONG_LOG);
});

test('R26: recovery accepts a log that was cut, because such a log counts for no quorum', async () => {
  const directory = temporaryDirectory();
  await formatScribe(createCluster([{ scribeId: 'a', address: '127.0.0.1:1' }]), 'a', directory, {
    segmentBytes: SEGMENT_BYTES,
  });
  await withCutMark(directory, async () => {});
  assert.deepEqual((await planRecovery([directory], false)).through, { index: 1, term: 1 });
});
