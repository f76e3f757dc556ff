/**
 * Recognizes a cluster that has lost so many disks that waiting will not help. Its nodes run, and their blank disks wait
 * for a leader to make them members. Without this diagnosis, each node would report only that no worker leads.
 *
 * The remedy may lose writes, so the diagnosis must be certain. A host that is silent may always have a voter's disk.
 */
import { failureTolerance, votersOf } from '../../core/quorum.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { NO_LEADER_HEARD } from '../../node/scribe/readiness.ts';
import { type MetScribe, newestAmong } from '../operator/control/members.ts';
import type { Peer } from './forming.ts';
import type { Peering } from './peering.ts';

/** The answers of all hosts that may have a disk of the cluster. */
export interface Survey {
  readonly met: readonly MetScribe[];
  /** How many hosts have given no status, or are missing from the DNS name. */
  readonly silentCount: number;
}

export const isLed = ({ leader, notReady }: ScribeStatus): boolean => leader !== null && notReady !== NO_LEADER_HEARD;

/** Asks the listed peers, and the voters of the newest configuration that any answer shows. `own` counts as an answer. */
export async function survey(peering: Peering, clusterId: string, own: ScribeStatus): Promise<Survey> {
  const met: MetScribe[] = [{ address: own.address, status: own }];
  const asked = new Set([own.address]);
  const { others, unknownCount } = peering;
  for (;;) {
    const known: readonly Peer[] = [...others, ...votersOf(newestAmong(met)!)];
    const fresh = known.filter(({ address }) => !asked.has(address) && asked.add(address));
    if (fresh.length === 0) return { met, silentCount: asked.size - met.length + unknownCount };
    met.push(...(await peering.statusesAt(fresh, clusterId)));
  }
}

/** Returns a message for the operator if no quorum is left even if each silent host has a voter's disk; otherwise null. */
export function whyLost({ met, silentCount }: Survey): string | null {
  const configuration = newestAmong(met);
  if (configuration === null || configuration.index === 0 || met.some(({ status }) => isLed(status))) return null;
  const isFound = (uuid: string): boolean => met.some(({ status }) => status.storageUuid === uuid);
  if (failureTolerance(configuration, isFound) + silentCount >= 0) return null;
  const missing = votersOf(configuration).filter(({ storageUuid }) => !isFound(storageUuid));
  const lost = missing.filter(({ address }) => met.some((one) => one.address === address));
  return (
    `the disks of ${lost.map(({ scribeId }) => scribeId).join(', ')} are lost, and the other scribes cannot form a quorum. ` +
    'No new cluster is formed, because that would lose writes. Bring a lost disk back, or see docs/operating/lost-quorum.md'
  );
}
