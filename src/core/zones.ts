/**
 * Works out what the loss of one zone would do to the scribes' quorums. A zone is a label for servers that can fail
 * together. Zones do not affect how a quorum is counted. They are used only to refuse or report a risky choice of
 * scribes, and to prefer a safer choice.
 */
import { type MembershipChange, planChange } from './membership.ts';
import { quorumsOf } from './quorum.ts';
import type { Configuration, ScribeId, StorageUuid, Voters } from './types.ts';

/**
 * Returns a scribe's zone: null if the scribe has no label, and undefined if its label is unknown. In both cases, the
 * scribe counts as being alone in its zone.
 */
export type ZoneOf = (storageUuid: StorageUuid) => string | null | undefined;

/** A zone without which no leader can be elected. */
export interface ZoneRisk {
  readonly zone: string;
  readonly scribes: readonly ScribeId[];
  /**
   * How many scribes are missing for a vote quorum if this zone is lost. The commit quorum needs no separate check,
   * because it is never larger than the vote quorum.
   */
  readonly shortfall: number;
  /** True if the zone alone contains a commit quorum, so an acknowledged entry may exist only in this zone. */
  readonly commitsAlone: boolean;
}

/** Returns the zones without which no leader can be elected, the worst one first. */
export function risksOf(voters: Voters, zoneOf: ZoneOf): ZoneRisk[] {
  const { commit, vote } = quorumsOf(voters);
  const zones = new Set(voters.scribes.flatMap(({ storageUuid }) => zoneOf(storageUuid) ?? []));
  return [...zones]
    .map((zone) => {
      const scribes = voters.scribes.filter(({ storageUuid }) => zoneOf(storageUuid) === zone).map((it) => it.scribeId);
      const shortfall = vote - (voters.scribes.length - scribes.length);
      return { zone, scribes, shortfall, commitsAlone: scribes.length >= commit };
    })
    .filter(({ shortfall }) => shortfall > 0)
    .sort((one, other) => other.shortfall - one.shortfall);
}

export function describeRisk(voters: Voters, { zone, scribes, commitsAlone }: ZoneRisk): string {
  const { commit, vote } = quorumsOf(voters);
  const left = voters.scribes.length - scribes.length;
  const stops = `it takes ${commit} to commit and ${vote} to elect`;
  const loses = commitsAlone ? ', and acknowledged entries may be in that zone only' : '';
  const remaining = `${left} of ${voters.scribes.length} scribes are left`;
  return `without zone ${zone} (${scribes.join(', ')}), ${remaining}: ${stops}${loses}`;
}

/**
 * Returns a text that says how `change` would make the loss of a zone worse than it is now, or null if it would not.
 * An existing risk that does not grow is accepted, so that a bad layout can be fixed step by step. If the current
 * scribes have zone labels, adding an unlabelled scribe counts as worse, because it may share a zone with any of them.
 *
 * Also returns null if the change is already done, or would be refused for another reason.
 *
 * @param end - If the change is one step of several, the voters after the last step. They are checked in its place.
 */
export function whyWorse(
  configuration: Configuration,
  change: MembershipChange,
  zoneOf: ZoneOf,
  end?: Voters,
): string | null {
  const plan = planChange(configuration, change);
  if (plan.kind !== 'append') return null;
  const goal = end ?? plan.configuration.target ?? plan.configuration;
  const [before] = risksOf(configuration, zoneOf);
  const [after] = risksOf(goal, zoneOf);
  const isWorse =
    after !== undefined &&
    (before === undefined || after.shortfall > before.shortfall || (after.commitsAlone && !before.commitsAlone));
  if (isWorse) return describeRisk(goal, after);
  const zones = configuration.scribes.map(({ storageUuid }) => zoneOf(storageUuid));
  const isLabelled = !zones.includes(null) && zones.some((zone) => zone !== undefined);
  if (!isLabelled || !('member' in change) || zoneOf(change.member.storageUuid) !== null) return null;
  return `scribe ${change.member.scribeId} has no zone label, so it may share a zone with any other scribe`;
}
