/**
 * The query for the trace contexts of records. Only the events of a typed state machine have a trace context, so the
 * typed runtime answers this query (src/apps/typed/telemetry/trace-contexts.ts). Plain named logs give an empty answer.
 */
import { TRACEPARENT } from '../../../base/traceparent.ts';
import * as codec from '../../../wire/codec.ts';
import { RECORD_ID, type RecordId } from './epochs.ts';
import { QUERY } from './queries.ts';

const { ascii, list, nullable, u16 } = codec;

export const MAX_TRACE_LOOKUPS = 1000;

const RECORD_IDS = list(u16, RECORD_ID, MAX_TRACE_LOOKUPS);

/** A `logId` of 0 stands for the record that the log now has at `index`. */
export const encodeTracesQuery = (records: readonly RecordId[]): Uint8Array =>
  Buffer.concat([Uint8Array.of(QUERY.traces), RECORD_IDS.encode(records)]);

export const decodeTracesQuery = (query: Uint8Array): readonly RecordId[] => RECORD_IDS.decode(query.subarray(1));

/** The answer: for each record its traceparent, or null. Records beyond the end of the list have none. */
export const TRACES = list(u16, nullable(ascii(TRACEPARENT)), MAX_TRACE_LOOKUPS);
