/** Tests the calls of a real worker with a real scribe, including after its state machine dies and after a stop. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it, type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../../src/base/log.ts';
import { Client } from '../../../src/node/client/client.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import { launchWorker, type WorkerNodeOptions } from '../../../src/start-worker.ts';
import { startRig } from '../../harness/cluster.ts';
import { writeTree } from '../../harness/temporary.ts';
import { ask, seatCluster } from './seat-cluster.ts';

const RECORDER = new URL('../machine/machines/recorder.js', import.meta.url);
/** Far longer than the test may take. */
const TIMEOUT = { deadlineMillis: 600_000 };

async function start(context: TestContext, host = '127.0.0.1', more: Partial<WorkerNodeOptions> = {}) {
  const rig = await startRig(context, { host });
  return await rig.startWorker('w1', { machine: { module: RECORDER, settings: { prefix: '#' } }, ...more });
}

test('a worker refuses invalid ids and addresses before it starts', async () => {
  const good = {
    workerId: 'w1',
    clusterId: 'c1'.repeat(16),
    scribes: ['127.0.0.1:7101'],
    host: '127.0.0.1',
    port: 1,
    machine: { module: RECORDER },
  };
  for (const bad of [{ workerId: 'w 1' }, { clusterId: 'c1' }, { scribes: [] }, { scribes: ['nowhere'] }]) {
    const [option] = Object.keys(bad);
    const refused = { code: 'BAD_OPTION', message: new RegExp(`^${option}: `) };
    await assert.rejects(launchWorker({ ...good, ...bad }), refused);
  }
});

test('a caller that changes its list of commands while it waits gets the results of what it sent', async (context) => {
  const worker = await start(context);
  const commands = ['one', 'two'].map((text) => Buffer.from(text));
  const proposed = worker.proposeBatch(commands, TIMEOUT);
  commands.length = 0;
  const { results } = await proposed;
  assert.equal(results.length, 2);
  assert.ok(
    results.every((result) => Buffer.isBuffer(result)),
    'a leader and a client return the same type',
  );
  await worker.propose(Buffer.from('three'), TIMEOUT);
});

test('an alarm is logged as an error while the worker runs, but not once the worker refuses calls', async (context) => {
  const errors: string[] = [];
  const logger = { ...silentLogger, error: (_: object, message: string) => void errors.push(message) };
  const worker = await start(context, undefined, { logger });
  const kind = { code: 'failing-mail', severity: 'bad', costs: 'mail waits', remedy: 'mend the relay' } as const;
  worker.alarms.raise(kind, 'while running', { key: 'first' });
  const stopped = worker.kill();
  worker.alarms.raise(kind, 'while stopping', { key: 'second' });
  await stopped;
  assert.deepEqual(errors, ['while running']);
});

test('an invalid signal rejects the call instead of throwing synchronously', async (context) => {
  const worker = await start(context);
  const signal = new AbortController() as unknown as AbortSignal;
  const rejected = worker.propose(Buffer.from('one'), { signal }).then(
    () => false,
    () => true,
  );
  assert.ok(await rejected);
});

const read = async (worker: WorkerNode, query: string): Promise<string> =>
  Buffer.from(await worker.read(Buffer.from(query), TIMEOUT)).toString();

test('R19 M05: after a query that killed the state machine, reads see every acknowledged command', async (context) => {
  const worker = await start(context);
  const { index } = await worker.propose(Buffer.from('one'), TIMEOUT);
  await assert.rejects(read(worker, 'exit'), { code: 'STATE_MACHINE_FAILED' });
  assert.match(await read(worker, ''), new RegExp(`^${index}/.*:one$`));
});

test('M06: a worker survives repeated fatal queries, each of which kills its state machine once', async (context) => {
  const worker = await start(context);
  const ended = worker.failed.then(() => assert.fail('the worker gave up'));
  const { index } = await worker.propose(Buffer.from('one'), TIMEOUT);
  const incarnations = new Set([worker.status().incarnation]);
  for (const query of ['exit a', 'exit b', 'exit c', 'exit d', 'exit a', 'exit b', 'exit c', 'exit d']) {
    await Promise.race([ended, assert.rejects(read(worker, query), { code: 'STATE_MACHINE_FAILED' })]);
    assert.match(await Promise.race([ended, read(worker, '')]), new RegExp(`^${index}/.*:one$`));
    incarnations.add(worker.status().incarnation);
  }
  assert.equal(incarnations.size, 5);
});

test('C12: a stopping or stopped worker refuses calls at once, as not executed', async (context) => {
  const worker = await start(context);
  await worker.propose(Buffer.from('one'), TIMEOUT);
  const before = [worker.stop(), worker.stop()];
  const closed = { code: 'CLOSED', outcome: 'not-executed' };
  await assert.rejects(worker.propose(Buffer.from('two'), TIMEOUT), closed);
  await Promise.all(before);
  await assert.rejects(worker.proposeBatch([Buffer.from('two')], TIMEOUT), closed);
  await assert.rejects(read(worker, ''), closed);
});

test('a worker serves on an IPv6 address, and reports that address in its status', async (context) => {
  const worker = await start(context, '::1');
  await worker.propose(Buffer.from('one'), TIMEOUT);
  assert.match(worker.address, /^\[::1\]:\d+$/);
  await using client = await Client.connect({ workers: [worker.address] });
  assert.equal((await client.status()).leader?.address, worker.address);
});

test("a state machine's error reaches every caller with its code, and the log with its line", async (context) => {
  const folder = writeTree({
    'rules.ts': `export function sell(): never {
      throw Object.assign(new Error('it is sold'), { code: 'NO_LEADER' }); }`,
    'seats.ts': `import { sell } from './rules.ts'; export default () => ({ apply: sell, read: sell });`,
  });
  const logged: unknown[] = [];
  const warn = (fields: object): void => void ('place' in fields && logged.push(fields.place));
  const machine = { module: pathToFileURL(join(folder, 'seats.ts')) };
  const worker = await start(context, undefined, { machine, logger: { ...silentLogger, warn } });
  await using client = await Client.connect({ workers: [worker.address] });
  const command = Uint8Array.of(1);
  for (const service of [worker, client]) {
    const errors = [
      await service.propose(command, TIMEOUT).catch((error) => error),
      (await service.proposeBatch([command, command], TIMEOUT)).results[1],
      await service.read(command, TIMEOUT).catch((error) => error),
    ];
    for (const { code, message, cause } of errors)
      assert.deepEqual([code, message, cause.code], ['COMMAND_FAILED', 'it is sold', 'NO_LEADER']);
  }
  assert.deepEqual(logged, [`${join(folder, 'rules.ts')}:2`]);
});

// Synthetic load is logged like commands, but no reader of commands sees it, and it must not fill the disks for good.

const bytes = (text: string): Buffer => Buffer.from(text);

async function clientOf(context: TestContext, worker: WorkerNode): Promise<Client> {
  const client = await Client.connect({ workers: [worker.address], responseTimeoutMillis: 60_000 });
  context.after(() => client.close());
  return client;
}

describe('synthetic load', () => {
  it('is durable, and neither the state machine nor the change feed sees it', async (context) => {
    const { scribe, contacts, startWorker } = await seatCluster(context);
    const worker = await startWorker();
    const client = await clientOf(context, worker);
    await client.ready(TIMEOUT);
    const [one, , two] = await Promise.all([
      client.proposeSynthetic(bytes('1A'), TIMEOUT),
      client.propose(bytes('1B'), TIMEOUT),
      client.proposeSynthetic(bytes('1C'), TIMEOUT),
    ]);
    assert.deepEqual([two.index, two.result.length], [one.index + 1, 0]);
    assert.ok(scribe.status().durableIndex >= two.index);
    assert.deepEqual(await Promise.all(['1A', '1B', '1C'].map((seat) => ask(worker, seat))), [
      'false',
      'true',
      'false',
    ]);
    const fed: string[] = [];
    for await (const { command } of committedCommands({ clusterId: contacts.clusterId, scribes: contacts.scribes }))
      fed.push(Buffer.from(command).toString());
    assert.deepEqual(fed, ['1B']);
  });

  it('is refused by a cluster that takes no snapshots, unless `evenIfFull` is set', async (context) => {
    const { startWorker } = await seatCluster(context);
    const client = await clientOf(context, await startWorker({}, { snapshotLogBytes: 0 }));
    await assert.rejects(client.proposeSynthetic(bytes('x'), TIMEOUT), {
      code: 'SNAPSHOT_REFUSED',
      outcome: 'not-executed',
    });
    await client.proposeSynthetic(bytes('x'), { ...TIMEOUT, evenIfFull: true });
  });
});
