/** Tests the option `--machine` of `bench` and `stress`, with small state machines that are written for each test. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../src/node/client/client.ts';
import { failureOf } from '../../../src/tools/bench/summary.ts';
import { loadMachine } from '../../../src/tools/machine/calls.ts';
import { costTable, measureCommands, refusalsOf } from '../../../src/tools/machine/costs.ts';
import { machineSubject, watchTimers } from '../../../src/tools/machine/target.ts';
import { type Answered, ReplayChecker } from '../../../src/tools/stress/machine/checker.ts';
import { load, moduleWith, stressOn } from './runs.ts';

const OF_BYTES = `export default () => {
  let count = 0;
  return {
    apply(bytes) {
      const command = Buffer.from(bytes).toString();
      if (command === 'throw') throw new Error('no');
      if (command === 'refuse') throw Object.assign(new Error('no'), { code: 'SOLD_OUT' });
      if (command === 'no bytes') return 'text';
      if (command === 'worded') return Buffer.from('!' + process.pid);
      if (command === 'slow') for (let at = 0; at < 100_000; at++) count = (count * 31 + at) % 1009;
      count += command === 'keep pid' ? process.pid : 1;
      return Buffer.from(command === 'tell pid' ? String(process.pid) : 'ok');
    },
    read: () => Buffer.from(String(count)),
    comparable: (result) => (result[0] === 33 ? result.subarray(0, 1) : result),
    digest: () => String(count),
  };
};`;

test('stress on a byte-level state machine', async (context) => {
  const machine = moduleWith(OF_BYTES);
  const stress = await stressOn(context, machine);
  const only = async (...commands: string[]) =>
    stress(await load(machine, `export const commands = ${JSON.stringify(commands)};`));
  const calls = `export const commands = ['a'], invariants = { few: (machine) => Number(machine.read()) < 9 };`;
  const counted = await load(machine, calls);
  await context.test('writes nothing without --allow-random-commands', async () => {
    await assert.rejects(
      stress(await loadMachine({ machine, calls: moduleWith(calls) })),
      /nothing was written.*--allow-random-commands/,
    );
  });
  await context.test('refuses a cluster that runs other code', () => {
    assert.throws(() => counted.checkRunsOn({ code: 'other' } as never), /differs from --machine/);
  });
  await context.test('finds a broken invariant', async () => {
    assert.match(await stress(counted), /^invalid: .*the invariant "few" returns false/);
  });
  await context.test('has the verdict unknown if the machine refuses every call', async () => {
    assert.match(await only('refuse'), /^unknown: .*refused every call/);
  });
  await context.test('finds a command that throws', async () => {
    assert.match(
      await only('a', 'throw', 'no bytes'),
      /^invalid: .* \d+ commands threw an error; fix this call: apply/,
    );
  });
  await context.test('finds a reply that differs in a replay', async () => {
    assert.match(
      await only(...Array(9).fill('worded'), 'tell pid'),
      /^invalid: .*apply\('tell pid'\) returns '\d+', but in a replay it returns/,
    );
  });
  await context.test('finds a state that differs in a replay', async () => {
    assert.match(await only('keep pid'), /^invalid: .*a worker has another state than a replay/);
  });
});

test('a typed machine whose command and timer throw', async (context) => {
  const path = moduleWith(`import { defineMachine, Refusal } from 'scriptorium/machine';
    export default defineMachine({ name: 'bugs', state: () => ({}), commands: (command) => ({
      no: command(() => { throw new Refusal('NO'); }),
      bug: command((state) => state.missing.cents),
      later: command((state, _, context) => { context.after(0, 'bug'); }) }) });`);
  const stress = await stressOn(context, path);
  const machine = await load(path, 'export const commands = {};');
  await context.test('fails bench, which does not take a refusal for an error', async () => {
    await using service = await Client.connect({ workers: stress.workers });
    const { errors, target, refusedShare } = machineSubject(machine, { service } as never, '', () => {});
    const countTimers = await watchTimers(service, errors);
    for (const _ of machine.commands) await target().caller()().then(target().acknowledged);
    await countTimers();
    assert.equal(refusedShare(), 1 / 3);
    const { health, note } = failureOf({ steps: [], readBack: null, machine: { errors } } as never)!;
    assert.equal(health, 'bad');
    assert.match(note, /^1 command and \d+ timer runs? threw an error; fix the command bug: .*cents/);
  });
  await context.test('is invalid in stress', async () => {
    assert.match(await stress(machine), /^invalid: .* \d+ commands and \d+ timer runs? threw an error; .*cents/);
  });
});

test('the replay checker finds a call that is lost, or applied more often than allowed', () => {
  const at = (index: number, command = 'a'): Answered => ({ index, command, ending: 'returned', answer: '', text: '' });
  const afterOne = (): ReplayChecker => {
    const checker = new ReplayChecker();
    checker.allow('a', 1);
    checker.acknowledged(at(5));
    checker.replayed(at(5), true);
    return checker;
  };
  assert.equal(afterOne().counts.replies, 1);
  for (const index of [4, 5]) assert.throws(() => afterOne().acknowledged(at(index)), /it is lost/);
  assert.throws(() => afterOne().replayed(at(6), true), /more often/);
  assert.throws(() => afterOne().allow('a', -1), /more often/);
  const checker = afterOne();
  checker.acknowledged({ ...at(6, 'too large'), ending: 'failed', answer: null });
  checker.replayed(at(6, 'too large'), true);
  checker.acknowledged({ ...at(7, 'b'), answer: null });
  assert.throws(() => checker.replayed(at(7, 'c'), true), /it is lost/);
});

test('costs are measured for each command separately, and refused calls have no cost', async () => {
  const calls = `export const commands = { slow: () => 'slow', quick: ['a'], never: ['refuse'], bug: ['throw'], out: [] };`;
  const commands = await measureCommands(await load(moduleWith(OF_BYTES), calls));
  assert.equal(commands.map(({ name }) => name).join(), '(empty),slow,quick,never,bug');
  const [, slow, quick, never, bug] = commands;
  assert.deepEqual([bug!.threw, bug!.refused, never!.threw], [bug!.calls, 0, 0]);
  assert.ok(slow!.applyMicros! > quick!.applyMicros!);
  assert.deepEqual([quick!.refused, never!.refused, never!.applyMicros], [0, never!.calls, null]);
  assert.match(refusalsOf({ commands, refusedShare: 1 / 3 }).join(), /Most calls of never \(it .+\) were refused/);
});

test('a typed machine in CommonJS that emits large events', async (context) => {
  const text = `const { defineMachine, Refusal } = require('scriptorium/machine');
    module.exports = defineMachine({ name: 'two', state: () => ({ count: 0 }), commands: (command) => ({
      yes: command((state, _, context) => { state.count++; context.emit('large', new Uint8Array(1_000_000)); }),
      no: command(() => { throw new Refusal('NO'); }) }) });`;
  const machine = await load(
    moduleWith(text, 'cjs'),
    'export const invariants = { none: ({ count }) => count === 0 };',
  );
  await context.test('has a row in the table of costs for each command', async () => {
    const { rows } = costTable({ commands: await measureCommands(machine), refusedShare: 0.5 });
    assert.match(rows.join(';'), /^\(empty\),[\d.]+,0\.0,0\s%,;yes,[\d.]+,[\d.]+,0\s%,;no,,,100\s%,$/);
  });
  await context.test('has its invariants checked', async () => {
    await using copy = machine.copy();
    assert.equal((await copy.run({ checks: true })).broken, null);
    const entries = [{ index: 1, term: 1, timestampMillis: 1, command: machine.commands[0]!.bytesOf(undefined) }];
    assert.equal((await copy.run({ entries, checks: true })).broken, '"none" returns false');
  });
});

test('mistakes in the module of calls are refused', async () => {
  const machine = moduleWith(OF_BYTES);
  await assert.rejects(loadMachine({ machine }), /pass --calls/);
  await assert.rejects(load(machine, 'export const invariant = {};'), /exports invariant, but only/);
  await assert.rejects(load(machine, 'export const invariants = { late: async () => true };'), /synchronous/);
  await assert.rejects(load(machine, 'export const commands = () => 1;'), /takes bytes or a string/);
});
