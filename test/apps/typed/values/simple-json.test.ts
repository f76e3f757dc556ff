/** Tests that the fast path for an event's JSON either agrees with `JSON.stringify` or declines the value. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simpleJsonOf } from '../../../../src/apps/typed/values/simple-json.ts';
import { fc } from '../../../harness/property.ts';

function isWritten(value: unknown): boolean {
  const bytes = simpleJsonOf(value);
  if (bytes !== undefined) assert.equal(Buffer.from(bytes).toString(), JSON.stringify(value));
  return bytes !== undefined;
}

test('simpleJsonOf writes the same text as JSON.stringify', () => {
  assert.ok(isWritten({ absent: undefined, type: 'held', 7: [-0, 1e21, 0.5, null, true, {}, []] }));
  for (let code = 0; code < 300; code++) isWritten(String.fromCharCode(code));
  for (let length = 1000; length < 1030; length++) isWritten({ a: ['x'.repeat(length), 1], b: 2 });
  fc.assert(
    fc.property(fc.jsonValue(), (value) => void isWritten(value)),
    { numRuns: 500 },
  );
  isWritten({
    get inner() {
      return isWritten('another') || true;
    },
  });
});

test('simpleJsonOf declines values that JSON would lose or convert', () => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const converted = Object.assign([], { toJSON: () => 1 });
  for (const value of [Number.NaN, 1n, new Map(), new Date(0), [undefined], new Array(1), () => {}, cycle, converted])
    assert.ok(!isWritten({ value }));
});
