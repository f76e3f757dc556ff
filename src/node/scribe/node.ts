/** A complete scribe: its journal, its protocol machine and its links, started and stopped together. */

import type { Alarm } from '../../base/alarms/alarms.ts';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import { checkServerRuntime } from '../../base/runtime.ts';
import { isNonVoter, membersOf, peerAddressesOf } from '../../core/quorum.ts';
import { scribeTiming } from '../../core/timing.ts';
import type { Configuration, EntryId, Index } from '../../core/types.ts';
import { addressOf } from '../../net/address.ts';
import { Links } from '../../net/links/links.ts';
import { selectTransport } from '../../net/links/transport/select.ts';
import type { Listener } from '../../net/links/transport/transport.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { advertisedBy, openServerSecurity } from '../../net/rpc/server-options.ts';
import { SettingsLease } from '../../net/rpc/settings.ts';
import type { OpenedSecurity, SharingSecurity } from '../../net/security.ts';
import { hostStatus } from '../../net/status/process-status.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { processTimes } from '../../net/status/threads.ts';
import { BlobFiles } from '../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../storage/blobs/object-store.ts';
import { assertUncut } from '../../storage/cut-mark.ts';
import { deviceOf, freeBytes } from '../../storage/device.ts';
import { Journal, type RecoveryReport } from '../../storage/journal.ts';
import { CLUSTER_SUBLOG, type JournalOptions } from '../../storage/journal-types.ts';
import { retry } from '../../storage/retry.ts';
import { assertFinished } from '../../storage/unfinished-restore.ts';
import type { ArchiveReport } from '../../wire/blob-protocol.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { BlobService } from './blobs/service.ts';
import { BlobStore } from './blobs/store.ts';
import { openClientConnection } from './client-connection.ts';
import { DiskProber } from './disk-prober.ts';
import { DiskTimer } from './disk-timer.ts';
import { ScribeDriver } from './driver.ts';
import { KnownWorkers } from './known-workers.ts';
import { JournalStore, recoverLog } from './log-store.ts';
import { ScribeMetrics } from './metrics.ts';
import { checkScribeOptions, type ScribeNodeOptions } from './options.ts';
import { Holds } from './retention/holds.ts';
import { LogStart, reaches } from './retention/log-start.ts';
import type { Unarchived } from './retention/plan.ts';
import { TimeSignal } from './time-signal.ts';
import { WorkerSearch } from './worker-search.ts';

/** What the blob store asks about the log. */
const factsOfLog = (driver: ScribeDriver, journal: Journal) => ({
  logStart: () => journal.sublog(CLUSTER_SUBLOG).logStart.index,
  tail: () => driver.core.tail.index,
  reached: () => reachedBy(driver.core),
  takes: (snapshot: Snapshot) => driver.core.takes(snapshot),
  has: (entry: EntryId) => {
    const log = journal.sublog(CLUSTER_SUBLOG);
    return entry.index <= log.logStart.index || (entry.index <= driver.core.durableTail.index && reaches(log, entry));
  },
  coldThrough: () => driver.core.peers.configuration.coldThrough ?? 0,
  loggedColdThrough: () => driver.core.configuration.configuration.coldThrough ?? 0,
  hasTiering: () => driver.core.peers.configuration.archive?.tiering === true,
});

/** The last entry that is both committed and on this disk. */
const reachedBy = ({ commit, durableTail }: ScribeDriver['core']): Index => Math.min(commit.index, durableTail.index);

const DEFAULT_MAX_UNARCHIVED_BYTES = 16 * 1024 ** 3;

/** How far the archive has come, as the leader has reported. It is not stored: after a restart, nothing counts as archived. */
class ArchiveMark implements Unarchived {
  readonly maxUnarchivedBytes: number;
  readonly #configuration: () => Configuration | undefined;
  #report: ArchiveReport | null = null;

  constructor(configuration: () => Configuration | undefined, maxUnarchivedBytes = DEFAULT_MAX_UNARCHIVED_BYTES) {
    this.#configuration = configuration;
    this.maxUnarchivedBytes = maxUnarchivedBytes;
  }

  get archived(): Index {
    const archive = this.#configuration()?.archive;
    if (archive === undefined) return Number.POSITIVE_INFINITY;
    return this.#report?.url === archive.url ? this.#report.index : 0;
  }

  /** The last report counts, even a lower one: the store may have lost objects. */
  readonly hear = (report: ArchiveReport): void => {
    this.#report = report;
  };
}

/** A scribe in this process: it keeps a copy of the log in one directory, and votes in elections. */
export class ScribeNode {
  /** `host:port` on which this scribe listens. */
  readonly address: string;
  readonly #reachedAt: string;
  readonly #zone: string | undefined;
  /** What recovery found in the directory. */
  readonly report: RecoveryReport;
  /** @internal */
  readonly metrics: ScribeMetrics;
  /** Resolves with the error when the journal has failed. The scribe acknowledges nothing after that (R30). */
  readonly failed: Promise<unknown>;
  readonly #journal: Journal;
  readonly #links: Links;
  readonly #listener: Listener;
  readonly #driver: ScribeDriver;
  readonly #blobs: BlobStore;
  readonly #logStart: LogStart;
  readonly #timing: Pick<ScribeStatus, 'electionTimeoutMillis' | 'maxLeaseMillis'>;
  readonly #timeSignal: TimeSignal;
  readonly #search: WorkerSearch;
  readonly #settings: SettingsLease;
  readonly #device: string | null;
  readonly #opened: OpenedSecurity;

  private constructor(parts: {
    directory: string;
    journal: Journal;
    links: Links;
    timeSignal: TimeSignal;
    listener: Listener;
    driver: ScribeDriver;
    blobs: BlobStore;
    logStart: LogStart;
    settings: SettingsLease;
    metrics: ScribeMetrics;
    call(workers: readonly string[]): void;
    failed: Promise<unknown>;
    timing: Pick<ScribeStatus, 'electionTimeoutMillis' | 'maxLeaseMillis'>;
    advertise: string | undefined;
    zone: string | undefined;
    opened: OpenedSecurity;
  }) {
    this.#journal = parts.journal;
    this.#links = parts.links;
    this.#timeSignal = parts.timeSignal;
    this.#listener = parts.listener;
    this.#driver = parts.driver;
    this.#blobs = parts.blobs;
    this.#logStart = parts.logStart;
    this.#settings = parts.settings;
    this.#device = deviceOf(parts.directory);
    this.metrics = parts.metrics;
    this.failed = parts.failed;
    this.#timing = parts.timing;
    this.report = parts.journal.report;
    this.address = addressOf(parts.listener.host, parts.listener.port);
    this.#reachedAt = parts.advertise ?? this.address;
    const { clusterId, storageUuid } = parts.journal.identity;
    this.#opened = parts.opened;
    this.#zone = parts.zone;
    this.#search = new WorkerSearch({
      access: { clusterId, security: parts.opened.security },
      storageUuid,
      address: this.#reachedAt,
      configuration: () => this.#driver.core.configuration,
      isLed: () => this.#driver.core.leader !== null,
      workers: () => this.#links.workers,
      known: new KnownWorkers(parts.directory, parts.metrics.alarms),
      call: parts.call,
    });
  }

  /**
   * Locks the directory, recovers its log and listens.
   * @throws BAD_OPTION, BAD_CERTIFICATE, PORT_IN_USE, NOT_FORMATTED, WRONG_IDENTITY, LOCKED, CORRUPT, UNCERTAIN_TAIL,
   * UNSUPPORTED_FORMAT, NO_DIRECT_IO, NO_SPACE, READ_ONLY, IO_ERROR, ADDRESS_UNAVAILABLE, NOT_BUILT.
   */
  static async start(options: SharingSecurity<ScribeNodeOptions>): Promise<ScribeNode> {
    checkScribeOptions(options);
    checkServerRuntime();
    const opened = await openServerSecurity(options);
    try {
      return await ScribeNode.#start(options, opened);
    } catch (error) {
      opened.release();
      throw error;
    }
  }

  static async #start(options: SharingSecurity<ScribeNodeOptions>, opened: OpenedSecurity): Promise<ScribeNode> {
    const log = options.logger ?? silentLogger;
    // Reject bad options before any file or port is opened.
    const { electionTimeoutMinMillis: electionTimeoutMillis, maxLeaseMillis } = scribeTiming(options, 0);
    const transport = await selectTransport(options.transport ?? 'auto', opened.security, 'scribe', options.share);
    const reachedAt = advertisedBy(options);
    let fail: (error: unknown) => void = () => {};
    const failed = new Promise<unknown>((resolve) => {
      fail = resolve;
    });
    let driver: ScribeDriver | null = null;
    let blobs: BlobStore | null = null;
    const mendSoon = (): void => blobs?.missed();
    let logStart: LogStart | null = null;
    const metrics = new ScribeMetrics(options.directory, systemClock, log);
    const holds = new Holds(systemClock);
    const archive = new ArchiveMark(() => driver?.core.configuration.configuration, options.maxUnarchivedBytes);
    const diskTimer = new DiskTimer(options.directory);
    const journalOptions: JournalOptions = {
      // Under full load, one snapshot frees about this many segments. A reused one needs no second flush and no zeros.
      freeSegments: 16,
      directory: options.directory,
      ...(options.identity === undefined ? {} : { identity: options.identity }),
      ...(options.allowBuffered === undefined ? {} : { allowBuffered: options.allowBuffered }),
      ...options.writing,
      onDurable: (ticket, micros) => {
        if (driver?.isGranted !== true) metrics.syncs.record(micros);
        driver?.durable(ticket, micros);
        logStart?.durable(ticket);
      },
      onDamage: (range) => {
        log.error({ ...range }, 'a batch is damaged on this disk; it is asked of the other scribes');
        metrics.history.note('fault', { detail: 'a batch is damaged on its disk' });
        driver?.damaged(range);
      },
      onSpace: (shortage) => {
        const why = shortage?.code === 'NO_SPACE' ? 'the disk is full' : 'no further file can be opened';
        if (shortage === null) log.info({}, 'there is room for the log again');
        else
          log.error(
            { error: shortage.message, code: shortage.code },
            `${why}; soon nothing new is stored until there is room`,
          );
        metrics.history.note('fault', { detail: shortage === null ? 'there is room for the log again' : why });
        void metrics.measureSpace();
      },
      onWaiting: (reason) => log.warn({ reason }, 'waiting for the disk before the log is read'),
      onFailure: (error) => {
        log.error({ error: error.message, code: error.code }, 'the journal failed; this scribe is silent from now on');
        metrics.history.note('fault', { detail: 'its journal failed' });
        driver?.stop();
        blobs?.halt();
        fail(error);
      },
    };
    assertFinished(options.directory);
    assertUncut(options.directory);
    const journal: Journal = await retry(() => Journal.open(journalOptions));
    let node: ScribeNode | null = null;
    let timeSignal: TimeSignal | null = null;
    let begun: Links | null = null;
    try {
      const { clusterId, scribeId, storageUuid } = journal.identity;
      metrics.alarms.nameServer(`scribe ${scribeId}`);
      opened.security.credentials?.checkServes({ clusterId, role: 'scribe', id: scribeId });
      const prober = new DiskProber(options.directory);
      await prober.clean();
      const settings = new SettingsLease({
        names: ['maxBlockBytes', 'blocksInFlight'],
        apply: (override) => journal.limitBlocks(override),
        clock: systemClock,
        log,
      });
      if (journal.sublogs().some((sublog) => sublog !== CLUSTER_SUBLOG))
        throw new ScriptoriumError(
          'UNSUPPORTED_FORMAT',
          `${options.directory} has more logs than a cluster's, as an earlier build has written them; start that build on it`,
        );
      const store = await ObjectStore.open(await BlobFiles.open(options.directory, clusterId));
      await store.recover();
      const links = new Links({
        transport,
        security: opened.security,
        clusterId,
        identity: { role: 'scribe', id: scribeId, key: storageUuid, address: reachedAt },
        alarms: metrics.alarms,
        log,
        clock: systemClock,
        configuration: () => driver?.core.configuration.configuration,
        copyFrames: false, // no copy is needed here: the journal copies received batches at once
        handlers: {
          linkUp: (from, peer) => {
            metrics.history.linkUp(from, peer);
            if (peer.role === 'worker') timeSignal?.tell(from);
            driver?.step({ kind: 'linkUp', from, peer });
            mendSoon();
          },
          linkDown: (from) => {
            metrics.history.linkDown(from);
            holds.left(from);
            driver?.step({ kind: 'linkDown', from });
            if (driver?.core.leader === null) metrics.readiness.forget();
          },
          message: (from, message) => {
            driver?.step({ kind: 'message', from, message });
            if (driver !== null) metrics.heard(driver.core);
            blobs?.heardLog();
            if (message.kind === 'read') holds.reads(from, message.prev.index);
            if (message.kind === 'readReply' && message.outcome === 'gone') mendSoon();
            if (message.kind === 'configurationNotice' && driver?.core.standing === 'unsure') mendSoon();
          },
          moving: (from) => driver?.step({ kind: 'moving', from }),
          client: (link, _client, protocol) =>
            openClientConnection(
              link,
              {
                blobs: new BlobService(blobs!),
                status: () => node?.status() ?? {},
                usage: () => {
                  const { blockBytes: bytes, syncs } = journal.stats();
                  return { ...processTimes(), written: { bytes, syncs }, stages: { fsync: metrics.syncs.histogram() } };
                },
                measureDisk: () => diskTimer.measure(),
                probeDisk: () => prober.probe(),
                override: (...wanted) => settings.override(...wanted),
                keepSettings: (wanted) => settings.keep(wanted),
              },
              protocol,
            ),
        },
      });
      begun = links;
      timeSignal = new TimeSignal(links);
      let peers: ReadonlySet<string> = new Set();
      let called: readonly string[] = [];
      const wantLinks = (): void => links.want(new Set([...peers, ...called]));
      const logStore = new JournalStore(journal);
      // The log is of no use without the code and the packs that it names. So a new scribe has them before it tells the leader
      // that it has the log: once it is a voter, the scribes that it replaces may go.
      const isJoining = (): boolean => driver !== null && isNonVoter(driver.core.peers.configuration, storageUuid);
      const awaitsCopies = (): boolean => blobs?.repair.hasCaughtUp === false && isJoining();
      driver = new ScribeDriver({
        store: logStore,
        start: await recoverLog(journal, store.atStart(journal.sublog(CLUSTER_SUBLOG).logStart.index)),
        timing: scribeTiming(options, journal.sublog(CLUSTER_SUBLOG).hardState.term),
        clock: systemClock,
        send: (to, message) => {
          if (message.kind !== 'appendReply' || !awaitsCopies()) return links.send(to, message);
          mendSoon();
          return true;
        },
        fastPath: {
          store: logStore,
          // Its replies could not be held back.
          linkTo: (leader) => (isJoining() ? null : links.nativeLinkTo(leader)),
          synced: (micros) => metrics.syncs.record(micros),
          moved: () => {
            logStart?.durable();
            blobs?.heardLog();
          },
        },
        want: (addresses) => {
          peers = addresses;
          wantLinks();
        },
        failed: (error) => fail(error),
        repaired: (from, to) => log.info({ from, to }, 'a damaged batch was repaired from another scribe'),
      });
      const running = driver;
      const start: LogStart = new LogStart({
        journal,
        log: logStore,
        store,
        driver,
        metrics,
        holds,
        archive,
        clock: systemClock,
        blobs: () => blobs!,
      });
      const others = () =>
        membersOf(running.core.peers.configuration).filter((member) => member.storageUuid !== storageUuid);
      const measured = async (): Promise<number> => (await freeBytes(options.directory)) ?? Number.POSITIVE_INFINITY;
      let newestId = store.proven.at(-1)?.id;
      blobs = new BlobStore({
        journal,
        labels: store,
        alarms: metrics.alarms,
        log,
        holds,
        archive,
        isJoining,
        access: { clusterId, security: opened.security },
        peers: () => (running.core.mayStore ? peerAddressesOf(running.core.peers.configuration, storageUuid) : null),
        enough: () => Math.max(1, others().length - storageOf(running.core.peers.configuration).quorum + 1),
        ...factsOfLog(running, journal),
        maxLocalBytes: options.maxLocalBytes,
        hasSpaceFor: (bytes) => start.hasSpaceFor(bytes),
        headroomBytes: async () => start.headroomForPacks(await measured()),
        freeBytes: async () => (await measured()) + store.files.folder.reservedBytes,
        damaged: () => metrics.history.note('fault', { detail: 'a blob is damaged on its disk' }),
        changed: (isFull) => {
          const newest = store.proven.at(-1);
          if (newest !== undefined && newest.id !== newestId)
            metrics.history.note('snapshot', { detail: `up to entry ${newest.snapshot.id.index}` });
          newestId = newest?.id;
          if (isFull && !running.stopped) journal.giveUpFreeSegments();
          start.moveUp();
        },
      });
      logStart = start;
      start.moveUp();
      blobs.heardLog();
      driver.damaged();
      const listener = await links.listen({ host: options.host, port: options.port });
      const call = (workers: readonly string[]): void => {
        called = workers;
        wantLinks();
      };
      const timing = { electionTimeoutMillis, maxLeaseMillis };
      const { advertise, zone } = options;
      node = new ScribeNode({
        directory: options.directory,
        journal,
        links,
        timeSignal,
        listener,
        driver,
        blobs,
        logStart,
        settings,
        metrics,
        call,
        failed,
        timing,
        advertise,
        zone,
        opened,
      });
      void metrics.start(running, () => {
        start.moveUp();
        blobs?.packs.measured(start.headroomForPacks(metrics.freeBytes ?? Number.POSITIVE_INFINITY));
      });
      const { durabilityWarning } = journal.stats();
      if (durabilityWarning !== null)
        log.warn({ durabilityWarning }, 'a power cut may take from this disk what was acknowledged');
      log.debug({ scribeId, storageUuid, address: node.address, recovery: journal.report }, 'scribe listens');
      return node;
    } catch (error) {
      blobs?.halt();
      driver?.stop();
      timeSignal?.stop();
      await begun?.close();
      await blobs?.stop();
      await journal.close();
      throw error;
    }
  }

  /** Id of the cluster that the directory belongs to. */
  get clusterId(): string {
    return this.#journal.identity.clusterId;
  }

  /** @internal */
  get security(): OpenedSecurity['security'] {
    return this.#opened.security;
  }

  /**
   * The part of the status that is cheap enough to be read at every change.
   * @internal
   */
  get summary(): { readonly configuration: Configuration; readonly alarms: readonly Alarm[] } {
    return {
      configuration: this.#driver.core.configuration.configuration,
      alarms: [...this.metrics.alarms.list(), ...(this.#opened.security.credentials?.alarms ?? [])],
    };
  }

  /** What `scriptorium status --json` shows of this scribe. */
  status(): ScribeStatus {
    const { hardState, tail, durableTail, commit, configuration, standing, leader, damaged } = this.#driver.core;
    const { scribeId, storageUuid } = this.#journal.identity;
    const { newest } = this.#blobs.labels;
    const { logStart, bytes: logBytes } = this.#journal.sublog(CLUSTER_SUBLOG);
    const { fileSystem, directIo, writeMode, blockBytes, syncs, noSpace, shortage, repaired, durabilityWarning } =
      this.#journal.stats();
    const state = this.#driver.stopped ? 'failed' : standing;
    return {
      scribeId,
      storageUuid,
      address: this.#reachedAt,
      ...(this.#zone !== undefined && { zone: this.#zone }),
      term: hardState.term,
      leader: leader === null ? null : { workerId: leader.workerId, address: leader.address },
      workers: this.#links.workers.map(({ workerId, address }) => ({ workerId, address })),
      logStart,
      tail,
      durableIndex: durableTail.index,
      logBytes,
      ...this.#logStart.status,
      freeBytes: this.metrics.freeBytes,
      commitIndex: commit.index,
      state,
      notReady: this.metrics.readiness.whyNot({ state, noSpace }, this.#driver.core.following, systemClock.now()),
      configuration: { index: configuration.id.index, ...configuration.configuration },
      disk: { fileSystem, device: this.#device },
      ...this.#settings.status,
      directIo,
      writeMode,
      written: { bytes: blockBytes, syncs },
      noSpace,
      shortage,
      damaged,
      repaired,
      snapshot: newest === null ? null : { ...newest.id, machine: newest.machine, bytes: newest.bytes },
      ...this.#blobs.status(),
      alarms: this.summary.alarms,
      links: this.#links.status(this.#driver.whyNoFastPath),
      ...this.#timing,
      history: this.metrics.history.status(),
      host: hostStatus(this.#opened.security),
      durabilityWarning,
    };
  }

  /**
   * Closes the links, writes out what is pending and unlocks the directory. Calling it again is harmless.
   * @throws JOURNAL_FAILED if a write has failed.
   */
  async stop(): Promise<void> {
    this.#search.stop();
    this.#timeSignal.stop();
    this.#blobs.halt();
    this.metrics.stop();
    this.#driver.stop();
    await this.#links.close();
    await this.#listener.close();
    this.#settings.stop();
    await this.#blobs.stop();
    await this.#journal.close();
    this.#opened.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
