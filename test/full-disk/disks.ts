/** Small real disks and generated records, for the tests that fill a disk and then look for the way out. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { LoopDisk } from '../harness/loop-disk.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

export const MEBIBYTE = 1024 * 1024;
export const SEGMENT_BYTES = 16 * MEBIBYTE;

/** Mounts an empty ext4 file system until the test ends. `flags` are for `mkfs.ext4`. */
export function smallDisk(context: TestContext, mebibytes: number, ...flags: readonly string[]): LoopDisk {
  const disk = LoopDisk.create(join(temporaryDirectory(), 'disk'), mebibytes, ...flags);
  context.after(() => disk.remove());
  return disk;
}

/** A log whose records all have one size, and follow from the log's name and their index. */
export class ModelLog {
  readonly name: string;
  readonly recordBytes: number;
  firstIndex = 1;
  nextIndex = 1;

  constructor(name: string, recordBytes: number) {
    this.name = name;
    this.recordBytes = recordBytes;
  }

  get count(): number {
    return this.nextIndex - this.firstIndex;
  }

  recordAt(index: number): Buffer {
    return Buffer.alloc(this.recordBytes, `${this.name}:${index};`);
  }

  /** Returns the next records, as many as have about `bytes` together, and at least one. */
  nextRecords(bytes: number): Buffer[] {
    return Array.from({ length: Math.ceil(bytes / this.recordBytes) }, (_, at) => this.recordAt(this.nextIndex + at));
  }

  /** Resolves with true if `records` are exactly the records of this log. */
  async matches(records: AsyncIterable<{ readonly index: number; readonly bytes: Uint8Array }>): Promise<boolean> {
    let next = this.firstIndex;
    for await (const { index, bytes } of records)
      if (index !== next++ || !this.recordAt(index).equals(bytes)) return false;
    return next === this.nextIndex;
  }
}

export const secondsSince = (millis: number): string => ((performance.now() - millis) / 1000).toFixed(1);
