/**
 * Membership changes (Raft §6), as pure functions from one configuration to the next. Each step is one log entry, which
 * takes effect as soon as it is appended. The leader appends a step only after the previous step is committed.
 *
 * A change from the scribes OLD to the scribes NEW has these steps:
 * 1. `{ scribes: OLD, target: NEW }`: the added scribes copy the log and have no vote. Skipped if none is added.
 * 2. `{ scribes: NEW, outgoing: OLD }`: the joint configuration. Every decision needs a quorum of both sets.
 * 3. `{ scribes: NEW }`: the change is complete.
 *
 * Every step lists NEW, so that another leader can complete the change.
 */
import { assert } from './assert.ts';
import { MAX_SCRIBES } from './limits.ts';
import { membersOf, whyNotQuorums } from './quorum.ts';
import { CHANGE_UNDER_WAY, isMachineChange, type MachineChange, machineFieldsOf, planMachines } from './shards.ts';
import type {
  ArchiveSetting,
  ArchiveWorker,
  Configuration,
  Plan,
  Quorums,
  ScribeId,
  ScribeMember,
  StorageUuid,
  Voters,
} from './types.ts';

/** Fixed quorum sizes, or a majority of however many scribes there are. */
export type QuorumChoice = Quorums | 'majority';

/** If the cluster uses fixed quorum sizes, `add` and `remove` must give new sizes for the new number of scribes. */
export type MembershipChange = (
  | { readonly kind: 'add'; readonly member: ScribeMember; readonly quorums?: QuorumChoice }
  /** Remove a scribe by name. If the scribe is still catching up, this cancels its addition. */
  | { readonly kind: 'remove'; readonly scribeId: ScribeId; readonly quorums?: QuorumChoice }
  /** Replace a scribe with a scribe on a new disk, which may keep the name (R26). Also changes a scribe's address. */
  | { readonly kind: 'replace'; readonly scribeId: ScribeId; readonly member: ScribeMember }
  | { readonly kind: 'quorums'; readonly quorums: QuorumChoice }
  /**
   * Set the archive, or turn it off with null. Once a cluster has had an archive, all its servers need protocol version
   * 19 or later, even after the archive is turned off.
   */
  | {
      readonly kind: 'archive';
      readonly archive: ArchiveSetting | null;
      /**
       * @internal Set only by the leader. The change then leaves the archive setting alone, and only updates the cold
       * mark (`Configuration.coldThrough`).
       */
      readonly coldThrough?: number;
      /** @internal Like `coldThrough`, but the change only updates `Configuration.archiveWorkers`. */
      readonly workers?: readonly ArchiveWorker[];
    }
  | MachineChange
) & {
  /** @internal Set only by a leader that follows shard 0. See `Configuration.followedIndex`. */
  readonly followedIndex?: number;
};

type VotersChange = Exclude<MembershipChange, { kind: 'archive' } | MachineChange>;

/** True if no change of the voters is in progress. */
export const isStable = (configuration: Configuration): boolean =>
  configuration.target === undefined && configuration.outgoing === undefined;

const sameMember = (left: ScribeMember, right: ScribeMember): boolean =>
  left.storageUuid === right.storageUuid && left.scribeId === right.scribeId;

const sameSet = (left: readonly ScribeMember[], right: readonly ScribeMember[]): boolean =>
  left.length === right.length && left.every((member) => right.some((other) => sameMember(member, other)));

/**
 * True if both quorum settings are the same. Undefined stands for `majority`. Fixed sizes never count as `majority`,
 * because only `majority` adapts to the number of scribes.
 */
const sameQuorums = (left: Quorums | undefined, right: Quorums | undefined): boolean =>
  left?.commit === right?.commit && left?.vote === right?.vote;

/** True if the voters already use the quorum sizes that the change asks for, or if the change names no sizes. */
export const decidesBy = ({ quorums }: Voters, change: MembershipChange): boolean =>
  !('quorums' in change) || change.quorums === undefined || sameQuorums(quorums, numbersOf(change.quorums));

const numbersOf = (choice: QuorumChoice): Quorums | undefined => (choice === 'majority' ? undefined : choice);

const voters = (scribes: readonly ScribeMember[], quorums: Quorums | undefined): Voters =>
  quorums === undefined ? { scribes } : { scribes, quorums };

/** True if the configuration's archive setting equals `wanted`. Null stands for "no archive". */
export const archivesTo = ({ archive }: Configuration, wanted: ArchiveSetting | null): boolean =>
  archive?.url === wanted?.url &&
  archive?.keyId === wanted?.keyId &&
  archive?.retentionDays === wanted?.retentionDays &&
  !archive?.tiering === !wanted?.tiering;

/** True if `wanted` names the same store and key as the current archive, so that archived data stays readable. */
export const keepsStore = ({ archive }: Configuration, wanted: ArchiveSetting | null): boolean =>
  archive !== undefined && archive.url === wanted?.url && archive.keyId === wanted.keyId;

/** Returns the fields about the archive and about restores, which a change of the voters must preserve. */
const archiveFieldsOf = ({
  archive,
  coldThrough,
  archiveWorkers,
  hadArchive,
  wasRestored,
}: Configuration): Partial<Configuration> => ({
  ...(archive && { archive }),
  ...(coldThrough !== undefined && { coldThrough }),
  ...(archiveWorkers && { archiveWorkers }),
  ...(hadArchive && { hadArchive }),
  ...(wasRestored && { wasRestored }),
});

/** Returns all fields that are not about the voters. */
const carriedOver = (configuration: Configuration): Partial<Configuration> => ({
  ...archiveFieldsOf(configuration),
  ...machineFieldsOf(configuration),
});

/** The configuration as if the cluster had never had an archive. */
export function withoutArchive(configuration: Configuration): Configuration {
  const { scribes, quorums, outgoing, target } = configuration;
  return {
    ...voters(scribes, quorums),
    ...(outgoing && { outgoing }),
    ...(target && { target }),
    ...machineFieldsOf(configuration),
  };
}

const refused = (reason: string): Plan => ({ kind: 'refused', reason });

/**
 * Returns the configuration with the scribe `member` moved to `member.address`. Returns null if that scribe is not a
 * member, or already has that address.
 */
export function withAddress<Known extends Configuration>(configuration: Known, member: ScribeMember): Known | null {
  if (!membersOf(configuration).some((one) => sameMember(one, member) && one.address !== member.address)) return null;
  const relocate = <Set extends Voters>(set: Set): Set => ({
    ...set,
    scribes: set.scribes.map((one) => (sameMember(one, member) ? member : one)),
  });
  const { outgoing, target } = configuration;
  return {
    ...relocate(configuration),
    ...(outgoing && { outgoing: relocate(outgoing) }),
    ...(target && { target: relocate(target) }),
  };
}

/**
 * If `change` only changes a scribe's address, returns the new configuration, and otherwise null. An address does not
 * affect votes, so it may change without a joint configuration, even during another change.
 */
const moved = (configuration: Configuration, change: MembershipChange): Configuration | null =>
  change.kind === 'replace' && change.scribeId === change.member.scribeId
    ? withAddress(configuration, change.member)
    : null;

/** Plans the first log entry of a membership change. Append it only after the current configuration is committed. */
export function planChange(configuration: Configuration, change: MembershipChange): Plan {
  if (isMachineChange(change)) return planMachines(configuration, change);
  if (change.kind === 'archive' && change.workers !== undefined)
    return planWorkers(configuration, change.archive, change.workers);
  if (change.kind === 'archive' && change.coldThrough !== undefined)
    return planEviction(configuration, change.archive, change.coldThrough);
  const plan =
    change.kind === 'archive' ? planArchive(configuration, change.archive) : planVoters(configuration, change);
  if (plan.kind !== 'append') return plan;
  const { followedIndex } = change;
  const followed = followedIndex !== undefined && { followedIndex };
  const kept = change.kind !== 'archive' && carriedOver(configuration);
  return { ...plan, configuration: { ...plan.configuration, ...kept, ...followed } };
}

/** Plans a change of the archive. The archive does not affect votes, so no joint configuration is needed. */
function planArchive(configuration: Configuration, archive: ArchiveSetting | null): Plan {
  if (!isStable(configuration)) return refused(CHANGE_UNDER_WAY);
  if (archivesTo(configuration, archive)) return { kind: 'same' };
  const now = { ...voters(configuration.scribes, configuration.quorums), ...machineFieldsOf(configuration) };
  if (archive === null) return { kind: 'append', configuration: { ...now, hadArchive: true } };
  const { archiveWorkers, ...kept } = keepsStore(configuration, archive) ? archiveFieldsOf(configuration) : {};
  // Turning tiering off is the operator's way to forget workers that have left for good.
  const forgets = configuration.archive?.tiering === true && !archive.tiering;
  const workers = archiveWorkers !== undefined && !forgets && { archiveWorkers };
  return { kind: 'append', configuration: { ...now, ...kept, ...workers, archive } };
}

const describeWorkers = (workers: readonly ArchiveWorker[] = []): string =>
  workers.map(({ workerId, incarnation, host }) => `${workerId} ${incarnation} ${host}`).join();

/** Plans a change of `archiveWorkers`. Like the cold mark, the list may change while the voters are changing. */
function planWorkers(
  configuration: Configuration,
  archive: ArchiveSetting | null,
  archiveWorkers: readonly ArchiveWorker[],
): Plan {
  if (!archivesTo(configuration, archive)) return refused("the archive's settings have changed");
  if (describeWorkers(configuration.archiveWorkers) === describeWorkers(archiveWorkers)) return { kind: 'same' };
  return { kind: 'append', configuration: { ...configuration, archiveWorkers } };
}

/**
 * Plans a change of the cold mark, `coldThrough`. Scribes may delete the data blobs whose ids are at most this mark,
 * because the archive holds them. The mark may move even while the voters are changing. A change of the voters can take
 * hours, and the disks could fill up if the mark had to wait that long.
 */
function planEviction(configuration: Configuration, archive: ArchiveSetting | null, coldThrough: number): Plan {
  if (!keepsStore(configuration, archive)) return refused('the cluster now uses a different archive');
  const { coldThrough: before = 0, ...rest } = configuration;
  if (coldThrough > before && !configuration.archive?.tiering) return refused('tiering is off');
  if (coldThrough === before) return { kind: 'same' };
  return { kind: 'append', configuration: { ...rest, ...(coldThrough > 0 && { coldThrough }) } };
}

/**
 * True if `change` only sets a scribe's address, the cold mark, the archive's workers or the named machines. Such a
 * change needs just one log entry, and does not disturb a change of the voters that is in progress.
 */
export const isSingleEntryChange = (configuration: Configuration, change: MembershipChange): boolean =>
  change.kind === 'archive'
    ? (change.coldThrough ?? change.workers) !== undefined
    : isMachineChange(change) || moved(configuration, change) !== null;

function planVoters(configuration: Configuration, change: VotersChange): Plan {
  const elsewhere = moved(configuration, change);
  if (elsewhere !== null) return { kind: 'append', configuration: elsewhere };
  const { outgoing, target } = configuration;
  const now = voters(configuration.scribes, configuration.quorums);
  const goal = goalOf(outgoing ?? now, change);
  const isGoal = (other: Voters): boolean =>
    typeof goal !== 'string' && sameSet(goal.scribes, other.scribes) && sameQuorums(goal.quorums, other.quorums);
  if (target !== undefined && change.kind === 'remove' && isJoining(configuration, change.scribeId)) {
    const keeps = decidesBy(now, change);
    return keeps
      ? { kind: 'append', configuration: now }
      : refused('the quorums cannot be changed while removing a scribe that is still joining; make two changes');
  }
  if (outgoing !== undefined || target !== undefined) {
    return isGoal(target ?? now) ? { kind: 'same' } : refused(CHANGE_UNDER_WAY);
  }
  if (isDone(now, change)) return { kind: 'same' };
  if (typeof goal === 'string') return refused(goal);
  return { kind: 'append', configuration: addsScribes(now, goal) ? { ...now, target: goal } : joint(now, goal) };
}

/**
 * Returns the next configuration of a change in progress. Null if there is no change, or if a new scribe still has to
 * copy the log. `caughtUp` says whether a scribe has done that.
 */
export function nextStep(
  configuration: Configuration,
  caughtUp: (storageUuid: StorageUuid) => boolean,
): Configuration | null {
  const { scribes, quorums, outgoing, target } = configuration;
  assert(outgoing === undefined || target === undefined, 'a configuration is in one phase of a change at a time');
  const now = voters(scribes, quorums);
  if (outgoing !== undefined) return { ...now, ...carriedOver(configuration) };
  if (target === undefined) return null;
  const ready = target.scribes.every(({ storageUuid }) => caughtUp(storageUuid) || holds(scribes, storageUuid));
  return ready ? { ...joint(now, target), ...carriedOver(configuration) } : null;
}

const joint = (outgoing: Voters, goal: Voters): Configuration => ({ ...goal, outgoing });

const holds = (set: readonly ScribeMember[], storageUuid: StorageUuid): boolean =>
  set.some((member) => member.storageUuid === storageUuid);

const addsScribes = ({ scribes }: Voters, goal: Voters): boolean =>
  goal.scribes.some((member) => !holds(scribes, member.storageUuid));

const isJoining = ({ scribes, target }: Configuration, scribeId: ScribeId): boolean =>
  target?.scribes.some((member) => member.scribeId === scribeId && !scribes.some((it) => sameMember(it, member))) ===
  true;

/** True if the voters are already as `change` asks. This happens when a client repeats a request that got no answer. */
function isDone(now: Voters, change: VotersChange): boolean {
  const { scribes } = now;
  if (!decidesBy(now, change)) return false;
  if (change.kind === 'quorums') return true;
  if (change.kind === 'remove') return !scribes.some(({ scribeId }) => scribeId === change.scribeId);
  const there = scribes.find((scribe) => sameMember(scribe, change.member));
  if (there?.address !== change.member.address) return false;
  if (change.kind === 'add' || change.scribeId === change.member.scribeId) return true;
  return !scribes.some(({ scribeId }) => scribeId === change.scribeId);
}

/** Returns the voters after the change, or the reason why the change is refused. */
function goalOf(from: Voters, change: VotersChange): Voters | string {
  const scribes = change.kind === 'quorums' ? from.scribes : scribesAfter(from.scribes, change);
  if (typeof scribes === 'string') return scribes;
  const said = change.kind === 'replace' ? undefined : change.quorums;
  if (said === undefined && from.quorums !== undefined && scribes.length !== from.scribes.length) {
    const { commit, vote } = from.quorums;
    return (
      `a commit quorum of ${commit} and a vote quorum of ${vote} were chosen for ${from.scribes.length} scribes: ` +
      `specify the quorums for ${scribes.length} scribes as part of this change, or switch to majorities`
    );
  }
  const quorums = said === undefined ? from.quorums : numbersOf(said);
  return (quorums && whyNotQuorums(quorums, scribes.length)) ?? voters(scribes, quorums);
}

/** Returns the scribes after the change, or the reason why the change is refused. */
function scribesAfter(
  scribes: readonly ScribeMember[],
  change: Exclude<VotersChange, { kind: 'quorums' }>,
): readonly ScribeMember[] | string {
  const leaving = change.kind === 'add' ? null : change.scribeId;
  if (leaving !== null && !scribes.some(({ scribeId }) => scribeId === leaving))
    return `no scribe is called ${leaving}`;
  const staying = scribes.filter(({ scribeId }) => scribeId !== leaving);
  if (change.kind === 'remove') return staying.length === 0 ? 'the last scribe cannot be removed' : staying;
  const { scribeId, storageUuid } = change.member;
  const known = scribes.find((scribe) => scribe.storageUuid === storageUuid);
  if (known !== undefined) return `the disk ${storageUuid} is a member already: ${known.scribeId} at ${known.address}`;
  if (staying.some((scribe) => scribe.scribeId === scribeId)) return `another scribe is called ${scribeId}`;
  const there = staying.find(({ address }) => address === change.member.address);
  if (there !== undefined) return `${there.address} is already the address of ${there.scribeId}`;
  if (staying.length >= MAX_SCRIBES) return `a cluster can have no more than ${MAX_SCRIBES} scribes`;
  return [...staying, change.member];
}
