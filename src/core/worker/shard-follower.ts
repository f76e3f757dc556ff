/**
 * Makes the members of a shard follow the voters of shard 0 (R35). Each shard has its own log, and so needs its own
 * membership changes. But operators, lists of peers and spares change only shard 0. The leader of every other shard
 * reads shard 0's committed voters from the scribes, and steers towards them with ordinary changes, one at a time.
 *
 * A shard does not replay shard 0's changes, because it may have missed several, and their scribes may be gone. It
 * compares its members with the newest voters only. In the order of urgency:
 * 1. It corrects the address of a scribe that has moved.
 * 2. It cancels an addition that shard 0 has overtaken, or that is stuck while another step could be taken.
 * 3. It adds a missing voter, if possible in the place of a surplus voter.
 * 4. It removes a surplus voter. A surplus voter that answers stays until no voter is missing.
 * 5. It takes over the quorum sizes.
 *
 * The shard also takes over the archive's setting from shard 0.
 *
 * A scribe's knowledge of shard 0 may be old. So each step writes the index of the voters that it follows into the
 * shard's configuration, and no later leader follows older voters.
 *
 * This file is pure. src/node/worker/placement/follower-driver.ts collects the observations and requests the changes.
 */
import {
  archivesTo,
  isStable,
  keepsStore,
  type MembershipChange,
  planChange,
  type QuorumChoice,
} from '../membership.ts';
import { isNonVoter, membersOf } from '../quorum.ts';
import type { ArchiveSetting, Configuration, Index, ScribeMember, StorageUuid, Voters } from '../types.ts';
import type { AnsweringScribe } from './observation.ts';
import type { Decision } from './reconciler.ts';

/** How long a joining scribe may copy nothing before it makes way for another step. Doubles with each such setback. */
const STALLED_MILLIS = 20_000;
/** How long a joining scribe may be silent before it makes way for another step. */
const SILENT_MILLIS = 3000;

/** The committed voters of shard 0, and the entry of shard 0's log that holds them. */
export interface Goal {
  readonly index: Index;
  readonly voters: Voters;
  /** The archive's setting in that entry; absent if there is no archive. */
  readonly archive?: ArchiveSetting | undefined;
}

export interface ShardObservation {
  /** The newest configuration in the leader's log. */
  readonly configuration: Configuration;
  readonly isCommitted: boolean;
  /** The members to which the leader has a link. */
  readonly linked: ReadonlySet<StorageUuid>;
  /** The scribes that have answered for this shard. */
  readonly scribes: readonly Pick<AnsweringScribe, 'storageUuid' | 'address' | 'progress' | 'canStore'>[];
}

type Step = Extract<Decision, { change: unknown }>;

const wait = (why: string): Decision => ({ kind: 'wait', why });
const describe = ({ scribeId, address }: ScribeMember): string => `scribe ${scribeId} at ${address}`;
const find = (scribes: readonly ScribeMember[], { storageUuid }: ScribeMember): ScribeMember | undefined =>
  scribes.find((scribe) => scribe.storageUuid === storageUuid);
const without = (scribes: readonly ScribeMember[], others: readonly ScribeMember[]): ScribeMember[] =>
  scribes.filter((scribe) => find(others, scribe) === undefined);
const answerAt = ({ scribes }: ShardObservation, { storageUuid, address }: ScribeMember) =>
  scribes.find((scribe) => scribe.storageUuid === storageUuid && scribe.address === address);
const isAlive = ({ linked, scribes }: ShardObservation, { storageUuid }: ScribeMember): boolean =>
  linked.has(storageUuid) || scribes.some((scribe) => scribe.storageUuid === storageUuid);

export class ShardFollower {
  #goal: Goal | null = null;
  #joiner: { readonly storageUuid: StorageUuid; progress: number | undefined; progressAt: number } | null = null;
  /** How often the addition of each voter was cancelled because it was stuck. */
  readonly #setbacks = new Map<StorageUuid, number>();

  /** The newest voters of shard 0 that any scribe has reported; null if none has. */
  get goal(): Goal | null {
    return this.#goal;
  }

  /** Records what a scribe knows of shard 0. The newest report counts. */
  hear(goal: Goal): void {
    if (goal.index <= (this.#goal?.index ?? 0)) return;
    this.#goal = goal;
    for (const uuid of this.#setbacks.keys())
      if (!goal.voters.scribes.some(({ storageUuid }) => storageUuid === uuid)) this.#setbacks.delete(uuid);
  }

  /** Decides what the leader should do now. While the result is not `none`, call this every few seconds. */
  observe(seen: ShardObservation, now: number): Decision {
    const goal = this.#goal;
    if (goal === null || goal.index < (seen.configuration.followedIndex ?? 0)) return { kind: 'none' };
    const decision = moveTowards(goal.voters, seen) ?? this.#decide(goal.voters, seen, now);
    if (!('change' in decision)) return decision;
    if (!seen.isCommitted) return wait('the last change of the members is not committed yet');
    return { ...decision, change: { ...decision.change, followedIndex: goal.index } };
  }

  /** Returns the next change towards the archive of shard 0; null if none is needed, or none can be made now. */
  archiveChange(configuration: Configuration): MembershipChange | null {
    const goal = this.#goal;
    if (goal === null || goal.index < (configuration.followedIndex ?? 0) || !isStable(configuration)) return null;
    const wanted = goal.archive ?? null;
    if (wanted === null ? configuration.archive === undefined : archivesTo(configuration, wanted)) return null;
    const change = { kind: 'archive', archive: wanted, followedIndex: goal.index } as const;
    if (configuration.archive?.tiering !== true || keepsStore(configuration, wanted)) return change;
    // The shard can leave its store only when its cold data blobs are back on the scribes, which needs tiering off.
    const { tiering: _, ...archive } = configuration.archive;
    return { ...change, archive };
  }

  #decide(goal: Voters, seen: ShardObservation, now: number): Decision {
    const { configuration } = seen;
    const joiner = configuration.target?.scribes.find(({ storageUuid }) => isNonVoter(configuration, storageUuid));
    if (joiner !== undefined) return this.#watch(goal, seen, joiner, now);
    this.#joiner = null;
    if (configuration.outgoing !== undefined) return wait('a change of the members is under way');
    const step = this.#nextStep(goal, seen);
    if (step !== undefined) return step;
    const [missing] = without(goal.scribes, configuration.scribes);
    if (missing === undefined) return { kind: 'none' };
    const why =
      answerAt(seen, missing)?.canStore === false
        ? 'it has no space for this shard, or its disk has failed; make room, raise the quota, or replace that scribe'
        : 'it does not answer for this shard; start that scribe, or replace it';
    return wait(`${describe(missing)} is a voter of the cluster, but cannot be added to this shard: ${why}`);
  }

  /** Waits for the scribe that is joining, or cancels its addition. */
  #watch(goal: Voters, seen: ShardObservation, joiner: ScribeMember, now: number): Decision {
    const { storageUuid, scribeId } = joiner;
    const undo = (why: string): Step => ({
      kind: 'undo',
      change: { kind: 'remove', scribeId },
      what: `the addition of ${describe(joiner)} is cancelled, because ${why}`,
    });
    if (find(goal.scribes, joiner) === undefined) return undo('it is no longer a voter of the cluster');
    const progress = answerAt(seen, joiner)?.progress;
    if (this.#joiner?.storageUuid !== storageUuid) this.#joiner = { storageUuid, progress, progressAt: now };
    else if (progress !== undefined && progress !== this.#joiner.progress)
      Object.assign(this.#joiner, { progress, progressAt: now });
    const setbacks = this.#setbacks.get(storageUuid) ?? 0;
    const isSilent = !isAlive(seen, joiner);
    if (now - this.#joiner.progressAt < (isSilent ? SILENT_MILLIS : STALLED_MILLIS * 2 ** setbacks))
      return wait(`${describe(joiner)} is still copying the log of this shard`);
    const fault = isSilent ? 'does not answer' : 'has stopped copying';
    const { target: _, ...configuration } = seen.configuration;
    const scribes = seen.scribes.filter((scribe) => scribe.storageUuid !== storageUuid);
    if (!seen.isCommitted || this.#nextStep(goal, { ...seen, configuration, scribes }) === undefined)
      return wait(`${describe(joiner)} is being added to this shard, but ${fault}; repair that scribe, or replace it`);
    this.#setbacks.set(storageUuid, setbacks + 1);
    return undo(`it ${fault}, and holds up another change`);
  }

  /** Returns the most urgent step that the stable configuration allows. */
  #nextStep(goal: Voters, seen: ShardObservation): Step | undefined {
    const { configuration } = seen;
    const size = configuration.scribes.length;
    const setbacksOf = ({ storageUuid }: ScribeMember): number => this.#setbacks.get(storageUuid) ?? 0;
    const missing = without(goal.scribes, configuration.scribes);
    const newcomers = missing
      .filter((member) => answerAt(seen, member)?.canStore === true)
      .sort((one, other) => setbacksOf(one) - setbacksOf(other));
    const surplus = without(configuration.scribes, goal.scribes).sort(
      (one, other) => Number(isAlive(seen, one)) - Number(isAlive(seen, other)),
    );
    // Fixed quorum sizes fit only the goal's number of scribes. Majorities are safe for any other number.
    const quorumsFor = (count: number): QuorumChoice =>
      (count === goal.scribes.length ? goal.quorums : undefined) ?? 'majority';
    const removing = (voter: ScribeMember): Step => ({
      kind: 'remove',
      change: { kind: 'remove', scribeId: voter.scribeId, quorums: quorumsFor(size - 1) },
      what: `${describe(voter)} is removed, because it is no longer a voter of the cluster`,
    });
    const admitting = (member: ScribeMember): Step[] => [
      ...surplus.map(
        (voter): Step => ({
          kind: 'replace',
          change: { kind: 'replace', scribeId: voter.scribeId, member },
          what: `${describe(member)} replaces ${describe(voter)}`,
        }),
      ),
      {
        kind: 'add',
        change: { kind: 'add', member, quorums: quorumsFor(size + 1) },
        what: `${describe(member)} is added`,
      },
      // If one surplus voter has the newcomer's name and another has its address, no single step can admit the newcomer.
      ...surplus.filter(({ address }) => address === member.address).map(removing),
    ];
    const isBurden = (voter: ScribeMember): boolean => !isAlive(seen, voter) && size > goal.scribes.length;
    const quorums: Step = {
      kind: 'quorums',
      change: { kind: 'quorums', quorums: quorumsFor(size) },
      what: "the shard takes over the cluster's quorum sizes",
    };
    return [
      ...newcomers.filter((member) => setbacksOf(member) === 0).flatMap(admitting),
      ...surplus.filter((voter) => missing.length === 0 || isBurden(voter)).map(removing),
      ...newcomers.filter((member) => setbacksOf(member) > 0).flatMap(admitting),
      ...(missing.length + surplus.length === 0 ? [quorums] : []),
    ].find(({ change }) => planChange(configuration, change).kind === 'append');
  }
}

/**
 * Returns the step that gives a member the address that it has in shard 0. The leader also learns addresses from its
 * own links, and may be ahead of shard 0. So it takes an address only if the member answers there, or if the member is
 * silent and a voter that the shard lacks needs its present address.
 */
function moveTowards(goal: Voters, seen: ShardObservation): Step | undefined {
  for (const own of membersOf(seen.configuration)) {
    const member = find(goal.scribes, own);
    if (member === undefined || member.address === own.address) continue;
    const missing = without(goal.scribes, membersOf(seen.configuration));
    const isDisplaced = !isAlive(seen, own) && missing.some(({ address }) => address === own.address);
    if (answerAt(seen, member) === undefined && !isDisplaced) continue;
    const change: MembershipChange = { kind: 'replace', scribeId: own.scribeId, member };
    return { kind: 'replace', change, what: `scribe ${own.scribeId} has moved to ${member.address}` };
  }
  return undefined;
}
