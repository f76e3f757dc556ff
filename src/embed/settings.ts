/** The options of an embedded node's servers. They are plain data, so that they can be sent to the node's thread. */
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
   * The directory for this node's copy of the log. It is created if it is missing. A node with an empty directory
   * copies the log from its peers before it votes.
   * @defaultValue none, which only a node without a scribe may have
   */
  readonly directory?: string | undefined;
  /**
   * `host:port` at which other nodes reach this node, spelt as in their `peers`.
   * @defaultValue the peer that has this host's name; without peers, a free port of 127.0.0.1
   */
  readonly address?: string | undefined;
  /**
   * `host:port` to listen on.
   * @defaultValue `address` if that is a loopback address, otherwise its port on all interfaces
   */
  readonly listen?: string | undefined;
  /**
   * The addresses of all nodes that have a scribe. This node's own address is optional. The first start needs all these
   * nodes to run. To grow the cluster, start all nodes with the longer list.
   * @defaultValue none: a cluster of one
   */
  readonly peers?: readonly string[] | undefined;
  /**
   * At least 32 random bytes, as from `openssl rand -hex 32`, the same on all nodes. All certificates are derived from
   * the secret, so it gives full access to the cluster. White space around it is ignored.
   * @defaultValue none, which only a cluster of one on a loopback address may have: every user of this machine can then
   * connect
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
   * The ids of the earlier clusters in `archive`, to confirm that a new, empty cluster is wanted. Without them, a new
   * cluster refuses to start beside such an archive, because empty disks may mean that the data must be restored.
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
