/** What the servers of a node are started with. It is plain data, so that it can be sent to a thread. */
import type { MachineOptions } from '../node/machine/host.ts';
import type { BareWorkerOptions } from '../node/worker/options.ts';
import type { ArchiveOptions } from '../ops/archive/service/open.ts';

/** Where a node keeps its log, how it finds the others, and what it runs. */
export interface NodeSettings
  extends Pick<
    BareWorkerOptions,
    | 'zone'
    | 'leaderZone'
    | 'electionTimeoutMillis'
    | 'leaseMillis'
    | 'snapshotLogBytes'
    | 'retainLogBytes'
    | 'maxBatchBytes'
    | 'maxBatchesInFlight'
  > {
  /**
   * Where this node keeps its copy of the log. It is made if it is missing. An empty one is filled by the peers before it votes.
   * @defaultValue none, which only a node without a scribe may have
   */
  readonly directory?: string | undefined;
  /**
   * `host:port` at which the others reach this node, spelt as in their `peers`.
   * @defaultValue the peer that is called like this host; without peers, a free port of 127.0.0.1
   */
  readonly address?: string | undefined;
  /**
   * `host:port` to listen on.
   * @defaultValue `address` if that is a loopback address, otherwise its port on all interfaces
   */
  readonly listen?: string | undefined;
  /**
   * The addresses of all nodes that have a scribe, with or without this one. The first start needs all of them. To grow, start
   * all nodes with the longer list.
   * @defaultValue none: a cluster of one
   */
  readonly peers?: readonly string[] | undefined;
  /**
   * At least 32 random bytes, as from `openssl rand -hex 32`, the same on all nodes. All certificates are made from it, so its
   * holder can do everything. White space around it does not count.
   * @defaultValue none, which only a cluster of one on a loopback address may have: every user of this machine can then connect
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * A scribe keeps the log and votes. A worker runs the state machine, takes calls, and may lead.
   * @defaultValue both
   */
  readonly roles?: readonly ('scribe' | 'worker')[] | undefined;
  /**
   * The state machine.
   * @defaultValue none, which only a node without a worker may have
   */
  readonly machine?: MachineOptions | undefined;
  /**
   * A copy of the cluster's history in an S3 bucket or a folder.
   * @defaultValue none, unless the log names one
   */
  readonly archive?: ArchiveOptions | undefined;
  /**
   * The ids of the earlier clusters in `archive`. Without them a new cluster does not begin empty, since all disks may have been lost.
   */
  readonly startEmptyBeside?: readonly string[] | undefined;
  /**
   * Start even if the file system has no direct I/O (O_DIRECT), such as tmpfs.
   * @defaultValue false
   */
  readonly allowBuffered?: boolean | undefined;
  /**
   * For tests: when named logs flush their records from memory to data blobs.
   * @internal
   */
  readonly flushing?: { readonly flushBytes?: number; readonly flushMillis?: number } | undefined;
}
