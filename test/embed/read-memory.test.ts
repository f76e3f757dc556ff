/** Tests that readers who never give their shared memory back cannot make it grow without bound. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_READ_MEMORY_BYTES, ReadMemory } from '../../src/embed/read-memory.ts';

const MEBIBYTE = 2 ** 20;

test('a buffer that is given back is used again, and those that are kept have a limit', () => {
  const memory = new ReadMemory();
  const first = memory.take(MEBIBYTE)!;
  memory.give(first);
  const kept = Array.from({ length: 100 }, () => memory.take(MEBIBYTE));
  assert.equal(kept[0], first);
  assert.equal(kept.indexOf(null), MAX_READ_MEMORY_BYTES / MEBIBYTE);
});
