/** Helpers that create journals in temporary directories, and batches to append to them. */

import { crc32c } from '../../src/base/addon/addon.ts';
import { Journal, type JournalIdentity, type JournalOptions } from '../../src/storage/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

/** The smallest allowed segment size, because tests create many segments. */
export const SEGMENT_BYTES = 16 * 1024 * 1024;

export const IDENTITY: JournalIdentity = {
  clusterId: '00112233445566778899aabbccddeeff',
  scribeId: 'scribe-1',
  storageUuid: 'ffeeddccbbaa99887766554433221100',
};

export interface BatchShape {
  readonly sublog?: number;
  readonly kind?: number;
  readonly term?: number;
  readonly firstIndex: number;
  readonly count?: number;
  /** Bytes of each entry; their content follows from the index. */
  readonly entryBytes?: number;
}

/** Builds a batch by hand from docs/internals/disk-format.md, independently of the production encoder. */
export function makeBatch(shape: BatchShape): Uint8Array {
  const { sublog = 0, kind = 1, term = 1, firstIndex, count = 1, entryBytes = 32 } = shape;
  const bytes = new Uint8Array(56 + count * (4 + entryBytes));
  const view = new DataView(bytes.buffer);
  for (let entry = 0; entry < count; entry++) {
    const at = 56 + entry * (4 + entryBytes);
    view.setUint32(at, entryBytes, true);
    bytes.fill((firstIndex + entry) & 0xff, at + 4, at + 4 + entryBytes);
  }
  view.setUint32(0, 0x54414253, true);
  view.setUint8(4, 1);
  view.setUint8(5, kind);
  view.setBigUint64(8, BigInt(sublog), true);
  view.setBigUint64(16, BigInt(term), true);
  view.setBigUint64(24, BigInt(firstIndex), true);
  view.setBigUint64(32, 1_700_000_000_000n, true);
  view.setUint32(40, count, true);
  view.setUint32(44, bytes.length - 56, true);
  view.setUint32(48, crc32c(bytes, 56), true);
  view.setUint32(52, crc32c(bytes, 0, 52), true);
  return bytes;
}

interface Progress {
  durable: number;
  waiters: { writeSequence: number; done: () => void }[];
}

/** An open journal whose durability can be awaited. */
export class TestJournal {
  readonly journal: Journal;
  readonly failure: Promise<Error>;
  readonly #progress: Progress;

  private constructor(journal: Journal, failure: Promise<Error>, progress: Progress) {
    this.journal = journal;
    this.failure = failure;
    this.#progress = progress;
  }

  static async open(directory: string, options: Partial<JournalOptions> = {}): Promise<TestJournal> {
    const progress: Progress = { durable: 0, waiters: [] };
    let failed: (error: Error) => void = () => {};
    const failure = new Promise<Error>((resolve) => {
      failed = resolve;
    });
    const journal = await Journal.open({
      directory,
      onDurable: (writeSequence) => {
        progress.durable = writeSequence;
        for (const waiter of progress.waiters) if (waiter.writeSequence <= writeSequence) waiter.done();
        progress.waiters = progress.waiters.filter((waiter) => waiter.writeSequence > writeSequence);
      },
      onFailure: failed,
      ...options,
    });
    return new TestJournal(journal, failure, progress);
  }

  /** Resolves when the record with this write sequence number is durable. */
  durable(writeSequence: number): Promise<void> {
    if (writeSequence <= this.#progress.durable) return Promise.resolve();
    return new Promise((done) => {
      this.#progress.waiters.push({ writeSequence, done });
    });
  }
}

/** Formats a journal and opens it. */
export async function freshJournal(
  directory: string,
  format: Partial<Parameters<typeof Journal.format>[0]> = {},
): Promise<TestJournal> {
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES, ...format });
  return TestJournal.open(directory);
}

/** A new directory with an empty journal, which is closed. */
export async function formattedDirectory(): Promise<string> {
  const directory = temporaryDirectory();
  await (await freshJournal(directory)).journal.close();
  return directory;
}
