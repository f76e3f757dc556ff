/** A node refuses the directory of an older or a newer release, and changes nothing in it. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { NAMED_LOGS } from '../../src/apps/logs/module.ts';
import { FORMAT } from '../../src/apps/testing/rig.ts';
import { OLDEST_RUNTIME_VERSION, RUNTIME_VERSION } from '../../src/apps/typed/format/runtimes.ts';
import { markOf } from '../../src/apps/typed/format/seal.ts';
import { crc32c } from '../../src/base/addon/addon.ts';
import { silentLogger } from '../../src/base/log.ts';
import type { MachineCode } from '../../src/core/types.ts';
import { checkDirectory } from '../../src/embed/check-directory.ts';
import { startNode } from '../../src/index.ts';
import { hashOfVersion, namingCommand, withSettings } from '../../src/node/machine/code.ts';
import { encodeBundle } from '../../src/node/machine/programs/stored-bundle.ts';
import { createCluster, formatScribe } from '../../src/ops/operator/files/cluster-file.ts';
import { OfflineJournal } from '../../src/ops/operator/offline/offline-journal.ts';
import { encodeCodeUpgradeBatch } from '../../src/wire/batch/batch.ts';
import { BlockSums } from '../../src/wire/checked-blocks.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const OLDER = /older than release 0\.3\.0; run release 0\.3\.0 .*snapshot take --compact/;
const NEWER = /a newer release has written; run that release/;

type Fill = (offline: OfflineJournal) => Promise<unknown>;
type Code = (offline: OfflineJournal) => Promise<MachineCode>;

const namedLogs =
  (version: number): Code =>
  async () => ({ file: NAMED_LOGS.name, hash: hashOfVersion(version) });

const typed =
  (runtime: number): Code =>
  async (offline) => {
    const bundle = withSettings({ text: `export default 1;\n${markOf(runtime)}`, map: '', packages: [] }, undefined);
    await offline.storeBundle(encodeBundle(bundle, () => ''));
    return { file: 'machine.js', hash: bundle.hash };
  };

const inLog =
  (code: Code): Fill =>
  async (offline) => {
    const { index, term } = offline.journal.sublog(0).tail;
    const place = { term, firstIndex: index + 1, timestampMillis: 1 };
    const batch = encodeCodeUpgradeBatch(place, namingCommand('counter', await code(offline)));
    await offline.durable(offline.journal.append(batch.bytes));
  };

const inSnapshot =
  (code: Code): Fill =>
  async (offline) => {
    const block = Buffer.from('the state');
    const sums = new BlockSums();
    sums.add(block);
    const scribes = [{ scribeId: 'a', storageUuid: offline.journal.identity.storageUuid, address: '127.0.0.1:1' }];
    const configuration = { id: { index: 1, term: 1 }, configuration: { scribes } };
    const described = { id: { index: 9, term: 1 }, timestampMillis: 1, configuration, machine: 'counter' };
    const snapshot = { ...described, code: await code(offline), ...sums.totals };
    await offline.beginWith({
      snapshot,
      async *blocks() {
        yield block;
      },
    });
  };

async function directoryWith(...fills: readonly Fill[]): Promise<string> {
  const directory = join(temporaryDirectory(), 'a');
  await formatScribe(createCluster([{ scribeId: 'a', address: '127.0.0.1:1' }]), 'a', directory, FORMAT);
  await OfflineJournal.withAll([directory], true, async ([offline]) => {
    for (const fill of fills) await fill(offline!);
  });
  return directory;
}

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile());

const contentOf = (directory: string): string[] =>
  filesIn(directory).map((path) => `${path} ${createHash('sha1').update(readFileSync(path)).digest('hex')}`);

async function assertRefused(directory: string, message: RegExp): Promise<void> {
  const before = contentOf(directory);
  const starting = startNode({ directory, roles: ['scribe'], allowBuffered: true, logger: silentLogger });
  await assert.rejects(starting, { code: 'UNSUPPORTED_FORMAT', message });
  assert.deepEqual(contentOf(directory), before);
}

const REFUSED: Readonly<Record<string, readonly [Fill, RegExp]>> = {
  'a log that begins with older named logs': [inLog(namedLogs(NAMED_LOGS.oldestVersion - 1)), OLDER],
  'a log that begins with a newer typed runtime': [inLog(typed(RUNTIME_VERSION + 1)), NEWER],
  'a snapshot of an older typed runtime': [inSnapshot(typed(OLDEST_RUNTIME_VERSION - 1)), OLDER],
  'a snapshot of newer named logs': [inSnapshot(namedLogs(NAMED_LOGS.version + 1)), NEWER],
};

for (const [what, [fill, message]] of Object.entries(REFUSED))
  test(`a directory with ${what} is refused, and stays as it was`, async () =>
    assertRefused(await directoryWith(fill), message));

test('a directory with a label of a newer format is refused, and stays as it was', async () => {
  const directory = await directoryWith(inLog(typed(RUNTIME_VERSION)));
  const path = filesIn(directory).find((name) => name.endsWith('.label'))!;
  const label = readFileSync(path);
  for (const copy of [label.subarray(0, label.length / 2), label.subarray(label.length / 2)]) {
    // The version follows the magic string, and the checksum ends the copy (docs/internals/disk-format.md).
    copy.writeUInt32LE(copy.readUInt32LE(8) + 1, 8);
    copy.writeUInt32LE(crc32c(copy, 0, copy.length - 4), copy.length - 4);
  }
  writeFileSync(path, label);
  await assertRefused(directory, /another version/);
});

test('older code is no obstacle once the log begins with a snapshot of release 0.3.0', async () => {
  const older = inLog(typed(OLDEST_RUNTIME_VERSION - 1));
  await checkDirectory(await directoryWith(older, inSnapshot(typed(OLDEST_RUNTIME_VERSION))));
});
