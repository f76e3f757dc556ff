/**
 * Remembers which traced call has caused an event or a timer, so that the trace can continue in the event's consumer.
 *
 * The context cannot be stored in the event or the timer itself. Their bytes count towards digests, size limits and
 * retention, so turning tracing on would change the state. The contexts are in this side table instead. No command can
 * read the table, and no digest covers it. Yet only the log changes it, so all workers have the same table, and a
 * failover loses nothing. Snapshots hold the table, so it also survives restarts and deploys.
 *
 * The table is bounded. An event or timer that has lost its context works as usual, but its trace ends there.
 *
 * test/golden/traces-v1.json has an example of the table's pieces in a snapshot.
 */

import { TRACEPARENT } from '../../../base/traceparent.ts';
import { mixNumber, mixText, mixWord } from '../../../node/machine/freezing/checksum.ts';
import { isBoundary, type Member, Partitions } from '../../../node/machine/freezing/partitions.ts';
import { END_OF_ROWS, joinFrozen, readRows } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import * as codec from '../../../wire/codec.ts';
import { logIdAt, type RecordId } from '../../logs/format/epochs.ts';
import type { LogTable } from '../../logs/state/table.ts';

const { ascii, struct, u8, u64 } = codec;

/** The contexts of events are kept in two generations of this size. When the newer is full, the older is dropped. */
export const GENERATION_EVENTS = 32_768;
/** While this many pending timers have a context, further timers get none. */
export const MAX_TRACED_TIMERS = 65_536;
/** A full table takes about 32 MiB. A machine with less memory than this has a smaller table in proportion. */
const MEMORY_FOR_FULL_SIZE = 512 * 1024 * 1024;
/** A trace follows a chain of at most this many timers. A timer that sets itself again would never end its trace. */
export const MAX_CHAINED_TIMERS = 100;

const EVENT = struct({ key: ascii(/^\d+ \d+$/), traceparent: ascii(TRACEPARENT) });
const TIMER = struct({ key: u64, depth: u8, traceparent: ascii(TRACEPARENT) });

interface Context {
  readonly key: string | number;
  readonly traceparent: string;
  /** Only the context of a timer has a depth. */
  readonly depth?: number;
}

type Item<Row> = Member & { readonly row: Row };

const hashOfKey = ({ key }: Context): number => (typeof key === 'string' ? mixText(0, key) : mixNumber(0, key));
const checksumOf = (context: Context): number =>
  mixText(mixWord(hashOfKey(context), context.depth ?? 0), context.traceparent);

/** Contexts by their key. */
class Contexts<Row extends Context> {
  readonly #codec: codec.Codec<Row>;
  readonly #byKey = new Map<Row['key'], Item<Row>>();
  readonly #partitions: Partitions<Item<Row>, Row>;
  #checksum = 0;

  constructor(rowCodec: codec.Codec<Row>) {
    const { read, write } = rowCodec;
    const name = 'the trace contexts';
    this.#codec = rowCodec;
    this.#partitions = new Partitions<Item<Row>, Row>({
      name,
      isImmutable: true,
      rowsOf: ({ row }) => [row],
      read,
      write,
      checksumOf,
    });
  }

  get size(): number {
    return this.#byKey.size;
  }

  get(key: Row['key']): Row | undefined {
    return this.#byKey.get(key)?.row;
  }

  set(row: Row): void {
    const item = { row, partition: null, slot: 0, freezes: 0 };
    this.delete(row.key);
    this.#byKey.set(row.key, item);
    this.#partitions.add(item, isBoundary(hashOfKey(row)));
    this.#checksum = (this.#checksum + checksumOf(row)) | 0;
  }

  delete(key: Row['key']): void {
    const item = this.#byKey.get(key);
    if (item === undefined) return;
    this.#byKey.delete(key);
    this.#partitions.remove(item);
    this.#checksum = (this.#checksum - checksumOf(item.row)) | 0;
  }

  freeze(): FrozenState {
    return joinFrozen([this.#partitions.freeze(this.#checksum), END_OF_ROWS]);
  }

  restore(next: () => Uint8Array): void {
    for (const row of readRows(next, this.#codec)) this.set(row);
  }
}

/** The id of a log is never reused, not even if the log is deleted. */
const keyOf = (logId: number, index: number): string => `${logId} ${index}`;

export class TraceContexts {
  /** The traceparent of the running call or timer; null if it is not traced. */
  current: string | null = null;
  /** How many timers lie between the traced call and the running handler, including that handler. */
  #depth = 0;
  readonly #logs: LogTable;
  /** The share of GENERATION_EVENTS and MAX_TRACED_TIMERS that the memory allows. */
  #share = 1;
  #newerEvents = new Contexts(EVENT);
  #olderEvents = new Contexts(EVENT);
  /** The contexts of pending timers, by sequence number. */
  readonly #timers = new Contexts(TIMER);

  constructor(logs: LogTable) {
    this.#logs = logs;
  }

  get isEmpty(): boolean {
    return this.#newerEvents.size + this.#timers.size === 0;
  }

  fitInto(memoryBytes: number): void {
    this.#share = Math.min(1, memoryBytes / MEMORY_FOR_FULL_SIZE);
  }

  /** Makes a call's annotation `trace` the current context. Returns false, and ignores it, if it is malformed. */
  enterCall(annotation: string): boolean {
    this.current = TRACEPARENT.test(annotation) ? annotation : null;
    this.#depth = 0;
    return this.current !== null;
  }

  enterTimer(sequence: number): void {
    const context = this.#timers.get(sequence);
    this.current = context?.traceparent ?? null;
    this.#depth = context?.depth ?? 0;
  }

  leave(): void {
    this.current = null;
  }

  /** Called when the running handler has appended `count` events to a log. */
  emitted(name: string, count: number): void {
    if (this.current === null) return;
    const { id, records } = this.#logs.at(name);
    for (let index = records.nextIndex - count; index < records.nextIndex; index++) {
      if (this.#newerEvents.size >= GENERATION_EVENTS * this.#share) {
        this.#olderEvents = this.#newerEvents;
        this.#newerEvents = new Contexts(EVENT);
      }
      this.#newerEvents.set({ key: keyOf(id, index), traceparent: this.current });
    }
  }

  /** Called when the running handler has set a timer. */
  timerSet(sequence: number): void {
    if (
      this.current === null ||
      this.#depth >= MAX_CHAINED_TIMERS ||
      this.#timers.size >= MAX_TRACED_TIMERS * this.#share
    )
      return;
    this.#timers.set({ key: sequence, traceparent: this.current, depth: this.#depth + 1 });
  }

  /** Called when a timer has fired successfully, or was cancelled, replaced or dropped. */
  timerEnded(sequence: number): void {
    if (this.#timers.size > 0) this.#timers.delete(sequence);
  }

  traceparentOf({ log: name, logId, index }: RecordId): string | null {
    const log = this.#logs.at(name);
    if (logId !== 0 && logId !== logIdAt(log, index)) return null;
    const key = keyOf(log.id, index);
    return (this.#newerEvents.get(key) ?? this.#olderEvents.get(key))?.traceparent ?? null;
  }

  /** The snapshot has three lists of rows: the older events, the newer events and the timers. */
  freeze(): FrozenState {
    return joinFrozen([this.#olderEvents.freeze(), this.#newerEvents.freeze(), this.#timers.freeze()]);
  }

  restore(next: () => Uint8Array): void {
    for (const contexts of [this.#olderEvents, this.#newerEvents, this.#timers]) contexts.restore(next);
  }
}
