/** Tests the guarantees of `defineMachine`, by running machines through their byte-level interface. */
import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { DateTime } from 'luxon';
import * as valibot from 'valibot';
import { z } from 'zod';
import { OPERATION } from '../../../../src/apps/logs/format/operations.ts';
import {
  decodeOutcomes,
  encodeCalls,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
} from '../../../../src/apps/typed/format/calls.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { MAX_RESULT_BYTES } from '../../../../src/core/limits.ts';
import { type CommandContext, defineMachine, type InputOf, Refusal, type ResultOf } from '../../../../src/machine.ts';
import bank from './bank.ts';
import { Running, type Seen } from './running.ts';

const HERE = /\(runtime\.test\.[jt]s:\d+\)$/;
const state = () => ({ count: 0 });

/** Starts a machine whose command `run` increments a counter, sets a timer, emits an event and then calls `work`. */
const doing = (work: (context: CommandContext, state: object) => unknown): Running =>
  new Running(
    defineMachine({
      name: 'doing',
      state,
      commands: (command) => ({
        tick: command(z.number(), () => {}),
        run: command((state, _, context) => {
          state.count++;
          context.after(1, 'tick', 1);
          context.emit('runs', state);
          return work(context, state);
        }),
      }),
      queries: (query) => ({ ask: query((state) => work(undefined as never, state)) }),
    }),
  );

function assertFailed([status, message]: Seen, ...patterns: RegExp[]): void {
  assert.equal(status, 'failed', String(message));
  for (const pattern of patterns) assert.match(String(message), pattern);
}

test('the compiler checks the types of inputs, results and timers', () => {
  const { commands } = defineMachine({
    name: 'types',
    state,
    timers: (command) => ({
      add: command(z.number(), (state, amount) => (state.count += amount)),
      rest: command(() => {}),
    }),
    commands: (command) => ({
      parse: command(z.string().transform(Number), (_, amount, { after }) => {
        after(1, 'add', amount);
        after(1, 'rest');
        // @ts-expect-error: no such timer
        after(1, 'subtract', amount);
        // @ts-expect-error: a wrong input
        after(1, 'add', 'one');
        // @ts-expect-error: no input
        after(1, 'add');
        return amount;
      }),
      // @ts-expect-error: a promise
      wait: command(() => Promise.resolve(1)),
    }),
  }).definition;
  '1' satisfies InputOf<typeof commands.parse>;
  // @ts-expect-error: the caller passes what the schema takes
  1 satisfies InputOf<typeof commands.parse>;
  // @ts-expect-error: the result is a number
  '1' satisfies ResultOf<typeof commands.parse>;
  assert.deepEqual(Object.keys(commands), ['parse', 'wait']);
});

test('defineMachine refuses a faulty definition with an error that names the mistake', () => {
  type Builder = (...parts: unknown[]) => unknown;
  const one = (make: (command: Builder) => unknown) => ({ commands: (command: Builder) => ({ a: make(command) }) });
  const mistakes: [object, RegExp][] = [
    [{ name: '' }, /`name` must/],
    [{ version: 1.5 }, /`version` must be an integer/],
    [{ state: {} }, /`state` must be a function/],
    [{ querys: {} }, /no field `querys`/],
    [{ migrations: { 2: state } }, /migrations\.2: the key must be the version/],
    [{ idempotency: { maxKeys: 0 } }, /idempotency\.maxKeys/],
    [{ commands: {} }, /`commands` must be a function/],
    [one(() => () => {}), /commands\.a must be made by the builder/],
    [one((command) => command(async () => {})), /commands\.a is async/],
    [one((command) => command({}, () => {})), /Standard Schema/],
    [one((command) => command(valibot.objectAsync({}), () => {})), /schema of commands\.a is async/],
    [{ ...one((command) => command(state)), timers: one((command) => command(state)).commands }, /in both/],
  ];
  for (const [fields, message] of mistakes)
    assert.throws(() => defineMachine({ name: 'm', state, commands: () => ({}), ...fields }), {
      code: 'BAD_OPTION',
      message,
    });
});

test('a command that fails in any way changes no state, timer or log', () => {
  const failures: [(context: CommandContext, state: object) => unknown, RegExp, RegExp?][] = [
    [() => JSON.parse('{'), /^run: .*JSON/, HERE],
    [() => Promise.reject(new Error('late')), /returned a promise/],
    [() => () => {}, /result/],
    [() => 'x'.repeat(2 ** 20), /the result has \d+ bytes/],
    [(_, state) => void Object.assign(state, { pattern: /x/ }), /pattern/],
    [({ after }) => after(1, 'tock'), /no timer or command tock/, HERE],
    [({ after }) => after(1, 'tick', 'one'), /input of tick is invalid/, HERE],
    [({ emit }) => emit('no spaces', 1), /name of a log/, HERE],
    [({ emit }) => emit('other', { file: Buffer.of(1) }), /cannot hold a value of type Buffer/, HERE],
    [({ emit }) => emit('other', { seats: new Map() }), /cannot hold a value of type Map/, HERE],
    [({ emit }) => emit('other', { rows: [{ ids: new Map().keys() }] }), /Iterator \(at event\.rows\[0\]\.ids\)/, HERE],
    [({ emit }) => emit('other', Float64Array.of(1)), /Float64Array \(at event\)/, HERE],
    [({ emit }) => emit('other', [DateTime.invalid('none')]), /an invalid DateTime/, HERE],
    [({ emit }) => emit('other', new Uint8Array(2 ** 20 + 1)), /at most/, HERE],
    [({ emit }) => emit('locked', 1), /acquired by a writer/, HERE],
    [() => randomUUID(), /crypto\.randomUUID/, HERE],
    [() => randomBytes(1), /crypto\.randomBytes/, HERE],
    [() => crypto.getRandomValues(new Uint8Array(1)), /getRandomValues/, HERE],
    [() => performance.now(), /performance\.now/, HERE],
    [() => process.hrtime.bigint(), /hrtime/, HERE],
  ];
  for (const [work, pattern, place = /./] of failures) {
    const running = doing(work);
    running.operate({ kind: OPERATION.acquire, log: 'locked' });
    const before = running.machine.digest?.();
    assertFailed(running.call('run'), pattern, place);
    assert.equal(running.machine.digest?.(), before);
    assert.deepEqual([running.records('runs'), Object(running.machine.report?.().timers).pending ?? 0], [[], 0]);
  }
});

test('a refusal carries its code and data, even data from the state changes that it undoes', () => {
  const running = doing((_, state) => {
    throw new Refusal('NO', state);
  });
  for (const _ of [1, 2]) assert.deepEqual(running.call('run'), ['refused', { code: 'NO', data: { count: 1 } }]);
  assert.deepEqual(running.query('ask'), ['refused', { code: 'NO', data: { count: 0 } }]);
});

test('the clock and randomness', async (context) => {
  const zone = process.env.TZ;
  context.after(() => (zone === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ: zone })));
  process.env.TZ = 'Asia/Tokyo';
  const draw = () => [Date.now(), new Date(), Math.random(), new Intl.DateTimeFormat('en-US').format()];
  await context.test('come from the log in a command', () => {
    const [, drawn] = doing(draw).call('run') as [string, unknown[]];
    assert.deepEqual(drawn, [1_000_000, new Date(1_000_000), drawn[2], '1/1/1970']);
    assert.deepEqual(doing(draw).call('run')[1], drawn);
  });
  await context.test('are an error in a query', () => {
    assertFailed(doing(draw).query('ask'), /Date\.now\(\).*a query/, HERE);
  });
  const local = () => [
    new Date(0).getHours(),
    +new Date(1970, 0, 1),
    Date.parse('1970-01-01T00:00'),
    +new Date('Jan 1 1970'),
  ];
  await context.test('use UTC as the local time zone inside a machine', () => {
    assert.deepEqual(doing(local).query('ask')[1], [0, 0, 0, 0]);
    assert.equal(
      doing(() => `${new Date(0)}`).query('ask')[1],
      'Thu Jan 01 1970 00:00:00 GMT+0000 (Coordinated Universal Time)',
    );
  });
  await context.test('are unchanged outside a machine', () => {
    assert.deepEqual(local(), [9, -32_400_000, -32_400_000, -32_400_000]);
    assert.ok(Date.now() > 1e12 && randomUUID().length === 36 && new Date().constructor === Date);
  });
  await context.test('are an error in the initial state', () => {
    const stamped = defineMachine({ name: 'm', state: () => ({ at: new Date() }), commands: () => ({}) });
    assert.throws(() => stamped(undefined), /not available in the initial state.*runtime\.test/);
  });
});

test('the validation of calls', async (context) => {
  const future = z.number().refine((at) => at > Date.now());
  const running = new Running(
    defineMachine({
      name: 'm',
      state,
      commands: (command) => ({
        list: command(valibot.object({ items: valibot.array(valibot.number()) }), () => {}),
        plan: command(future, (_, at) => at),
        slow: command(
          z.any().refine(async () => true),
          () => {},
        ),
      }),
    }),
  );
  await context.test('reports the path of an invalid input', () => {
    const [status, issues] = running.call('list', { items: [1, 'two'] }) as [string, { path: unknown }[]];
    assert.deepEqual([status, issues[0]?.path], ['invalid', ['items', 1]]);
  });
  await context.test('treats the name `constructor` as an unknown command', () => {
    assert.equal(running.call('constructor')[0], 'unknown');
  });
  await context.test('fails for an asynchronous schema', () => {
    assertFailed(running.call('slow', 1), /async/);
  });
  await context.test('gives a schema the time of the entry', () => {
    assert.deepEqual([running.call('plan', 1)[0], running.call('plan', 2e6)[0]], ['invalid', 'returned']);
  });
  await context.test('treats the name of a timer as an unknown command', () => {
    assert.equal(new Running(bank).call('refund', { account: 'a', amount: 1 })[0], 'unknown');
  });
});

test('a migration may use a library that reads the clock only if the result does not depend on it', () => {
  const base = { name: 'm', state, commands: () => ({}) };
  const migratedBy = (date: () => DateTime): Running => {
    const add = (old: { count: number }) => Object.assign(old, { count: old.count + date().year });
    const next = defineMachine({
      ...base,
      version: 2,
      migrations: { 2: add },
      queries: (query) => ({ all: query((all) => all) }),
    });
    return new Running(next, new Running(defineMachine(base)));
  };
  assert.deepEqual(migratedBy(() => DateTime.fromISO('2030-01-31')).query('all')[1], { count: 2030 });
  assert.throws(() => migratedBy(() => DateTime.now()), /Date\.now\(\) in a library \(runtime\.test.*migration/);
});

test('an idempotency key repeats its first outcome until it expires, even when the keys are at their limit', () => {
  const first = new Running(bank);
  const outcome = first.call('deposit', { account: 'a', amount: 1 }, 'key');
  const refusal = first.call('withdraw', { account: 'a', amount: 1 }, 'refused');
  first.call('deposit', { account: 'a', amount: 100 });
  const running = new Running(bank, first);
  running.nowMillis += 6000;
  const others = [1, 2, 3, 4, 5].map((key) => running.call('deposit', { account: 'b', amount: 1 }, `${key}`)[0]);
  assert.deepEqual(others, ['returned', 'returned', 'returned', 'returned', 'overloaded']);
  assert.deepEqual(running.call('deposit', { __proto__: null, amount: 1, account: 'a' }, 'key'), outcome);
  assert.deepEqual(running.call('withdraw', { account: 'a', amount: 1 }, 'refused'), refusal);
  assert.equal(running.call('deposit', { account: 'a', amount: 2 }, 'key')[0], 'keyReused');
  assert.equal(running.call('reserve', { account: 'a', amount: 1 }, 'key')[0], 'keyReused');
  assert.equal(running.records('ledger').length, 6);
  running.nowMillis++;
  assert.equal(running.call('deposit', { account: 'a', amount: 2 }, 'key')[0], 'returned');
});

test('idempotency keys with inputs of any length survive a snapshot, and expire in order', () => {
  const machine = defineMachine({
    name: 'm',
    state: () => ({ count: 0 }),
    idempotency: { keepMillis: 1000 },
    commands: (command) => ({ count: command(z.unknown(), (all) => all.count++) }),
  });
  const texts = Array.from({ length: 600 }, (_, length) => 'x'.repeat(length));
  const keyOf = ({ length }: string) => `${length}${(length % 2 === 0 ? 'é' : 'e').repeat(length % 120)}`;
  const first = new Running(machine);
  for (const text of texts) {
    first.call('count', { text, more: 1 }, keyOf(text));
    first.nowMillis++;
  }
  const restored = new Running(machine, first);
  for (const running of [first, restored]) {
    running.nowMillis += 500;
    for (const text of texts) {
      const repeated = running.call('count', { more: 1, absent: undefined, text }, keyOf(text));
      assert.deepEqual(repeated, ['returned', text.length < 100 ? 600 + text.length : text.length]);
      assert.equal(running.call('count', { text, more: 2 }, keyOf(text))[0], 'keyReused');
    }
  }
  assert.equal(restored.machine.digest?.(), first.machine.digest?.());
});

test('the length of error messages does not change which calls of an entry run', () => {
  const sizes = [...Array(4091).fill(-1), 1_048_000, 1_048_000, 525_000, 1_048_000, 1];
  const calls = sizes.map((size) => ({ name: 'run', key: '', input: encodeValue(size) }));
  for (const message of ['short', 'long'.repeat(250)])
    for (const schema of [z.number(), z.number().min(0, message)]) {
      const run = (_: object, size: number) => {
        if (size < 0) throw message;
        return new Uint8Array(size);
      };
      const machine = defineMachine({ name: 'm', state: () => ({}), commands: (it) => ({ run: it(schema, run) }) });
      const result = new Running(machine).apply(encodeCalls(TYPED_COMMAND.calls, calls))!;
      const deferred = decodeOutcomes(result, calls.length).filter(({ status }) => status === OUTCOME.deferred);
      assert.deepEqual([deferred.length, result.length <= MAX_RESULT_BYTES], [1, true]);
    }
});

test("calls beyond the limit on an entry's results or on unflushed events are not executed", () => {
  const statuses = (running: Running, count: number): number[] => {
    const calls = Array.from({ length: count }, () => ({ name: 'run', key: '', input: encodeValue(undefined) }));
    return decodeOutcomes(running.apply(encodeCalls(TYPED_COMMAND.calls, calls))!, count).map(({ status }) => status);
  };
  const big = new Uint8Array(1_000_000);
  const bounded = [
    [doing(() => big), 3, OUTCOME.deferred],
    [doing(({ emit }) => emit('big', big)), 68, OUTCOME.overloaded],
  ] as const;
  for (const [running, fit, status] of bounded) {
    assert.deepEqual(statuses(running, fit + 1), [...Array(fit).fill(OUTCOME.returned), status]);
    assert.deepEqual(running.records('runs').at(-1), `{"count":${fit}}`);
  }
});

test('new code that takes over a state', async (context) => {
  const old = new Running(bank);
  old.call('deposit', { account: 'a', amount: 5 });
  old.call('reserve', { account: 'a', amount: 5 });
  const next = (fields: object, from = old) =>
    new Running(
      defineMachine({
        name: 'bank',
        state,
        commands: () => ({}),
        queries: (query) => ({ all: query((all) => all) }),
        ...fields,
      }),
      from,
    );
  const two = ({ balances }: { balances: Map<string, number> }) => ({ count: balances.get('a') });
  const three = ({ count }: { count: number }) => ({ count: count * 100 });
  const migrated = next({ version: 3, migrations: { 3: three, 2: two } });
  await context.test('runs its migrations in the order of their versions', () => {
    assert.deepEqual([migrated.query('all')[1], migrated.records('ledger').length], [{ count: 500 }, 1]);
  });
  await context.test('is refused if it lacks a pending timer', () => {
    assert.throws(() => migrated.machine.read(Uint8Array.of(TYPED_QUERY.fit)), /pending timer .* refund/);
  });
  await context.test('is refused if its version is too old', () => {
    assert.throws(() => next({ version: 2 }, migrated), /state has version 3, and this code has version 2/);
  });
  await context.test('is refused if it has another name', () => {
    assert.throws(() => next({ name: 'shop' }), /belongs to the machine bank/);
  });
  await context.test('is refused if a migration is missing', () => {
    assert.throws(() => next({ version: 3, migrations: { 3: three } }), /migrations\.2 is missing/);
  });
  await context.test('is refused if a migration returns nothing', () => {
    assert.throws(() => next({ version: 2, migrations: { 2: () => {} } }), /must return the state/);
  });
  await context.test('is refused if a migration reads the clock', () => {
    assert.throws(
      () => next({ version: 2, migrations: { 2: () => ({ at: Date.now() }) } }),
      /Date\.now.*runtime\.test/,
    );
  });
});
