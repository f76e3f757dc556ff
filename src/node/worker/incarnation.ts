/**
 * One incarnation of a worker: one start of its state machine, with its own random id, links and driver. An incarnation
 * opens the port and probes the scribes, restores a snapshot (`StateRecovery`), and then starts the driver and the
 * background jobs. It ends when its state is lost or must be rebuilt. `WorkerNode` then starts the next incarnation.
 */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { random, randomHex } from '../../base/random.ts';
import { lazily, retry } from '../../base/shortage.ts';
import { assert } from '../../core/assert.ts';
import type { Peer } from '../../core/effects.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { type Message, type PeerKey, type ProbeReply, scribeKey } from '../../core/messages.ts';
import { isVoter, membersOf } from '../../core/quorum.ts';
import { shardTiming, workerTiming } from '../../core/timing.ts';
import { FIRST_TERM, type Index, type ScribeMember, type WorkerIdentity } from '../../core/types.ts';
import { hostAndPort } from '../../net/address.ts';
import { Links } from '../../net/links/links.ts';
import { answersForAbsence } from '../../net/rpc/objects.ts';
import { OwnScribeReader } from '../../net/rpc/own-scribe.ts';
import { measureLinks } from '../../net/rpc/probes.ts';
import { TokenReader } from '../../net/rpc/read-tokens.ts';
import { advertisedBy } from '../../net/rpc/server-options.ts';
import { processTimes } from '../../net/status/threads.ts';
import { MAX_WORKERS_REPORTED } from '../../wire/client-protocol.ts';
import { READ_TOKEN } from '../../wire/read-token.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { AdminCommands } from './apply/admin-commands.ts';
import { BackgroundJobs } from './background-jobs.ts';
import { changeMembers } from './change-members.ts';
import { type ClientBackend, openClientConnection } from './client-connection.ts';
import { type BundlePlace, fetchBundle } from './code/bundles.ts';
import { WorkerDriver } from './driver.ts';
import { ScribeClocks } from './health/scribe-clocks.ts';
import { statusOf } from './health/worker-status.ts';
import { startHost } from './hosts.ts';
import { servesNoMachine } from './idle-host.ts';
import { addressesToSearch, Members } from './members.ts';
import type { WorkerIncarnationOptions } from './options.ts';
import type { FollowerDriver } from './placement/follower-driver.ts';
import { BatchMemory } from './proposals/batch-memory.ts';
import { LeaderRelay } from './proposals/leader-relay.ts';
import type { Proposal } from './proposals/proposals.ts';
import type { StateHost } from './running-worker.ts';
import { type InitialState, StateRecovery } from './snapshots/state-recovery.ts';
import { preload } from './supervised-service.ts';

const importFollower = lazily(() => import('./placement/follower-driver.ts'));

export class WorkerIncarnation {
  readonly identity: WorkerIdentity;
  readonly #options: WorkerIncarnationOptions;
  readonly host: StateHost;
  readonly #links: Links;
  readonly #memory = new BatchMemory(() => this.#links.isAllSent);
  readonly #relay: LeaderRelay;
  readonly #tokenReader: TokenReader;
  readonly #ownScribe: OwnScribeReader;
  readonly #clocks: ScribeClocks;
  readonly #peers = new Map<PeerKey, Peer>();
  /** One callback for each client that has subscribed to the list of workers. */
  readonly #watching = new Set<() => void>();
  #driver: WorkerDriver | null = null;
  #members: Members | null = null;
  #contacts: readonly string[];
  /**
   * The scribes that the latest probe reply lists as members. Until the driver exists, bundles are
   * fetched from these scribes as well as from `#contacts`.
   */
  #reportedMembers: readonly ScribeMember[] = [];
  #measuredLinks: Promise<object> | null = null;
  #ended = false;
  readonly #ending = new AbortController();
  readonly #recovery: StateRecovery;
  #jobs: BackgroundJobs | null = null;
  #followerClass: typeof FollowerDriver | null = null;

  private constructor(options: WorkerIncarnationOptions, host: StateHost) {
    this.#options = options;
    this.#contacts = options.scribes;
    this.#relay = new LeaderRelay(options.access);
    this.#tokenReader = new TokenReader(options.access);
    this.#ownScribe = new OwnScribeReader(options.ownScribe);
    this.#clocks = new ScribeClocks(systemClock, options.loggedClock, options.alarms);
    this.host = host;
    const incarnation = randomHex(16);
    const address = advertisedBy(options);
    this.identity = { workerId: options.workerId, incarnation, address };
    this.#links = new Links({
      transport: options.transport,
      ...options.access,
      identity: { role: 'worker', id: options.workerId, key: incarnation, address },
      log: options.log,
      alarms: options.alarms,
      clock: systemClock,
      configuration: () => this.#driver?.core.configuration.configuration,
      ownScribe: options.ownScribe,
      copyFrames: true, // copy received batches: the worker keeps them, but the receive buffer is reused
      handlers: {
        linkUp: (from, peer) => this.#linkUp(from, peer),
        linkDown: (from, hasSaidGoodbye) => this.#linkDown(from, hasSaidGoodbye),
        message: (from, message) => this.#receive(from, message),
        moving: (from) => this.#driver?.step({ kind: 'moving', from }),
        client: (link) => openClientConnection(link, this.#backend()),
      },
    });
    this.#recovery = new StateRecovery({
      access: options.access,
      host,
      needs: options.needs,
      unusable: options.unusable,
      log: options.log,
      whereIs: (scribe) => this.#links.whereIs(scribe),
      probe: () => this.#probe(),
    });
  }

  static async start(options: WorkerIncarnationOptions): Promise<WorkerIncarnation> {
    const host = await startHost(options, (code) => fetchBundle(incarnation.#bundlePlace, code));
    const incarnation: WorkerIncarnation = new WorkerIncarnation(options, host);
    try {
      for (const name of host.requiredServices) await preload(options.serviceTable[name]!);
      if (options.access.shard) incarnation.#followerClass = (await retry(importFollower)).FollowerDriver;
      await incarnation.#links.listen({ host: options.host, port: options.port });
    } catch (error) {
      await incarnation.stop();
      throw error;
    }
    if (options.isDormant !== true) incarnation.#links.want(new Set(options.scribes));
    return incarnation;
  }

  get driver(): WorkerDriver | null {
    return this.#driver;
  }

  get members(): Members | null {
    return this.#members;
  }

  /** The error for clients while the state machine is being restored from a snapshot; null at other times. */
  get restoring(): ScriptoriumError | null {
    return this.#recovery.underWay;
  }

  setScribeAddresses(contacts: readonly string[]): void {
    this.#contacts = contacts;
    if (this.#members !== null) this.#members.wantLinks();
    else if (!this.#ended && this.#options.isDormant !== true) this.#links.want(new Set(contacts));
  }

  /** The background jobs; null until `StateRecovery` has loaded the initial state. */
  get jobs(): BackgroundJobs | null {
    return this.#jobs;
  }

  takeSnapshot(): Promise<Snapshot> {
    return this.#withJobs(({ snapshots }) => snapshots.take());
  }

  get links(): Pick<Links, 'workers' | 'status' | 'refusal'> {
    return this.#links;
  }

  get takesProposals(): boolean {
    const core = this.#driver?.core;
    return core !== undefined && (core.role === 'leader' || core.awaitsLeader);
  }

  propose(proposal: Proposal): void {
    if (this.#jobs === null) this.#options.metrics.proposals.fail(proposal, this.#notBegun());
    else this.#jobs.services.propose(proposal);
  }

  read(query: Uint8Array, timeoutMillis: number, signal?: AbortSignal): Promise<Uint8Array> {
    const driver = this.#driver;
    if (driver === null) return Promise.reject(this.#notBegun());
    const answer = this.#jobs?.services.read(query, timeoutMillis, signal);
    return answer ?? new Promise((resolve, reject) => driver.read(query, timeoutMillis, { resolve, reject }));
  }

  /** Transfers leadership before a planned stop, so that the other workers need not detect a failure. */
  async transferLeadership(): Promise<void> {
    await (this.#jobs?.stateHashWriter?.retire() ?? this.#driver?.transferLeadership());
  }

  /**
   * Reads the ranges that a read token names. The token also lists scribe addresses, but it may be forged, so only the
   * addresses of this cluster's voters are contacted.
   */
  async readWithToken(readToken: Uint8Array, isWanted: () => boolean): Promise<Uint8Array> {
    const { ranges, scribes } = READ_TOKEN.decode(readToken);
    const known = scribes.filter(({ address }) => this.#members?.voterAddresses.includes(address));
    if (known.length === 0)
      throw new ScriptoriumError('FORBIDDEN', 'the read token names no scribe of this cluster; request a new token');
    return await this.#tokenReader.read({ ranges, scribes: known }, isWanted);
  }

  /** Reads from the scribe in this thread, without a check of the token. See `OwnScribeReader.read`. */
  readOwnScribe(readToken: Uint8Array, into: Buffer): Promise<boolean> {
    return this.#ownScribe.read(READ_TOKEN.decode(readToken).ranges, into);
  }

  async stop(): Promise<void> {
    this.#ended = true;
    this.#ending.abort(new ScriptoriumError('CLOSED', 'the worker stopped or restarted'));
    this.#recovery.stop();
    this.#relay.close();
    this.#tokenReader.close();
    const jobsEnded = this.#jobs?.stop();
    this.#driver?.stop();
    await this.#links.close();
    await this.host.stop();
    await jobsEnded;
  }

  get #bundlePlace(): BundlePlace {
    const scribes =
      this.#driver === null ? this.#firstAddresses : addressesToSearch(this.#driver.core.scribes, this.#links);
    const minAnswers =
      this.#driver === null ? undefined : answersForAbsence(this.#driver.core.configuration.configuration);
    return { access: this.#options.access, scribes, signal: this.#ending.signal, minAnswers };
  }

  /**
   * The addresses from which bundles are fetched until the driver exists. Once most members are linked, contacts that
   * have not answered are left out. A search waits for a majority of its addresses, and a member that has moved and is
   * down would count twice: with its former address, and as a contact.
   */
  get #firstAddresses(): readonly string[] {
    const members = this.#reportedMembers;
    const linked = members.filter(({ storageUuid }) => this.#peers.has(scribeKey(storageUuid)));
    const hasMost = 2 * linked.length > members.length;
    const contacts = this.#contacts.filter((address) => !hasMost || this.#links.leadsTo(address) !== null);
    return [...new Set([...contacts, ...addressesToSearch(members, this.#links)])];
  }

  #withJobs<T>(use: (jobs: BackgroundJobs) => Promise<T>): Promise<T> {
    return this.#jobs === null ? Promise.reject(this.#notBegun()) : use(this.#jobs);
  }

  #notBegun(): ScriptoriumError {
    if (this.#options.isDormant === true) return servesNoMachine();
    return this.restoring ?? new ScriptoriumError('NO_LEADER', 'this worker has not reached any scribe yet');
  }

  #linkUp(from: PeerKey, peer: Peer): void {
    if (this.#peers.has(from)) this.#memory.linkEnded();
    this.#peers.set(from, peer);
    this.#options.readiness.plannedStops.returned(from);
    this.#options.metrics.history.linkUp(from, peer);
    if (peer.role === 'worker') for (const notify of this.#watching) notify();
    if (this.#driver !== null) this.#driver.step({ kind: 'linkUp', from, peer });
    else if (peer.role === 'scribe') this.#links.send(from, { kind: 'probe', round: 0 });
  }

  #linkDown(from: PeerKey, hasSaidGoodbye: boolean): void {
    if (hasSaidGoodbye) this.#options.readiness.plannedStops.saidGoodbye(from);
    this.#memory.linkEnded();
    this.#peers.delete(from);
    this.#clocks.linkDown(from);
    this.#options.metrics.history.linkDown(from);
    this.#driver?.step({ kind: 'linkDown', from });
  }

  #receive(from: PeerKey, message: Message): void {
    if (message.kind === 'time') this.#clocks.heard(from, message.wallMillis);
    else if (this.#driver !== null) this.#driver.step({ kind: 'message', from, message });
    else if (message.kind === 'probeReply') void this.#probeAnswered(from, message);
  }

  /**
   * Handles a scribe's probe reply before the driver exists. Tries to load the initial state, then starts the driver.
   */
  async #probeAnswered(from: PeerKey, reply: ProbeReply): Promise<void> {
    // After repeated crashes, the worker pauses before it loads the state again. The reply can be ignored meanwhile,
    // because `StateRecovery` will repeat the probe.
    if (this.#options.crashLoop.isBackingOff || this.#options.isDormant === true) return;
    this.#reportedMembers = membersOf(reply.configuration.configuration);
    try {
      const first = await this.#recovery.heard(from, reply);
      if (first !== null) this.#begin(first);
    } catch (cause) {
      await this.#end(cause, 0);
    }
  }

  #probe(): void {
    for (const [key, { role }] of this.#peers)
      if (role === 'scribe') this.#links.send(key, { kind: 'probe', round: 0 });
  }

  /**
   * Starts the driver and the background jobs. `configuration` comes from a single scribe. If it is outdated, the core
   * learns the current configuration from other servers (R28).
   */
  #begin({ configuration, snapshot }: InitialState): void {
    if (this.#ended) return;
    assert(this.#driver === null, 'an incarnation starts only one driver');
    const { poison, log } = this.#options;
    if (snapshot !== null) poison.passed(snapshot.id.index);
    const timing = this.#options.access.shard ? shardTiming(this.#options) : workerTiming(this.#options);
    const common = { poison, log, timing, clock: systemClock };
    this.#driver = new WorkerDriver({
      ...common,
      identity: this.identity,
      configuration,
      snapshot,
      proposals: this.#options.proposals,
      memory: this.host.keepsBatches ? undefined : this.#memory,
      host: this.host,
      metrics: this.#options.metrics,
      random,
      loggedClock: this.#options.loggedClock,
      links: this.#links,
      wakeups: this.#options.wakeups,
      showConfiguration: (to) => this.#showConfiguration(to),
      failed: (cause) => void this.#end(cause, 0),
      outdated: (index) => {
        const cause = new ScriptoriumError('RANGE_GONE', `the scribes have dropped the log up to ${index}`);
        void this.#end(cause, index);
      },
      isHeld: () => !this.host.isNamed || this.#jobs?.holdsWrites === true,
      changed: () =>
        systemClock.afterThis(() => {
          this.host.changed();
          this.#jobs?.deploys.changed();
          this.#jobs?.services.changed();
        }),
    });
    this.#clocks.follow(this.#driver);
    this.#members = new Members(this.#driver, {
      ...common,
      contacts: () => this.#contacts,
      routes: this.#links,
      want: (addresses) => this.#links.want(addresses),
    });
    const adminCommands = new AdminCommands(this.#driver, {
      ...common,
      restart: () => void this.#end(new ScriptoriumError('STATE_MACHINE_FAILED', 'restarting to skip an entry'), 0),
    });
    for (const [from, peer] of this.#peers) this.#driver.step({ kind: 'linkUp', from, peer });
    this.#jobs = new BackgroundJobs(
      {
        options: this.#options,
        driver: this.#driver,
        members: this.#members,
        adminCommands,
        host: this.host,
        links: this.#links,
        incarnation: this.identity.incarnation,
        learners: () => this.#learners,
        changeMembers: (change, begin) => this.#changeMembers(change, begin),
        restart: (cause, needs) => void this.#end(cause, needs),
      },
      snapshot,
      this.#followerClass,
    );
    this.#jobs.services.changed();
  }

  /** No leader has the term of this notice. So the scribe only compares the configuration with its own. */
  #showConfiguration(to: PeerKey): void {
    const { configuration } = this.#driver!.core;
    const peer = this.#peers.get(to);
    if (peer?.role === 'scribe' && isVoter(configuration.configuration, peer.storageUuid))
      this.#links.send(to, { kind: 'configurationNotice', term: FIRST_TERM, configuration, committed: false });
  }

  /** Addresses of the other workers; empty unless this worker leads. */
  get #learners(): readonly string[] {
    return this.#driver?.core.role === 'leader' ? this.#links.workers.map(({ address }) => address) : [];
  }

  async #end(cause: unknown, needs: Index): Promise<void> {
    if (this.#ended) return;
    await this.stop();
    this.#options.ended(cause, needs);
  }

  #changeMembers(change: MembershipChange, begin?: () => void): Promise<void> {
    if (this.#driver === null || this.#members === null) return Promise.reject(this.#notBegun());
    const cold = this.#jobs?.services.coldTier() ?? null;
    return changeMembers(this.#driver, this.#members, this.#options.access, cold, change, begin);
  }

  #backend(): ClientBackend {
    return {
      shardLabel: this.#options.shardLabel,
      leaderAddress: () => this.#driver?.core.leader?.identity.address ?? null,
      relayTo: (named) => {
        const leader = this.#driver?.otherLeader?.identity.address;
        return leader !== undefined && hostAndPort(leader) === hostAndPort(named) ? this.#relay.to(leader) : null;
      },
      propose: (proposal) => this.propose(proposal),
      read: (query, timeoutMillis, signal) => this.read(query, timeoutMillis, signal),
      readWithToken: (readToken, isWanted) => this.readWithToken(readToken, isWanted),
      changeMembers: async (change) => {
        if (change.kind === 'add') await this.#jobs?.reconciler.checkAddition?.(change.member);
        if (this.#members === null) throw this.#notBegun();
        await this.#members.inTurn(change, (begin) => this.#changeMembers(change, begin));
      },
      askToJoin: (request) => this.#withJobs(({ reconciler }) => reconciler.askToJoin(request)),
      takeSnapshot: (queries) =>
        this.#withJobs(({ snapshots, scheduler }) => (queries ? snapshots.takeFor(queries) : scheduler.takeNow())),
      skip: (index) => this.#withJobs(({ poisonWatch }) => poisonWatch.skip(index)),
      dryRun: (to, query) => this.#withJobs(({ deploys }) => deploys.dryRun(to, query)),
      upgradeCode: (to, step, condition) => this.#withJobs(({ deploys }) => deploys.upgradeCode(to, step, condition)),
      status: () => statusOf(this.#options, this),
      usage: () => ({
        ...processTimes(),
        stages: this.#options.metrics.stages.histograms(),
        throttledMillis: this.#driver?.throttle.heldMillis ?? 0,
        isRebuilding: this.#jobs?.scheduler.isRebuilding === true,
        leadingTerm: this.#driver?.core.role === 'leader' ? this.#driver.core.term : undefined,
      }),
      measureLinks: () => this.#measureLinks(),
      watchWorkers: (listener) => {
        const watching = (): void => listener(this.#otherWorkers());
        this.#watching.add(watching);
        watching();
        return () => this.#watching.delete(watching);
      },
    };
  }

  /**
   * Measures the links to the scribes. Concurrent callers share one measurement, since two would disturb each other.
   */
  #measureLinks(): Promise<object> {
    const scribes = this.#driver?.core.configuration.configuration.scribes.map(({ address }) => address) ?? [];
    this.#measuredLinks ??= measureLinks(scribes, this.#options.access).finally(() => {
      this.#measuredLinks = null;
    });
    return this.#measuredLinks;
  }

  /** Addresses of all connected workers. A leader is connected to all learners, and a learner to its leader. */
  #otherWorkers(): string[] {
    const linked = [...this.#peers.values()].flatMap((peer) => (peer.role === 'worker' ? peer.identity.address : []));
    return [...new Set(linked)].slice(-MAX_WORKERS_REPORTED);
  }
}
