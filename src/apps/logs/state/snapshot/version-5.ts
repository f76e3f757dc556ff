/**
 * Converts between the rows of rows.ts and the snapshot of version 5 of the named logs. A table that runs as version 5
 * must write this format, because older workers may have to restore it. Its pieces are, in this order:
 * - the table's counters and its ledger of data blobs;
 * - for each log, its description, and then one piece for each run of records in its tail;
 * - the counter and the number of the consumer groups, and then one piece for each group;
 * - the number of streams, and then one piece for each stream.
 */
import * as codec from '../../../../wire/codec.ts';
import { EPOCHS } from '../../format/epochs.ts';
import { DEAD_LETTER_RANGE, GROUP_SETTINGS, MAX_SILENCES } from '../../format/groups.ts';
import { NAME_FIELD } from '../../format/names.ts';
import { countOf } from '../../format/records.ts';
import { EXTENTS, RETENTION } from '../../format/tiers.ts';
import { DATA_BLOB, type Head, LEDGER, PENDING_RECORD, PRODUCER, type Row, type RowOf, STREAM } from './rows.ts';

const { flag, list, repeated, struct, u8, u32, u64 } = codec;

const HEAD = struct({
  version: u8,
  ledger: LEDGER,
  dataBlobs: list(u32, DATA_BLOB),
  lastFence: u64,
  lastId: u64,
  isHeld: flag,
  logCount: u32,
});
const LOG = struct({
  name: NAME_FIELD,
  id: u64,
  epochs: EPOCHS,
  isClosed: flag,
  isOwned: flag,
  fence: u64,
  cursors: list(u32, struct({ name: NAME_FIELD, position: u64 })),
  firstIndex: u64,
  retention: RETENTION,
  extents: EXTENTS,
  tailIndex: u64,
  runCount: u32,
});
const GROUPS = struct({ lastNumber: u64, count: u32 });
/** The two last flags are all that version 5 knows of blame (see ../blame.ts). */
const PENDING = struct({ ...PENDING_RECORD, isSuspect: flag, isExcused: flag });
const GROUP = struct({
  log: NAME_FIELD,
  id: u64,
  name: NAME_FIELD,
  nextIndex: u64,
  settings: GROUP_SETTINGS,
  taken: u64,
  deadLetters: u64,
  letters: DEAD_LETTER_RANGE,
  sentBack: list(u32, struct({ index: u64, letter: u64 })),
  pending: repeated(PENDING),
});
const STREAM_WITH_PRODUCERS = struct({ stream: STREAM, producers: repeated(struct(PRODUCER)) });

/** The logs, the groups or the streams. */
export interface Items {
  readonly count: number;
  /** The rows of each item. The first row describes the item itself. */
  readonly rows: Iterable<Iterable<Row>>;
}

/** The rows of an item are read only when the writer comes to the item. */
export function itemsOf<Item>(items: readonly Item[], format: { rowsOf(item: Item): Iterable<Row> }): Items {
  function* rows(): Generator<Iterable<Row>, void> {
    for (const item of items) yield format.rowsOf(item);
  }
  return { count: items.length, rows: rows() };
}

interface State {
  readonly head: Head;
  readonly dataBlobs: readonly codec.ValueOf<typeof DATA_BLOB>[];
  readonly logs: Items;
  readonly groups: Items & { readonly lastNumber: number };
  readonly streams: Items;
}

const ofKind = <Kind extends Row['kind']>(kind: Kind, rows: readonly Row[]) =>
  rows.filter((row): row is RowOf<Kind> => row.kind === kind);

export function* writeVersion5({ head, dataBlobs, logs, groups, streams }: State): Generator<Uint8Array, void> {
  yield HEAD.encode({ ...head, dataBlobs, logCount: logs.count });
  for (const [log, ...rows] of logs.rows) {
    const extents = ofKind('extent', rows).map(({ extent }) => extent);
    const runs = ofKind('run', rows);
    yield LOG.encode({ ...(log as RowOf<'log'>), cursors: ofKind('cursor', rows), extents, runCount: runs.length });
    for (const { records } of runs) yield records;
  }
  yield GROUPS.encode(groups);
  for (const [group, ...rows] of groups.rows) {
    const pending = ofKind('pending', rows).map((row) => ({
      ...row,
      isSuspect: row.silences > 0,
      isExcused: row.excused > 0,
    }));
    yield GROUP.encode({ ...(group as RowOf<'group'>), sentBack: ofKind('sentBack', rows), pending });
  }
  yield u32.encode(streams.count);
  for (const [stream, ...rows] of streams.rows)
    yield STREAM_WITH_PRODUCERS.encode({ stream: stream as RowOf<'stream'>, producers: ofKind('producer', rows) });
}

/**
 * Reads a snapshot whose first piece is `first`. The iteration of `rows` takes the other pieces from `next`.
 * @param isUpgrade Whether the rows are for a table that runs as a later version.
 */
export function readVersion5(
  first: Uint8Array,
  next: () => Uint8Array,
  isUpgrade: boolean,
): { readonly head: Head; readonly rows: Iterable<Row> } {
  const { dataBlobs, logCount, ...head } = HEAD.decode(first);
  function* rows(): Generator<Row, void> {
    for (const dataBlob of dataBlobs) yield { kind: 'dataBlob', ...dataBlob };
    for (let left = logCount; left > 0; left--) yield* rowsOfLog(next);
    const { lastNumber, count } = GROUPS.decode(next());
    yield { kind: 'groupCounter', lastNumber };
    for (let left = count; left > 0; left--) yield* rowsOfGroup(next(), isUpgrade);
    for (let left = u32.decode(next()); left > 0; left--) {
      const { stream, producers } = STREAM_WITH_PRODUCERS.decode(next());
      yield { kind: 'stream', ...stream };
      for (const producer of producers) yield { kind: 'producer', owner: stream.id, ...producer };
    }
  }
  return { head: { ...head, lanes: [] }, rows: rows() };
}

function* rowsOfLog(next: () => Uint8Array): Generator<Row, void> {
  const { cursors, extents, runCount, ...log } = LOG.decode(next());
  const owner = log.id;
  yield { kind: 'log', ...log };
  for (const cursor of cursors) yield { kind: 'cursor', owner, ...cursor };
  for (const extent of extents) yield { kind: 'extent', owner, extent };
  let firstIndex = log.tailIndex;
  for (let left = runCount; left > 0; left--) {
    const records = next();
    yield { kind: 'run', owner, firstIndex, records };
    firstIndex += countOf(records);
  }
}

function* rowsOfGroup(piece: Uint8Array, isUpgrade: boolean): Generator<Row, void> {
  const { sentBack, pending, ...group } = GROUP.decode(piece);
  const owner = group.id;
  yield { kind: 'group', ...group, isRetryTurn: true, releasedMillis: 0 };
  for (const record of pending) yield isUpgrade ? upgradedRow(owner, record) : pendingRow(owner, record);
  for (const record of sentBack) yield { kind: 'sentBack', owner, ...record };
}

type Pending = codec.ValueOf<typeof PENDING>;

function pendingRow(owner: number, { isSuspect, isExcused, ...record }: Pending): Row {
  const blame = { isShared: false, silences: isSuspect ? MAX_SILENCES : 0, excused: Number(isExcused) };
  return { kind: 'pending', owner, ...record, ...blame };
}

function upgradedRow(owner: number, { isSuspect, isExcused, ...record }: Pending): Row {
  const { index, deliveries, token, reservation, dueMillis, isRefused } = record;
  const excused = Number(isExcused && token === 0 && deliveries > 0);
  // Version 5 has kept the records that wait for a delay among the pending records.
  if (token === 0 && reservation === 0 && dueMillis !== 0 && !isRefused)
    return { kind: 'waiting', owner, index, dueMillis, deliveries, excused };
  // Version 5 did not store whether a delivery was shared. Only a suspect is known to run alone.
  return { kind: 'pending', owner, ...record, isShared: !isSuspect, silences: Number(isSuspect), excused };
}
