/** What becomes of timers inside a whole typed state machine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import { encodeCalls, TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { encodeValue } from '../../../src/apps/typed/values/index.ts';
import { defineMachine } from '../../../src/machine.ts';
import type { StateMachine } from '../../../src/node/machine/contract.ts';

const create = defineMachine({
  name: 'failing',
  state: () => ({}),
  timers: (command) => ({
    broken: command(z.unknown(), (_state, _input, context) => {
      context.emit('out', 'never seen');
      throw new Error('broken');
    }),
  }),
  commands: (command) => ({
    set: command(z.unknown(), (_state, input, { after }) => after(5, 'broken', input, { id: 'i' })),
  }),
});

const at = (timestampMillis: number) => ({ index: timestampMillis, term: 1, timestampMillis, random: () => 0 });
const set = (machine: StateMachine, input: unknown, now: number): unknown =>
  machine.apply(encodeCalls(TYPED_COMMAND.calls, [{ name: 'set', key: '', input: encodeValue(input) }]), at(now));
const logsOf = (machine: StateMachine): string => Buffer.from(machine.read(Uint8Array.of(QUERY.list, 0, 0))).toString();
const stateOf = (machine: StateMachine): string =>
  Buffer.concat(Array.from(machine.snapshot?.() ?? [], (it) => Buffer.from(it))).toString();

test('a timer that throws fires before the next command, and leaves nothing but a record in failed-timers', () => {
  const machine = create(undefined);
  set(machine, { seat: 1 }, 10);
  set(machine, new Map(), 15);
  machine.apply(Uint8Array.of(TYPED_COMMAND.fire), at(20));
  assert.equal(logsOf(machine), '\x0dfailed-timers');
  assert.ok(stateOf(machine).includes('{"name":"broken","id":"i","dueMillis":15,"input":{"seat":1}}'));
  assert.ok(stateOf(machine).includes('{"name":"broken","id":"i","dueMillis":20}'));
  assert.match(Object(machine.report?.().timers).lastFailure ?? '', /^broken: .*broken/);
});

test('a timer whose entry is skipped twice is recorded there too', () => {
  const machine = create(undefined);
  set(machine, 1, 10);
  machine.skipped?.(at(15));
  assert.equal(logsOf(machine), '');
  machine.skipped?.(at(16));
  assert.deepEqual([logsOf(machine), Object(machine.report?.().timers).pending], ['\x0dfailed-timers', 0]);
});
