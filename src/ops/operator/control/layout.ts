/** Finds out in which zones the scribes are, and what a change of the members would do to that layout. */
import type { MembershipChange } from '../../../core/membership.ts';
import { membersOf } from '../../../core/quorum.ts';
import { whyWorse, type ZoneOf } from '../../../core/zones.ts';
import { askEach, scribesAmong } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { zoneOf } from '../../../net/status/zones.ts';

/** A scribe's own word counts. Of one that does not answer, workers may remember it. */
export const zonesAmong =
  (scribes: readonly ScribeStatus[], workers: readonly WorkerStatus[]): ZoneOf =>
  (storageUuid) => {
    const own = scribes.find((it) => it.storageUuid === storageUuid);
    if (own !== undefined) return zoneOf(own);
    return workers.map(({ scribeZones }) => scribeZones?.[storageUuid]).find((zone) => zone !== undefined);
  };

/** Says how the change makes the loss of a zone worse; null if it does not. */
export async function whyWorseLayout(
  access: Access,
  leader: WorkerStatus,
  change: MembershipChange,
): Promise<string | null> {
  const { configuration } = leader;
  const scribes = [...membersOf(configuration), ...('member' in change ? [change.member] : [])];
  const asked = await askEach([...new Set(scribes.map(({ address }) => address))], access);
  const zones = zonesAmong(
    scribesAmong(asked).map(({ status }) => status),
    [leader],
  );
  const why = whyWorse(configuration, change, zones);
  const unknown = scribes.filter(({ storageUuid }) => zones(storageUuid) === undefined).map(({ scribeId }) => scribeId);
  return why === null || unknown.length === 0 ? why : `${why} (the zone of ${unknown.join(', ')} is not known)`;
}
