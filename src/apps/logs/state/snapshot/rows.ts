/**
 * The snapshot of the named logs. It is a head, then rows, and then an empty piece. Each row begins
 * with its kind, and a piece holds whole rows. The rows come in this order:
 * 1. The base of ids, if it is set. A mark, if the log has had a body. Then each data blob.
 * 2. Each log, followed by its cursors, their sources, its trimming, the holds on its snapshots, its extents and the
 *    runs of records in its tail.
 * 3. The counter of the consumer groups. Then each group, followed by its pending, waiting and sent-back records.
 * 4. The memory, if the machine has been told it. Then each stream, followed by its producers.
 *
 * No row is large, so that a snapshot can be written in short steps, and cut into pieces that the next snapshot can use
 * again (src/node/machine/freezing/partitions.ts).
 *
 * The named logs have no digest. To check a snapshot, the state keeps running checksums, which are not replicated. The
 * functions here hash what can change in a row. The class that changes such a field updates the checksum with them.
 */
import { mixNumber, mixNumbers, mixText, mixWord, ownedBy } from '../../../../node/machine/freezing/checksum.ts';
import type { RowFormat } from '../../../../node/machine/freezing/partitions.ts';
import * as codec from '../../../../wire/codec.ts';
import { EPOCHS } from '../../format/epochs.ts';
import { DEAD_LETTER_RANGE, type DeadLetterRange, GROUP_SETTINGS, type GroupSettings } from '../../format/groups.ts';
import { HOLD_FIELDS } from '../../format/hidden-logs.ts';
import { NAME_FIELD } from '../../format/names.ts';
import { STREAM_SETTINGS, TEXT } from '../../format/streams.ts';
import { EXTENT_WITH_RECORDS, type Extent, RETENTION } from '../../format/tiers.ts';
import { checksumOfRecords } from '../tiers/tail.ts';

const { ascii, bytes, choice, flag, list, nullable, struct, u8, u32, u64, union } = codec;

const LEDGER = struct({
  index: u64,
  lastDataBlob: u64,
  outOfLineDataBlob: u64,
  writing: list(u64, struct({ id: u64, later: u64 })),
});

export const HEAD = struct({
  version: u8,
  ledger: LEDGER,
  lastFence: u64,
  lastId: u64,
  isHeld: flag,
  lanes: list(u32, struct({ lane: u64, sequence: u64 })),
});
export type Head = codec.ValueOf<typeof HEAD>;

const DATA_BLOB = struct({ id: u64, bytes: u32, hasOutOfLineValues: flag });
const PENDING_RECORD = {
  index: u64,
  deliveries: u64,
  token: u64,
  reservation: u64,
  dueMillis: u64,
  isRefused: flag,
};
const PRODUCER = { id: ascii(TEXT), epoch: u64, sequence: u64, timeMillis: u64 };
const STREAM = struct({
  name: NAME_FIELD,
  id: u64,
  settings: STREAM_SETTINGS,
  parentage: nullable(struct({ sourceId: u64, endIndex: u64, anchor: u64, subOffset: u64, epochs: EPOCHS })),
  deadlineMillis: u64,
  sequence: ascii(TEXT),
  forks: u64,
  isDeleted: flag,
});

/** A row's kind is stored as its position here. `owner` is the id of the log, group or stream that precedes the row. */
const KINDS = {
  dataBlob: DATA_BLOB,
  log: struct({
    id: u64,
    name: NAME_FIELD,
    epochs: EPOCHS,
    isClosed: flag,
    isOwned: flag,
    fence: u64,
    firstIndex: u64,
    retention: RETENTION,
    tailIndex: u64,
  }),
  cursor: struct({ owner: u64, name: NAME_FIELD, position: u64 }),
  extent: struct({ owner: u64, extent: EXTENT_WITH_RECORDS }),
  run: struct({ owner: u64, firstIndex: u64, records: bytes(u32) }),
  groupCounter: struct({ lastNumber: u64 }),
  group: struct({
    id: u64,
    log: NAME_FIELD,
    name: NAME_FIELD,
    nextIndex: u64,
    settings: GROUP_SETTINGS,
    taken: u64,
    deadLetters: u64,
    letters: DEAD_LETTER_RANGE,
    isRetryTurn: flag,
    releasedMillis: u64,
  }),
  pending: struct({ owner: u64, ...PENDING_RECORD, isShared: flag, silences: u8, excused: u64 }),
  waiting: struct({ owner: u64, index: u64, dueMillis: u64, deliveries: u64, excused: u64 }),
  sentBack: struct({ owner: u64, index: u64, letter: u64 }),
  stream: STREAM,
  producer: struct({ owner: u64, ...PRODUCER }),
  // Since version 7:
  idBase: struct({ idBase: u64 }),
  source: struct({ owner: u64, name: NAME_FIELD, source: NAME_FIELD }),
  trimming: struct({ owner: u64, trimIndex: u64, dropsUnread: flag }),
  memory: struct({ memoryBytes: u64 }),
  // Since version 8:
  hasBodies: struct({}),
  snapshotHold: struct({ owner: u64, ...HOLD_FIELDS, untilMillis: u64 }),
};

export const ROW = union(choice(Object.keys(KINDS)) as codec.Codec<string | number>, KINDS);
export type Row = codec.ValueOf<typeof ROW>;
export type RowOf<Kind extends Row['kind']> = Extract<Row, { readonly kind: Kind }>;
/** The fields of a row, without those that only the snapshot needs. */
type Fields<Kind extends Row['kind']> = Omit<RowOf<Kind>, 'kind' | 'owner'>;

export const misplacedRow = (): Error => new Error('the snapshot of the named logs has a row in the wrong place');

/** Returns the format for one of the tables of the named logs. */
export const formatOf = <Item>(name: string, rowsOf: (item: Item) => Iterable<Row>): RowFormat<Item, Row> => ({
  name,
  rowsOf,
  read: ROW.read,
  write: ROW.write,
  checksumOf,
});

/** Each hash begins with a number of its own, so that rows of different kinds cannot stand in for each other. */
const SEED = {
  dataBlob: 1,
  log: 2,
  span: 3,
  cursor: 4,
  extent: 5,
  group: 6,
  pending: 7,
  waiting: 8,
  sentBack: 9,
  source: 10,
  trimming: 11,
  snapshotHold: 12,
};

function checksumOf(row: Row): number {
  switch (row.kind) {
    case 'dataBlob':
      return hashOfDataBlob(row);
    case 'log':
      return ownedBy(row.id, hashOfLog(row) + hashOfSpan(row.firstIndex, row.tailIndex, row.retention));
    case 'cursor':
      return ownedBy(row.owner, hashOfCursor(row.name, row.position));
    case 'extent':
      return ownedBy(row.owner, hashOfExtent(row.extent));
    case 'run':
      return ownedBy(row.owner, checksumOfRecords(row));
    case 'source':
      return ownedBy(row.owner, hashOfSource(row.name, row.source));
    case 'trimming':
      return ownedBy(row.owner, hashOfTrimming(row));
    case 'snapshotHold':
      return ownedBy(row.owner, hashOfHolds([row]));
    case 'idBase':
    case 'memory':
    case 'hasBodies':
    case 'groupCounter':
      return 0;
    case 'group':
      return ownedBy(row.id, hashOfProgress(row) + hashOfSettings(row.settings) + hashOfLetters(row.letters));
    case 'pending':
      return ownedBy(row.owner, hashOfPending(row));
    case 'waiting':
      return ownedBy(row.owner, hashOfWaiting(row));
    case 'sentBack':
      return ownedBy(row.owner, hashOfSentBack(row.index, row.letter));
    case 'stream':
      return ownedBy(row.id, hashOfStream(row));
    case 'producer':
      return ownedBy(row.owner, hashOfProducer(row));
  }
}

export const hashOfDataBlob = ({ id, bytes, hasOutOfLineValues }: Fields<'dataBlob'>): number =>
  mixWord(mixWord(mixNumber(SEED.dataBlob, id), bytes), Number(hasOutOfLineValues));

export function hashOfLog(log: Pick<Fields<'log'>, 'epochs' | 'isClosed' | 'isOwned' | 'fence'>): number {
  let hash = mixNumbers(SEED.log, [Number(log.isClosed), Number(log.isOwned), log.fence]);
  for (const { id, firstIndex } of log.epochs) hash = mixNumber(mixNumber(hash, id), firstIndex);
  return hash;
}

export function hashOfSpan(firstIndex: number, tailIndex: number, retention: Fields<'log'>['retention']): number {
  const ofIndexes = mixNumber(mixNumber(SEED.span, firstIndex), tailIndex);
  return mixNumber(mixNumber(ofIndexes, retention.maxAgeMillis ?? 0), retention.maxBytes ?? 0);
}

export const hashOfCursor = (name: string, position: number): number => mixNumber(mixText(SEED.cursor, name), position);

export const hashOfSource = (name: string, source: string): number => mixText(mixText(SEED.source, name), source);

/** A log with the defaults has no such row, so their hash is 0. */
export const hashOfTrimming = ({ trimIndex, dropsUnread }: Fields<'trimming'>): number =>
  trimIndex === 0 && !dropsUnread ? 0 : mixWord(mixNumber(SEED.trimming, trimIndex), Number(dropsUnread));

export type SnapshotHold = Fields<'snapshotHold'>;

export const hashOfHolds = (holds: readonly SnapshotHold[]): number =>
  holds.reduce(
    (sum, { id, snapshot, position, untilMillis }) =>
      (sum + mixNumbers(SEED.snapshotHold, [id, snapshot, position, untilMillis])) | 0,
    0,
  );

export function hashOfExtent({ dataBlob, offset, firstIndex, count, bytes, oldestMillis }: Extent): number {
  const ofPlace = mixWord(mixNumber(SEED.extent, dataBlob), offset);
  return mixNumber(mixWord(mixWord(mixNumber(ofPlace, firstIndex), count), bytes), oldestMillis);
}

type Progress = Pick<Fields<'group'>, 'nextIndex' | 'taken' | 'deadLetters' | 'isRetryTurn' | 'releasedMillis'>;

export function hashOfProgress({ nextIndex, taken, deadLetters, isRetryTurn, releasedMillis }: Progress): number {
  const ofCounts = mixNumber(mixNumber(mixNumber(SEED.group, nextIndex), taken), deadLetters);
  return mixNumber(mixWord(ofCounts, Number(isRetryTurn)), releasedMillis);
}

export const hashOfSettings = ({ ackMillis, maxPending, maxDeliveries, deadLetter }: GroupSettings): number =>
  mixText(mixNumbers(SEED.group, [ackMillis, maxPending, maxDeliveries]), deadLetter);

export const hashOfLetters = ({ log, logId, from, end }: DeadLetterRange): number =>
  mixNumbers(mixText(SEED.group, log), [logId, from, end]);

export function hashOfPending(record: Fields<'pending'>): number {
  const ofTokens = mixNumber(mixNumber(mixNumber(SEED.pending, record.index), record.token), record.reservation);
  const ofAttempts = mixWord(mixWord(mixNumber(ofTokens, record.dueMillis), record.deliveries), record.excused);
  return mixWord(ofAttempts, 4 * record.silences + 2 * Number(record.isShared) + Number(record.isRefused));
}

export const hashOfWaiting = ({ index, dueMillis, deliveries, excused }: Fields<'waiting'>): number =>
  mixWord(mixWord(mixNumber(mixNumber(SEED.waiting, index), dueMillis), deliveries), excused);

export const hashOfSentBack = (index: number, letter: number): number =>
  mixNumber(mixNumber(SEED.sentBack, index), letter);

export function hashOfStream({ settings, deadlineMillis, sequence, forks, isDeleted }: Fields<'stream'>): number {
  const ofSettings = mixNumber(mixText(settings.expiry, settings.contentType), settings.expiryValue);
  return mixWord(mixWord(mixText(mixNumber(ofSettings, deadlineMillis), sequence), forks), Number(isDeleted));
}

export const hashOfProducer = ({ id, epoch, sequence, timeMillis }: Fields<'producer'>): number =>
  mixNumber(mixNumber(mixNumber(mixText(0, id), epoch), sequence), timeMillis);
