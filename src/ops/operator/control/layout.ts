/** Finds the zone of each scribe, and checks whether a membership change would make the loss of a zone more harmful. */
import type { MembershipChange } from '../../../core/membership.ts';
import { membersOf } from '../../../core/quorum.ts';
import { whyWorse, type ZoneOf } from '../../../core/zones.ts';
import { askEach, scribesAmong } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { zoneOf } from '../../../net/status/zones.ts';

/**
 * Returns a function that gives the zone of a scribe. It uses the scribe's own status. For a scribe that has not
 * answered, it uses the zone that a worker remembers.
 */
export const zonesAmong =
  (scribes: readonly ScribeStatus[], workers: readonly WorkerStatus[]): ZoneOf =>
  (storageUuid) => {
    const own = scribes.find((scribe) => scribe.storageUuid === storageUuid);
    if (own !== undefined) return zoneOf(own);
    return workers.map(({ scribeZones }) => scribeZones?.[storageUuid]).find((zone) => zone !== undefined);
  };

/** Returns a text that explains how `change` would make the loss of a zone more harmful, or null if it would not. */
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
