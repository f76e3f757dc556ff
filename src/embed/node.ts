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
 *   machine-handle.ts has the calls of one machine, which the node shares with the shards of its named machines.
 * - Between the threads: channel/ defines and encodes the messages.
 * - In the node's thread: thread-entry.ts loads the program thread.ts, callee.ts and requests.ts execute calls,
 *   servers.ts and by-peers.ts start the servers, and watch-servers.ts sends the view.
 * - For rolling deploys: code-watch.ts runs in the node's thread, and deploy-waits.ts outside it.
 *   worker-code-check.ts gives the worker of `startWorker` the same check of its calls.
 * - For process managers: predecessor.ts waits for the process that a new one replaces, and unhandled.ts ends a process
 *   that pm2 would keep alive without its node.
 * - machines/ serves the option `machines`, with one more thread for each shard.
 * - build-machine.ts bundles a state machine ahead of time.
 */

import { isDeepStrictEqual } from 'node:util';
import type { MachineType } from '../apps/typed/client/machine-client.ts';
import { shown } from '../base/alarms/alarms.ts';
import { systemClock } from '../base/clock.ts';
import { docsOfError, ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { BOOLEAN, checkArgument, integer, optionsCheck } from '../base/options.ts';
import { ADDRESS } from '../net/rpc/option-rules.ts';
import { type CallOptions, checkCallOptions } from '../node/client/log-service.ts';
import { EMPTY_VIEW, type Member, type View } from './channel/view.ts';
import { Drain } from './drain.ts';
import { Handlers } from './handlers/handlers.ts';
import type { AdminHandlerOptions, HttpHandler, MetricsRegistry, StreamsHandlerOptions } from './handlers/options.ts';
import { type HandleParts, type MachineEvents, MachineHandle } from './machine-handle.ts';
import type { MachineHandles } from './machines/handles.ts';
import type { NodeThread } from './node-thread.ts';
import type { NodeStatus } from './requests.ts';

/** The events of an embedded node, with the arguments of their listeners. */
export interface NodeEvents extends MachineEvents {
  /** `node.members` has changed. */
  members: [members: readonly Member[]];
  /** The node has failed and stopped. Without a listener this ends the process, so that a supervisor can restart it. */
  error: [error: Error];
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
export class EmbeddedNode<Of extends MachineType = MachineType, Machines = object> extends MachineHandle<
  Of,
  NodeEvents
> {
  /**
   * The named machines of the option `machines`, by their names. See docs/guides/shards.md. The node's own `commands`,
   * `leader` and `code` concern the machine in the option `machine`.
   */
  readonly machines: Machines;
  readonly #named: MachineHandles | undefined;
  readonly #thread: NodeThread;
  readonly #log: Logger;
  readonly #drain: Drain;
  readonly #handlers: Handlers;
  #view = EMPTY_VIEW;
  #whyStopped = 'the node was stopped';
  #stopping: Promise<void> | null = null;

  /** @internal */
  constructor(thread: NodeThread, log: Logger, handlesOf?: (node: Omit<HandleParts, 'thread'>) => MachineHandles) {
    const drain = new Drain(thread.caller, (error) =>
      log.warn({ error: shown(error) }, 'an onStop callback threw an error'),
    );
    super({ thread, drain, log });
    this.#thread = thread;
    this.#log = log;
    this.#drain = drain;
    this.#handlers = new Handlers(this, thread);
    const done = drain.add(() => void this.#handlers.close().then(done));
    const named = handlesOf?.({ drain, log });
    this.#named = named;
    this.machines = (named?.byName ?? Object.freeze({})) as Machines;
    drain.callers.push(...(named?.callers ?? []));
    thread.observer = {
      viewed: (view) => this.#show(view),
      heard: (news) => named?.receive(news),
      failed: (error) => this.#failed(error),
    };
  }

  /** `host:port` at which other nodes reach this node. */
  get address(): string {
    return this.#thread.address;
  }

  /** The nodes that store the log, including any that are down. Empty until the cluster has formed. */
  get members(): readonly Member[] {
    return this.#view.members;
  }

  /**
   * Resolves when the cluster runs the code that this node was started with, in `machine` and in every shard of
   * `machines`. Without `deadlineMillis` it waits indefinitely. Do not await it before the node reports that it is ready:
   * the deploy comes only after the last node has restarted, so a rollout would never get past the first node.
   * Like `ready`, it passes over a machine that was deleted.
   * @example node.deployed().then(() => console.log('the new rules run'), console.error);
   * @throws CHANGE_REFUSED if the deploy is refused, or an operator has replaced the code. CODE_DIFFERS at the deadline
   * or an abort; the message says what the deploy waits for. BAD_OPTION if the node is only a scribe. CLOSED.
   */
  override async deployed(options: CallOptions = NO_OPTIONS): Promise<void> {
    checkCallOptions(options);
    const { hasWorker, hasMachine } = this.#thread;
    if (!hasWorker) throw new ScriptoriumError('BAD_OPTION', 'this node is only a scribe, and has no code');
    const ofShards = (this.#named?.shards ?? []).map((shard) =>
      shard.deployed(options).catch((error: unknown) => {
        if (!shard.isDeleted) throw error;
      }),
    );
    await Promise.all(hasMachine ? [super.deployed(options), ...ofShards] : ofShards);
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
   * A removed node joins again, as a voter or a spare, if it is restarted while most voters list it.
   * @example await node.removeMember('10.0.0.3:7101');
   * @throws CHANGE_REFUSED if the removal is unsafe, or another change is under way; BAD_OPTION if no member is at the
   * address; NO_LEADER, UNREACHABLE, DEADLINE_EXCEEDED, CLOSED. After the outcome `unknown`, look at `members`.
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
   * NO_LEADER, UNREACHABLE, DEADLINE_EXCEEDED, CLOSED.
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
   * Stops the node in these steps:
   * 1. Ends the running loops of `work()`, `consume()`, `follow()`, `watch` and `whileLeader()` without an error.
   *    Refuses the calls that wait for a deploy.
   * 2. Waits for their handlers, which may still make calls, and for the calls in flight. After half of `drainMillis`,
   *    the `message.signal` of the handlers of `work()` is aborted.
   * 3. Gives back the records that consumers have not finished, within a second, and refuses new calls with CLOSED.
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
    const shards = this.#named?.shards ?? [];
    for (const handle of [this, ...shards]) handle.endWaits(this.#whyStopped);
    if (!(await this.#drain.run(drainMillis)) && drainMillis > 0)
      this.#log.warn({ drainMillis }, 'stopping the node although some calls, consumers or tasks have not finished');
    await this.#thread.stop();
    for (const shard of shards) shard.abandon();
    this.#show({ ...this.#view, leader: null });
  }

  #failed(error: Error): void {
    this.#log.error({ error: error.message, ...docsOfError(error) }, 'the node has failed');
    if (this.#stopping !== null) return;
    this.#whyStopped = `the node has failed: ${error.message}`;
    void this.stop({ drainMillis: 0 }).then(() => systemClock.soon(() => this.emit('error', error)));
  }

  #show(view: View): void {
    const before = this.#view;
    this.#view = view;
    if (before.leader === null && view.leader !== null) this.#handlers.refreshMetrics();
    if (!isDeepStrictEqual(view.members, before.members)) queueMicrotask(() => this.emit('members', view.members));
    this.show(view);
  }
}
