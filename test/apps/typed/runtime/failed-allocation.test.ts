/**
 * Tests that the runtime of typed machines lets a failed allocation escape from `apply`, and makes no outcome of it.
 * test/node/machine/host.test.ts shows that the state machine's thread then ends.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { defineMachine } from '../../../../src/machine.ts';
import { Running } from './running.ts';

const FAILED_ALLOCATION = { name: 'RangeError', message: 'Array buffer allocation failed' };
const allocate = (): number => new ArrayBuffer(2 ** 52).byteLength;

const machine = defineMachine({
  name: 'greedy',
  state: () => ({}),
  timers: (command) => ({ allocateNow: command(allocate) }),
  commands: (command) => ({
    allocate: command(allocate),
    check: command(z.number().refine(allocate), () => {}),
    allocateLater: command((_state, _input, { after }) => after(0, 'allocateNow')),
    quote: command(() => {
      throw new Error(FAILED_ALLOCATION.message);
    }),
  }),
});

test('R33 a failed allocation in a handler is no outcome, with or without an idempotency key', () => {
  for (const key of ['', 'key'])
    assert.throws(() => new Running(machine).call('allocate', undefined, key), FAILED_ALLOCATION);
});

test('R33 a failed allocation in a schema is no outcome', () => {
  assert.throws(() => new Running(machine).call('check', 1), FAILED_ALLOCATION);
});

test('R33 a failed allocation in a timer does not count as a failure of that timer', () => {
  const running = new Running(machine);
  running.call('allocateLater');
  running.nowMillis++;
  assert.throws(() => running.call('quote'), FAILED_ALLOCATION);
});

test('R33 an error that only quotes a failed allocation is an outcome', () => {
  assert.equal(new Running(machine).call('quote')[0], 'failed');
});
