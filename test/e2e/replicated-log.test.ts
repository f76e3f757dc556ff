/** The store of docs/guides/replicated-log.md, as real processes that are killed: on one disk, and on three hosts. */
import assert from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { Client, type Log, ReplicatedLog } from '../../src/index.ts';
import { DurableLog } from '../../src/journal.ts';
import { NamedLogs } from '../../src/logs.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { compile } from '../cli/document-programs.ts';
import { Model } from '../contract/model.ts';
import { Application } from '../harness/application.ts';
import { rotation } from '../harness/rotation.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { fileOn } from '../manual/snippets.ts';

const SECRET = 's'.repeat(32);
const KEYS = 32;
/** More than the store appends between two snapshots. */
const WRITES_IN_PHASE = 1100;
const LONG_MILLIS = 120_000;

const files = ['durable-map.ts', 'serve.ts', 'one-disk.ts', 'three-hosts.ts'];
const project = await compile(
  Object.fromEntries(files.map((name) => [name, fileOn('guides/replicated-log.md', name)])),
);

class Host {
  readonly directory = temporaryDirectory();
  readonly application: Application;
  readonly #port: number;

  constructor(context: TestContext, program: string, port: number, environment = {}) {
    const command = [process.execPath, join(project, 'dist', program)];
    this.#port = port;
    this.application = new Application(context, this.directory, port, command, { PORT: port, ...environment }).start();
  }

  /** Resolves with the body of the response, or with undefined if the request has failed. */
  async ask(method: string, key: number, body?: string): Promise<string | undefined> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.#port}/${key}`, { method, ...(body && { body }) });
      const text = await response.text();
      return response.ok ? text : undefined;
    } catch {
      return undefined;
    }
  }
}

/** One caller for each key sets it to ever higher numbers, at whichever host is the writer. */
class Load {
  writer: Host;
  readonly #acknowledged: number[] = Array(KEYS).fill(0);
  readonly #callers: Promise<void>[];
  #isStopped = false;

  constructor(context: TestContext, writer: Host) {
    this.writer = writer;
    this.#callers = this.#acknowledged.map((_, key) => this.#write(key));
    context.after(() => this.stop());
  }

  async #write(key: number): Promise<void> {
    while (!this.#isStopped) {
      const value = `${this.#acknowledged[key]! + 1}`;
      const set = async () => (this.#isStopped ? null : await this.writer.ask('PUT', key, value));
      if ((await until('a write', set, LONG_MILLIS)) === '') this.#acknowledged[key]!++;
    }
  }

  get #count(): number {
    return this.#acknowledged.reduce((sum, value) => sum + value);
  }

  async more(): Promise<void> {
    const wanted = this.#count + WRITES_IN_PHASE;
    await until('further writes', () => this.#count >= wanted || undefined, LONG_MILLIS);
  }

  async verify(host: Host): Promise<void> {
    for (let key = 0; key < KEYS; key++) {
      const acknowledged = this.#acknowledged[key]!;
      const found = Number(await until('a read', () => host.ask('GET', key), LONG_MILLIS));
      assert.ok(
        found >= acknowledged && found <= this.#acknowledged[key]! + 1,
        `${key}: ${found}, not ${acknowledged}`,
      );
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#callers);
  }
}

async function assertTrimmed(log: Pick<Log, 'status' | 'loadSnapshot'>): Promise<void> {
  assert.ok((await log.status()).firstIndex > 1000);
  assert.ok((await log.loadSnapshot())!.byteLength > 0);
}

test("the guide's store on one disk keeps every acknowledged write through kill -9", async (context) => {
  const host = new Host(context, 'one-disk.js', (await freePorts(1))[0]!);
  await host.application.answer('POST');
  const load = new Load(context, host);
  for (let kills = 0; kills < 2; kills++) {
    await load.more();
    await host.application.end('SIGKILL');
    host.application.start();
    await load.verify(host);
    await host.application.answer('POST');
  }
  await load.stop();
  await host.application.end('SIGKILL');
  await using log = await DurableLog.openReadOnly({ directory: join(host.directory, 'data/map') });
  await assertTrimmed(log);
});

test("the guide's store returns the bytes that it was given, even if they are not text", async (context) => {
  const [port] = await freePorts(1);
  await new Host(context, 'one-disk.js', port!).application.answer('POST');
  const url = `http://127.0.0.1:${port}/bytes`;
  const body = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  assert.ok((await fetch(url, { method: 'PUT', body })).ok);
  assert.deepEqual(new Uint8Array(await (await fetch(url)).arrayBuffer()), body);
});

test("the guide's store and the contract of a log survive kill -9 of each of three hosts, and a lost disk", async (context) => {
  const ports = await freePorts(6);
  const peers = ports.slice(3).map((port) => `127.0.0.1:${port}`);
  const hosts = peers.map(
    (ADDRESS, at) => new Host(context, 'three-hosts.js', ports[at]!, { ADDRESS, PEERS: peers.join(), SECRET }),
  );
  await hosts[0]!.application.answer('POST');
  const load = new Load(context, hosts[0]!);
  await using client = await Client.connect({ workers: peers, secret: SECRET });
  const logs = new NamedLogs(client, { deadlineMillis: LONG_MILLIS });
  const model = new Model(new Random(rotation.seed));

  /** Makes the model's calls for as long as `fault` runs. */
  async function underModel(fault: () => Promise<void>): Promise<void> {
    let isDone = false;
    const exercise = async (): Promise<void> => {
      while (!isDone) await model.exercise(logs.log('contract'), 10);
    };
    const ended = (): void => {
      isDone = true;
    };
    await Promise.all([exercise(), fault().finally(ended)]);
  }

  // Each round kills the writer, and makes the next host the writer. The leader is one of the three, and changes only when
  // it is killed. So it is killed at least once. A killed host is away for longer than one snapshot.
  await load.more();
  for (const losesDisk of [false, false, false, true]) {
    const killed = load.writer;
    await underModel(async () => {
      await killed.application.end('SIGKILL');
      if (losesDisk) rmSync(join(killed.directory, 'data'), { recursive: true });
      load.writer = hosts[(hosts.indexOf(killed) + 1) % hosts.length]!;
      await load.writer.application.answer('POST');
    });
    await load.more();
    killed.application.start();
    await underModel(() => load.verify(killed));
    assert.equal(await killed.ask('PUT', 0, '0'), undefined, 'only the writer may write');
  }
  await load.stop();
  for (const host of hosts) await load.verify(host);
  await assertTrimmed(logs.log('main'));
});

test('a cluster of one keeps the contract across a restart, and closing it ends its followers', async () => {
  const options = { directory: temporaryDirectory(), address: `127.0.0.1:${(await freePorts(1))[0]}` };
  const model = new Model(new Random(rotation.seed));
  for (let starts = 0; starts < 2; starts++) {
    const log = await ReplicatedLog.open(options);
    await model.exercise(log, 100).finally(async () => {
      const followed = log.follow({ from: (await log.status()).lastIndex + 1 }).next();
      await log.close();
      assert.equal((await followed).done, true);
    });
    await assert.rejects(log.append(Buffer.of()), { code: 'CLOSED' });
  }
});

test('close keeps the earlier append, refuses a later one, and does not wait for a suspended follower', async () => {
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (...line: unknown[]) => void warnings.push(line) };
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const log = await ReplicatedLog.open({ directory: temporaryDirectory(), address, logger });
  await Promise.all([log.append(Buffer.from('one')), log.follow().next()]);
  const calls = [log.append(Buffer.from('two')), log.close()];
  await Promise.all([...calls, assert.rejects(log.append(Buffer.from('late')), { code: 'CLOSED' })]);
  assert.doesNotMatch(JSON.stringify(warnings), /have not finished/);
});

test('open refuses a machine, and frees its port when the wait for the peers is aborted', async () => {
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const options = { directory: temporaryDirectory(), address: peers[0]!, peers, secret: SECRET };
  await assert.rejects(ReplicatedLog.open({ ...options, machine: {} } as never), { code: 'BAD_OPTION' });
  for (let starts = 0; starts < 2; starts++)
    await assert.rejects(ReplicatedLog.open({ ...options, signal: AbortSignal.abort() }), {
      code: 'DEADLINE_BEFORE_SEND',
    });
});

test('open refuses the directory of a DurableLog, and adds nothing to it', async () => {
  const directory = temporaryDirectory();
  await (await DurableLog.open({ directory, create: true })).close();
  const names = readdirSync(directory);
  const opened = ReplicatedLog.open({ directory, address: `127.0.0.1:${(await freePorts(1))[0]}` });
  await assert.rejects(opened, { code: 'WRONG_IDENTITY', message: /importFrom/ });
  assert.deepEqual(readdirSync(directory), names);
});
