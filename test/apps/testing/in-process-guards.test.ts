/** Tests that the guards of `testMachine` hold while a machine's code runs, and leave no trace at any other time. */
import assert from 'node:assert/strict';
import cryptoModule, * as cryptoImports from 'node:crypto';
import fs, * as fsImports from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import { env } from 'node:process';
import { test } from 'node:test';
import timers from 'node:timers';
import timerPromises, * as timerImports from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import util from 'node:util';
import v8 from 'node:v8';
import { builtIns } from '../../../src/apps/typed/guards/built-ins.ts';
import { defineMachine } from '../../../src/machine.ts';
import { testMachine } from '../../../src/testing.ts';
import { writeTree } from '../../harness/temporary.ts';
import unruly from './machines/unruly.ts';

process.env.TZ = 'Asia/Tokyo';
process.env.PRICE = '5';

/** Runs `work` as a command. */
const inCommand = (work: () => unknown): Promise<unknown> =>
  testMachine(
    defineMachine({ name: 'one', state: () => ({}), commands: (command) => ({ run: command(work) }) }),
  ).commands.run();

const OWNERS: readonly object[] = [
  ...builtIns(),
  ...[globalThis, console, process.hrtime, performance, Object.getPrototypeOf(performance), Event.prototype],
  ...[cryptoImports, cryptoModule, Object.getPrototypeOf(crypto), timers, timerImports, timerPromises],
  ...[assert, os, util, util.types, v8, net.Server.prototype],
];

/** Every key, value, accessor and attribute of the objects that a guard could touch. */
const globals = (): unknown[] => [
  process.env,
  env,
  process.stdout.write,
  process.stderr.write,
  ...OWNERS.flatMap((owner) => [
    Object.isExtensible(owner),
    ...Reflect.ownKeys(owner).flatMap((key) => [key, ...Object.values(Object.getOwnPropertyDescriptor(owner, key)!)]),
  ]),
];

function assertUnchanged(before: readonly unknown[]): void {
  const after = globals();
  const at = before.findIndex((item, position) => !Object.is(item, after[position]));
  assert.deepEqual([at, after.length], [-1, before.length], util.inspect(after.slice(Math.max(0, at - 2), at + 1)));
}

test('calls that return, throw or are refused leave every global as it was', async () => {
  // Node.js defines some globals when they are first read.
  for (const name of Object.getOwnPropertyNames(globalThis)) Reflect.get(globalThis, name);
  Reflect.get(cryptoModule, 'pseudoRandomBytes');
  globals();
  const before = globals();
  const tested = testMachine(unruly);
  assertUnchanged(before);
  for (const name of ['isEntryTime', 'local', 'refuse', 'crash', 'id', 'later'] as const) {
    await tested.commands[name]().catch(() => {});
    assertUnchanged(before);
  }
  await assert.rejects(tested.commands.deposit('constructor'));
  await assert.rejects(tested.queries.now());
  await tested.restart();
  await tested.deploy(unruly);
  assertUnchanged(before);
});

test('a machine has UTC, while the test keeps its own time zone', async () => {
  assert.deepEqual(await testMachine(unruly).commands.local(), ['2030-01-01T00:00:00.000Z', 0, '1,234.5']);
  assert.equal(new Date(0).getHours(), 9);
});

test('a refusal by a guard names the line of the machine', async () => {
  const { commands, queries } = testMachine(unruly);
  for (const call of [commands.id, commands.webId, commands.uptime, commands.later, commands.sleep, queries.now])
    await assert.rejects(call(), { code: 'COMMAND_FAILED', message: /is not available in .*\(unruly\.[jt]s:\d+\)$/ });
  await assert.rejects(
    inCommand(() => void fetch('http://127.0.0.1:1')),
    /fetch\(\) would differ/,
  );
});

test("a machine's own code cannot read its host, and a library sees an empty environment", async () => {
  for (const read of [() => process.env.PRICE, () => env.PRICE, () => ({ ...env }), () => process.pid])
    await assert.rejects(inCommand(read), { code: 'COMMAND_FAILED', message: /process\.(env|pid) would differ/ });
  const folder = writeTree({ 'node_modules/prices/index.mjs': 'export const price = () => process.env.PRICE;' });
  const { price } = await import(pathToFileURL(`${folder}/node_modules/prices/index.mjs`).href);
  assert.deepEqual([await inCommand(() => price()), price()], [undefined, '5']);
});

test('a write to a built-in object is undone, and fails its command', async () => {
  const tested = testMachine(unruly);
  const failure = { code: 'COMMAND_FAILED', message: /Cannot add property cents.*keep such names in a Map$/ };
  await assert.rejects(tested.commands.deposit('constructor'), failure);
  assert.deepEqual([tested.state().count, 'cents' in Object], [0, false]);
  const { max } = Math;
  await assert.rejects(
    inCommand(() => void Object.assign(Math, { max: Math.min })),
    /read only property 'max'/,
  );
  assert.equal(Math.max, max);
});

test("the test's own mocks of built-in objects stay, and do not reach the guards", async (context) => {
  const tested = testMachine(unruly);
  await tested.commands.add(1);
  context.mock.method(Math, 'random', () => 4);
  context.mock.method(Date, 'now', () => 4);
  assert.ok((await tested.commands.draw()) < 1);
  assert.equal(await tested.commands.isEntryTime(), true);
  assert.deepEqual([Math.random(), Date.now()], [4, 4]);
});

test('a machine works under fake timers, which keep working', async (context) => {
  // The types of Node.js 20 lack the form of `enable` that takes options.
  (context.mock.timers.enable as (options: object) => void)({ now: 5000 });
  const tested = testMachine(unruly);
  assert.equal(await tested.commands.isEntryTime(), true);
  await tested.clock.advance(1000);
  await assert.rejects(tested.commands.later(), /setTimeout is not available/);
  const ring = context.mock.fn();
  setTimeout(ring, 10);
  context.mock.timers.tick(10);
  assert.deepEqual([ring.mock.callCount(), Date.now(), tested.clock.now], [1, 5010, 6000]);
});

test("a mock of one of Node's modules does not get into its named imports", async (context) => {
  const { existsSync } = fsImports;
  const mocked = context.mock.method(fs, 'existsSync');
  await testMachine(unruly).commands.add(1);
  assert.deepEqual([fsImports.existsSync, fs.existsSync], [existsSync, mocked]);
});

test('a patched console gets the lines of a command, and does not change its random numbers', async (context) => {
  const draw = (prints: boolean) => {
    const run = (): number => {
      if (prints) console.info('a line');
      return Math.random();
    };
    const machine = defineMachine({ name: 'a', state: () => ({}), commands: (command) => ({ run: command(run) }) });
    return testMachine(machine, { now: 1 }).commands.run();
  };
  const info = context.mock.method(console, 'info', () => void Math.random());
  assert.equal(await draw(true), await draw(false));
  assert.deepEqual([info.mock.callCount(), console.info], [1, info]);
});

test('two machines that are called at once have their own states and clocks', async () => {
  const machines = [testMachine(unruly, { now: 1000 }), testMachine(unruly, { now: 2000 })];
  await Promise.all(machines.flatMap(({ commands }, at) => [commands.add(at), commands.isEntryTime()]));
  assert.deepEqual(
    machines.map((tested) => [tested.state().count, tested.state().days]),
    [
      [0, [new Date(1000)]],
      [1, [new Date(2000)]],
    ],
  );
});
