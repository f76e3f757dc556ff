/**
 * The interface between a stress run (run.ts) and the cluster that it tests. own-cluster.ts, running-cluster.ts and
 * fleet/fleet-target.ts implement it.
 */

import type { Access } from '../../net/security.ts';
import { Client, type ClientOptions } from '../../node/client/client.ts';
import type { Finished } from '../cluster/command.ts';
import type { HostNames } from '../load/host-observer.ts';
import type { Caller } from './store-access.ts';
import type { FaultRecord } from './timeline.ts';

/** Counters for the report, keyed by their descriptions. They show which cases the run has actually exercised. */
export type Stats = Readonly<Record<string, number>>;

/** How clients reach a cluster. */
export interface Servers {
  /** The addresses of the workers. If hosts come and go, this array and `http` are updated in place. */
  readonly workers: readonly string[];
  /** Addresses of the workers' HTTP ports, if they are known. */
  readonly http?: readonly string[];
  /** Its field `shard` says which shard the clients use. */
  readonly access: Access;
  /** The directory with the certificates, if the cluster needs any. */
  readonly tls: string | undefined;
  /**
   * Present only for embedded nodes. Returns a client that sends its calls to the test applications in which the nodes
   * are embedded (cluster/node-main.ts), instead of connecting to the workers.
   */
  throughApplications?(shard?: number): Caller;
  /** Returns the address at which a scribe can be reached without the relay that injects its network faults. */
  readonly withoutRelay?: (address: string) => string;
}

/** Returns the same servers, as the clients of one shard reach them. */
export const inShard = <Given extends Servers>(servers: Given, shard: number): Given =>
  shard === 0 ? servers : { ...servers, access: { ...servers.access, shard } };

export const clientOptionsOf = ({ workers, tls, access }: Servers): ClientOptions => ({
  workers,
  tls,
  shard: access.shard,
});

/**
 * Connects the client with the given `number` in a workload. If the nodes are embedded, odd-numbered clients call
 * through the applications that embed them.
 */
export const callerOf = async (servers: Servers, number: number): Promise<Caller> =>
  (number % 2 === 1 ? servers.throughApplications?.(servers.access.shard) : undefined) ??
  (await Client.connect(clientOptionsOf(servers)));

export interface TargetFaults {
  /** The faults of one round. */
  readonly names: readonly string[];
  /** In each round, these faults come after all others. */
  readonly lastInRound?: readonly string[];
  /** The rough duration of each fault that takes much longer here than on a local cluster. */
  readonly typicalSeconds?: Readonly<Partial<Record<string, number>>>;
  /** True if a recovery may take over a minute: hosts reboot, or all workers of many shards start on one host. */
  readonly hasLongOutages?: boolean;
  /** Injects a fault and ends it. Resolves to a description of what was done. */
  inject(name: string, earlier: readonly FaultRecord[]): Promise<string>;
  /** Waits until there is a leader, and every server has the committed entries. */
  caughtUp(): Promise<void>;
}

export interface Target extends Servers {
  /** The flags that name the cluster to a command of `scriptorium`, without `--tls`. */
  readonly clusterFlags: readonly string[];
  /** The shards that run the state machine. Each gets its own instance of every workload. Default: shard 0. */
  readonly shards?: readonly number[];
  /** True if the key-value store shares its state machine with the named logs (records/machine.ts). */
  readonly isStoreShared?: boolean;
  /** Returns true while the load of records must slow down for the archive. */
  isArchiveBehind?(): boolean;
  /** A string that every key written by the run contains. Other users of the cluster must not have it in their keys. */
  readonly prefix: string;
  /** Absent if the run injects no faults, and only watches for outages. */
  readonly faults?: TargetFaults;
  /** The reasons why a run on this target shows less than the user may expect. */
  readonly doubts?: readonly string[];
  readonly hostNames?: HostNames;
  /** Restores the archive into a new cluster, and calls `check` on that cluster. Present only with an archive. */
  restore?(check: (restored: Servers) => Promise<void>): Promise<Stats>;
  /** Runs `scriptorium verify` for all shards on a host of the cluster, so that the logs need not be sent to this machine. */
  verify?(): Promise<Finished>;
  /**
   * Checks the state in which the run leaves the cluster. For a fleet, which outlives the run, `scriptorium status` must
   * report a healthy cluster. For embedded nodes, the voters must be exactly the listed nodes.
   */
  healthy?(): Promise<void>;
  /** Removes the run's data once its clients have closed, and checks the health again. Called only in a valid run. */
  cleanUp?(): Promise<void>;
  stats?(): Stats;
  end(): Promise<void>;
}
