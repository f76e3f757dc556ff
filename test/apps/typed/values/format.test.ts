/** Tests the encoding of typed values against a golden file, by round trips, and with malformed bytes. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { decodeValue, encodeValue, MalformedValue, Store } from '../../../../src/apps/typed/values/index.ts';
import { fc } from '../../../harness/property.ts';
import { describe, value } from './arbitraries.ts';

// The values of test/golden/values-v1.json.

const SAMPLES = {
  constants: [undefined, null, false, true],
  counts: [0, 127, 128, 2 ** 32 - 1],
  floats: [-0, -1, 0.1, 2 ** 32, Number.NaN, Infinity, -Infinity],
  strings: ['', 'seat', '\ufeffé€😀', 'a\ud800'],
  bigints: [0n, 255n, 256n, -(2n ** 64n)],
  dates: [new Date(0), new Date(1_700_000_000_123), new Date(Number.NaN)],
  bytes: [new Uint8Array(), Uint8Array.of(1, 2, 3, 4, 255)],
  object: JSON.parse('{"b":1,"__proto__":{},"10":2,"9":3,"a":[]}') as unknown,
  map: new Map<unknown, unknown>([
    ['b', { n: 1 }],
    [1, 'number'],
    [1n, 'bigint'],
    [Number.NaN, new Map()],
  ]),
  set: new Set([3, 'a', null, 1]),
  dictionary: { __proto__: null, constructor: 1, 7: 2 },
  buffer: Buffer.from('hi'),
};

const GOLDEN = new URL('../../../../../test/golden/values-v1.json', import.meta.url);
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const fromHex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex');

test('encoded values, digests and a snapshot match the golden file', () => {
  const golden = JSON.parse(readFileSync(GOLDEN, 'utf8'));
  assert.deepEqual(Object.keys(golden.values), Object.keys(SAMPLES));
  for (const [name, sample] of Object.entries(SAMPLES)) {
    assert.deepEqual(
      { bytes: hex(encodeValue(sample)), digest: new Store(sample).digest() },
      golden.values[name],
      name,
    );
    assert.equal(describe(decodeValue(fromHex(golden.values[name].bytes))), describe(sample));
  }
  assert.deepEqual([...new Store(SAMPLES).snapshot()].map(hex), golden.snapshot);
  assert.equal(Store.restore(golden.snapshot.map(fromHex)).view(describe), describe(SAMPLES));
});

test('a decoded value equals the original, and shares no memory with the encoded bytes', () => {
  fc.assert(
    fc.property(value, (one) => {
      const bytes = Buffer.from(encodeValue(one));
      const decoded = decodeValue(bytes);
      bytes.fill(0xff);
      assert.equal(describe(decoded), describe(one));
    }),
  );
});

test('damaged bytes are refused unless they are the canonical encoding of another value', () => {
  const edits = fc.array(fc.tuple(fc.nat(), fc.oneof(fc.nat(18), fc.nat(255))), { minLength: 1, maxLength: 3 });
  const property = fc.property(value, edits, fc.nat(3), (one, changes, cut) => {
    const bytes = encodeValue(one).slice(0, cut === 0 ? -1 : undefined);
    for (const [at, byte] of changes) bytes[1 + (at % bytes.length)] = byte;
    try {
      assert.deepEqual(encodeValue(decodeValue(bytes)), bytes);
    } catch (error) {
      if (!(error instanceof MalformedValue)) throw error;
    }
  });
  fc.assert(property, { numRuns: 500 });
});

test('the decoder refuses non-canonical bytes, and bytes that would exhaust the stack or memory', () => {
  const cases: [string, RegExp][] = [
    ['', /ends too early/],
    ['02 00', /format 2/],
    ['01 00 00', /follow its end/],
    ['01 04 8000', /padded/],
    ['01 04 ffffffff1f', /overlong/],
    ['01 05 000000000000f03f', /count written as a float/],
    ['01 05 010000000000f87f', /NaN/],
    ['01 06 03 eda080', /UTF-8/],
    ['01 07 02 6100', /needless/],
    ['01 09 00', /padded bigint/],
    ['01 0a 000000000000e03f', /no Date/],
    ['01 0b ffffffff0f', /ends too early/],
    ['01 0c ffffffff0f', /too many entries/],
    ['01 0d 02 060161 00 060161 00', /twice/],
    ['01 0d 02 060161 00 060131 00', /out of order/],
    ['01 0f 01 0c00', /tag 12/],
    ['01 0f 01 05 0000000000000080', /-0/],
    [`01 ${'0c01'.repeat(129)} 00`, /nested/],
    [`01 0c a0c21e ${'0c00'.repeat(500_000)}`, /too many objects/],
  ];
  for (const [bytes, message] of cases) {
    assert.throws(() => decodeValue(fromHex(bytes)), { name: 'MalformedValue', message });
  }
});

test('decoded objects whose only key is a high index take little memory', () => {
  const bytes = fromHex(`01 0c 904e ${'0d01 060431303030 00'.repeat(10_000)}`);
  const before = process.memoryUsage().heapUsed;
  const decoded = decodeValue(bytes) as object[];
  assert.ok(process.memoryUsage().heapUsed - before < 40e6);
  assert.deepEqual(decoded.at(-1), { 1000: undefined });
});

test("the encoder refuses a value that exceeds the decoder's limits", () => {
  let doubled: unknown = [];
  for (let level = 0; level < 60; level++) doubled = [doubled, doubled];
  assert.throws(() => encodeValue(doubled), /beyond 500000 objects/);
  assert.throws(() => encodeValue({ file: new Uint8Array(2 ** 24) }, 'input'), /: input\.file takes the value beyond/);
});
