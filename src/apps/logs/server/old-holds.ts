/**
 * A reader that has stopped for good holds its log for ever, and the disks fill up in spite of trims and retention. This
 * file notices such a reader. The flusher passes on the logs in which a reader keeps records that should be gone. A hold
 * is *old* if the reader still needs one of those records a minute later. A reader that merely lags a little is not.
 */
import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { formatCounted, formatSpan } from '../../../base/format.ts';
import type { HeldLog } from '../format/plans.ts';

const OLD_MILLIS = 60_000;
/** Limits the memory that one sweep of the flusher takes for held logs. */
export const MAX_HELD_LOGS = 10_000;

export const OLD_HOLD: AlarmKind = {
  code: 'old-hold',
  severity: 'warning',
  scope: 'cluster',
  costs: 'the log grows in spite of its trims and its retention',
  remedy:
    'let the reader catch up, or delete its group or cursor; `scriptorium log trim --drop-unread` drops the records anyway',
};

interface Hold extends HeldLog {
  /** When the records before `wantedIndex` were first found to be held, on the log's clock. */
  readonly sinceMillis: number;
}

export class OldHolds {
  #byId = new Map<number, Hold>();

  /** Takes all held logs that a sweep has found. */
  swept(held: readonly HeldLog[], nowMillis: number): void {
    const holdOf = (found: HeldLog): Hold => {
      const earlier = this.#byId.get(found.id);
      const hasPassed = earlier === undefined || found.reader.position + 1 >= earlier.wantedIndex;
      return hasPassed ? { ...found, sinceMillis: nowMillis } : { ...earlier, reader: found.reader };
    };
    this.#byId = new Map(held.map((found) => [found.id, holdOf(found)]));
  }

  /** The names of logs and readers are user data, so they go in the alarm's `cause`, which bug reports leave out. */
  updateAlarm(alarms: Alarms, nowMillis: number): void {
    const old = [...this.#byId.values()].filter(({ sinceMillis }) => nowMillis - sinceMillis >= OLD_MILLIS);
    if (old.length === 0) return void alarms.update(OLD_HOLD, null);
    const { log, reader, sinceMillis } = old.reduce((one, other) =>
      other.sinceMillis < one.sinceMillis ? other : one,
    );
    const problem = `readers keep records of ${formatCounted(old.length, 'named log')} that should be gone`;
    alarms.update(OLD_HOLD, `${problem}, for up to ${formatSpan(nowMillis - sinceMillis)}`, {
      cause: `the ${reader.kind} ${reader.name} of ${reader.log} needs the records of ${log} after ${reader.position}`,
    });
  }
}
