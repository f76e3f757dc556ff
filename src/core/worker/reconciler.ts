/**
 * Makes the voters of a cluster follow what the operator has declared (R34, declaration.ts). The number of voters is
 * the size of the configuration in the log. The leader changes that number only if the declared number differs from it.
 * Every other step puts a *newcomer*, a scribe that has never voted, in the place of a voter that has gone.
 *
 * The leader takes one step at a time. In the order of urgency:
 * 1. It cancels a change whose new scribe does not finish joining, or holds up the replacement of a silent voter.
 * 2. It replaces the lost disk of a voter with the blank disk at that voter's address.
 * 3. It replaces or removes a silent voter that is no longer listed.
 * 4. It adds a listed newcomer, if there are fewer voters than declared.
 * 5. It replaces or removes a running voter that is no longer listed.
 * 6. It replaces a voter that has been dead for a long time with a spare.
 *
 * Each step is an ordinary membership change, so it never loses data (P27). A newcomer copies the log before the voter
 * that it replaces loses its vote.
 *
 * This file is pure. src/node/worker/placement/reconciler-driver.ts collects the observations and requests the changes.
 */
import { assert } from '../assert.ts';
import { isStable, type MembershipChange, planChange } from '../membership.ts';
import { isCommitQuorum, isMember, isNonVoter, isVoter } from '../quorum.ts';
import { describeLag, whyShardsKeep } from '../shard-lag.ts';
import type { Configuration, ScribeMember, StorageUuid } from '../types.ts';
import { whyWorse } from '../zones.ts';
import { Declaration } from './declaration.ts';
import { type AnsweringScribe, answerOf, type Observation } from './observation.ts';
import { whySpareWaits, whyVoterWaits } from './rollout-gate.ts';

/**
 * Upper limit of the "calm time". A spare replaces a dead scribe only after the other scribes and the spare have been
 * healthy for the calm time.
 */
const MAX_CALM_MILLIS = 60_000;
/** A longer gap between two observations means that the leader itself was paused. All waiting times then restart. */
const MAX_GAP_MILLIS = 5000;
/** How long a voter must stay unlisted before it loses its place. A single wrong answer from DNS then moves no data. */
const UNLISTED_MILLIS = 3000;
/**
 * The time limits for a joining scribe that is silent, and for one that answers but copies nothing. The limits are
 * shorter while another step waits. The limit for copying doubles each time that a scribe has exceeded it, so that
 * even one very large blob is copied in the end.
 */
const JOINING_MILLIS = {
  alone: { silent: 30_000, stalled: 120_000 },
  awaited: { silent: 3000, stalled: 20_000 },
};
/** How long a scribe that has stalled must wait before it is admitted again. Other changes can run meanwhile. */
const RETRY_MILLIS = 30_000;
const MAX_SETBACKS = 64;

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
  /** Whether the scribe's node may report that it is ready (rollout-gate.ts). Absent if the leader runs version 0.3.0. */
  readonly isReady?: boolean;
  /** What the scribe or its node waits for, as a text for the operator. */
  readonly why: string;
  /** Whether the voters list the scribe; null if no majority of them says either. */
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

/** One observation, with its time and its declaration. */
interface Moment extends Observation {
  readonly now: number;
  readonly declared: Declaration;
}

/** A step that the declaration asks for, or the reason why that step cannot be taken yet. */
interface Task {
  readonly decision: Wait | Step;
  /** The scribe that the step gives a vote. */
  readonly newcomer?: ScribeMember;
  /** The voter that loses its place. */
  readonly leaving?: ScribeMember | undefined;
}

const NO_SUCCESSOR = 'no listed node has come to take its place; start that node, or correct the peers';
const DISAGREEMENT = 'the voters do not agree on their number; give all nodes the same peers';

const wait = (why: string): Wait => ({ kind: 'wait', why });
const names = (scribes: readonly ScribeMember[]): string => scribes.map(({ scribeId }) => scribeId).join(', ');
const describe = ({ scribeId, address }: ScribeMember): string => `scribe ${scribeId} at ${address}`;
const isStep = (decision: Decision): decision is Step => 'change' in decision;

export class Reconciler {
  readonly #afterMillis: number;
  readonly #calmMillis: number;
  readonly #silent = new Streaks();
  /** Voters that are healthy, and spares that answer. */
  readonly #healthy = new Streaks();
  readonly #unlisted = new Streaks();
  #joiner: Joiner | null = null;
  readonly #setbacks = new Map<StorageUuid, Setback>();
  #last: Moment | null = null;
  #tasks: readonly Task[] = [];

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
    const seen = { ...observation, now, declared: new Declaration(observation) };
    this.#note(seen);
    // The tasks are planned as if no change were open, so that they can show what an open change holds up.
    const { scribes, quorums } = seen.configuration;
    this.#tasks = this.#tasksIn({ ...seen, configuration: { scribes, ...(quorums && { quorums }) } });
    if (!isStable(seen.configuration)) return this.#watch(seen);
    const decisions = this.#tasks.map(({ decision }) => decision);
    const step = decisions.find(isStep);
    if (step === undefined) return decisions[0] ?? { kind: 'none' };
    return seen.isCommitted ? step : wait('the last change of the members is not committed yet');
  }

  /** Says whether a scribe is a member, and what it waits for. Call this only after `observe`. */
  verdictOn(scribe: ScribeMember): JoinVerdict {
    const seen = this.#last;
    assert(seen !== null, 'a verdict follows from an observation');
    const { configuration, isCommitted, healthy, declared, laggingShards = [] } = seen;
    const shardLag = describeLag(laggingShards);
    const isIn = isMember(configuration, scribe.storageUuid);
    const why = this.#whyWaits(seen, scribe);
    return {
      isMember: isIn,
      isReady: why === null,
      why: why ?? '',
      isListed: declared.lists(scribe) || (declared.omits(scribe) ? false : null),
      isDispensable:
        !isIn && isCommitted && shardLag === null && isCommitQuorum(configuration, (uuid) => healthy.has(uuid)),
      ...(shardLag !== null && { shardLag }),
    };
  }

  /** True if the leader would remove this scribe again if a command added it. Call this only after `observe`. */
  wouldRemove(scribe: ScribeMember): boolean {
    const seen = this.#last;
    assert(seen !== null, 'a prediction follows from an observation');
    const isFull = seen.declared.count !== null && seen.declared.count <= seen.configuration.scribes.length;
    return isFull && isUnlisted(seen, scribe) && !isMember(seen.configuration, scribe.storageUuid);
  }

  #whyWaits(seen: Moment, scribe: ScribeMember): string | null {
    const { storageUuid, address } = scribe;
    if (isNonVoter(seen.configuration, storageUuid)) return 'it is copying the log';
    const own = answerOf(seen, scribe);
    if (own === undefined)
      return seen.scribes.some((other) => other.address === address)
        ? `another scribe answers at ${address}; give each node an address of its own`
        : `the leader cannot reach this node at ${address}; check that address`;
    if (isVoter(seen.configuration, storageUuid)) return whyVoterWaits(own, seen, seen.declared);
    const decisions = this.#tasks.flatMap((task) => (task.newcomer?.storageUuid === storageUuid ? task.decision : []));
    const decision = decisions.find(isStep) ?? decisions[0];
    if (decision === undefined) return whySpareWaits(own, seen, seen.declared);
    return isStep(decision) ? 'the leader is about to give this node a vote' : decision.why;
  }

  #note(seen: Moment): void {
    const { configuration, now } = seen;
    if (seen.term !== this.#last?.term || now - this.#last.now > MAX_GAP_MILLIS) {
      for (const streaks of [this.#silent, this.#healthy, this.#unlisted]) streaks.note([], now);
      this.#joiner = null;
    }
    this.#last = seen;
    const joiner = joinerOf(configuration);
    const members = joiner === undefined ? configuration.scribes : [...configuration.scribes, joiner];
    const silent = members.filter((scribe) => isSilent(seen, scribe));
    const unlisted = configuration.scribes.filter((voter) => isUnlisted(seen, voter));
    const healthy = configuration.scribes.filter(({ storageUuid }) => seen.healthy.has(storageUuid));
    this.#silent.note(silent, now);
    this.#unlisted.note(unlisted, now);
    // No scribe counts as healthy during a membership change. So after each change, the scribes must be healthy for the
    // whole calm time again before a spare replaces the next scribe.
    this.#healthy.note(isStable(configuration) ? [...healthy, ...sparesIn(seen)] : [], now);
    this.#noteJoiner(seen, joiner);
  }

  /** Tracks the progress of the joining scribe, and remembers a scribe whose addition has been cancelled. */
  #noteJoiner(seen: Moment, joiner: ScribeMember | undefined): void {
    const { configuration, now } = seen;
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
    const progress = answerOf(seen, joiner)?.progress;
    if (before?.storageUuid !== storageUuid) this.#joiner = { storageUuid, progress, progressAt: now, undoneAs: null };
    else if (progress !== undefined && progress !== before.progress)
      Object.assign(before, { progress, progressAt: now });
  }

  #stallsOf({ storageUuid }: Pick<ScribeMember, 'storageUuid'>): number {
    return this.#setbacks.get(storageUuid)?.stalls ?? 0;
  }

  /** Waits for the open change, or cancels the change. */
  #watch(seen: Moment): Decision {
    const { configuration, now } = seen;
    const joiner = joinerOf(configuration);
    const tracked = this.#joiner;
    if (joiner === undefined || tracked === null) return wait('a change of the members is under way');
    const undo = (why: string, as: Joiner['undoneAs'] = 'other'): Step => {
      tracked.undoneAs = as;
      const what = `the addition of ${describe(joiner)} is cancelled, ${why}`;
      return { kind: 'undo', change: { kind: 'remove', scribeId: joiner.scribeId }, what };
    };
    const isJoinerSilent = isSilent(seen, joiner);
    const copying = wait(
      `${describe(joiner)} ${isJoinerSilent ? 'is being added, but does not answer' : 'is still copying the log'}`,
    );
    // A spare is recognized by its address, so a leader also knows a spare that an earlier leader has added.
    const isSpare = seen.spareAddresses.includes(joiner.address);
    if (seen.declared.isEmpty && !isSpare) return copying;
    if (isJoinerSilent && seen.scribes.some(({ address }) => address === joiner.address))
      return undo('because another disk answers at its address');
    const waiting = this.#tasks.filter(({ decision }) => isStep(decision));
    const limits = waiting.length > 0 ? JOINING_MILLIS.awaited : JOINING_MILLIS.alone;
    if (this.#silent.hasLasted(joiner, limits.silent, now)) return undo('because it does not answer');
    if (now - tracked.progressAt >= limits.stalled * 2 ** this.#stallsOf(joiner))
      return undo('because it has stopped copying', 'stalled');
    const goal = configuration.target?.scribes ?? [];
    const isRepair = configuration.scribes.some((scribe) => isSilent(seen, scribe) && !holds(goal, scribe));
    const urgent = waiting.find(({ newcomer, leaving }) => newcomer && leaving && isSilent(seen, leaving))?.leaving;
    if (urgent !== undefined && !isRepair) return undo(`so that ${urgent.scribeId} is replaced first`);
    return isSpare ? { ...copying, isForSpare: true } : copying;
  }

  /** Returns all that the declaration asks for, the most urgent task first. */
  #tasksIn(seen: Moment): readonly Task[] {
    const { scribes } = seen.configuration;
    const unlisted = scribes.filter((voter) => isUnlisted(seen, voter));
    const dead = scribes.filter((voter) => isSilent(seen, voter));
    return [
      ...dead.filter((voter) => !unlisted.includes(voter)).flatMap((voter) => this.#newDiskFor(seen, voter)),
      ...dead.filter((voter) => unlisted.includes(voter)).flatMap((voter) => this.#departure(seen, voter)),
      ...this.#resizing(seen, unlisted),
      ...unlisted.filter((voter) => !dead.includes(voter)).flatMap((voter) => this.#departure(seen, voter)),
      ...dead.slice(0, 1).flatMap((voter) => this.#replacementBySpare(seen, voter)),
    ];
  }

  /** A blank disk at the address of a silent voter replaces the voter's lost disk, whatever the zones say. */
  #newDiskFor(seen: Moment, voter: ScribeMember): readonly Task[] {
    return seen.scribes
      .filter(({ isNewcomer, peers, address }) => isNewcomer && peers !== null && address === voter.address)
      .map((newcomer) => this.#admission(seen, newcomer, voter, () => null));
  }

  /** Adds a voter if there are fewer voters than declared. Says so if there are more, although all are listed. */
  #resizing(seen: Moment, unlisted: readonly ScribeMember[]): readonly Task[] {
    const { count } = seen.declared;
    const size = seen.configuration.scribes.length;
    const waits = (remedy: string): Task => ({
      decision: wait(`the options of the nodes declare ${count} voters, but there are ${size}; ${remedy}`),
    });
    if (count === null || count === size) return [];
    if (count < size)
      return unlisted.length > 0
        ? []
        : [waits('take the hosts that are to leave out of the DNS name, or raise the count')];
    const admissions = listedNewcomers(seen).map((newcomer) =>
      this.#admission(seen, newcomer, undefined, (change) => whyRisky(seen, change, listedBy(seen, newcomer))),
    );
    return [...admissions, waits('start the listed nodes that are missing, or declare fewer')];
  }

  /** Takes the vote from a voter that is no longer listed. Its place is given up only if enough listed voters stay. */
  #departure(seen: Moment, voter: ScribeMember): readonly Task[] {
    const { configuration, declared } = seen;
    const stays = (why: string): Task => ({
      decision: wait(`the voters do not list ${describe(voter)}, but it keeps its vote, because ${why}`),
    });
    const why = this.#whyStays(seen, voter);
    if (why !== null) return [stays(why)];
    const staying = configuration.scribes.filter(
      (it) => declared.lists(it) || seen.spareAddresses.includes(it.address),
    );
    if (declared.count === null || staying.length < declared.count) {
      const admissions = listedNewcomers(seen).map((newcomer) =>
        this.#admission(seen, newcomer, voter, (change) => whyRisky(seen, change)),
      );
      return [...admissions, stays(declared.count === null ? DISAGREEMENT : NO_SUCCESSOR)];
    }
    const change = { kind: 'remove', scribeId: voter.scribeId } as const;
    // A dead voter protects against the loss of no zone.
    const rejection =
      whyRefused(configuration, change) ?? (isSilent(seen, voter) ? null : whyRisky(seen, change, staying));
    if (rejection !== null) return [stays(rejection)];
    const what = `scribe ${voter.scribeId} is removed, because the voters no longer list it`;
    return [{ decision: { kind: 'remove', change, what }, leaving: voter }];
  }

  /** Returns why an unlisted voter may not lose its place now; null if it may. */
  #whyStays(seen: Moment, voter: ScribeMember): string | null {
    if (!this.#unlisted.hasLasted(voter, UNLISTED_MILLIS, seen.now)) return 'the peers have only just changed';
    if (isSilent(seen, voter)) return null;
    // While another voter is down or lacks data, the cluster may need this voter's vote or its copy.
    const unwell = seen.configuration.scribes.filter((it) => it !== voter && !seen.healthy.has(it.storageUuid));
    if (unwell.length !== 0) return `${names(unwell)} must first be healthy`;
    const isBroken = answerOf(seen, voter)?.canStore === false;
    return isBroken ? null : whyShardsKeep(seen.laggingShards ?? [], voter.storageUuid);
  }

  #replacementBySpare(seen: Moment, dead: ScribeMember): readonly Task[] {
    const { configuration, now } = seen;
    const spares = sparesIn(seen);
    if (spares.length + seen.spareAddresses.length === 0) return [];
    const forSpare = (decision: Wait | Step): Wait | Step =>
      isStep(decision) ? decision : { ...decision, isForSpare: true };
    const stays = (why: string): Task => ({
      decision: forSpare(wait(`scribe ${dead.scribeId} is not replaced${why}`)),
    });
    const isCalm = (scribe: ScribeMember): boolean => this.#healthy.hasLasted(scribe, this.#calmMillis, now);
    const unwell = configuration.scribes.filter((scribe) => scribe !== dead && !isCalm(scribe));
    if (!this.#silent.hasLasted(dead, this.#afterMillis, now))
      return [stays(` until it has been dead for ${this.#afterMillis / 1000} s`)];
    if (unwell.length > 0)
      return [stays(`: ${names(unwell)} must first be healthy for a while, to rule out a partition`)];
    if (!seen.hasAllWorkerAnswers) return [stays(': a worker has not reported whether it reaches that scribe')];
    const admissions = spares
      .filter(isCalm)
      .map((spare) => this.#admission(seen, spare, dead, (change) => whyWorse(configuration, change, seen.zoneOf)))
      .map((task) => ({ ...task, decision: forSpare(task.decision) }));
    return [...admissions, stays(': no spare has been ready for long enough')];
  }

  /** Plans to give a newcomer a vote, in the place of `leaving` if that is given. */
  #admission(
    seen: Moment,
    newcomer: AnsweringScribe,
    leaving: ScribeMember | undefined,
    whyZonesForbid: (change: MembershipChange) => string | null,
  ): Task {
    const { scribeId, storageUuid, address } = newcomer;
    const member = { scribeId, storageUuid, address };
    const change: MembershipChange & Pick<Step, 'kind'> =
      leaving === undefined ? { kind: 'add', member } : { kind: 'replace', scribeId: leaving.scribeId, member };
    // A voter can move away just after the newcomer has taken its id. The id is chosen when a directory is formatted.
    const hasNamesake = seen.configuration.scribes.some((voter) => voter.scribeId === scribeId && voter !== leaving);
    const why = hasNamesake
      ? 'a voter has the same id; restart the new node on an empty directory, and if it has a certificate from an ' +
        'authority, with a certificate for another id'
      : (this.#whyUnfit(newcomer, seen.now) ?? whyRefused(seen.configuration, change) ?? whyZonesForbid(change));
    if (why !== null) return { decision: wait(`scribe ${scribeId} cannot join yet: ${why}`), newcomer };
    const what = `${describe(member)} ${leaving === undefined ? 'is added' : `replaces ${describe(leaving)}`}`;
    return { decision: { kind: change.kind, change, what }, newcomer, leaving };
  }

  /** Returns why a newcomer is not admitted in any place; null if it may be. */
  #whyUnfit({ storageUuid, canStore, runsMillis }: AnsweringScribe, now: number): string | null {
    if (!canStore) return 'its disk is full or has failed';
    const setback = this.#setbacks.get(storageUuid);
    if (setback === undefined || runsMillis < now - setback.at) return null;
    if (setback.isByOperator) return 'an operator has cancelled its addition; restart it to try again';
    return now - setback.at < RETRY_MILLIS ? 'it stopped copying at its last attempt, and will be tried again' : null;
  }
}

const isSilent = ({ alive }: Observation, { storageUuid }: ScribeMember): boolean => !alive.has(storageUuid);

/** A voter at one of the `spareAddresses` is on no list of peers, and yet keeps its place. */
const isUnlisted = ({ declared, spareAddresses }: Moment, scribe: ScribeMember): boolean =>
  declared.omits(scribe) && !spareAddresses.includes(scribe.address);

/** A newcomer without a list of its own was started to wait for a command, so the lists do not admit it. */
const listedNewcomers = ({ scribes, declared }: Moment): readonly AnsweringScribe[] =>
  scribes.filter((scribe) => scribe.isNewcomer && scribe.peers !== null && declared.lists(scribe));

const sparesIn = (seen: Moment): readonly AnsweringScribe[] => [
  ...seen.scribes.filter(({ isNewcomer, address }) => isNewcomer && seen.spareAddresses.includes(address)),
  ...listedNewcomers(seen),
];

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
 * Returns why a change would make the loss of a zone worse; null if it would not. A worse layout is accepted as one
 * step of several, if the scribes `goal` that the lists ask for in the end are no worse than now.
 */
function whyRisky(
  { configuration, zoneOf }: Observation,
  change: MembershipChange,
  goal?: readonly ScribeMember[],
): string | null {
  const risk = whyWorse(configuration, change, zoneOf);
  if (risk === null || (goal !== undefined && whyWorse(configuration, change, zoneOf, { scribes: goal }) === null))
    return null;
  return `after the change, ${risk}; choose other zones, or make the change with \`members add\`, \`replace\` or \`remove\`, and --allow-zone-risk`;
}
