/** Tests how new code takes over an old state, and which mistakes in migrations the compiler and a deploy find. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { outcomesOf, probesFor } from '../../../../src/apps/typed/format/probes.ts';
import { defineMachine } from '../../../../src/machine.ts';
import { bytesOf, Running } from './running.ts';

type Loose = Record<string, unknown>;
type Migration = Loose | ((old: Loose) => Loose);

const machine = (initial: Loose, migrated?: Migration) =>
  defineMachine({
    name: 'm',
    state: () => initial,
    ...(migrated && {
      version: 2,
      migrations: { 2: (old: Loose) => (typeof migrated === 'function' ? migrated(old) : migrated) },
    }),
    commands: (command) => ({
      forget: command((state) => delete state.fees),
      pay: command((state) => void (state.money as { cents: number }).cents++),
    }),
    queries: (query) => ({ all: query((all) => all) }),
  });

function deploy(old: Running, initial: Loose, migrated?: Migration): Running {
  const next = new Running(machine(initial, migrated), old);
  next.machine.read(Uint8Array.of(TYPED_QUERY.fit));
  return next;
}

test('a new top-level field', async (context) => {
  const old = new Running(machine({ count: 5 }));
  const grown = { count: 0, fees: new Map([['wire', 2]]) };
  const next = deploy(old, grown);
  await context.test('gets its default, with or without a migration', () => {
    assert.deepEqual(next.query('all')[1], { ...grown, count: 5 });
    assert.deepEqual(deploy(old, grown, { count: 500 }).query('all')[1], { ...grown, count: 500 });
  });
  await context.test('keeps its value through code that lacks the field', () => {
    const backAndForth = deploy(deploy(next, { count: 0 }), { count: 0, fees: new Map() });
    assert.deepEqual(backAndForth.query('all'), next.query('all'));
  });
  await context.test('does not get its default again after a command has deleted it', () => {
    next.call('forget');
    assert.deepEqual(deploy(next, grown).query('all')[1], { count: 5 }, 'a restart brings no deleted field back');
  });
  await context.test('is refused if it looks like a new name for an old field', () => {
    assert.throws(() => deploy(old, { total: 0 }), /lacks total.*no longer has count.*`version: 2`$/);
    assert.throws(() => deploy(old, { total: 0 }, {}), /lacks total.*migrations\.2/);
  });
});

test('the result of a migration is refused if it shows a typical mistake', () => {
  const accounts = (account: unknown) => ({ accounts: new Map([['ada', account]]) });
  const old = new Running(machine(accounts({ balance: 5, note: undefined })));
  const migrateTo = (migrated: Migration) => deploy(old, { accounts: new Map() }, migrated);
  for (const [migrated, why] of [
    [accounts({ cents: undefined }), /state\.accounts\.get\("ada"\)\.cents is undefined.*no value of balance/],
    [accounts({ balance: undefined }), /\.balance is undefined/],
    [accounts(undefined), /get\("ada"\) is undefined/],
    [accounts({ balance: 5, cents: Number.NaN }), /\.cents is NaN/],
    [accounts({ balance: 5, since: new Date(Number.NaN) }), /\.since is an invalid Date/],
    [{ accounts: new Map([[undefined, { balance: 5 }]]) }, /accounts has the key undefined/],
    [{ accounts: [['ada', { balance: 5 }]] }, /accounts is an array, and `state\(\)` has a Map/],
    [{ ...accounts({ balance: 5 }), acounts: new Map() }, /new field acounts/],
    [(old: Loose) => ({ accounts: new Map(old.acounts as []) }), /has read acounts/],
    [{}, /lacks accounts/],
  ] as const)
    assert.throws(() => migrateTo(migrated), why);
  migrateTo(accounts({ cents: 500, note: undefined, closedAt: null }));
  const renamed = { cents: 500, owner: undefined };
  const account = new Running(machine(accounts({ balance: 5, owner: 'ada' })));
  assert.throws(() => deploy(account, { accounts: new Map() }, accounts(renamed)), /no value of owner is left/);
  migrateTo((old) => old);
  migrateTo((old) => structuredClone(old));
  migrateTo(() => ({ accounts: new Map() }));
  migrateTo(accounts({ balance: 5, closedAt: undefined }));
});

/** Deploys new code, and runs the probes of a dry run in which the only recent call is `pay`. */
async function probed(old: Running, initial: Loose, migrated?: Migration): Promise<void> {
  const recent = { commands: [bytesOf(TYPED_COMMAND.calls, 'pay')], queries: [], nowMillis: 0 };
  const next = deploy(old, initial, migrated);
  const before = [next.machine.digest?.(), next.query('all')];
  for (const probe of await probesFor(recent, async (query) => old.machine.read(query)))
    assert.ifError(outcomesOf(probe, next.machine.read(probe))[0]?.failure);
  assert.deepEqual([next.machine.digest?.(), next.query('all')], before);
}

test('a command that would silently store NaN fails its probe', async () => {
  const old = new Running(machine({ money: { cents: 5 } }));
  await probed(old, { money: {} }, { money: { cents: 500 } });
  await assert.rejects(probed(old, { money: {} }, { money: { cent: 500 } }), /state\.money\.cents becomes NaN/);
});

test("a change of the state's shape is refused without a new version", async () => {
  const first = { count: 0, users: [], limits: { day: 1 }, owner: null };
  const old = new Running(machine(first));
  for (const [change, why] of [
    [{ limits: { day: 1, week: 7 } }, /state\.limits\.week is new.*`version: 2`/],
    [{ limits: { day: { cents: 1 } } }, /day is a number, and `state\(\)` now has an object/],
    [{ users: new Set() }, /users is an array/],
    [{ count: 0n }, /now has a bigint/],
  ] as const) {
    await assert.rejects(probed(old, { ...first, ...change }), why);
    await probed(old, { ...first, ...change }, (state) => ({ ...state, ...change }));
  }
  await probed(old, { ...first, count: 1, limits: { week: undefined }, owner: 'ada', fees: { wire: 1 } });
});

test('the shape is checked even if no call may be probed', async () => {
  const old = new Running(machine({ users: [] }));
  const [probe, ...others] = await probesFor(null, async (query) => old.machine.read(query));
  assert.deepEqual(others, []);
  assert.throws(() => deploy(old, { users: new Set() }).machine.read(probe!), /users is an array/);
});

test('an edit of a migration that has already run is refused, because it would have no effect', async () => {
  const times =
    (factor: number, more = {}) =>
    (old: Loose) => ({ cents: factor * Number(old.euros), ...more });
  const wrong = deploy(new Running(machine({ euros: 5 })), { cents: 0 }, times(10));
  await assert.rejects(probed(wrong, { cents: 0 }, times(100)), /a different state\.cents.*scriptorium rollback 1/);
  await probed(wrong, { cents: 0, fees: 1 }, times(10, { fees: 1 }));
  await probed(
    deploy(wrong, { cents: 0, fees: 1 }, times(10, { fees: 1 })),
    { cents: 0, fees: 2 },
    times(10, { fees: 2 }),
  );
  await probed(deploy(wrong, { euros: 0 }), { cents: 0 }, times(100));
});

test('the compiler checks that each migration returns what the next one or the state needs', () => {
  type State = { money: { cents: number }; kind: 'open' | 'closed' };
  const state = (): State => ({ money: { cents: 0 }, kind: 'open' });
  const rest = { name: 'm', version: 10, state, commands: () => ({}) };
  const nine = (old: { euros: number }) => ({ cents: 100 * old.euros });
  const ten = (old: { cents: number }): State => ({ money: old, kind: 'open' });
  defineMachine({ ...rest, migrations: { 8: () => ({ euros: 0 }), 9: nine, 10: ten } });
  defineMachine({ ...rest, migrations: { 10: (old: { cents: number }) => ({ ...state(), money: old }) } });
  // @ts-expect-error: the next one takes `cents`
  defineMachine({ ...rest, migrations: { 9: (old: { euros: number }) => ({ cent: old.euros }), 10: ten } });
  // @ts-expect-error: the state has `money.cents`
  defineMachine({ ...rest, migrations: { 10: (old: State) => ({ ...old, money: { cent: 0 } }) } });
  // @ts-expect-error: the old state must be declared before it is read
  defineMachine({ ...rest, migrations: { 10: (old) => ({ ...state(), money: old.money }) } });
});
