/** Plants faults in real clusters, and tests what `check`, `status`, the logs and /readyz report about them. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { pause } from '../../src/base/clock.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Verdict } from '../../src/ops/operator/monitor/check.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { LazyDisk, noLazyDisk } from '../../src/tools/cluster/lazy-disk.ts';
import { Relay } from '../../src/tools/cluster/relay.ts';
import { type ProcessOptions, ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../cli/in-process.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { connect } from './certificate-steps.ts';

const SECRET = 'a-password-that-nobody-must-see';
const DISK_MEBIBYTES = 64;
/** Keeps a load from taking the processors from the commands that the test starts. */
const WRITE_PAUSE_MILLIS = 50;

/** Makes a copy of the program that reports an old version number. Returns the path of its main script. */
function oldProgram(directory: string): string {
  cpSync(join(ROOT, 'dist', 'src'), join(directory, 'dist', 'src'), { recursive: true });
  for (const name of ['node_modules', 'build', 'package.json']) symlinkSync(join(ROOT, name), join(directory, name));
  writeFileSync(join(directory, 'dist', 'src', 'base', 'version.js'), "export const VERSION = '0.0.1';");
  return join(directory, 'dist', 'src', 'cli', 'main.js');
}

/** The script is in the sources, because the compiler does not copy it. */
const SCRIPT = join(ROOT, 'test', 'harness', 'lossy_relay.py');

/**
 * Starts a relay that drops `percent` of the packets from clients, so that TCP has to retransmit (see lossy_relay.py).
 * The relay listens at `port` on loopback and forwards to `behind`. Returns a function that stops the relay.
 */
async function startLossyRelay(port: number, behind: number, percent: number): Promise<() => void> {
  const relay = spawn('python3', [SCRIPT, `${port}`, `${behind}`, `${percent}`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(relay, 'exit').then(() => {
    throw new Error('the relay that loses packets has ended');
  });
  ended.catch(() => {});
  await Promise.race([once(relay.stdout, 'data'), ended]);
  return () => relay.kill();
}

/** Plants faults in a cluster, and removes them in reverse order. */
class Planted {
  readonly cluster: Cluster;
  readonly #undo: (() => unknown)[] = [];

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  undoing(step: () => unknown): void {
    this.#undo.push(step);
  }

  async remove(): Promise<void> {
    for (const step of this.#undo.reverse()) await step();
    await this.cluster.end();
  }

  /** Puts each scribe on a disk with a fault: `a` on memory, `b` on a small one, `c` on one that can hang. */
  async disks(): Promise<{ readonly small: LoopDisk; readonly lazy: LazyDisk }> {
    const { cluster } = this;
    const memory = temporaryDirectory('/dev/shm');
    const small = LoopDisk.create(join(cluster.directory, 'small'), DISK_MEBIBYTES);
    this.undoing(() => small.remove());
    const lazy = await LazyDisk.mount(join(cluster.directory, 'lazy'), join(cluster.directory, 'synced'));
    this.undoing(() => lazy.unmount());
    const parents: Readonly<Record<string, string>> = { a: memory, b: small.path, c: join(cluster.directory, 'lazy') };
    for (const [id, parent] of Object.entries(parents)) cluster.moveTo(id, join(parent, id));
    return { small, lazy };
  }

  /** Puts a relay that drops packets in front of scribe `a`, and a relay that can cut links in front of `b`. */
  async network(): Promise<Relay> {
    const [lossy = 0, cutting = 0] = await freePorts(2);
    const a = this.cluster.scribes[0]!;
    const b = this.cluster.scribes[1]!;
    this.undoing(await startLossyRelay(Number(a.address.split(':')[1]), lossy, 20));
    const relay = await Relay.start(b.address, `127.0.0.1:${cutting}`);
    this.undoing(() => relay.close());
    this.cluster.scribes[0] = { ...a, behind: `127.0.0.1:${lossy}` };
    this.cluster.scribes[1] = { ...b, behind: `127.0.0.1:${cutting}` };
    return relay;
  }

  async worker(id: string, flags: readonly string[], options: ProcessOptions = {}): Promise<ServerProcess> {
    const args = [
      'worker',
      '--peers',
      this.cluster.peers.join(),
      '--tls',
      join(this.cluster.directory, id, 'tls'),
      ...flags,
    ];
    const server = await ServerProcess.start(args, options);
    this.undoing(() => server.killHard());
    return server;
  }
}

/** A scribe notices that its disk is full when it needs the next file for its log. */
async function writeUntilFull(cluster: Cluster, id: string): Promise<void> {
  await using client = await connect(cluster, await cluster.certify('client', 'shop'));
  const command = encodeCommand([Buffer.from('SET'), Buffer.from('key'), Buffer.alloc(900_000)]);
  await until(`the disk of ${id} to be full`, async () => {
    if ((await cluster.scribeStatus(id))?.noSpace === true) return true;
    await client.propose(command, { deadlineMillis: 1000 }).catch(() => {}); // the other scribes have faults too
    return undefined;
  });
}

/** Plants ten faults. Returns the expected alarms, each as its code and subject. */
async function plantTen(planted: Planted): Promise<readonly string[]> {
  const { cluster } = planted;
  const { small, lazy } = await planted.disks();
  const relay = await planted.network();
  const certificate = ['--days', '1', '--dir', cluster.directory];
  await cluster.certify('worker', 'w8');
  await succeedHere('certificate', 'worker', 'w9', ...certificate);
  planted.undoing(() => Promise.all(cluster.scribes.map(({ id }) => cluster.process(id).killHard())));
  await cluster.startAll();
  await cluster.leader();
  const [first, second, nobody] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const old = join(cluster.directory, 'old');
  mkdirSync(old);
  const [, last] = await Promise.all([
    planted.worker('w8', ['--listen', first!, '--advertise', nobody!]),
    planted.worker('w9', ['--listen', second!], {
      descriptors: 256,
      program: oldProgram(old),
      nodeFlags: ['--import', join(ROOT, 'dist', 'src', 'tools', 'cluster', 'clock-jump.js')],
    }),
  ]);
  last.kill('SIGUSR2');
  relay.cutOff([last.pid], 'to-server');
  small.fill('ballast');
  await writeUntilFull(cluster, 'b');
  planted.undoing(() => lazy.cutPower('c', 0)); // a process cannot end while it waits for this disk
  lazy.setCondition('c', 'frozen');
  return [...NINE, `wrong-address worker at ${nobody}`];
}

const NINE = [
  'cut-link w9 → scribe b',
  'ending-certificate certificate of worker w9',
  'few-descriptors worker w9',
  'full-disk disk of scribe b',
  'lossy-link w1 → scribe a',
  'old-version worker w9',
  'slow-disk disk of scribe c',
  'unsynced-disk disk of scribe a',
  'wrong-clock clock of w9',
];

describe('check', () => {
  test('reports on a healthy cluster under load', (context) =>
    withCluster({ workers: 1 }, async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const command = encodeCommand(['SET', SECRET, SECRET].map((word) => Buffer.from(word)));
      let isOver = false;
      const write = async (): Promise<void> => {
        while (!isOver) {
          await client.propose(command);
          await pause(WRITE_PAUSE_MILLIS);
        }
      };
      const writing = [write(), write(), write(), write()];
      const report = join(cluster.directory, 'report.json');
      const check = (...flags: readonly string[]) => runHere('check', '--cluster', cluster.clusterFile, ...flags);
      const nobody = `127.0.0.1:${(await freePorts(1))[0]}`;
      const [good, bad] = await Promise.all([check('--out', report), check('--workers', nobody)]);
      isOver = true;
      await Promise.all(writing);
      await context.test('it finds nothing wrong', () => {
        assert.deepEqual([good.code, good.stdout], [0, 'good: nothing is wrong with 3 scribes and 1 worker\n']);
      });
      await context.test('it names a given worker that does not answer', () => {
        assert.equal(bad.code, 5);
        assert.match(bad.stdout, /^bad: silent-server: .*ECONNREFUSED.*Cost: .*Remedy: .*\n$/);
      });
      await context.test('its report file describes the scribes and contains no user data', () => {
        const text = readFileSync(report, 'utf8');
        assert.ok(!text.includes(SECRET));
        assert.equal(JSON.parse(text).cluster.scribes.length, 3);
      });
    }));

  test('finds ten faults at once', {
    skip: noLoopDisks() || (noLazyDisk() ?? false),
  }, async () => {
    const scribeFlags = ['--allow-buffered'];
    const planted = new Planted(await createCluster({ workers: 1, tls: true, scribeFlags }));
    const { cluster } = planted;
    try {
      const wanted = await plantTen(planted);
      const report = join(cluster.directory, 'report.json');
      await until('all ten to be found', async () => {
        rmSync(report, { force: true });
        const { code, stdout } = await runHere('check', '--json', '--out', report, '--cluster', cluster.clusterFile);
        assert.equal(code, 5);
        const found = (JSON.parse(stdout) as Verdict).alarms.map(({ code: name, subject }) => `${name} ${subject}`);
        return wanted.every((one) => found.includes(one)) ? true : undefined;
      });
      const text = readFileSync(report, 'utf8');
      for (const key of ['tls/tls.key', 'ca/ca.key', 'a/tls/tls.key'])
        assert.ok(!text.includes(readFileSync(join(cluster.directory, key), 'utf8').split('\n')[1]!), key);
    } catch (error) {
      throw new Error(`${(error as Error).message}\n${cluster.output()}`, { cause: error });
    } finally {
      await planted.remove();
    }
  });
});

// What an operator sees of an outage: a few log lines at the default level, a `status` that fails, and workers that
// report why they are not ready.

const CLIENTS = 10;
/** The most lines that all processes together may log between the loss of a leader and a scribe and their return. */
const MAX_LINES = 14;
const DEADLINE_MILLIS = 20_000;

interface Line {
  readonly name: string;
  readonly level: number;
  readonly msg: string;
}

/** The lines that the servers of a cluster have logged since this object was created. */
class Story {
  readonly #cluster: Cluster;
  readonly #told = new Map<ServerProcess, number>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    for (const server of this.#processes()) this.#told.set(server, server.output.length);
  }

  get lines(): readonly Line[] {
    for (const server of this.#processes()) if (!this.#told.has(server)) this.#told.set(server, 0);
    return [...this.#told].flatMap(([server, from]) =>
      server.output
        .slice(from)
        .split('\n')
        .filter((line) => line.startsWith('{'))
        .map((line) => JSON.parse(line) as Line),
    );
  }

  count = (msg: string): number => this.lines.filter((line) => line.msg === msg).length;

  async hears(msg: string, times: number): Promise<void> {
    await until(`'${msg}' to be logged ${times} times`, () => (this.count(msg) >= times ? true : undefined));
  }

  #processes(): readonly ServerProcess[] {
    return [...this.#cluster.scribes, ...this.#cluster.workers].map(({ id }) => this.#cluster.process(id));
  }
}

async function write(cluster: Cluster): Promise<void> {
  await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  await client.propose(encodeCommand([Buffer.from('incr'), Buffer.from('n')]), { deadlineMillis: DEADLINE_MILLIS });
}

const ask = async (admin: string, path: string): Promise<string> => {
  const answer = await fetch(`http://${admin}${path}`);
  return `${answer.status} ${await answer.text()}`;
};

const allReady = (cluster: Cluster): Promise<true> =>
  until('all workers to be ready', async () => {
    const told = await Promise.all(cluster.workers.map(({ admin }) => ask(admin, '/readyz')));
    return told.every((answer) => answer === '200 ok\n') ? true : undefined;
  });

test('O06 P31: an operator can follow an outage in the logs, in `status` and at /readyz', (context) =>
  withCluster({ hasAdminPorts: true }, async (cluster) => {
    await allReady(cluster);
    for (const { id } of cluster.workers)
      await until(`${id} to tell who leads`, () =>
        /leads|follows/.test(cluster.process(id).output) ? true : undefined,
      );
    const outage = new Story(cluster);
    await context.test('clients that connect and disconnect cause no log lines', async () => {
      for (let client = 0; client < CLIENTS; client++) await write(cluster);
      assert.deepEqual(outage.lines, [], 'clients that come and go are no news');
    });

    await context.test('the loss and return of a leader and a scribe take only a few log lines', async () => {
      const { id: leader } = await cluster.leader();
      await Promise.all([leader, 'c'].map((id) => cluster.process(id).killHard()));
      await cluster.leader([leader]);
      await write(cluster);
      await outage.hears('scribe lost', 2);
      await outage.hears('leads: the previous leader was lost', 1);
      await cluster.startScribe('c');
      await cluster.startWorker(leader);
      await outage.hears('scribe back', 2);
      await outage.hears('follows a leader', 2);
      await allReady(cluster);
      assert.ok(outage.lines.length <= MAX_LINES, JSON.stringify(outage.lines, null, 1));
    });

    const lost = new Story(cluster);
    await context.test('a lost quorum is reported by every worker, by /readyz and by `status`', async () => {
      await Promise.all(['b', 'c'].map((id) => cluster.process(id).killHard()));
      await lost.hears('quorum lost', 3);
      for (const { admin } of cluster.workers) {
        assert.match(await ask(admin, '/readyz'), /^503 not ready: NO_QUORUM: .*only 1 of 3 scribes/);
        assert.equal(await ask(admin, '/livez'), '200 ok\n');
      }
      const status = await runHere('status', '--cluster', cluster.clusterFile);
      assert.equal(status.code, 4);
      assert.match(status.stdout, /leader none/);
      for (const { id } of cluster.workers) assert.match(status.stdout, new RegExp(`^${id} .*NO_QUORUM`, 'm'));
      assert.match(status.stderr, /^scriptorium: NO_QUORUM: only 1 of 3 scribes/);
    });

    await context.test('every worker logs the return of the quorum once, and `status` succeeds again', async () => {
      for (const id of ['b', 'c']) await cluster.startScribe(id);
      await lost.hears('quorum back', 3);
      await allReady(cluster);
      assert.deepEqual([lost.count('quorum lost'), lost.count('quorum back')], [3, 3], 'each once');
      const healed = await until('`status` to end with 0', async () => {
        const finished = await runHere('status', '--cluster', cluster.clusterFile, '--json');
        return finished.code === 0 ? finished : undefined;
      });
      const { workers, quorum } = JSON.parse(healed.stdout) as { workers: unknown[]; quorum: boolean };
      assert.deepEqual([workers.length, quorum], [3, true]);
    });
  }));
