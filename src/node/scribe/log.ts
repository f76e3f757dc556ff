/**
 * The replicated log of a scribe: the part of a scribe that deals with terms, leaders and entries. The disk and the
 * port belong to the other part, the host (host.ts), which this class uses through the interface in log-host.ts.
 *
 * Four components do the work, and this class connects them:
 * - The links (net/links) deliver the messages from workers and from other scribes.
 * - The driver (driver.ts) gives the messages to the protocol core, and writes the core's records to the journal.
 * - The blob store (blobs/) keeps the snapshots, code and data blobs that the entries refer to. It fetches any that are
 *   missing from other scribes.
 * - Retention (retention/) drops the start of the log once a snapshot covers it.
 *
 * The components call each other, so none may run before all four exist. `open` therefore first does all the reading
 * from the disk, and the constructor then creates the four synchronously. That way no message, timer or event of the
 * journal can reach a log that is half built.
 */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { type Rest, Wakeups } from '../../base/periodic-task.ts';
import type { Peer, ScribeOptions, ScribeStart } from '../../core/effects.ts';
import type { Message, PeerKey } from '../../core/messages.ts';
import { isNonVoter, membersOf, votersOf } from '../../core/quorum.ts';
import { whySuperseded } from '../../core/scribe/superseded.ts';
import { scribeTiming } from '../../core/timing.ts';
import {
  type Configuration,
  type DataBlobRange,
  type EntryId,
  type Index,
  type LoggedConfiguration,
  lastIndex,
  type MembershipState,
  type ScribeMember,
} from '../../core/types.ts';
import { Links } from '../../net/links/links.ts';
import { LOG_READER } from '../../net/links/permission.ts';
import type { Listener } from '../../net/links/transport/transport.ts';
import type { Access } from '../../net/security.ts';
import type { ScribeStatus, ShardSummary } from '../../net/status/status.ts';
import { BlobFiles } from '../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../storage/blobs/object-store.ts';
import type { ObjectId } from '../../wire/objects.ts';
import { factsOfLog } from './blobs/log-facts.ts';
import { BlobService } from './blobs/service.ts';
import { BlobStore } from './blobs/store.ts';
import { openClientConnection } from './client-connection.ts';
import type { ShardBudget } from './disk-budget.ts';
import { ScribeDriver } from './driver.ts';
import { KnownWorkers } from './known-workers.ts';
import { LeaderWatch } from './leader-watch.ts';
import type { HostedLog, LogHost } from './log-host.ts';
import { type IndexRange, JournalStore } from './log-store.ts';
import type { ScribeNodeOptions } from './options.ts';
import { NO_LEADER_HEARD, ScribeReadiness } from './readiness.ts';
import { ArchiveMark } from './retention/archive-mark.ts';
import { Holds, REPAIRING_SCRIBE } from './retention/holds.ts';
import { LogStart } from './retention/log-start.ts';
import { StallWatch } from './stall-watch.ts';
import { WorkerSearch } from './worker-search.ts';

/** The options of a scribe that concern its log. */
export type LogOptions = Pick<
  ScribeNodeOptions,
  | 'electionTimeoutMillis'
  | 'maxLeaseMillis'
  | 'maxUnarchivedBytes'
  | 'maxLocalBytes'
  | 'contacts'
  | 'hasWorkerOf'
  | 'listedPeers'
> & {
  /** Returns where the scribes run now, if another log of this scribe finds that out. */
  readonly knownScribes?: () => readonly ScribeMember[];
};

/** What `ScribeLog.open` reads from the disk. */
interface Recovered {
  readonly store: JournalStore;
  readonly objects: ObjectStore;
  readonly start: ScribeStart;
  readonly budget: ShardBudget;
}

export class ScribeLog implements HostedLog {
  /** True once a leader has sent an append, even an empty one. A leader sends appends only to its members. */
  hasFollowed = false;
  /** Called when `committed` has changed. */
  onCommitted: () => void = () => {};
  readonly #host: LogHost;
  readonly #access: Access;
  readonly #timing: ScribeOptions;
  readonly #store: JournalStore;
  readonly #objects: ObjectStore;
  readonly #budget: ShardBudget;
  readonly #driver: ScribeDriver;
  readonly #links: Links;
  readonly #blobs: BlobStore;
  readonly #logStart: LogStart;
  readonly #archive: ArchiveMark;
  readonly #search: WorkerSearch;
  readonly #stalls: StallWatch;
  readonly #leaderWatch: LeaderWatch;
  /** False for a scribe in a test's own process, which has no list of peers and may stand behind a relay. */
  readonly #knowsAddress: boolean;
  readonly #holds = new Holds(systemClock);
  readonly #readiness = new ScribeReadiness();
  /** The jobs that look for a missing leader rest while the fast path hears from one. */
  readonly #rest: Rest = { wakeups: new Wakeups(), isAllowed: () => this.#driver.isFollowingNatively };
  /**
   * The addresses that this log dials: scribes to read entries from, and workers that must be told that this scribe has
   * moved to a new address (worker-search.ts).
   */
  readonly #dialled: Record<'scribes' | 'workers', Iterable<string>> = { scribes: [], workers: [] };
  /**
   * The newest verified snapshot at startup, or at the last call of `#snapshotsChanged`; undefined if there was none.
   * Remembered so that no snapshot is added twice to the event history (`metrics.history`).
   */
  #notedSnapshot: ObjectId | undefined;
  /** The value of `committed` at the last call of `onCommitted`. */
  #notedCommitted: LoggedConfiguration | undefined;

  /** Components that can throw on the recovered state are created first, so that a throw leaves no timer running. */
  private constructor(host: LogHost, options: LogOptions, { store, objects, start, budget }: Recovered) {
    const { shard } = budget;
    this.#host = host;
    this.#access = { clusterId: host.identity.clusterId, ...(shard !== 0 && { shard }), security: host.security };
    this.#timing = scribeTiming(options, start.hardState.term);
    this.#store = store;
    this.#objects = objects;
    this.#budget = budget;
    this.#notedSnapshot = objects.verified.at(-1)?.id;
    this.#leaderWatch = new LeaderWatch(host.metrics);
    this.#knowsAddress = options.listedPeers !== undefined;
    this.#archive = new ArchiveMark(() => this.configuration, options.maxUnarchivedBytes);
    this.#driver = this.#makeDriver(start);
    this.#logStart = this.#makeLogStart();
    this.#links = this.#makeLinks();
    host.timeSignal.add(this.#links);
    this.#stalls = this.#makeStallWatch(options);
    this.#blobs = this.#makeBlobStore(options);
    this.#search = this.#makeWorkerSearch();
  }

  /**
   * Recovers the log with the number `sublog`, and attaches it to the host. Closing the host stops the log.
   * Rejects with UNSUPPORTED_FORMAT, or with an error of the journal or of the file system.
   */
  static async open(sublog: number, host: LogHost, options: LogOptions): Promise<ScribeLog> {
    const objects = await ObjectStore.open(await BlobFiles.openOn(host.blobDisk.forShard(sublog)));
    await objects.recover();
    const store = new JournalStore(host.journal, sublog);
    const start = await store.recover(objects.atStart(store.state().logStart.index));
    const budget = host.budget.forShard(sublog, () => host.quotaBytes?.());
    const log = new ScribeLog(host, options, { store, objects, start, budget });
    host.attach(sublog, log);
    // Resume the work that the previous process left unfinished, and report the damage that recovery has found.
    log.#logStart.moveUp();
    log.#blobs.logChanged();
    log.#driver.damaged();
    return log;
  }

  /** See `RangeReads.read`. */
  readDataBlobs(ranges: readonly DataBlobRange[], into: Buffer): Promise<void> {
    return this.#blobs.reads.read(ranges, into);
  }

  /** The newest configuration in the log, committed or not. */
  get configuration(): Configuration {
    return this.#driver.configurations.configuration.configuration;
  }

  /** The newest configuration that is known to be committed; undefined if there is none. */
  get committed(): LoggedConfiguration | undefined {
    return this.#driver.committedConfiguration;
  }

  get membershipState(): MembershipState {
    return this.#driver.core.membershipState;
  }

  /** The members at the addresses that this log has for them, followed by the scribes that it has found elsewhere. */
  get knownScribes(): readonly ScribeMember[] {
    return [...membersOf(this.#driver.configurations.peers.configuration), ...this.#stalls.met];
  }

  /** The voters before any change that is not known to be complete and committed. */
  get settledVoters(): readonly ScribeMember[] {
    return this.#driver.core.settledVoters;
  }

  /** The last entry that is known to be committed, and whether the log may give this scribe a vote anywhere. */
  get past(): { readonly committed: EntryId; readonly mayHaveVoted: boolean } {
    const { commit, mayHaveVoted } = this.#driver.core;
    return { committed: commit, mayHaveVoted };
  }

  /** Returns why this log does not count for its quorum now; null if it does. See `ScribeReadiness.whyNot`. */
  whyNotReady({ noSpace = false, needsLeader = true }): string | null {
    const { membershipState, following } = this.#driver.core;
    const state = this.#driver.stopped ? 'failed' : membershipState;
    const isSettled = this.settledVoters.some((voter) => voter.storageUuid === this.#host.identity.storageUuid);
    const { whyFenced } = this.#stalls;
    const isFull = noSpace || this.#logStart.waitsForReserve;
    const condition = { state, noSpace: isFull, isSettled, needsLeader: needsLeader || whyFenced !== null } as const;
    const why = this.#readiness.whyNot(condition, following, systemClock.now());
    return why === NO_LEADER_HEARD ? (whyFenced ?? why) : why;
  }

  /** Returns what the status of shard 0 says about this log. */
  summary(): ShardSummary {
    const { hardState, commit, durableTail, leader, membershipState, configuration: newest } = this.#driver.core;
    const { id, configuration } = this.committed ?? { id: { index: 0 }, configuration: { scribes: [] } };
    return {
      shard: this.#budget.shard,
      term: hardState.term,
      leader: leader === null ? null : { workerId: leader.workerId, address: leader.address },
      commitIndex: commit.index,
      durableIndex: durableTail.index,
      state: this.#driver.stopped ? 'failed' : membershipState,
      configurationIndex: id.index,
      voters: [...new Set(votersOf(configuration).map(({ storageUuid }) => storageUuid))],
      ...(configuration.quorums && { quorums: configuration.quorums }),
      isChanging:
        newest.id.index > id.index || configuration.outgoing !== undefined || configuration.target !== undefined,
      usedBytes: this.#logStart.status.quota?.usedBytes ?? this.#store.state().bytes,
      noSpace: this.#driver.isRefusing,
    };
  }

  /** Returns the status of the scribe, which combines the status of this log with that of its host. */
  status(): ScribeStatus {
    const { hardState, tail, durableTail, commit, configuration, membershipState, leader, damaged } = this.#driver.core;
    const { scribeId, storageUuid } = this.#host.identity;
    const { newest } = this.#objects;
    const { logStart, bytes: logBytes } = this.#store.state();
    const state = this.#driver.stopped ? 'failed' : membershipState;
    const ofHost = this.#host.status();
    return {
      scribeId,
      storageUuid,
      address: this.#host.reachedAt,
      term: hardState.term,
      leader: leader === null ? null : { workerId: leader.workerId, address: leader.address },
      workers: this.#links.workers.map(({ workerId, address }) => ({ workerId, address })),
      logStart,
      tail,
      durableIndex: durableTail.index,
      logBytes,
      receivedBytes: Math.round(this.#store.sizes.position) + this.#blobs.repair.fetchedBytes,
      ...this.#logStart.status,
      commitIndex: commit.index,
      state,
      notReady: this.whyNotReady({ noSpace: ofHost.noSpace }) ?? this.#host.shards.whyNotReady(),
      configuration: { index: configuration.id.index, ...configuration.configuration },
      damaged,
      snapshot: newest === null ? null : { ...newest.id, machine: newest.machine, bytes: newest.bytes },
      ...this.#blobs.status(),
      links: this.#links.status(this.#driver.whyNoFastPath),
      electionTimeoutMillis: this.#timing.electionTimeoutMinMillis,
      maxLeaseMillis: this.#timing.maxLeaseMillis,
      ...ofHost,
      ...(!ofHost.noSpace &&
        this.#store.isAtQuota && { noSpace: true, shortage: this.#logStart.waitsForReserve ? 'NO_SPACE' : 'QUOTA' }),
      ...this.#host.shards.status(),
    };
  }

  // Methods that the host calls. They are documented in `HostedLog`.

  get commitIndex(): Index {
    return this.#driver.core.commit.index;
  }

  durable(writeSequence: number, micros: number): void {
    this.#driver.durable(writeSequence, micros);
    this.#logStart.durable(writeSequence);
  }

  damaged(range: IndexRange): void {
    this.#driver.damaged(range);
  }

  journalFailed(): void {
    this.#driver.stop();
    this.#blobs.halt();
  }

  acceptAt(place: { readonly host: string; readonly port: number }): Promise<Listener> {
    return this.#links.listen(place);
  }

  listening(): void {
    this.#search.start();
  }

  sample(): void {
    this.#readiness.sample(this.#driver.core.following);
  }

  spaceMeasured(): void {
    if (!this.#budget.wantsMeasurement(systemClock.now())) return;
    this.#blobs.dataBlobs.measured(this.#logStart.headroomForDataBlobs(this.#budget.fileSystemBytes));
    this.#logStart.moveUp();
  }

  halt(): void {
    this.#search.stop();
    this.#stalls.stop();
    this.#host.timeSignal.remove(this.#links);
    this.#blobs.halt();
    this.#driver.stop();
  }

  disconnect(saysGoodbye = false): Promise<void> {
    return this.#links.close(saysGoodbye);
  }

  close(): Promise<void> {
    return this.#blobs.stop();
  }

  // The driver, and what it sends.

  #makeDriver(start: ScribeStart): ScribeDriver {
    const { metrics, logger } = this.#host;
    return new ScribeDriver({
      store: this.#store,
      start,
      timing: this.#timing,
      clock: systemClock,
      wakeups: this.#rest.wakeups,
      send: (to, message) => this.#send(to, message),
      fastPath: {
        store: this.#store,
        // A joining scribe must hold back some replies (see `#send`), which the fast path cannot do.
        linkTo: (leader) => (this.#isJoining() ? null : this.#links.nativeLinkTo(leader)),
        synced: (micros) => metrics.syncs.record(micros),
        moved: () => {
          this.#logStart.durable();
          this.#blobs.logChanged();
          this.#noteCommitted();
        },
      },
      want: (configuration) => this.#dial('scribes', this.#stalls.addressesIn(configuration)),
      failed: (error) => this.#host.fail(error),
      repaired: (from, to) => logger.info({ from, to }, 'a damaged batch was repaired from another scribe'),
    });
  }

  /**
   * Sends a message of the core, with one exception. A joining scribe, which is not a voter yet, does not reply to
   * appends until it has fetched the code and the data blobs that the log refers to. Otherwise the leader would take it
   * to be up to date, and make it a voter. The old voters could then be removed, and their copies of those blobs would
   * be lost.
   */
  #send(to: PeerKey, message: Message): boolean {
    if (message.kind === 'readReply' && message.batches.length > 0)
      this.#holds.sent(to, lastIndex(message.batches.at(-1)!));
    const isHeldBack = message.kind === 'appendReply' && !this.#blobs.repair.hasCaughtUp && this.#isJoining();
    if (!isHeldBack) return this.#links.send(to, message);
    this.#blobs.missed(); // starts fetching the missing blobs from the other scribes
    return true;
  }

  /** True while this scribe receives the log in order to become a voter. */
  #isJoining(): boolean {
    return isNonVoter(this.#driver.configurations.peers.configuration, this.#host.identity.storageUuid);
  }

  // The links, and what they receive.

  #makeLinks(): Links {
    const { identity, transport, security, reachedAt, metrics, logger, diskRequests } = this.#host;
    return new Links({
      transport,
      security,
      clusterId: identity.clusterId,
      shard: this.#access.shard,
      identity: { role: 'scribe', id: identity.scribeId, key: identity.storageUuid, address: reachedAt },
      alarms: metrics.alarms,
      log: logger,
      clock: systemClock,
      configuration: () => this.configuration,
      copyFrames: false, // no copy is needed here: the journal copies received batches immediately
      handlers: {
        linkUp: (from, peer) => this.#linkUp(from, peer),
        linkDown: (from) => this.#linkDown(from),
        message: (from, message) => this.#receive(from, message),
        moving: (from) => this.#driver.step({ kind: 'moving', from }),
        client: (link, client) => {
          const blobs = new BlobService(this.#blobs, client.id === REPAIRING_SCRIBE);
          const backend = { ...diskRequests, blobs, status: () => this.status() };
          this.#blobs.nativeReads?.serve(link);
          return openClientConnection(link, backend);
        },
      },
    });
  }

  #linkUp(from: PeerKey, peer: Peer): void {
    this.#host.metrics.history.linkUp(from, peer);
    if (peer.role === 'worker' && peer.identity.workerId !== LOG_READER) this.#host.timeSignal.tell(this.#links, from);
    this.#driver.step({ kind: 'linkUp', from, peer });
    this.#blobs.missed();
  }

  #linkDown(from: PeerKey): void {
    this.#host.metrics.history.linkDown(from);
    this.#holds.left(from);
    this.#driver.step({ kind: 'linkDown', from });
    if (this.#driver.core.leader === null) this.#readiness.forget();
  }

  #receive(from: PeerKey, message: Message): void {
    if (message.kind === 'configurationNotice' && from.startsWith('worker:') && this.#stopsFor(message.configuration))
      return;
    if (message.kind === 'read')
      this.#holds.reads(from, message.prev.index, {
        lastIndex: message.asOf?.index,
        isScribe: from.startsWith('scribe:'),
      });
    this.#driver.step({ kind: 'message', from, message });
    this.#leaderWatch.observe(this.#driver.core);
    this.hasFollowed ||= message.kind === 'append';
    this.#blobs.logChanged();
    this.#noteCommitted();
    // If the entries that this scribe needs were dropped, or its configuration is unreadable, the log alone cannot
    // bring it up to date. It needs a snapshot, which `missed` starts to fetch from the other scribes.
    if (message.kind === 'readReply' && message.outcome === 'gone') this.#blobs.missed();
    if (message.kind === 'configurationNotice' && this.#driver.core.membershipState === 'unsure') this.#blobs.missed();
  }

  /** Stops the whole scribe, and returns true, if a worker's configuration shows that this disk is an outdated twin. */
  #stopsFor(shown: LoggedConfiguration): boolean {
    const { identity, reachedAt, directory } = this.#host;
    const { configuration: newest, committedConfiguration: committed, commit } = this.#driver.core;
    const address = this.#knowsAddress ? reachedAt : null;
    const why = whySuperseded({ storageUuid: identity.storageUuid, address, newest, committed, commit }, shown);
    if (why === null) return false;
    const remedy = 'stop this node, and give it an empty directory once the other nodes serve without it';
    this.#host.halt(new ScriptoriumError('WRONG_IDENTITY', `${directory} ${why}; ${remedy}`));
    return true;
  }

  /** A snapshot or a repair can change `committed` too. The leader's next heartbeat then leads here. */
  #noteCommitted(): void {
    const { committed } = this;
    if (committed === this.#notedCommitted) return;
    this.#notedCommitted = committed;
    this.onCommitted();
  }

  #dial(role: 'scribes' | 'workers', addresses: Iterable<string>): void {
    this.#dialled[role] = addresses;
    this.#links.want(new Set([...this.#dialled.scribes, ...this.#dialled.workers]));
  }

  #makeWorkerSearch(): WorkerSearch {
    const { identity, directory, metrics } = this.#host;
    return new WorkerSearch({
      access: this.#access,
      alarms: metrics.alarms,
      rest: this.#rest,
      storageUuid: identity.storageUuid,
      address: () => this.#host.reachedAt,
      configuration: () => this.#driver.configurations.configuration,
      isLed: () => this.#driver.core.leader !== null,
      workers: () => this.#links.workers,
      known: new KnownWorkers(directory, metrics.alarms, this.#budget.shard),
      call: (addresses) => this.#dial('workers', addresses),
    });
  }

  #makeStallWatch({ contacts = () => [], knownScribes = () => [] }: LogOptions): StallWatch {
    const { scribeId, storageUuid } = this.#host.identity;
    return new StallWatch({
      access: this.#access,
      alarms: this.#host.metrics.alarms,
      own: () => ({ scribeId, storageUuid, address: this.#host.reachedAt }),
      rest: this.#rest,
      contacts,
      known: knownScribes,
      hasCurrentCommit: () => {
        const { commit, hardState, leader } = this.#driver.core;
        return leader !== null && commit.term === hardState.term;
      },
      silentWorkers: () => {
        const { membershipState: state, following } = this.#driver.core;
        const why = this.#readiness.whyNot({ state, noSpace: false, isSettled: true }, following, systemClock.now());
        return why === NO_LEADER_HEARD ? this.#links.workers.map(({ address }) => address) : [];
      },
    });
  }

  // Retention and blobs.

  #makeLogStart(): LogStart {
    return new LogStart({
      log: this.#store,
      store: this.#objects,
      driver: this.#driver,
      budget: this.#budget,
      alarms: this.#host.metrics.alarms,
      label: () => this.#host.label?.() ?? String(this.#budget.shard),
      holds: this.#holds,
      archive: this.#archive,
      clock: systemClock,
      blobs: () => this.#blobs,
    });
  }

  #makeBlobStore({ maxLocalBytes }: LogOptions): BlobStore {
    const { identity, metrics, logger } = this.#host;
    const budget = this.#budget;
    return new BlobStore({
      ...factsOfLog(this.#driver, this.#store, identity.storageUuid, (newest) => this.#stalls.addressesIn(newest)),
      entries: this.#store,
      labels: this.#objects,
      alarms: metrics.alarms,
      log: logger,
      holds: this.#holds,
      archive: this.#archive,
      access: this.#access,
      maxLocalBytes,
      readServer: this.#host.readServer,
      isJoining: () => this.#isJoining(),
      hasSpaceFor: (bytes) => this.#logStart.hasSpaceFor(bytes),
      headroomBytes: async () => this.#logStart.headroomForDataBlobs(await budget.readFileSystemBytes()),
      describeQuota: () => this.#logStart.describeQuota(),
      compactionBytes: async () => this.#logStart.roomForCompaction(await budget.readFileSystemBytes()),
      borrowed: () => budget.remeasure(),
      freeBytes: async () => (await budget.readFileSystemBytes()) + budget.reservedBytes,
      damaged: () => metrics.history.note('fault', { detail: "a blob is damaged on the scribe's disk" }),
      changed: (isFull) => this.#snapshotsChanged(isFull),
    });
  }

  /**
   * Records a new snapshot in the event history, and reruns retention. `isFull` is true if a snapshot or a bundle did
   * not fit on the disk.
   */
  #snapshotsChanged(isFull: boolean): void {
    const newest = this.#objects.verified.at(-1);
    if (newest !== undefined && newest.id !== this.#notedSnapshot)
      this.#host.metrics.history.note('snapshot', { detail: `up to entry ${newest.snapshot.id.index}` });
    this.#notedSnapshot = newest?.id;
    if (isFull && !this.#driver.stopped) this.#budget.giveUpFreeSegments();
    this.#logStart.moveUp();
  }
}
