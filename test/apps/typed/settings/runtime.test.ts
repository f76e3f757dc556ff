/** Tests how a typed state machine validates and reads its settings, without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { decodeOutcomes, TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { defineMachine, type StateMachineFactory } from '../../../../src/machine.ts';
import { Running } from '../runtime/running.ts';
import shop from './shop.ts';

const run = (machine: StateMachineFactory, settings: object, from?: Running) =>
  new Running(() => machine(settings), from);

const plain = { name: 'plain', state: () => ({}), commands: () => ({}) };

test('the initial state, commands and queries see the settings as the schema outputs them', () => {
  assert.deepEqual(run(shop, { priceCents: 5 }).call('buy'), ['returned', 5]);
  const running = run(shop, { priceCents: 5, openingCents: 100 });
  assert.deepEqual(running.query('view'), ['returned', { totalCents: 100, priceCents: 5 }]);
});

test('a timer reads the settings that are in force when it fires', () => {
  const before = run(shop, { priceCents: 5 });
  before.call('buyLater');
  const after = run(shop, { priceCents: 7 }, before);
  after.nowMillis += 1000;
  after.apply(Uint8Array.of(TYPED_COMMAND.fire));
  assert.deepEqual(after.query('view')[1], { totalCents: 7, priceCents: 7 });
});

const tables = defineMachine({
  name: 'tables',
  settings: z.object({ prices: z.record(z.string(), z.number()) }),
  state: () => ({ prices: {} as Record<string, number> }),
  commands: (command) => ({
    // @ts-expect-error: the settings are read-only at every level
    cheat: command((_state, _input, { settings }) => (settings.prices.tea = 0)),
    copy: command((state, _input, { settings }) => (state.prices = settings.prices)),
    raise: command((state, _input, { settings }) => [++state.prices.tea!, settings.prices.tea]),
    names: command((_state, _input, { settings }) => Object.keys(settings.prices)),
  }),
});

test('a command cannot change the settings', () => {
  const [status, message] = run(tables, { prices: { tea: 3 } }).call('cheat');
  assert.equal(status, 'failed');
  assert.match(String(message), /read only property 'tea'/);
});

test('a part of the settings that is stored in the state becomes a copy for later commands', () => {
  const running = run(tables, { prices: { tea: 3 } });
  running.call('copy');
  assert.deepEqual(running.call('raise'), ['returned', [4, 3]]);
});

test('a command sees the keys of the settings in sorted order', () => {
  assert.deepEqual(run(tables, { prices: { tea: 3, coffee: 4 } }).call('names')[1], ['coffee', 'tea']);
});

const nested = defineMachine({ ...plain, settings: z.object({ tiers: z.array(z.object({ cents: z.number() })) }) });
const dated = defineMachine({ ...plain, settings: z.object({ from: z.coerce.date() }) });
const REFUSED: [string, StateMachineFactory, object, RegExp][] = [
  ['missing settings', shop, {}, /shop needs settings, and none were given: priceCents: /],
  ['a wrong value', shop, { priceCents: '5' }, /shop refuses its settings: priceCents: .*Expected number/],
  ['a misspelt name', shop, { priceCents: 5, openingCent: 1 }, /does not keep settings\.openingCent;/],
  ['a stripped field in an array', nested, { tiers: [{ cents: 1, key: 'x' }] }, /keep settings\.tiers\[0\]\.key;/],
  [
    'an output that cannot be frozen',
    dated,
    { from: '2030-01-01' },
    /output for settings\.from is an instance of Date/,
  ],
  ['settings for a machine without a schema', defineMachine(plain), { a: 1 }, /plain takes no settings; declare them/],
];
for (const [what, machine, settings, message] of REFUSED)
  test(`a machine refuses ${what}`, () => assert.throws(() => machine(settings), { code: 'BAD_OPTION', message }));

test('a schema cannot take a default from the clock', () => {
  const machine = defineMachine({ ...plain, settings: z.object({ since: z.number().default(() => Date.now()) }) });
  assert.throws(() => machine({}), /Date\.now\(\)/);
});

test('values in place of a schema are refused by defineMachine', () => {
  assert.throws(
    // @ts-expect-error: this is no schema
    () => defineMachine({ ...plain, settings: { priceCents: 5 } }),
    /pass the values themselves to `startNode`/,
  );
});

const counted = defineMachine({ name: 'stock', state: () => ({ count: 3 }), commands: () => ({}) });
const valued = (surcharge: number) =>
  defineMachine({
    name: 'stock',
    version: 2,
    settings: z.object({ priceCents: z.number() }),
    state: () => ({ cents: 0 }),
    migrations: {
      2: (old: { count: number }, { settings }) => ({ cents: old.count * settings.priceCents + surcharge }),
    },
    commands: () => ({}),
    queries: (query) => ({ cents: query((state) => state.cents) }),
  });
const migrated = () => run(valued(0), { priceCents: 5 }, new Running(counted));

/** The part of a deploy's dry run that compares the migrations of the old code and the new. */
function compareSummaries(old: Running, next: Running): void {
  const [definitionSummary] = decodeOutcomes(old.machine.read(Uint8Array.of(TYPED_QUERY.definitionSummary)), 1);
  next.machine.read(Buffer.concat([Uint8Array.of(TYPED_QUERY.checkDefinitionSummary), definitionSummary!.value]));
}

test('a migration reads the settings', () => {
  assert.equal(migrated().query('cents')[1], 15);
});

test('changing a setting that a migration has read leaves the state unchanged', () => {
  const old = migrated();
  const next = run(valued(0), { priceCents: 7 }, old);
  compareSummaries(old, next);
  assert.equal(next.query('cents')[1], 15);
});

test('an edited migration is still refused when the settings change with it', () => {
  const old = migrated();
  assert.throws(
    () => compareSummaries(old, run(valued(1), { priceCents: 7 }, old)),
    /now gives a different state\.cents/,
  );
});

// This definition is a test for the compiler only.

defineMachine({
  ...plain,
  version: 2,
  settings: z.object({ label: z.string() }),
  state: () => ({ cents: 0 }),
  // @ts-expect-error: a migration that reads settings must still return the state
  migrations: { 2: (_old: { count: number }, { settings }) => ({ cents: settings.label }) },
});
