/**
 * Decides when a spare replaces a dead scribe. The replacement is an ordinary membership change, so it never loses
 * data (P27). But a badly timed replacement could still do harm. The rules here prevent three things:
 * - removing a scribe that is alive but cut off from the leader;
 * - removing a scribe whose data may be needed to repair another scribe;
 * - spreading the scribes less evenly over the zones, just because one zone was down for a while.
 */
import { assert } from '../assert.ts';
import { isStable, type MembershipChange, planChange } from '../membership.ts';
import { isNonVoter } from '../quorum.ts';
import type { Configuration, ScribeMember, StorageUuid, Term } from '../types.ts';
import { whyWorse, type ZoneOf } from '../zones.ts';

/**
 * Upper limit of the "calm time". A dead scribe is replaced only after the other scribes and the spare have been
 * healthy for the calm time.
 */
const MAX_CALM_MILLIS = 60_000;
/** A longer gap between two observations means that the leader itself was paused. All waiting times then restart. */
const MAX_GAP_MILLIS = 5000;

/** What a leader sees at one time. */
export interface Observation {
  readonly term: Term;
  readonly configuration: Configuration;
  /** The scribes that this leader or any other worker reaches. */
  readonly alive: ReadonlySet<StorageUuid>;
  /** The scribes that keep up with this leader, and whose data is complete and undamaged. */
  readonly healthy: ReadonlySet<StorageUuid>;
  /** False if some learner has not reported which scribes it reaches. */
  readonly hasAllWorkerAnswers: boolean;
  /** The addresses that the operator has given for spares. */
  readonly spareAddresses: readonly string[];
  /** The spares that answer at those addresses and can store a log. They are blank, or have already begun to join. */
  readonly spares: readonly ScribeMember[];
  readonly zoneOf: ZoneOf;
}

/**
 * What the leader should do now. `undo` removes a spare that has failed while it was joining. `why` and `what` are
 * texts for the operator.
 */
export type Decision =
  | { readonly kind: 'none' }
  | { readonly kind: 'wait'; readonly why: string }
  | { readonly kind: 'replace' | 'undo'; readonly change: MembershipChange; readonly what: string };

/** Tracks for how long each scribe has met some condition without interruption. */
class Streaks {
  #since = new Map<StorageUuid, number>();

  /** `scribes` are those that meet the condition now. All others lose their streak. */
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
  /** Spares that answer and could join. */
  readonly #ready = new Streaks();
  /** Spares that have begun to join and no longer answer. */
  readonly #stalled = new Streaks();
  #last = { term: 0, at: 0 };

  /** `afterMillis` is how long a scribe must be dead before it is replaced. */
  constructor(afterMillis: number) {
    this.#afterMillis = afterMillis;
    this.#calmMillis = Math.min(afterMillis, MAX_CALM_MILLIS);
  }

  /**
   * Records an observation, and decides what to do. Call this about once a second while leading. If the decision has a
   * `change`, request that change immediately, before it becomes outdated.
   */
  observe(seen: Observation, now: number): Decision {
    if (seen.term !== this.#last.term || now - this.#last.at > MAX_GAP_MILLIS)
      for (const streaks of [this.#dead, this.#healthy, this.#ready, this.#stalled]) streaks.note([], now);
    this.#last = { term: seen.term, at: now };
    const { configuration } = seen;
    const dead = configuration.scribes.filter(({ storageUuid }) => !seen.alive.has(storageUuid));
    // No scribe counts as healthy during a membership change. So after each change, the scribes must be healthy for the
    // whole calm time again before the next replacement.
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
      const what = `spare ${lost.scribeId} failed before it became a voter, so it is being removed again`;
      return { kind: 'undo', change: { kind: 'remove', scribeId: lost.scribeId }, what };
    }
    if (joining.length > 0) return wait(`spare ${names(joining)} is copying the log`);
    if (dead[0] === undefined) return { kind: 'none' };
    if (!isStable(configuration)) return wait('another change of the members is under way');
    return this.#decide(seen, dead[0], now);
  }

  #decide(seen: Observation, dead: ScribeMember, now: number): Decision {
    const { configuration } = seen;
    assert(isStable(configuration), 'a scribe is replaced only while no other change is in progress');
    assert(!seen.alive.has(dead.storageUuid), 'a scribe that is alive is not replaced');
    const stays = `scribe ${dead.scribeId} is not replaced`;
    const unwell = configuration.scribes.filter(
      (it) => it !== dead && !this.#healthy.hasLasted(it, this.#calmMillis, now),
    );
    if (!this.#dead.hasLasted(dead, this.#afterMillis, now))
      return wait(`${stays} until it has been dead for ${this.#afterMillis / 1000} s`);
    if (unwell.length > 0)
      return wait(`${stays}: ${names(unwell)} must first be healthy for a while, to rule out a partition`);
    if (!seen.hasAllWorkerAnswers) return wait(`${stays}: a worker has not reported whether it reaches that scribe`);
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

/**
 * Returns the spares that are joining the cluster as non-voters. They are identified by their addresses, so a leader
 * also recognises a spare that an earlier leader has added.
 */
const joiningSpares = (configuration: Configuration, addresses: readonly string[]): readonly ScribeMember[] =>
  (configuration.target?.scribes ?? []).filter(
    ({ storageUuid, address }) => isNonVoter(configuration, storageUuid) && addresses.includes(address),
  );
