/** The options of an embedded node's servers. They are plain data, so that they can be sent to the node's thread. */

import type { MachineOptions } from '../node/machine/host.ts';
import type { ScribeNodeOptions } from '../node/scribe/options.ts';
import type { BareWorkerOptions } from '../node/worker/options.ts';
import type { ArchiveOptions } from '../ops/archive/service/open.ts';

/** Where a node keeps its log, how it finds the others, and what it runs. */
export interface NodeSettings
  extends Pick<
      BareWorkerOptions,
      | 'zone'
      | 'leaderZone'
      | 'electionTimeoutMillis'
      | 'heartbeatMillis'
      | 'leaseMillis'
      | 'snapshotLogBytes'
      | 'retainLogBytes'
      | 'retainLogMillis'
      | 'maxBatchBytes'
      | 'maxBatchesInFlight'
      | 'spares'
      | 'replaceAfterMillis'
      | 'transport'
    >,
    Pick<ScribeNodeOptions, 'maxUnarchivedBytes' | 'maxLocalBytes'> {
  /**
   * The directory for this node's copy of the log. It is created if it is missing. A node with an empty directory
   * copies the log from its peers before it votes.
   * @defaultValue none; it is required unless the node has no scribe
   */
  readonly directory?: string | undefined;
  /**
   * `host:port` at which other nodes reach this node, written exactly as in their `peers`.
   * @defaultValue the entry of `peers` that has this host's name; without peers, a free port on 127.0.0.1
   */
  readonly address?: string | undefined;
  /**
   * `host:port` to listen on.
   * @defaultValue `address` if that is a loopback address, otherwise its port on all interfaces
   */
  readonly listen?: string | undefined;
  /**
   * The addresses of all nodes that have a scribe. You may leave out this node's own address. The cluster first forms
   * only when all nodes with a scribe are running. To grow the cluster, start all nodes with the longer list.
   * @defaultValue none: a cluster of one
   */
  readonly peers?: readonly string[] | undefined;
  /**
   * The number of voters, from 1 to 15, if `peers` is one DNS name that has an address for each node. The name is
   * resolved every 2 s. The cluster first forms only when the name has exactly this many addresses. Further nodes serve
   * calls as spares, and get a vote only in place of a voter that has gone. `address`, if given, must be an IP address;
   * by default it is the address of the name that belongs to this host.
   * @defaultValue none: each entry of `peers` is one node
   * @example await startNode({ directory: 'data', machine, tls: 'tls', peers: ['shop.svc:7101'], peerCount: 3 });
   */
  readonly peerCount?: number | undefined;
  /**
   * At least 32 random bytes, for example from `openssl rand -hex 32`. It must be the same on all nodes. All
   * certificates are derived from the secret, so it gives full access to the cluster. White space around it is ignored.
   * @defaultValue none. Without `tls` or `insecure`, all addresses must then be loopback addresses, and every user of
   * the host can connect.
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * While the secret is being changed: the old secret. The node then works with nodes and clients that have either
   * secret. Restart the nodes one by one with both secrets. When `scriptorium check` reports `droppable-secret`,
   * restart them one by one without this option. Requires `secret`.
   * @defaultValue none
   */
  readonly previousSecret?: string | Uint8Array | undefined;
  /**
   * The directory with this node's certificates, in place of `secret`. `scriptorium certificate node NAME` makes it,
   * with an authority whose key need not be on any server. The servers take their ids from the certificates.
   * @defaultValue none
   */
  readonly tls?: string | undefined;
  /**
   * Allows addresses other than loopback without `secret` or `tls`. Anyone who can reach a node can then read and
   * change everything.
   * @defaultValue false
   */
  readonly insecure?: boolean | undefined;
  /**
   * Forbids forming a new cluster. A node with an empty directory still joins the cluster of its peers. If all peers
   * are empty, they wait and say why, instead of starting with no data. Set it once the cluster has formed.
   * @defaultValue false
   */
  readonly neverForm?: boolean | undefined;
  /**
   * The size of the log's files in bytes: a multiple of 64 KiB from 16 MiB to 1 GiB. It applies when an empty directory
   * is formatted.
   * @defaultValue 64 MiB
   */
  readonly segmentBytes?: number | undefined;
  /**
   * How the scribe makes its writes durable. `auto` picks a mode that works on the disk. If another mode does not work,
   * the node fails with BAD_OPTION when it opens its log.
   * @defaultValue `auto`
   */
  readonly writeMode?: 'auto' | 'io_uring' | 'dsync' | 'fdatasync' | undefined;
  /**
   * The most bytes that the scribe combines into one write to the disk: 64 KiB to 4 MiB. A larger batch is written
   * alone.
   * @defaultValue 1 MiB
   */
  readonly maxBlockBytes?: number | undefined;
  /**
   * How many blocks the scribe may write to the disk at the same time: 1 to 64. It applies only with io_uring.
   * @defaultValue 4 blocks
   */
  readonly blocksInFlight?: number | undefined;
  /**
   * How long a block that is not full waits for more entries before it is written, in microseconds: 0 to 1000000.
   * @defaultValue 0 µs
   */
  readonly lingerMicros?: number | undefined;
  /**
   * How long to wait for another process to free the port and the directory, in milliseconds: 0 to 600000. A process
   * manager may start the new process before it stops the old one, as `pm2 reload` does. There is no wait if the holder
   * is known to be no such predecessor: this process, another instance of the application, or a program other than
   * Node.js. The start then fails with PORT_IN_USE or LOCKED, as it does when the time is over.
   * @defaultValue 30000 ms
   */
  readonly predecessorWaitMillis?: number | undefined;
  /**
   * A scribe keeps the log and votes. A worker runs the state machine, takes calls, and may lead.
   * @defaultValue both
   */
  readonly roles?: readonly ('scribe' | 'worker')[] | undefined;
  /**
   * The state machine.
   * @defaultValue none; it is required unless the node has no worker
   */
  readonly machine?: MachineOptions | undefined;
  /**
   * A copy of the cluster's history in an S3 bucket or a folder.
   * @defaultValue the archive that the cluster already uses, if any
   */
  readonly archive?: ArchiveOptions | undefined;
  /**
   * The ids of the earlier clusters whose data `archive` holds. Listing them confirms that you want a new, empty
   * cluster. Otherwise the new cluster refuses to start, because empty disks beside such an archive may mean that data
   * was lost and must be restored.
   */
  readonly startEmptyBeside?: readonly string[] | undefined;
  /**
   * Whether to start even on a file system without direct I/O (O_DIRECT), such as tmpfs.
   * @defaultValue false
   */
  readonly allowBuffered?: boolean | undefined;
  /**
   * For tests: the size and the age at which named logs flush their records from memory to data blobs.
   * @internal
   */
  readonly flushing?: { readonly flushBytes?: number; readonly flushMillis?: number } | undefined;
}
