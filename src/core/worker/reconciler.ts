/**
 * Makes the members of a cluster follow the nodes' lists of peers (R34). Hosts come and go, and an operator changes the
 * lists one node at a time. If nodes only joined and never left, dead voters would pile up until no quorum is left. So
 * the leader compares the lists with the configuration, and takes one step at a time. In the order of urgency:
 * 1. It cancels a change whose new scribe does not finish joining, or holds up the replacement of a silent voter.
 * 2. It replaces a silent voter with a *newcomer*, which is a scribe that has asked to join.
 * 3. It removes a silent voter that no other node lists, if the voter was taken off a list or only raises the quorum.
 * 4. It admits any other newcomer.
 * 5. It removes a healthy voter that the other nodes have taken off their lists.
 * 6. It replaces a scribe that has been dead for a long time with a spare.
 *
 * Each step is an ordinary membership change, so it never loses data (P27). But a badly timed step is still a risk.
 * The rules here prevent these things:
 * - removing a scribe that is only cut off from the leader, or that only a stale list omits;
 * - removing a scribe whose data may be needed to repair another scribe;
 * - removing a working scribe on which a lagging shard relies (R36);
 * - leaving fewer voters than the lists name;
 * - spreading the scribes less evenly over the zones.
 *
 * This file is pure. src/node/worker/placement/reconciler-driver.ts collects the observations and requests the changes.
 */
import { assert } from '../assert.ts';
import { isStable, type MembershipChange, planChange } from '../membership.ts';
import { isCommitQuorum, isMember, isNonVoter } from '../quorum.ts';
import { describeLag, whyShardsKeep } from '../shard-lag.ts';
import type { Configuration, ScribeMember, StorageUuid } from '../types.ts';
import { whyWorse } from '../zones.ts';
import { type AnsweringScribe, answerOf, type Observation, PeerLists } from './observation.ts';

/**
 * Upper limit of the "calm time". A spare replaces a dead scribe only after the other scribes and the spare have been
 * healthy for the calm time.
 */
const MAX_CALM_MILLIS = 60_000;
/** A longer gap between two observations means that the leader itself was paused. All waiting times then restart. */
const MAX_GAP_MILLIS = 5000;
/** How long a voter that was taken off the lists must stay unlisted before it loses its place. */
const UNLISTED_MILLIS = 3000;
/**
 * How long an unlisted voter must be silent if no node is known to have taken it off its list. Such a voter may have
 * joined before the other nodes got their new lists, and may only be restarting.
 */
const SILENT_MILLIS = 30_000;
/**
 * The time limits for a joining scribe that is silent, and for one that answers but copies nothing. The limits are
 * shorter while another newcomer waits. The limit for copying doubles each time that a scribe has exceeded it, so that
 * even one very large blob is copied in the end.
 */
const JOINING_MILLIS = {
  alone: { silent: 30_000, stalled: 120_000 },
  awaited: { silent: 3000, stalled: 20_000 },
};
/** How long a scribe that has stalled must wait before it is admitted again. Other changes can run meanwhile. */
const RETRY_MILLIS = 30_000;

/**
 * What the leader should do now. `undo` cancels the addition of a scribe that is still joining. `why` and `what` are
 * texts for the operator. `isForSpare` marks a wait that concerns a spare.
 */
export type Decision = { readonly kind: 'none' } | Wait | Step;
type Wait = { readonly kind: 'wait'; readonly why: string; readonly isForSpare?: true };
type Step = {
  readonly kind: 'add' | 'remove' | 'replace' | 'quorums' | 'undo';
  readonly change: MembershipChange;
  readonly what: string;
};

/** What the leader tells a scribe that asks about its membership. */
export interface JoinVerdict {
  readonly isMember: boolean;
  /** What a newcomer waits for, as a text for the operator. */
  readonly why: string;
  /** Whether another node lists the scribe; null if that is not known. */
  readonly isListed: boolean | null;
  /**
   * True if the scribe is not in the committed configuration, a quorum of the voters has all data intact, and every
   * other shard has these voters too.
   */
  readonly isDispensable: boolean;
  /** Names the shards that do not have these voters yet, and the remedy. Absent if there is no such shard. */
  readonly shardLag?: string;
}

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

/** The scribe that was joining at the last observation. */
interface Joiner {
  readonly storageUuid: StorageUuid;
  progress: number | undefined;
  progressAt: number;
  /** Why this reconciler has decided to cancel the scribe's addition; null if it has not. */
  undoneAs: 'stalled' | 'other' | null;
}

/** What is remembered of a scribe whose addition was cancelled. */
interface Setback {
  readonly at: number;
  readonly isByOperator: boolean;
  /** How often the scribe has exceeded the time limit for copying. */
  readonly stalls: number;
}

/** One observation, with its time and its lists. */
interface Moment extends Observation {
  readonly now: number;
  readonly lists: PeerLists;
}

/** The next step for a newcomer. The step is a repair if the newcomer takes the place of a silent voter. */
interface Admission {
  readonly newcomer: ScribeMember;
  readonly decision: Wait | Step;
  readonly repairs?: ScribeMember;
}

const MAX_SETBACKS = 64;
const wait = (why: string): Wait => ({ kind: 'wait', why });
const names = (scribes: readonly ScribeMember[]): string => scribes.map(({ scribeId }) => scribeId).join(', ');
const isStep = (decision: Decision): decision is Step => 'change' in decision;
const UNREPORTED = 'a worker has not reported which scribes it lists and reaches';

export class Reconciler {
  readonly #afterMillis: number;
  readonly #calmMillis: number;
  readonly #silent = new Streaks();
  readonly #healthy = new Streaks();
  readonly #unlisted = new Streaks();
  /** Spares that answer and could join. */
  readonly #ready = new Streaks();
  /** Spares that have begun to join and no longer answer. */
  readonly #stalled = new Streaks();
  #joiner: Joiner | null = null;
  readonly #setbacks = new Map<StorageUuid, Setback>();
  #last: Moment | null = null;
  /** What each newcomer of the last observation waits for. */
  #reasons = new Map<StorageUuid, string>();

  /** `afterMillis` is how long a scribe must be dead before a spare replaces it. */
  constructor(afterMillis: number) {
    this.#afterMillis = afterMillis;
    this.#calmMillis = Math.min(afterMillis, MAX_CALM_MILLIS);
  }

  /**
   * Records an observation, and decides what to do. Call this every few seconds while leading, and about once a second
   * while the decision is to wait. If the decision has a `change`, request that change before it becomes outdated.
   */
  observe(observation: Observation, now: number): Decision {
    const seen = { ...observation, now, lists: new PeerLists(observation) };
    this.#note(seen);
    const admissions = this.#admissions(seen);
    const decision = isStable(seen.configuration) ? this.#nextStep(seen, admissions) : this.#watch(seen, admissions);
    const meanwhile = decision.kind === 'wait' ? decision.why : 'the leader is changing the members';
    this.#reasons = new Map(
      admissions.map(({ newcomer, decision: own }) => [newcomer.storageUuid, isStep(own) ? meanwhile : own.why]),
    );
    return decision;
  }

  /** Says whether a scribe is a member, and what it waits for. Call this only after `observe`. */
  verdictOn(scribe: ScribeMember): JoinVerdict {
    assert(this.#last !== null, 'a verdict follows from an observation');
    const { configuration, isCommitted, healthy, lists, laggingShards = [] } = this.#last;
    const shardLag = describeLag(laggingShards);
    const isIn = isMember(configuration, scribe.storageUuid);
    const otherwise = isIn ? 'it is copying the log' : 'the leader has not considered it yet';
    return {
      isMember: isIn,
      why: this.#reasons.get(scribe.storageUuid) ?? otherwise,
      isListed: lists.isKnownToBeListed(scribe),
      isDispensable:
        !isIn && isCommitted && shardLag === null && isCommitQuorum(configuration, (uuid) => healthy.has(uuid)),
      ...(shardLag !== null && { shardLag }),
    };
  }

  #note(seen: Moment): void {
    const { configuration, now } = seen;
    if (seen.term !== this.#last?.term || now - this.#last.now > MAX_GAP_MILLIS) {
      for (const streaks of [this.#silent, this.#healthy, this.#unlisted, this.#ready, this.#stalled])
        streaks.note([], now);
      this.#joiner = null;
    }
    this.#last = seen;
    const joiner = joinerOf(configuration);
    const members = joiner === undefined ? configuration.scribes : [...configuration.scribes, joiner];
    // No scribe counts as healthy during a membership change. So after each change, the scribes must be healthy for the
    // whole calm time again before a spare replaces the next scribe.
    const healthy = isStable(configuration) ? configuration.scribes : [];
    const isFailedSpare = (scribe: ScribeMember): boolean =>
      scribe === joiner && !seen.spares.some(({ storageUuid }) => storageUuid === scribe.storageUuid);
    this.#silent.note(
      members.filter((scribe) => isSilent(seen, scribe)),
      now,
    );
    this.#healthy.note(
      healthy.filter(({ storageUuid }) => seen.healthy.has(storageUuid)),
      now,
    );
    this.#unlisted.note(
      configuration.scribes.filter((scribe) => seen.lists.isUnlisted(scribe)),
      now,
    );
    this.#ready.note(seen.spares, now);
    this.#stalled.note(members.filter(isFailedSpare), now);
    this.#noteJoiner(seen, joiner);
  }

  /** Tracks the progress of the joining scribe, and remembers a scribe whose addition has been cancelled. */
  #noteJoiner({ configuration, scribes, now }: Moment, joiner: ScribeMember | undefined): void {
    const before = this.#joiner;
    if (before !== null && !isMember(configuration, before.storageUuid)) {
      const stalls = this.#stallsOf(before) + (before.undoneAs === 'stalled' ? 1 : 0);
      if (this.#setbacks.size >= MAX_SETBACKS) this.#setbacks.clear();
      if (before.undoneAs !== 'other')
        this.#setbacks.set(before.storageUuid, { at: now, isByOperator: before.undoneAs === null, stalls });
    }
    if (joiner === undefined) {
      this.#joiner = null;
      return;
    }
    const { storageUuid } = joiner;
    const progress = scribes.find((scribe) => scribe.storageUuid === storageUuid)?.progress;
    if (before?.storageUuid !== storageUuid) this.#joiner = { storageUuid, progress, progressAt: now, undoneAs: null };
    else if (progress !== undefined && progress !== before.progress)
      Object.assign(before, { progress, progressAt: now });
  }

  #stallsOf({ storageUuid }: Pick<ScribeMember, 'storageUuid'>): number {
    return this.#setbacks.get(storageUuid)?.stalls ?? 0;
  }

  // While a change is open.

  /** Waits for the open change, or cancels the change. */
  #watch(seen: Moment, admissions: readonly Admission[]): Decision {
    const { configuration, now } = seen;
    const joiner = joinerOf(configuration);
    const tracked = this.#joiner;
    if (joiner === undefined || tracked === null) return wait('a change of the members is under way');
    const undo = (what: string, as: Joiner['undoneAs'] = 'other'): Step => {
      tracked.undoneAs = as;
      return { kind: 'undo', change: { kind: 'remove', scribeId: joiner.scribeId }, what };
    };
    // A spare is recognized by its address, so a leader also knows a spare that an earlier leader has added.
    if (seen.spareAddresses.includes(joiner.address)) {
      const lost = this.#stalled.hasLasted(joiner, this.#calmMillis, now);
      if (lost) return undo(`spare ${joiner.scribeId} failed before it became a voter, so it is being removed again`);
      return { ...wait(`spare ${joiner.scribeId} is copying the log`), isForSpare: true };
    }
    const who = `scribe ${joiner.scribeId} at ${joiner.address}`;
    const isJoinerSilent = isSilent(seen, joiner);
    const copying = wait(
      isJoinerSilent ? `${who} is being added, but does not answer` : `${who} is still copying the log`,
    );
    if (seen.lists.isEmpty) return copying;
    const cancelled = `the addition of ${who} is cancelled`;
    if (isJoinerSilent && seen.scribes.some(({ address }) => address === joiner.address))
      return undo(`${cancelled}, because another disk answers at its address`);
    const waiting = admissions.filter(({ decision }) => isStep(decision));
    const limits = waiting.length > 0 ? JOINING_MILLIS.awaited : JOINING_MILLIS.alone;
    if (this.#silent.hasLasted(joiner, limits.silent, now)) return undo(`${cancelled}, because it does not answer`);
    if (now - tracked.progressAt >= limits.stalled * 2 ** this.#stallsOf(joiner))
      return undo(`${cancelled}, because it has stopped copying`, 'stalled');
    const goal = configuration.target?.scribes ?? [];
    const isRepair = configuration.scribes.some((scribe) => isSilent(seen, scribe) && !holds(goal, scribe));
    const urgent = waiting.find(({ repairs }) => repairs !== undefined)?.repairs;
    if (urgent !== undefined && !isRepair) return undo(`${cancelled}, so that ${urgent.scribeId} is replaced first`);
    return copying;
  }

  // While no change is open.

  #nextStep(seen: Moment, admissions: readonly Admission[]): Decision {
    assert(isStable(seen.configuration), 'a step begins only while no other change is in progress');
    const { scribes } = seen.configuration;
    const decisions = [
      ...admissions.filter(({ repairs }) => repairs !== undefined).map(({ decision }) => decision),
      ...scribes.filter((scribe) => isSilent(seen, scribe)).flatMap((scribe) => this.#removal(seen, scribe) ?? []),
      ...admissions.filter(({ repairs }) => repairs === undefined).map(({ decision }) => decision),
      ...scribes.filter((scribe) => !isSilent(seen, scribe)).flatMap((scribe) => this.#removal(seen, scribe) ?? []),
    ];
    const dead = scribes.find((scribe) => isSilent(seen, scribe));
    const bySpare =
      dead === undefined || seen.spareAddresses.length === 0 ? null : this.#replacementBySpare(seen, dead);
    const step = [...decisions, ...(bySpare === null ? [] : [bySpare])].find(isStep);
    if (step !== undefined)
      return seen.isCommitted ? step : wait('the last change of the members is not committed yet');
    if (bySpare?.kind === 'wait') return { ...bySpare, isForSpare: true };
    // A voter often stays only because a newcomer cannot take its place, so the newcomer's reason says the most.
    return admissions[0]?.decision ?? decisions[0] ?? { kind: 'none' };
  }

  /** Plans the admission of each newcomer, as if no change were open. */
  #admissions(seen: Moment): readonly Admission[] {
    const { scribes, quorums } = seen.configuration;
    const settled = { ...seen, configuration: quorums === undefined ? { scribes } : { scribes, quorums } };
    return seen.newcomers
      .filter(({ storageUuid }) => !isMember(seen.configuration, storageUuid))
      .map((newcomer) => ({ newcomer, ...this.#admission(settled, newcomer) }));
  }

  #admission(seen: Moment, member: ScribeMember): Omit<Admission, 'newcomer'> {
    const { configuration, lists } = seen;
    const waits = (why: string) => ({ decision: wait(`scribe ${member.scribeId} cannot join yet: ${why}`) });
    const answer = answerOf(seen, member);
    if (answer === undefined) {
      const other = seen.scribes.find(({ address }) => address === member.address);
      return other === undefined
        ? waits(`the leader cannot reach it at ${member.address}; check that address`)
        : waits(`another scribe answers at ${member.address}; give each node an address of its own`);
    }
    const unfit = this.#whyUnfit(answer, seen.now);
    if (unfit !== null) return waits(unfit);

    const replacing = (voter: ScribeMember): Step => ({
      kind: 'replace',
      change: { kind: 'replace', scribeId: voter.scribeId, member },
      what: `scribe ${member.scribeId} at ${member.address} replaces scribe ${voter.scribeId} at ${voter.address}`,
    });
    // A new disk at the address of a silent voter replaces the voter's lost disk, whatever the lists and zones say.
    const former = configuration.scribes.filter(({ address }) => address === member.address);
    const lost = former.find((scribe) => isSilent(seen, scribe));
    if (lost !== undefined) {
      const refusal = whyRefused(configuration, replacing(lost).change);
      return refusal === null ? { decision: replacing(lost), repairs: lost } : waits(refusal);
    }
    if (former.length > 0) return waits(`${names(former)} had its address, and the disk of that voter still answers`);
    // A voter can move away just after the newcomer has taken its id. The id is chosen when a directory is formatted.
    const namesake = configuration.scribes.find((it) => it.scribeId === member.scribeId && !lists.isUnlisted(it));
    if (namesake !== undefined)
      return waits(
        `the voter at ${namesake.address} has the same id; restart the new node on an empty directory, and if it has ` +
          'a certificate from an authority, with a certificate for another id',
      );

    const leaving = configuration.scribes.filter(
      (scribe) => lists.isUnlisted(scribe) && this.#whyStays(seen, scribe) === null,
    );
    const silentFirst = leaving.toSorted((one, other) => Number(isSilent(seen, other)) - Number(isSilent(seen, one)));
    const rejections = silentFirst.map((scribe) => whyNot(seen, replacing(scribe).change));
    const replaced = silentFirst[rejections.indexOf(null)];
    if (replaced !== undefined)
      return { decision: replacing(replaced), ...(isSilent(seen, replaced) && { repairs: replaced }) };

    // If the newcomer was started in place of a silent voter, then adding the newcomer would leave a dead voter behind.
    // Only lists that all name both of them show that the cluster is to grow.
    const omitted = configuration.scribes.find((scribe) => isSilent(seen, scribe) && !lists.agreeOn(scribe, member));
    if (omitted !== undefined) {
      if (lists.names(answer.peers, omitted))
        return waits(
          `the voter at ${omitted.address} is silent, and the lists of peers differ; start that voter, or give all ` +
            'nodes the same list, without that voter if the new node replaces it',
        );
      const why = this.#whyStays(seen, omitted) ?? rejections[silentFirst.indexOf(omitted)];
      return waits(`it is to replace the silent voter ${omitted.scribeId}, but ${why}`);
    }
    const change = { kind: 'add', member } as const;
    const rejection = whyNot(seen, change, listedBy(seen, answer));
    if (rejection !== null) return waits(rejection);
    return { decision: { kind: 'add', change, what: `scribe ${member.scribeId} at ${member.address} is added` } };
  }

  /** Returns why a newcomer is not admitted in any place; null if it may be. */
  #whyUnfit({ storageUuid, canStore, runsMillis }: AnsweringScribe, now: number): string | null {
    if (!canStore) return 'its disk is full or has failed';
    const setback = this.#setbacks.get(storageUuid);
    if (setback === undefined || runsMillis < now - setback.at) return null;
    if (setback.isByOperator) return 'an operator has cancelled its addition; restart it to try again';
    return now - setback.at < RETRY_MILLIS ? 'it stopped copying at its last attempt, and will be tried again' : null;
  }

  /** Returns why a voter may not lose its place now; null if it may. */
  #whyStays(seen: Moment, voter: ScribeMember): string | null {
    const { lists, now } = seen;
    const listers = lists.listersOf(voter);
    const remedy = 'start it again, or run `scriptorium members replace`, or take it off every list of peers';
    if (listers.length > 0) return `${voter.address} is still listed by ${listers.join(', ')}; ${remedy}`;
    if (!lists.isUnlisted(voter)) return `${voter.address} is listed as a spare`;
    if (!seen.hasAllWorkerAnswers) return UNREPORTED;
    if (!this.#unlisted.hasLasted(voter, UNLISTED_MILLIS, now)) return 'the lists of peers have only just changed';
    if (isSilent(seen, voter)) {
      const millis = lists.isDelisted(voter) ? UNLISTED_MILLIS : SILENT_MILLIS;
      return this.#silent.hasLasted(voter, millis, now) ? null : `it has been silent for less than ${millis / 1000} s`;
    }
    if (!lists.isDelisted(voter)) return 'it answers, and no other node has taken it off its list';
    // A voter that is cut off may list this voter, and a voter that lacks data may need this voter's copy.
    const unwell = seen.configuration.scribes.filter(
      (scribe) => scribe !== voter && !seen.healthy.has(scribe.storageUuid),
    );
    if (unwell.length !== 0) return `${names(unwell)} must first be healthy`;
    const isBroken = answerOf(seen, voter)?.canStore === false;
    return isBroken ? null : whyShardsKeep(seen.laggingShards ?? [], voter.storageUuid);
  }

  /** Decides on removing a voter without a replacement. Returns null if the lists do not ask for that. */
  #removal(seen: Moment, voter: ScribeMember): Wait | Step | null {
    const { configuration, lists } = seen;
    const isDead = isSilent(seen, voter);
    if (lists.isEmpty || !lists.isUnlisted(voter) || !(isDead || lists.isDelisted(voter))) return null;
    const waits = (why: string): Wait => wait(`no other node lists scribe ${voter.scribeId}, but it stays: ${why}`);
    if (lists.areContradictory)
      return waits('every voter has been taken off some list of peers; give all nodes the same list');
    const why = this.#whyStays(seen, voter);
    if (why !== null) return waits(why);
    // A silent voter that no node has taken off its list may be healthy, and only cut off from nodes with stale lists.
    // Such a voter is removed only from an even number of voters, because the cluster then survives as many losses
    // without the voter as with it.
    const size = configuration.scribes.length;
    if (size % 2 === 1 && !lists.isDelisted(voter))
      return waits(
        'no node has taken it off its list, so it may only be cut off; add it to the peers of the other nodes, or if ' +
          `it is gone for good, run \`members remove --id ${voter.scribeId}\``,
      );
    // If the lists name a scribe that has not come yet, the voter keeps its place for that scribe. But a dead voter
    // among an even number of voters only raises the quorum, so it does not keep its place for long.
    const isBurden =
      size % 2 === 0 && lists.isDelisted(voter) && this.#silent.hasLasted(voter, SILENT_MILLIS, seen.now);
    if (size <= lists.longestWithout(voter) && !isBurden)
      return waits('the lists name a scribe that has not joined yet; start that scribe, or shorten the lists');
    const change = { kind: 'remove', scribeId: voter.scribeId } as const;
    // A dead voter protects against the loss of no zone.
    const staying = configuration.scribes.filter((scribe) => !lists.isUnlisted(scribe));
    const rejection = isDead ? whyRefused(configuration, change) : whyNot(seen, change, staying);
    if (rejection !== null) return waits(rejection);
    return { kind: 'remove', change, what: `scribe ${voter.scribeId} is removed, because no other node lists it` };
  }

  #replacementBySpare(seen: Moment, dead: ScribeMember): Wait | Step {
    const { configuration, now } = seen;
    assert(isSilent(seen, dead), 'a spare does not replace a scribe that is alive');
    const stays = `scribe ${dead.scribeId} is not replaced`;
    const unwell = configuration.scribes.filter(
      (scribe) => scribe !== dead && !this.#healthy.hasLasted(scribe, this.#calmMillis, now),
    );
    if (!this.#silent.hasLasted(dead, this.#afterMillis, now))
      return wait(`${stays} until it has been dead for ${this.#afterMillis / 1000} s`);
    if (unwell.length > 0)
      return wait(`${stays}: ${names(unwell)} must first be healthy for a while, to rule out a partition`);
    if (!seen.hasAllWorkerAnswers) return wait(`${stays}: a worker has not reported whether it reaches that scribe`);
    let why = 'no spare has been ready for long enough';
    for (const member of seen.spares.filter((scribe) => this.#ready.hasLasted(scribe, this.#calmMillis, now))) {
      const change = { kind: 'replace', scribeId: dead.scribeId, member } as const;
      const rejection = whyRefused(configuration, change) ?? whyWorse(configuration, change, seen.zoneOf);
      if (rejection === null)
        return { kind: 'replace', change, what: `spare ${member.scribeId} replaces scribe ${dead.scribeId}` };
      why = `with spare ${member.scribeId}, ${rejection}`;
    }
    return wait(`${stays}: ${why}`);
  }
}

const isSilent = ({ alive }: Observation, { storageUuid }: ScribeMember): boolean => !alive.has(storageUuid);

const holds = (scribes: readonly ScribeMember[], { storageUuid }: ScribeMember): boolean =>
  scribes.some((scribe) => scribe.storageUuid === storageUuid);

/** Returns the scribe that is joining as a non-voter. A change adds at most one scribe. */
const joinerOf = (configuration: Configuration): ScribeMember | undefined =>
  configuration.target?.scribes.find(({ storageUuid }) => isNonVoter(configuration, storageUuid));

/** Returns the scribes that a newcomer lists. An address at which no scribe answers stands for an unknown scribe. */
const listedBy = ({ scribes }: Observation, { peers }: AnsweringScribe): readonly ScribeMember[] | undefined =>
  peers?.map(
    (address) =>
      scribes.find((scribe) => scribe.address === address) ?? { scribeId: address, storageUuid: address, address },
  );

function whyRefused(configuration: Configuration, change: MembershipChange): string | null {
  const plan = planChange(configuration, change);
  return plan.kind === 'refused' ? plan.reason : null;
}

/**
 * Returns why a change is refused, or would make the loss of a zone worse; null if neither is the case. A worse layout
 * is accepted as one step of several, if the scribes `goal` that the lists ask for in the end are no worse than now.
 */
function whyNot(
  { configuration, zoneOf }: Observation,
  change: MembershipChange,
  goal?: readonly ScribeMember[],
): string | null {
  const refusal = whyRefused(configuration, change);
  const risk = whyWorse(configuration, change, zoneOf);
  if (refusal !== null || risk === null) return refusal;
  if (goal !== undefined && whyWorse(configuration, change, zoneOf, { scribes: goal }) === null) return null;
  return `after the change, ${risk}; choose other zones, or run the \`members\` command with --allow-zone-risk`;
}
