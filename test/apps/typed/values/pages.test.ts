/** Tests the large containers of a `Store`: their pages, their records, and snapshots of a frozen state. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { draftOf, encodeValue, MalformedValue, Store } from '../../../../src/apps/typed/values/index.ts';
import type { Container } from '../../../../src/apps/typed/values/nodes.ts';
import { Pages } from '../../../../src/apps/typed/values/pages.ts';
import { fc } from '../../../harness/property.ts';
import { piecesOf, snapshotOf } from './frozen.ts';

const range = (count: number): number[] => Array.from({ length: count }, (_, number) => number);
const account = (number: number) => ({ owner: `owner-${number}`, balance: number, tags: ['new'] });
const accounts = (count: number) => new Map(range(count).map((number) => [`account-${number}`, account(number)]));

const sample = () => ({
  accounts: accounts(2000),
  seen: new Set(range(3000).map((number) => `event-${number}`)),
  byId: Object.fromEntries(range(2000).map((number) => [number, account(number)])),
  queue: range(2000).map(account),
  tenants: new Map(range(20).map((number) => [number, { accounts: accounts(200) }])),
});
type State = ReturnType<typeof sample>;

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const fromHex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');

/** Each command, with the number of pages that it changes. */
const CHANGES: Record<string, [change: (state: State) => unknown, pages: number]> = {
  'changes an entry': [(state) => state.accounts.get('account-1000')!.balance++, 1],
  'deletes the first entry of a Map': [(state) => state.accounts.delete('account-0'), 1],
  'moves a member of a Set to its end': [(state) => state.seen.delete('event-5') && state.seen.add('event-5'), 2],
  'deletes a numbered property': [(state) => delete state.byId[700], 1],
  'shifts an array': [(state) => state.queue.shift(), 1],
  'changes a nested Map': [(state) => state.tenants.get(7)!.accounts.get('account-3')!.tags.push('old'), 1],
  'only reads records': [(state) => state.queue.find(({ tags }) => tags.length > 1), 0],
};

for (const [what, [change, pages]] of Object.entries(CHANGES))
  test(`after a command that ${what}, all other pages yield the same pieces, also from a restored store`, () => {
    const store = new Store(sample());
    const first = snapshotOf(store);
    const restored = Store.restore<State>(first.values());
    for (const one of [store, restored]) one.transact((state) => void change(state));
    const second = snapshotOf(store);
    // The head is always a new piece.
    assert.equal([...second.keys()].filter((piece) => !first.has(piece)).length, 1 + pages);
    assert.deepEqual(piecesOf(restored), [...second.values()]);
  });

test('pages keep their bytes when the entries before them are deleted and the container drops its unused slots', () => {
  const store = new Store(sample());
  const before = new Set(piecesOf(store).map(hex));
  store.transact((state) => {
    for (const number of range(1500)) state.accounts.delete(`account-${number}`) && state.queue.shift();
  });
  assert.equal(piecesOf(store).filter((piece) => !before.has(hex(piece))).length, 3);
});

test('pages stay small while entries grow, and few while entries are deleted', () => {
  const store = new Store(new Map(range(4000).map((number) => [number, ''])));
  for (const number of range(4000)) store.transact((state) => state.set(number, 'x'.repeat(500)));
  assert.ok(piecesOf(store).every((piece) => piece.length <= 32 * 1024));
  for (const number of range(4000)) if (number % 40 !== 0) store.transact((state) => state.delete(number));
  const pages = piecesOf(store).slice(1);
  assert.ok(pages.length <= 15, `${pages.length} pages`);
});

test('two frozen states that are open together each yield the state of their own moment', () => {
  const store = new Store(sample());
  const moments = range(2).map(() => {
    const moment = { digest: store.digest(), frozen: store.freeze() };
    for (const [change] of Object.values(CHANGES)) store.transact((state) => void change(state));
    return moment;
  });
  for (const { digest, frozen } of moments) {
    const pieces = Array.from(frozen.pieces(), (piece) => Buffer.from(piece.bytes()));
    frozen.release();
    assert.equal(Store.restore(pieces).digest(), digest);
  }
});

test('the snapshot fails if the copy on write has missed a change', async (context) => {
  const nodeOf = (store: Store<State>) => store.view((state) => draftOf(state.accounts)!.node as Container);
  await context.test('during the snapshot', () => {
    const store = new Store(sample());
    const frozen = store.freeze();
    for (const page of nodeOf(store).pages!.list) page.piece = undefined;
    store.transact((state) => state.accounts.get('account-1000')!.balance++);
    assert.throws(() => [...frozen.pieces()], /does not match its digest/);
  });
  await context.test('between two snapshots', () => {
    const store = new Store(sample());
    piecesOf(store);
    const page = nodeOf(store).pages!.list[0]!;
    const stale = page.piece;
    page.piece = undefined;
    store.transact((state) => state.accounts.get('account-0')!.balance++);
    page.piece = stale;
    assert.throws(() => piecesOf(store), /does not match its digest/);
  });
});

test('a restored store decodes a page only when its entries are used', () => {
  const store = Store.restore<State>(piecesOf(new Store(sample())));
  const all = store.deferredHeapBytes();
  assert.ok(all > 1e6);
  assert.equal(store.largestContainer()?.name, 'state.seen');
  piecesOf(store);
  store.transact((state) => state.accounts.size + state.accounts.get('account-1000')!.balance++);
  // Two keys with the same hash in the index may cause a further page to be decoded.
  assert.ok(store.deferredHeapBytes() < all && store.deferredHeapBytes() > 0.9 * all);
  store.transact((state) => state.tenants.clear());
  assert.ok(store.deferredHeapBytes() < 0.7 * all, 'pages that have left the state do not count');
  store.copy();
  assert.equal(store.deferredHeapBytes(), 0);
});

const HEAVY = 'x'.repeat(40_000);

/** The values in `old` are large because of their last entry, which has a page of its own. */
const beforeShrinking = (padding: string) => ({
  old: [{ title: 'kept', text: HEAVY }, ['kept', HEAVY], { accounts: accounts(200), text: HEAVY }] as object[],
  box: [padding] as unknown[],
});

function shrinkAndMove({ old, box }: ReturnType<typeof beforeShrinking>): void {
  const values = old.splice(0);
  for (const value of values)
    if (Array.isArray(value)) value.pop();
    else Object.assign(value, { text: '' });
  box.push(...values, HEAVY);
}

for (const [where, padding] of [
  ['in a large container', HEAVY],
  ['in a container that the same command makes large', ''],
] as const)
  test(`a restored value that becomes small ${where} keeps the entries of the pages that were never read`, () => {
    const expected = beforeShrinking(padding);
    const store = Store.restore<typeof expected>(piecesOf(new Store(expected)));
    store.transact(shrinkAndMove);
    shrinkAndMove(expected);
    assert.deepEqual(store.copy(), expected);
    assert.deepEqual(Store.restore(piecesOf(store)).copy(), expected);
  });

test('a page that was not decoded in time is never taken for entries, and never skipped', ({ mock }) => {
  const initial = () => ({ padding: HEAVY, note: { title: 'kept', text: HEAVY }, list: ['kept', HEAVY] });
  const uses: ((state: ReturnType<typeof initial>) => unknown)[] = [
    (state) => state.list[0],
    (state) => Object.keys(state.note),
    (state) => Object.assign(state.note, { text: '' }),
    (state) => state.list.pop(),
    (state) => Object.assign(state.list, { 1: 'x'.repeat(1000) }),
  ];
  const { decode } = Pages.prototype;
  mock.method(Pages.prototype, 'decode', function (this: Pages, page: Pages['list'][number]) {
    if (page.encoded?.decode().values.includes('kept') !== true) decode.call(this, page);
  });
  for (const use of uses) {
    const store = Store.restore<ReturnType<typeof initial>>(piecesOf(new Store(initial())));
    assert.throws(() => store.transact((state) => void use(state)), {
      name: 'InvariantError',
      message: /is decoded before its entries are used/,
    });
  }
});

test('a page is not decoded over a slot that has been written', () => {
  const store = Store.restore<number[]>(piecesOf(new Store(range(2000))));
  store.view((state) => {
    draftOf(state)!.node.slots[0] = -1;
    assert.throws(() => state[1], { name: 'InvariantError', message: /only into the slots that were kept/ });
  });
});

/** Tries `work` with no stack left, and then with a little more each time, until it no longer overflows the stack. */
function atEndOfStack(work: () => unknown): void {
  try {
    atEndOfStack(work);
  } catch {
    work();
  }
}

test('a stack overflow while a page is decoded or saved for a snapshot loses nothing', () => {
  const pieces = piecesOf(new Store(sample()));
  const store = Store.restore<State>(pieces);
  const frozen = store.freeze();
  store.transact((state) => atEndOfStack(() => state.queue[1500]!.tags[0]));
  const failing = (state: State): never => {
    atEndOfStack(() => state.accounts.get('account-1000')!.balance++);
    atEndOfStack(() => state.tenants.get(7)!.accounts.get('account-3')!.balance++);
    throw new Error('the command fails');
  };
  assert.throws(() => store.transact(failing), /the command fails/);
  assert.deepEqual(
    Array.from(frozen.pieces(), (piece) => Buffer.from(piece.bytes())),
    pieces,
  );
  frozen.release();
  assert.deepEqual(store.copy(), sample());
  assert.deepEqual(piecesOf(store), pieces);
});

test('a restored store shares no memory with the pieces', () => {
  const pieces = piecesOf(new Store(sample()));
  const store = Store.restore(pieces);
  for (const piece of pieces) piece.fill(0);
  assert.deepEqual(store.copy(), sample());
});

test('a query sees the small objects of a large container as ordinary objects that it cannot change', () => {
  const store = new Store({ accounts: new Map<string, object>(accounts(200)) });
  store.transact(({ accounts }) => accounts.set('twin', accounts.get('account-0')!));
  store.view(({ accounts }) => {
    const first = accounts.get('account-0') as ReturnType<typeof account>;
    assert.equal(draftOf(first), undefined);
    assert.equal(accounts.values().next().value, first);
    assert.notEqual((accounts.get('twin') as typeof first).tags, first.tags, 'the state is a tree');
    assert.equal(JSON.stringify(structuredClone(first)), JSON.stringify(account(0)));
    for (const change of [() => first.balance++, () => first.tags.pop(), () => Object.assign(first, { more: 1 })])
      assert.throws(change, TypeError);
  });
});

test('a query cannot change a record through its prototype, and an own `__proto__` stays data', () => {
  const initial = () => ({ padding: HEAVY, plain: { list: [1] }, odd: JSON.parse('{ "__proto__": { "id": 1 } }') });
  const store = Store.restore<ReturnType<typeof initial>>(piecesOf(new Store(initial())));
  store.view(({ plain, odd }) => {
    assert.equal(draftOf(plain), undefined);
    for (const record of [plain, plain.list]) {
      for (const name of ['__proto__', 'constructor'])
        assert.throws(() => Object.assign(record, { [name]: {} }), TypeError);
      assert.throws(() => Object.setPrototypeOf(record, null), TypeError);
    }
    assert.deepEqual(Reflect.get(odd, '__proto__'), { id: 1 });
  });
  assert.deepEqual(store.copy(), initial());
});

test('a rehearsal refuses a new NaN, but not one in a record that the command only wraps', () => {
  const store = new Store<Record<string, unknown>>({ padding: HEAVY, old: { mean: Number.NaN, all: [Number.NaN] } });
  store.rehearse((state) => Object.assign(state, { wrapped: { value: state.old } }));
  const spreading = (state: Record<string, unknown>) => Object.assign(state, { made: { ...(state.old as object) } });
  assert.throws(() => store.rehearse(spreading), /state\.made\.mean becomes NaN/);
});

test('a record cannot be moved to a place where it would exceed the depth limit', () => {
  const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)]);
  const store = new Store<Record<string, unknown>>({ ballast: 'x'.repeat(9000), deep: nested(127) });
  assert.throws(() => store.transact((state) => Object.assign(state, { deep: [state.deep] })), /nested more than 128/);
});

test('keys that a Map treats as equal are found in a large Map, and all others are told apart', () => {
  const keys = [0, '0', 0n, Number.NaN, 'NaN', undefined, 'undefined', null, true, 'true', 1.5, -1n, '\ud800'];
  const map = new Map<unknown, unknown>([...accounts(200), ...keys.map((key, index) => [key, index] as const)]);
  Store.restore<typeof map>(piecesOf(new Store(map))).view((state) => {
    for (const key of [...keys, -0, {}, Symbol('s'), () => 0]) assert.equal(state.get(key), map.get(key));
  });
});

// The format.

const GOLDEN = new URL('../../../../../test/golden/values-v2.json', import.meta.url);

const goldenState = () => ({
  since: new Date(5),
  tenants: new Map([['a', { numbers: range(1100), 7: 'é', 3: Uint8Array.of(1) }]]),
  members: new Set(range(2100)),
});

test('a snapshot in pages matches the golden file', () => {
  const golden = JSON.parse(readFileSync(GOLDEN, 'utf8'));
  assert.deepEqual(piecesOf(new Store(goldenState())).map(hex), golden.snapshot);
  assert.deepEqual(Store.restore(golden.snapshot.map(fromHex)).copy(), goldenState());
});

test('a large state has the digest and the encoding that it had before there were pages', () => {
  const golden = JSON.parse(readFileSync(GOLDEN, 'utf8'));
  const store = Store.restore(piecesOf(new Store(sample())));
  const hashes = Array.from(store.snapshot(), (piece) => createHash('sha256').update(piece).digest('hex'));
  assert.deepEqual({ digest: store.digest(), hashes }, golden.version1);
});

test('a snapshot is refused if a page is missing, repeated, out of order or cut short', () => {
  const pieces = piecesOf(new Store(goldenState()));
  for (const [index, piece] of pieces.entries()) {
    const wrong = [
      pieces.toSpliced(index, 1),
      pieces.toSpliced(index, 0, piece),
      pieces.with(index, piece.subarray(0, -1)),
      pieces.with(index, Buffer.concat([piece, Buffer.of(0)])),
      pieces.with(index, pieces.at(index - 1)!).with(index - 1, piece),
    ];
    for (const some of wrong) assert.throws(() => Store.restore(some), MalformedValue);
  }
});

test('a snapshot with damaged bytes is refused by the restore, before any page is used', () => {
  const state = { accounts: accounts(100), list: ['x'.repeat(8200), new Date(1), new Map([[1n, -0.5]])] };
  const pieces = piecesOf(new Store(state));
  const property = fc.property(fc.nat(), fc.nat(), fc.boolean(), fc.nat(254), (which, at, isAtEnd, byte) => {
    const damaged = pieces.map((piece) => Buffer.from(piece));
    const piece = damaged[which % damaged.length]!;
    piece[isAtEnd ? piece.length - 1 - (at % 40) : at % piece.length]! ^= 1 + byte;
    assert.throws(() => Store.restore(damaged), MalformedValue);
  });
  fc.assert(property, { numRuns: 400 });
});

test('a forged snapshot is refused for its form, whatever its hashes are', () => {
  /** A head with a reference to a Map of `size` entries in `pages` pages, whose hash is 0. */
  const head = (size: string, pages: string): Buffer => {
    const digest = hex(encodeValue(new Store([]).digest())).slice(2); // The hash of an empty array is 0.
    return fromHex(`02 120e ${size} ${pages} 00 00 ${digest}`);
  };
  const cases: [head: Buffer, pages: string[], message: RegExp][] = [
    [head('02', '01'), ['0e02 0401 00 0401 00'], /a key twice/],
    [head('02', '02'), ['0e01 0401 00', '0e01 0401 00'], /a key twice/],
    [head('01', '01'), ['0e01 0401 0d02 060161 00 060161 00'], /a key twice/],
    [head('01', '01'), ['0e02 0401 00 0402 00'], /more entries/],
    [head('01', '01'), ['0e00'], /an empty page/],
    [head('01', '01'), ['0c01 00'], /another kind/],
    [head('01', '01'), [`0e01 0401 ${'0c01'.repeat(128)} 00`], /nested more than 128/],
    [head('01', '01'), [`0e01 0401 0c8008 ${'00'.repeat(1024)}`], /a large container without pages/],
    [head('01', '01'), ['0e01 0401 120a'], /no container/],
    [head('01', '01'), ['0e01 0401 06 01 ff'], /UTF-8/],
    [head('80a4e803', 'ffffffff0f'), [], /ends too early/],
    [head('ffffffff0f', '01'), [], /too many entries/],
  ];
  for (const [first, pages, message] of cases)
    assert.throws(() => Store.restore([first, ...pages.map(fromHex)]), { name: 'MalformedValue', message });
});
