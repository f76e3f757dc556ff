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

/** The rules of one version of the named logs. */
export interface BlameRules {
  /** For a record that is due or reserved: its silences in a row, up to MAX_SILENCES. */
  silencesOf(record: Attempts): number;
  /** For a record that is due: how many of its deliveries count towards `maxDeliveries`. */
  failuresOf(record: Attempts): number;
  /** Notes that a consumer has reserved the record. */
  reserved(record: Attempts): void;
  /** Notes that a new delivery begins. The caller then sets `token` and counts the delivery. */
  delivering(record: Attempts, isShared: boolean): void;
  /** Notes that other records have begun to run beside the current delivery. */
  shared(record: Attempts): void;
  /** Notes that the handler has failed, and that its consumer has survived. */
  released(record: Attempts): void;
  /** Notes that the current delivery was undone. */
  cancelled(record: Attempts): void;
}

const CURRENT_RULES: BlameRules = {
  silencesOf: ({ silences, token }) => Math.min(MAX_SILENCES, silences + Number(token !== 0)),
  failuresOf({ deliveries, token, isShared, excused }) {
    if (token === 0) return deliveries - excused;
    return isShared ? deliveries - excused - 1 : deliveries;
  },
  reserved() {},
  delivering(record, isShared) {
    record.excused = record.deliveries - CURRENT_RULES.failuresOf(record);
    record.silences = CURRENT_RULES.silencesOf(record);
    record.isShared = false;
    if (isShared) CURRENT_RULES.shared(record);
  },
  shared(record) {
    // After MAX_SILENCES there is no excuse, whatever the consumer reports. That bounds the crashes of one record.
    record.isShared = record.silences < MAX_SILENCES;
  },
  released(record) {
    record.silences = 0;
  },
  cancelled() {},
};

/**
 * Version 5 ran a record alone after its first silence, and excused only a shared first delivery. Its state is two
 * flags: `silences` is 0 or MAX_SILENCES, and `excused` is 1 if the record gets one more delivery in any case.
 */
const RULES_OF_VERSION_5: BlameRules = {
  silencesOf: ({ silences, token }) => (token === 0 ? silences : MAX_SILENCES),
  failuresOf: ({ deliveries, excused }) => (excused === 0 ? deliveries : 0),
  reserved(record) {
    record.silences = RULES_OF_VERSION_5.silencesOf(record);
  },
  delivering(record, isShared) {
    record.excused = Number(isShared && record.deliveries === 0);
  },
  shared() {},
  released(record) {
    record.silences = 0;
    record.excused = 0;
  },
  cancelled(record) {
    record.excused = 1;
  },
};

export const blameRulesOf = (version: number): BlameRules => (version >= 6 ? CURRENT_RULES : RULES_OF_VERSION_5);
