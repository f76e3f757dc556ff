/**
 * `EmbeddedNode`, the object that `startNode` returns. This is the main file of the folder.
 *
 * An embedded node runs a scribe and a worker inside the application's process. A busy application must not delay
 * heartbeats or elections, so both servers run in a separate thread, the node's thread. `EmbeddedNode` lives in the
 * application's thread, and forwards each call through a message port. In return, the node's thread sends answers, log
 * output, and a view of the leader, the members and the alarms.
 *
 * - In the application's thread: start-node.ts and launch.ts start a node, node-thread.ts owns its thread, drain.ts
 *   lets calls finish before a stop, and handlers/ serves HTTP requests and metrics.
 * - Between the threads: channel/ defines and encodes the messages.
 * - In the node's thread: thread.ts is the program, callee.ts and requests.ts execute calls, servers.ts and by-peers.ts
 *   start the servers, and watch-servers.ts sends the view.
 * - build-machine.ts bundles a state machine ahead of time.
 */
import { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { type MachineClient, type MachineType, machineClient } from '../apps/typed/client/machine-client.ts';
import { onAbort } from '../base/abort.ts';
import { type Alarm, shown } from '../base/alarms/alarms.ts';
import { systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { BOOLEAN, checkArgument, FUNCTION, integer, optionsCheck, SIGNAL } from '../base/options.ts';
import { ADDRESS } from '../net/rpc/option-rules.ts';
import { checkBytes, checkCommand, checkOutOfLineValue } from '../node/client/commands.ts';
import {
  type Applied,
  type AppliedBatch,
  type CallOptions,
  checkCallOptions,
  checkProposeOptions,
  type LogService,
  type OutOfLineOptions,
  type ProposeOptions,
} from '../node/client/log-service.ts';
import { EMPTY_VIEW, type Leader, type Member, type View } from './channel/view.ts';
import { Drain } from './drain.ts';
import { Handlers } from './handlers/handlers.ts';
import type { AdminHandlerOptions, HttpHandler, MetricsRegistry, StreamsHandlerOptions } from './handlers/options.ts';
import { LeaderTask } from './leader-task.ts';
import type { NodeThread } from './node-thread.ts';
import type { NodeStatus } from './requests.ts';
import { untilReady } from './until-ready.ts';

/** The events of an embedded node, with the arguments of their listeners. */
export interface NodeEvents {
  /** `node.leader` has changed. */
  leader: [leader: Leader | null];
  /** `node.members` has changed. */
  members: [members: readonly Member[]];
  /**
   * An alarm was raised in this node, or has ended (`isOver`). Alarms with the same code and severity count as one: the
   * event fires when the first of them is raised, and when the last of them ends.
   */
  alarm: [alarm: Alarm & { readonly isOver: boolean }];
  /** The node has failed and stopped. Without a listener this ends the process, so that a supervisor can restart it. */
  error: [error: Error];
}

/** Options of `whileLeader`. */
export interface WhileLeaderOptions {
  /**
   * Aborting this signal ends the task permanently.
   * @defaultValue none: the task ends when the node stops
   */
  readonly signal?: AbortSignal;
}

/** Options of an embedded node's `stop`. */
export interface StopOptions {
  /**
   * How long calls, consumers and tasks get to finish, in milliseconds: 0 to 600000.
   * @defaultValue 5000 ms
   */
  readonly drainMillis?: number;
}

/** Options of an embedded node's `removeMember` and `decommission`. */
export interface RemovalOptions {
  /**
   * How long to wait for the removal, in milliseconds: 1 to 600000. After a timeout, the cluster
   * still continues a change that it has begun.
   * @defaultValue 60000 ms
   */
  readonly deadlineMillis?: number;
  /**
   * Whether to remove the member even if that leaves the cluster more vulnerable to the loss of a zone.
   * @defaultValue false
   */
  readonly allowZoneRisk?: boolean;
}

const DRAIN_MILLIS = 5000;
const REMOVAL_MILLIS = 60_000;
/** The deadline of a poll of all servers. A poll has several rounds, and each may wait for a server that hangs. */
const POLL_MILLIS = 60_000;
const NO_OPTIONS = {};
const checkTaskOptions = optionsCheck<WhileLeaderOptions>({ signal: SIGNAL });
const checkStopOptions = optionsCheck<StopOptions>({ drainMillis: integer(0, 600_000) });
const checkRemovalOptions = optionsCheck<RemovalOptions>({
  deadlineMillis: integer(1, 600_000),
  allowZoneRisk: BOOLEAN,
});

function removalOf(options: RemovalOptions): Required<RemovalOptions> {
  checkRemovalOptions(options);
  return { deadlineMillis: options.deadlineMillis ?? REMOVAL_MILLIS, allowZoneRisk: options.allowZoneRisk ?? false };
}

/**
 * The node that `startNode` returns. It accepts every call, whether or not it is the leader. A command takes effect at
 * most once, even across a failover.
 */
export class EmbeddedNode<Of extends MachineType = MachineType>
  extends EventEmitter<NodeEvents>
  implements LogService, MachineClient<Of>
{
  readonly commands: MachineClient<Of>['commands'];
  readonly queries: MachineClient<Of>['queries'];
  readonly watch: MachineClient<Of>['watch'];
  readonly logs: MachineClient<Of>['logs'];
  readonly failedTimers: MachineClient<Of>['failedTimers'];
  readonly #thread: NodeThread;
  readonly #log: Logger;
  readonly #drain: Drain;
  readonly #handlers: Handlers;
  readonly #tasks = new Set<LeaderTask>();
  #view = EMPTY_VIEW;
  #whyStopped = 'the node was stopped';
  #stopping: Promise<void> | null = null;

  /** @internal */
  constructor(thread: NodeThread, log: Logger) {
    super();
    this.#thread = thread;
    this.#log = log;
    this.#drain = new Drain(thread.caller, (error) =>
      log.warn({ error: shown(error) }, 'an onStop callback threw an error'),
    );
    this.#handlers = new Handlers(this, thread);
    const done = this.#drain.add(() => void this.#handlers.close().then(done));
    const client = machineClient<Of>(this);
    this.commands = client.commands;
    this.queries = client.queries;
    this.watch = client.watch;
    this.logs = client.logs;
    this.failedTimers = client.failedTimers;
    thread.observer = { viewed: (view) => this.#show(view), failed: (error) => this.#failed(error) };
  }

  /** `host:port` at which other nodes reach this node. */
  get address(): string {
    return this.#thread.address;
  }

  /** The last leader known to this node. Null if the node knows no leader, has stopped, or is only a scribe. */
  get leader(): Leader | null {
    return this.#view.leader;
  }

  /** The nodes that store the log, including any that are down. Empty until the cluster has formed. */
  get members(): readonly Member[] {
    return this.#view.members;
  }

  /** The alarms that are raised in this node now. `scriptorium check` covers the whole cluster. */
  get alarms(): readonly Alarm[] {
    return this.#view.alarms;
  }

  propose(command: Uint8Array, options?: OutOfLineOptions): Promise<Applied> {
    if (options?.outOfLineValue !== undefined) return this.#proposeWithOutOfLineValue(command, options);
    return this.#thread.caller.proposer.propose(command, options);
  }

  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#thread.caller.proposer.proposeBatch(commands, options);
  }

  proposeEncoded(records: Uint8Array, options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#thread.caller.proposer.proposeEncoded(records, options);
  }

  read(query: Uint8Array, options: CallOptions = NO_OPTIONS): Promise<Uint8Array> {
    return this.#thread.caller.read(query, options);
  }

  async readRanges(readToken: Uint8Array, options?: CallOptions): Promise<readonly Uint8Array[]> {
    checkBytes('a read token', readToken);
    return (await this.#thread.request('readRanges', new Uint8Array(readToken), options)).map(asBuffer);
  }

  onStop(end: () => void): () => void {
    checkArgument('end', end, FUNCTION);
    return this.#drain.add(end);
  }

  /**
   * Resolves when the cluster has formed and has a leader, and this node has caught up. Without `deadlineMillis` it
   * waits indefinitely, and logs a warning that says what it is waiting for: first after 10 s, then every minute.
   * @example await node.ready({ deadlineMillis: 30_000 });
   * @throws DEADLINE_BEFORE_SEND or NO_QUORUM at the deadline; the message says what is missing. BAD_OPTION, CLOSED.
   */
  async ready(options: CallOptions = NO_OPTIONS): Promise<void> {
    checkCallOptions(options);
    const { signal, deadlineMillis } = options;
    // Abort this call when the node stops. It may be waiting for peers that never start, and `stop` would wait for it.
    const own = new AbortController();
    const abort = (): void => own.abort(signal?.reason);
    const releases = [onAbort(signal, abort), this.onStop(abort)];
    if (signal?.aborted === true) abort();
    const ask = (millis: number) => this.#thread.request('ready', null, { signal: own.signal, deadlineMillis: millis });
    try {
      await (deadlineMillis === undefined ? untilReady(ask, own.signal, this.#log) : ask(deadlineMillis));
    } catch (error) {
      const isStopped = own.signal.aborted && signal?.aborted !== true;
      throw isStopped ? new ScriptoriumError('CLOSED', this.#whyStopped) : error;
    } finally {
      for (const release of releases) release();
    }
  }

  /**
   * Resolves with the status of this node's scribe and worker. No other node is contacted.
   * @example const httpStatus = (await node.status()).notReady === null ? 200 : 503;
   * @throws CLOSED.
   */
  async status(): Promise<NodeStatus> {
    const status = await this.#thread.request('status', null);
    return this.#stopping === null ? status : { ...status, notReady: 'the node is stopping' };
  }

  /**
   * Asks all servers for their status, and resolves with the number of voters that may still be lost before writes stop.
   * The number is negative if too many are lost already. A voter that is down, full or behind counts as lost. A server
   * that does not answer delays the result by a few seconds.
   * @example const mayStopAnother = (await node.failureTolerance()) >= 1;
   * @throws UNREACHABLE if the node has not found its cluster yet; CLOSED.
   */
  failureTolerance(): Promise<number> {
    return this.#thread.request('failureTolerance', null, { deadlineMillis: POLL_MILLIS });
  }

  /**
   * Removes the member at `address` (see `members`), and resolves when the cluster no longer needs that member's disk.
   * The removal of a running voter is refused if other voters are down, and the cluster could then bear no further loss.
   * A removed node joins again if it is restarted while it is among the peers.
   * @example await node.removeMember('10.0.0.3:7101');
   * @throws CHANGE_REFUSED if the removal is unsafe, or another change is under way; BAD_OPTION if no member is at the
   * address; NO_LEADER, UNREACHABLE, CLOSED. After an error with the outcome `unknown`, look at `members`.
   */
  async removeMember(address: string, options: RemovalOptions = NO_OPTIONS): Promise<void> {
    checkArgument('address', address, ADDRESS);
    const removal = removalOf(options);
    await this.#thread.request('removeMember', { address, ...removal }, { deadlineMillis: removal.deadlineMillis });
  }

  /**
   * Takes this node out of the cluster for good: removes it from the voters as `removeMember` does, and then calls
   * `stop`, which hands over leadership. When the promise resolves, the node's directory may be deleted. If it rejects,
   * the node keeps running, and the call may be repeated. Afterwards, take the node out of the other nodes' `peers`.
   * @example await node.decommission();
   * @throws CHANGE_REFUSED if the removal is unsafe, or the node is still joining or is the last voter; BAD_OPTION,
   * NO_LEADER, UNREACHABLE, CLOSED.
   */
  async decommission(options: RemovalOptions = NO_OPTIONS): Promise<void> {
    const removal = removalOf(options);
    await this.#thread.request('leave', removal, { deadlineMillis: removal.deadlineMillis });
    await this.stop();
  }

  /**
   * Returns a handler for the application's HTTP server. It serves `/livez` and `/readyz` to everybody. Requests that
   * `allow` accepts can also get `/status`, `/metrics` and the dashboard at `/`. All these pages are read-only.
   * @example const handler = node.admin({ prefix: '/admin', allow: isOperator });
   * @throws BAD_OPTION.
   */
  admin(options: AdminHandlerOptions = NO_OPTIONS): HttpHandler {
    return this.#handlers.admin(options);
  }

  /**
   * Returns a handler for the application's HTTP server that serves named logs and events as Durable Streams, at
   * `/v1/stream/NAME`. Mount it before any body parser. A request that the options do not allow gets status 403.
   * @example const handler = node.streams({ read: ['news'] });
   * @throws BAD_OPTION.
   */
  streams(options: StreamsHandlerOptions): HttpHandler {
    return this.#handlers.streams(options);
  }

  /**
   * Adds the node's metrics to a `Registry` of prom-client until the node stops. The metrics are read at each scrape,
   * and their label `node` holds the node's address. Process metrics are left out, and so is any metric whose name is
   * already in the registry.
   * @example await node.registerMetrics(registry);
   * @throws BAD_OPTION.
   */
  registerMetrics(registry: MetricsRegistry): Promise<void> {
    return this.#handlers.registerMetrics(registry);
  }

  /**
   * Calls `task` whenever this node becomes the leader, and aborts the task's signal when the node stops leading. A
   * task that returns is not called again in the same term. A task that throws raises an alarm, and is called again
   * after a pause of up to 10 s. The promise resolves when the task has ended permanently.
   *
   * A node that is cut off, paused or busy learns late that it was replaced, so the tasks of two nodes can overlap.
   * Where that matters, pass `term` along as a fencing token: a receiver that has seen a higher term must refuse the
   * request.
   * @example void node.whileLeader((signal, term) => exportOrders({ signal, fence: term }));
   * @throws BAD_OPTION.
   */
  async whileLeader(
    task: (signal: AbortSignal, term: number) => unknown,
    options: WhileLeaderOptions = NO_OPTIONS,
  ): Promise<void> {
    checkArgument('task', task, FUNCTION);
    checkTaskOptions(options);
    if (this.#stopping !== null || options.signal?.aborted === true) return;
    const report = (error: unknown): void => void this.#thread.request('taskFailed', shown(error)).catch(() => {});
    const running = new LeaderTask(task, report);
    this.#tasks.add(running);
    running.lead(this.#ownTerm);
    let releases: (() => void)[] = [];
    await new Promise<void>((end) => {
      releases = [this.onStop(end), onAbort(options.signal, end)];
    });
    this.#tasks.delete(running);
    await running.end();
    for (const release of releases) release();
  }

  /**
   * Stops the node in these steps:
   * 1. Ends the running loops of `work()`, `consume()`, `follow()`, `watch` and `whileLeader()` without an error.
   * 2. Waits for their handlers, which may still make calls, and for the calls in flight.
   * 3. Refuses new calls with CLOSED.
   * 4. Transfers leadership, if this node leads. If no other node takes over, spends up to 25 s on taking a snapshot.
   *
   * The port and the directory are free when the promise resolves.
   * @example process.once('SIGTERM', () => node.stop());
   * @throws BAD_OPTION.
   */
  async stop(options: StopOptions = NO_OPTIONS): Promise<void> {
    checkStopOptions(options);
    // `#stopping` is set before `#stop` runs, because `#stop` calls the application, which may call `stop` again.
    let begin = (): void => {};
    this.#stopping ??= new Promise((resolve) => {
      begin = () => resolve(this.#stop(options.drainMillis ?? DRAIN_MILLIS));
    });
    begin();
    await this.#stopping;
  }

  /** Calls `stop`, at the end of the scope of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(drainMillis: number): Promise<void> {
    if (!(await this.#drain.run(drainMillis)) && drainMillis > 0)
      this.#log.warn({ drainMillis }, 'stopping the node although some calls, consumers or tasks have not finished');
    await this.#thread.stop();
    this.#show({ ...this.#view, leader: null });
  }

  #failed(error: Error): void {
    this.#log.error({ error: error.message }, 'the node has failed');
    if (this.#stopping !== null) return;
    this.#whyStopped = `the node has failed: ${error.message}`;
    void this.stop({ drainMillis: 0 }).then(() => systemClock.soon(() => this.emit('error', error)));
  }

  async #proposeWithOutOfLineValue(
    command: Uint8Array,
    { outOfLineValue, ...all }: OutOfLineOptions,
  ): Promise<Applied> {
    checkProposeOptions(all);
    checkCommand(command);
    checkOutOfLineValue(outOfLineValue);
    const { evenIfFull = false, ...options } = all;
    const input = { command: new Uint8Array(command), outOfLineValue: new Uint8Array(outOfLineValue), evenIfFull };
    const { index, result } = await this.#thread.request('proposeOutOfLine', input, options, [
      input.command.buffer,
      input.outOfLineValue.buffer,
    ]);
    return { index, result: asBuffer(result) };
  }

  get #ownTerm(): number | null {
    return this.leader?.isSelf === true ? this.leader.term : null;
  }

  /**
   * Adopts a new view and emits events for the changes. Each event gets its own microtask, so that a listener that
   * throws cannot suppress the other events.
   */
  #show(view: View): void {
    const before = this.#view;
    this.#view = view;
    if (before.leader === null && view.leader !== null) this.#handlers.refreshMetrics();
    for (const task of this.#tasks) task.lead(this.#ownTerm);
    if (!isDeepStrictEqual(view.members, before.members)) queueMicrotask(() => this.emit('members', view.members));
    if (!isDeepStrictEqual(view.leader, before.leader)) queueMicrotask(() => this.emit('leader', view.leader));
    for (const alarm of onlyIn(before, view)) queueMicrotask(() => this.emit('alarm', { ...alarm, isOver: true }));
    for (const alarm of onlyIn(view, before)) queueMicrotask(() => this.emit('alarm', { ...alarm, isOver: false }));
  }
}

/**
 * Returns one alarm for each combination of code and severity that is in the first view but not in the second. Messages
 * are not compared, because the numbers in them change all the time.
 */
function onlyIn(one: View, other: View): Iterable<Alarm> {
  const kindOf = ({ code, severity }: Alarm): string => `${severity} ${code}`;
  const byKind = new Map(one.alarms.map((alarm) => [kindOf(alarm), alarm]));
  for (const alarm of other.alarms) byKind.delete(kindOf(alarm));
  return byKind.values();
}

/** Wraps bytes in a Buffer without copying, because every other `LogService` also returns Buffers. */
const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length);
