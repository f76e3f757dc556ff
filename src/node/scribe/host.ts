/**
 * A scribe is split into a host and a log. The host owns the resources: the journal with its lock, the
 * kept segments, the budget of disk space, the certificates and the port. It knows nothing of terms, votes or leaders.
 * Those belong to the log (log.ts), which uses the host's resources through the interface in log-host.ts. There is
 * one log for shard 0, and one for each shard of a named machine (shards.ts).
 *
 * node.ts starts a scribe in three stages: it opens the host, attaches shard 0, and calls `listen` to answer peers.
 * After any of these stages, `close` releases everything in a fixed order: the logs stop answering, the connections
 * close, pending blob writes finish, and the journal closes. The journal must close last, because its lock on the
 * directory also protects the blobs.
 */

import type { Alarm } from '../../base/alarms/alarms.ts';
import { systemClock } from '../../base/clock.ts';
import { allEnded } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { type Logger, silentLogger } from '../../base/log.ts';
import { retry } from '../../base/shortage.ts';
import { onAssertionFailure } from '../../core/assert.ts';
import { scribeTiming } from '../../core/timing.ts';
import { addressOf } from '../../net/address.ts';
import { selectTransport } from '../../net/links/transport/select.ts';
import type { Listener, Transport } from '../../net/links/transport/transport.ts';
import { checkHost } from '../../net/listen.ts';
import { openServerSecurity } from '../../net/rpc/server-options.ts';
import type { OpenedSecurity, Security, SharingSecurity } from '../../net/security.ts';
import { openSharedPort, type PortShare, type SharedPort } from '../../net/shared-port.ts';
import type { History } from '../../net/status/event-history.ts';
import { hostStatus } from '../../net/status/process-status.ts';
import { processTimes } from '../../net/status/threads.ts';
import { BlobDisk } from '../../storage/blobs/blob-files.ts';
import { assertUncut } from '../../storage/cut-mark.ts';
import { deviceOf } from '../../storage/device.ts';
import { Journal, type JournalIdentity, type JournalOptions, type RecoveryReport } from '../../storage/journal.ts';
import { CLUSTER_SUBLOG } from '../../storage/journal-types.ts';
import { assertFinished } from '../../storage/unfinished-restore.ts';
import { ReadServer } from './blobs/native-reads.ts';
import type { DiskRequests } from './client-connection.ts';
import { DiskBudget, FreeSpaceMeter } from './disk-budget.ts';
import { DiskProber } from './disk-prober.ts';
import { DiskTimer } from './disk-timer.ts';
import { type JournalRoutes, routeJournalEvents } from './journal-events.ts';
import type { HostedLog, LogHost, OtherShards, StatusOfHost } from './log-host.ts';
import type { SharedJournal } from './log-store.ts';
import { ScribeMetrics } from './metrics.ts';
import type { ScribeNodeOptions } from './options.ts';
import { TimeSignal } from './time-signal.ts';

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
  hasFailed = false;
  /** The calls of `ScribeHost.whenDurable` that wait. */
  readonly waiters = new Set<{ readonly writeSequence: number; end(error?: unknown): void }>();
  /** Called after each measurement of the free space, once the scribe listens. */
  measured: () => void = () => {};
  #resolveFailure: (error: unknown) => void = () => {};

  constructor({ directory, logger = silentLogger }: HostOptions) {
    this.logger = logger;
    this.metrics = new ScribeMetrics(systemClock, logger);
    this.meter = new FreeSpaceMeter(directory, systemClock, () => {
      for (const log of this.logs.values()) log.spaceMeasured();
      this.measured();
    });
    this.failure = new Promise((resolve) => {
      this.#resolveFailure = resolve;
    });
  }

  spaceChanged(): void {
    void this.meter.measure();
  }

  durable(writeSequence: number): void {
    for (const waiter of this.waiters) if (waiter.writeSequence <= writeSequence) waiter.end();
  }

  failed(error: unknown): void {
    this.hasFailed = true;
    for (const waiter of this.waiters) waiter.end(error);
    this.#resolveFailure(error);
  }
}

/** What `ScribeHost.open` prepares for the constructor. */
interface Opened {
  readonly certificates: OpenedSecurity;
  /** The port that the host has opened itself. Null if a node has opened the port, or if the transport `uws` will. */
  readonly ownPort: SharedPort | null;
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
  readonly readServer: ReadServer | null;
  readonly transport: Transport;
  readonly security: Security;
  readonly diskRequests: DiskRequests;
  readonly metrics: ScribeMetrics;
  readonly logger: Logger;
  readonly timeSignal = new TimeSignal();
  /** What shard 0 reports about the other shards. node.ts replaces this once the cluster has a named machine. */
  shards: OtherShards = { status: () => ({}), whyNotReady: () => null };
  /** Resolves with the error if the journal fails, a log's write fails, or an assertion fails. */
  readonly failed: Promise<unknown>;
  readonly #options: HostOptions;
  readonly #certificates: OpenedSecurity;
  readonly #observers: Observers;
  readonly #journal: Journal;
  readonly #device: string | null;
  readonly #removeAssertionHandler: () => void;
  readonly #ownPort: SharedPort | null;
  /** For each log that answers on the port: its listener, and its history, which takes samples. */
  readonly #served = new Map<number, { readonly listener: Listener; readonly history: History }>();
  readonly #closing = new AbortController();
  /** The work that `close` must wait for. */
  readonly #working = new Set<Promise<void>>();
  #port: number;

  private constructor(options: HostOptions, { certificates, ownPort, transport, observers, journal, prober }: Opened) {
    this.#ownPort = ownPort;
    this.#options = options;
    this.#certificates = certificates;
    this.#observers = observers;
    this.#journal = journal;
    this.#device = deviceOf(options.directory);
    this.#port = ownPort?.port ?? options.port;
    this.identity = journal.identity;
    this.directory = options.directory;
    this.report = journal.report;
    this.blobDisk = new BlobDisk(options.directory, journal.identity.clusterId);
    this.budget = new DiskBudget(observers.meter, journal, this.blobDisk);
    this.readServer = transport.acceptsNative ? new ReadServer(options.directory, journal.identity.clusterId) : null;
    this.transport = transport;
    this.security = certificates.security;
    this.metrics = observers.metrics;
    this.logger = observers.logger;
    this.failed = observers.failure;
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
      // The transport `uws` may be unusable, which is likewise a bad option.
      if (options.transport === 'uws') await selectTransport('uws', certificates.security, 'scribe', options.share);
      return await ScribeHost.#openDisk(options, { certificates, observers });
    } catch (error) {
      observers.meter.stop();
      certificates.release();
      throw error;
    }
  }

  static async #openDisk(
    options: HostOptions,
    opened: Pick<Opened, 'certificates' | 'observers'>,
  ): Promise<ScribeHost> {
    const journal = await openJournal(options, opened.observers);
    const { security } = opened.certificates;
    let ownPort: SharedPort | null = null;
    try {
      const { clusterId, scribeId } = journal.identity;
      opened.observers.metrics.alarms.nameServer(`scribe ${scribeId}`);
      security.credentials?.checkServes({ clusterId, role: 'scribe', id: scribeId });
      const prober = new DiskProber(options.directory);
      await prober.clean();
      // A machine may be created at any time, so even a scribe with a port of its own shares it among its shards.
      if (options.share === undefined && options.transport !== 'uws') {
        checkHost(options.host, 'this scribe', security);
        ownPort = await openSharedPort(options, 'scribe');
      }
      const share = options.share ?? ownPort?.scribe;
      const transport = await selectTransport(options.transport ?? 'auto', security, 'scribe', share);
      return new ScribeHost(options, { ...opened, ownPort, transport, journal, prober });
    } catch (error) {
      await ownPort?.close();
      await journal.close();
      throw error;
    }
  }

  get journal(): SharedJournal {
    return this.#journal;
  }

  /**
   * `host:port` on which this scribe listens. If the option `port` is 0, the operating system picks a port, and this
   * address may show port 0 until `listen` has resolved.
   */
  get address(): string {
    return addressOf(this.#options.host, this.#port);
  }

  get reachedAt(): string {
    return this.#options.advertise ?? this.address;
  }

  /** Aborted when `close` begins, or the scribe halts. No further log may start then. */
  get closing(): AbortSignal {
    return this.#closing.signal;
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

  /** Stops one log for good, and resolves when it no longer uses the port or the disk. The other logs go on. */
  async detach(sublog: number): Promise<void> {
    const log = this.#observers.logs.get(sublog);
    const served = this.#served.get(sublog);
    this.#observers.logs.delete(sublog);
    this.#served.delete(sublog);
    served?.history.stop();
    log?.halt();
    await log?.disconnect(true);
    await served?.listener.close();
    await log?.close();
  }

  /** Makes `close` wait for `work`, which must not reject, and must end soon after `closing` is aborted. */
  beforeClosing(work: Promise<void>): Promise<void> {
    this.#working.add(work);
    return work.then(() => void this.#working.delete(work));
  }

  /**
   * Resolves when a record that was written in this tick is durable. Rejects if the scribe fails or closes first,
   * because on a full disk the record may never become durable.
   */
  whenDurable(writeSequence: number): Promise<void> {
    const { waiters } = this.#observers;
    return new Promise((resolve, reject) => {
      const end = (error?: unknown): void => {
        waiters.delete(waiter);
        if (error === undefined) resolve();
        else reject(error);
      };
      const waiter = { writeSequence, end };
      waiters.add(waiter);
      if (this.closing.aborted) end(this.closing.reason);
    });
  }

  /** Returns a transport on this scribe's port for another shard than 0. Rejects with BAD_OPTION if there is none. */
  async transportFor(shard: number): Promise<Transport> {
    const share: PortShare | undefined = this.#options.share ?? this.#ownPort?.scribe;
    if (share === undefined)
      throw new ScriptoriumError(
        'BAD_OPTION',
        'the transport uws cannot serve the shards of named machines; restart this scribe with the transport auto or ws',
      );
    return await selectTransport(this.#options.transport ?? 'auto', this.security, 'scribe', share.forShard(shard));
  }

  /** Lets an attached log answer on the port, and starts to sample its load into `history`. */
  async serve(sublog: number, log: HostedLog, history: History): Promise<void> {
    const listener = await log.acceptAt({ host: this.#options.host, port: this.#port });
    this.#served.set(sublog, { listener, history });
    this.#port = listener.port;
    this.closing.throwIfAborted();
    log.listening();
    history.sample(
      () => log.commitIndex,
      this.metrics.syncs,
      () => log.sample(),
    );
  }

  fail(error: unknown): void {
    this.#observers.failed(error);
  }

  /** After a failed assertion, the scribe's state in memory cannot be trusted. */
  #assertionFailed(error: Error): void {
    this.logger.error({ error: error.message, stack: error.stack }, 'an assertion failed; this scribe stops');
    this.halt(error);
  }

  /** The rest of the shutdown is left to the code that awaits `failed`, which calls `close`. */
  halt(error: Error): void {
    this.fail(error);
    this.#closing.abort(error);
    for (const log of this.#observers.logs.values()) {
      try {
        log.halt();
      } finally {
        log.disconnect().catch(() => {}); // `close` calls `disconnect` again, and reports any error
      }
    }
    void this.#ownPort?.close();
  }

  /**
   * Lets the log of shard 0 answer on the port, and starts the periodic measurements.
   * Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION.
   */
  async listen(log: HostedLog): Promise<void> {
    await this.serve(CLUSTER_SUBLOG, log, this.metrics.history);
    const listeningSince = systemClock.now();
    this.#observers.measured = () => this.budget.prepareSegments(systemClock.now() - listeningSince);
    this.budget.remeasure();
    const { durabilityWarning } = this.#journal.stats();
    if (durabilityWarning !== null)
      this.logger.warn({ durabilityWarning }, 'a power cut may take acknowledged writes from this disk');
    const { scribeId, storageUuid } = this.identity;
    this.logger.debug({ scribeId, storageUuid, address: this.address, recovery: this.report }, 'scribe listens');
  }

  status(): StatusOfHost {
    const { zone, peerCount, hasWorker } = this.#options;
    const peers = this.#options.listedPeers?.() ?? [];
    const awaitedShards = this.#options.awaitedShards?.() ?? [];
    const stats = this.#journal.stats();
    return {
      ...(zone !== undefined && { zone }),
      ...(peers.length > 0 && { peers }),
      ...(peerCount !== undefined && { peerCount }),
      ...(hasWorker === true && { hasWorker }),
      ...(awaitedShards.length > 0 && { awaitedShards }),
      freeBytes: this.#observers.meter.freeBytes,
      disk: { fileSystem: stats.fileSystem, device: this.#device },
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
   * @param isPlanned - Whether the scribe was told to stop. Unless it has failed, it then says goodbye to the workers.
   */
  async close(isPlanned = false): Promise<void> {
    this.#removeAssertionHandler();
    this.#closing.abort(new ScriptoriumError('CLOSED', 'this scribe is stopping'));
    for (const waiter of this.#observers.waiters) waiter.end(this.closing.reason);
    const logs = [...this.#observers.logs.values()];
    const served = [...this.#served.values()];
    try {
      for (const log of logs) log.halt();
      this.#observers.meter.stop();
      for (const { history } of served) history.stop();
      await allEnded(logs.map((log) => log.disconnect(isPlanned && !this.#observers.hasFailed)));
      await allEnded(served.map(({ listener }) => listener.close()));
      await Promise.all(this.#working);
      await this.#ownPort?.close();
      await allEnded(logs.map((log) => log.close()));
      await this.readServer?.close();
      await this.#journal.close();
    } finally {
      this.#certificates.release();
    }
  }

  #answerDiskRequests(prober: DiskProber): DiskRequests {
    const timer = new DiskTimer(this.directory);
    return {
      usage: () => {
        const { blockBytes: bytes, syncs, freeSegments } = this.#journal.stats();
        const stages = { fsync: this.metrics.syncs.histogram() };
        return { ...processTimes(), written: { bytes, syncs }, freeSegments, stages };
      },
      measureDisk: () => timer.measure(),
      probeDisk: () => prober.probe(),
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
    reservesWhenShared: true,
    ...(identity !== undefined && { identity }),
    ...(allowBuffered !== undefined && { allowBuffered }),
    ...writing,
    ...routeJournalEvents(routes),
  };
  assertFinished(directory);
  assertUncut(directory);
  return retry(() => Journal.open(journalOptions));
}
