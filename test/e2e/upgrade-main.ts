/**
 * `npm run e2e -- upgrade [VERSION]`: changes a running cluster from another version to this one and back, one server after the
 * other, while clients count. VERSION is a tag or commit, by default the last tag, or the directory of a built checkout.
 * Ends with 1 if a call fails or takes effect twice.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '../../src/client/client.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Writers } from './writers.ts';

function shell(directory: string, command: string, ...args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(command, args, { cwd: directory, encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${stderr}`);
  return stdout.trim();
}

/** Builds another version in a directory of its own. */
function build(version: string): { readonly directory: string; remove(): void } {
  const directory = mkdtempSync(join(tmpdir(), 'scriptorium-upgrade-'));
  shell('.', 'git', 'worktree', 'add', '--detach', directory, version);
  console.log(`building ${version}`);
  shell(directory, 'npm', 'ci');
  shell(directory, process.execPath, 'scripts/setup.mjs', '--to-run');
  return {
    directory,
    remove: () => {
      rmSync(directory, { recursive: true });
      shell('.', 'git', 'worktree', 'prune');
    },
  };
}

async function restartAll(cluster: Cluster, writers: Writers, program: string): Promise<void> {
  for (const { id } of [...cluster.scribes, ...cluster.workers]) {
    await cluster.process(id).stop();
    if (cluster.scribes.some((scribe) => scribe.id === id)) await cluster.startScribe(id);
    else await cluster.startWorker(id);
    await writers.more();
    // The operator may have either version.
    for (const tool of [program, PROGRAM])
      await until(`status to end with 0 after ${id} was restarted`, async () => {
        const { code } = await runCommand(process.execPath, tool, 'status', '--cluster', cluster.clusterFile);
        return code === 0 || undefined;
      });
  }
}

const version = process.argv[2] ?? shell('.', 'git', 'describe', '--tags', '--abbrev=0');
const other = existsSync(version) ? { directory: version, remove: () => {} } : build(version);
try {
  const before = join(other.directory, 'dist', 'src', 'cli', 'main.js');
  await Cluster.with({ workers: 2, program: before }, async (cluster) => {
    const writers = new Writers(await Client.connect({ workers: cluster.workers.map(({ address }) => address) }));
    await writers.more();
    for (const program of [PROGRAM, before]) {
      cluster.program = program;
      await restartAll(cluster, writers, before);
      console.log(`all servers run ${program === PROGRAM ? 'this version' : version}; ${writers.answers} calls so far`);
    }
    await writers.stop();
  });
} finally {
  other.remove();
}
