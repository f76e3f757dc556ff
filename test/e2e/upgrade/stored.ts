/**
 * What a release of `ReplicatedLog` has stored, as golden inputs: a node's directory, a backup and an archive.
 *
 * Run as a program with the root of a built release, this file writes that release's test/golden/releases/VERSION.tar.gz.
 * It never changes an existing file.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import { mustRun } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

export const RELEASES = join(ROOT, 'test', 'golden', 'releases');
export const FIRST_INDEX = 10;
/** The backup ends earlier than the directory and the archive, whose last records are in no snapshot. */
export const LAST_INDEX = { backup: 300, archive: 400, directory: 400 };
export const CURSOR = { name: 'reader', position: 20 };

/** Most records are small. Every fiftieth has 40 KB, and two are larger than a batch. */
export function recordAt(index: number): Buffer {
  const size = index % 150 === 60 ? 1_500_000 : index % 50 === 0 ? 40_000 : 30 + (index % 200);
  return Buffer.alloc(size, `record ${index}, `);
}

/** Runs a node of the release through the whole history, and makes the directory and the backup, or else the archive. */
async function run(release: string, scratch: string, archive?: { url: string }): Promise<void> {
  const { ReplicatedLog }: typeof import('../../../src/index.ts') = await import(join(release, 'dist/src/index.js'));
  const directory = temporaryDirectory();
  await using log = await ReplicatedLog.open({ directory, ...(archive && { archive }) });
  const cli = (...args: string[]) =>
    mustRun([...args, '--peers', log.node.address], join(release, 'dist/src/cli/main.js'));
  const append = async (from: number, to: number): Promise<void> => {
    for (let index = from; index <= to; index++) await log.append(recordAt(index));
  };
  await append(1, LAST_INDEX.backup - 10);
  await log.setCursor(CURSOR.name, CURSOR.position);
  await log.truncatePrefix(FIRST_INDEX - 1);
  const storage = async () => logsStats((await log.node.status()).worker!)?.storage;
  await until(
    'a flush',
    async () => ((await storage())?.tailBytes === 0 && (await storage())!.dataBlobs > 1) || undefined,
  );
  await append(LAST_INDEX.backup - 9, LAST_INDEX.backup);
  await cli('snapshot', 'take', '--compact');
  if (archive === undefined) await cli('snapshot', 'export', '--out', join(scratch, 'backup'));
  await append(LAST_INDEX.backup + 1, LAST_INDEX.directory);
  // The copy of an idle node is what a crash leaves. A stop would take another snapshot.
  if (archive === undefined) cpSync(directory, join(scratch, 'directory'), { recursive: true });
}

async function store(release: string, target: string): Promise<void> {
  const scratch = temporaryDirectory();
  await Promise.all([run(release, scratch), run(release, scratch, { url: join(scratch, 'archive') })]);
  mkdirSync(RELEASES, { recursive: true });
  const owner = ['--owner=0', '--group=0', '--numeric-owner'];
  execFileSync('tar', ['-czf', target, '-C', scratch, ...owner, ...Object.keys(LAST_INDEX)]);
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const release = process.argv[2]!;
  const { version } = JSON.parse(readFileSync(join(release, 'package.json'), 'utf8'));
  const target = join(RELEASES, `${version}.tar.gz`);
  if (!existsSync(target)) await store(release, target);
}
