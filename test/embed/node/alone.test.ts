/** Tests a real embedded node without peers: calls, leader tasks, stopping, and its effect on the host process. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { on } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../src/base/log.ts';
import { startNode } from '../../../src/index.ts';
import { residentBytes } from '../../../src/node/machine/memory/process-memory.ts';
import { temporaryDirectory, writeTree } from '../../harness/temporary.ts';
import { block, deferred, LONG_DEADLINE, start, TALLY } from './rig.ts';
import tally from './tally.ts';

const directory = temporaryDirectory();

test('a node without peers', async (context) => {
  await using node = await startNode({ directory, machine: tally, logger: silentLogger });
  await node.ready();

  await context.test("returns a command's result with the type that the machine declares", async () => {
    assert.equal((await node.commands.tick(undefined, LONG_DEADLINE)) satisfies number, 1);
  });

  await context.test('rejects a refused or invalid command with all fields of the error', async () => {
    await assert.rejects(node.commands.refuse(), { name: 'Refusal', code: 'NO' });
    // @ts-expect-error: it takes a number
    await assert.rejects(node.commands.order('1'), {
      code: 'INVALID_INPUT',
      issues: [{ message: 'no number', path: [] }],
    });
  });

  await context.test('answers a query that is sent together with a failing query', async () => {
    const wrong = node.read(Buffer.of(255));
    const beside = node.queries.count();
    await assert.rejects(wrong, { name: 'ScriptoriumError', code: 'COMMAND_FAILED' });
    assert.equal(await beside, 1);
  });

  await context.test('keeps a second node from starting in its directory', async () => {
    await assert.rejects(start({ directory }), { code: 'LOCKED', outcome: 'not-executed' });
  });

  await context.test('cannot be started with an option that is a function', async () => {
    await assert.rejects(start({ directory, zone: (() => {}) as never }), { code: 'BAD_OPTION' });
  });

  await context.test('stores an out-of-line value and reads it back', async () => {
    const log = node.logs.log('large');
    const bytes = randomBytes(2 ** 21);
    await log.append(bytes);
    for await (const record of log.follow()) return assert.ok(bytes.equals(record.bytes));
  });

  await context.test("does not time a call out because the application's event loop was blocked", async () => {
    const sent = node.commands.tick(undefined, { deadlineMillis: 2000 });
    await setImmediate();
    const unsent = node.queries.count(undefined, { deadlineMillis: 2000 });
    block(3100);
    assert.deepEqual([await sent, await unsent], [2, 2]);
  });

  await context.test("does not count the application's memory a second time, as state", async () => {
    const needed = async (): Promise<number> => {
      block(300); // The meter samples four times a second, after it has answered a call.
      for (let call = 0; call < 2; call++) await node.queries.count();
      const { share, limitBytes } = (await node.status()).worker!.memory!;
      return share * limitBytes;
    };
    const ballast = Buffer.alloc(2 ** 28, 1);
    const beyond = (await needed()) - residentBytes();
    assert.ok(beyond < ballast.length / 2, `${beyond} bytes beyond what the process has`);
  });

  await context.test('restarts a leader task that has thrown, and raises an alarm', async () => {
    const alarms = on(node, 'alarm');
    const ending = new AbortController();
    let runs = 0;
    await node.whileLeader(() => (++runs < 3 ? assert.fail('no mail') : ending.abort()), { signal: ending.signal });
    const code = 'failing-leader-task';
    for await (const [alarm] of alarms) {
      if (alarm.code !== code) continue; // A busy host may raise other alarms.
      assert.deepEqual([runs, alarm.detail, alarm.isOver], [3, 'no mail', false]);
      break;
    }
    assert.ok((await node.status()).worker?.alarms?.some((one) => one.code === code));
  });

  await context.test('ends all consumer loops at a stop, and serves their handlers until they finish', async () => {
    await node.commands.order(7);
    const allBegun = deferred();
    const stopping = deferred();
    let begun = 0;
    const handle = async (): Promise<void> => {
      if (++begun === 6) allBegun.resolve();
      await stopping.promise;
      for (let call = 0; call < 10; call++) await node.commands.tick(undefined, LONG_DEADLINE);
    };
    const each = async <Item>(items: AsyncIterable<Item>, use: (item: Item) => unknown = handle) => {
      for await (const item of items) await use(item);
    };
    const { jobs } = node.logs;
    const idle = node.logs.log('idle');
    const loops = Promise.all([
      jobs.group('work').work(handle),
      each(jobs.group('consume').consume(), (message) => handle().then(() => message.ack())),
      each(jobs.follow()),
      each(node.logs.follow({ prefix: 'jobs' })),
      each(node.watch.count()),
      node.whileLeader(handle),
      each(idle.group('consume').consume()),
      idle.group('receive').receive({ waitMillis: 600_000 }),
      ...Array.from({ length: 200 }, () => each(idle.follow())),
    ]);
    await allBegun.promise;
    const stopped = node.stop({ drainMillis: 600_000 });
    assert.equal((await node.status()).notReady, 'the node is stopping');
    stopping.resolve();
    await Promise.all([loops, stopped]);
    await assert.rejects(node.queries.count(), { code: 'CLOSED', outcome: 'not-executed' });
    await assert.rejects(each(jobs.follow()), { code: 'CLOSED' });
  });
});

test('a program that restarts the node and then stops it', async (context) => {
  const preload = join(writeTree({ 'preload.cjs': "require('fs').writeSync(1, 'loaded ')" }), 'preload.cjs');
  const program = `import { startNode } from '${new URL('../../../src/index.js', import.meta.url)}';
    const node = await startNode({ directory: '${directory}', machine: new URL('${TALLY}') });
    await node.ready();
    for (const group of ['work', 'consume']) console.log((await node.logs.jobs.group(group).status()).pending);
    const tick = () => node.commands.tick(undefined, { deadlineMillis: 60_000 });
    const first = tick();
    const endless = (async () => { for (;;) await tick(); })().catch(({ code, outcome }) => code + ' ' + outcome);
    node.onStop(() => { throw new Error('no server'); });
    await node.stop({ drainMillis: 600_000 });
    console.log(await first, await endless);`;
  const flags = ['--expose-gc', '-r', preload, '--input-type=module', '-e', program];
  const { status, stdout, stderr } = spawnSync(process.execPath, flags, { encoding: 'utf8', timeout: 120_000 });
  await context.test('gets answers to the calls before the stop, runs its preload once, and exits by itself', () => {
    assert.deepEqual([status, stdout], [0, 'loaded 0\n0\n63 CLOSED not-executed\n'], stderr);
  });
  await context.test('prints only warnings, among them the error of an onStop function', () => {
    assert.match(
      stderr,
      /^(\{"level":40,.*"name":"scriptorium".*\n)+$/,
      'only warnings are printed; a busy host may add some',
    );
    assert.match(stderr, /"error":"no server","msg":"an onStop callback threw an error"/);
  });
});
