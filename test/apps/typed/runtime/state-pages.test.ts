/** Pages of the state reach every part of it, and stay small. */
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

test('a path leads through objects, Maps and arrays, or says where it ends', () => {
  assert.deepEqual(page({ path: 'users' }), { version: 1, value: state.users, size: 3, next: null, isAbridged: false });
  const values = ['users["a@\\"b\\".org"].tags[1]', 'users.7', 'users[8]'].map((path) => page({ path }).value);
  assert.deepEqual(values, [new Date(5), 'seven', undefined]);
  assert.throws(() => page({ path: 'users.7.x' }), { code: 'BAD_OPTION', message: 'state.users.get(7) has no "x"' });
  assert.throws(() => page({ path: 'constructor' }), /state has no/);
  assert.throws(() => page({ path: 'users[7' }), /a path like/);
});

test('what is large is cut short within a page, and whole in its own pages', () => {
  const { value, isAbridged } = page({});
  assert.match(String((value as { notes: Map<unknown, unknown> }).notes.get('…')), /^… 19\d\d more$/);
  assert.equal(isAbridged, true);
  assert.deepEqual(
    allPages('notes').flatMap((part) => [...(part as typeof state.notes)]),
    [...state.notes],
  );
  assert.equal(allPages('book').join(''), state.book);
});

test('the deepest and the heaviest values have pages too', () => {
  const deep = Array.from({ length: MAX_DEPTH - 1 }).reduce<unknown[]>((inner) => [inner], []);
  for (const value of [deep, Array(100).fill(1n << 400_000n)]) {
    const machine = defineMachine({ name: 'm', state: () => value, commands: () => ({}) })(undefined);
    assert.ok(machine.read(stateQuery({})).length < MAX_DRY_RUN_ANSWER_BYTES);
  }
});
