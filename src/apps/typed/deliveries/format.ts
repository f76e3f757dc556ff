/**
 * The formats of deliveries (service.ts explains the model): their commands, and the cursors in the receiver's state.
 *
 * Integers are little-endian. A name is a `u8 length` and ASCII. A place is `u64 origin, u64 logId, u64 index`.
 *
 *   deliver       source name, command name, place `from`, place `to`, u8 hasObstacle, place `obstacle` (if so), and
 *                 for each event `u64 logId, u64 index` and the command's input (`u32 length` and the value format)
 *   deliverTraced the traceparent of the events as a name, and a whole `deliver`. It exists from runtime 6 on.
 *   skipDelivery  source name, u64 index of the obstacle
 *
 * The answer to each is a list of two outcomes (../format/calls.ts). The first holds the `Progress` of the source after
 * the command. The second is the outcome of the call that has stopped the delivery, or else holds whether the command
 * has taken effect.
 *
 * The named log DELIVERIES_LOG stores the progress of a source in up to six cursors: `SOURCE:origin`, `SOURCE:logId`
 * and `SOURCE:index`, and the same with `SOURCE:obstacle-`. Its records are `Undelivered` objects in JSON.
 */
import { TRACEPARENT } from '../../../base/traceparent.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import * as codec from '../../../wire/codec.ts';
import type { Cursor } from '../../logs/format/operations.ts';
import { CALL_NAME, TYPED_COMMAND } from '../format/calls.ts';
import { RUNTIME_WITH } from '../format/runtimes.ts';

const { ascii, bytes, nullable, repeated, struct, tagged, u32, u64 } = codec;

/** The most event logs from which one shard can receive. Their cursors must stay below the limit of a named log. */
export const MAX_SOURCES = 1024;
export const MAX_DELIVERED_EVENTS = 1024;
/** The bytes that an event takes in a command, besides its input. */
export const EVENT_HEAD_BYTES = 20;
/** The most bytes that the events of one command may take. The rest is for the other fields. */
export const MAX_DELIVERED_BYTES = MAX_ENTRY_BYTES - 1024;

/** The name of a source is the label of a shard, a colon, and the name of its event log, such as `seats/3:held`. */
export const SOURCE_NAME = /^[!-~]{1,180}$/;

/** Turns the name of a source, such as `seats/3:held`, into the name of its item, such as `seats:held`. */
export const withoutPosition = (source: string): string => source.replace(/^([^/:]+)\/\d+:/, '$1:');

/** A record of a source. */
export interface Place {
  /**
   * Tells apart sources of the same name. It is the number of the source's shard, which is never reused, times 2^32,
   * plus the CRC-32 of the option `key`, or 0 without that option. It is 0 until something has been delivered.
   * In the cursor of a delivery that an operator has ended, 2^32 - 1 stands for the CRC-32.
   */
  readonly origin: number;
  readonly logId: number;
  readonly index: number;
}

export const ORIGINS_PER_SHARD = 2 ** 32;

export const senderShardOf = ({ origin }: Place): number => Math.floor(origin / ORIGINS_PER_SHARD);

/** Returns the cursor of a delivery that was ended at `place` (unlisted.ts). */
export const endedAt = (place: Place): Place => ({
  ...place,
  origin: (senderShardOf(place) + 1) * ORIGINS_PER_SHARD - 1,
});
export const isEnded = (cursor: Place): boolean => cursor.origin === endedAt(cursor).origin;

export const START: Place = { origin: 0, logId: 0, index: 0 };
export const isSamePlace = (one: Place | null, other: Place): boolean =>
  one?.origin === other.origin && one.logId === other.logId && one.index === other.index;

export interface Progress {
  /** The last record that has been dealt with. */
  readonly cursor: Place;
  /** Set while the delivery is stuck: the place to which a skip would move the cursor. */
  readonly obstacle: Place | null;
}

const PLACE = struct({ origin: u64, logId: u64, index: u64 });
const SOURCE = ascii(SOURCE_NAME);
const EVENT = struct({ logId: u64, index: u64, input: bytes(u32) });

/**
 * Delivers those events of the records after `from`, up to `to`, that are meant for the receiving shard. An `obstacle`
 * says that the sender cannot get beyond `to`.
 */
export const DELIVER = tagged(
  TYPED_COMMAND.deliver,
  struct({
    source: SOURCE,
    command: ascii(CALL_NAME),
    from: PLACE,
    to: PLACE,
    obstacle: nullable(PLACE),
    events: repeated(EVENT, MAX_DELIVERED_EVENTS),
  }),
)
  .refuse('a delivery without an origin', ({ to, obstacle }) => to.origin === 0 || obstacle?.origin === 0)
  .refuse('a delivery that changes its origin', ({ from, to }) => from.origin !== 0 && from.origin !== to.origin)
  .refuse(
    'a delivery that is out of order',
    ({ from, to, events }) =>
      (events.at(-1) ?? from).index > to.index ||
      events.some(({ index }, at) => index <= (events[at - 1] ?? from).index),
  );
/** `trace` is the context of the call that has emitted the events. The delivered commands continue that trace. */
export type Deliver = codec.ValueOf<typeof DELIVER> & { readonly trace?: string | undefined };

const DELIVER_TRACED = tagged(TYPED_COMMAND.deliverTraced, struct({ trace: ascii(TRACEPARENT), deliver: codec.rest }));

export const isDelivery = (command: Uint8Array, runtime: number): boolean =>
  command[0] === TYPED_COMMAND.deliver ||
  (command[0] === TYPED_COMMAND.deliverTraced && runtime >= RUNTIME_WITH.tracedDeliveries);

export function encodeDelivery({ trace, ...delivery }: Deliver): Uint8Array {
  const deliver = DELIVER.encode(delivery);
  return trace === undefined ? deliver : DELIVER_TRACED.encode({ trace, deliver });
}

export function decodeDelivery(command: Uint8Array): Deliver {
  if (command[0] === TYPED_COMMAND.deliver) return DELIVER.decode(command);
  const { trace, deliver } = DELIVER_TRACED.decode(command);
  return { ...DELIVER.decode(deliver), trace };
}

export const SKIP_DELIVERY = tagged(TYPED_COMMAND.skipDelivery, struct({ source: SOURCE, index: u64 }));
export type SkipDelivery = codec.ValueOf<typeof SKIP_DELIVERY>;

/** A record that says what has had no effect on the receiver, although the cursor has passed it. */
export type Undelivered =
  | { readonly fate: 'refused'; readonly source: string; readonly index: number; readonly code: string }
  | { readonly fate: 'skipped'; readonly source: string; readonly from: number; readonly to: number };

type Cursors = ReadonlyMap<string, number>;
const FIELDS = ['origin', 'logId', 'index'] as const;
const ORIGIN_SUFFIX = ':origin';

const placeIn = (cursors: Cursors, prefix: string): Place => ({
  origin: cursors.get(`${prefix}origin`) ?? 0,
  logId: cursors.get(`${prefix}logId`) ?? 0,
  index: cursors.get(`${prefix}index`) ?? 0,
});

export function progressIn(cursors: Cursors, source: string): Progress {
  const obstacle = placeIn(cursors, `${source}:obstacle-`);
  return { cursor: placeIn(cursors, `${source}:`), obstacle: obstacle.origin === 0 ? null : obstacle };
}

export const sourcesIn = (cursors: Cursors): string[] =>
  [...cursors.keys()]
    .filter((name) => name.endsWith(ORIGIN_SUFFIX))
    .map((name) => name.slice(0, -ORIGIN_SUFFIX.length));

/** Returns the cursors that store `progress`. The position 0 removes a cursor. */
export const cursorsOf = (source: string, { cursor, obstacle }: Progress): Cursor[] =>
  FIELDS.flatMap((field) => [
    { name: `${source}:${field}`, position: cursor[field] },
    { name: `${source}:obstacle-${field}`, position: obstacle?.[field] ?? 0 },
  ]);
