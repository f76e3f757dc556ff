/** Helpers that create archives in temporary folders, and batches to put into them. */
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Batch } from '../../../src/core/types.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { ArchiveKey } from '../../../src/ops/archive/format/key.ts';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { encodeBatch } from '../../../src/wire/batch/batch.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

export const CLUSTER = '00112233445566778899aabbccddeeff';
export const KEY = new ArchiveKey('0123456789abcdef'.repeat(4));

export function temporaryArchive(key: ArchiveKey | null = null) {
  const folder = temporaryDirectory();
  const root = join(folder, CLUSTER);
  return {
    folder,
    archive: new Archive(openStore(folder), CLUSTER, key),
    pathOf: (name: string): string => join(root, name),
    /** Lists the relative paths of all files, sorted. */
    names: (): string[] =>
      readdirSync(root, { recursive: true, withFileTypes: true })
        .flatMap((entry) => (entry.isFile() ? [relative(root, join(entry.parentPath, entry.name))] : []))
        .sort(),
  };
}

/** Returns one batch for each index in the range. */
export const batchesOf = (firstIndex: number, lastIndex: number, millisOf = (index: number) => 1000 * index): Batch[] =>
  Array.from({ length: lastIndex - firstIndex + 1 }, (_, offset) => {
    const index = firstIndex + offset;
    const entries = encodeEntry(Buffer.from(`command ${index}`));
    return encodeBatch({
      kind: 'command',
      term: 1,
      firstIndex: index,
      count: 1,
      timestampMillis: millisOf(index),
      section: entries,
    });
  });
