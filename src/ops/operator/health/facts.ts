/** What the rules of the health checker examine: one look at a cluster, with some views of it. */

import { scribeKey, workerKey } from '../../../core/messages.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { ScribeMember } from '../../../core/types.ts';
import { isScribe, leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { HostStatus } from '../../../net/status/process-status.ts';
import type { DiskTimes, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { answered, type ClusterStatus } from '../monitor/cluster-status.ts';

export interface ClusterFacts {
  readonly cluster: ClusterStatus;
  /** By id of the scribe, if disks were measured. Those are missing that did not tell. */
  readonly diskTimes?: ReadonlyMap<string, DiskTimes>;
  /** The process that looks, if it is to be checked too. */
  readonly own?: HostStatus;
}

export type ServerStatus = ScribeStatus | WorkerStatus;

export const scribesIn = ({ cluster }: ClusterFacts): readonly ScribeStatus[] => cluster.scribes.filter(answered);
export const leaderIn = ({ cluster }: ClusterFacts): WorkerStatus | null => leaderAmong(cluster.workers);
export const serversIn = (facts: ClusterFacts): readonly ServerStatus[] => [
  ...scribesIn(facts),
  ...facts.cluster.workers,
];

export const idOf = (server: ServerStatus): string => (isScribe(server) ? server.scribeId : server.workerId);
export const titleOf = (server: ServerStatus): string => `${isScribe(server) ? 'scribe' : 'worker'} ${idOf(server)}`;
/** The subject of an alarm that is about this server. */
export const about = (server: ServerStatus): { readonly subject: string; readonly server: string } => ({
  subject: titleOf(server),
  server: titleOf(server),
});
export const keyOf = (server: ServerStatus): string =>
  isScribe(server) ? scribeKey(server.storageUuid) : workerKey(server.incarnation);

export const membersIn = ({ configuration }: ClusterStatus): readonly ScribeMember[] =>
  configuration === null ? [] : membersOf(configuration);

/** Where the cluster finds a scribe that answers. The scribe itself may give another address. */
export const foundAt = (cluster: ClusterStatus, { storageUuid, address }: ScribeStatus): string =>
  membersIn(cluster).find((member) => member.storageUuid === storageUuid)?.address ?? address;

/** The code of an error that a server tells as text. The rest may quote a command. */
export const codeOf = (error: string): string => /^(?:[A-Z_]{2,}|behind)(?=:)/.exec(error)?.[0] ?? 'unknown';
