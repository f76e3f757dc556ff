/**
 * The interfaces between the two parts of a scribe. The host (host.ts) owns the disk and the port. The log (log.ts)
 * runs the replication protocol on them. Neither file imports the other.
 *
 * The log calls the host through `LogHost`. That interface lets the log write its own records and ask for space, but
 * not close the journal, change its settings, or listen to its events. The host calls the log through `HostedLog`, to
 * pass on the journal's events, and to take the log through the stages of startup and shutdown.
 */

import type { Logger } from '../../base/log.ts';
import type { Index } from '../../core/types.ts';
import type { Listener, Transport } from '../../net/links/transport/transport.ts';
import type { Security } from '../../net/security.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { BlobDisk } from '../../storage/blobs/blob-files.ts';
import type { JournalIdentity } from '../../storage/journal-types.ts';
import type { ReadServer } from './blobs/native-reads.ts';
import type { DiskRequests } from './client-connection.ts';
import type { DiskBudget } from './disk-budget.ts';
import type { JournalListener } from './journal-events.ts';
import type { SharedJournal } from './log-store.ts';
import type { ScribeMetrics } from './metrics.ts';
import type { TimeSignal } from './time-signal.ts';

export type StatusOfShards = Pick<ScribeStatus, 'shard' | 'cluster' | 'shards'>;

/** What a log's status says about the other shards of the scribe (shards.ts). */
export interface OtherShards {
  status(): StatusOfShards;
  /** Returns why another shard keeps the scribe from being ready; null if none does. */
  whyNotReady(): string | null;
}

/** The part of a scribe's status that describes its disk and its process, and no particular log. */
export type StatusOfHost = Pick<
  ScribeStatus,
  | 'zone'
  | 'peers'
  | 'peerCount'
  | 'hasWorker'
  | 'awaitedShards'
  | 'freeBytes'
  | 'disk'
  | 'directIo'
  | 'writeMode'
  | 'written'
  | 'noSpace'
  | 'shortage'
  | 'repaired'
  | 'alarms'
  | 'history'
  | 'host'
  | 'durabilityWarning'
>;

/** What a log may use of its host. */
export interface LogHost {
  readonly identity: JournalIdentity;
  readonly directory: string;
  readonly journal: SharedJournal;
  readonly blobDisk: BlobDisk;
  readonly budget: DiskBudget;
  /** Null if the addon serves none of this scribe's links. */
  readonly readServer: ReadServer | null;
  readonly transport: Transport;
  readonly security: Security;
  /**
   * The `host:port` at which others reach this scribe. If the operating system chooses the port, the port number is 0
   * until the scribe is listening.
   */
  readonly reachedAt: string;
  /** Answers client requests that concern the whole disk rather than a particular log. */
  readonly diskRequests: DiskRequests;
  readonly metrics: ScribeMetrics;
  readonly logger: Logger;
  readonly timeSignal: TimeSignal;
  readonly shards: OtherShards;
  /** Returns the label of the log's shard, such as `seats/3`. Absent for shard 0. */
  label?(): string;
  /** Returns the quota that the log's machine sets, if it sets one. Absent for shard 0. */
  quotaBytes?(): number | undefined;
  /**
   * Registers `log` under the number `sublog`. The host then passes the journal's events to the log, and stops the log
   * when the host closes.
   */
  attach(sublog: number, log: HostedLog): void;
  /** Reports that a write of the log has failed permanently. If the log is shard 0, the scribe must be stopped. */
  fail(error: unknown): void;
  /** Stops all logs of the scribe from answering at once, and fails the scribe with `error`. */
  halt(error: Error): void;
  status(): StatusOfHost;
}

/** The methods that a host calls on a log. */
export interface HostedLog extends JournalListener {
  /** The last entry that is known to be committed. */
  readonly commitIndex: Index;
  /** Listens at this address with the host's transport, and handles the connections that arrive there. */
  acceptAt(place: { readonly host: string; readonly port: number }): Promise<Listener>;
  /** Called once, when the port is open and `reachedAt` is final. */
  listening(): void;
  /** Called every few seconds while the port is open, so that the log can sample the leader's commit index. */
  sample(): void;
  /** Called after each measurement of free disk space, so at least every few seconds while the port is open. */
  spaceMeasured(): void;
  /** The first stage of a shutdown: the log stops answering messages, and starts no new work. */
  halt(): void;
  /** The second stage: closes the links to peers and clients, which ends their uploads. A planned stop says goodbye. */
  disconnect(saysGoodbye?: boolean): Promise<void>;
  /** The last stage: resolves when the log no longer reads or writes the disk. */
  close(): Promise<void>;
}
