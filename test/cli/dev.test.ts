/**
 * Runs `scriptorium dev`, which starts a whole cluster with one command, as a process. The tests of each group share a
 * cluster and run in order. The first group starts the servers one by one instead.
 */

import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { on, once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, before, describe, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { KEY_VALUE_STORE } from '../../src/apps/kv/machine.ts';
import { Client } from '../../src/index.ts';
import { NamedLogs } from '../../src/logs.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { awaitLeader } from '../../src/net/rpc/status-queries.ts';
import type { OverviewText } from '../../src/ops/operator/monitor/overview-text.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { openLocalCluster } from '../../src/tools/cluster/local-cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { formatCluster } from '../harness/formatted.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { runHere, succeedHere } from './in-process.ts';
import { firstLine, start, startWith, succeed } from './program.ts';

/** The line that `dev --json` prints when its cluster runs. */
interface Ready {
  readonly ready: true;
  readonly clusterId: string;
  readonly scribes: readonly { id: string; pid: number; address: string; dir: string }[];
  readonly workers: readonly { id: string; pid: number; client: string; resp: string; admin: string }[];
}

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

/** Polls until all the processes have ended. They are not children of this process, so they emit no `exit` event. */
async function allGone(pids: readonly number[]): Promise<void> {
  while (pids.some(isAlive)) await delay(10);
}

const pidsOf = ({ scribes, workers }: Ready): number[] => [...scribes, ...workers].map(({ pid }) => pid);

/** Appends an entry to the log. The text is no valid command, but a command that fails is in the log all the same. */
const appendOne = async (client: Client, text: string): Promise<void> => {
  await client.propose(Buffer.from(text)).catch((error: { code?: string }) => {
    if (error.code !== 'COMMAND_FAILED') throw error;
  });
};

describe('servers started by hand', { timeout: 300_000 }, () => {
  test('scribes and a worker started with flags alone find each other', async () => {
    const folder = temporaryDirectory();
    const port = await reservePortBlock();
    const ids = ['a', 'b', 'c'];
    const addresses = ids.map((_, position) => `127.0.0.1:${port + position}`);
    const cluster = join(folder, 'cluster');
    const running: ChildProcess[] = [];
    const serve = async (...args: string[]): Promise<Record<string, unknown>> => {
      const child = start(...args, '--json');
      running.push(child);
      return JSON.parse(await firstLine(child));
    };
    try {
      const peers = ['--peers', addresses.join(',')];
      const small = ['--segment-mebibytes', '16'];
      await Promise.all(
        ids.map((id, at) =>
          serve('scribe', '--dir', join(cluster, id), '--listen', addresses[at]!, ...peers, ...small),
        ),
      );
      const listen = `127.0.0.1:${port + 20}`;
      const worker = ['--id', 'hand', ...peers, '--listen', listen];
      const ready = await serve('worker', ...worker);
      assert.deepEqual(ready, {
        ready: true,
        id: 'hand',
        pid: running.at(-1)?.pid,
        client: listen,
        resp: null,
        http: null,
        admin: null,
      });
      const { workerId, clusterId } = await awaitLeader([listen]);
      assert.equal(workerId, 'hand');
      const status = JSON.parse((await scriptorium('status', '--json', ...peers)).stdout);
      assert.deepEqual([status.clusterId, status.leader, status.workers.length], [clusterId, 'hand', 1]);
      const nobody = `127.0.0.1:${port + 30}`;
      const named = await runHere('status', ...peers, '--workers', nobody);
      assert.match(named.stdout, /^cluster \S+ is NOT healthy; leader \S+, commit \d+/);
      assert.match(named.stdout, new RegExp(`^${nobody} +unreachable$`, 'm'));
    } finally {
      await Promise.all(
        running.map((child) => {
          const ended = once(child, 'close');
          child.kill('SIGTERM');
          return ended;
        }),
      );
    }
  });
});

describe('dev', { timeout: 300_000 }, () => {
  const folder = temporaryDirectory();
  const directory = join(folder, 'data');
  const file = join(directory, 'cluster.json');
  let basePort = 0;
  let dev: ChildProcess;
  let ready: Ready;

  const open = async (): Promise<void> => {
    const flags = ['--base-port', String(basePort), '--election-timeout-millis', '400'];
    dev = start('dev', '--json', '--dir', directory, ...flags);
    ready = JSON.parse(await firstLine(dev));
  };
  const status = async () => JSON.parse((await runHere('status', '--json', '--cluster', file)).stdout);

  before(async () => {
    basePort = await reservePortBlock();
    await open();
  });
  after(async () => {
    dev.kill('SIGKILL');
    await allGone(pidsOf(ready));
  });

  test('dev --json prints the id and the address of every server in one line', () => {
    assert.equal(ready.ready, true);
    assert.match(ready.clusterId, /^[\da-f]{32}$/);
    assert.deepEqual(
      ready.scribes.map(({ id, address, dir }) => [id, address, dir]),
      ['a', 'b', 'c'].map((id, position) => [id, `127.0.0.1:${basePort + 1 + position}`, join(directory, id)]),
    );
    assert.deepEqual(
      ready.workers.map(({ id, client }) => [id, client]),
      [
        ['w1', `127.0.0.1:${basePort + 20}`],
        ['w2', `127.0.0.1:${basePort + 30}`],
      ],
    );
    assert.ok(pidsOf(ready).every(isAlive));
  });

  test('R8: every server has the election timeout that dev was given', async () => {
    const { scribes, workers } = await status();
    const times = [...scribes, ...workers].map(({ electionTimeoutMillis }) => electionTimeoutMillis);
    assert.deepEqual([...new Set(times)], [400]);
    assert.equal(workers[0].heartbeatMillis, 80);
  });

  test('status names the leader and shows all scribes as ok', async () => {
    const reported = await status();
    assert.ok(ready.workers.some(({ id }) => id === reported.leader));
    assert.ok(reported.term >= 2);
    assert.ok(reported.appliedIndex >= 1);
    assert.deepEqual(
      reported.scribes.map((it: { scribeId: string; state: string }) => [it.scribeId, it.state]),
      [
        ['a', 'ok'],
        ['b', 'ok'],
        ['c', 'ok'],
      ],
    );
  });

  test('every worker reports on its admin port that it is ready', async () => {
    for (const { admin } of ready.workers) assert.equal((await fetch(`http://${admin}/readyz`)).status, 200);
  });

  test('the dashboard and top show the same leader as status', async () => {
    const { leader } = await status();
    const shown = (await (await fetch(`http://${ready.workers[0]!.admin}/cluster`)).json()) as OverviewText;
    assert.equal(shown.tiles[0]?.value, leader);
    const top = await scriptorium('top', '--once', '--cluster', file);
    assert.match(top.stdout, new RegExp(`Leader +${leader} `));
  });

  test('a second dev exits with 4 when its ports are taken', async () => {
    const { code, stderr } = await scriptorium('dev', '--dir', join(folder, 'second'), '--base-port', String(basePort));
    assert.equal(code, 4);
    assert.match(stderr, /^scriptorium: PORT_IN_USE: a: [^\n]+--base-port[^\n]+\n$/);
    assert.ok(!existsSync(join(folder, 'second')), 'no scribe has had the chance to join the first cluster');
  });

  test('dev does not start empty in a directory whose scribes have lost their data', async () => {
    const emptied = temporaryDirectory();
    const port = await reservePortBlock();
    await formatCluster(emptied, { a: `127.0.0.1:${port + 1}` });
    rmSync(join(emptied, 'a'), { recursive: true });
    const { code, stderr } = await scriptorium('dev', '--dir', emptied);
    assert.equal(code, 3);
    assert.match(stderr, /NOT_FORMATTED: the scribes a of .* have no data/);
  });

  test('dev keeps the ports of a cluster that has no cluster file yet', async () => {
    const begun = temporaryDirectory();
    const port = await reservePortBlock();
    await openLocalCluster({ directory: begun, basePort: port });
    const { stderr } = await scriptorium('dev', '--dir', begun, '--base-port', String(port + 1));
    assert.match(stderr, new RegExp(`was made with base port ${port}, not`));
  });

  test('dev refuses a base port other than the one that its directory was made with', async () => {
    const { code, stderr } = await scriptorium('dev', '--dir', directory, '--base-port', String(basePort + 1));
    assert.equal(code, 2);
    assert.match(stderr, new RegExp(`was made with base port ${basePort}, not ${basePort + 1}`));
  });

  test('dev stops all servers on SIGTERM, and continues the same log when it starts again', async () => {
    const client = await Client.connect({ workers: ready.workers.map((worker) => worker.client) });
    for (let turn = 0; turn < 5; turn += 1) await appendOne(client, `before ${turn}`);
    await client.close();
    const { clusterId, commitIndex, term } = await status();
    dev.kill('SIGTERM');
    const [code] = await once(dev, 'close');
    assert.equal(code, 0);
    assert.ok(!pidsOf(ready).some(isAlive));
    await open();
    assert.equal(ready.clusterId, clusterId);
    const after = await status();
    assert.ok(after.commitIndex >= commitIndex, `${after.commitIndex} ≥ ${commitIndex}`);
    assert.ok(after.term > term);
  });

  test('the servers end when dev is killed with SIGKILL, and the log survives', async () => {
    const client = await Client.connect({ workers: ready.workers.map((worker) => worker.client) });
    for (let turn = 0; turn < 5; turn += 1) await appendOne(client, `again ${turn}`);
    await client.close();
    const { commitIndex } = await status();
    dev.kill('SIGKILL');
    await allGone(pidsOf(ready));
    await open();
    assert.ok((await status()).commitIndex >= commitIndex);
    const compared = await succeedHere('verify', '--json', '--cluster', file);
    assert.equal(JSON.parse(compared).sound, true);
  });

  test('bench measures the cluster through a learner and leaves no key behind', async () => {
    const path = join(folder, 'report.json');
    const { leader } = await status();
    const workers = ready.workers.find(({ id }) => id !== leader)!.client;
    await succeed(
      'bench',
      '--workers',
      workers,
      '--workload',
      'set',
      '--seconds',
      '1',
      '--warmup-seconds',
      '0',
      '--queue-depth',
      '64',
      '--out',
      path,
    );
    const report = JSON.parse(readFileSync(path, 'utf8'));
    assert.equal(report.schema, 6);
    assert.equal(report.steps[0].load.workload, 'set');
    const { environment } = report;
    const [{ result }] = report.steps;
    assert.deepEqual(result.errors, {});
    assert.ok(result.acknowledged > 0);
    assert.ok(result.throughput > 0);
    const { p50, p90, p99, p999, max } = result.latencyMicros;
    assert.ok(0 < p50 && p50 <= p90 && p90 <= p99 && p99 <= p999 && p999 <= max);
    assert.equal(environment.node, process.version);
    assert.equal(environment.scribes, 3);
    assert.equal(typeof environment.writeMode, 'string');
    const redis = new Redis(`redis://${ready.workers[0]!.resp}`);
    assert.equal(await redis.dbsize(), 0);
    redis.disconnect();
  });
});

describe('dev on the directory of another state machine', { timeout: 300_000 }, () => {
  const logNamesMachine = (directory: string): Promise<unknown> =>
    until(
      'the log names its state machine',
      async () =>
        readFileSync(join(directory, 'a', 'segment-0000000000000001.log')).includes(KEY_VALUE_STORE.name) || undefined,
    );
  const takeSnapshot = (directory: string): Promise<unknown> =>
    succeedHere('snapshot', 'take', '--compact', '--cluster', join(directory, 'cluster.json'));

  for (const [evidence, leave] of [
    ['log', logNamesMachine],
    ['snapshot', takeSnapshot],
  ] as const)
    test(`dev exits with 2 when the ${evidence} belongs to another state machine`, async (context) => {
      const folder = temporaryDirectory();
      const port = String(await reservePortBlock());
      const flags = ['--dir', folder, '--base-port', port, '--scribe-count', '1', '--worker-count', '1'];
      // This variable of the command `worker` must not reach the workers of `dev`, which would then fail to start.
      const first = startWith({ SCRIPTORIUM_WORKER_ENGINE: 'absent' }, 'dev', ...flags);
      context.after(() => first.kill('SIGKILL'));
      await firstLine(first);
      await leave(folder);
      first.kill('SIGTERM');
      await once(first, 'close');
      const second = start('dev', ...flags, '--machine', 'scriptorium/logs');
      context.after(() => second.kill('SIGKILL'));
      await assert.rejects(firstLine(second), /ended with 2 .*: the log is for the state machine .* another --dir/s);
    });
});

// `dev` deploys the code of its state machine whenever a source file is saved, and keeps the state.

const TAKEN = /is deployed as saved/;

const counter = (labelFrom: string, onRestore = ''): string => `
  import { label } from '${labelFrom}';
  export default () => {
    let count: number = 0;
    return {
      apply: () => Buffer.from(String(++count)),
      read: () => Buffer.from(label + ' ' + count),
      snapshot: () => [Buffer.from(String(count))],
      restore([piece]) { ${onRestore}; count = Number(Buffer.from(piece)); },
    };
  };`;
const label = (text: string): string => `export const label = '${text}';`;

describe('dev with a state machine that is edited', { timeout: 300_000 }, () => {
  const folder = temporaryDirectory();
  const at = (name: string): string => join(folder, name);
  let basePort: number;
  let dev: ChildProcess;
  let notes: AsyncIterator<string[]>;
  let client: Client;

  function save(name: string, text: string): void {
    mkdirSync(dirname(at(name)), { recursive: true });
    writeFileSync(at(name), text);
  }

  async function startDev(): Promise<void> {
    const size = ['--scribe-count', '1', '--base-port', String(basePort)];
    dev = start('dev', '--dir', at('data'), '--machine', at('counter.ts'), ...size);
    notes = on(createInterface({ input: dev.stderr! }), 'line');
    await firstLine(dev);
    client = await Client.connect({ workers: [20, 30].map((offset) => `127.0.0.1:${basePort + offset}`) });
  }

  async function stopDev(): Promise<void> {
    await client.close();
    dev.kill('SIGTERM');
    assert.deepEqual(await once(dev, 'close'), [0, null]);
  }

  /** Waits until `dev` prints a matching line on its standard error. */
  async function says(pattern: RegExp): Promise<void> {
    while (!pattern.test((await notes.next()).value[0]));
  }

  const answer = async (): Promise<string> => Buffer.from(await client.read(Buffer.alloc(0))).toString();

  before(async () => {
    basePort = await reservePortBlock();
    save('counter.ts', counter('./label.js'));
    save('label.ts', label('first'));
    await startDev();
    await client.propose(Buffer.from('count'));
  });
  after(() => stopDev());

  test('dev deploys an imported file that is saved by a rename', async () => {
    save('label.ts.new', label('renamed'));
    renameSync(at('label.ts.new'), at('label.ts'));
    await says(TAKEN);
    assert.equal(await answer(), 'renamed 1');
  });

  test('dev reports the place of a syntax error', async () => {
    save('label.ts', 'export const = 1;');
    await says(/the old code goes on serving: .*label\.ts:1:14/);
  });

  test('the old code goes on serving when the new code cannot restore the state', async () => {
    save('label.ts', label('refused'));
    save('counter.ts', counter('./label.js', 'throw new Error("no migration")'));
    await says(/the old code goes on serving: .*no migration/);
    assert.equal(await answer(), 'renamed 1');
  });

  test('dev deploys the last of many saves of a file that was imported before its directory existed', async () => {
    save('counter.ts', counter('./texts/label.ts'));
    await says(/Could not resolve/);
    for (let version = 1; version <= 40; version++) {
      save('texts/label.ts', label(`save ${version}`));
      await client.propose(Buffer.from('count'));
      await new Promise((resolve) => setTimeout(resolve, 10)); // so that saves fall into a code upgrade
    }
    do await says(TAKEN);
    while ((await answer()) !== 'save 40 41');
  });

  test('a restarted dev deploys the code on the disk, even if a code upgrade replaced that code earlier', async () => {
    await stopDev();
    save('counter.ts', counter('./label.js'));
    save('label.ts', label('first'));
    await startDev();
    await says(TAKEN);
    assert.equal(await answer(), 'first 41');
  });
});

test('dev runs named machines', { timeout: 300_000 }, async (context) => {
  const folder = temporaryDirectory();
  const basePort = await reservePortBlock();
  writeFileSync(join(folder, 'counter.ts'), counter('./label.js'));
  writeFileSync(join(folder, 'label.ts'), label('first'));
  const dev = start(
    ...['dev', '--dir', join(folder, 'data'), '--base-port', `${basePort}`, '--json'],
    ...['--scribe-count', '1', '--worker-count', '1', '--election-timeout-millis', '5000'],
    ...['--serve', `counter=${join(folder, 'counter.ts')},quota=1GiB`],
    ...['--serve', 'logs=scriptorium/logs,shards=2', '--http-machine', 'logs'],
  );
  const closed = once(dev, 'close');
  context.after(() => dev.kill('SIGTERM') && closed);
  const notes = on(createInterface({ input: dev.stderr! }), 'line');
  const [worker] = JSON.parse(await firstLine(dev)).workers;
  await using client = await Client.connect({ workers: [worker.client] });
  const patient = { deadlineMillis: 120_000 };

  await context.test("the worker's HTTP port keeps each log in the shard of its name", async () => {
    const logs = await client.machine('logs', patient);
    assert.notEqual(logs.shard('a'), logs.shard('d'));
    for (const name of ['a', 'd']) {
      const request = { method: 'PUT', headers: { 'content-type': 'text/plain' }, body: name };
      const create = async () => (await fetch(`http://${worker.http}/v1/stream/${name}`, request)).ok || undefined;
      await until(`the stream ${name}`, create, patient.deadlineMillis);
      const texts = [];
      for await (const { bytes } of new NamedLogs(logs.shard(name), patient).log(name).read())
        texts.push(Buffer.from(bytes).toString());
      assert.deepEqual(texts, [name]);
    }
  });

  await context.test('a saved file is deployed to its machine', async () => {
    writeFileSync(join(folder, 'label.ts'), label('second'));
    while (!TAKEN.test((await notes.next()).value[0]));
    const [shard] = (await client.machine('counter', patient)).shards;
    assert.equal(Buffer.from(await shard!.read(Buffer.alloc(0), patient)).toString(), 'second 0');
  });
});
