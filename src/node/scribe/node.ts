/**
 * A scribe: the server that stores the log and votes. It never leads and runs no user code. This is the main file of
 * the folder, and `ScribeNode` is all that the rest of the package sees of a scribe. A scribe has two parts:
 * - The host (host.ts) owns the resources: the journal, the free space (disk-budget.ts), the certificates and the port.
 * - The log (log.ts) owns the replicated state: term and vote, entries, links to peers, snapshots and other blobs.
 *   With named machines there is one log for each shard, and shards.ts opens and drops the logs beside shard 0.
 *
 * Most other files of the folder belong to the log. All of them run on one event loop:
 * - driver.ts runs the protocol core (src/core/scribe).
 * - log-store.ts stores the core's state in the journal.
 * - space-queue.ts protects the core from a full disk.
 * - blobs/ stores and repairs blobs.
 * - retention/ drops old entries and snapshots.
 * - client-connection.ts answers requests.
 *
 * A scribe starts by locking its directory and recovering the log, and only then accepts links. So it never answers a
 * peer before it knows its own vote. A start that fails leaves nothing open.
 */

import type { Alarm } from '../../base/alarms/alarms.ts';
import { checkServerRuntime } from '../../base/runtime.ts';
import { scribeKey } from '../../core/messages.ts';
import type { Configuration, EntryId, ScribeMember } from '../../core/types.ts';
import type { Shortcut } from '../../net/links/links.ts';
import type { Security, SharingSecurity } from '../../net/security.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { CLUSTER_SUBLOG, type RecoveryReport } from '../../storage/journal-types.ts';
import { ScribeHost } from './host.ts';
import { ScribeLog } from './log.ts';
import type { ScribeMetrics } from './metrics.ts';
import { checkScribeOptions, type ScribeNodeOptions } from './options.ts';
import { ShardLoader } from './shard-loader.ts';

/** A scribe in this process: it keeps a copy of the log in one directory, and votes in elections. */
export class ScribeNode {
  /** `host:port` on which this scribe listens. */
  readonly address: string;
  /** What recovery found in the directory. */
  readonly report: RecoveryReport;
  /** @internal */
  readonly metrics: ScribeMetrics;
  /** Resolves with the error if the journal or an internal check fails. The scribe then acknowledges nothing more. */
  readonly failed: Promise<unknown>;
  /** @internal */
  readonly shortcut: Shortcut;
  readonly #host: ScribeHost;
  readonly #log: ScribeLog;
  readonly #loader: ShardLoader;
  #isStopPlanned = true;

  private constructor(host: ScribeHost, log: ScribeLog, loader: ShardLoader) {
    this.#loader = loader;
    this.shortcut = {
      key: scribeKey(host.identity.storageUuid),
      takes: (frame) => host.journal.offerToFastPath(CLUSTER_SUBLOG, frame),
      read: (ranges, into) => log.readDataBlobs(ranges, into),
    };
    this.address = host.address;
    this.report = host.report;
    this.metrics = host.metrics;
    this.failed = host.failed;
    this.#host = host;
    this.#log = log;
  }

  /**
   * Locks the directory, recovers its log and listens.
   * @throws BAD_OPTION, BAD_CERTIFICATE, PORT_IN_USE, NOT_FORMATTED, WRONG_IDENTITY, LOCKED, CORRUPT, UNCERTAIN_TAIL,
   * UNSUPPORTED_FORMAT, NO_DIRECT_IO, NO_SPACE, READ_ONLY, IO_ERROR, ADDRESS_UNAVAILABLE, NOT_BUILT.
   */
  static async start(options: SharingSecurity<ScribeNodeOptions>): Promise<ScribeNode> {
    checkScribeOptions(options);
    checkServerRuntime();
    const host = await ScribeHost.open(options);
    try {
      const log = await ScribeLog.open(CLUSTER_SUBLOG, host, options);
      const loader = await ShardLoader.open(host, log, options);
      await host.listen(log);
      await loader.start();
      return new ScribeNode(host, log, loader);
    } catch (error) {
      await host.close();
      throw error;
    }
  }

  /** Id of the cluster that the directory belongs to. */
  get clusterId(): string {
    return this.#host.identity.clusterId;
  }

  /** @internal */
  get security(): Security {
    return this.#host.security;
  }

  /**
   * The part of the status that is cheap enough to read whenever the scribe's state changes.
   * @internal
   */
  get summary(): {
    readonly configuration: Configuration;
    readonly settledVoters: readonly ScribeMember[];
    readonly alarms: readonly Alarm[];
  } {
    return {
      configuration: this.#log.configuration,
      settledVoters: this.#log.settledVoters,
      alarms: this.#host.alarms,
    };
  }

  /**
   * True if a leader has treated this scribe as a member at some time since the scribe started.
   * @internal
   */
  get hasFollowed(): boolean {
    return this.#log.hasFollowed;
  }

  /**
   * The last entry of shard 0 that the scribe knows to be committed, and whether any of its logs may give it a vote.
   * @internal
   */
  get past(): { readonly committed: EntryId; readonly mayHaveVoted: boolean } {
    const { committed, mayHaveVoted } = this.#log.past;
    return { committed, mayHaveVoted: mayHaveVoted || this.#loader.shards?.mayHaveVoted === true };
  }

  /** What `scriptorium status --json` shows of this scribe. */
  status(): ScribeStatus {
    return this.#log.status();
  }

  /**
   * The status of each shard of a named machine, with the shard's label.
   * @internal
   */
  shardStatuses(): readonly { readonly label: string; readonly status: ScribeStatus }[] {
    return this.#loader.shards?.statuses() ?? [];
  }

  /**
   * Makes `stop` look like a loss to the workers. Call it if the scribe stops because its node has failed.
   * @internal
   */
  omitGoodbye(): void {
    this.#isStopPlanned = false;
  }

  /**
   * Closes the links, writes out what is pending and unlocks the directory. Calling it again is harmless. The workers
   * learn that the stop is planned, and warn of this scribe's absence only after 30 s.
   * @throws JOURNAL_FAILED if a write has failed.
   */
  stop(): Promise<void> {
    return this.#host.close(this.#isStopPlanned);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
