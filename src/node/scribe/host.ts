/**
 * A scribe is split into a host and a log. The host owns the resources: the journal with its lock and its settings, the
 * kept segments, the budget of disk space, the certificates and the port. It knows nothing of terms, votes or leaders.
 * Those belong to the log (log.ts), which uses the host's resources through the interface in log-host.ts. The design
 * allows several logs on one host, but a scribe currently runs only one.
 *
 * node.ts starts a scribe in three stages: it opens the host, attaches a log, and calls `listen` to open the port.
 * After any of these stages, `close` releases everything in a fixed order: the logs stop answering, the connections
 * close, pending blob writes finish, and the journal closes. The journal must close last, because its lock on the
 * directory also protects the blobs.
 */

import type { Alarm } from '../../base/alarms/alarms.ts';
import { systemClock } from '../../base/clock.ts';
import { type Logger, silentLogger } from '../../base/log.ts';
import { retry } from '../../base/shortage.ts';
import { onAssertionFailure } from '../../core/assert.ts';
import { scribeTiming } from '../../core/timing.ts';
import { addressOf } from '../../net/address.ts';
import { selectTransport } from '../../net/links/transport/select.ts';
import type { Transport } from '../../net/links/transport/transport.ts';
import { openServerSecurity } from '../../net/rpc/server-options.ts';
import { SettingsLease } from '../../net/rpc/settings.ts';
import type { OpenedSecurity, Security, SharingSecurity } from '../../net/security.ts';
import { hostStatus } from '../../net/status/process-status.ts';
import { processTimes } from '../../net/status/threads.ts';
import { BlobDisk } from '../../storage/blobs/blob-files.ts';
import { assertUncut } from '../../storage/cut-mark.ts';
import { deviceOf } from '../../storage/device.ts';
import { Journal, type JournalIdentity, type JournalOptions, type RecoveryReport } from '../../storage/journal.ts';
import { assertFinished } from '../../storage/unfinished-restore.ts';
import type { DiskRequests } from './client-connection.ts';
import { DiskBudget, FreeSpaceMeter } from './disk-budget.ts';
import { DiskProber } from './disk-prober.ts';
import { DiskTimer } from './disk-timer.ts';
import { type JournalRoutes, routeJournalEvents } from './journal-events.ts';
import type { HostedLog, LogHost, StatusOfHost } from './log-host.ts';
import type { SharedJournal } from './log-store.ts';
import { ScribeMetrics } from './metrics.ts';
import type { ScribeNodeOptions } from './options.ts';

type HostOptions = SharingSecurity<ScribeNodeOptions>;

/**
 * How many free segments the journal keeps for reuse. Under full load, the log compaction after a snapshot frees about
 * this many. Reusing a segment is cheaper than making a new one, which must be filled with zeros and needs an extra
 * fsync.
 */
const FREE_SEGMENTS = 16;
/**
 * How long an append may wait for the disk to provide the next segment. Votes and status requests wait behind the
 * append, so the scribe then refuses the append, and the leader sends it again.
 */
const MAX_SPACE_WAIT_MILLIS = 50;

/**
 * The receivers of the journal's events. They are created before the journal, which can report events while it opens.
 */
class Observers implements JournalRoutes {
  readonly logs = new Map<number, HostedLog>();
  readonly logger: Logger;
  readonly metrics: ScribeMetrics;
  readonly meter: FreeSpaceMeter;
  /** Resolves with the first error that `failed` is called with. */
  readonly failure: Promise<unknown>;
  #resolveFailure: (error: unknown) => void = () => {};

  constructor({ directory, logger = silentLogger }: HostOptions) {
    this.logger = logger;
    this.metrics = new ScribeMetrics(systemClock, logger);
    this.meter = new FreeSpaceMeter(directory, systemClock, () => {
      for (const log of this.logs.values()) log.spaceMeasured();
    });
    this.failure = new Promise((resolve) => {
      this.#resolveFailure = resolve;
    });
  }

  spaceChanged(): void {
    void this.meter.measure();
  }

  failed(error: unknown): void {
    this.#resolveFailure(error);
  }
}

/** What `ScribeHost.open` prepares for the constructor. */
interface Opened {
  readonly certificates: OpenedSecurity;
  readonly transport: Transport;
  readonly observers: Observers;
  readonly journal: Journal;
  readonly prober: DiskProber;
}

export class ScribeHost implements LogHost {
  readonly identity: JournalIdentity;
  readonly directory: string;
  /** What recovery found in the directory. */
  readonly report: RecoveryReport;
  readonly blobDisk: BlobDisk;
  readonly budget: DiskBudget;
  readonly transport: Transport;
  readonly security: Security;
  readonly diskRequests: DiskRequests;
  readonly metrics: ScribeMetrics;
  readonly logger: Logger;
  /** Resolves with the error if the journal fails, a log's write fails, or an assertion fails. */
  readonly failed: Promise<unknown>;
  readonly #options: HostOptions;
  readonly #certificates: OpenedSecurity;
  readonly #observers: Observers;
  readonly #journal: Journal;
  readonly #settings: SettingsLease;
  readonly #device: string | null;
  readonly #removeAssertionHandler: () => void;
  #address: string;
  #closePort = async (): Promise<void> => {};

  private constructor(options: HostOptions, { certificates, transport, observers, journal, prober }: Opened) {
    this.#options = options;
    this.#certificates = certificates;
    this.#observers = observers;
    this.#journal = journal;
    this.#device = deviceOf(options.directory);
    this.#address = addressOf(options.host, options.port);
    this.identity = journal.identity;
    this.directory = options.directory;
    this.report = journal.report;
    this.blobDisk = new BlobDisk(options.directory, journal.identity.clusterId);
    this.budget = new DiskBudget(observers.meter, journal, this.blobDisk.folder);
    this.transport = transport;
    this.security = certificates.security;
    this.metrics = observers.metrics;
    this.logger = observers.logger;
    this.failed = observers.failure;
    this.#settings = new SettingsLease({
      names: ['maxBlockBytes', 'blocksInFlight'],
      apply: (override) => journal.limitBlocks(override),
      clock: systemClock,
      log: this.logger,
    });
    this.diskRequests = this.#answerDiskRequests(prober);
    this.#removeAssertionHandler = onAssertionFailure((error) => this.#assertionFailed(error));
  }

  /** Opens the certificates, locks the directory and recovers the journal. If it rejects, nothing stays open. */
  static async open(options: HostOptions): Promise<ScribeHost> {
    const observers = new Observers(options);
    const certificates = await openServerSecurity(options);
    try {
      // Called only to validate the timing options, so that bad options are refused before the directory is touched.
      scribeTiming(options, 0);
      const transport = await selectTransport(
        options.transport ?? 'auto',
        certificates.security,
        'scribe',
        options.share,
      );
      return await ScribeHost.#openDisk(options, { certificates, transport, observers });
    } catch (error) {
      observers.meter.stop();
      certificates.release();
      throw error;
    }
  }

  static async #openDisk(options: HostOptions, opened: Omit<Opened, 'journal' | 'prober'>): Promise<ScribeHost> {
    const journal = await openJournal(options, opened.observers);
    try {
      const { clusterId, scribeId } = journal.identity;
      opened.observers.metrics.alarms.nameServer(`scribe ${scribeId}`);
      opened.certificates.security.credentials?.checkServes({ clusterId, role: 'scribe', id: scribeId });
      const prober = new DiskProber(options.directory);
      await prober.clean();
      return new ScribeHost(options, { ...opened, journal, prober });
    } catch (error) {
      await journal.close();
      throw error;
    }
  }

  get journal(): SharedJournal {
    return this.#journal;
  }

  /**
   * `host:port` on which this scribe listens. If the option `port` is 0, the operating system picks a port, and this
   * address shows port 0 until `listen` has resolved.
   */
  get address(): string {
    return this.#address;
  }

  get reachedAt(): string {
    return this.#options.advertise ?? this.#address;
  }

  get alarms(): readonly Alarm[] {
    return [...this.metrics.alarms.list(), ...(this.security.credentials?.alarms ?? [])];
  }

  /** Returns the id of each sublog in the journal. */
  sublogs(): readonly number[] {
    return this.#journal.sublogs();
  }

  attach(sublog: number, log: HostedLog): void {
    this.#observers.logs.set(sublog, log);
  }

  fail(error: unknown): void {
    this.#observers.failed(error);
  }

  /**
   * Stops the scribe from answering, because after a failed assertion its in-memory state cannot be trusted. The rest
   * of the shutdown is left to the code that awaits `failed`, which calls `close`.
   */
  #assertionFailed(error: Error): void {
    this.fail(error);
    this.logger.error({ error: error.message, stack: error.stack }, 'an assertion failed; this scribe stops');
    for (const log of this.#observers.logs.values()) {
      try {
        log.halt();
      } finally {
        log.disconnect().catch(() => {}); // `close` calls `disconnect` again, and reports any error
      }
    }
  }

  /**
   * Opens the port, and starts the periodic measurements. All connections go to `log`, because the protocol has no way
   * to address one of several logs.
   * Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION.
   */
  async listen(log: HostedLog): Promise<void> {
    const listener = await log.acceptAt({ host: this.#options.host, port: this.#options.port });
    this.#closePort = () => listener.close();
    this.#address = addressOf(listener.host, listener.port);
    log.listening();
    this.metrics.history.sample(
      () => log.commitIndex,
      this.metrics.syncs,
      () => log.sample(),
    );
    this.budget.remeasure();
    const { durabilityWarning } = this.#journal.stats();
    if (durabilityWarning !== null)
      this.logger.warn({ durabilityWarning }, 'a power cut may take acknowledged writes from this disk');
    const { scribeId, storageUuid } = this.identity;
    this.logger.debug({ scribeId, storageUuid, address: this.#address, recovery: this.report }, 'scribe listens');
  }

  status(): StatusOfHost {
    const { zone, listedPeers } = this.#options;
    const stats = this.#journal.stats();
    return {
      ...(zone !== undefined && { zone }),
      ...(listedPeers !== undefined && { peers: listedPeers() }),
      freeBytes: this.#observers.meter.freeBytes,
      disk: { fileSystem: stats.fileSystem, device: this.#device },
      ...this.#settings.status,
      directIo: stats.directIo,
      writeMode: stats.writeMode,
      written: { bytes: stats.blockBytes, syncs: stats.syncs },
      noSpace: stats.noSpace,
      shortage: stats.shortage,
      repaired: stats.repaired,
      alarms: this.alarms,
      history: this.metrics.history.status(),
      host: hostStatus(this.security),
      durabilityWarning: stats.durabilityWarning,
    };
  }

  /**
   * Stops the attached logs, closes the port, writes out what is pending and unlocks the directory. Calling it again is
   * harmless. Rejects with JOURNAL_FAILED if a write has failed.
   */
  async close(): Promise<void> {
    this.#removeAssertionHandler();
    const logs = [...this.#observers.logs.values()];
    try {
      for (const log of logs) log.halt();
      this.#observers.meter.stop();
      this.metrics.history.stop();
      for (const log of logs) await log.disconnect();
      await this.#closePort();
      this.#settings.stop();
      for (const log of logs) await log.close();
      await this.#journal.close();
    } finally {
      this.#certificates.release();
    }
  }

  #answerDiskRequests(prober: DiskProber): DiskRequests {
    const timer = new DiskTimer(this.directory);
    return {
      usage: () => {
        const { blockBytes: bytes, syncs } = this.#journal.stats();
        return { ...processTimes(), written: { bytes, syncs }, stages: { fsync: this.metrics.syncs.histogram() } };
      },
      measureDisk: () => timer.measure(),
      probeDisk: () => prober.probe(),
      override: (settings, leaseMillis) => this.#settings.override(settings, leaseMillis),
      keepSettings: (settings) => this.#settings.keep(settings),
    };
  }
}

/** Locks the directory and recovers the journal. Throws if a restore or a repair has left the directory unusable. */
function openJournal(options: HostOptions, routes: JournalRoutes): Promise<Journal> {
  const { directory, identity, allowBuffered, writing } = options;
  const journalOptions: JournalOptions = {
    directory,
    freeSegments: FREE_SEGMENTS,
    maxSpaceWaitMillis: MAX_SPACE_WAIT_MILLIS,
    ...(identity !== undefined && { identity }),
    ...(allowBuffered !== undefined && { allowBuffered }),
    ...writing,
    ...routeJournalEvents(routes),
  };
  assertFinished(directory);
  assertUncut(directory);
  return retry(() => Journal.open(journalOptions));
}
