/**
 * The state machine of named logs, which every worker runs. A command is a list of operations from many callers, and
 * its result has one answer for each. This file decodes commands and answers queries. The state is in the other files:
 *
 * - table.ts has all logs by name, with their fences and cursors, and applies the operations.
 * - records.ts has the records of one log. The newest records are in memory (the tail). Older records have been flushed
 *   to data blobs, and only their locations (the extents) are in memory.
 * - groups.ts has the consumer groups, and streams.ts has what the HTTP protocol Durable Streams adds to a log.
 * - hidden-logs.ts builds the snapshots and imports of logs from other logs.
 * - holds.ts finds the cursors that keep a log from being trimmed.
 * - lanes.ts keeps a client's commands in order while several of them are in flight.
 * - snapshot/ has the formats of snapshots.
 * - tiers/ tracks the data blobs, and plans and applies the work of the leader's flusher.
 *
 * The state machine does no I/O. It answers a read of flushed records with their extents, and the service in ../server/
 * then fetches the records from the data blobs.
 */

import {
  type BuiltInStateMachine,
  outOfLineValueOf,
  RESTORE_IN_STEPS,
} from '../../../node/machine/built-in-contract.ts';
import { ByteReader, u32At } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { PLACE, PLACEMENT_COMMAND, type PlacementReport, UNPLACED } from '../../placement/format.ts';
import { EPOCHS, logIdAt } from '../format/epochs.ts';
import { encodeFlushedPage, MAX_READ_TOKEN_BYTES, PAGE_BYTES } from '../format/flushed-page.ts';
import { isGroupKind } from '../format/groups.ts';
import { isHidden, SNAPSHOT } from '../format/hidden-logs.ts';
import { decodeCommand, encodeAnswers, NAME } from '../format/operations.ts';
import { encodePlan, PLAN_QUERY } from '../format/plans.ts';
import {
  ABILITY,
  CATALOG,
  FLUSHED_QUERY,
  FLUSHED_RANGES,
  type FlushedQuery,
  type FlushedRange,
  LIST_QUERY,
  LOG_STATUS,
  QUERY,
  SIZES,
  SIZES_QUERY,
  SLICE_LOGS,
  SNAPSHOT_QUERY,
  STATUS_QUERY,
} from '../format/queries.ts';
import { MAX_LISTED_READERS, READERS, READERS_QUERY } from '../format/readers.ts';
import { DESCRIBE_QUERY, DESCRIPTION, DUE, DUE_QUERY, STREAM_QUERY } from '../format/streams.ts';
import type { Extent } from '../format/tiers.ts';
import { TRACES } from '../format/traces.ts';
import { bySlowness } from './holds.ts';
import type { Records } from './records.ts';
import { measureLogs } from './sizes.ts';
import { LogTable } from './table.ts';
import { plan } from './tiers/planner.ts';
import type { Seams } from './tiers/seams.ts';

/** Maximum number of names in the answer to a LIST_QUERY. */
const MAX_LISTED = 1000;

export default function createNamedLogs(): BuiltInStateMachine {
  return namedLogsOf(new LogTable());
}

/** Returns the factory of the state machine as it behaves in `version`. A worker calls this for the logged version. */
export const factoryOfVersion = (version: number) => (): BuiltInStateMachine => namedLogsOf(new LogTable(version));

export function namedLogsOf(table: LogTable): BuiltInStateMachine {
  return {
    apply(command, context) {
      if (command[0] === PLACEMENT_COMMAND.place && table.version >= 7)
        return void table.streams.fitInto(PLACE.decode(command).memoryBytes);
      const { index } = context;
      const place = outOfLineValueOf(context);
      const outOfLineValue = table.version >= 8 ? place : place && { ...place, isTimed: false };
      const operations = decodeCommand(command, outOfLineValue?.length, table.version);
      if (outOfLineValue !== undefined) table.ledger.noteOutOfLineValue(outOfLineValue, index);
      table.ledger.outOfLineValue = outOfLineValue;
      const answers = table.applyAll(operations, context);
      table.ledger.outOfLineValue = undefined;
      return encodeAnswers(answers);
    },
    read: (query) => (isGroupKind(query[0] ?? 0) ? table.groups.answer(query) : answer(table, query)),
    packOpened: (dataBlob, context) => table.dataBlobOpened(dataBlob, context),
    clusterRestored: (mark, context) => table.clusterRestored(mark, context),
    requiredServices: ['logs', 'placement'],
    report: () => ({ logs: table.reportOf(table.takeChanged()), placement: placementReportOf(table) }),
    measureBounds: (nowMillis) => table.measureBounds(nowMillis),
    freeze: () => table.freeze(),
    snapshot: () => table.snapshot(),
    restore: Object.assign((pieces: Iterable<Uint8Array>) => table.restore(pieces), {
      [RESTORE_IN_STEPS]: (pieces: Iterable<Uint8Array>) => table.restoring(pieces),
    }),
  };
}

/** Only the number of producers depends on where the named logs run. */
function placementReportOf({ version, streams }: LogTable): PlacementReport | null {
  if (version < 7 || !streams.hasProducers) return null;
  return { ...UNPLACED, memoryBytes: streams.memoryBytes, checksKeys: false, hasLingeringKeys: false };
}

function answer(table: LogTable, query: Uint8Array): Uint8Array {
  const reader = new ByteReader(query);
  const kind = reader.u8();
  switch (kind) {
    case QUERY.abilities:
      if (reader.isAtEnd || table.version < 8) return Uint8Array.of(ABILITY.marks);
      return Uint8Array.of(table.ledger.hasBodies ? ABILITY.hasBodies : ABILITY.takesBodies);
    case QUERY.read:
      return read(table, reader);
    case QUERY.status:
      return status(table, STATUS_QUERY.decode(query));
    case QUERY.readers:
      return READERS.encode(
        [...table.readersOf(READERS_QUERY.decode(query))].sort(bySlowness).slice(0, MAX_LISTED_READERS),
      );
    case QUERY.snapshot:
      // A client asks this before it sends an operation on hidden logs, which would fail all others in its command.
      if (table.version < 7) throw new Error('snapshots and imports need a newer version; upgrade all nodes first');
      return SNAPSHOT.encode(table.hidden.snapshotOf(SNAPSHOT_QUERY.decode(query)));
    case QUERY.list:
      return list(table, LIST_QUERY.decode(query));
    case QUERY.sizes:
      return SIZES.encode(measureLogs(table, SIZES_QUERY.decode(query)));
    case STREAM_QUERY.describe:
      return DESCRIPTION.encode(table.streams.describe(DESCRIBE_QUERY.decode(query)));
    case STREAM_QUERY.due:
      return DUE.encode(table.due(DUE_QUERY.decode(query)));
    case QUERY.traces:
      return TRACES.encode([]);
    case QUERY.catalog:
      return CATALOG.encode(table.ledger.catalog);
    case QUERY.flushed:
      return flushedIn(table, FLUSHED_QUERY.decode(query));
    case QUERY.plan:
      return encodePlan(plan(table, PLAN_QUERY.decode(query)));
    default:
      throw new Error(`the named logs have no query ${kind}`);
  }
}

function read(table: LogTable, query: ByteReader): Uint8Array {
  const name = query.ascii(NAME);
  const { id, epochs, isClosed, records } = table.at(name);
  const from = Math.max(query.u64() || table.firstIndexOf(name), records.indexSince(query.u64()));
  const head = new ByteWriter(64);
  head.u64(id);
  head.u8(Number(isClosed));
  head.u64(records.firstIndex);
  head.u64(records.nextIndex);
  EPOCHS.write(head, epochs);
  head.u64(from);
  const limit = query.u32();
  // The time to wait concerns only the worker. It may be followed by the bytes that read tokens are to cover.
  const rest = query.rest();
  const readTokenBytes = rest.length < 8 ? 0 : Math.min(u32At(rest, 4), MAX_READ_TOKEN_BYTES);
  return pageOf(records, table.ledger.seams, head.written(), from, limit, readTokenBytes);
}

function status(table: LogTable, name: string): Uint8Array {
  const log = table.at(name);
  const { records, fence, cursors } = log;
  const { nextIndex, byteLength: bytes, retention } = records;
  const firstIndex = table.firstIndexOf(name);
  const lastIndex = nextIndex - 1;
  return LOG_STATUS.encode({ firstIndex, lastIndex, logId: logIdAt(log, lastIndex), fence, bytes, retention, cursors });
}

function list(table: LogTable, { prefix, after }: { prefix: string; after: string }): Uint8Array {
  const writer = new ByteWriter(1024);
  let left = MAX_LISTED;
  for (const name of table.namesFrom(after < prefix ? prefix : `${after}\0`)) {
    if (left === 0 || !name.startsWith(prefix)) break;
    if (isHidden(name)) continue;
    writer.ascii(name);
    left--;
  }
  return writer.written();
}

/**
 * Answers a FLUSHED_QUERY: returns, for each log, the range of records that are stored in the given data blobs. One
 * query examines at most SLICE_LOGS logs, in name order, beginning after the name `after`. The answer's `last` is the
 * `after` for the next query, or empty if no logs remain.
 */
function flushedIn(table: LogTable, { after, dataBlobs }: FlushedQuery): Uint8Array {
  const wanted = new Set(dataBlobs);
  const ranges: FlushedRange[] = [];
  let left = SLICE_LOGS;
  for (const log of table.namesFrom(`${after}\0`)) {
    const { records } = table.at(log);
    let firstIndex = 0;
    let lastIndex = 0;
    for (let position = 0; position < records.extents.length; position++) {
      if (!wanted.has(records.extents.dataBlobAt(position))) continue;
      const extent = records.ownPartOf(position);
      firstIndex ||= Math.max(extent.firstIndex, records.firstIndex);
      lastIndex = extent.firstIndex + extent.count - 1;
    }
    if (firstIndex > 0) ranges.push({ log, firstIndex, lastIndex });
    if (--left === 0) return FLUSHED_RANGES.encode({ last: log, ranges });
  }
  return FLUSHED_RANGES.encode({ last: '', ranges });
}

/**
 * The answer to a read of flushed records lists extents until they cover about this many bytes. The first PAGE_BYTES
 * are for the requested page, and the rest lets the worker read ahead.
 */
const LISTED_BYTES = 5 * PAGE_BYTES;
const MAX_LISTED_EXTENTS = 64;
/**
 * A reader that asks for read tokens for more than LISTED_BYTES gets a longer list. It has at most this many extents,
 * because the worker's event loop signs them in one go.
 */
const MAX_LONG_LIST_EXTENTS = 1024;

/**
 * Returns the answer to a read: the records if they are in the tail, and otherwise their extents. `head` is the encoded
 * start of the answer, which describes the log. `from` must not be below the log's first index.
 */
function pageOf(
  records: Records,
  seams: Seams,
  head: Uint8Array,
  from: number,
  limit: number,
  readTokenBytes: number,
): Uint8Array {
  const { tail } = records;
  if (from >= tail.firstIndex) return Buffer.concat([head, ...tail.read(from, limit, PAGE_BYTES)]);
  const maxBytes = Math.max(LISTED_BYTES, readTokenBytes);
  const maxExtents = readTokenBytes > LISTED_BYTES ? MAX_LONG_LIST_EXTENTS : MAX_LISTED_EXTENTS;
  const extents: Extent[] = [];
  let position = records.positionOf(from);
  let bytes = 0;
  // Counts the bytes of records that the answer itself must carry. Most extents only point into a data blob, but some
  // still hold their records in memory (see IN_MEMORY in ../format/tiers.ts).
  let bytesInMemory = 0;
  // List at least two extents. For a read of the records since a given time, `from` is only a lower bound (see
  // `indexSince`). All records of the first extent may be too old, so that extent alone could give an empty page.
  const wantsMore = (): boolean =>
    extents.length < 2 || (bytes < maxBytes && bytesInMemory < PAGE_BYTES && extents.length < maxExtents);
  for (; position < records.extents.length && wantsMore(); position++) {
    const whole = records.ownPartOf(position);
    const extent = extents.length === 0 ? seams.endOf(whole, from) : whole;
    extents.push(extent);
    bytes += extent.bytes;
    bytesInMemory += extent.records?.length ?? 0;
  }
  const reachesTail = position === records.extents.length && (bytes < PAGE_BYTES || extents.length === 1);
  return encodeFlushedPage(extents, head, reachesTail ? tail.read(tail.firstIndex, limit, PAGE_BYTES) : []);
}
