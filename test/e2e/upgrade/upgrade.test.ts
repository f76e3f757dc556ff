/**
 * The previous version and this one serve together, under load from clients of both. The cluster is upgraded server by
 * server, rolled back, and upgraded again. The key-value store and named logs
 * run on separate scribes and workers, and a typed machine runs on embedded nodes (embedded.ts).
 *
 * The previous version is built from the history of this repository. Each of the three rehearsals takes minutes, so a
 * commit runs one of them.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import { Cluster, type ClusterOptions } from '../../../src/tools/cluster/cluster.ts';
import { type Finished, runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { formatCluster } from '../../harness/formatted.ts';
import { ROOT } from '../../harness/root.ts';
import { rotation } from '../../harness/rotation.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { rehearseEmbedded } from './embedded.ts';
import { type Caller, counter, type Library, Load, namedLogs, type Workload } from './loads.ts';

interface Version {
  readonly name: string;
  readonly program: string;
}

interface Stage {
  readonly cluster: Cluster;
  readonly load: Load;
  readonly previous: Version;
  readonly current: Version;
  /** A client of the current version. */
  readonly operator: Caller['client'];
  readonly hasDataBlobs: boolean;
}

class Rolling {
  readonly #stage: Stage;
  /** The version of each server that was restarted. The others still have the previous version. */
  readonly #versions = new Map<string, Version>();

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async run({ program }: Version, ...args: readonly string[]): Promise<Finished> {
    return await runCommand(process.execPath, program, ...args, '--cluster', this.#stage.cluster.clusterFile);
  }

  async restart(id: string, version: Version): Promise<void> {
    await this.#stage.cluster.process(id).stop();
    await this.start(id, version);
    await this.#stage.load.more();
    // The operator may have either version, so the one that the server does not run must understand it.
    const { previous, current } = this.#stage;
    const tool = version === current ? previous : current;
    await until(`status of ${tool.name} to end with 0 after ${id} was restarted`, async () =>
      (await this.run(tool, 'status')).code === 0 ? true : undefined,
    );
  }

  async start(id: string, version: Version): Promise<void> {
    const { cluster } = this.#stage;
    this.#versions.set(id, version);
    cluster.program = version.program;
    await (cluster.scribes.some((scribe) => scribe.id === id) ? cluster.startScribe(id) : cluster.startWorker(id));
  }

  #versionOf(id: string): Version {
    return this.#versions.get(id) ?? this.#stage.previous;
  }

  /** Makes worker `id` the leader, waits for a new data blob if there are named logs, and compacts the log. */
  async lead(id: string): Promise<void> {
    const { cluster, hasDataBlobs } = this.#stage;
    for (let leader = await cluster.leader(); leader.id !== id; leader = await cluster.leader())
      await this.restart(leader.id, this.#versionOf(leader.id));
    const flushedBytes = async () => logsStats(await cluster.workerStatus(id))?.storage?.dataBlobBytes ?? 0;
    const before = await flushedBytes();
    if (hasDataBlobs) await until('another data blob', async () => (await flushedBytes()) > before || undefined);
    const { code, stderr } = await this.run(this.#versionOf(id), 'snapshot', 'take', '--compact');
    assert.equal(code, 0, stderr);
  }

  async setArchive(tiering: boolean): Promise<void> {
    const { cluster, operator } = this.#stage;
    await operator.changeMembers({ kind: 'archive', archive: { url: join(cluster.directory, 'archive'), tiering } });
  }

  /** Takes a worker of each version. Both lead in turn, and each starts from a snapshot of the other. */
  async bothLead(old: string, young: string): Promise<void> {
    const { previous, current } = this.#stage;
    await this.lead(old);
    await this.restart(young, current);
    await this.lead(young);
    await this.restart(old, previous);
  }
}

/** Release 0.4.0. */
const PREVIOUS = '70386bbfc';

const SMALL_DATA_BLOBS = ['--flushing', JSON.stringify({ flushBytes: 64 * 1024, flushMillis: 1000 })];
const MACHINES: Readonly<Record<string, { options: ClusterOptions; workload(): Workload }>> = {
  kv: { options: {}, workload: counter },
  logs: {
    options: { machine: 'scriptorium/logs' },
    workload: namedLogs,
  },
};

interface Build extends Version, Library {}

async function load(name: string, compiled: string): Promise<Build> {
  const importOf = (file: string) => import(pathToFileURL(join(compiled, file)).href);
  const program = join(compiled, 'cli', 'main.js');
  return { name, program, main: await importOf('index.js'), logs: await importOf('logs.js') };
}

async function rehearse(machine: string, previous: Build, current: Build): Promise<void> {
  const { options, workload: make } = MACHINES[machine]!;
  const flagsOf = (): readonly string[] => (machine === 'logs' ? SMALL_DATA_BLOBS : []);
  const cluster = await Cluster.create({ ...options, workers: 3, program: previous.program, flagsOf });
  await cluster.endAfter(async () => {
    // The `dev` and `fleet up` of the previous version have formatted their scribes in advance, too.
    await formatCluster(cluster.directory, Object.fromEntries(cluster.scribes.map(({ id, address }) => [id, address])));
    await cluster.startAll();
    await cluster.leader();
    const workers = cluster.workers.map(({ address }) => address);
    await using oldClient = await previous.main.Client.connect({ workers });
    await using operator = await current.main.Client.connect({ workers });
    const callers: Caller[] = [
      { ...previous, client: oldClient },
      { ...current, client: operator },
    ];
    const workload = make();
    const load = new Load(workload, callers);
    const rolling = new Rolling({ cluster, load, previous, current, operator, hasDataBlobs: machine === 'logs' });
    const say = (what: string): void =>
      console.log(`${machine}, ${Math.round(performance.now() / 1000)} s, ${load.answers} writes: ${what}`);
    const change = async (version: Build, ...ids: string[]): Promise<void> => {
      for (const id of ids) await rolling.restart(id, version);
    };
    await load.more();
    await rolling.setArchive(true);
    await change(current, 'a', 'w2');
    await rolling.bothLead('w1', 'w2');
    say('leaders of both versions have served scribes of both');
    // Named logs move to their new version when the last worker is upgraded, and then there is no way back. A worker
    // holds that move back only while it runs, so one worker of the previous version must be running at all times.
    await change(current, 'b', 'c', 'w1', ...(machine === 'kv' ? ['w3'] : []));
    say('upgraded as far as can be undone');
    await change(previous, 'w1', 'w2', 'w3', 'a', 'b', 'c');
    say('taken back');
    await change(current, 'a', 'b', 'c', 'w1', 'w2', 'w3');
    await until('the new version of the state machine', async () => {
      const status = await cluster.workerStatus('w1');
      return (status && status.code === status.startedCode) || undefined;
    });
    await load.more();
    say('upgraded again');
    await load.stop();
    for (const caller of callers) await workload.verify(caller);
    const verified = await rolling.run(current, 'archive', 'verify');
    assert.equal(verified.code, 0, verified.stdout + verified.stderr);
    say('the archive is whole; clients of both versions read just what was acknowledged');
  });
}

const run = (cwd: string, command: string, ...args: readonly string[]): void =>
  void execFileSync(command, args, { cwd, stdio: ['ignore', 'inherit', 'inherit'] });

const packagesOf = (root: string): Record<string, { version?: string }> =>
  JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages;

function hasAllPackagesOf(other: string): boolean {
  const own = packagesOf(ROOT);
  return Object.entries(packagesOf(other)).every(
    ([path, { version }]) => path === '' || own[path]?.version === version,
  );
}

/**
 * Builds the previous version in `scratch`, and returns its root. The build borrows the packages and the addon of this
 * checkout where they are the same.
 */
function buildPrevious(scratch: string): string {
  const root = join(scratch, 'previous');
  const sources = join(scratch, 'previous.tar');
  mkdirSync(root);
  run(ROOT, 'git', 'archive', '--output', sources, PREVIOUS);
  run(root, 'tar', '-xf', sources);
  if (hasAllPackagesOf(root)) symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  // The stamp names the sources of the addon, so the setup builds another if they differ.
  for (const name of ['scriptorium.node', 'made-from.txt'])
    cpSync(join(ROOT, 'build', 'Release', name), join(root, 'build', 'Release', name));
  run(root, process.execPath, 'scripts/setup.mjs', '--to-run');
  return root;
}

const TYPED_MACHINE = 'a typed machine';
const hasHistory = spawnSync('git', ['cat-file', '-e', PREVIOUS], { cwd: ROOT }).status === 0;

test('a rolling upgrade fails no call, loses none and repeats none', {
  skip: !hasHistory && `this checkout lacks the commit ${PREVIOUS}`,
}, async (context) => {
  const scratch = temporaryDirectory();
  const previousRoot = buildPrevious(scratch);
  const previous = await load(PREVIOUS, join(previousRoot, 'dist', 'src'));
  const current = await load('this version', join(ROOT, 'dist', 'src'));
  for (const machine of rotation.shareOf([...Object.keys(MACHINES), TYPED_MACHINE]))
    await context.test(`with ${machine}`, () =>
      machine === TYPED_MACHINE
        ? rehearseEmbedded(scratch, { previous: previousRoot, current: ROOT })
        : rehearse(machine, previous, current),
    );
});
