/**
 * Decides when a spare takes the place of a dead scribe. It is an ordinary membership change, which loses nothing whenever
 * it is made (P27). The rules here keep it from doing other harm: from throwing out a scribe that lives, or one whose copy
 * may be needed, and from trading a zone that is away for a layout that stays worse.
 */
import { isStable, type MembershipChange, planChange } from '../membership.ts';
import { isNonVoter } from '../quorum.ts';
import type { Configuration, ScribeMember, StorageUuid, Term } from '../types.ts';
import { whyWorse, type ZoneOf } from '../zones.ts';

/** The other servers and the spare must have been well for the set time, or for this long if that is less. */
const MAX_CALM_MILLIS = 60_000;
/** After a longer gap between two observations, the leader itself was away, and knows nothing of that time. */
const MAX_GAP_MILLIS = 5000;

/** What a leader sees at one time. */
export interface Observation {
  readonly term: Term;
  readonly configuration: Configuration;
  /** The scribes that this leader or any other worker reaches. */
  readonly alive: ReadonlySet<StorageUuid>;
  /** The scribes that keep up with this leader, and have all that they should, undamaged. */
  readonly healthy: ReadonlySet<StorageUuid>;
  /** False if a worker that follows has not told which scribes it reaches. */
  readonly hasAllWorkerAnswers: boolean;
  /** The addresses that the operator has given for spares. */
  readonly spareAddresses: readonly string[];
  /** The scribes that answer there and can store a log: blank ones, and those that have begun to join. */
  readonly spares: readonly ScribeMember[];
  readonly zoneOf: ZoneOf;
}

export type Decision =
  | { readonly kind: 'none' }
  | { readonly kind: 'wait'; readonly why: string }
  | { readonly kind: 'replace' | 'undo'; readonly change: MembershipChange; readonly what: string };

/** Since when each of some scribes has been in a state without a break. */
class Streaks {
  #since = new Map<StorageUuid, number>();

  note(scribes: readonly ScribeMember[], now: number): void {
    this.#since = new Map(scribes.map(({ storageUuid }) => [storageUuid, this.#since.get(storageUuid) ?? now]));
  }

  hasLasted({ storageUuid }: ScribeMember, millis: number, now: number): boolean {
    return now - (this.#since.get(storageUuid) ?? Number.POSITIVE_INFINITY) >= millis;
  }
}

const wait = (why: string): Decision => ({ kind: 'wait', why });
const names = (scribes: readonly ScribeMember[]): string => scribes.map(({ scribeId }) => scribeId).join(', ');

export class Replacement {
  readonly #afterMillis: number;
  readonly #calmMillis: number;
  readonly #dead = new Streaks();
  readonly #healthy = new Streaks();
  readonly #ready = new Streaks();
  readonly #stalled = new Streaks();
  #last = { term: 0, at: 0 };

  /** `afterMillis`: for how long a scribe must be dead. */
  constructor(afterMillis: number) {
    this.#afterMillis = afterMillis;
    this.#calmMillis = Math.min(afterMillis, MAX_CALM_MILLIS);
  }

  /** To be called every second or so while this worker leads. A change must be requested before the configuration changes. */
  observe(seen: Observation, now: number): Decision {
    if (seen.term !== this.#last.term || now - this.#last.at > MAX_GAP_MILLIS)
      for (const streaks of [this.#dead, this.#healthy, this.#ready, this.#stalled]) streaks.note([], now);
    this.#last = { term: seen.term, at: now };
    const { configuration } = seen;
    const dead = configuration.scribes.filter(({ storageUuid }) => !seen.alive.has(storageUuid));
    // One at a time: the calm before the next replacement begins when this change is over.
    const healthy = isStable(configuration) ? configuration.scribes : [];
    const joining = joiningSpares(configuration, seen.spareAddresses);
    const stalled = joining.filter((it) => !seen.spares.some(({ storageUuid }) => storageUuid === it.storageUuid));
    this.#dead.note(dead, now);
    this.#healthy.note(
      healthy.filter(({ storageUuid }) => seen.healthy.has(storageUuid)),
      now,
    );
    this.#ready.note(seen.spares, now);
    this.#stalled.note(stalled, now);
    const lost = stalled.find((it) => this.#stalled.hasLasted(it, this.#calmMillis, now));
    if (lost !== undefined) {
      const what = `spare ${lost.scribeId} has failed before it could vote, so its joining is called off`;
      return { kind: 'undo', change: { kind: 'remove', scribeId: lost.scribeId }, what };
    }
    if (joining.length > 0) return wait(`spare ${names(joining)} copies the log`);
    if (dead[0] === undefined) return { kind: 'none' };
    if (!isStable(configuration)) return wait('another change of the members is under way');
    return this.#decide(seen, dead[0], now);
  }

  #decide(seen: Observation, dead: ScribeMember, now: number): Decision {
    const { configuration } = seen;
    const stays = `scribe ${dead.scribeId} is not replaced`;
    const unwell = configuration.scribes.filter(
      (it) => it !== dead && !this.#healthy.hasLasted(it, this.#calmMillis, now),
    );
    if (!this.#dead.hasLasted(dead, this.#afterMillis, now))
      return wait(`${stays} before it has been dead for ${this.#afterMillis / 1000} s`);
    if (unwell.length > 0)
      return wait(`${stays}: ${names(unwell)} must have been well for a while; it may be a partition`);
    if (!seen.hasAllWorkerAnswers) return wait(`${stays}: a worker does not tell whether it reaches it`);
    let why = 'no spare has been ready for long enough';
    for (const member of seen.spares.filter((it) => this.#ready.hasLasted(it, this.#calmMillis, now))) {
      const change = { kind: 'replace', scribeId: dead.scribeId, member } as const;
      const plan = planChange(configuration, change);
      const rejection = plan.kind === 'refused' ? plan.reason : whyWorse(configuration, change, seen.zoneOf);
      if (rejection === null)
        return { kind: 'replace', change, what: `spare ${member.scribeId} replaces scribe ${dead.scribeId}` };
      why = `with spare ${member.scribeId}, ${rejection}`;
    }
    return wait(`${stays}: ${why}`);
  }
}

/** Known by their address, so that a leader also undoes what the one before it has begun. */
const joiningSpares = (configuration: Configuration, addresses: readonly string[]): readonly ScribeMember[] =>
  (configuration.target?.scribes ?? []).filter(
    ({ storageUuid, address }) => isNonVoter(configuration, storageUuid) && addresses.includes(address),
  );
