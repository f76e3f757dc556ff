/** Tests what a typed machine with a large container shows to its handlers and to its worker. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine } from '../../../../src/machine.ts';
import type { BuiltInStateMachine } from '../../../../src/node/machine/built-in-contract.ts';
import { Running } from './running.ts';

const shop = defineMachine({
  name: 'shop',
  state: () => ({ orders: Array.from({ length: 1000 }, (_, id) => ({ id, items: ['tea', 'rice'] })) }),
  commands: (command) => ({
    freeze: command(({ orders }) => {
      Object.freeze(orders[0]);
      orders[0]!.id++;
    }),
  }),
  queries: (query) => ({
    assign: query(({ orders }) => orders[0]!.id++),
    sort: query(({ orders }) => orders[0]!.items.sort()),
    pop: query(({ orders }) => orders[0]!.items.pop()),
    items: query(({ orders }) => orders.flatMap(({ items }) => items).length),
  }),
});

test('a query that changes a record fails, and is told the remedy', () => {
  const running = new Running(shop);
  for (const name of ['assign', 'sort', 'pop']) {
    const [status, message] = running.query(name);
    assert.equal(status, 'failed');
    assert.match(String(message), /a query can change neither the state .*: change a copy, or use a command/);
  }
});

test('a command cannot change a record that it has frozen', () => {
  assert.match(String(new Running(shop).call('freeze')[1]), /state\.orders\[0\] cannot be changed: it was frozen/);
});

test('a restored machine reports the heap that it will need, until its state is decoded', () => {
  const frozen = (new Running(shop).machine as BuiltInStateMachine).freeze!()!;
  const restored = new Running(shop);
  const machine = restored.machine as BuiltInStateMachine;
  machine.restore!(Array.from(frozen.pieces(), (piece) => Uint8Array.from(piece.bytes())));
  assert.ok(machine.deferredHeapBytes!() > 100_000);
  assert.deepEqual(restored.query('items'), ['returned', 2000]);
  assert.equal(machine.deferredHeapBytes!(), 0);
});

test('which of two unstorable values a commit names reaches no handler, no idempotency key and no digest', () => {
  const afterFailures = (names: readonly string[]) => {
    const spoil = (state: Record<string, unknown[]>): void => {
      try {
        for (const name of names) state[name]!.length = 1;
      } catch {
        state.caught = [];
      }
    };
    const running = new Running(
      defineMachine({
        name: 'spoiler',
        state: (): Record<string, unknown[]> => ({ left: [], right: [] }),
        timers: (command) => ({ spoilNow: command(spoil) }),
        commands: (command) => ({
          spoil: command(spoil),
          spoilLater: command((_state, _input, { after }) => after(0, 'spoilNow')),
        }),
      }),
    );
    running.call('spoilLater');
    running.nowMillis++;
    const [status, message] = running.call('spoil', undefined, 'key');
    assert.equal(status, 'failed');
    return { named: /state\.\w+/.exec(String(message))?.[0], digest: running.machine.digest!() };
  };
  const one = afterFailures(['left', 'right']);
  const other = afterFailures(['right', 'left']);
  assert.notEqual(one.named, other.named);
  assert.equal(one.digest, other.digest);
});
