/**
 * A worker runs the state machine and may lead the cluster. It stores nothing durably: the scribes hold the log and the
 * snapshots, so a worker can always rebuild its state from them. This is the main file of the folder.
 *
 * A worker has three layers:
 * - `WorkerNode` (this file) lives as long as the worker. It takes the calls of the embedding program, and forwards
 *   proposals to the leader. If the state machine dies, restart-policy.ts decides whether the worker rebuilds it.
 * - `WorkerIncarnation` (incarnation.ts) lasts from one start of the state machine to its end, so each rebuild creates
 *   a new incarnation. It owns the port and the links, serves clients (client-connection.ts), and runs the background
 *   jobs (background-jobs.ts) and services (services.ts).
 * - `WorkerDriver` (driver.ts) runs the Raft core of one incarnation, and takes each command from proposal to result.
 *
 * All three run on one event loop. The state is in a separate thread, or in an engine's own server (hosts.ts).
 *
 * The subfolders:
 * - proposals/ queues commands, applies backpressure, and forms batches on the leader.
 * - apply/ passes committed batches and queries to the state machine, and deals with entries that kill it.
 * - snapshots/ takes, verifies and restores snapshots.
 * - code/ tests and deploys new code for the state machine.
 * - replay/ checks with state hashes that all workers compute the same state.
 * - placement/ keeps the leader in its preferred zone, and makes the members follow the peers and the spares.
 * - health/ provides the status, the metrics and the readiness check.
 */

import { Alarms } from '../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../base/alarms/kinds.ts';
import { type Clock, pause, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { type Logger, silentLogger } from '../../base/log.ts';
import { LoggedClock } from '../../base/logged-clock.ts';
import { checkArgument } from '../../base/options.ts';
import { Wakeups } from '../../base/periodic-task.ts';
import { checkServerRuntime } from '../../base/runtime.ts';
import { retry } from '../../base/shortage.ts';
import { assert, onAssertionFailure } from '../../core/assert.ts';
import { workerTiming } from '../../core/timing.ts';
import type { Index } from '../../core/types.ts';
import { selectTransport } from '../../net/links/transport/select.ts';
import type { Transport } from '../../net/links/transport/transport.ts';
import { ADDRESSES } from '../../net/rpc/option-rules.ts';
import { advertisedBy, openServerSecurity } from '../../net/rpc/server-options.ts';
import { compactLog } from '../../net/rpc/snapshots.ts';
import type { Access, OpenedSecurity, Security } from '../../net/security.ts';
import type { Metric } from '../../net/status/histogram.ts';
import type { IndexedConfiguration, WorkerStatus } from '../../net/status/status.ts';
import { rangesIn } from '../../wire/data-blob.ts';
import type { ObjectId } from '../../wire/objects.ts';
import { READ_TOKEN } from '../../wire/read-token.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { Backoff, type Call, Calls, mayPass, type Recipient } from '../client/calls.ts';
import { CloseHooks } from '../client/close-hooks.ts';
import { checkBytes, checkQuery } from '../client/commands.ts';
import type { EncodedCommands } from '../client/encoded-commands.ts';
import type {
  Applied,
  AppliedBatch,
  CallOptions,
  LogService,
  OutOfLineOptions,
  ProposeOptions,
} from '../client/log-service.ts';
import { Proposer } from '../client/proposer.ts';
import type { Proposed } from '../client/results.ts';
import type { Bundle } from '../machine/code.ts';
import { CrashHistory } from '../machine/crash-history.ts';
import { CodeLibrary } from '../machine/programs/library.ts';
import { ReplayFile, replayPathOf } from '../machine/replay-file.ts';
import { PoisonEntries } from './apply/poison-entries.ts';
import type { WorkerCodes } from './code/outlook.ts';
import { isEngine } from './engine.ts';
import { unavailableView } from './health/cluster-view.ts';
import { WorkerMetrics } from './health/metrics.ts';
import { Readiness } from './health/readiness.ts';
import { statusOf, summaryOf } from './health/worker-status.ts';
import { showsMachine } from './idle-host.ts';
import { WorkerIncarnation } from './incarnation.ts';
import {
  checkSnapshotOptions,
  type SnapshotOptions,
  type WorkerIncarnationOptions,
  type WorkerSettings,
} from './options.ts';
import { proposalLimits } from './proposals/batch-limits.ts';
import { ForwardingClients } from './proposals/forwarding-clients.ts';
import { OwnProposal } from './proposals/own-proposal.ts';
import type { ProposalLimits, Settlement } from './proposals/proposals.ts';
import { CrashLoop, decideRestart } from './restart-policy.ts';

const RESTART_PAUSE_MILLIS = 50;
/** The pause between two attempts to rebuild the state machine while descriptors, threads or memory are short. */
const SHORTAGE_PAUSE_MILLIS = 250;
const CANNOT_REBUILD = 'the worker waits for file descriptors, threads or memory to rebuild the state machine';

/** For tests: replacements for things that a worker otherwise takes from its process. */
export interface WorkerOverrides {
  /**
   * The source of the log's timestamps. Give all workers of a cluster the same clock. Timeouts still use the system's
   * clock.
   * @defaultValue a majority of the scribes' clocks
   */
  readonly clock?: Clock;
  /**
   * The code of `machine.module`, from `bundleModule`.
   * @defaultValue the worker bundles the module as it is now
   */
  readonly bundle?: Bundle;
  /**
   * More flags of Node.js for the state machine's threads, which inherit no flag that preloads code.
   * @defaultValue none
   */
  readonly execArgv?: readonly string[];
  /** Called when the worker has stopped, so that the caller can release what it has opened for the worker. */
  onStopped?(): void;
}

/** The arguments of the constructor of `WorkerNode`, as `launch` prepares them. */
interface WorkerParts {
  readonly onStopped: WorkerOverrides['onStopped'];
  readonly options: WorkerSettings & Pick<WorkerIncarnationOptions, 'serviceTable'>;
  readonly transport: Transport;
  readonly opened: OpenedSecurity;
  readonly clock: Clock;
}

/**
 * A worker that runs in the calling thread; `startWorker` returns one. It runs the state machine, and may lead. If it
 * does not lead, it forwards proposals to the leader. When the state machine's thread dies, the worker rebuilds the
 * state from the log in a new thread.
 */
export class WorkerNode implements LogService {
  /** `host:port` at which others reach this worker. */
  readonly address: string;
  /**
   * Resolves with the cause when the worker has failed permanently: the state machine cannot be kept alive, or an
   * internal check has failed. The program should then exit.
   */
  readonly failed: Promise<unknown>;
  readonly #options: WorkerParts['options'];
  readonly #access: Required<Omit<Access, 'keepTo' | 'readsDataBlobs' | 'callerId'>>;
  /**
   * The TLS credentials of this worker. Other ports that this package opens for the worker use them too.
   * @internal
   */
  readonly security: Security;
  /**
   * The alarms that `scriptorium check` shows. Code that runs beside this worker, such as a server, may add its own.
   */
  readonly alarms: Alarms;
  readonly #releaseSecurity: () => void;
  readonly #onStopped: WorkerOverrides['onStopped'];
  readonly #transport: Transport;
  readonly #log: Logger;
  readonly #proposals: ProposalLimits;
  readonly #calls = new Calls();
  readonly #proposer = new Proposer(
    this.#calls,
    () => this.#proposals.baseBatchBytes,
    (call, commands) => {
      this.#checkRunning();
      this.#tryPropose(new OwnProposal(call, commands, this.#proposalSettled));
    },
  );
  readonly #backoff = new Backoff();
  #contacts: readonly string[];
  #fail: (cause: unknown) => void = () => {};
  #current: WorkerIncarnation | null = null;
  /** The services that the state machine required in the last incarnation that has ended. */
  #lastRequired: readonly string[] = [];
  readonly #forwarding: ForwardingClients;
  readonly #readiness: Readiness;
  readonly #wakeups = new Wakeups();
  readonly #crashes = new CrashHistory();
  readonly #crashLoop: CrashLoop;
  readonly #poison: PoisonEntries;
  /** The snapshots that earlier incarnations could not restore. */
  readonly #unusable = new Set<ObjectId>();
  /** @internal */
  readonly metrics = new WorkerMetrics(systemClock);
  /** The clock for the timestamps of log entries. It never goes back. */
  readonly #loggedClock: LoggedClock;
  /** Promise of the latest restart after a crash of the state machine. Null if the worker has never restarted. */
  #restart: Promise<void> | null = null;
  #cancelRestart: () => void = () => {};
  #removeAssertionHandler: () => void = () => {};
  #stopping: Promise<void> | null = null;
  readonly #closeHooks = new CloseHooks();
  /** Makes a running `stop` give up waiting for the services to finish their work, or for a transfer of leadership. */
  #interruptStop: () => void = () => {};
  #isKilled = false;
  /** True once calls are refused. `stop` sets it only after the services have finished, because they make calls. */
  #isClosed = false;
  /** The next incarnation must start from a snapshot that covers this index. 0 if there is no such requirement. */
  #needs: Index = 0;
  #isDormant = false;
  /**
   * A committed configuration of shard 0 that the process has learned. A dormant worker passes it on to clients.
   * @internal
   */
  listing: IndexedConfiguration | undefined;
  /**
   * Returns what the worker reports as `WorkerStatus.awaitedShards`. A process that serves named machines sets it.
   * @internal
   */
  awaitedShards: (() => readonly string[]) | undefined;

  private constructor({ options, transport, opened: { security, release }, clock, onStopped }: WorkerParts) {
    this.#options = options;
    this.#poison = new PoisonEntries(options.shardLabel);
    this.#access = { clusterId: options.clusterId, shard: options.shard, security, zone: options.zone };
    this.security = security;
    this.#releaseSecurity = release;
    this.#onStopped = onStopped;
    this.#contacts = options.scribes;
    this.#transport = transport;
    this.#proposals = proposalLimits(options);
    this.#log = options.logger ?? silentLogger;
    this.alarms = new Alarms(this.#alarmLog());
    this.alarms.nameServer(`worker ${options.workerId}`);
    this.#crashLoop = new CrashLoop(this.alarms, systemClock);
    this.#loggedClock = new LoggedClock(clock, clock !== systemClock);
    this.#forwarding = new ForwardingClients(this.#access);
    this.#readiness = new Readiness(() => {
      if (this.#isDormant) return { ...unavailableView(this.#noContact()), unavailableReason: null, applied: 0 };
      const driver = this.#current?.driver ?? null;
      const view = driver?.clusterView ?? unavailableView(this.#noContact());
      const isCutOff = ['NO_QUORUM', 'UNREACHABLE'].includes(view.unavailableReason?.code ?? '');
      const unavailableReason = (isCutOff ? this.#current?.links.refusal : null) ?? view.unavailableReason;
      return {
        ...view,
        unavailableReason,
        applied: driver?.applied ?? 0,
        engineFault: this.#current?.host.whyNotReady,
      };
    }, this.#log);
    this.address = advertisedBy(options);
    this.failed = new Promise((resolve) => {
      this.#fail = resolve;
    });
  }

  /**
   * Starts a worker. The options must already be checked. `builtIn` holds the services that come with this package.
   * src/start-worker.ts passes them in, because this folder must not import applications.
   * @internal
   */
  static async launch(
    builtIn: WorkerIncarnationOptions['serviceTable'],
    options: WorkerSettings,
    { clock = systemClock, bundle, execArgv, onStopped }: WorkerOverrides = {},
  ): Promise<WorkerNode> {
    workerTiming(options); // throws now for invalid options; the core would notice them only when a scribe answers
    checkServerRuntime();
    const given = options.machine;
    const tables = [options.services ?? {}, (given !== null && isEngine(given) && given.services) || {}, builtIn];
    const taken = tables.flatMap(Object.keys).find((name, at, all) => all.indexOf(name) !== at);
    if (taken !== undefined)
      throw new ScriptoriumError('BAD_OPTION', `services.${taken}: the name is taken by another service; rename yours`);
    const serviceTable = Object.assign({}, ...tables);
    const opened = await openServerSecurity(options);
    try {
      opened.security.credentials?.checkServes({ clusterId: options.clusterId, role: 'worker', id: options.workerId });
      const transport = await selectTransport(options.transport ?? 'auto', opened.security, 'worker', options.share);
      const machine =
        given === null || isEngine(given)
          ? given
          : {
              ...given,
              execArgv,
              services: Object.keys(serviceTable),
              library: await CodeLibrary.open({ ...given, bundle }),
            };
      const parts = { options: { ...options, machine, serviceTable }, transport, opened, clock, onStopped };
      const node = new WorkerNode(parts);
      node.#recallCrashes();
      await retry(() => node.#startIncarnation()).catch((error: unknown) => {
        node.#crashes.replayFile?.stopped();
        throw error;
      });
      node.#removeAssertionHandler = onAssertionFailure((error) => node.#assertionFailed(error));
      node.#readiness.start(() => node.#crashes.replayFile?.ready(systemClock.now()), {
        wakeups: node.#wakeups,
        // An engine may fail without any event in the driver.
        isAllowed: () => node.#current?.driver?.isLeaderOnTime === true && node.#current.host.copy === null,
      });
      node.metrics.start();
      return node;
    } catch (error) {
      opened.release();
      throw error;
    }
  }

  /** Stops this worker before an entry that has ended the process at its earlier starts (replay-file.ts). */
  #recallCrashes(): void {
    const { directory, clusterId, shard, machine } = this.#options;
    if (machine === null || isEngine(machine)) return;
    const path = replayPathOf({ directory, clusterId, address: this.address, shard });
    if (path === null) {
      const remedy = "set TMPDIR, or systemd's RuntimeDirectory, to a directory that only this user writes to";
      this.#log.warn({}, `this worker cannot count its crashes; ${remedy}`);
      return;
    }
    this.#crashes.replayFile = new ReplayFile(path);
    const index = this.#crashes.replayFile.fatalIndex;
    if (index === null) return;
    this.#poison.stopBefore(index, 'the whole process has ended twice while it applied this entry');
    this.#log.error({ index }, `${this.#poison.unavailableReason?.message}`);
  }

  /** The names of the services that the state machine requires. During a rebuild, those that it last required. */
  get requiredServices(): readonly string[] {
    return this.#current?.host.requiredServices ?? this.#lastRequired;
  }

  /**
   * Whether this is a worker of shard 0 without a state machine (idle-host.ts).
   * @internal
   */
  get isIdle(): boolean {
    return this.#options.machine === null;
  }

  /**
   * Whether this worker is idle, and has left shard 0 to the workers that have its state machine.
   * @internal
   */
  get isDormant(): boolean {
    return this.#isDormant;
  }

  /** @internal */
  get summary(): ReturnType<typeof summaryOf> {
    return summaryOf({ alarms: this.alarms, access: this.#access }, this.#current);
  }

  /**
   * The code that this worker was started with, the code that the log names, and the means to learn more about both.
   * Null until the log names its code, and while the state machine is rebuilt.
   * @internal
   */
  get codes(): WorkerCodes | null {
    const { machine } = this.#options;
    const { host, jobs } = this.#current ?? {};
    if (machine === null || isEngine(machine)) return null;
    if (machine.library === undefined || host?.loggedCode == null || jobs == null) return null;
    return { library: machine.library, running: host.loggedCode, outlook: () => jobs.deploys.outlook() };
  }

  /**
   * The revisions of the handlers in the code that this worker was started with.
   * @internal
   */
  get ownRevisions(): ReadonlyMap<string, number> {
    const { machine } = this.#options;
    return (machine === null || isEngine(machine) ? undefined : machine.library?.ownRevisions) ?? new Map();
  }

  /** @internal */
  serviceMetrics(): readonly Metric[] {
    return this.#current?.jobs?.services.metrics() ?? [];
  }

  propose(command: Uint8Array, options?: OutOfLineOptions): Promise<Applied> {
    return this.#proposer.propose(command, options);
  }

  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#proposer.proposeBatch(commands, options);
  }

  proposeEncoded(records: Uint8Array, options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#proposer.proposeEncoded(records, options);
  }

  /** @internal */
  proposeFor(commands: EncodedCommands, options: ProposeOptions, recipient: Recipient<Proposed>): void {
    this.#proposer.proposeFor(commands, options, recipient);
  }

  /**
   * Resolves when a quorum has answered and this worker's client session is open. Later calls resolve immediately.
   * @example await worker.ready({ deadlineMillis: 30_000 });
   * @throws NO_QUORUM or DEADLINE_BEFORE_SEND at the deadline; BAD_OPTION, CLOSED.
   */
  async ready(options?: CallOptions): Promise<void> {
    if (this.isIdle && !this.#isClosed) return; // it takes no commands, and so needs no session
    this.#checkRunning();
    await this.#proposer.ready(options);
  }

  async read(query: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    this.#checkRunning();
    checkQuery(query);
    return await this.#calls.start<Uint8Array>(options, (call) => this.#tryRead(call, query, options.signal));
  }

  /**
   * Runs several queries with one deadline, for a caller in another thread. Each outcome goes to `answered` or
   * `failed`. If the returned promise rejects, its error applies to all queries that have no outcome yet.
   * @internal
   */
  readFor(
    queries: readonly Uint8Array[],
    { deadlineMillis, signal }: CallOptions,
    answered: (position: number, answer: Uint8Array) => void,
    failed: (position: number, error: unknown) => void,
  ): Promise<null> {
    return this.#calls.start<null>({ deadlineMillis, signal } as CallOptions, (call) => {
      this.#checkRunning();
      let open = queries.length;
      const settle = <Outcome>(
        report: (position: number, outcome: Outcome) => void,
        position: number,
        outcome: Outcome,
      ): void => {
        if (!call.settled) report(position, outcome);
        if (--open === 0) call.resolve(null);
      };
      const attempt = (position: number, timeoutMillis = call.remainingMillis): void => {
        if (call.settled) return;
        this.#readOnce(queries[position]!, timeoutMillis, signal).then(
          (answer) => settle(answered, position, answer),
          (error: unknown) =>
            mayPass(error) ? this.#retry(call, error, () => attempt(position)) : settle(failed, position, error),
        );
      };
      for (let position = 0; position < queries.length; position++) attempt(position, deadlineMillis);
    });
  }

  /** @internal Resolves with whether the scribe in this thread has filled `into` with the token's ranges. */
  async readOwnScribe(readToken: Uint8Array, into: Buffer): Promise<boolean> {
    return (await this.#current?.readOwnScribe(readToken, into)) ?? false;
  }

  async readRanges(readToken: Uint8Array, options: CallOptions = {}): Promise<readonly Uint8Array[]> {
    this.#checkRunning();
    checkBytes('a read token', readToken);
    const { ranges } = READ_TOKEN.decode(readToken);
    return await this.#calls.start<readonly Uint8Array[]>(options, (call) => {
      if (this.#current === null)
        throw new ScriptoriumError('UNREACHABLE', 'the state machine is being rebuilt; retry');
      this.#current
        .readWithToken(readToken, () => !call.settled)
        .then(
          (piece) => call.resolve(rangesIn(piece, ranges)),
          (error: unknown) => call.reject(error),
        );
    });
  }

  /**
   * Takes a snapshot that includes every write acknowledged before the call. Resolves when a quorum of scribes has the
   * snapshot, and it has been read back and checked against the state. The scribes drop the entries that the snapshot
   * covers at a later time (see `retainLogBytes`), or immediately if the option `compact` is set.
   * @example const { id, bytes } = await worker.takeSnapshot();
   * @throws SNAPSHOT_REFUSED if the state machine has no method `snapshot`, or if the verification fails; BAD_OPTION,
   * NO_LEADER, CLOSED, or a scribe's error.
   */
  async takeSnapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    checkSnapshotOptions(options);
    this.#checkRunning();
    const snapshot = await (this.#current?.takeSnapshot() ?? Promise.reject(this.#noContact()));
    if (options.compact === true) await compactLog(this.#access, snapshot);
    return snapshot;
  }

  /**
   * Returns why this worker cannot serve now, such as a missing leader or quorum, or null if it can. Use it for a
   * readiness probe.
   * @example const httpStatus = worker.whyNotReady() === null ? 200 : 503;
   */
  whyNotReady(): string | null {
    return this.#readiness.whyNot();
  }

  /**
   * Sets new `host:port` addresses at which to look for scribes. Use it if all scribes have moved.
   * @example worker.setScribeAddresses(['10.0.0.1:7101', '10.0.0.2:7101']);
   * @throws BAD_OPTION.
   */
  setScribeAddresses(scribes: readonly string[]): void {
    checkArgument('scribes', scribes, ADDRESSES);
    this.#contacts = scribes;
    this.#current?.setScribeAddresses(scribes);
  }

  /**
   * Returns the logger for the alarms. It treats the alarm of a failing job like any other failure of background work.
   * A stopping worker refuses the calls of its own services, so the alarms that they then raise are no cause for a warning.
   */
  #alarmLog(): Logger {
    const at = (level: keyof Logger) => (fields: { alarm?: string }, message: string) => {
      if (this.#isClosed) this.#log.debug(fields, message);
      else if (level === 'warn' && fields.alarm === FAILING_JOB.code)
        this.#readiness.logFailedWork(level, fields, message);
      else this.#log[level](fields, message);
    };
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
  }

  #noContact(): ScriptoriumError {
    const { divergence, unavailableReason } = this.#poison;
    if (divergence !== null && unavailableReason !== null) return this.#current?.restoring ?? unavailableReason;
    return this.#current === null || this.#crashLoop.isBackingOff
      ? new ScriptoriumError('STATE_MACHINE_FAILED', 'the state machine is being rebuilt', { outcome: 'not-executed' })
      : (this.#current.restoring ??
          new ScriptoriumError(
            'UNREACHABLE',
            `the worker is still connecting to the scribes at ${this.#contacts.join(', ')}`,
          ));
  }

  /**
   * What `scriptorium status --json` shows of this worker.
   * @example const { role, appliedIndex } = worker.status();
   */
  status(): WorkerStatus {
    return statusOf(this.#incarnationOptions(), this.#current);
  }

  /**
   * Stops the worker in an orderly way. First the services finish their work, and then calls are refused with CLOSED. A
   * leader then transfers its leadership. The port is free when this resolves.
   *
   * Replaying the log might give different results on another major version of Node.js. So if no worker on the same
   * major version can take over, the leader takes a snapshot before the transfer, and the next leader starts from that
   * snapshot. Taking it may last up to 25 s.
   * @example await worker.stop();
   */
  stop(): Promise<void> {
    this.#proposer.flush();
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /**
   * For tests of a failover: stops without transferring leadership, as a crash would. It also cuts short a `stop` that
   * is under way. The port is free when this resolves.
   * @example await worker.kill();
   */
  kill(): Promise<void> {
    this.#isKilled = true;
    this.#isClosed = true;
    this.#interruptStop();
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#cancelRestart();
    this.#readiness.stop();
    this.metrics.history.stop();
    const killed = new Promise<void>((resolve) => {
      this.#interruptStop = resolve;
    });
    const lastCalls = this.#isKilled ? null : this.#closeHooks.run();
    if (lastCalls) await Promise.race([lastCalls, killed]);
    const flushing = this.#isKilled ? null : this.#current?.jobs?.flush();
    if (flushing) await Promise.race([flushing, killed]);
    this.#isClosed = true;
    await this.#restart;
    if (!this.#isKilled) await Promise.race([this.#current?.transferLeadership(), killed]);
    this.#removeAssertionHandler();
    await this.#current?.stop();
    this.#crashes.replayFile?.stopped();
    this.#calls.rejectAll('the worker was stopped');
    await this.#forwarding.close();
    this.#releaseSecurity();
    this.#onStopped?.();
  }

  onClose(finish: () => Promise<unknown>): () => void {
    return this.#closeHooks.add(finish);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Stops the worker as in a crash, without a restart. After a failed assertion, its memory cannot be trusted. */
  #assertionFailed(error: Error): void {
    this.#fail(error);
    this.#log.error({ error: error.message, stack: error.stack }, 'an assertion failed; this worker stops');
    this.kill().catch(() => {}); // an error is not lost: `stop` returns the same promise to its caller
    this.#current?.driver?.stop(); // `kill` is asynchronous, and the protocol must not take another step
  }

  #checkRunning(): void {
    if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the worker was stopped');
    if (this.isIdle)
      throw new ScriptoriumError('BAD_OPTION', 'this node has no `machine`; call one of `node.machines` instead');
  }

  #tryPropose(proposal: OwnProposal): void {
    const { call } = proposal;
    if (call.settled) return;
    const current = this.#current;
    if (current?.takesProposals !== true) {
      this.#forward(proposal);
      return;
    }
    call.sent = true;
    current.propose(proposal);
  }

  readonly #proposalSettled = (proposal: OwnProposal, settlement: Settlement): void => {
    if (settlement.kind === 'failed') {
      this.#proposalFailed(proposal, settlement.error);
      return;
    }
    this.#backoff.reset();
    proposal.call.resolve(settlement);
  };

  #proposalFailed(proposal: OwnProposal, error: unknown): void {
    this.#retry(proposal.call, error, () => this.#tryPropose(proposal));
  }

  /** Forwards a proposal to the leader. If that fails, starts over, because this worker may have become the leader. */
  #forward(proposal: OwnProposal): void {
    const again = (error: unknown): void => this.#proposalFailed(proposal, error);
    const address = this.#current?.driver?.core.leader?.identity.address;
    if (address === undefined || address === this.address) {
      const driver = this.#current?.driver;
      again(
        driver?.notLeader() ??
          this.#current?.restoring ??
          new ScriptoriumError('NO_LEADER', 'this worker is not connected to the scribes yet'),
      );
      return;
    }
    const { call, commands } = proposal;
    this.#forwarding.to(address).then((client) => client.passOn(call, commands, again), again);
  }

  #readOnce(query: Uint8Array, timeoutMillis: number, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const reading = this.#current?.read(query, timeoutMillis, signal);
    return reading ?? Promise.reject(new ScriptoriumError('NO_LEADER', 'the state machine is being rebuilt'));
  }

  #tryRead(call: Call<Uint8Array>, query: Uint8Array, signal: AbortSignal | undefined): void {
    if (call.settled) return;
    this.#readOnce(query, call.remainingMillis, signal).then(
      (answer) => call.resolve(answer),
      (error: unknown) => this.#retry(call, error, () => this.#tryRead(call, query, signal)),
    );
  }

  /**
   * Schedules a retry of a failed call. If this worker has halted (R31), rejects the call instead, because only an
   * operator can end a halt.
   */
  #retry<T>(call: Call<T>, error: unknown, attempt: () => void): void {
    const isHalted = this.#current?.driver?.clusterView.unavailableReason?.code === 'HALTED';
    if (isHalted && isScriptoriumError(error) && error.code === 'HALTED') call.reject(error);
    else call.retry(error, this.#backoff.next(), attempt);
  }

  #incarnationOptions(): WorkerIncarnationOptions {
    return {
      ...this.#options,
      scribes: this.#contacts,
      transport: this.#transport,
      access: this.#access,
      alarms: this.alarms,
      log: this.#log,
      loggedClock: this.#loggedClock,
      proposals: this.#proposals,
      crashes: this.#crashes,
      crashLoop: this.#crashLoop,
      poison: this.#poison,
      unusable: this.#unusable,
      metrics: this.metrics,
      service: this,
      readiness: this.#readiness,
      wakeups: this.#wakeups,
      needs: this.#needs,
      isDormant: this.#isDormant,
      listing: () => this.listing,
      awaitedShards: () => this.awaitedShards?.() ?? [],
      ended: (cause, needs) => this.#ended(cause, needs),
    };
  }

  /** Starts the next incarnation. */
  async #startIncarnation(): Promise<void> {
    assert(this.#current === null, 'a worker runs one incarnation at a time');
    const current = await WorkerIncarnation.start(this.#incarnationOptions());
    if (this.#stopping !== null) await current.stop();
    else this.#current = current;
  }

  /**
   * Called when an incarnation has ended. Starts the next incarnation, or gives up.
   * @param dropped The log index that the next incarnation's snapshot must cover, for example because the scribes have
   * dropped entries. 0 if there is no such requirement.
   */
  #ended(cause: unknown, dropped: Index): void {
    const appliedIndex = this.#current?.driver?.applied ?? 0;
    this.#contacts = [...new Set([...this.#contacts, ...(this.#current?.members?.scribeAddresses ?? [])])];
    this.#lastRequired = this.requiredServices;
    this.#current = null;
    if (this.#stopping !== null) return;
    if (this.isIdle && showsMachine(cause)) {
      this.#log.info({}, 'shard 0 has a state machine that this process lacks, so other workers lead it');
      this.#isDormant = true;
      this.#restart = this.#rebuild();
      return;
    }
    this.metrics.restarts += 1;
    const error = cause instanceof Error ? cause.message : String(cause);
    const next = decideRestart(cause, dropped, this.#crashes, this.#poison);
    if ('whyNot' in next) {
      this.#log.error({ error, appliedIndex }, `${next.whyNot}; giving up`);
      this.#fail(cause);
      return;
    }
    this.#needs = next.needs;
    if (dropped > 0)
      this.#log.info({ needs: dropped, appliedIndex, reason: error }, 'this worker is restarting from a snapshot');
    else {
      this.#log.warn({ error, appliedIndex }, 'the state machine died; rebuilding it');
      this.metrics.history.note('fault', { detail: 'the state machine died' });
      this.#crashLoop.crashed(cause, this.#options.machine !== null && isEngine(this.#options.machine));
    }
    if (next.needs !== dropped) this.#log.error({ index: next.needs }, `${this.#poison.unavailableReason?.message}`);
    this.#cancelRestart = systemClock.setTimer(RESTART_PAUSE_MILLIS, () => {
      this.#restart = this.#rebuild();
    });
  }

  /** Starts the incarnation that follows a crash. Outlasts any shortage (S28), and fails the worker on other errors. */
  async #rebuild(): Promise<void> {
    const wait = async (cause: unknown): Promise<void> => {
      this.alarms.raise(FAILING_JOB, CANNOT_REBUILD, { key: CANNOT_REBUILD, cause });
      await pause(SHORTAGE_PAUSE_MILLIS);
    };
    const attempt = async (): Promise<void> => {
      if (this.#stopping === null) await this.#startIncarnation();
    };
    await retry(attempt, wait).catch((failure: unknown) => this.#fail(failure));
    this.alarms.clear(FAILING_JOB, CANNOT_REBUILD);
  }
}
