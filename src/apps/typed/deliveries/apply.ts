/**
 * Applies the commands of deliveries in the receiver's state machine (service.ts explains the model). A delivery takes
 * effect only if it begins exactly at the stored cursor, and it moves the cursor in the same log entry in which its
 * calls run. So a delivery that is repeated, or that comes from a deposed leader, changes nothing.
 */
import type { EntryContext } from '../../../node/machine/contract.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { DELIVERIES_LOG } from '../../logs/format/names.ts';
import type { LogTable } from '../../logs/state/table.ts';
import { type Call, type CallOutcome, encodeOutcomes, OUTCOME, type RefusalFields } from '../format/calls.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import {
  cursorsOf,
  type Deliver,
  decodeDelivery,
  isSamePlace,
  MAX_SOURCES,
  type Place,
  type Progress,
  progressIn,
  type SkipDelivery,
  sourcesIn,
  type Undelivered,
} from './format.ts';

const MAX_CODE_CHARACTERS = 200;

const returned = (value: unknown): CallOutcome => ({ status: OUTCOME.returned, value: encodeValue(value) });
const answerOf = (progress: Progress, last: CallOutcome): Uint8Array => encodeOutcomes([returned(progress), last]);

const isSourceTooMany = (cursors: ReadonlyMap<string, number>, from: Place): boolean =>
  from.origin === 0 && sourcesIn(cursors).length >= MAX_SOURCES;

function record(logs: LogTable, undelivered: Undelivered, entry: EntryContext): void {
  logs.emit(DELIVERIES_LOG, [Buffer.from(JSON.stringify(undelivered))], true, entry);
}

/** Runs the calls of a delivery with `run`, until one neither returns nor refuses. Returns the command's answer. */
export function deliver(
  logs: LogTable,
  { source, command, from, to, obstacle, events, trace }: Deliver,
  entry: EntryContext,
  run: (call: Call) => CallOutcome,
): Uint8Array {
  const { cursors } = logs.at(DELIVERIES_LOG);
  const before = progressIn(cursors, source);
  if (!isSamePlace(before.cursor, from)) return answerOf(before, returned(false));
  if (isSourceTooMany(cursors, from)) {
    const message = `a shard can receive from at most ${MAX_SOURCES} event logs`;
    return answerOf(before, { status: OUTCOME.overloaded, value: encodeValue(message) });
  }
  const end = (progress: Progress, last: CallOutcome): Uint8Array => {
    logs.setOwnCursors(DELIVERIES_LOG, cursorsOf(source, progress), entry);
    return answerOf(progress, last);
  };
  let cursor = { ...from, origin: to.origin };
  for (const { logId, index, input } of events) {
    const place = { origin: to.origin, logId, index };
    const outcome = run({ name: command, key: '', input, annotations: trace === undefined ? undefined : { trace } });
    if (outcome.status === OUTCOME.refused) {
      const code = (decodeValue(outcome.value) as RefusalFields).code.slice(0, MAX_CODE_CHARACTERS);
      record(logs, { fate: 'refused', source, index, code }, entry);
    } else if (outcome.status !== OUTCOME.returned)
      // An overload ends by itself, so its event must not be skipped.
      return end({ cursor, obstacle: outcome.status === OUTCOME.overloaded ? null : place }, outcome);
    cursor = place;
  }
  return end({ cursor: to, obstacle }, returned(true));
}

/** Moves the cursor past the obstacle, if the delivery is still stuck at that index. Returns the command's answer. */
export function skipDelivery(logs: LogTable, { source, index }: SkipDelivery, entry: EntryContext): Uint8Array {
  const before = progressIn(logs.at(DELIVERIES_LOG).cursors, source);
  if (before.obstacle?.index !== index) return answerOf(before, returned(false));
  return answerOf(skipTo(logs, source, before.cursor, before.obstacle, entry), returned(true));
}

/**
 * Moves the cursor past the event of a delivery whose log entry an operator has skipped, because the entry crashed or
 * hung the state machine. Otherwise the event would be delivered again, and would halt the shard again.
 */
export function passSkippedEntry(logs: LogTable, command: Uint8Array, entry: EntryContext): void {
  let delivery: Deliver;
  try {
    delivery = decodeDelivery(command);
  } catch (error) {
    rethrowFailedAllocation(error);
    return; // any client can log a malformed command
  }
  const { source, from, to, events } = delivery;
  const { cursors } = logs.at(DELIVERIES_LOG);
  const last = events.at(-1);
  if (last === undefined || !isSamePlace(progressIn(cursors, source).cursor, from) || isSourceTooMany(cursors, from))
    return;
  skipTo(logs, source, from, { origin: to.origin, logId: last.logId, index: last.index }, entry);
}

function skipTo(logs: LogTable, source: string, from: Place, to: Place, entry: EntryContext): Progress {
  const after = { cursor: to, obstacle: null };
  logs.setOwnCursors(DELIVERIES_LOG, cursorsOf(source, after), entry);
  record(logs, { fate: 'skipped', source, from: from.index, to: to.index }, entry);
  return after;
}
