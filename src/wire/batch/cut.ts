/** Cuts a batch short, for a log that is to end inside it. */
import { type Batch, type Index, lastIndex } from '../../core/types.ts';
import { batchBody, encodeBatch, encodeNoopBatch } from './batch.ts';
import { ENTRY_HEADER_BYTES, entryLength, sessionHeaderAt } from './entries.ts';
import { writeSessionHeader } from './session-header.ts';

/**
 * The entries of `batch` through `index`, which must not lie before it. A call that goes on beyond `index` is shortened too: a
 * client puts the commands of unrelated callers into one call, so those before `index` must stay.
 */
export function cutBatch(batch: Batch, index: Index): Batch {
  if (lastIndex(batch) <= index) return batch;
  const count = index - batch.firstIndex + 1;
  if (batch.kind === 'noop') return encodeNoopBatch(batch, count);
  const body = Buffer.from(batchBody(batch.bytes));
  let end = 0;
  for (let left = count; left > 0; left--) {
    const call = sessionHeaderAt(body, end);
    if (call !== null && call.count > left)
      writeSessionHeader(body, end + ENTRY_HEADER_BYTES, { ...call, count: left });
    end += ENTRY_HEADER_BYTES + entryLength(body, end);
  }
  return encodeBatch({ ...batch, count, body: body.subarray(0, end) });
}
