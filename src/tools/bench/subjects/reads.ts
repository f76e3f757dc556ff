/**
 * The read loads of `bench`, for the journal and for the embedded databases beside it. A store is first filled. Then
 * `get` reads entries at random, and `scan` reads them in order, again and again. Every entry is checked to be the one
 * that was asked for.
 */
import { setImmediate } from 'node:timers/promises';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Subject } from '../../load/subject.ts';
import { sequenceOf } from '../../load/values.ts';
import { appendWorkload } from '../../load/workload.ts';

/** A log that can be read. Its entries have the indexes 1, 2, 3 and so on. A database may answer synchronously. */
export interface ReadableStore {
  /** Resolves when all entries are durable. */
  append(entries: readonly Uint8Array[]): Promise<unknown>;
  get(index: number): Uint8Array | null | undefined | Promise<Uint8Array | null>;
  /** Calls `visit` with the `count` entries from the index `from` on. */
  scan(from: number, count: number, visit: (bytes: Uint8Array) => void): void | Promise<void>;
}

export interface Reads {
  readonly workload: 'get' | 'scan';
  readonly blockSize: number;
  readonly compressibility: number;
  /** The share of the calls that append instead of reading, in percent. */
  readonly writePercent: number;
}

/** The store is filled with this many bytes, but with at most MAX_ENTRIES. */
const FILLED_BYTES = 256 * 2 ** 20;
const MAX_ENTRIES = 1_000_000;
const FILLED_BYTES_PER_CALL = 2 ** 20;
/** A synchronous database would keep timers from firing. So callers let the event loop turn once in this time. */
const TURN_MILLIS = 1;

/**
 * Fills the empty `store`, and returns the function that makes the target of each load.
 * @param write - Appends the entries of the calls that write. They need not be readable.
 */
export async function readTargets(
  store: ReadableStore,
  reads: Reads,
  write: ReadableStore['append'],
): Promise<Subject['target']> {
  const { workload, blockSize, writePercent } = reads;
  const entryAt = appendWorkload(blockSize, reads.compressibility);
  const count = Math.min(MAX_ENTRIES, Math.ceil(FILLED_BYTES / blockSize));
  const perCall = Math.ceil(FILLED_BYTES_PER_CALL / (blockSize + 4));
  for (let first = 1; first <= count; first += perCall)
    await store.append(Array.from({ length: Math.min(perCall, count - first + 1) }, (_, at) => entryAt(first + at)));

  const check = (index: number, bytes: Uint8Array | null | undefined): void => {
    if (bytes?.length !== blockSize || sequenceOf(bytes, blockSize) !== index)
      throw new ScriptoriumError('CORRUPT', `the store has returned another entry for the index ${index}`);
  };
  const getOne = async (): Promise<void> => {
    const index = 1 + Math.floor(Math.random() * count);
    check(index, await store.get(index));
  };
  let scanned = 0;
  const scan = async (entries: number): Promise<void> => {
    for (let left = entries; left > 0; ) {
      let index = (scanned % count) + 1;
      const taken = Math.min(left, count - index + 1);
      scanned += taken;
      left -= taken;
      await store.scan(index, taken, (bytes) => check(index++, bytes));
    }
  };
  let turn = Promise.resolve();
  let turnedMillis = 0;
  return ({ batch }) => ({
    caller: () => async (first) => {
      if (100 * Math.random() < writePercent)
        await write(Array.from({ length: batch }, (_, at) => entryAt(first + at)));
      else if (workload === 'scan') await scan(batch);
      else await (batch === 1 ? getOne() : Promise.all(Array.from({ length: batch }, getOne)));
      if (performance.now() - turnedMillis >= TURN_MILLIS) {
        turnedMillis = performance.now();
        turn = setImmediate();
      }
      await turn;
    },
    acknowledged: () => {},
  });
}
