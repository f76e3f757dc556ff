/**
 * A bound limits something that fills up with time, such as the idempotency keys or the cursors of a log. A service can
 * run well for months and then reach a bound, so an error at that moment comes too late. The operator must learn of it
 * while there is still time to act.
 *
 * Each part that has such a limit describes it as a `Bound`: how much is used, what happens when it is full, and the
 * remedy. The part does nothing else. The worker collects these descriptions about once a second (see
 * src/node/worker/health/bounds-watch.ts), and derives the gauges, the field `bounds` of its status, and the alarms.
 */
import { formatCount, formatShare } from '../format.ts';
import type { AlarmKind, Alarms } from './alarms.ts';
import { FILLING_BOUND, FULL_BOUND } from './kinds.ts';

/**
 * The current use of something that has a limit. The alarm `filling-bound` is raised when 70 % of the limit are used,
 * and ends below 60 %. At the limit, the alarm `full-bound` takes its place.
 * @example
 * const bound = { name: 'mail', counts: 'unsent mails', used: 12, limit: 1000, whenFull: 'new mails are refused', remedy: 'start the relay' };
 */
export interface Bound {
  /** A stable name of up to 64 lower-case letters, digits and hyphens. The gauges have it as their label `bound`. */
  readonly name: string;
  /** What is counted, as a noun in the plural, such as `cursors of one log` or `bytes of stored results`. */
  readonly counts: string;
  /** How much is used now. If each of many owners has this limit, it is the use of the fullest owner. */
  readonly used: number;
  /** The use at which the bound is full. It must be above 0. */
  readonly limit: number;
  /**
   * The fullest owner, such as `log orders`, if each of many owners has this limit. It becomes the alarm's `detail`.
   * Bug reports leave it out, so it may quote users' data.
   */
  readonly fullest?: string | undefined;
  /** What happens at the limit, as a clause without a full stop. */
  readonly whenFull: string;
  /** What an operator should do, as a clause without a full stop. */
  readonly remedy: string;
  /** @internal True if another alarm reports that this bound is full, so that `full-bound` is not raised. */
  readonly hasOwnAlarm?: boolean;
}

/** The part of a `Bound` that does not change. */
export type BoundKind = Pick<Bound, 'name' | 'counts' | 'whenFull' | 'remedy'>;

/** The part of a `Bound` that is measured. */
export type BoundUse = Pick<Bound, 'used' | 'limit'>;

/** The alarm begins at this share of the limit. */
const RAISE_SHARE = 0.7;
/** The alarm ends below this share. It is lower than RAISE_SHARE, so that a use near one threshold does not flap. */
const CLEAR_SHARE = 0.6;
/** A full bound that hovers just below its limit, because each freed place is taken again, still counts as full. */
const STILL_FULL_SHARE = 0.95;

/** Describes the use of a bound, for example `cursors: 7,000 of 10,000 cursors of one log are used (70 %)`. */
const describeBound = ({ name, counts, used, limit }: Bound): string =>
  `${name}: ${formatCount(used)} of ${formatCount(limit)} ${counts} are used (${formatShare(used / limit)})`;

/** Raises and clears the alarms for one set of bounds. */
export class BoundAlarms {
  readonly #alarms: Alarms;
  readonly #scope: 'cluster' | 'server';
  /** The kind of alarm that each bound deserves, by the bound's name. A bound that deserves none is absent. */
  #kinds: ReadonlyMap<string, AlarmKind> = new Map();

  constructor(alarms: Alarms, scope: 'cluster' | 'server') {
    this.#alarms = alarms;
    this.#scope = scope;
  }

  /**
   * Brings the alarms up to date. The alarm of a bound that is no longer in `bounds` ends.
   * @param raises False if another worker raises these alarms. The thresholds are followed all the same, so that a new
   * leader continues the alarms of the previous leader.
   */
  update(bounds: readonly Bound[], raises = true): void {
    const earlier = this.#kinds;
    const kinds = new Map<string, AlarmKind>();
    for (const bound of bounds) {
      const kind = kindFor(bound.used / bound.limit, earlier.get(bound.name));
      if (kind === null) continue;
      kinds.set(bound.name, kind);
      if (!raises || (kind === FULL_BOUND && bound.hasOwnAlarm === true)) continue;
      const costs = kind === FULL_BOUND ? bound.whenFull : `once the bound is full, ${bound.whenFull}`;
      this.#alarms.raise({ ...kind, costs, remedy: bound.remedy, scope: this.#scope }, describeBound(bound), {
        key: this.#keyOf(bound.name),
        cause: bound.fullest === undefined ? undefined : `the fullest is ${bound.fullest}`,
      });
    }
    for (const [name, kind] of earlier)
      if (!raises || kinds.get(name) !== kind) this.#alarms.clear(kind, this.#keyOf(name));
    this.#kinds = kinds;
  }

  #keyOf(name: string): string {
    return `${this.#scope} ${name}`;
  }
}

function kindFor(share: number, earlier: AlarmKind | undefined): AlarmKind | null {
  if (share >= (earlier === FULL_BOUND ? STILL_FULL_SHARE : 1)) return FULL_BOUND;
  return share >= (earlier === undefined ? RAISE_SHARE : CLEAR_SHARE) ? FILLING_BOUND : null;
}
