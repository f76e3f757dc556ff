/**
 * The contract of a service: code that runs beside the state machine, in the main thread of each worker. Unlike the
 * state machine it may wait, read clocks and do I/O. It must never change the state other than by proposing a command.
 * The services that come with this package get a larger interface, declared in built-in-service.ts.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Logger } from '../../base/log.ts';
import type { Index } from '../../core/types.ts';
import type { ServiceMetric, ServiceStatus } from '../../net/status/services.ts';
import type { LogService } from '../client/log-service.ts';

/**
 * Creates a service, synchronously. A worker calls it once it has reached the scribes, and again whenever it has
 * rebuilt its state or the service has failed. So a service must keep nothing that it cannot learn again from the
 * state.
 * @example const service: ServiceFactory = (worker) => ({ status: () => ({ stats: { leads: worker.isLeader() } }) });
 */
export type ServiceFactory = (worker: WorkerContext) => Service;

/**
 * The hooks that a worker calls; all are optional. If the factory, `admit`, `applied` or `changed` throws, the service
 * may have missed an event, so it is stopped and created again after a second. A hook that fails or hangs raises an
 * alarm in `scriptorium check`.
 */
export interface Service {
  /**
   * Called with each query before the state machine sees it. Returns null to pass the query on, or else the answer, of
   * at most 4 MiB. Callers expect a linearizable answer, so begin with `worker.read` or `worker.barrier`. A
   * ScriptoriumError reaches the caller unchanged, and any other error as COMMAND_FAILED.
   */
  read?(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null;
  /**
   * Backpressure on the leader. Returns null if commands of this size may enter the log now, or else the reason why
   * not. Those commands and all later ones then wait until `worker.resumeWrites` is called, or fail at their deadline
   * with DEADLINE_BEFORE_SEND and the reason. Commands with `evenIfFull` bypass this hook. Many commands may be
   * admitted before the service sees their effect in `applied`, so enforce a hard limit in the state machine.
   */
  admit?(bytes: number): string | null;
  /**
   * Called after entries were applied, before their callers are answered. `report` is the value that
   * `StateMachine.report` returned under this service's name, if any. A service that the state machine requires is
   * created only once there is a report, and gets that report first.
   */
  applied?(report: unknown): void;
  /** Called at the start, and when this worker may have begun or ceased to lead, or has another configuration. */
  changed?(): void;
  /**
   * Called at the time set with `worker.wakeAt`. Calls never overlap. If it rejects, it is called again after 250 ms.
   */
  wake?(): Promise<void>;
  /**
   * Called once a second and before each status, so it must be quick. Use `worker.alarms.update` here for alarms that
   * no event triggers, such as a backlog that has lasted too long.
   */
  checkAlarms?(): void;
  /**
   * What `status` and the dashboard show of this service: at most 64 KiB as JSON. Called often, so it must be quick.
   */
  status?(): ServiceStatus | undefined;
  /** What `/metrics` of this worker shows of this service. */
  metrics?(): readonly ServiceMetric[];
  /** Called before a planned stop, while the worker still serves. The worker waits for at most 5 s. */
  flush?(): Promise<void>;
  /** The last call, after `worker.signal` was aborted. The worker waits for at most 5 s. */
  stop?(): Promise<void> | void;
}

/** Describes the client that has sent a query. */
export interface Caller {
  /** For how many milliseconds the caller waits for the answer. */
  readonly timeoutMillis: number;
  /** Aborted if the caller is gone. All queries of a connection share it, so listen with `onAbort`. */
  readonly signal?: AbortSignal | undefined;
}

/** What a worker offers to one service. Its functions need no `this`. */
export interface WorkerContext {
  /** The cluster that the worker belongs to. */
  readonly clusterId: string;
  /** The name by which operators know the worker. */
  readonly workerId: string;
  /** Writes to the worker's log. For a problem that lasts, raise an alarm instead. */
  readonly logger: Logger;
  /** The worker's list of alarms, which `check` shows. The alarms that a service has raised end when it ends. */
  readonly alarms: Alarms;
  /** Aborted when this service ends. */
  readonly signal: AbortSignal;
  /** The worker as its own client. Commands take effect once, through whichever worker leads. */
  readonly client: LogService;
  /**
   * Whether this worker believes that it leads. A deposed leader may briefly say true, so never rely on this for
   * safety.
   */
  isLeader(): boolean;
  /** The timestamp that a new entry would get, in milliseconds since 1970. It never goes back. */
  loggedMillis(): number;
  /** Runs a linearizable query on the state machine. Rejects without a leader or quorum, or with COMMAND_FAILED. */
  read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array>;
  /**
   * Resolves when this worker has applied all writes acknowledged before the call, and has called `Service.applied`.
   */
  barrier(timeoutMillis: number): Promise<unknown>;
  /**
   * Runs a query on this worker's state machine, without asking a quorum. With `index`, it first waits up to 10 s for
   * that entry to be applied. The answer may be stale, but shows only committed writes, and is never older than an
   * earlier answer.
   */
  readApplied(query: Uint8Array, index?: Index): Promise<Uint8Array>;
  /**
   * Schedules one call of `Service.wake`, for when `loggedMillis` has reached this time and this worker leads. Replaces
   * any time that was set before; null cancels it.
   */
  wakeAt(loggedMillis: number | null): void;
  /** Makes the worker call `Service.admit` again for the commands that are waiting. */
  resumeWrites(): void;
}
