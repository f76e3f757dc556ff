/** Runs random commands both on a `Store` and on native objects, and checks that the two behave alike. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeValue, encodeValue, nativeCopy, Store } from '../../../../src/apps/typed/values/index.ts';
import { fc } from '../../../harness/property.ts';
import { container, describe, primitive, text, treeOf, value } from './arbitraries.ts';
import { piecesOf } from './frozen.ts';

const step = fc.record({ target: fc.nat(), source: fc.nat(), action: fc.nat(), at: fc.nat(), text, primitive, value });
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

const isObject = (one: unknown): one is object => typeof one === 'object' && one !== null;

function childrenOf(one: object): unknown[] {
  if (one instanceof Date || one instanceof Uint8Array) return [];
  return one instanceof Map || one instanceof Set ? [...one.values()] : Object.values(one);
}

const contains = (outer: unknown, inner: object): boolean =>
  outer === inner || (isObject(outer) && childrenOf(outer).some((child) => contains(child, inner)));

function actionsOn(target: object, given: unknown, { at, text, primitive }: Step): (() => unknown)[] {
  if (target instanceof Date) return [() => target.setTime(at)];
  if (target instanceof Uint8Array) return [() => target.fill(at)];
  if (Array.isArray(target)) {
    const index = at % (target.length + 1);
    return [
      () => target[index],
      () => target.push(given),
      () => target.unshift(given, primitive),
      () => target.pop(),
      () => target.shift(),
      () => [target.push(given), target.shift(), target.shift()],
      () => target.splice(index, at % 3, given),
      () => target.sort((left, right) => (describe(left) < describe(right) ? -1 : 1)),
      () => target.reverse(),
      () => target.fill(given, index),
      () => target.copyWithin(0, index),
      () => Reflect.set(target, 'length', index),
      () => Reflect.set(target, index, given),
      () => Reflect.set(new Proxy(target, {}), 'length', index),
      () => Reflect.set(Object.create(target), index, given),
      () => target.shift.call([primitive]),
      () => [target.indexOf(given), target.includes(given), Object.keys(target)],
    ];
  }
  if (target instanceof Map || target instanceof Set) {
    const known = [...target.keys()][at % target.size];
    const put = (key: unknown) => (target instanceof Map ? target.set(key, given) : target.add(key));
    return [
      () => (target instanceof Map ? target.get(known) : target.has(primitive)),
      () => put(primitive),
      () => put(known),
      () => target.delete(known),
      () => target.delete(known) && put(known),
      () => target.clear(),
      () => {
        const seen: unknown[] = [];
        for (const key of target.keys()) {
          if (seen.push(key) > 20) break;
          const choice = (at >> seen.length) & 7;
          if (choice < 4) target.delete(choice < 3 ? key : known);
          if (choice === 7) target.clear();
          if (choice % 2 === 1) put(choice === 1 ? key : seen.length);
        }
        return seen;
      },
    ];
  }
  const record = target as Record<string, unknown>;
  const known = Object.keys(record)[at % Object.keys(record).length] ?? 'a';
  const own = (key: string) => (Object.hasOwn(record, key) ? record[key] : key in record);
  const define = (key: string) =>
    Object.defineProperty(record, key, { value: given, writable: true, enumerable: true, configurable: true });
  return [
    () => own(known),
    () => define(text),
    () => Reflect.set(record, known, given),
    () => delete record[known],
    () => delete record[known] && define(known),
    () => ({ ...record }),
    () => Reflect.set(Object.create(record), known, given),
    () => Object.hasOwn(record, known) && Object.defineProperty(record, known, at % 2 ? { value: given } : {}),
  ];
}

/** Runs the steps. Each step acts on an object that an earlier step has reached, even if it has left the state. */
function run(state: object, steps: Step[]): string[] {
  const held: object[] = [state];
  return steps.map((one) => {
    const target = held[one.target % held.length]!;
    const source = held[one.source % held.length]!;
    const given = one.source % 3 === 0 ? treeOf(one.value) : one.source % 3 === 1 ? source : { within: source };
    const actions = actionsOn(target, contains(given, target) ? one.primitive : given, one);
    const result = actions[one.action % actions.length]!();
    const children = childrenOf(target);
    held.push(...[given, result, children[one.at % children.length]].filter(isObject));
    return describe(result);
  });
}

const commands = fc.array(
  fc.record({ steps: fc.array(step, { maxLength: 10 }), fails: fc.boolean(), restarts: fc.boolean() }),
  { maxLength: 6 },
);

/** A container with this text is large. The small objects and arrays in it are therefore kept as records. */
const BALLAST = 'x'.repeat(9000);

for (const ballast of ['', BALLAST]) {
  const where = ballast === '' ? 'a store' : 'a large container';
  const storeOf = (model: object) => new Store({ model, ballast });
  const described = (store: Store<{ model: object }>): string => store.view(({ model }) => describe(model));

  test(`a value in ${where} behaves like native objects within a command, and like a restored one between commands`, () => {
    const property = fc.property(container, commands, (initial, all) => {
      let model = treeOf(initial);
      let store = storeOf(initial);
      for (const { steps, fails, restarts } of all) {
        if (restarts) store = Store.restore(steps.length % 2 === 0 ? store.snapshot() : piecesOf(store));
        const changed = treeOf(model);
        const expected = run(changed, steps);
        const failure = new Error('the command fails');
        try {
          store.transact(({ model: state }) => {
            assert.deepEqual(run(state, steps), expected);
            assert.deepEqual(encodeValue(state), encodeValue(changed));
            assert.equal(describe(decodeValue(encodeValue(state))), describe(changed));
            assert.equal(describe(nativeCopy(state)), describe(changed));
            if (fails) throw failure;
          });
        } catch (error) {
          if (error !== failure) throw error;
        }
        const before = model;
        if (!fails) model = treeOf(changed);
        assert.equal(described(store), describe(model));
        assert.equal(store.digest(), storeOf(model).digest());
        assert.equal(store.digest() === storeOf(before).digest(), describe(model) === describe(before));
      }
      for (const pieces of [store.snapshot(), piecesOf(store)])
        assert.equal(described(Store.restore(pieces)), describe(model));
    });
    fc.assert(property, { numRuns: 300 });
  });
}
