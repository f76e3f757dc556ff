/**
 * The previous version and this one serve together, under load from clients of both. The cluster is upgraded server by
 * server, rolled back, and upgraded again. Then it begins to use the new protocol. The key-value store and named logs
 * run on separate scribes and workers, and a typed machine runs on embedded nodes (embedded.ts).
 *
 * The previous version is built from the history of this repository.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import { hashOfVersion } from '../../../src/node/machine/code.ts';
import { Cluster, type ClusterOptions, initFlagsOf } from '../../../src/tools/cluster/cluster.ts';
import { type Finished, mustRun, runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { SINCE } from '../../../src/wire/protocols.ts';
import { ROOT } from '../../harness/root.ts';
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

  async start(id: string, { program }: Version): Promise<void> {
    const { cluster } = this.#stage;
    cluster.program = program;
    await (cluster.scribes.some((scribe) => scribe.id === id) ? cluster.startScribe(id) : cluster.startWorker(id));
  }

  /** Makes worker `id` the leader, waits for a new data blob if there are named logs, and compacts the log. */
  async lead(id: string, version: Version, other: { readonly id: string; readonly version: Version }): Promise<void> {
    const { cluster, hasDataBlobs } = this.#stage;
    while ((await cluster.leader()).id !== id) await this.restart(other.id, other.version);
    const flushedBytes = async () => logsStats(await cluster.workerStatus(id))?.storage?.dataBlobBytes ?? 0;
    const before = await flushedBytes();
    if (hasDataBlobs) await until('another data blob', async () => (await flushedBytes()) > before || undefined);
    const { code, stderr } = await this.run(version, 'snapshot', 'take', '--compact');
    assert.equal(code, 0, stderr);
  }

  async setArchive(tiering: boolean): Promise<void> {
    const { cluster, operator } = this.#stage;
    await operator.changeMembers({ kind: 'archive', archive: { url: join(cluster.directory, 'archive'), tiering } });
  }

  async machineIsRefused(why: RegExp): Promise<void> {
    await assert.rejects(this.#stage.operator.changeMembers({ kind: 'createMachine', name: 'other', shards: 1 }), {
      code: /CHANGE_REFUSED|WRONG_PROTOCOL/,
      outcome: 'not-executed',
      message: why,
    });
  }

  /** With two workers, one of each version. Both lead in turn, and each starts from a snapshot of the other. */
  async bothLead(old: string, young: string): Promise<void> {
    const { previous, current } = this.#stage;
    await this.lead(old, previous, { id: young, version: current });
    await this.machineIsRefused(new RegExp(`needs protocol ${SINCE.changes.createMachine}`));
    await this.restart(young, current);
    await this.lead(young, current, { id: old, version: previous });
    await this.restart(old, previous);
    await this.machineIsRefused(new RegExp(`worker ${old} speaks`));
    assert.match(
      (await this.run(current, 'status')).stdout,
      /not all servers speak .* a downgrade to protocol .* is possible/,
    );
  }
}

/** Release 0.2.0, which speaks the protocols 18 and 19. */
const PREVIOUS = 'bfe8a219';

/** The flags for small data blobs. The previous version has other names for them. */
const SMALL_DATA_BLOBS = {
  previous: ['--machine-options', JSON.stringify({ packing: { packBytes: 64 * 1024, packMillis: 1000 } })],
  current: ['--flushing', JSON.stringify({ flushBytes: 64 * 1024, flushMillis: 1000 })],
};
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

/** Starts a worker and a scribe of the previous version after the new protocol is in use. Both must be refused. */
async function latecomers(cluster: Cluster, rolling: Rolling, previous: Build, current: Build): Promise<void> {
  await cluster.process('w1').stop();
  await rolling.start('w1', previous);
  const told = await until(
    'the old worker to be told',
    () => /this cluster uses protocol[^"]*/.exec(cluster.process('w1').output)?.[0],
  );
  console.log(`  an old worker is told: ${told}`);
  await rolling.restart('w1', current);
  for (const when of ['at once', 'after the log was compacted']) {
    if (when !== 'at once') assert.equal((await rolling.run(current, 'snapshot', 'take', '--compact')).code, 0);
    await cluster.process('a').stop();
    await assert.rejects(rolling.start('a', previous), (error: Error) => {
      console.log(`  an old scribe on a new disk, ${when}, ends: ${error.message.split('\n')[0]}`);
      return /(another|a newer) version/.test(error.message);
    });
    await rolling.restart('a', current);
    const { damaged, repaired, state } = (await cluster.scribeStatus('a'))!;
    assert.deepEqual({ damaged, repaired, state }, { damaged: [], repaired: 0, state: 'ok' });
  }
}

/** A worker must never apply a log or a snapshot of another version of the store. */
async function otherStoreIsRefused(cluster: Cluster, rolling: Rolling, previous: Build, current: Build): Promise<void> {
  for (const source of ['log', 'snapshot']) {
    await cluster.process('w2').stop();
    if (source === 'snapshot') await rolling.lead('w1', previous, { id: 'w2', version: previous });
    await rolling.start('w2', current);
    const refusal = /the log is for version \d+ of key-value store, and this worker has[^"\n]*/;
    const told = await until('the refusal', () => refusal.exec(cluster.process('w2').output)?.[0]);
    assert.notEqual((await cluster.workerStatus('w2'))?.notReady, null, 'it must halt or end');
    console.log(`  a new worker stops at the ${source}: ${told}`);
  }
}

async function rehearse(machine: string, previous: Build, current: Build): Promise<void> {
  const { options, workload: make } = MACHINES[machine]!;
  // A build whose `init` still creates empty clusters makes the cluster itself.
  const help = await runCommand(process.execPath, previous.program, 'init', '--help');
  const init: ClusterOptions['make'] = (layout) => mustRun(['init', ...initFlagsOf(layout)], previous.program);
  const maker = help.stdout.includes('--only') ? { make: init } : {};
  let started: Cluster | undefined;
  const flagsOf = (): readonly string[] =>
    machine === 'logs' ? SMALL_DATA_BLOBS[started?.program === current.program ? 'current' : 'previous'] : [];
  await Cluster.with({ ...options, workers: 2, program: previous.program, flagsOf, ...maker }, async (cluster) => {
    started = cluster;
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
    if (machine === 'kv' && (await cluster.workerStatus('w1'))?.code !== hashOfVersion(KEY_VALUE_STORE.version)) {
      await otherStoreIsRefused(cluster, rolling, previous, current);
      await load.stop();
      for (const caller of callers) await workload.verify(caller);
      return say(
        'the store has another version: new workers refuse its log and its snapshot, and the old one serves on',
      );
    }
    // With tiering, a new leader wants to list the workers in the log, in a format that the old servers cannot read.
    await rolling.setArchive(true);
    await change(current, 'a', 'w2');
    await rolling.bothLead('w1', 'w2');
    say('leaders of both versions have served scribes of both; a named machine is refused');
    await rolling.setArchive(false);
    await change(current, 'b');
    // Named logs move to their new version when the last worker is upgraded, and then there is no way back.
    if (machine === 'kv') await change(current, 'w1');
    await rolling.machineIsRefused(/scribe c speaks/);
    await cluster.process('c').stop();
    await rolling.machineIsRefused(/scribe c at \S+ does not answer/);
    await change(current, 'c');
    await rolling.lead('w2', current, { id: 'w1', version: machine === 'kv' ? current : previous });
    say('upgraded as far as can be undone');
    await change(previous, 'w1', 'w2', 'a', 'b', 'c');
    await load.more();
    say('taken back');
    await change(current, 'a', 'b', 'c', 'w1', 'w2');
    await rolling.setArchive(true);
    await until(
      'the log to require the new protocol',
      async () => (await rolling.run(current, 'status')).stdout.includes('the log requires protocol 20') || undefined,
    );
    await load.more();
    say("upgraded again, and the log lists the archive's workers");
    await latecomers(cluster, rolling, previous, current);
    say('latecomers were refused');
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

const hasHistory = spawnSync('git', ['cat-file', '-e', PREVIOUS], { cwd: ROOT }).status === 0;

test('a rolling upgrade fails no call, loses none and repeats none', {
  skip: !hasHistory && `this checkout lacks the commit ${PREVIOUS}`,
}, async (context) => {
  const scratch = temporaryDirectory();
  const previousRoot = buildPrevious(scratch);
  const previous = await load(PREVIOUS, join(previousRoot, 'dist', 'src'));
  const current = await load('this version', join(ROOT, 'dist', 'src'));
  for (const machine of Object.keys(MACHINES))
    await context.test(`with ${machine}`, () => rehearse(machine, previous, current));
  await context.test('with a typed machine', () =>
    rehearseEmbedded(scratch, { previous: previousRoot, current: ROOT }),
  );
});
