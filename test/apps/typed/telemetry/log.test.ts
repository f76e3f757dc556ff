/** Tests `context.log` and the reports of errors in the state machine's thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type CommandContext, defineMachine } from 'scriptorium/machine';
import type { LogLine } from '../../../../src/apps/typed/format/telemetry.ts';
import type { TypedMachine } from '../../../../src/apps/typed/runtime/machine.ts';
import { testMachine } from '../../../../src/testing.ts';
import desk from './desk.ts';
import { callOf, Reporting } from './reporting.ts';

const initial = () => ({
  count: 0,
  seats: new Map([['A1', { tags: new Set(['aisle']), at: new Date(0) }]]),
  list: [1],
});
type State = ReturnType<typeof initial>;

/** A machine whose command `run` calls `body`, and then stores and returns a random number. */
const machineOf = (body: (state: State, context: CommandContext) => void) =>
  defineMachine({
    name: 'logging',
    state: initial,
    commands: (command) => ({
      run: command((state, _input, context) => {
        body(state, context);
        state.list.push(Math.random());
        return state.list;
      }),
    }),
  });

function linesOf(body: Parameters<typeof machineOf>[0]): LogLine[] {
  const leader = new Reporting(machineOf(body));
  leader.call(callOf('run'));
  return leader.report()?.lines ?? [];
}

test('a line has its level, message, fields, command and log index', () => {
  const lines = linesOf((_, { log }) => {
    log.debug('one');
    log.error({ seat: 'A1' }, 'two');
  });
  assert.deepEqual(lines, [
    { level: 'debug', message: 'one', fields: { command: 'run', logIndex: 1 } },
    { level: 'error', message: 'two', fields: { command: 'run', logIndex: 1, seat: 'A1' } },
  ]);
});

test('a run that is not reported has no lines, errors or counts', () => {
  const follower = new Reporting(desk, false);
  follower.call(callOf('order', 1), callOf('crash'));
  assert.equal(follower.report(), null);
});

test('the repeat of an idempotency key writes no line', () => {
  const leader = new Reporting(desk);
  for (const _ of [1, 2]) leader.call(callOf('order', 1, { key: 'once' }));
  assert.equal(leader.report()?.lines?.length, 1);
});

test('the lines of a command that throws or refuses are kept, with its outcome', () => {
  const leader = new Reporting(desk);
  leader.call(callOf('crash'), callOf('refuse'), callOf('order', 1));
  assert.deepEqual(
    leader.report()?.lines?.map(({ fields }) => [fields.command, fields.outcome]),
    [
      ['crash', 'failed'],
      ['refuse', 'refused'],
      ['order', undefined],
    ],
  );
});

test('equal errors are reported as one with a count, and a refusal is no error', () => {
  const leader = new Reporting(desk);
  leader.call(callOf('crash'), callOf('refuse'), callOf('crash'), callOf('order', 'no number'), callOf('failLater'));
  leader.fire();
  assert.deepEqual(
    leader.report()?.failures?.map(({ message, fields, count }) => [message, fields.error, count]),
    [
      ['the command crash threw an error, so its changes were undone', 'TypeError: the command is broken', 2],
      ['the timer fail threw an error, so its changes were undone', 'RangeError: the timer is broken', 1],
    ],
  );
});

test('a command that leaves a function in the state is reported, although its handler has returned', () => {
  const leader = new Reporting(
    machineOf((state) => {
      const added = { at: new Date(0), tags: new Set<string>() };
      state.seats.set('B1', added);
      Object.assign(added, { run() {} });
    }),
  );
  leader.call(callOf('run'));
  assert.match(String(leader.report()?.failures?.[0]?.fields.error), /is a function/);
});

test('drafts are copied as they were when the line was written', () => {
  const [line] = linesOf((state, { log }) => {
    state.count = 1;
    log.info({ state }, 'now');
    state.count = 2;
  });
  const seats = { A1: { tags: ['aisle'], at: '1970-01-01T00:00:00.000Z' } };
  assert.deepEqual(line?.fields.state, { count: 1, seats, list: [1] });
});

test('an error becomes the field `err`, with its stack, properties and cause', () => {
  const error = Object.assign(new RangeError('outer', { cause: new Error('inner') }), { code: 7 });
  const { name, message, stack, code, cause } = Object(linesOf((_, { log }) => log.error(error, 'no'))[0]?.fields.err);
  assert.deepEqual([name, message, code, cause.message], ['RangeError', 'outer', 7, 'inner']);
  assert.match(stack, /log\.test\.[jt]s/);
});

const HOSTILE: Record<string, (meddle: () => number, state: State) => unknown> = {
  'a getter': (meddle) => Object.defineProperty({}, 'x', { get: meddle, enumerable: true }),
  'a getter in an array': (meddle) => Object.defineProperty([0], 0, { get: meddle }),
  toJSON: (meddle) => ({ toJSON: meddle, toString: meddle }),
  'a proxy': (meddle) => new Proxy({}, new Proxy({}, { get: () => void meddle() })),
  'a proxy as prototype': (meddle) => Object.create(new Proxy({}, new Proxy({}, { get: () => void meddle() }))),
  'a Map with its own iterator': (meddle) => Object.defineProperty(new Map([[{}, 1]]), 'entries', { get: meddle }),
  'bytes with a getter': (meddle) => Object.defineProperty(new Uint8Array(1000), 'length', { get: meddle }),
  'an error with a getter': (meddle) => Object.defineProperty(new Error(), 'message', { get: meddle }),
  'a cycle': () => {
    const cycle: unknown[] = [];
    cycle.push(cycle, cycle);
    return cycle;
  },
  'a tree of shared branches': () => Array.from({ length: 50 }).reduce((tree) => Array(100).fill(tree), 'leaf'),
  'huge values': () => ({ text: 'x'.repeat(10 ** 7), list: new Array(2 ** 32 - 1), number: 7n ** 10_000n }),
  'the whole state': (_, state) => state,
};

for (const [name, make] of Object.entries(HOSTILE))
  test(`logging ${name} changes neither the result nor the state, and gives a small line of JSON`, () => {
    const logging = machineOf((state, { log, random }) => {
      const value = make(() => (state.count += random()), state);
      log.info({ value }, 'as a field');
      log.info(value as object, value as string);
    });
    const leader = new Reporting(logging);
    const others = [new Reporting(logging, false), new Reporting(machineOf(() => {}))];
    const run = (copy: Reporting) => [copy.call(callOf('run'), callOf('run')), copy.machine.digest?.()];
    const expected = run(leader);
    for (const other of others) assert.deepEqual(run(other), expected);
    const lines = leader.report()?.lines ?? [];
    assert.equal(lines.length, 4);
    for (const line of lines) assert.ok(JSON.stringify(line).length < 16_384);
  });

test('lines beyond the limits are counted, and one level cannot displace another', () => {
  const leader = new Reporting(
    machineOf((_, { log }) => {
      log.error('rare');
      for (let line = 0; line < 1999; line++) log.debug('frequent');
    }),
  );
  const run = (calls: number) => {
    leader.call(...Array.from({ length: calls }, () => callOf('run')));
    const { lines = [], droppedLines } = leader.report()!;
    return [lines.filter(({ level }) => level === 'error').length, lines.length, droppedLines];
  };
  assert.deepEqual(run(20), [20, 10_020, 40_000 - 10_020]);
  leader.nowMillis += 1000;
  assert.deepEqual(run(1), [1, 1000, 1000]);
});

test('a listener gets the lines of every entry, and those of timers', () => {
  const alone = new Reporting(desk, false);
  const lines: LogLine[] = [];
  (alone.machine as TypedMachine).collectLogLines((line) => lines.push(line));
  alone.call(callOf('chain', 1));
  alone.fire();
  const fields = { command: 'remind', logIndex: 2, isTimer: true, left: 0 };
  assert.deepEqual(lines, [{ level: 'info', message: 'reminding', fields }]);
});

test('`testMachine` collects each line once, also across a restart and the dry run of a deploy', async () => {
  const tested = testMachine(desk);
  await tested.commands.order(1);
  await tested.restart();
  await tested.commands.order(2);
  await tested.deploy(desk);
  await tested.commands.order(3);
  assert.deepEqual(
    tested.logLines.map(({ fields }) => fields.job),
    [1, 2, 3],
  );
});

test('a rollback replays a command that logs, and writes no line', () => {
  const versionOf = (version: number) =>
    defineMachine({
      name: 'logging',
      version,
      state: () => ({ count: 0 }),
      ...(version === 2 && { migrations: { 2: (old: { count: number }) => old } }),
      commands: (command) => ({
        add: command((state, _input, { log }) => {
          log.info('adding');
          return ++state.count;
        }),
      }),
    });
  const migrated = new Reporting(versionOf(2)).restoreFrom(new Reporting(versionOf(1)));
  migrated.call(callOf('add'));
  const rolledBack = new Reporting(versionOf(1)).restoreFrom(migrated);
  assert.deepEqual(rolledBack.call(callOf('add')), [[0, 2]]);
  assert.deepEqual([migrated.report()?.lines?.length, rolledBack.report()?.lines?.length], [1, 1]);
});

// This test is the last, because loading a bundle freezes the built-in objects.
