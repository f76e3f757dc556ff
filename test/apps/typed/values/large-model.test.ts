/**
 * Runs random commands both on a `Store` with large containers and on native objects. Commands fail, snapshots are
 * taken while commands go on, and the store is replaced by restored ones whose pages are still encoded.
 *
 * There are two workloads. In the first, containers have hundreds of entries and many pages. In the second, they have
 * few but heavy entries, so that one write takes a container across the limits for records, pages and the index.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeValue, Store } from '../../../../src/apps/typed/values/index.ts';
import type { FrozenPiece, FrozenState } from '../../../../src/node/machine/frozen-state.ts';
import { rotation } from '../../../harness/rotation.ts';
import { treeOf } from './arbitraries.ts';
import { piecesOf } from './frozen.ts';

type Bag = Record<string, unknown>;
/** Returns a whole number from 0 up to, but not including, `bound`. */
type Draw = (bound: number) => number;

function drawing(seed: number): Draw {
  let state = seed;
  return (bound) => {
    state = (state + 0x9e37_79b9) | 0;
    const mixed = Math.imul(state ^ (state >>> 16), 0x21f0_aaad);
    return (Math.imul(mixed ^ (mixed >>> 15), 0x735a_2d97) >>> 8) % bound;
  };
}

const KEYS = 400;
const initialState = () => ({ map: new Map(), set: new Set(), object: {}, list: [], tenants: new Map() }) as Bag;
const textOf = (draw: Draw): string => 'aé'[draw(2)]!.repeat(draw(4) === 0 ? draw(1500) : draw(200));

function keyOf(draw: Draw): string | number {
  const number = draw(KEYS);
  return [number, `key-${number}`, `${number}`.padEnd(200, '.')][number % 3]!;
}

function anyValue(draw: Draw): unknown {
  const makers = [
    () => draw(1000),
    () => textOf(draw),
    () => ({ text: textOf(draw), count: draw(9) }),
    () => ({ inner: { count: draw(9) }, tags: [draw(9), { count: 0 }] }),
    () => ({ since: new Date(draw(1000)), inner: { count: 1 }, 7: 0, 3: 1 }),
    () => [draw(9), [draw(9)]],
    () => new Map([[draw(3), { count: 0 }]]),
    () => (draw(8) === 0 ? new Uint8Array(draw(40_000)) : null),
  ];
  return makers[draw(makers.length)]!();
}

const isContainer = (one: unknown): one is object =>
  typeof one === 'object' && one !== null && !(one instanceof Date || one instanceof Uint8Array);

function get(container: object, draw: Draw): unknown {
  if (Array.isArray(container)) return container[draw(container.length + 1)];
  if (container instanceof Set) return container.has(keyOf(draw));
  if (container instanceof Map) return container.get(container.size < 3 ? draw(3) : keyOf(draw));
  return (container as Bag)[['inner', 'tags', 'since', keyOf(draw)][draw(4)]!];
}

function put(container: object, value: unknown, draw: Draw): void {
  if (Array.isArray(container)) container[draw(3) > 0 ? container.length : draw(container.length + 1)] = value;
  else if (container instanceof Set) container.add(keyOf(draw));
  else if (container instanceof Map) container.set(keyOf(draw), value);
  else (container as Bag)[draw(8) === 0 ? 'count' : keyOf(draw)] = value;
}

/** Removes up to `count` neighbouring entries. */
function removeRun(container: object, count: number, draw: Draw): void {
  const from = draw(2) * draw(100);
  if (Array.isArray(container)) {
    const way = draw(3);
    if (way === 0) container.splice(from, count);
    else if (way === 1) container.length = Math.max(0, container.length - count);
    else for (let left = count; left > 0; left--) container.shift();
  } else if (container instanceof Map || container instanceof Set) {
    let index = 0;
    for (const key of container.keys()) {
      if (index >= from + count) break;
      if (index++ >= from) container.delete(key);
    }
  } else for (const key of Object.keys(container).slice(from, from + count)) delete (container as Bag)[key];
}

/** Picks one of the top-level containers, or the container of a tenant, which it creates if need be. */
function pick(state: Bag, draw: Draw): object {
  const name = ['map', 'set', 'object', 'list', 'tenants', 'tenants'][draw(6)]!;
  if (name !== 'tenants') return state[name] as object;
  const tenants = state.tenants as Map<number, { data: object }>;
  const tenant = draw(4);
  if (!tenants.has(tenant)) tenants.set(tenant, { data: tenant % 2 === 0 ? new Map() : [] });
  return tenants.get(tenant)!.data;
}

/** Runs one command, and returns what the command has seen. Equal seeds give equal commands. */
function command(state: Bag, seed: number): unknown[] {
  const draw = drawing(seed);
  const seen: unknown[] = [];
  const tenants = state.tenants as Map<number, unknown>;
  for (let steps = 1 + draw(3); steps > 0; steps--) {
    const container = pick(state, draw);
    const choice = draw(20);
    if (choice < 7) for (let left = draw(2) * draw(150); left >= 0; left--) put(container, anyValue(draw), draw);
    else if (choice < 11) removeRun(container, 1 + draw(2) * draw(200), draw);
    else if (choice < 17) {
      let target = container;
      for (let child = get(target, draw); isContainer(child); child = get(target, draw)) target = child;
      put(target, draw(9), draw);
    } else if (choice < 19) {
      const value = get(container, draw);
      seen.push(encodeValue(value).length);
      if (value instanceof Uint8Array) value.fill(draw(9));
      // Put the value in a second place. A tenant's key in `object` cannot lie within the value.
      (state.object as Bag)[`copy-${draw(3)}`] = draw(2) === 0 ? value : { value };
    } else {
      // Move a tenant, or let it occur twice.
      const from = draw(4);
      const tenant = tenants.get(from);
      if (draw(2) === 0) tenants.delete(from);
      if (tenant !== undefined) tenants.set(draw(4), tenant);
    }
  }
  return seen;
}

// The second workload. Its commands never list keys, because that would decode all pages of a container.

/** Lengths around the limits for a record (512), a light page (4 KiB), a large container (8 KiB) and a page (32 KiB). */
const TEXTS = [230, 480, 3000, 4100, 8150, 8200, 16_400, 33_000, 33_000, 33_000].map((length) => 'x'.repeat(length));
const NAMES = ['a', 'b', 'c', 'd', '7', '3'];
/** The first few numbers are drawn most often, so that a command usually finds the entry that it asks for. */
const slotOf = (draw: Draw): number => draw(draw(8) === 0 ? 24 : 3);
const nameOf = (slot: number): string => NAMES[slot] ?? `name-${slot}`;
/** The member of a Set has no value, so it must be heavy itself. */
const memberOf = (slot: number): string => `${slot}${slot % 4 === 1 ? TEXTS[(slot + 6) % TEXTS.length] : ''}`;

function lumpyValue(draw: Draw, depth: number): unknown {
  const choice = draw(20);
  if (choice < 10 - 4 * depth) return lumpyContainer(draw, depth + 1);
  if (choice < 14) return draw(100);
  if (choice < 19) return TEXTS[draw(TEXTS.length)];
  return draw(2) === 0 ? new Date(draw(1000)) : new Uint8Array(draw(2) * 9000);
}

function lumpyContainer(draw: Draw, depth: number): object {
  const container = [{}, {}, {}, [], [], [], new Map(), new Set()][draw(8)]!;
  for (let slot = 0, size = 1 + draw(4); slot < size; slot++) write(container, slot, lumpyValue(draw, depth));
  if (depth === 1 && draw(4) === 0) fill(container, draw);
  return container;
}

/** Gives a container about as many slots as a table needs for an index, which is 17. */
function fill(container: object, draw: Draw): void {
  for (let slot = 3, end = 14 + draw(10); slot < end; slot++)
    write(container, slot, draw(4) === 0 ? lumpyValue(draw, 3) : slot);
}

function read(container: object, slot: number): unknown {
  if (Array.isArray(container)) return container[slot];
  if (container instanceof Set) return container.has(memberOf(slot));
  return container instanceof Map ? container.get(slot) : (container as Bag)[nameOf(slot)];
}

function write(container: object, slot: number, value: unknown): void {
  if (Array.isArray(container)) container[Math.min(slot, container.length)] = value;
  else if (container instanceof Set) container.add(memberOf(slot));
  else if (container instanceof Map) container.set(slot, value);
  else (container as Bag)[nameOf(slot)] = value;
}

function remove(container: object, slot: number): void {
  if (container instanceof Set) container.delete(memberOf(slot));
  else if (container instanceof Map) container.delete(slot);
  else if (!Array.isArray(container)) delete (container as Bag)[nameOf(slot)];
  else if (slot === 0) container.shift();
  else container.splice(slot, 1);
}

/** Keeps the first `size` entries of an array. Keeps about as many of another container, or clears it. */
function truncate(container: object, size: number): void {
  if (Array.isArray(container)) container.length = Math.min(size, container.length);
  else if (size === 0 && (container instanceof Map || container instanceof Set)) container.clear();
  else for (let slot = size; slot < 24; slot++) remove(container, slot);
}

function descend(state: Bag, draw: Draw): object {
  let container = state[['left', 'right'][draw(2)]!] as object;
  for (let steps = draw(8) === 0 ? 0 : 1 + draw(3); steps > 0; steps--) {
    const child = read(container, slotOf(draw));
    if (isContainer(child)) container = child;
  }
  return container;
}

function lumpyState(draw: Draw): Bag {
  const children = () => Array.from({ length: 3 }, () => lumpyContainer(draw, 1));
  return { padding: '', left: children(), right: new Map(children().entries()) };
}

function lumpyCommand(state: Bag, seed: number): unknown[] {
  const draw = drawing(seed);
  const seen: unknown[] = [];
  for (let steps = 1 + draw(4); steps > 0; steps--) {
    const container = descend(state, draw);
    const slot = slotOf(draw);
    const choice = draw(20);
    if (choice < 5) write(container, slot, lumpyValue(draw, 0));
    else if (choice < 9) write(container, slot, draw(9));
    else if (choice < 11) remove(container, slot);
    else if (choice < 14) truncate(container, draw(2) === 0 ? draw(3) : draw(8));
    else if (choice < 15) fill(container, draw);
    else if (choice < 16) state.padding = draw(3) === 0 ? '' : TEXTS.at(-1);
    else if (choice < 17) seen.push(encodeValue(read(container, slot)).length);
    else {
      // Move a value. It is removed before its new place is chosen, so that it cannot come to contain itself.
      const value = read(container, slot);
      remove(container, slot);
      write(descend(state, draw), slotOf(draw), draw(3) === 0 ? { a: value, b: lumpyValue(draw, 3) } : value);
      if (isContainer(value) && draw(2) === 0) write(value, slotOf(draw), draw(9));
    }
  }
  if (draw(8) === 0) state.copy = { a: descend(state, draw) };
  else if (draw(2) === 0) delete state.copy;
  return seen;
}

interface Workload {
  initialState(draw: Draw): Bag;
  command(state: Bag, seed: number): unknown[];
  readonly commands: number;
  /** The store is replaced by a restored one after one of this many commands, on average. */
  readonly commandsPerRestore: number;
}

/** A snapshot that is being taken, a few pieces after each command. */
class Taking {
  readonly pieces: Uint8Array[] = [];
  readonly expected: Uint8Array;
  readonly frozen: FrozenState;
  readonly #iterator: Iterator<FrozenPiece>;
  /** The piece that was yielded last. Its bytes are read only after further commands. */
  #pending: FrozenPiece | undefined;

  constructor(store: Store, model: Bag) {
    this.expected = encodeValue(model);
    this.frozen = store.freeze();
    this.#iterator = this.frozen.pieces()[Symbol.iterator]();
  }

  /** Returns false once the snapshot is complete. `known` has the bytes of the pieces of earlier snapshots. */
  step(known: WeakMap<FrozenPiece, Buffer>): boolean {
    if (this.#pending !== undefined) {
      const bytes = Buffer.from(this.#pending.bytes());
      assert.ok(known.get(this.#pending)?.equals(bytes) ?? true, 'a piece has changed its bytes');
      known.set(this.#pending, bytes);
      this.pieces.push(bytes);
    }
    this.#pending = this.#iterator.next().value;
    return this.#pending !== undefined;
  }
}

const assertHolds = (store: Store, expected: Uint8Array, message: string): void =>
  assert.equal(Buffer.compare(store.view(encodeValue), expected), 0, message);

/** Asks for each key of the model. Unlike a walk over the entries, that uses the index while pages are still encoded. */
function assertFinds(found: unknown, model: unknown, message: string): void {
  if (model instanceof Set) for (const member of model) assert.ok((found as typeof model).has(member), message);
  else if (model instanceof Map)
    for (const [key, value] of model) assertFinds((found as typeof model).get(key), value, message);
  else if (isContainer(model))
    for (const [name, value] of Object.entries(model)) assertFinds((found as Bag)[name], value, message);
  else if (typeof model !== 'object') assert.ok(found === model, message);
}

/** Makes the commit fail at its very end, when it has already turned the changed containers into records. */
function leaveHole(state: Bag): void {
  const list: unknown[] = [];
  state.broken = list;
  list.length = 1;
}

/** Returns the store that is left at the end. */
function run(seed: number, { initialState, command, commands, commandsPerRestore }: Workload): Store {
  const draw = drawing(seed);
  const known = new WeakMap<FrozenPiece, Buffer>();
  const failure = new Error('the command fails');
  let model = initialState(draw);
  let store = new Store(model);
  /** This store sees only the commands that succeed, and is never frozen or restored. */
  const undisturbed = new Store(model);
  let taking: Taking | undefined;
  for (let count = 0; count < commands; count++) {
    const where = `seed ${seed}, command ${count}`;
    const commandSeed = draw(1 << 24);
    const fails = draw(4) === 0;
    const changed = treeOf(model);
    const expected = command(changed, commandSeed);
    try {
      store.transact((state) => {
        assert.deepEqual(command(state, commandSeed), expected, where);
        if (fails && commandSeed % 2 === 0) throw failure;
        if (fails) leaveHole(state);
      });
      assert.ok(!fails, where);
      undisturbed.transact((state) => command(state, commandSeed));
      model = treeOf(changed);
    } catch (error) {
      if (error !== failure && !String(error).includes('state.broken[0] is a hole')) throw error;
    }
    assert.equal(store.digest(), undisturbed.digest(), where);
    if (draw(20) === 0) assertHolds(store, encodeValue(model), where);
    if (draw(commandsPerRestore) === 0) {
      taking?.frozen.release();
      taking = undefined;
      const pieces = draw(4) === 0 ? [...undisturbed.snapshot()] : piecesOf(store);
      store.view((state) => assertFinds(state, model, where));
      assertHolds(store, encodeValue(model), where);
      store = Store.restore(pieces);
    }
    taking ??= new Taking(store, model);
    for (let steps = draw(16); steps > 0 && taking !== undefined; steps--) {
      if (taking.step(known)) continue;
      taking.frozen.release();
      assertHolds(Store.restore(taking.pieces), taking.expected, `the snapshot of ${where}`);
      taking = undefined;
    }
  }
  assertHolds(store, encodeValue(model), `seed ${seed}`);
  assert.equal(store.digest(), new Store(model).digest(), `seed ${seed}`);
  return store;
}

test('a large state behaves like native objects through failed commands, snapshots and restores', () => {
  for (const seed of rotation.seeds(6)) {
    const store = run(seed, { initialState, command, commands: 120, commandsPerRestore: 12 });
    assert.ok(piecesOf(store).length > 1, 'the state is too small to have pages');
  }
});

test('restored containers behave like native objects while single writes make them large and small', () => {
  for (const seed of rotation.seeds(100))
    run(seed, { initialState: lumpyState, command: lumpyCommand, commands: 20, commandsPerRestore: 2 });
});
