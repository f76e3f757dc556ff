/** Tests which connections a full port admits and which it evicts, and how many descriptors the ports may use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectionLimiter } from '../../src/net/connection-limiter.ts';
import { descriptorBudget, reserveDescriptors } from '../../src/net/descriptor-budget.ts';

test('N12: a full limiter evicts the oldest unauthenticated connection, and never an admitted connection', () => {
  const gone: string[] = [];
  const limiter = new ConnectionLimiter<string>({ capacity: 3, evict: (guest) => gone.push(guest) });
  for (const guest of ['friend', 'one', 'two']) assert.equal(limiter.enter(guest), true);
  limiter.admit('friend');
  for (const guest of ['three', 'four']) assert.equal(limiter.enter(guest), true);
  assert.deepEqual(gone, ['one', 'two']);
  for (const guest of ['three', 'four']) limiter.admit(guest);
  assert.equal(limiter.enter('five'), false, 'all connections are admitted, so none can be evicted');
  limiter.leave('three');
  assert.equal(limiter.enter('five'), true);
  assert.deepEqual(gone, ['one', 'two']);
});

test('N12: a full limiter evicts connections of the host that has the most', () => {
  const gone: string[] = [];
  const limiter = new ConnectionLimiter<string>({
    capacity: 4,
    sourceOf: ([host = '']) => host,
    evict: (guest) => gone.push(guest),
  });
  for (const guest of ['a1', 'b1', 'b2', 'b3', 'b4', 'b5']) assert.equal(limiter.enter(guest), true);
  assert.deepEqual(gone, ['b1', 'b2']);
  limiter.admit('b3');
  assert.equal(limiter.enter('a2'), true);
  assert.equal(limiter.enter('a3'), true);
  assert.deepEqual(gone, ['b1', 'b2', 'b4', 'a1']);
});

test('O07: the descriptor budgets of all ports shrink to leave the reserved descriptors free', () => {
  const ports = ['links', 'protocol', 'admin'] as const;
  const all = (): number => ports.reduce((sum, port) => sum + descriptorBudget(port, Number.POSITIVE_INFINITY), 0);
  const max = all();
  try {
    reserveDescriptors(max);
    assert.ok(all() < max || max === Number.POSITIVE_INFINITY);
    reserveDescriptors(Number.MAX_SAFE_INTEGER);
    assert.ok(
      ports.every((port) => descriptorBudget(port, 1000) === 4),
      'every port keeps a minimum budget',
    );
  } finally {
    reserveDescriptors(null);
  }
});
