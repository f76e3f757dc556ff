/**
 * Manages the services of one worker incarnation. This file decides which services run, and gives each its
 * `BuiltInContext`, through which it calls the worker. Clients' queries and proposals pass through here on their way to
 * the driver: a service may answer a query itself, or make a proposal wait. supervised-service.ts protects the worker
 * from the faults of a service.
 */

import type { Bound } from '../../base/alarms/bounds.ts';
import { periodicJob } from '../../base/alarms/periodic-job.ts';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, integer, rule } from '../../base/options.ts';
import type { PeriodicTask } from '../../base/periodic-task.ts';
import { scribeKey } from '../../core/messages.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Batch, Index } from '../../core/types.ts';
import { type DataBlobStore, openDataBlobStore } from '../../net/rpc/data-blobs.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { OwnScribeReader } from '../../net/rpc/own-scribe.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { scribeStatus } from '../../net/rpc/status-queries.ts';
import type { Metric } from '../../net/status/histogram.ts';
import { isFull, memoryFull } from '../../net/status/memory-full.ts';
import type { ServiceStatus } from '../../net/status/services.ts';
import type { SnapshotsStatus } from '../../net/status/status.ts';
import { commandStart, ENTRY_HEADER_BYTES, EntryWriter } from '../../wire/batch/entries.ts';
import { SESSION_HEADER_BYTES } from '../../wire/batch/session-header.ts';
import { type DataBlobCatalog, deadBy } from '../../wire/data-blob.ts';
import { PROTOCOL_WITH_BODIES } from '../../wire/handshake.ts';
import { Client } from '../client/client.ts';
import { checkChange, checkQuery } from '../client/commands.ts';
import type { Program } from '../machine/code.ts';
import { textOf } from '../machine/result-writer.ts';
import type { Reports } from '../machine/tasks.ts';
import { BARRIER } from './apply/applier.ts';
import type { Answering, BuiltInContext, ColdTier, LiveDataBlobs, OutOfLinePolicy } from './built-in-service.ts';
import { Admission } from './proposals/admission.ts';
import { OutOfLineSpace } from './proposals/out-of-line-space.ts';
import type { Proposal } from './proposals/proposals.ts';
import type { RunningWorker } from './running-worker.ts';
import type { Caller } from './service.ts';
import type { SnapshotScheduler } from './snapshots/scheduler.ts';
import type { Snapshots } from './snapshots/snapshots.ts';
import { HistoryOnScribes } from './stored-history.ts';
import { SupervisedService, type Supervision } from './supervised-service.ts';

/**
 * True for a deletion or the like. The empty entry that opens a session has `evenIfFull` too, but frees nothing, and its
 * refusal is how a new client learns that there is no space.
 */
const mayFreeSpace = ({ evenIfFull, bytes }: Proposal): boolean =>
  evenIfFull && bytes > SESSION_HEADER_BYTES + ENTRY_HEADER_BYTES;

const CHECK_ALARMS_MILLIS = 1000;
const LOCAL_READ_MILLIS = 10_000;
const FINITE = rule('a finite number', Number.isFinite);

export class Services {
  readonly #admission: Admission;
  readonly #outOfLineSpace: OutOfLineSpace;
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #scheduler: SnapshotScheduler;
  readonly #supervision: Supervision;
  readonly #alarmChecks: PeriodicTask;
  #all: readonly SupervisedService[] = [];
  /** The services that are not dormant. Only these lie on the path of a call. */
  #running: readonly SupervisedService[] = [];
  /** The policy that has accepted the latest out-of-line value. Its limits have been checked. */
  #policy: OutOfLinePolicy | undefined;

  constructor(worker: RunningWorker, snapshots: Snapshots, scheduler: SnapshotScheduler) {
    const { options, driver } = worker;
    this.#worker = worker;
    this.#snapshots = snapshots;
    this.#scheduler = scheduler;
    driver.tally.watch = (batch) => this.#committed(batch);
    driver.proposals.beforeAnswers = (batch) => this.#answering(batch);
    this.#supervision = {
      clock: systemClock,
      wakeClock: { ...systemClock, setTimer: options.loggedClock.setTimer },
      alarms: options.alarms,
      contextOf: (signal, name) => this.#contextOf(signal, name),
      requestReport: () => worker.host.requestReport(),
      needed: () => this.#listRunning(),
    };
    const failure = 'the worker cannot check its services';
    this.#alarmChecks = periodicJob(worker.alarms, failure, CHECK_ALARMS_MILLIS, async () => this.#checkAlarms(), {
      wakeups: options.wakeups,
      isAllowed: () => this.#running.length === 0,
    });
    this.#admission = new Admission({
      clock: systemClock,
      outcomes: options.metrics.proposals,
      // A worker that is not the leader admits everything, so that clients are redirected to the leader immediately.
      admit: (bytes, outOfLineBytes) =>
        driver.core.role !== 'leader' || worker.signal.aborted
          ? null
          : (this.#whyNotAdmitted(bytes) ?? (outOfLineBytes > 0 ? this.#whyValueWaits(outOfLineBytes) : null)),
      isFullFor: (outOfLineBytes) => this.#outOfLineSpace.isFullFor(outOfLineBytes),
      propose: (proposal) => driver.propose(proposal),
    });
    const scribes = new Peers(options.access, worker.signal);
    this.#outOfLineSpace = new OutOfLineSpace({
      voters: () => {
        scribes.keepOnly(worker.members.voterAddresses);
        return {
          ...storageOf(driver.core.configuration.configuration),
          scribes: scribes.at(worker.members.voterAddresses),
        };
      },
      pendingBytes: () => driver.proposals.pendingBytes,
      short: () => scheduler.askSoon(),
      changed: () => this.#admission.resumeSoon(),
    });
  }

  /**
   * Starts and stops services as needed. Call it at startup, and whenever the worker's role, the configuration or the
   * code may have changed.
   */
  changed(): void {
    const { options, driver, host, signal } = this.#worker;
    if (signal.aborted) return;
    const before = this.#all;
    const { configuration } = driver.core.configuration;
    this.#all = Object.entries(options.serviceTable).flatMap(([name, source]) => {
      const isRequired = host.requiredServices.includes(name);
      if (!(isRequired || typeof source === 'function' || source.isWanted?.(configuration) === true)) return [];
      const service = before.find((old) => old.name === name) ?? new SupervisedService(name, source, this.#supervision);
      service.isRequired = isRequired;
      return service;
    });
    for (const service of before) if (!this.#all.includes(service)) void service.stop();
    for (const service of this.#all)
      if (before.includes(service)) service.changed();
      else service.start();
    this.#listRunning();
    this.#admission.resume();
  }

  #listRunning(): void {
    this.#running = this.#all.filter(({ isDormant }) => !isDormant);
    this.#worker.options.wakeups.wake();
    const leads = this.#worker.driver.core.role === 'leader';
    if (leads && this.#running.some((service) => service.mayHave('outOfLineValues'))) this.#outOfLineSpace.prepare();
  }

  /**
   * Passes the result of `StateMachine.report` to the services. `reports` holds one value per service name. If the
   * state machine has failed to report, `reports` is the error message instead.
   */
  applied(reports: Reports): void {
    for (const service of this.#all)
      if (typeof reports !== 'string') service.applied(reports?.[service.name]);
      else if (service.isRequired) service.missedReport(reports);
      else service.applied(undefined);
  }

  /**
   * Refuses a proposal, makes it wait until the services admit it, or passes it to the driver. The synthetic load of a
   * benchmark never waits, because no service sees it.
   */
  propose(proposal: Proposal): void {
    const { options, driver, host } = this.#worker;
    const { isSynthetic = false, evenIfFull, outOfLineValue } = proposal;
    const refusal =
      (isSynthetic ? null : host.commandRefusal) ??
      (evenIfFull ? null : this.#whyFull(isSynthetic)) ??
      (mayFreeSpace(proposal) ? null : this.#scheduler.noSpace) ??
      (outOfLineValue === undefined ? null : this.#whyNoOutOfLineValue(proposal, outOfLineValue));
    if (refusal !== null) options.metrics.proposals.fail(proposal, refusal);
    else if ((evenIfFull && outOfLineValue === undefined) || isSynthetic) driver.propose(proposal);
    // During an election, the driver queues proposals, and appends them if this worker wins. That would bypass the
    // services' backpressure, so refuse a command that they would not admit.
    else if (driver.core.awaitsLeader && this.#whyNotAdmitted(proposal.bytes) !== null)
      options.metrics.proposals.fail(proposal, driver.notLeader());
    else this.#admission.propose(proposal);
  }

  /** Offers the query to each service. Returns the answer of the first that takes it; null if none does. */
  read(query: Uint8Array, timeoutMillis: number, signal: AbortSignal | undefined): Promise<Uint8Array> | null {
    const starting = this.#all.find((service) => service.mustStartFor(query));
    if (starting !== undefined) {
      const kept = Buffer.from(query);
      return starting.need().then(() => this.read(kept, timeoutMillis, signal) ?? this.#readState(kept, timeoutMillis));
    }
    if (this.#running.length === 0) return null;
    const caller: Caller = { timeoutMillis, signal };
    for (const service of this.#running) {
      const answer = service.read(query, caller);
      if (answer === null) continue;
      this.#worker.driver.waitsFor(answer);
      return answer;
    }
    return null;
  }

  /** Returns each service's status. Updates the services' alarms first, so that statuses and alarms agree. */
  statuses(): readonly (readonly [name: string, status: ServiceStatus])[] {
    this.#checkAlarms();
    return this.#all.flatMap((service) => {
      const status = service.status();
      return status === undefined ? [] : [[service.name, status] as const];
    });
  }

  /** Returns null if no running service has the hook `measureBounds`. */
  measureBounds(): readonly Bound[] | null {
    const measured = this.#running.filter(({ hooks }) => hooks === null || hooks.measureBounds !== undefined);
    return measured.length === 0 ? null : measured.flatMap((service) => service.measureBounds());
  }

  metrics(): readonly Metric[] {
    return this.#running.flatMap((service) => [...service.metrics(), ...(service.hooks?.histograms?.() ?? [])]);
  }

  /**
   * The services that a code upgrade must not remove from `requiredServices`: the built-in services that store data
   * blobs. The archive asks these services which data blobs to copy, and would otherwise copy older entries without
   * their data blobs.
   */
  get indispensable(): readonly string[] {
    const { serviceTable } = this.#worker.options;
    return this.#dataBlobOwners.flatMap(({ name }) => (typeof serviceTable[name] === 'function' ? [] : name));
  }

  get canFlush(): boolean {
    return this.#running.some(({ canFlush }) => canFlush);
  }

  flush(): Promise<unknown> {
    return Promise.all(this.#running.map((service) => service.flush()));
  }

  async stop(): Promise<void> {
    this.#alarmChecks.stop();
    const stopping = this.#all.map((service) => service.stop());
    this.#outOfLineSpace.stop();
    this.#admission.resume(); // pass held proposals to the driver, which stops next and then fails them
    await Promise.all(stopping);
  }

  #checkAlarms(): void {
    for (const service of this.#running) service.checkAlarms(this.#admission.isHolding);
  }

  /** Returns the error for a proposal whose out-of-line value cannot be accepted; null if it is accepted. */
  #whyNoOutOfLineValue(proposal: Proposal, value: Uint8Array): ScriptoriumError | null {
    const { driver } = this.#worker;
    if (driver.core.role !== 'leader') return driver.notLeader();
    const owner = this.#dataBlobOwners.find((service) => service.mayHave('outOfLineValues'));
    void owner?.need();
    if (owner?.hooks === null) return owner.unavailable;
    const policy = owner?.hooks.outOfLineValues;
    // A new leader may not yet have applied the code upgrade that starts the service for out-of-line values.
    if (policy === undefined && driver.appliedTerm < driver.core.term)
      return new ScriptoriumError('NO_LEADER', 'the leader is still applying the log; retry');
    try {
      if (policy === undefined)
        throw new Error('only named logs accept out-of-line values, and this cluster runs no named logs');
      if (policy !== this.#policy) {
        checkArgument('outOfLineValues.dataBlobBytes', policy.dataBlobBytes, integer(1));
        checkArgument('outOfLineValues.dataBlobMillis', policy.dataBlobMillis, integer(1, 3_600_000));
        driver.proposals.dataBlobLimits = policy;
        this.#policy = policy;
      }
      const writer = new EntryWriter(proposal.bytes);
      proposal.write(writer);
      const { section } = writer.take();
      policy.check?.(section.subarray(commandStart(section, 0)), value);
      return null;
    } catch (error) {
      return new ScriptoriumError('BAD_OPTION', `the out-of-line value is refused: ${textOf(error)}`);
    }
  }

  /** Returns why an out-of-line value of this size must wait, or null. Lets batches have bodies once they may. */
  #whyValueWaits(bytes: number): string | null {
    const { driver, links } = this.#worker;
    const bodies = this.#policy?.bodies;
    if (bodies !== undefined && driver.proposals.bodyTimeOffset === null) {
      if (bodies.state === 'unknown') return 'the leader is still applying the log';
      const scribes = membersOf(driver.core.configuration.configuration).map((member) => scribeKey(member.storageUuid));
      const doScribesKnow = scribes.every((key) => links.protocolOf(key) >= PROTOCOL_WITH_BODIES);
      if (bodies.state === 'begun' || (bodies.state === 'allowed' && doScribesKnow))
        driver.proposals.bodyTimeOffset = bodies.timeOffset;
    }
    return this.#outOfLineSpace.admit(bytes);
  }

  #whyFull(isSynthetic: boolean): ScriptoriumError | null {
    const { driver, host } = this.#worker;
    const { memory } = host;
    const refusal = isFull(memory) ? memoryFull(memory) : isSynthetic ? syntheticRefusal(this.#snapshots.status) : null;
    // Only the leader returns the refusal. Any other worker answers "not leader" at once, even during an election.
    return refusal === null || driver.core.role === 'leader' ? refusal : driver.notLeader();
  }

  #whyNotAdmitted(bytes: number): string | null {
    for (const service of this.#running) {
      const why = service.admit(bytes);
      if (why !== null) return why;
    }
    return null;
  }

  #answering(batch: Answering): void {
    for (const service of this.#running)
      if (service.hooks?.answering !== undefined) service.notify('answering', (hooks) => hooks.answering?.(batch));
  }

  #committed(batch: Batch): void {
    for (const service of this.#running)
      if (service.hooks?.batchCommitted !== undefined)
        service.notify('batchCommitted', (hooks) => hooks.batchCommitted?.(batch));
  }

  /**
   * Returns the archive as a source of cold data blobs; null if there is no archive. While the archive's service is
   * down, returns a source whose reads fail with UNREACHABLE. Null would make a reader think the data blobs are lost.
   */
  coldTier(): ColdTier | null {
    let tier: ColdTier | null | undefined;
    this.#running
      .findLast((service) => service.mayHave('coldTier'))
      ?.notify('coldTier', (hooks) => (tier = hooks.coldTier?.()));
    if (tier !== undefined) return tier;
    const { archive, coldThrough = 0 } = this.#worker.driver.core.configuration.configuration;
    if (archive === undefined) return null;
    const refuse = () => Promise.reject(new ScriptoriumError('UNREACHABLE', 'the archive service is down; retry'));
    return { url: archive.url, through: coldThrough, read: refuse };
  }

  async #liveDataBlobs(index: Index, codeSince: Index): Promise<LiveDataBlobs | null> {
    const { driver } = this.#worker;
    if (driver.applied < codeSince) await this.#readApplied(BARRIER, codeSince);
    const [owner] = this.#dataBlobOwners;
    if (owner === undefined) return null;
    this.#checkOwnsDataBlobs(owner.name);
    await owner.need();
    if (owner.hooks === null) throw owner.unavailable;
    return (await owner.liveDataBlobs(index)) ?? null;
  }

  get #dataBlobOwners(): readonly SupervisedService[] {
    return this.#all.filter((service) => service.mayHave('liveDataBlobs'));
  }

  /**
   * Throws unless `name` is the only service that stores data blobs. All services share one range of ids, so two such
   * services would overwrite and delete each other's data blobs.
   */
  #checkOwnsDataBlobs(name: string): void {
    const owners = this.#dataBlobOwners;
    const other = owners.find((owner) => owner.name !== name);
    if (other?.hooks === null) throw other.unavailable;
    if (other !== undefined)
      throw new ScriptoriumError(
        'BAD_OPTION',
        `the services ${name} and ${other.name} both store data blobs; remove one`,
      );
    if (owners.length === 0)
      throw new ScriptoriumError('BAD_OPTION', `to store data blobs, ${name} needs the hook \`liveDataBlobs\``);
  }

  #openDataBlobs(name: string): DataBlobStore {
    const { options, driver, members } = this.#worker;
    const store = openDataBlobStore(options.access, () => ({
      ...storageOf(driver.core.configuration.configuration),
      scribes: members.voterAddresses,
    }));
    const own = new OwnScribeReader(options.ownScribe);
    return {
      write: async (id, bytes, isCompacted, pace) => {
        this.#checkOwnsDataBlobs(name);
        await store.write(id, bytes, isCompacted, pace);
      },
      retain: async (catalog) => {
        this.#checkOwnsDataBlobs(name);
        checkCatalog(catalog, driver.tally.dataBlobsOpenAfter(catalog.index));
        await store.retain(catalog);
      },
      spaceBytes: () => store.spaceBytes(),
      read: async (dataBlob, offset, length, memory) => {
        if (options.ownScribe === undefined) return await store.read(dataBlob, offset, length);
        const into = memory?.subarray(0, length) ?? Buffer.allocUnsafe(length);
        return (await own.read([{ dataBlob, offset, length }], into))
          ? into
          : await store.read(dataBlob, offset, length);
      },
      readTokenFor: (ranges) => store.readTokenFor(ranges),
      close: () => store.close(),
    };
  }

  async #connectToShard(shard: number): Promise<Client> {
    const { options, members } = this.#worker;
    const { clusterId, security: tls } = options.access;
    // The first scribe that knows a worker is enough, so a silent scribe delays nothing.
    const workersAt = async (scribe: string): Promise<string[]> => {
      const status = await scribeStatus(scribe, { ...options.access, shard });
      const known = [status?.leader ?? [], status?.workers ?? []].flat();
      if (known.length === 0) throw new Error(`${scribe} knows no worker`);
      return [...new Set(known.map(({ address }) => address))];
    };
    const workers = await Promise.any(members.scribeAddresses.map(workersAt)).catch(() => {
      throw new ScriptoriumError('NO_LEADER', `no scribe knows a worker of shard ${shard}; start one`);
    });
    return await Client.connect({ workers, clusterId, shard, tls });
  }

  /** Returns the code that this worker runs, or null if that code has another hash or cannot be found any more. */
  async #runningProgram(hash: string): Promise<Program | null> {
    const { host } = this.#worker;
    try {
      return hash === host.code.hash ? await host.programOf(host.code) : null;
    } catch (error) {
      if (isScriptoriumError(error) && error.code === 'CODE_MISSING') return null;
      throw error;
    }
  }

  #readApplied(query: Uint8Array, index: Index, isHint = false): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      checkQuery(query);
      checkArgument('index', index, FINITE);
      this.#worker.driver.applier.query(index, query, systemClock.now() + LOCAL_READ_MILLIS, {
        resolve,
        reject,
        isHint,
      });
    });
  }

  /** A linearizable read from the state machine, which no service sees. */
  #readState(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      checkQuery(query);
      checkArgument('timeoutMillis', timeoutMillis, FINITE);
      this.#worker.driver.read(query, timeoutMillis, { resolve, reject });
    });
  }

  #contextOf(signal: AbortSignal, name: string): Omit<BuiltInContext, 'wakeAt'> {
    const { options, driver, host, incarnation, peers, learners, changeMembers } = this.#worker;
    const configuration = () => driver.core.configuration.configuration;
    const read: BuiltInContext['read'] = (query, timeoutMillis) => this.#readState(query, timeoutMillis);
    const scribes = this.#worker.peers.watchStatus([]);
    return {
      clusterId: options.clusterId,
      workerId: options.workerId,
      incarnation,
      shard: options.access.shard ?? 0,
      logger: options.log,
      alarms: options.alarms.until(signal),
      signal,
      client: options.service,
      isLeader: () => driver.core.role === 'leader',
      leaderIncarnation: () => driver.clusterView.leader?.incarnation ?? null,
      loggedMillis: () => options.loggedClock.now(),
      setLoggedTimer: options.loggedClock.setTimer,
      memory: () => host.memory,
      configuration,
      changeConfiguration: async (change) => {
        checkChange(change);
        await changeMembers(change);
      },
      markCold: async (archive, coldThrough) => {
        checkChange({ kind: 'archive', archive });
        checkArgument('through', coldThrough, integer(0));
        await changeMembers({ kind: 'archive', archive, coldThrough });
      },
      listArchiveWorkers: (archive, workers) => changeMembers({ kind: 'archive', archive, workers }),
      commitIndex: () => driver.core.commit,
      tailIndex: () => driver.core.tail.index,
      read,
      barrier: (timeoutMillis) => read(BARRIER, timeoutMillis),
      readApplied: (query, index = 0) => this.#readApplied(query, index),
      readHint: (query) => this.#readApplied(query, 0, true),
      isClusterStopping: () => this.#worker.options.readiness.isClusterStopping,
      resumeWrites: () => this.#admission.resumeSoon(),
      scribeStatuses: async () => {
        scribes.learn(driver.core.configuration.id.index, configuration());
        await scribes.poll();
        return scribes.answers.map(({ status }) => status);
      },
      learners: () => peers.workers(learners()),
      connectToShard: (shard) => this.#connectToShard(shard),
      takesSnapshots: () => host.canSnapshot && options.snapshotLogBytes !== 0,
      takeSnapshot: () => this.#scheduler.takeNow(),
      openHistory: (until) =>
        new HistoryOnScribes(
          {
            access: options.access,
            members: this.#worker.members,
            configuration,
            lastOutOfLineEntry: () => driver.tally.lastOutOfLineEntry,
            propose: (proposal) => driver.propose(proposal),
            runningProgram: (hash) => this.#runningProgram(hash),
          },
          until,
        ),
      openDataBlobs: () => this.#openDataBlobs(name),
      liveDataBlobs: (index, codeSince = index) => this.#liveDataBlobs(index, codeSince),
      coldTier: () => this.coldTier(),
    };
  }
}

/** Synthetic load is refused after this many failed snapshots in a row. Fewer failures may come from a mere restart. */
const MAX_FAILURES = 3;

/**
 * Returns an error if snapshots are off or keep failing, and otherwise null. Only a snapshot removes synthetic load
 * from the disks.
 */
function syntheticRefusal({ logBytes, failures, lastError }: SnapshotsStatus): ScriptoriumError | null {
  if (logBytes !== null && failures < MAX_FAILURES) return null;
  const why =
    logBytes === null
      ? 'this cluster takes no snapshots; give its state machine `snapshot` and `restore`, and do not set `snapshotLogBytes` to 0'
      : `snapshots are failing (${lastError}); fix that first`;
  return new ScriptoriumError(
    'SNAPSHOT_REFUSED',
    `no synthetic load was appended, as it would stay in the log: ${why}`,
  );
}

/**
 * Throws BAD_OPTION for an implausible catalog. A mistake would be costly, because the scribes permanently delete the
 * data blobs that a catalog leaves out.
 * @param open - The ids of the data blobs that have received an out-of-line value after the entry `catalog.index`, or
 * may still receive one, as far as this worker knows. The catalog must not declare any of them dead.
 */
function checkCatalog(catalog: DataBlobCatalog, open: readonly number[]): void {
  const refusal = (why: string) =>
    new ScriptoriumError('BAD_OPTION', `the catalog is refused, and deletes nothing: ${why}`);
  if (
    ![catalog.index, catalog.through, catalog.live, catalog.open]
      .flat()
      .every((id) => Number.isSafeInteger(id) && id >= 0)
  )
    throw refusal('`index` and `through` must be whole numbers, and `live` and `open` must be lists of data blob ids');
  if (catalog.live.some((id) => id > catalog.through))
    throw refusal('the id of a live data blob is above `through`; raise `through` in `packOpened`');
  const killed = open.find(deadBy(catalog));
  if (killed !== undefined)
    throw refusal(`data blob ${killed} receives out-of-line values after entry ${catalog.index}; list it in \`open\``);
}
