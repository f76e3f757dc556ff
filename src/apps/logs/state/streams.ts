/**
 * The part of the state machine that implements Durable Streams, the HTTP protocol for named logs. A stream is a named
 * log with a content type, an optional expiry, and idempotent producers. The records stay in the table of logs
 * (table.ts).
 *
 * A fork is a stream that starts with the records of another stream, its source. A source that is deleted while it has
 * forks is "soft-deleted": its log is gone, but its name stays taken until its last fork is deleted.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { Fullest } from '../../../base/alarms/fullest.ts';
import { RecentCount } from '../../../base/alarms/recent-count.ts';
import { Checksum, ownedBy } from '../../../node/machine/freezing/checksum.ts';
import { isBoundary, type Member, type Partition, Partitions } from '../../../node/machine/freezing/partitions.ts';
import { frozenValue, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { UNPLACED } from '../../placement/format.ts';
import { type Epoch, epochsBefore, type Lineage, logIdAt } from '../format/epochs.ts';
import { isJson, JSON_TYPE } from '../format/json.ts';
import { type Answer, STATUS } from '../format/operations.ts';
import { isNone, isOutOfLine, type NewRecords } from '../format/out-of-line.ts';
import {
  type Absence,
  type Ancestor,
  type AppendToStream,
  type CreateStream,
  DEFAULT_SETTINGS,
  type Description,
  type Due,
  EXPIRY,
  type Fork,
  graceMillis,
  isOffsetOf,
  MAX_ANCESTORS,
  mediaTypeOf,
  type Producer,
  type Settings,
  STREAM_OPERATION,
  STREAM_STATUS,
  type StreamOperation,
} from '../format/streams.ts';
import { KEEP_ALL, type Retention } from '../format/tiers.ts';
import { ALL_PRODUCERS, boundOfLog, PRODUCERS } from './bounds.ts';
import { MAX_PRODUCERS, MIN_IDLE_MILLIS, type ProducerRejection, Producers, type Progress } from './producers.ts';
import { formatOf, hashOfStream, misplacedRow, ROW, type Row, type RowOf } from './snapshot/rows.ts';

interface Log extends Lineage {
  readonly isClosed: boolean;
  readonly isOwned: boolean;
  readonly fence: number;
  readonly records: { readonly firstIndex: number; readonly nextIndex: number; readonly retention: Retention };
}

/** The methods of the table of logs (table.ts) that `Streams` uses. */
export interface StreamLogs {
  at(name: string): Log;
  firstIndexOf(name: string): number;
  /** Whether the cluster is on hold after a restore. No stream expires until an operator releases the hold. */
  isHeld(): boolean;
  isForDeadLetters(name: string): boolean;
  /** Whether the limit on the number of logs allows one more. */
  admits(): boolean;
  /** Whether memory has room for the records that a new fork would copy from its source. */
  admitsCopies(): boolean;
  /** Appends records, and creates the log if it is missing. */
  append(name: string, records: NewRecords, timeMillis: number): void;
  /** Creates the log `name` with the records of `source` up to `lastIndex`. */
  fork(name: string, source: string, lastIndex: number): void;
  /** Whether the log has a snapshot that needs all later records, and so can have no retention. */
  isNeededBySnapshot(name: string): boolean;
  close(name: string): void;
  setRetention(name: string, retention: Retention): void;
  /** Deletes the log. The table then calls `Streams.deleted`. */
  delete(name: string): void;
}

const JSON_SETTINGS: Settings = { ...DEFAULT_SETTINGS, contentType: JSON_TYPE };
/** The fields of a new stream that has no settings of its own. */
const NEW = {
  settings: DEFAULT_SETTINGS,
  parentage: null,
  deadlineMillis: 0,
  sequence: '',
  forks: 0,
  isDeleted: false,
};
/** Maximum number of expired streams in one answer of `due`. */
export const MAX_DUE = 2000;
const NO_PRODUCERS = new Producers();
/**
 * Writers that take a new producer id at each restart leave their old ids behind in every stream, and would fill the
 * memory over the years. So once all streams together have MANY_PRODUCERS, a new producer replaces one of its
 * stream's producers that has been idle for LONG_IDLE_MILLIS.
 */
const MANY_PRODUCERS = 250_000;
const LONG_IDLE_MILLIS = 7 * 24 * 3_600_000;
/**
 * MANY_PRODUCERS suits an ample memory. In a smaller one, all streams together may have one producer for this many
 * bytes. The producers then take about an eighth of the memory.
 */
const MEMORY_BYTES_PER_PRODUCER = 4096;
/** When that limit is reached, the producers that have been idle this long give way, the first class first. */
const IDLE_CLASSES_MILLIS = [LONG_IDLE_MILLIS, 24 * 3_600_000, MIN_IDLE_MILLIS];
const SWEEP_MILLIS = 60_000;

const FORMAT = formatOf('the streams', (stream: Stream) => stream.rows());

export class Streams {
  readonly #logs: StreamLogs;
  /** The streams, by the id of their log. A log that never used a feature of streams has no entry. */
  readonly #streams = new Map<number, Stream>();
  readonly #partitions = new Partitions(FORMAT);
  /** The running checksum of the streams, against which a snapshot is checked (snapshot/rows.ts). */
  readonly #checksum = new Checksum();
  readonly #expiring = new Set<Stream>();
  /** For each name, how many deleted streams of that name still have forks. */
  readonly #softDeleted = new Map<string, number>();
  /** The number of producers that all streams remember. */
  #producerCount = 0;
  readonly #activeProducers = new RecentCount(MIN_IDLE_MILLIS);
  #memoryBytes = UNPLACED.memoryBytes;
  /** No producer is older than this. Not replicated: it only saves searches that would find nothing. */
  #sweptBeforeMillis = 0;
  readonly #mostProducers = new Fullest(MAX_PRODUCERS);
  /** The time for which `#mostProducers` counts the active producers. Not replicated. */
  #countMillis = 0;

  constructor(logs: StreamLogs) {
    this.#logs = logs;
  }

  measureBounds(nowMillis: number): readonly Bound[] {
    this.#countMillis = nowMillis;
    const ofOne = boundOfLog(PRODUCERS, this.#mostProducers.find(), MAX_PRODUCERS);
    if (this.#memoryBytes === UNPLACED.memoryBytes) return [ofOne];
    return [ofOne, { ...ALL_PRODUCERS, used: this.#activeProducers.at(nowMillis), limit: this.#maxOfAllProducers }];
  }

  get hasProducers(): boolean {
    return this.#producerCount > 0;
  }

  /** The memory that the state lives in, as the log has told it. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  fitInto(memoryBytes: number): void {
    this.#memoryBytes = memoryBytes;
  }

  get #maxOfAllProducers(): number {
    return Math.floor(this.#memoryBytes / MEMORY_BYTES_PER_PRODUCER);
  }

  apply(operation: StreamOperation, timeMillis: number): Answer {
    const name = operation.log;
    if (operation.kind === STREAM_OPERATION.create) return this.#answer(name, this.#create(operation, timeMillis));
    const log = this.#logs.at(name);
    if (log.id === 0) return this.#answer(name, STREAM_STATUS[this.#absence(name)]);
    switch (operation.kind) {
      case STREAM_OPERATION.append:
        return log.isOwned ? this.#answer(name, STATUS.owned) : this.#append(operation, log, timeMillis);
      case STREAM_OPERATION.delete:
        if (log.fence !== 0) return this.#answer(name, STATUS.fenced);
        this.#logs.delete(name);
        break;
      case STREAM_OPERATION.retain:
        if (log.fence !== 0) return this.#answer(name, STATUS.fenced);
        if (operation.retention !== KEEP_ALL && this.#logs.isNeededBySnapshot(name))
          return this.#answer(name, STATUS.neededBySnapshot);
        this.#logs.setRetention(name, operation.retention);
        break;
      case STREAM_OPERATION.renew:
        this.renew(log, timeMillis);
        break;
    }
    return this.#answer(name, STATUS.done);
  }

  /**
   * Deletes the stream if it has expired. The table calls this before every operation, so that no operation sees an
   * expired stream.
   */
  expire(name: string, timeMillis: number): void {
    if (this.#expiring.size > 0 && this.isExpired(this.#logs.at(name).id, timeMillis)) this.#logs.delete(name);
  }

  isExpired(id: number, timeMillis: number): boolean {
    return this.#streams.get(id)?.isDue(timeMillis) === true && !this.#logs.isHeld();
  }

  /**
   * Makes the log a JSON stream, and creates the log if it is missing. Does nothing if the log has ever had records, or
   * already has stream settings.
   */
  declareJson(name: string): void {
    const found = this.#logs.at(name);
    if (found.records.nextIndex > 1 || (found.id === 0 && !this.#logs.admits())) return;
    if (found.id === 0) this.#logs.append(name, [], 0);
    const { id } = this.#logs.at(name);
    if (!this.#streams.has(id)) this.#add(new Stream({ ...NEW, name, id, settings: JSON_SETTINGS }));
  }

  /** Resets a log's stream settings to the defaults, with no expiry. `isJson` chooses between JSON and bytes. */
  reset(name: string, isJson: boolean): void {
    const stream = this.#open(name, this.#logs.at(name).id);
    const settings = isJson ? JSON_SETTINGS : DEFAULT_SETTINGS;
    this.#expiring.delete(stream);
    this.#forgetProducers(stream, Number.POSITIVE_INFINITY);
    const mediaType = mediaTypeOf(settings.contentType);
    this.#change(stream, { settings, mediaType, deadlineMillis: 0, sequence: '' });
  }

  renew({ id }: Log, timeMillis: number): void {
    const stream = this.#streams.get(id);
    if (stream?.settings.expiry === EXPIRY.ttl)
      this.#change(stream, { deadlineMillis: deadlineOf(stream.settings, timeMillis) });
  }

  isJson(id: number): boolean {
    return this.#streams.get(id)?.mediaType === JSON_TYPE;
  }

  /**
   * Checks a plain (not HTTP) append against the stream's rules. Returns the refusal, or null if the append is allowed.
   */
  refusal({ id, isClosed }: Log, records: NewRecords): Answer | null {
    if (isClosed) return { status: STREAM_STATUS.closed, value: 0 };
    const isSound = !this.isJson(id) || (isOutOfLine(records) ? records.isJson : records.every(isJson));
    return isSound ? null : { status: STREAM_STATUS.notJson, value: 0 };
  }

  /**
   * Called when the log `id` has been deleted. Removes its `Stream`, unless the stream still has forks. Removing the
   * last fork of a soft-deleted source removes that source too, and so on up the chain of sources.
   */
  deleted(id: number): void {
    let stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#expiring.delete(stream);
    this.#forgetProducers(stream, Number.POSITIVE_INFINITY);
    this.#change(stream, { isDeleted: true });
    this.#countDeleted(stream.name, 1);
    while (stream?.isDeleted && stream.forks === 0) {
      this.#streams.delete(stream.id);
      this.#partitions.remove(stream);
      this.#checksum.add(-stream.counted);
      this.#countDeleted(stream.name, -1);
      stream = this.#streams.get(stream.parentage?.sourceId ?? 0);
      if (stream !== undefined) this.#change(stream, { forks: stream.forks - 1 });
    }
  }

  describe(name: string): Description | Absence {
    const { id, epochs, isClosed, records } = this.#logs.at(name);
    if (id === 0) return this.#absence(name);
    const { settings = DEFAULT_SETTINGS, deadlineMillis = 0 } = this.#streams.get(id) ?? {};
    const { nextIndex, retention } = records;
    return {
      ...settings,
      id,
      epochs,
      ancestors: this.#ancestorsOf(id),
      firstIndex: this.#logs.firstIndexOf(name),
      nextIndex,
      deadlineMillis: this.#logs.isHeld() ? 0 : deadlineMillis,
      isClosed,
      retention,
    };
  }

  due(timeMillis: number): Due {
    const names: string[] = [];
    if (this.#logs.isHeld()) return { hasDeadlines: false, names };
    for (const stream of this.#expiring) if (stream.isDue(timeMillis) && names.push(stream.name) === MAX_DUE) break;
    return { hasDeadlines: this.#expiring.size > 0, names };
  }

  #create(operation: CreateStream, timeMillis: number): number {
    const { log: name, settings, fork, records } = operation;
    const found = this.#logs.at(name);
    if (found.id !== 0) return this.#matches(found, operation) ? STREAM_STATUS.exists : STREAM_STATUS.differs;
    if (this.#softDeleted.has(name)) return STREAM_STATUS.softDeleted;
    if (fork !== null && !this.#canFork(fork, timeMillis)) return STREAM_STATUS.sourceChanged;
    if (!this.#logs.admits()) return STATUS.full;
    if (fork !== null) {
      if (!this.#logs.admitsCopies()) return STREAM_STATUS.flushLags;
      this.#logs.fork(name, fork.source, fork.lastIndex);
      const source = this.#open(fork.source, fork.sourceId);
      this.#change(source, { forks: source.forks + 1 });
    }
    this.#logs.append(name, records, timeMillis);
    const parentage = fork && {
      sourceId: fork.sourceId,
      endIndex: fork.lastIndex + 1,
      anchor: fork.anchor || fork.lastIndex + 1,
      subOffset: fork.subOffset,
      epochs: epochsBefore(this.#logs.at(fork.source).epochs, fork.lastIndex + 1),
    };
    this.#logs.setRetention(name, operation.retention);
    const { id } = this.#logs.at(name);
    this.#add(new Stream({ ...NEW, name, id, settings, parentage, deadlineMillis: deadlineOf(settings, timeMillis) }));
    if (operation.closes) this.#logs.close(name);
    return STATUS.done;
  }

  #canFork({ source, sourceId, lastIndex }: Fork, timeMillis: number): boolean {
    this.expire(source, timeMillis);
    const { id, records } = this.#logs.at(source);
    return id !== 0 && id === sourceId && lastIndex >= records.firstIndex - 1 && lastIndex < records.nextIndex;
  }

  /** Whether an existing log has the settings that a `create` requests. If so, the `create` is a harmless retry. */
  #matches({ id, isClosed, records }: Log, { settings: wanted, retention, closes, fork }: CreateStream): boolean {
    const { settings = DEFAULT_SETTINGS, parentage = null } = this.#streams.get(id) ?? {};
    const isSameFork =
      fork === null || parentage === null
        ? fork === parentage
        : fork.sourceId === parentage.sourceId &&
          fork.subOffset === parentage.subOffset &&
          (fork.anchor === 0 || fork.anchor === parentage.anchor);
    // Compare only the retention limits that the request names. Retention can be changed after creation, and a client
    // that is unaware of it must still be able to repeat its `create`.
    const { maxAgeMillis = records.retention.maxAgeMillis, maxBytes = records.retention.maxBytes } = retention;
    return (
      isSameFork &&
      maxAgeMillis === records.retention.maxAgeMillis &&
      maxBytes === records.retention.maxBytes &&
      closes === isClosed &&
      mediaTypeOf(wanted.contentType) === mediaTypeOf(settings.contentType) &&
      wanted.expiry === settings.expiry &&
      wanted.expiryValue === settings.expiryValue
    );
  }

  #append(operation: AppendToStream, log: Log, timeMillis: number): Answer {
    const { log: name, producer, streamSequence, records } = operation;
    const found = this.#streams.get(log.id);
    const rejection = producer && (found?.producers ?? NO_PRODUCERS).check(producer, timeMillis, MAX_PRODUCERS);
    if (rejection !== null && (!log.isClosed || outranksClosure(rejection)))
      return this.#answer(name, rejection[0], [rejection[1], Number(log.isClosed)]);
    const status = this.#check(operation, log, found);
    if (status !== STATUS.done || log.isClosed) return this.#answer(name, status);
    if (producer !== null && found?.producers?.has(producer.id) !== true && !this.#makeRoomForProducer(timeMillis))
      return this.#answer(name, STREAM_STATUS.tooManyProducers, [this.#maxOfAllProducers, 0]);
    this.#logs.append(name, records, timeMillis);
    if (operation.closes) this.#logs.close(name);
    if (streamSequence !== '') this.#change(this.#open(name, log.id), { sequence: streamSequence });
    if (producer !== null) this.#accept(this.#open(name, log.id), producer, timeMillis);
    return this.#answer(name, STATUS.done);
  }

  /** Remembers the numbers of a producer's append. */
  #accept(stream: Stream, producer: Producer, timeMillis: number): void {
    const producers = this.#producersToChange(stream);
    const before = producers.size;
    const isNew = producers.accept(producer, timeMillis, MAX_PRODUCERS);
    if (producers.size > before && this.#producerCount >= MANY_PRODUCERS)
      producers.forgetBefore(timeMillis - LONG_IDLE_MILLIS, 1);
    this.#recount(stream);
    if (!isNew) return;
    this.#producerCount += producers.size - before;
    this.#countMillis = timeMillis;
    this.#producersGrew(stream);
  }

  /** Forgets idle producers of any stream if the memory has no room for another. Returns whether it then has room. */
  #makeRoomForProducer(timeMillis: number): boolean {
    const hasRoom = (): boolean => this.#producerCount < this.#maxOfAllProducers;
    for (const idleMillis of IDLE_CLASSES_MILLIS) {
      const beforeMillis = timeMillis - (timeMillis % SWEEP_MILLIS) - idleMillis;
      if (hasRoom() || beforeMillis <= this.#sweptBeforeMillis) continue;
      for (const stream of this.#streams.values()) this.#forgetProducers(stream, beforeMillis);
      this.#sweptBeforeMillis = beforeMillis;
    }
    return hasRoom();
  }

  /** Forgets the producers of a stream whose last append was before `beforeMillis`. */
  #forgetProducers(stream: Stream, beforeMillis: number): void {
    if (stream.producers === null || stream.producers.oldestMillis >= beforeMillis) return;
    const producers = this.#producersToChange(stream);
    const before = producers.size;
    producers.forgetBefore(beforeMillis);
    this.#producerCount -= before - producers.size;
    this.#change(stream, { producers: producers.size === 0 ? null : producers });
  }

  /** Returns the producers of a stream for a change. Call `#recount` after the change. */
  #producersToChange(stream: Stream): Producers {
    if (stream.producers === null) this.#change(stream, { producers: new Producers(this.#activeProducers) });
    this.#partitions.changing(stream);
    return stream.producers as Producers;
  }

  #producersGrew(stream: Stream): void {
    this.#mostProducers.grew(stream.name, () => stream.producers?.activeAt(this.#countMillis) ?? 0);
  }

  /** The only way in which the fields of a stream change. */
  #change(stream: Stream, changes: Partial<Stream>): void {
    this.#partitions.changing(stream);
    Object.assign(stream, changes);
    this.#recount(stream);
  }

  #recount(stream: Stream): void {
    const term = ownedBy(stream.id, hashOfStream(stream) + (stream.producers?.checksum ?? 0));
    this.#checksum.add(term - stream.counted);
    stream.counted = term;
  }

  /**
   * Checks an append against all rules except those for producers. Returns a status, which is `done` if it is allowed.
   */
  #check(operation: AppendToStream, log: Log, stream: Stream | undefined): number {
    const { producer, streamSequence, records, at, origin } = operation;
    const onlyCloses = isNone(records) && operation.closes;
    if (log.isClosed && (!onlyCloses || producer !== null)) return STREAM_STATUS.closed;
    const {
      id,
      epochs,
      records: { nextIndex },
    } = log;
    if (
      at !== 0 &&
      !(at === nextIndex && isOffsetOf({ id, epochs, ancestors: this.#ancestorsOf(id) }, { index: at, origin }))
    )
      return STATUS.indexTaken;
    if (log.isClosed) return STATUS.done;
    if (log.fence !== 0) return STATUS.fenced;
    if (!onlyCloses && this.#logs.isForDeadLetters(operation.log)) return STATUS.onlyDeadLetters;
    if (!onlyCloses && operation.mediaType !== (stream?.mediaType ?? DEFAULT_SETTINGS.contentType))
      return STREAM_STATUS.otherType;
    if (streamSequence !== '' && streamSequence <= (stream?.sequence ?? '')) return STREAM_STATUS.sequenceRegressed;
    return STATUS.done;
  }

  #answer(name: string, status: number, details: readonly number[] = []): Answer {
    const log = this.#logs.at(name);
    const { nextIndex } = log.records;
    return { status, value: nextIndex, details: [logIdAt(log, nextIndex - 1), ...details] };
  }

  #ancestorsOf(id: number): readonly Ancestor[] {
    const ancestors: Ancestor[] = [];
    let parentage = this.#streams.get(id)?.parentage;
    while (parentage && ancestors.length < MAX_ANCESTORS) {
      const { sourceId, epochs, endIndex } = parentage;
      ancestors.push({ id: sourceId, epochs, endIndex: Math.min(endIndex, ancestors.at(-1)?.endIndex ?? endIndex) });
      parentage = this.#streams.get(sourceId)?.parentage;
    }
    return ancestors;
  }

  #absence(name: string): Absence {
    return this.#softDeleted.has(name) ? 'softDeleted' : 'missing';
  }

  /** Returns the `Stream` of a log, and creates it with default settings if the log has none. */
  #open(name: string, id: number): Stream {
    return this.#streams.get(id) ?? this.#add(new Stream({ ...NEW, name, id }));
  }

  #add(stream: Stream): Stream {
    this.#streams.set(stream.id, stream);
    this.#partitions.add(stream, isBoundary(stream.id));
    this.#recount(stream);
    if (stream.isDeleted) this.#countDeleted(stream.name, 1);
    else if (stream.deadlineMillis !== 0) this.#expiring.add(stream);
    return stream;
  }

  #countDeleted(name: string, change: number): void {
    const count = (this.#softDeleted.get(name) ?? 0) + change;
    if (count === 0) this.#softDeleted.delete(name);
    else this.#softDeleted.set(name, count);
  }

  freeze(): FrozenState {
    const streams = this.#partitions.freeze(this.#checksum.value);
    const memoryBytes = this.#memoryBytes;
    if (memoryBytes === UNPLACED.memoryBytes) return streams;
    return joinFrozen([frozenValue(FORMAT.name, ROW, { kind: 'memory', memoryBytes }), streams]);
  }

  restore(row: RowOf<'memory' | 'stream' | 'producer'>): void {
    if (row.kind === 'memory') return void this.fitInto(row.memoryBytes);
    if (row.kind === 'stream') return void this.#add(new Stream(row));
    const stream = this.#streams.get(row.owner);
    if (stream === undefined) throw misplacedRow();
    this.#producersToChange(stream).accept(row, row.timeMillis, Number.POSITIVE_INFINITY);
    this.#recount(stream);
    this.#producerCount++;
    this.#producersGrew(stream);
  }
}

/** Returns when a stream expires that is created or used at `timeMillis`; 0 if it never expires. */
function deadlineOf({ expiry, expiryValue }: Settings, timeMillis: number): number {
  if (expiry === EXPIRY.at) return Math.max(1, expiryValue);
  if (expiry !== EXPIRY.ttl) return 0;
  return Math.min(timeMillis + expiryValue * 1000 + graceMillis(expiryValue), Number.MAX_SAFE_INTEGER);
}

/**
 * Whether this rejection takes precedence over "stream is closed". Even on a closed stream, a producer must learn that
 * its append is already stored, or that a newer producer epoch has replaced its own.
 */
const outranksClosure = ([status]: ProducerRejection): boolean =>
  status === STREAM_STATUS.duplicate || status === STREAM_STATUS.staleEpoch;

/** Where a fork came from. */
interface Parentage {
  readonly sourceId: number;
  /** The records before this index were inherited from the source. */
  readonly endIndex: number;
  /**
   * `anchor` and `subOffset` are the fork point that the client requested (see `FORK_POINT` in ../format/streams.ts).
   * They are kept to recognize a retry of the `create`.
   */
  readonly anchor: number;
  readonly subOffset: number;
  /** A copy of the source's epochs. The fork still needs them after the source has been deleted. */
  readonly epochs: readonly Epoch[];
}

/** The extra state of a log that was created as a stream, or that has used a feature of streams. */
class Stream implements Member {
  readonly name: string;
  /** The id of the stream's log. */
  readonly id: number;
  readonly settings: Settings;
  readonly mediaType: string;
  /** Null unless the stream is a fork. */
  readonly parentage: Parentage | null;
  /** When the stream expires, by the cluster's clock. 0 means never. */
  readonly deadlineMillis: number;
  /** The Stream-Seq header of the last append that had one. The next such header must sort after it. */
  readonly sequence: string;
  readonly producers: Producers | null = null;
  /** Number of forks whose source is this stream. */
  readonly forks: number;
  /** True if the log was deleted, and this object remains only for its forks. */
  readonly isDeleted: boolean;
  /** What the stream has last added to the checksum of all streams. */
  counted = 0;
  partition: Partition | null = null;
  slot = 0;
  freezes = 0;

  constructor(fields: Omit<RowOf<'stream'>, 'kind'>) {
    this.name = fields.name;
    this.id = fields.id;
    this.settings = fields.settings;
    this.mediaType = mediaTypeOf(fields.settings.contentType);
    this.parentage = fields.parentage;
    this.deadlineMillis = fields.deadlineMillis;
    this.sequence = fields.sequence;
    this.forks = fields.forks;
    this.isDeleted = fields.isDeleted;
  }

  isDue(timeMillis: number): boolean {
    return this.deadlineMillis !== 0 && this.deadlineMillis <= timeMillis;
  }

  /** Returns the stream's rows of a snapshot as they are now. Later changes do not affect the result. */
  rows(): Iterable<Row> {
    const { name, id, settings, parentage, deadlineMillis, sequence, forks, isDeleted } = this;
    const row = { kind: 'stream', name, id, settings, parentage, deadlineMillis, sequence, forks, isDeleted } as const;
    return rowsOfStream(row, this.producers?.copy() ?? []);
  }
}

function* rowsOfStream(stream: RowOf<'stream'>, producers: readonly Progress[]): Generator<Row, void> {
  yield stream;
  for (const { id, epoch, sequence, timeMillis } of producers)
    yield { kind: 'producer', owner: stream.id, id, epoch, sequence, timeMillis };
}
