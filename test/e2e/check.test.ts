/** `check` in real clusters: it finds nothing wrong with a good one, and ten faults that are planted at once in another. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Verdict } from '../../src/ops/operator/monitor/check.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { LazyDisk, noLazyDisk } from '../../src/tools/cluster/lazy-disk.ts';
import { Relay } from '../../src/tools/cluster/relay.ts';
import { type ProcessOptions, ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate, succeed } from '../cli/program.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { connect } from './certificate-steps.ts';

const SECRET = 'a-password-that-nobody-must-see';
const DISK_MEBIBYTES = 64;

/** A copy of the program that takes itself for an old version. Returns its script. */
function oldProgram(directory: string): string {
  cpSync(join(ROOT, 'dist', 'src'), join(directory, 'dist', 'src'), { recursive: true });
  for (const name of ['node_modules', 'build']) symlinkSync(join(ROOT, name), join(directory, name));
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ ...manifest, version: '0.0.1' }));
  return join(directory, 'dist', 'src', 'cli', 'main.js');
}

/** From dist/test/harness back to the sources. */
const SCRIPT = join(ROOT, 'test', 'harness', 'lossy_relay.py');

/**
 * A relay in front of a server that loses packets, so that TCP has to send them again (see lossy_relay.py). Listens at
 * a port of loopback and passes on to another one. Loses so many percent of what clients send. Returns its end.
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

/** What was planted, to be removed in the opposite order. */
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
    const format = async (place: (typeof cluster.scribes)[0]): Promise<void> => {
      const directory = join(parents[place.id]!, place.id);
      const flags = ['--only', place.id, '--dir', directory, '--segment-mebibytes', '16', '--allow-buffered'];
      await operate(cluster, 'init', ...flags);
      cpSync(join(place.directory, 'tls'), join(directory, 'tls'), { recursive: true });
      place.directory = directory;
    };
    await Promise.all(cluster.scribes.map(format));
    return { small, lazy };
  }

  /** Puts a relay that loses packets before `a`, and one that can cut before `b`. */
  async network(): Promise<Relay> {
    const [lossy = 0, cutting = 0] = await freePorts(2);
    const [a, b] = [this.cluster.scribes[0]!, this.cluster.scribes[1]!];
    this.undoing(await startLossyRelay(Number(a.address.split(':')[1]), lossy, 20));
    const relay = await Relay.start(b.address, `127.0.0.1:${cutting}`);
    this.undoing(() => relay.close());
    this.cluster.scribes[0] = { ...a, behind: `127.0.0.1:${lossy}` };
    this.cluster.scribes[1] = { ...b, behind: `127.0.0.1:${cutting}` };
    return relay;
  }

  async worker(id: string, flags: readonly string[], options: ProcessOptions = {}): Promise<ServerProcess> {
    const args = ['worker', '--cluster', this.cluster.clusterFile, '--id', id, ...flags];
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

/** Returns the findings that must follow, each as its code and where. */
async function plantTen(planted: Planted): Promise<readonly string[]> {
  const { cluster } = planted;
  const { small, lazy } = await planted.disks();
  const relay = await planted.network();
  const certificate = ['--days', '1', '--cluster', cluster.clusterFile];
  await cluster.certify('worker', 'w8');
  await succeed('certificate', 'worker', 'w9', ...certificate);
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
  test('finds nothing wrong with a good cluster that is busy, and names a worker that does not answer', () =>
    withCluster({ workers: 1 }, async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const command = encodeCommand(['SET', SECRET, SECRET].map((word) => Buffer.from(word)));
      let isOver = false;
      const write = async (): Promise<void> => {
        while (!isOver) await client.propose(command);
      };
      const writing = [write(), write(), write(), write()];
      const report = join(cluster.directory, 'report.json');
      const check = (...flags: readonly string[]) => scriptorium('check', '--cluster', cluster.clusterFile, ...flags);
      const nobody = `127.0.0.1:${(await freePorts(1))[0]}`;
      const [good, bad] = await Promise.all([check('--out', report), check('--workers', nobody)]);
      isOver = true;
      await Promise.all(writing);
      assert.deepEqual([good.code, good.stdout], [0, 'good: nothing is wrong with 3 scribes and 1 worker\n']);
      assert.equal(bad.code, 5);
      assert.match(bad.stdout, /^bad: silent-server: .*ECONNREFUSED.*Cost: .*Remedy: .*\n$/);
      const text = readFileSync(report, 'utf8');
      assert.ok(!text.includes(SECRET));
      assert.equal(JSON.parse(text).cluster.scribes.length, 3);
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
        const { code, stdout } = await scriptorium(
          'check',
          '--json',
          '--out',
          report,
          '--cluster',
          cluster.clusterFile,
        );
        assert.equal(code, 5);
        const found = (JSON.parse(stdout) as Verdict).findings.map(({ code: name, where }) => `${name} ${where}`);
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
