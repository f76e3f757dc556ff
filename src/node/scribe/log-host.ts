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
import type { ScribeStatus, SettingsStatus } from '../../net/status/status.ts';
import type { BlobDisk } from '../../storage/blobs/blob-files.ts';
import type { JournalIdentity } from '../../storage/journal-types.ts';
import type { DiskRequests } from './client-connection.ts';
import type { DiskBudget } from './disk-budget.ts';
import type { JournalListener } from './journal-events.ts';
import type { SharedJournal } from './log-store.ts';
import type { ScribeMetrics } from './metrics.ts';

/** The part of a scribe's status that describes its disk and its process, and no particular log. */
export type StatusOfHost = SettingsStatus &
  Pick<
    ScribeStatus,
    | 'zone'
    | 'peers'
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
  /**
   * Registers `log` under the number `sublog`. The host then passes the journal's events to the log, and stops the log
   * when the host closes.
   */
  attach(sublog: number, log: HostedLog): void;
  /** Reports that a write of the log has failed permanently. The scribe must then be stopped. */
  fail(error: unknown): void;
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
  /** The second stage: closes the links to peers and clients, which ends their uploads. */
  disconnect(): Promise<void>;
  /** The last stage: resolves when the log no longer reads or writes the disk. */
  close(): Promise<void>;
}
