/** Tests the walk along an error's causes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCauses } from '../../src/base/causes.ts';

test('yields an error and its causes in order, down to a cause that is no object', () => {
  const inner = new Error('inner', { cause: 'text' });
  const outer = new Error('outer', { cause: inner });
  assert.deepEqual([...withCauses(outer)], [outer, inner, 'text']);
});

test('ends although the causes form a cycle', () => {
  const error = new Error('again');
  error.cause = error;
  assert.equal([...withCauses(error)].length, 8);
});

test('reads no cause that the caller does not ask for', () => {
  const error = Object.defineProperty(new Error('outer'), 'cause', { get: () => assert.fail('the cause was read') });
  const [first] = withCauses(error);
  assert.equal(first, error);
});
