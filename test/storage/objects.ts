/** Builds snapshots for tests, and damages the files that hold them. */
import assert from 'node:assert/strict';
import { closeSync, existsSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { BlockSums } from '../../src/wire/checked-blocks.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../src/wire/snapshot.ts';
import { SNAPSHOT } from '../wire/samples.ts';

export const blocksNamed = (name: string, count = 3): Buffer[] =>
  Array.from({ length: count }, (_, number) =>
    Buffer.alloc(number < count - 1 ? SNAPSHOT_BLOCK_BYTES : 5000, `<block ${number} of ${name}>`),
  );

export function sumsOf(blocks: readonly Uint8Array[]): BlockSums {
  const sums = new BlockSums();
  for (const block of blocks) sums.add(block);
  return sums;
}

export const snapshotOf = (index: number, blocks: readonly Uint8Array[]): Snapshot => ({
  ...SNAPSHOT,
  id: { index, term: 7 },
  ...sumsOf(blocks).totals,
});

export async function collect(blocks: AsyncIterable<Uint8Array>): Promise<Buffer[]> {
  const all: Buffer[] = [];
  for await (const block of blocks) all.push(Buffer.from(block));
  return all;
}

/**
 * Flips a bit in each of the last `copies` occurrences of `content`. Uses the first file that has the content, among a
 * scribe's blobs and labels and then its first segment.
 */
export function damage(directory: string, content: Uint8Array, copies = 1): void {
  const blobs = existsSync(join(directory, 'blobs')) ? readdirSync(join(directory, 'blobs')) : [];
  const files = [
    ...blobs.map((name) => join(directory, 'blobs', name)),
    join(directory, 'segment-0000000000000001.log'),
  ];
  const file = files.find((path) => readFileSync(path).includes(content as Buffer))!;
  const bytes = readFileSync(file);
  const descriptor = openSync(file, 'r+');
  for (let copy = 0, offset = bytes.length; copy < copies; copy++) {
    offset = bytes.lastIndexOf(content, offset - 1);
    assert.notEqual(offset, -1);
    writeSync(descriptor, Uint8Array.of(content[0]! ^ 1), 0, 1, offset);
  }
  closeSync(descriptor);
}
