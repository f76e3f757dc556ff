/** Checks from the servers' statuses whether the whole cluster speaks a protocol version that a new feature needs. */
import { membersOf } from '../../core/quorum.ts';
import type { Configuration } from '../../core/types.ts';
import type { LinksStatus } from '../links/links.ts';
import { REMEMBERED_MILLIS } from '../links/older-workers.ts';
import type { ScribeStatus } from './status.ts';

/**
 * Returns a description of each server that is not known to speak `protocol`. These are:
 * - member scribes, voters or not, that speak an older version or have no status in `scribes`;
 * - workers that speak an older version, and are or recently were connected to a scribe or to the leader
 *   (older-workers.ts).
 */
export function serversLackingProtocol(
  protocol: number,
  configuration: Configuration,
  scribes: readonly Pick<ScribeStatus, 'storageUuid' | 'host' | 'links'>[],
  leader: LinksStatus,
): string[] {
  const members = membersOf(configuration).flatMap(({ scribeId, storageUuid, address }) => {
    const status = scribes.find((scribe) => scribe.storageUuid === storageUuid);
    if (status === undefined) return `scribe ${scribeId} at ${address} does not answer`;
    const spoken = status.host.protocol;
    return spoken < protocol ? `scribe ${scribeId} speaks ${spoken}` : [];
  });
  const workers = new Map<string, string>();
  for (const links of [...scribes.map((scribe) => scribe.links), leader])
    for (const { workerId, protocol: spoken, absentMillis } of links.olderWorkers) {
      if (spoken >= protocol) continue;
      const forgotten = `it stops counting in ${Math.ceil((REMEMBERED_MILLIS - (absentMillis ?? 0)) / 1000)} s`;
      const what = absentMillis === null ? `speaks ${spoken}` : `spoke ${spoken} and is absent (${forgotten})`;
      workers.set(workerId, `worker ${workerId} ${what}`);
    }
  return [...members, ...workers.values()];
}
