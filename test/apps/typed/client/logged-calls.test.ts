/** Tests `callsIn`. The script in the guide to restores runs it on the log of a real node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { callsIn } from '../../../../src/machine.ts';

const CALLS = [
  { name: 'take', input: { item: 'quill', count: 97 } },
  { name: 'close', input: undefined },
];
const encoded = CALLS.map(({ name, input }) => ({ name, key: 'order-1', input: encodeValue(input) }));
const command = encodeCalls(TYPED_COMMAND.calls, encoded, '0123456789abcdef');

test('every call of a command comes back with its name and its input', () => {
  assert.deepEqual(callsIn(command), CALLS);
});

test('a command that fires timers has no calls', () => {
  assert.deepEqual(callsIn(Uint8Array.of(TYPED_COMMAND.fire)), []);
});

test('malformed calls are refused, and so is a whole item of the change feed', () => {
  assert.throws(() => callsIn(command.subarray(0, -1)), { code: 'BAD_FRAME' });
  assert.throws(() => callsIn({ command } as never), { code: 'BAD_OPTION' });
});
