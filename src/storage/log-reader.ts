/** Reads durable entries in chunks, which grow: one entry is read quickly, and so is a whole log. */
import type { ScriptoriumError } from '../base/errors.ts';
import { BatchCursor } from '../wire/batch/batch-cursor.ts';

/** What `read` and `follow` yield. */
export interface LogEntry {
  readonly index: number;
  /** Bytes of the entry, as a view of a larger buffer. Copy the bytes if the rest of the buffer should be freed. */
  readonly bytes: Uint8Array;
}

export interface ReadSource {
  lastIndex(): number;
  /** The error with which the log refuses appends; null while the log accepts appends. */
  refusal(): ScriptoriumError | null;
  grown(signal: AbortSignal | undefined): Promise<void>;
  readBatches(fromIndex: number, maxBytes: number): Promise<Uint8Array>;
}

const FIRST_CHUNK_BYTES = 64 * 1024;
const MAX_CHUNK_BYTES = 1024 * 1024;

/** Yields the entries `from` to `last`. If `last` is null, waits for more until an abort, or until the log is closed. */
export async function* readLog(
  source: ReadSource,
  from: number,
  last: number | null,
  signal?: AbortSignal,
): AsyncGenerator<LogEntry, void, undefined> {
  let next = from;
  let chunkBytes = FIRST_CHUNK_BYTES;
  while ((last === null || next <= last) && !signal?.aborted) {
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
      if ((last !== null && cursor.index > last) || signal?.aborted) return;
      yield { index: cursor.index, bytes };
      next = cursor.index + 1;
    }
  }
}
