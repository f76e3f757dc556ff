/** The disk of a simulated scribe: what is durable on it, and its faults. */
import type { JournalIdentity } from '../../../../src/base/addon/values.ts';
import { Folder } from './folder.ts';
import { Log, type StoredBatch } from './log.ts';

/** Small, so that the room which a scribe keeps for segments is in proportion to the simulated logs. */
export const SEGMENT_BYTES = 1024 * 1024;

export class Logs extends Map<number, Log> {
  of(sublog: number): Log {
    if (!this.has(sublog)) this.set(sublog, new Log());
    return this.get(sublog) as Log;
  }

  get bytes(): number {
    return [...this.values()].reduce((sum, log) => sum + log.bytes, 0);
  }

  get batches(): StoredBatch[] {
    return [...this].toSorted(([one], [other]) => one - other).flatMap(([, log]) => log.batches);
  }
}

export class Disk {
  readonly identity: JournalIdentity;
  readonly durable = new Logs();
  readonly packs = new Folder();
  /** Bytes of records that were accepted and are not durable yet. */
  pendingBytes = 0;
  capacityBytes = 2 ** 40;
  /** Milliseconds that each read and write takes longer. While this is infinite, none ends. */
  delayMillis = 0;

  constructor(identity: JournalIdentity) {
    this.identity = identity;
  }

  get usedBytes(): number {
    return this.durable.bytes + this.pendingBytes;
  }

  /** Like the native journal, it counts on half of each further segment, since a large batch may not fit the rest. */
  fits(bytes: number): boolean {
    const inLastSegment = Math.ceil(this.usedBytes / SEGMENT_BYTES) * SEGMENT_BYTES - this.usedBytes;
    return bytes <= inLastSegment + (Math.floor(this.freeBytes / SEGMENT_BYTES) * SEGMENT_BYTES) / 2;
  }

  /** Segment files take their room before they are written. */
  get freeBytes(): number {
    return Math.max(
      0,
      this.capacityBytes - this.packs.bytes - Math.ceil(this.usedBytes / SEGMENT_BYTES) * SEGMENT_BYTES,
    );
  }
}
