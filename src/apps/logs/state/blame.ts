/**
 * Decides which record of a consumer group is to blame when a consumer crashes.
 *
 * The group sees a crash only as a "silence": a delivery whose deadline passes without a word from its consumer. One of
 * the records that the consumer had may have killed it, and would kill every other consumer too. But most crashes have
 * other causes. Counting each silence as a failure would turn innocent records into dead letters. Running each silent
 * record alone would make a whole queue serial after every crash. So the rules are these:
 *
 * - After one silence, a record is delivered again like any other.
 * - From the second silence in a row, it is a "suspect". Each further silence makes it run beside fewer records, and
 *   finally alone (see `crowdLimitOf` in ../format/groups.ts).
 * - A delivery is "shared" if other records ran beside it. A shared delivery that ends in silence is "excused": it does
 *   not count towards `maxDeliveries`.
 * - A record that falls silent while it runs alone has no neighbour to blame. All its deliveries then count.
 *
 * A silence is entered into `Attempts` only when the next delivery begins. Until then the silent consumer may still
 * come back, for example after an outage, and nothing has to be undone.
 */
import { MAX_SILENCES } from '../format/groups.ts';

/** What the group remembers about the deliveries of a pending record. */
export interface Attempts {
  deliveries: number;
  /**
   * The token of the current delivery, with which its consumer can acknowledge or release the record; 0 if there is
   * none. If a record is due and still has a token, that delivery has ended in silence.
   */
  token: number;
  /** Whether the current delivery is shared. */
  isShared: boolean;
  /** How many deliveries in a row have ended in silence before the current delivery. */
  silences: number;
  /** How many deliveries before the current delivery do not count towards `maxDeliveries`. */
  excused: number;
}

/** For a record that is due or reserved: its silences in a row, up to MAX_SILENCES. */
export const silencesOf = ({ silences, token }: Attempts): number =>
  Math.min(MAX_SILENCES, silences + Number(token !== 0));

/** For a record that is due: how many of its deliveries count towards `maxDeliveries`. */
export function failuresOf({ deliveries, token, isShared, excused }: Attempts): number {
  if (token === 0) return deliveries - excused;
  return isShared ? deliveries - excused - 1 : deliveries;
}

/** Notes that a new delivery begins. The caller then sets `token` and counts the delivery. */
export function noteDelivery(record: Attempts, isShared: boolean): void {
  record.excused = record.deliveries - failuresOf(record);
  record.silences = silencesOf(record);
  record.isShared = false;
  if (isShared) noteShared(record);
}

/** Notes that other records have begun to run beside the current delivery. */
export function noteShared(record: Attempts): void {
  // After MAX_SILENCES there is no excuse, whatever the consumer reports. That bounds the crashes of one record.
  record.isShared = record.silences < MAX_SILENCES;
}
