/** The cluster that a run writes to and checks: one of its own, or one that somebody else runs. */

import type { Access } from '../../net/security.ts';
import { Client } from '../../node/client/client.ts';
import type { Finished } from '../cluster/command.ts';
import type { Caller } from './store-access.ts';
import type { FaultRecord, Timeline } from './timeline.ts';

/** Counts by what they count, in words. They show that the run did what it claims to have tried. */
export type Stats = Readonly<Record<string, number>>;

/** How clients reach a cluster. */
export interface Servers {
  /** Addresses. */
  readonly workers: readonly string[];
  /** Addresses of the workers' HTTP ports, if they are known. */
  readonly http?: readonly string[];
  readonly access: Access;
  /** The directory with the certificates, if the cluster needs any. */
  readonly tls: string | undefined;
  /** If applications embed the servers: a way to call through them. */
  throughApplications?(): Caller;
}

/** The caller with this number in a workload. Each second one calls through the applications, if there are any. */
export const callerOf = async (servers: Omit<Servers, 'access'>, number: number): Promise<Caller> =>
  (number % 2 === 1 ? servers.throughApplications?.() : undefined) ??
  (await Client.connect({ workers: servers.workers, tls: servers.tls }));

export interface Target extends Servers {
  readonly clusterFile: string;
  /** Part of every key. No key of somebody else may have it. */
  readonly prefix: string;
  /** The run goes on until there were so many faults. */
  readonly minFaults: number;
  /**
   * Lets a chapter pass, and resolves to its fault. `served` resolves when some more writes are acknowledged, and
   * `isValid` when the chapters before have been read again and checked.
   */
  phase(timeline: Timeline, served: () => Promise<void>, isValid: () => Promise<boolean>): Promise<FaultRecord | null>;
  /** If it has an archive: restores that into a new cluster, which runs until `check` has ended. */
  restore?(check: (restored: Servers) => Promise<void>): Promise<Stats>;
  /** Runs `verify` near the scribes, so that their logs need not come here. */
  verify?(): Promise<Finished>;
  /** If it outlives the run: resolves when `status` would end with 0. */
  healthy?(): Promise<void>;
  stats?(): Stats;
  end(): Promise<void>;
}
