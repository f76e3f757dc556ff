import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeOutcomes, encodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { decodeValue, encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { defineMachine } from '../../../../src/machine.ts';

test('inside a machine, structuredClone copies a part of the state', () => {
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
