/** Tests how many segments a scribe lets its idle journal prepare. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { segmentsToPrepare } from '../../../src/node/scribe/disk-budget.ts';

const MEBIBYTE = 1024 * 1024;
const GIBIBYTE = 1024 * MEBIBYTE;
const ROOMY = { freeBytes: 100 * GIBIBYTE, segmentBytes: 64 * MEBIBYTE, isFull: false };
const MINUTE = 60_000;

for (const [name, disk, runningMillis, segments] of [
  ['a scribe that has run for a minute prepares 512 MiB', ROOMY, MINUTE, 8],
  ['a younger scribe fills only the segments that it uses', ROOMY, MINUTE - 1, 1],
  ['prepared segments take at most a sixteenth of the free space', { ...ROOMY, freeBytes: 3 * GIBIBYTE }, MINUTE, 3],
  ['a small disk gets no further file', { ...ROOMY, freeBytes: GIBIBYTE }, MINUTE, 1],
  ['a disk whose free space is unknown gets no further file', { ...ROOMY, freeBytes: Infinity }, MINUTE, 1],
  ['segments above 256 MiB are not prepared in advance', { ...ROOMY, segmentBytes: GIBIBYTE }, MINUTE, 1],
  ['a full disk gets no zeros at all', { ...ROOMY, isFull: true }, MINUTE, 0],
] as const)
  test(name, () => assert.equal(segmentsToPrepare(disk, runningMillis), segments));
