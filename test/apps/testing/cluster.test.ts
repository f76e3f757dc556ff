/** Tests `testCluster` and its clock, with state machines that are imported or given by URL. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { ServiceFactory } from '../../../src/service.ts';
import { testCluster } from '../../../src/testing.ts';
import { writeTree } from '../../harness/temporary.ts';
import metronome from './machines/metronome.ts';
import restless from './machines/restless.ts';

const YEAR_MILLIS = 365 * 86_400_000;

test('a test cluster', async (context) => {
  const cluster = await testCluster(metronome);
  context.after(cluster.close);
  const { commands, queries } = cluster.client;
  const start = cluster.clock.now;
  const years = async () => (await queries.ticks()).map((millis) => (millis - start) / YEAR_MILLIS);
  await context.test('fires timers at their exact times, over years and across a failover', async () => {
    await commands.tick(YEAR_MILLIS);
    await cluster.clock.advance(YEAR_MILLIS - 1);
    assert.deepEqual(await years(), [0]);
    await cluster.clock.advance(1);
    assert.deepEqual(await years(), [0, 1]);
    await cluster.killLeader();
    await cluster.clock.advance(3.5 * YEAR_MILLIS);
    assert.deepEqual(await years(), [0, 1, 2, 3, 4]);
    assert.equal(cluster.clock.now, start + 4.5 * YEAR_MILLIS);
  });
  await context.test('refuses to move its clock backwards', async () => {
    await assert.rejects(cluster.clock.advance(-1), { code: 'BAD_OPTION' });
  });
  await context.test('has a client that infers and checks the types of inputs', async () => {
    // @ts-expect-error: the type of the input is inferred from the definition
    await assert.rejects(commands.tick('soon'), { code: 'INVALID_INPUT' });
  });
});

test('advancing the clock', async (context) => {
  const cluster = await testCluster(restless);
  context.after(cluster.close);
  const start = cluster.clock.now;
  await context.test('stops at a timer that throws, and reports the error', async () => {
    await cluster.client.commands.hurry();
    const failure = { code: 'COMMAND_FAILED', message: /stumble: .*too early \(restless\.[jt]s:\d+\)/ };
    await assert.rejects(cluster.clock.advance(5000), failure);
    assert.equal(cluster.clock.now, start + 10);
  });
  await context.test('runs a chain of timers without delays to its end', async () => {
    await cluster.client.commands.step(20);
    await cluster.clock.advance(1000);
    assert.equal((await cluster.client.failedTimers.list().next()).done, true);
    assert.equal(await cluster.client.queries.steps(), 21);
  });
  await context.test('fails if a chain of timers without delays never ends', async () => {
    await cluster.client.commands.step(Number.MAX_SAFE_INTEGER);
    await assert.rejects(cluster.clock.advance(1), { code: 'STATE_MACHINE_FAILED', message: /without delay/ });
  });
});

test('a test cluster with a byte-level state machine', async (context) => {
  const directory = writeTree({
    'echo.ts': `export default ({ step }: { step: number }) => { let count: number = 0;
      return { apply: (_, entry) => Buffer.from((count += step) + ' ' + entry.timestampMillis), read: (query) => query }; };`,
  });
  const before = tmpdir();
  context.after(() => Object.assign(process.env, { TMPDIR: before }));
  Object.assign(process.env, { TMPDIR: directory });
  const cluster = await testCluster(pathToFileURL(join(directory, 'echo.ts')), { settings: { step: 10 } });
  context.after(cluster.close);
  await context.test("advances the machine's time without sending it a command", async () => {
    await cluster.clock.advance(YEAR_MILLIS);
    const { result } = await cluster.service.propose(new Uint8Array(0));
    assert.equal(Buffer.from(result).toString(), `10 ${cluster.clock.now}`);
  });
  await context.test('interrupts a failover and removes its files when it closes', async () => {
    assert.equal(readdirSync(directory).length, 2);
    const interrupted = assert.rejects(cluster.killLeader(), { code: 'CLOSED' });
    await cluster[Symbol.asyncDispose]();
    await interrupted;
    assert.deepEqual(readdirSync(directory), ['echo.ts']);
  });
});

test('testCluster refuses a machine that workers cannot load', async () => {
  await assert.rejects(
    testCluster(new URL('./machines/shop.js', import.meta.url)),
    /shop\.js cannot be loaded: it exports no state machine/,
  );
  await assert.rejects(testCluster((() => ({})) as never), /not made by defineMachine/);
  await assert.rejects(testCluster('./shop.ts' as never), /give the URL of its module/);
});

test("a user's service is woken as soon as the clock reaches its time", async (context) => {
  const woken: number[] = [];
  const alarm: ServiceFactory = ({ wakeAt, loggedMillis }) => {
    wakeAt(loggedMillis() + YEAR_MILLIS);
    return { wake: async () => void woken.push(loggedMillis()) };
  };
  const cluster = await testCluster(metronome, { services: { alarm } });
  context.after(cluster.close);
  await cluster.clock.advance(YEAR_MILLIS - 1);
  await cluster.clock.advance(1);
  await turn();
  assert.deepEqual(woken, [cluster.clock.now]);
});
