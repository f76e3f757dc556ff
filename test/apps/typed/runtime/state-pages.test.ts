/** Tests that the pages of the state query reach every part of a state, and stay small. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { answerOf } from '../../../../src/apps/typed/client/outcomes.ts';
import { stateQuery } from '../../../../src/apps/typed/client/state.ts';
import { MAX_DEPTH } from '../../../../src/apps/typed/values/kinds.ts';
import { defineMachine, type StateOptions, type StatePage } from '../../../../src/machine.ts';
import { MAX_DRY_RUN_ANSWER_BYTES } from '../../../../src/wire/client-protocol.ts';

const state = {
  users: new Map<unknown, unknown>([
    ['a@"b".org', { tags: [new Set(['x']), new Date(5)] }],
    [7, 'seven'],
    [8n, undefined],
  ]),
  notes: new Map(Array.from({ length: 2000 }, (_, at) => [at, '€'.repeat(1000)])),
  book: 'ab'.repeat(50_000),
};
const machine = defineMachine({ name: 'm', state: () => state, commands: () => ({}) })(undefined);
const page = (options: StateOptions) => answerOf('state', machine.read(stateQuery(options))) as StatePage;

function allPages(path: string): unknown[] {
  const pages = [page({ path, limit: 10_000 })];
  for (const { next } of pages) if (next !== null) pages.push(page({ path, limit: 10_000, from: next }));
  assert.ok(pages.length > 1);
  return pages.map(({ value }) => value);
}

test('a path selects a value through objects, Maps and arrays', () => {
  assert.deepEqual(page({ path: 'users' }), { version: 1, value: state.users, size: 3, next: null, isAbridged: false });
  const values = ['users["a@\\"b\\".org"].tags[1]', 'users.7', 'users[8]'].map((path) => page({ path }).value);
  assert.deepEqual(values, [new Date(5), 'seven', undefined]);
});

test('an invalid path is refused with the place at which it fails', () => {
  assert.throws(() => page({ path: 'users.7.x' }), { code: 'BAD_OPTION', message: 'state.users.get(7) has no "x"' });
  assert.throws(() => page({ path: 'constructor' }), /state has no/);
  assert.throws(() => page({ path: 'users[7' }), /a path like/);
});

test("a large value is abridged in its parent's page", () => {
  const { value, isAbridged } = page({});
  assert.match(String((value as { notes: Map<unknown, unknown> }).notes.get('…')), /^… 19\d\d more$/);
  assert.equal(isAbridged, true);
});

test('the pages of a large value add up to the whole value', () => {
  assert.deepEqual(
    allPages('notes').flatMap((part) => [...(part as typeof state.notes)]),
    [...state.notes],
  );
  assert.equal(allPages('book').join(''), state.book);
});

test('the pages of very deep and very large values stay within the size limit', () => {
  const deep = Array.from({ length: MAX_DEPTH - 1 }).reduce<unknown[]>((inner) => [inner], []);
  for (const value of [deep, Array(100).fill(1n << 400_000n)]) {
    const machine = defineMachine({ name: 'm', state: () => value, commands: () => ({}) })(undefined);
    assert.ok(machine.read(stateQuery({})).length < MAX_DRY_RUN_ANSWER_BYTES);
  }
});

test('the small objects of a large container are shown like any other value', () => {
  const orders = Array.from({ length: 500 }, (_, id) => ({ id, lines: [{ item: 'tea' }] }));
  const shop = defineMachine({ name: 'shop', state: () => ({ orders }), commands: () => ({}) })(undefined);
  const valueAt = (path: string) => (answerOf('state', shop.read(stateQuery({ path, limit: 2 }))) as StatePage).value;
  assert.deepEqual(valueAt('orders'), orders.slice(0, 2));
  assert.equal(valueAt('orders[7].lines[0].item'), 'tea');
});
