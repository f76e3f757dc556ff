/** One incarnation of a worker. When its state machine's thread dies, it ends, and `WorkerNode` starts the next one. */

import { systemClock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { LoggedClock } from '../base/logged-clock.ts';
import { random, randomHex } from '../base/random.ts';
import type { Peer } from '../core/effects.ts';
import type { Message, PeerKey, ProbeReply } from '../core/messages.ts';
import { membersOf } from '../core/quorum.ts';
import { workerTiming } from '../core/timing.ts';
import type { Index, MachineCode, WorkerIdentity } from '../core/types.ts';
import { ScriptoriumError } from '../errors.ts';
import { Links } from '../links/links.ts';
import type { Transport } from '../links/transport/transport.ts';
import { isSameCode, namingCommand } from '../machine/code.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import { MachineHost } from '../machine/host.ts';
import { addressOf } from '../net/address.ts';
import type { Access } from '../net/security.ts';
import { scribeStatus } from '../rpc/status-queries.ts';
import { isFull, memoryFull } from '../status/memory-full.ts';
import { MAX_WORKERS_TOLD } from '../wire/client-protocol.ts';
import type { Snapshot } from '../wire/snapshot.ts';
import { type EngineHost, isEngine, type StateHost } from './apply/engine.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';
import { type ClientBackend, openClientConnection } from './client-connection.ts';
import { WorkerDriver } from './driver.ts';
import { engineLog } from './engine-log.ts';
import { MemoryWatch } from './health/memory-watch.ts';
import type { WorkerMetrics } from './health/metrics.ts';
import { StateComparison } from './health/state-comparison.ts';
import type { WorkerSettings } from './options.ts';
import type { Proposal, ProposalLimits } from './proposals/proposals.ts';
import { Bootstrap, type InitialState } from './snapshots/bootstrap.ts';

/** How often a worker that has stopped before a poison entry looks for a snapshot that covers it. */
const POLL_BEYOND_MILLIS = 10_000;

export interface WorkerIncarnationOptions extends Omit<WorkerSettings, 'transport'> {
  readonly transport: Transport;
  readonly access: Access;
  readonly log: Logger;
  /** May change while the worker runs. */
  readonly proposals: ProposalLimits;
  status(): object;
  takeSnapshot(): Promise<Snapshot>;
  trySwap(to: MachineCode): Promise<void>;
  /** The state machine must start from a snapshot that covers this index: scribes have dropped the log before it. */
  readonly needs: Index;
  readonly loggedClock: LoggedClock;
  /** History of state machine crashes, shared by all incarnations of this worker. */
  readonly crashes: CrashHistory;
  readonly poison: PoisonEntries;
  readonly metrics: WorkerMetrics;
  /** Called when the worker has stopped, because its state machine crashed or because scribes have dropped log entries
   *  that it needs. The worker can then be started again, with these `needs`. */
  ended(cause: unknown, needs: Index): void;
}

export class WorkerIncarnation {
  readonly identity: WorkerIdentity;
  readonly #options: WorkerIncarnationOptions;
  readonly #host: StateHost;
  /** The thread of the state machine; null if the worker has an engine. */
  readonly thread: MachineHost | null;
  /** The server of the engine; null if the worker has a state machine. */
  readonly engine: EngineHost | null;
  readonly #links: Links;
  readonly #peers = new Map<PeerKey, Peer>();
  /** Clients that subscribed to the list of workers. */
  readonly #watching = new Set<() => void>();
  #driver: WorkerDriver | null = null;
  #contacts: readonly string[];
  #ended = false;
  readonly #search: Bootstrap;
  #cancelPoll: () => void = () => {};
  #watches: readonly { stop(): void }[] = [];

  private constructor(options: WorkerIncarnationOptions, host: MachineHost | EngineHost) {
    this.#options = options;
    this.#contacts = options.scribes;
    this.#host = host;
    this.thread = host instanceof MachineHost ? host : null;
    this.engine = host instanceof MachineHost ? null : host;
    const incarnation = randomHex(16);
    const address = options.advertise ?? addressOf(options.host, options.port);
    this.identity = { workerId: options.workerId, incarnation, address };
    this.#links = new Links({
      transport: options.transport,
      ...options.access,
      identity: { role: 'worker', id: options.workerId, key: incarnation, address },
      log: options.log,
      clock: systemClock,
      members: () => (this.#driver === null ? [] : membersOf(this.#driver.core.configuration.configuration)),
      copyFrames: true, // copy received batches: the worker keeps them, but the receive buffer is reused
      handlers: {
        linkUp: (from, peer) => this.#linkUp(from, peer),
        linkDown: (from) => this.#linkDown(from),
        message: (from, message) => this.#receive(from, message),
        moving: (from) => this.#driver?.step({ kind: 'moving', from }),
        client: (link) => openClientConnection(link, this.#backend()),
      },
    });
    this.#search = new Bootstrap({
      access: options.access,
      host,
      needs: options.needs,
      log: options.log,
      whereIs: (scribe) => this.#links.whereIs(scribe),
      probe: () => this.#probe(),
    });
  }

  static async start(options: WorkerIncarnationOptions): Promise<WorkerIncarnation> {
    const { machine, crashes } = options;
    const host = await (isEngine(machine) ? machine.start(crashes) : MachineHost.start(machine, crashes));
    const current = new WorkerIncarnation(options, host);
    try {
      await current.#links.listen({ host: options.host, port: options.port });
    } catch (error) {
      await current.stop();
      throw error;
    }
    current.#links.want(new Set(options.scribes));
    return current;
  }

  get driver(): WorkerDriver | null {
    return this.#driver;
  }

  /** Null unless the state machine is being restored from a snapshot; then the error for those who want it to serve. */
  get restoring(): ScriptoriumError | null {
    return this.#search.underWay;
  }

  setScribeAddresses(contacts: readonly string[]): void {
    this.#contacts = contacts;
    if (this.#driver !== null) this.#driver.wantLinks();
    else if (!this.#ended) this.#links.want(new Set(contacts));
  }

  /** The module of the state machine that runs now. */
  get code(): MachineCode {
    return this.#host.code;
  }

  get machineName(): string {
    return this.#host.machineName;
  }

  /** Writes into the log which state machine it is for, if this worker leads and the log does not say so yet. */
  async nameMachine(): Promise<void> {
    const driver = this.#driver;
    if (this.#host.isNamed || driver?.core.role !== 'leader' || driver.applied < driver.core.commit) return;
    await driver.swap(namingCommand(this.#host.machineName));
  }

  get canSnapshot(): boolean {
    return this.#host.canSnapshot;
  }

  get links(): Pick<Links, 'workers' | 'status'> {
    return this.#links;
  }

  get takesProposals(): boolean {
    const core = this.#driver?.core;
    return core !== undefined && (core.role === 'leader' || core.awaitsLeader);
  }

  propose(proposal: Proposal): void {
    const memory = proposal.evenIfFull ? null : (this.thread?.memory ?? null);
    const { proposals } = this.#options.metrics;
    if (this.engine !== null) proposals.fail(proposal, onlyByEngine(this.machineName));
    else if (this.#driver === null) proposals.fail(proposal, this.#notBegun());
    else if (isFull(memory)) {
      // A command must not wait here for the end of an election: if this worker wins it, its memory is full.
      const isLeader = this.#driver.core.role === 'leader';
      proposals.fail(proposal, isLeader ? memoryFull(memory) : this.#driver.notLeader());
    } else this.#driver.propose(proposal);
  }

  read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array> {
    const driver = this.#driver;
    if (this.engine !== null) return Promise.reject(onlyByEngine(this.machineName));
    if (driver === null) return Promise.reject(this.#notBegun());
    return new Promise((resolve, reject) => driver.read(query, timeoutMillis, { resolve, reject }));
  }

  /** Transfer leadership before a planned stop, so that the other workers need not detect a failure. */
  async transferLeadership(): Promise<void> {
    await this.#driver?.transferLeadership();
  }

  async stop(): Promise<void> {
    this.#ended = true;
    this.#search.stop();
    this.#cancelPoll();
    for (const watch of this.#watches) watch.stop();
    this.#driver?.stop();
    await this.#links.close();
    await this.#host.stop();
  }

  #notBegun(): ScriptoriumError {
    return this.restoring ?? new ScriptoriumError('NO_LEADER', 'this worker has not reached any scribe yet');
  }

  #linkUp(from: PeerKey, peer: Peer): void {
    this.#peers.set(from, peer);
    this.#options.metrics.history.linkUp(from, peer);
    if (peer.role === 'worker') for (const tell of this.#watching) tell();
    if (this.#driver !== null) this.#driver.step({ kind: 'linkUp', from, peer });
    else if (peer.role === 'scribe') this.#links.send(from, { kind: 'probe', round: 0 });
  }

  #linkDown(from: PeerKey): void {
    this.#peers.delete(from);
    this.#options.metrics.history.linkDown(from);
    this.#driver?.step({ kind: 'linkDown', from });
  }

  #receive(from: PeerKey, message: Message): void {
    if (this.#driver !== null) this.#driver.step({ kind: 'message', from, message });
    else if (message.kind === 'probeReply') void this.#heardScribe(from, message);
  }

  async #heardScribe(from: PeerKey, reply: ProbeReply): Promise<void> {
    try {
      const first = await this.#search.heard(from, reply);
      if (first !== null) this.#begin(first);
    } catch (cause) {
      await this.#end(cause, 0);
    }
  }

  #probe(): void {
    for (const [key, { role }] of this.#peers)
      if (role === 'scribe') this.#links.send(key, { kind: 'probe', round: 0 });
  }

  /** Start Raft with the first cluster configuration that a scribe sends. Newer ones may follow later (R28). */
  #begin({ configuration, snapshot }: InitialState): void {
    if (this.#ended) return;
    if (snapshot !== null) this.#options.poison.passed(snapshot.id.index);
    this.#driver = new WorkerDriver({
      identity: this.identity,
      configuration,
      snapshot,
      contacts: () => this.#contacts,
      routes: this.#links,
      timing: workerTiming(this.#options),
      proposals: this.#options.proposals,
      host: this.#host,
      poison: this.#options.poison,
      metrics: this.#options.metrics,
      clock: systemClock,
      random,
      loggedClock: this.#options.loggedClock,
      log: this.#options.log,
      send: (to, message) => this.#links.send(to, message),
      want: (addresses) => this.#links.want(addresses),
      failed: (cause) => void this.#end(cause, 0),
      outdated: (index) => {
        const cause = new ScriptoriumError('RANGE_GONE', `the scribes have dropped the log up to ${index}`);
        void this.#end(cause, index);
      },
      restart: () => void this.#end(new ScriptoriumError('STATE_MACHINE_FAILED', 'an entry is skipped'), 0),
      changed: () => systemClock.afterThis(() => this.engine?.changed()),
    });
    this.engine?.begin(engineLog(this.#driver, snapshot));
    for (const [from, peer] of this.#peers) this.#driver.step({ kind: 'linkUp', from, peer });
    this.#pollBeyond();
    if (this.thread !== null)
      this.#watches = [this.#watchMemory(this.#driver, this.thread), this.#compareStates(this.thread)];
  }

  #watchMemory(driver: WorkerDriver, host: MachineHost): MemoryWatch {
    const { access, log } = this.#options;
    return new MemoryWatch({
      access,
      log,
      host,
      followers: () => this.#followers,
      transferLeadership: (to) => driver.transferLeadership(to),
    });
  }

  #compareStates(host: MachineHost): StateComparison {
    const { access, workerId, log } = this.#options;
    return new StateComparison({
      access,
      workerId,
      log,
      digests: () => host.digests,
      followers: () => this.#followers,
    });
  }

  /** Addresses of the other workers; none while this one does not lead. */
  get #followers(): readonly string[] {
    return this.#driver?.core.role === 'leader' ? this.#links.workers.map(({ address }) => address) : [];
  }

  async #end(cause: unknown, needs: Index): Promise<void> {
    if (this.#ended) return;
    await this.stop();
    this.#options.ended(cause, needs);
  }

  /** Refuses if workers could start from a snapshot with the entry: their state would differ from that of others. */
  async #skip(index: Index): Promise<void> {
    const driver = this.#driver;
    if (driver === null) throw this.#notBegun();
    const scribes = await this.#askScribes(driver);
    const isCovered = scribes.some(({ covered }) => covered !== null && covered >= index);
    const silent = scribes.filter(({ covered }) => covered === null).map(({ address }) => address);
    if (isCovered) {
      const message = `a snapshot covers entry ${index}; workers that stopped before it go on from there by themselves`;
      throw new ScriptoriumError('CHANGE_REFUSED', message);
    }
    if (silent.length > 0) {
      const message = `the scribes at ${silent.join(', ')} do not answer, and may hold a snapshot that covers entry ${index}; start or remove them first`;
      throw new ScriptoriumError('CHANGE_REFUSED', message);
    }
    await driver.skip(index);
  }

  async #swap(to: MachineCode): Promise<void> {
    if (this.engine !== null) throw onlyByEngine(this.machineName);
    if (this.#driver === null) throw this.#notBegun();
    await this.#driver.swap({ from: this.#host.code, to });
    const { file } = this.#host.code;
    if (!isSameCode(this.#host.code, to))
      throw new ScriptoriumError('CHANGE_REFUSED', `another order came first; the state machine is ${file} now`);
  }

  /** For each scribe the last entry that its snapshot covers, 0 if it has none; null if it does not answer. */
  #askScribes({ memberAddresses }: WorkerDriver): Promise<readonly { address: string; covered: Index | null }[]> {
    const ask = async (address: string) => {
      const status = await scribeStatus(address, this.#options.access);
      return { address, covered: status === null ? null : (status.snapshot?.index ?? 0) };
    };
    return Promise.all(memberAddresses.map(ask));
  }

  /** While this worker has stopped before a poison entry, another one may have come past it and taken a snapshot. */
  #pollBeyond(): void {
    this.#cancelPoll = systemClock.setTimer(POLL_BEYOND_MILLIS, async () => {
      const { stuckAt } = this.#options.poison;
      const scribes = stuckAt === null || this.#driver === null ? [] : await this.#askScribes(this.#driver);
      if (stuckAt !== null && scribes.some(({ covered }) => (covered ?? 0) >= stuckAt)) {
        const message = `a snapshot covers entry ${stuckAt}, before which this worker has stopped`;
        await this.#end(new ScriptoriumError('RANGE_GONE', message), stuckAt);
      } else if (!this.#ended) this.#pollBeyond();
    });
  }

  #backend(): ClientBackend {
    return {
      leaderAddress: () => this.#driver?.core.leader?.identity.address ?? null,
      propose: (proposal) => this.propose(proposal),
      read: (query, timeoutMillis) => this.read(query, timeoutMillis),
      changeMembers: (change) => this.#driver?.changeMembers(change) ?? Promise.reject(this.#notBegun()),
      takeSnapshot: () => this.#options.takeSnapshot(),
      skip: (index) => this.#skip(index),
      swap: (to) => this.#swap(to),
      trySwap: (to) => this.#options.trySwap(to),
      status: () => this.#options.status(),
      watchWorkers: (tell) => {
        const watching = (): void => tell(this.#otherWorkers());
        this.#watching.add(watching);
        watching();
        return () => this.#watching.delete(watching);
      },
    };
  }

  /** Addresses of all connected workers. A leader is connected to all followers, and a follower to its leader. */
  #otherWorkers(): string[] {
    const linked = [...this.#peers.values()].flatMap((peer) => (peer.role === 'worker' ? peer.identity.address : []));
    return [...new Set(linked)].slice(-MAX_WORKERS_TOLD);
  }
}

export const onlyByEngine = (name: string): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `this worker runs ${name} and no state machine; connect a client of ${name}`);
