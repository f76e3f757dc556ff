/** Tests that a field which a schema would drop makes the input invalid, and that nothing else does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as v from 'valibot';
import { z } from 'zod';
import { TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import type { Handler } from '../../../../src/apps/typed/format/definition.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import type { InputIssue } from '../../../../src/base/errors.ts';
import { defineMachine } from '../../../../src/machine.ts';
import { Running, seen } from './running.ts';

type Schema = NonNullable<Handler['schema']>;

const machineWith = (schema: Schema) =>
  defineMachine({
    name: 'shop',
    state: () => ({ runs: 0 }),
    commands: (command) => ({
      run: command(schema, (state) => ++state.runs),
      later: command(z.unknown(), (_, input, context) => context.after(10, 'run', input)),
    }),
    queries: (query) => ({ check: query(schema, () => true), runs: query((state) => state.runs) }),
  });

const User = z.object({ user: z.string() });
const ada = { user: 'ada' };
const more = { user: 'ada', quantity: 5 };
const renamed = User.transform(({ user }) => ({ name: user }));
const Bulk = z.object({ kind: z.literal('bulk'), quantity: z.number() });
const Single = z.object({ kind: z.string() });
const bulk = { kind: 'bulk', quantity: 5 };
const single = { kind: 'single', quantity: 5 };
const copying = (schema: z.ZodType) => z.preprocess((input) => ({ ...(input as object) }), schema);

const CASES: readonly (readonly [what: string, schema: Schema, input: unknown, dropped: readonly string[]])[] = [
  ['an unknown field', User, more, ['quantity']],
  ['an unknown field, with valibot', v.object({ user: v.string() }), more, ['quantity']],
  ['an unknown field that is null', User, { ...ada, note: null }, ['note']],
  ['an unknown object', User, { ...ada, gift: { to: new Map([['bob', ada]]) } }, ['gift']],
  ['a field in a list', z.object({ all: z.array(User) }), { all: [ada, more] }, ['all.1.quantity']],
  ['a field in a Map', z.map(z.string(), User), new Map([['a', more]]), ['a.quantity']],
  ['an item beyond a tuple', v.tuple([v.string()]), ['a', 'b'], ['1']],
  [
    'a field that only a later member of a union has',
    z.union([User, User.extend({ quantity: z.number() })]),
    more,
    ['quantity'],
  ],
  ['an unknown field before a transform', renamed, more, ['quantity']],
  ['an unknown field before a transform to a string', User.transform(({ user }) => user), more, ['quantity']],
  ['a field that an earlier member of a union has read', z.union([Bulk, Single]), single, ['quantity']],
  [
    'a field that an earlier member of a union has read, with valibot',
    v.union([v.object({ quantity: v.number(), kind: v.literal('bulk') }), v.object({ kind: v.string() })]),
    single,
    ['quantity'],
  ],
  [
    'such a field in one item of a long list',
    z.array(z.union([Bulk, Single])),
    [...Array(500).fill({ kind: 'bulk', quantity: 1 }), single],
    ['500.quantity'],
  ],
  ['an unknown field behind a step that copies the input', copying(User), more, ['quantity']],
  ['an unknown field behind a copy and before a transform', copying(renamed), more, ['quantity']],
  ['an unknown list behind a loose schema', z.looseObject({}).pipe(User as never), { ...ada, tags: [] }, ['tags']],
  ['an unknown field that a transform sets', User.transform((all) => ({ ...all, quantity: 1 })), more, ['quantity']],
  ['a field that the schema changes', z.object({ user: z.string().toUpperCase() }), ada, []],
  ['a field that falls back', z.object({ user: z.string().max(1).catch('?') }), ada, []],
  ['a declared field that a transform leaves out', Bulk.transform(({ kind }) => ({ kind })), bulk, []],
  [
    'a field that a member of a union renames',
    z.union([Bulk.transform(({ quantity }) => [quantity]), Single]),
    bulk,
    [],
  ],
  [
    'a field that is renamed before the schema',
    z.preprocess((all: { name: string }) => ({ user: all.name.trim() }), User),
    { name: 'ada' },
    [],
  ],
  [
    'a renamed field that has its fallback value',
    z.object({ size: z.number().catch(20) }).transform(({ size }) => ({ limit: size })),
    { size: 20 },
    [],
  ],
  [
    'a record of which only the keys count',
    z.record(z.string(), z.unknown()).transform((all) => Object.keys(all)),
    more,
    [],
  ],
  [
    'loose items that a transform filters out',
    z.array(z.looseObject({})).transform((all) => all.slice(1)),
    [more, ada],
    [],
  ],
  ['an intersection', z.intersection(User, z.object({ quantity: z.number() })), more, []],
  ['a field that is undefined', User, { ...ada, note: undefined }, []],
  ['a field that a transform renames', renamed, ada, []],
  ['a field that a loose schema keeps', z.looseObject({}), more, []],
  [
    'unread data that a transform moves',
    z.object({ a: z.unknown() }).transform(({ a }) => new Map([[1, a]])),
    { a: more },
    [],
  ],
  ['items that a transform filters out', z.array(z.number()).transform((all) => all.filter(Boolean)), [0, 1, 0], []],
  [
    'bytes and dates that a transform converts',
    z.object({ at: z.date().transform(Number), raw: z.any().transform(String) }),
    { at: new Date(0), raw: Uint8Array.of(1) },
    [],
  ],
];

for (const [what, schema, input, dropped] of CASES)
  test(`${what} is ${dropped.length > 0 ? 'refused with its path' : 'accepted'}`, () => {
    const shop = new Running(machineWith(schema));
    for (const [status, value] of [shop.call('run', input), shop.query('check', input)]) {
      const issues = status === 'invalid' ? (value as InputIssue[]) : [];
      assert.equal(status, dropped.length > 0 ? 'invalid' : 'returned');
      assert.deepEqual(
        issues.map(({ path }) => path.join('.')),
        dropped,
      );
      for (const { message } of issues) assert.match(message, /would drop it; leave the field out, or deploy/);
    }
    assert.deepEqual(shop.query('runs'), ['returned', dropped.length > 0 ? 0 : 1]);
  });

test('a pending timer passes the dry run and fires, although the new schema drops one of its fields', () => {
  const before = new Running(machineWith(User.extend({ quantity: z.number() })));
  before.call('later', more);
  const after = new Running(machineWith(User), before);
  after.machine.read(Uint8Array.of(TYPED_QUERY.fit));
  const probe = encodeValue({ of: 'command', name: 'run', input: encodeValue(more), nowMillis: 0 });
  assert.equal(seen(after.machine.read(Uint8Array.of(TYPED_QUERY.probe, ...probe)))[0], 'returned');
  after.nowMillis += 20;
  assert.deepEqual(after.call('run', ada), ['returned', 2]);
});

test("the schema's second run does not change the random numbers of the handler", () => {
  const drawn = (transform: (input: { user: string }) => object) => {
    const schema = User.refine(() => Math.random() >= 0).transform(transform);
    return new Running(
      defineMachine({
        name: 'dice',
        state: () => ({}),
        commands: (command) => ({ draw: command(schema, () => Math.random()) }),
      }),
    ).call('draw', ada);
  };
  assert.deepEqual(
    drawn(({ user }) => ({ name: user })),
    drawn((input) => input),
  );
});
