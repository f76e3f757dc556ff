/**
 * What an application can do with one log and its state machine in an embedded node. `EmbeddedNode` is such a handle for
 * the option `machine`, and `EmbeddedShard` for one shard of a named machine. Each forwards its calls to the thread that
 * runs the log's worker. This code runs in the application's thread.
 */
import { EventEmitter } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { CodeCheck } from '../apps/typed/client/code-check.ts';
import { type MachineClient, type MachineType, machineClient } from '../apps/typed/client/machine-client.ts';
import { onAbort } from '../base/abort.ts';
import { type Alarm, shown } from '../base/alarms/alarms.ts';
import { asBuffer } from '../base/bytes.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { checkArgument, FUNCTION, optionsCheck, SIGNAL } from '../base/options.ts';
import { checkBytes } from '../node/client/commands.ts';
import {
  type Applied,
  type AppliedBatch,
  type CallOptions,
  checkCallOptions,
  type LogService,
  type OutOfLineOptions,
  type ProposeOptions,
} from '../node/client/log-service.ts';
import { lengthOfAll, placesIn } from '../wire/data-blob.ts';
import { READ_TOKEN } from '../wire/read-token.ts';
import type { Caller } from './channel/caller.ts';
import { EMPTY_VIEW, type Leader, type NodeCode, type View } from './channel/view.ts';
import { DeployWaits } from './deploy-waits.ts';
import type { Drain } from './drain.ts';
import { LeaderTask } from './leader-task.ts';
import { ReadMemory } from './read-memory.ts';
import { explainDelay, untilReady } from './until-ready.ts';
import type { WorkerRequests } from './worker-requests.ts';

const sharedForReads = new ReadMemory();

/** The events of an embedded node or of one of its shards, with the arguments of their listeners. */
export interface MachineEvents {
  /** The property `leader` has changed. */
  leader: [leader: Leader | null];
  /** The property `code` has changed. Its `state` is `running` once the cluster runs the code that this node was started with. */
  code: [code: NodeCode];
  /**
   * An alarm was raised in this node, or has ended (`isOver`). Alarms with the same code and severity count as one: the
   * event fires when the first of them is raised, and when the last of them ends.
   */
  alarm: [alarm: Alarm & { readonly isOver: boolean }];
}

/** Options of `whileLeader`. */
export interface WhileLeaderOptions {
  /**
   * Aborting this signal ends the task permanently.
   * @defaultValue none: the task ends when the node stops
   */
  readonly signal?: AbortSignal;
}

/** @internal */
export interface HandleParts {
  /** The way to the thread that runs the log's worker. */
  readonly thread: {
    readonly caller: Caller;
    /** The hash of the node's own code for this log, if that is a typed state machine. */
    readonly typedCode: string | undefined;
    request<Name extends keyof WorkerRequests>(
      name: Name,
      input: Parameters<WorkerRequests[Name]>[1],
      options?: CallOptions,
    ): Promise<Awaited<ReturnType<WorkerRequests[Name]>>>;
  };
  /** All handles of a node share its drain, because a loop on one shard may call another shard. */
  readonly drain: Drain;
  readonly log: Logger;
}

const NO_OPTIONS = {};
const checkTaskOptions = optionsCheck<WhileLeaderOptions>({ signal: SIGNAL });

/**
 * The calls of one state machine in an embedded node. The node accepts every call, whether or not it is the leader. A
 * command takes effect at most once, even across a failover.
 */
export class MachineHandle<
    Of extends MachineType = MachineType,
    Events extends MachineEvents & Record<keyof Events, unknown[]> = MachineEvents,
  >
  extends EventEmitter<Events>
  implements LogService, MachineClient<Of>
{
  readonly commands: MachineClient<Of>['commands'];
  readonly queries: MachineClient<Of>['queries'];
  readonly watch: MachineClient<Of>['watch'];
  readonly logs: MachineClient<Of>['logs'];
  readonly failedTimers: MachineClient<Of>['failedTimers'];
  /**
   * Every `machineClient` of this handle looks for this field. Undefined unless the state machine is typed.
   * @internal
   */
  readonly codeCheck: CodeCheck | undefined;
  readonly #deployWaits = new DeployWaits();
  readonly #thread: HandleParts['thread'];
  readonly #log: Logger;
  readonly #drain: Drain;
  readonly #tasks = new Set<LeaderTask>();
  #view = EMPTY_VIEW;
  #whyEnded: string | null = null;

  /** @internal */
  constructor({ thread, drain, log }: HandleParts) {
    super();
    this.#thread = thread;
    this.#log = log;
    this.#drain = drain;
    const hash = thread.typedCode;
    const revisions = (options: CallOptions) => thread.request('ownRevisions', null, options);
    this.codeCheck = hash === undefined ? undefined : new CodeCheck(this, { hash, revisions });
    const client = machineClient<Of>(this);
    this.commands = client.commands;
    this.queries = client.queries;
    this.watch = client.watch;
    this.logs = client.logs;
    this.failedTimers = client.failedTimers;
  }

  /** The last leader known to this node. Null if the node knows no leader, has stopped, or is only a scribe. */
  get leader(): Leader | null {
    return this.#view.leader;
  }

  /** The alarms that are raised in this node now; on a shard, those of its worker. `scriptorium check` covers the whole cluster. */
  get alarms(): readonly Alarm[] {
    return this.#view.alarms;
  }

  /**
   * Whether the cluster runs the code that this node was started with, and if not, why. Null until the node has first
   * caught up, and if the node is only a scribe.
   */
  get code(): NodeCode | null {
    return this.#view.code;
  }

  propose(command: Uint8Array, options?: OutOfLineOptions): Promise<Applied> {
    return this.#thread.caller.proposer.propose(command, options);
  }

  proposeBatch(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#thread.caller.proposer.proposeBatch(commands, options);
  }

  proposeEncoded(records: Uint8Array, options?: ProposeOptions): Promise<AppliedBatch> {
    return this.#thread.caller.proposer.proposeEncoded(records, options);
  }

  /**
   * Sends the commands that were proposed in this tick, without waiting for more. Every `machineClient` of this node
   * looks for this method, because it has gathered its calls already.
   * @internal
   */
  flushCommands(): void {
    this.#thread.caller.proposer.flush();
  }

  read(query: Uint8Array, options: CallOptions = NO_OPTIONS): Promise<Uint8Array> {
    return this.#thread.caller.read(query, options);
  }

  async readRanges(
    readToken: Uint8Array,
    options?: CallOptions,
  ): Promise<readonly Uint8Array[] & { release?(): void }> {
    checkBytes('a read token', readToken);
    const { ranges } = READ_TOKEN.decode(readToken);
    const memory = sharedForReads.take(lengthOfAll(ranges));
    const copies = await this.#thread.request('readRanges', { readToken: new Uint8Array(readToken), memory }, options);
    if (copies !== null) return copies.map(asBuffer);
    let isReleased = false;
    const release = (): void => {
      if (!isReleased) sharedForReads.give(memory!);
      isReleased = true;
    };
    return Object.defineProperty(placesIn(memory!, ranges), 'release', { value: release });
  }

  onStop(end: () => void): () => void {
    checkArgument('end', end, FUNCTION);
    return this.#drain.add(end);
  }

  get drainMillis(): number | undefined {
    return this.#drain.millis;
  }

  onClose(finish: () => Promise<unknown>): () => void {
    return this.#drain.closeHooks.add(finish);
  }

  /**
   * Resolves when the cluster has formed and has a leader, and this node has caught up. Without `deadlineMillis` it
   * waits indefinitely, and logs a warning that says what it is waiting for: first after 10 s, then every minute.
   *
   * On a node with named machines, it also waits for each shard, unless that shard is halted or cannot be created yet.
   *
   * It does not wait for the deploy of this node's code, because that deploy needs the rollout to go on. See `deployed`.
   * @example await node.ready({ deadlineMillis: 30_000 });
   * @throws DEADLINE_BEFORE_SEND or NO_QUORUM at the deadline; the message says what is missing. BAD_OPTION, also if a
   * named machine exists with another number of shards. CLOSED.
   */
  async ready(options: CallOptions = NO_OPTIONS): Promise<void> {
    checkCallOptions(options);
    const { signal, deadlineMillis } = options;
    // Abort this call when the node stops. It may be waiting for peers that never start, and `stop` would wait for it.
    const own = new AbortController();
    const abort = (): void => own.abort(signal?.reason);
    const releases = [onAbort(signal, abort), this.onStop(abort)];
    if (signal?.aborted === true) abort();
    const ask = (millis: number) =>
      this.#thread
        .request('ready', null, { signal: own.signal, deadlineMillis: millis })
        .catch((error: ScriptoriumError) => {
          // The other thread gives every missed deadline a reason. If there is none, that thread has not answered.
          const why = isScriptoriumError(error.cause) ? error.cause.message : 'its thread is too busy to answer';
          throw own.signal.aborted ? error : explainDelay(error, why);
        });
    try {
      await (deadlineMillis === undefined ? untilReady(ask, own.signal, this.#log) : ask(deadlineMillis));
    } catch (error) {
      const isStopped = own.signal.aborted && signal?.aborted !== true;
      throw isStopped ? new ScriptoriumError('CLOSED', this.#whyEnded ?? 'the node was stopped') : error;
    } finally {
      for (const release of releases) release();
    }
  }

  /**
   * Resolves when the cluster runs the code that this node was started with, at once if it does so already. Without
   * `deadlineMillis` it waits indefinitely. Do not await it before the node reports that it is ready: the deploy comes
   * only after the last node has restarted, so a rollout would never get past the first node.
   * @throws CHANGE_REFUSED if the deploy is refused, or an operator has replaced the code. CODE_DIFFERS at the deadline
   * or an abort; the message says what the deploy waits for. CLOSED.
   */
  async deployed(options: CallOptions = NO_OPTIONS): Promise<void> {
    checkCallOptions(options);
    await this.#deployWaits.wait(options);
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
    if (this.#whyEnded !== null || options.signal?.aborted === true) return;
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
   * Refuses all that waits for a deploy, and starts no further task.
   * @internal
   */
  endWaits(why: string): void {
    this.#whyEnded ??= why;
    this.codeCheck?.stop();
    this.#deployWaits.stop(this.#whyEnded);
  }

  get #ownTerm(): number | null {
    return this.leader?.isSelf === true ? this.leader.term : null;
  }

  /**
   * Adopts a new view and emits events for the changes. Each event gets its own microtask, so that a listener that
   * throws cannot suppress the other events.
   * @internal
   */
  protected show(view: View): void {
    const before = this.#view;
    this.#view = view;
    const emit = <Name extends keyof MachineEvents>(name: Name, ...values: MachineEvents[Name]): void =>
      queueMicrotask(() => (this as EventEmitter).emit(name, ...values));
    for (const task of this.#tasks) task.lead(this.#ownTerm);
    if (!isDeepStrictEqual(view.leader, before.leader)) emit('leader', view.leader);
    const { code } = view;
    if (code !== null && !isDeepStrictEqual(code, before.code)) {
      this.codeCheck?.progressed(code);
      this.#deployWaits.progressed(code);
      emit('code', code);
    }
    for (const alarm of onlyIn(before, view)) emit('alarm', { ...alarm, isOver: true });
    for (const alarm of onlyIn(view, before)) emit('alarm', { ...alarm, isOver: false });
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
