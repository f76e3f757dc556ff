/** Who is let in, and who has to make way. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Gate } from '../../src/net/connection-limiter.ts';
import { placesFor, reserveDescriptors } from '../../src/net/descriptor-budget.ts';

test('N12: strangers make way for the next, the first of them first, and whoever is known never does', () => {
  const gone: string[] = [];
  const gate = new Gate<string>({ places: 3, turnOut: (guest) => gone.push(guest) });
  for (const guest of ['friend', 'one', 'two']) assert.equal(gate.enter(guest), true);
  gate.know('friend');
  for (const guest of ['three', 'four']) assert.equal(gate.enter(guest), true);
  assert.deepEqual(gone, ['one', 'two']);
  for (const guest of ['three', 'four']) gate.know(guest);
  assert.equal(gate.enter('five'), false, 'everybody is known');
  gate.leave('three');
  assert.equal(gate.enter('five'), true);
  assert.deepEqual(gone, ['one', 'two']);
});

test('N12: a host with very many connections does not take the places of others', () => {
  const gone: string[] = [];
  const gate = new Gate<string>({ places: 4, sourceOf: ([host = '']) => host, turnOut: (guest) => gone.push(guest) });
  for (const guest of ['a1', 'b1', 'b2', 'b3', 'b4', 'b5']) assert.equal(gate.enter(guest), true);
  assert.deepEqual(gone, ['b1', 'b2']);
  gate.know('b3');
  assert.equal(gate.enter('a2'), true);
  assert.equal(gate.enter('a3'), true);
  assert.deepEqual(gone, ['b1', 'b2', 'b4', 'a1']);
});

test('O07: all ports together leave the descriptors that are reserved', () => {
  const ports = ['links', 'redis', 'admin'] as const;
  const all = (): number => ports.reduce((sum, port) => sum + placesFor(port, Number.POSITIVE_INFINITY), 0);
  const most = all();
  try {
    reserveDescriptors(most);
    assert.ok(all() < most || most === Number.POSITIVE_INFINITY);
    reserveDescriptors(Number.MAX_SAFE_INTEGER);
    assert.ok(
      ports.every((port) => placesFor(port, 1000) === 4),
      'a port without any place would be of no use',
    );
  } finally {
    reserveDescriptors(null);
  }
});
