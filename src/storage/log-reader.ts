/** Reads durable entries in chunks, which grow: one entry is read quickly, and so is a whole log. */
import { ScriptoriumError } from '../errors.ts';
import { BatchCursor } from '../wire/batch/batch-cursor.ts';
import { throwIfAborted } from './waiting.ts';

export interface LogEntry {
  readonly index: number;
  /** Bytes of the entry, as a view of a larger buffer. Copy the bytes if the rest of the buffer should be freed. */
  readonly bytes: Uint8Array;
}

export interface ReadOptions {
  /** Index of the first entry to read. Default: the oldest entry in the log. */
  readonly from?: number;
  /** If true, the read waits for new entries until the log is closed. Default false. */
  readonly live?: boolean;
  /** Aborting this signal ends the read with the error ABORTED. */
  readonly signal?: AbortSignal;
}

export interface ReadSource {
  firstIndex(): number;
  lastIndex(): number;
  /** The error with which the log refuses appends; null while the log accepts appends. */
  refusal(): ScriptoriumError | null;
  grown(signal: AbortSignal | undefined): Promise<void>;
  readBatches(fromIndex: number, maxBytes: number): Promise<Uint8Array>;
}

const FIRST_CHUNK_BYTES = 64 * 1024;
const MAX_CHUNK_BYTES = 1024 * 1024;

export function readLog(source: ReadSource, options: ReadOptions): AsyncGenerator<LogEntry, void, undefined> {
  const { from = source.firstIndex(), live = false, signal } = options;
  if (!Number.isSafeInteger(from) || from < 1)
    throw new ScriptoriumError('BAD_OPTION', `from: ${from} is not an index`);
  return generate(source, from, live ? null : source.lastIndex(), signal);
}

async function* generate(
  source: ReadSource,
  from: number,
  last: number | null,
  signal: AbortSignal | undefined,
): AsyncGenerator<LogEntry, void, undefined> {
  let next = from;
  let chunkBytes = FIRST_CHUNK_BYTES;
  while (last === null || next <= last) {
    throwIfAborted(signal);
    const refusal = source.refusal();
    if (last === null && refusal?.code === 'CLOSED') return;
    if (next > source.lastIndex()) {
      if (refusal !== null) throw refusal;
      await source.grown(signal);
      continue;
    }
    const cursor = new BatchCursor(await source.readBatches(next, chunkBytes));
    chunkBytes = Math.min(chunkBytes * 2, MAX_CHUNK_BYTES);
    for (let bytes = cursor.next(); bytes !== null; bytes = cursor.next()) {
      if (cursor.index < next) continue;
      if (last !== null && cursor.index > last) return;
      throwIfAborted(signal);
      yield { index: cursor.index, bytes };
      next = cursor.index + 1;
    }
  }
}
