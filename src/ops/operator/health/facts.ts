/**
 * The input of the health checker (checker.ts): one observation of a cluster. Also has helpers that its rules share.
 */

import { scribeKey, workerKey } from '../../../core/messages.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { ScribeMember } from '../../../core/types.ts';
import { isScribe, leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { HostStatus } from '../../../net/status/process-status.ts';
import type { DiskTimes, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { answered, type ClusterStatus } from '../monitor/cluster-status.ts';

export interface ClusterFacts {
  readonly cluster: ClusterStatus;
  /**
   * The measured speed of each scribe's disk, by scribe id. Absent if disks were not measured. Scribes that returned no
   * measurement are left out.
   */
  readonly diskTimes?: ReadonlyMap<string, DiskTimes>;
  /** The version and certificate of the process that runs the checker, if those are to be checked too. */
  readonly own?: HostStatus;
}

export type ServerStatus = ScribeStatus | WorkerStatus;

/** Returns the statuses of the scribes that have answered. */
export const scribesIn = ({ cluster }: ClusterFacts): readonly ScribeStatus[] => cluster.scribes.filter(answered);
export const leaderIn = ({ cluster }: ClusterFacts): WorkerStatus | null => leaderAmong(cluster.workers);
export const serversIn = (facts: ClusterFacts): readonly ServerStatus[] => [
  ...scribesIn(facts),
  ...facts.cluster.workers,
];

export const idOf = (server: ServerStatus): string => (isScribe(server) ? server.scribeId : server.workerId);
export const titleOf = (server: ServerStatus): string => `${isScribe(server) ? 'scribe' : 'worker'} ${idOf(server)}`;
/** Returns the fields that mark an alarm as being about this server. */
export const about = (server: ServerStatus): { readonly subject: string; readonly server: string } => ({
  subject: titleOf(server),
  server: titleOf(server),
});
/** Returns the key under which other servers list their link to this server. */
export const keyOf = (server: ServerStatus): string =>
  isScribe(server) ? scribeKey(server.storageUuid) : workerKey(server.incarnation);

export const membersIn = ({ configuration }: ClusterStatus): readonly ScribeMember[] =>
  configuration === null ? [] : membersOf(configuration);

/** Returns a scribe's address according to the configuration. It may differ from the address in the scribe's status. */
export const foundAt = (cluster: ClusterStatus, { storageUuid, address }: ScribeStatus): string =>
  membersIn(cluster).find((member) => member.storageUuid === storageUuid)?.address ?? address;

/**
 * Extracts the code from an error text such as `NO_SPACE: …`, or `behind: …` for a server that lags. The code is safe
 * to show, whereas the rest of the text may quote a user's command.
 */
export const codeOf = (error: string): string => /^(?:[A-Z_]{2,}|behind)(?=:)/.exec(error)?.[0] ?? 'unknown';
