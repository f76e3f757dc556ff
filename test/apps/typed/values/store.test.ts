/** Tests `Store`, which holds a typed machine's state: the values that it refuses, its drafts, and its snapshots. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Worker } from 'node:worker_threads';
import { decodeOutcomes, encodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { decodeValue, encodeValue, Store } from '../../../../src/apps/typed/values/index.ts';
import { defineMachine } from '../../../../src/machine.ts';

type Bag = Record<string, unknown>;

const sample = () => ({
  seats: new Map<unknown, Bag>([['A1', { user: 'ada' }]]),
  tags: new Set<unknown>(['x']),
  list: [{ n: 1 }, { n: 2 }] as unknown[],
  bag: { inner: {} } as Bag,
  since: new Date(5),
  bytes: Uint8Array.of(1, 2),
});
type Change = (state: ReturnType<typeof sample>) => unknown;

function assertUnchanged(store: Store<ReturnType<typeof sample>>): void {
  assert.deepEqual(store.copy(), sample());
  assert.equal(store.digest(), new Store(sample()).digest());
}

function nested(depth: number): unknown {
  return depth === 0 ? 0 : [nested(depth - 1)];
}

test('a value that is not plain data is refused with its path by drafts, the encoder and a new store', () => {
  const cycle: Bag = {};
  cycle.self = cycle;
  const cases: [unknown, string][] = [
    [() => 1, ' is a function'],
    [[Symbol('s')], '[0] is a symbol'],
    [new URL('http://localhost'), ' is an instance of URL'],
    [Promise.resolve(), ' is an instance of Promise'],
    [new Float32Array(1), ' is an instance of Float32Array'],
    [new (class Queue extends Array {})(), ' is an instance of Queue'],
    [Object.create({ a: 1 }), ' is an object with a prototype of its own'],
    [Object.create(Map.prototype), ' is an instance of Map'],
    [Object.defineProperty({}, 'a b', { get: () => 1, enumerable: true }), '["a b"] is a getter'],
    [{ [Symbol('s')]: 1 }, '[Symbol(s)] is a property whose key is a symbol'],
    [Object.defineProperty({}, 'id', { value: 1 }), '.id is a property that is not enumerable'],
    [Object.defineProperty([], 'id', { value: 1 }), '.id is a property of an array'],
    [Object.defineProperty(new Set(), 'id', { value: 1 }), '.id is a property of a Set'],
    [Object.assign(new Date(0), { zone: 'UTC' }), '.zone is a property of a Date'],
    [Object.assign(Buffer.from('hi'), { type: 'text' }), '.type is a property of bytes'],
    [Object.assign(new Uint8Array(), { type: 'text' }), '.type is a property of bytes'],
    [new Array(2), '[0] is a hole'],
    [Object.assign([1], { total: 1 }), '.total is a property of an array'],
    [new Map([[{}, 1]]), '.get(…) is an object as key'],
    [new Set([[]]), '.has(…) is an object as key'],
    [cycle, '.self.self'],
  ];
  const store = new Store(sample());
  for (const [bad, rest] of cases) {
    const at = (path: string) => (error: Error) =>
      error.name === 'UnstorableValue' && error.message.startsWith(path + rest);
    store.transact((state) => assert.throws(() => state.seats.set('B', { bad }), at('state.seats.get("B").bad')));
    assert.throws(() => encodeValue({ bad }), at('value.bad'));
    assert.throws(() => new Store({ bad }), at('state.bad'));
  }
  assertUnchanged(store);
});

test('a command that makes the state impossible to snapshot changes nothing', () => {
  const cases: [Change, RegExp][] = [
    [(state) => state.seats.set({}, {}), /state\.seats\.get\(…\) is an object as key/],
    [(state) => Object.assign(state.seats, { B2: {} }), /state\.seats\.B2 is a property of a Map/],
    [(state) => Object.assign(state.list, { '-1': 0 }), /state\.list\["-1"\] is a property of an array/],
    [(state) => delete state.list[0], /state\.list\[0\] is a hole/],
    [(state) => Object.assign(state.list, { length: 9 }), /state\.list\[2\] is a hole/],
    [(state) => Object.assign(state.list, { length: 2 ** 31 }), /state\.list has more than/],
    [(state) => state.list.push({ up: state }), /state\.list\[2\]\.up contains itself/],
    [(state) => state.list.push({}) && Object.assign(state.list[2]!, { late: () => 1 }), /\[2\]\.late is a function/],
    [(state) => state.list.push(nested(127)), /nested more than 128/],
    [(state) => Object.defineProperty(state.bag, 'x', { get: () => 1 }), /state\.bag\.x is a getter/],
    [(state) => Object.seal(state.bag), /state\.bag cannot be sealed/],
    [(state) => Object.assign(state.since, { zone: 'UTC' }), /state\.since\.zone is a property of a Date/],
    [(state) => Object.setPrototypeOf(state.bag, null), /prototype cannot be changed/],
  ];
  const store = new Store(sample());
  for (const [change, message] of cases) {
    assert.throws(() => store.transact((state) => state.tags.add('y') && change(state)), message);
    assertUnchanged(store);
  }
});

test('a subtree cannot be moved to a place where it would exceed the depth limit', () => {
  const store = new Store<Bag>({ deep: nested(127) });
  assert.throws(() => store.transact((state) => Object.assign(state, { deep: [state.deep] })), /nested more than 128/);
  assert.equal(Store.restore(store.snapshot()).digest(), store.digest());
});

test('a view cannot change the state', () => {
  const changes: Change[] = [
    (state) => Object.assign(state.seats.get('A1')!, { user: 'bob' }),
    (state) => state.seats.delete('A1'),
    (state) => state.tags.clear(),
    (state) => state.list.reverse(),
    (state) => delete state.bag.inner,
    (state) => state.since.setTime(6),
    (state) => state.bytes.fill(0),
  ];
  const store = new Store(sample());
  for (const change of changes) assert.throws(() => store.view(change), /: state\.\w+.* cannot be changed here/);
  assertUnchanged(store);
});

test('a reference that was kept outside a command cannot change the state later', () => {
  const initial = sample();
  const store = new Store(initial);
  const input = { names: ['a'] };
  const kept = store.transact((state) => {
    state.bag.input = input;
    return { ...state, keys: state.tags.keys() };
  });
  const before = store.copy();
  initial.list.pop();
  initial.bytes.fill(9);
  input.names.push('b');
  store.transact((state) => {
    kept.since.setTime(6);
    kept.bytes.fill(7);
    for (const use of [() => kept.list.pop(), () => kept.keys.next(), () => state.list.push(kept.bag)]) {
      assert.throws(use, /was kept from a command or query that has ended/);
    }
  });
  assert.deepEqual(store.copy(), before);
});

test('a draft of one store is copied when it is put into another store', () => {
  const source = new Store(sample());
  const made = source.view((state) => new Store({ list: state.list }));
  const changed = new Store({ list: [] as unknown[] });
  source.view(({ list }) => changed.transact((state) => void Object.assign(state, { list })));
  for (const store of [made, changed]) store.transact((state) => state.list.push(3));
  assert.equal(made.digest(), changed.digest());
  assertUnchanged(source);
});

test('a proxy around a draft is not mistaken for the draft', () => {
  const store = new Store({ price: { cents: 1 } });
  store.transact((state) => {
    state.price = new Proxy(state.price, {
      get: (price, key) => (key === 'cents' ? 2 : Reflect.get(price, key)),
    });
  });
  assert.deepEqual(store.copy(), { price: { cents: 2 } });
});

test('drafts print and serialize like plain values, and native code does not mistake them for empty', () => {
  new Store(sample()).transact((state) => {
    assert.equal(JSON.stringify(state), JSON.stringify(sample()));
    assert.equal(inspect(state), inspect(sample()));
    assert.equal(String(state.seats), '[object Map]');
    assert.throws(() => structuredClone(state.seats), { name: 'DataCloneError' });
    assert.equal(Reflect.get(state.bag, '__proto__'), undefined);
  });
});

test('the snapshot of one huge Map', async (context) => {
  const store = new Store(new Map(Array.from({ length: 10_000 }, (_, n) => [n, 'x'.repeat(100)])));
  const pieces = Array.from(store.snapshot(), (piece) => store.view((state) => state.get(1) && piece) as Uint8Array);
  await context.test('comes in small pieces, between which views may run', () => {
    assert.ok(pieces.length >= 4 && pieces.every((piece) => piece.length < 270_000));
    assert.deepEqual(Store.restore(pieces).copy(), store.copy());
  });

  await context.test('is refused if its last piece is missing', () => {
    assert.throws(() => Store.restore(pieces.slice(0, -1)), { name: 'MalformedValue' });
  });
  await context.test('is refused if a bit is flipped', () => {
    pieces[0]![50]! ^= 1;
    assert.throws(() => Store.restore(pieces), /does not match its digest/);
  });

  await context.test('fails if a transaction runs between its pieces', () => {
    const snapshot = store.snapshot();
    snapshot.next();
    store.transact((state) => state.delete(0));
    assert.throws(() => snapshot.next(), /changed while its snapshot/);
  });
});

test('structuredClone copies a part of the state inside a machine', () => {
  const machine = defineMachine({
    name: 'carts',
    state: () => ({ cart: { items: new Map([['tea', 1]]), since: new Date(5) } }),
    commands: (command) => ({
      empty: command((state) => {
        const before = structuredClone(state.cart);
        state.cart.items.clear();
        return before;
      }),
    }),
  })(undefined);
  const call = encodeCalls(TYPED_COMMAND.calls, [{ name: 'empty', key: '', input: encodeValue(undefined) }]);
  const result = machine.apply(call, { index: 1, term: 1, timestampMillis: 0, random: () => 0 })!;
  assert.deepEqual(decodeValue(decodeOutcomes(result, 1)[0]!.value), {
    items: new Map([['tea', 1]]),
    since: new Date(5),
  });
});

test('a state that fills three quarters of the heap can be restored', async () => {
  const source = `import('${new URL('../../../../src/apps/typed/values/index.js', import.meta.url)}').then(({ Store }) =>
    Store.restore(require('node:worker_threads').workerData))`;
  const workerData = [...new Store(Array.from({ length: 80_000 }, () => new Map([[0, 0]]))).snapshot()];
  const resourceLimits = { maxOldGenerationSizeMb: 28, maxYoungGenerationSizeMb: 1 };
  assert.deepEqual(await once(new Worker(source, { eval: true, workerData, resourceLimits }), 'exit'), [0]);
});
