/**
 * Appends the records of a stream in their order. One batch is in flight while the next one gathers, so a failure
 * leaves the beginning of the input in the log, and never a hole.
 */
import { type Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { NamedLog } from '../../../apps/logs/client/named-log.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatCounted } from '../../../base/format.ts';
import { type Format, RecordDecoder } from './record-formats.ts';

const BATCH_BYTES = 512 * 1024;
/** What a record takes in a batch besides its bytes, at most. */
const RECORD_OVERHEAD_BYTES = 12;

export interface Appended {
  readonly count: number;
  /** Null without records. Those of other writers may lie between the two. */
  readonly firstIndex: number | null;
  readonly lastIndex: number | null;
}

/** An error says how much of the input is in the log. */
export async function appendInput(
  input: Readable,
  format: Format,
  log: Pick<NamedLog, 'appendBatch'>,
): Promise<Appended> {
  const decoder = new RecordDecoder(format);
  let appended: Appended = { count: 0, firstIndex: null, lastIndex: null };
  let inFlight = 0;

  async function append(records: Iterable<Uint8Array>): Promise<void> {
    for (const batch of batchesOf(records)) {
      inFlight = batch.length;
      const index = await log.appendBatch(batch);
      const { count, firstIndex } = appended;
      appended = { count: count + inFlight, firstIndex: firstIndex ?? index, lastIndex: index + inFlight - 1 };
      inFlight = 0;
    }
  }

  const sink = new Writable({
    highWaterMark: BATCH_BYTES,
    writev: (chunks, done) =>
      void append(decoder.push(Buffer.concat(chunks.map(({ chunk }) => chunk)))).then(() => done(), done),
    final: (done) => void append(decoder.end()).then(() => done(), done),
  });
  try {
    await pipeline(input, sink);
    return appended;
  } catch (error) {
    const known = isScriptoriumError(error);
    const isOpen = inFlight > 0 && !(known && error.outcome === 'not-executed');
    const rest = isOpen ? `perhaps the next ${inFlight} too (all or none), and no later one` : 'and no later one';
    const first = `appended the first ${formatCounted(appended.count, 'record')}, ${rest}`;
    const message = `${(error as Error).message}; ${appended.count > 0 || isOpen ? first : 'nothing was appended'}`;
    throw new ScriptoriumError(known ? error.code : 'IO_ERROR', message, { cause: error });
  }
}

/** If `records` throws, the records before that are still yielded. */
function* batchesOf(records: Iterable<Uint8Array>): Generator<Uint8Array[], void> {
  let [batch, bytes]: [Uint8Array[], number] = [[], 0];
  try {
    for (const record of records) {
      if (batch.length > 0 && bytes + record.length > BATCH_BYTES) {
        const full = batch;
        [batch, bytes] = [[], 0];
        yield full;
      }
      batch.push(record);
      bytes += RECORD_OVERHEAD_BYTES + record.length;
    }
  } finally {
    if (batch.length > 0) yield batch;
  }
}
