/** Tests the fingerprint of a call against a plain definition: decode the input, sort its properties, and compare. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fingerprintOf } from '../../../../src/apps/typed/keys/hashes.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { fc } from '../../../harness/property.ts';
import { value } from '../values/arbitraries.ts';

const of = (input: unknown, name = 'name'): string => fingerprintOf({ name, key: '', input: encodeValue(input) });
type Properties = [string, unknown][];

/** Copies a value, and passes the properties of each object through `rebuild`. */
function rebuilt(one: unknown, rebuild: (properties: Properties) => object): unknown {
  if (Array.isArray(one)) return one.map((item) => rebuilt(item, rebuild));
  if (one instanceof Map) return new Map(Array.from(one, ([key, item]) => [key, rebuilt(item, rebuild)]));
  if (typeof one !== 'object' || one === null || ![Object.prototype, null].includes(Object.getPrototypeOf(one)))
    return one;
  return rebuild(Object.entries(one).map(([key, item]) => [key, rebuilt(item, rebuild)]));
}

const sorted = (properties: Properties): object =>
  Object.fromEntries(
    properties.filter(([, item]) => item !== undefined).sort(([one], [other]) => (one < other ? -1 : 1)),
  );
const disguised = (properties: Properties): object =>
  Object.setPrototypeOf(Object.fromEntries([['an absent one', undefined], ...properties.toReversed()]), null);

test('the fingerprint ignores the order of properties, undefined properties and prototypes', () => {
  fc.assert(fc.property(value, (one) => of(one) === of(rebuilt(one, disguised))));
  const large = { b: 'x'.repeat(20_000), a: Object.fromEntries(Array.from('wvutsrqponmlkjihg', (name) => [name, 1])) };
  assert.equal(of(large), of(rebuilt(large, disguised)));
});

test('inputs that differ otherwise have different fingerprints', () => {
  const similar = [
    { a: { b: 1 }, c: 2 },
    { a: { b: 1, c: 2 } },
    { a: {}, b: 1, c: 2 },
    [[1], 2],
    [[1, 2]],
    [undefined],
    [],
  ];
  const ordered = [new Set([1, 2]), new Set([2, 1]), new Map([[1, undefined]]), new Map(), { a: null }, {}];
  const inputs = [...similar, ...ordered, ...fc.sample(value, { numRuns: 1000, seed: 1 })];
  const normal = new Set(inputs.map((one) => Buffer.from(encodeValue(rebuilt(one, sorted))).toString('hex')));
  assert.equal(new Set(inputs.map((one) => of(one))).size, normal.size);
  assert.notEqual(of(1, 'one'), of(1, 'two'));
});
