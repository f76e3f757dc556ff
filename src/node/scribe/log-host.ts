/**
 * The contract between a scribe's host (host.ts) and a log that runs on it (log.ts). Neither imports the other.
 *
 * A log borrows the disk and the port through `LogHost`. It can write its own records and ask for space, but it cannot
 * close the journal, change its settings, or hear from it directly. The host drives the log through `HostedLog`: it
 * passes on what the journal reports, and takes the log through the stages of a start and of a shutdown.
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
  /** `host:port` at which others reach this scribe. If the system is to pick the port, it is 0 until the port is open. */
  readonly reachedAt: string;
  /** Answers those requests of a client that concern the disk, whichever log the client has connected to. */
  readonly diskRequests: DiskRequests;
  readonly metrics: ScribeMetrics;
  readonly logger: Logger;
  /** From now on the host passes the journal's reports to this log, and stops the log before it closes the journal. */
  attach(sublog: number, log: HostedLog): void;
  /** Reports that a write of the log has failed for good. The scribe must then be stopped. */
  fail(error: unknown): void;
  status(): StatusOfHost;
}

/** What a host asks of a log. */
export interface HostedLog extends JournalListener {
  /** The last entry that is known to be committed. */
  readonly commitIndex: Index;
  /** Has the host's transport listen at this place, and takes the connections that arrive there. */
  acceptAt(place: { readonly host: string; readonly port: number }): Promise<Listener>;
  /** Called once, when the port is open and `reachedAt` is final. */
  listening(): void;
  /** Called every few seconds while the port is open. */
  sample(): void;
  /** Called each time the free space was read, which is at least every few seconds while the port is open. */
  spaceMeasured(): void;
  /** The first stage of a shutdown: the log answers nothing more, and begins no more work. */
  halt(): void;
  /** The second stage: closes the links to peers and clients, which ends their uploads. */
  disconnect(): Promise<void>;
  /** The last stage: resolves when the log no longer reads or writes the disk. */
  close(): Promise<void>;
}
