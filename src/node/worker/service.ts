/**
 * The contract of a service: code that runs beside the state machine, in the main thread of each worker. Unlike the state
 * machine it may wait, read clocks and do I/O. It must never change the state other than by proposing a command.
 * The services of this package get more, which built-in-service.ts declares.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Logger } from '../../base/log.ts';
import type { Index } from '../../core/types.ts';
import type { ServiceMetric, ServiceStatus } from '../../net/status/services.ts';
import type { LogService } from '../client/log-service.ts';

/**
 * Makes a service, without waiting for anything. A worker calls it once it has reached the scribes, and again whenever it has
 * rebuilt its state or the service has failed. So a service keeps nothing that it cannot learn from the state again.
 * @example const service: ServiceFactory = (worker) => ({ status: () => ({ stats: { leads: worker.isLeader() } }) });
 */
export type ServiceFactory = (worker: WorkerContext) => Service;

/**
 * The hooks that a worker calls; all are optional. If the factory, `admit`, `applied` or `changed` throws, the service may have
 * missed something: it is stopped, and made again after a second. Any hook that fails or hangs shows in `scriptorium check`.
 */
export interface Service {
  /**
   * Is offered each query before the state machine. Returns null to pass it on, or else the answer, of at most 4 MiB. Callers
   * expect a linearizable answer, so begin with `worker.read` or `worker.barrier`. A ScriptoriumError reaches the caller as it
   * is, and any other error as COMMAND_FAILED.
   */
  read?(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null;
  /**
   * Backpressure on the leader: returns null if commands of so many bytes may enter the log now, or else why not. They then wait, with all
   * that follow, until `worker.resumeWrites` or their deadline (DEADLINE_BEFORE_SEND, with the reason). Commands with
   * `evenIfFull` pass unasked. Many commands may pass before the next report, so a hard limit belongs into the state machine.
   */
  admit?(bytes: number): string | null;
  /**
   * Called when entries were applied, before their callers are answered. `report` is what `StateMachine.report` has given under
   * the name of this service, if anything. A required service is made only once there is a report, and gets that first.
   */
  applied?(report: unknown): void;
  /** Called at the start, and when this worker may have begun or ceased to lead, or has another configuration. */
  changed?(): void;
  /** Called at the time of `worker.wakeAt`, never twice at once. If it rejects, it is called again after 250 ms. */
  wake?(): Promise<void>;
  /**
   * Called once a second and before each status, so it must be quick. Here a service raises and clears, with
   * `worker.alarms.update`, those alarms that follow from time or from statistics and not from an event, such as a backlog.
   */
  checkAlarms?(): void;
  /** What `status` and the dashboard show of this service: at most 64 KiB as JSON. Called often, so it must be quick. */
  status?(): ServiceStatus | undefined;
  /** What `/metrics` of this worker shows of this service. */
  metrics?(): readonly ServiceMetric[];
  /** Called before a planned stop, while the worker still serves. The worker waits for at most 5 s. */
  flush?(): Promise<void>;
  /** The last call, after `worker.signal` was aborted. The worker waits for at most 5 s. */
  stop?(): Promise<void> | void;
}

/** Who has sent a query. */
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
  /** Whether this worker believes that it leads. A deposed leader may for a moment, so let the state machine decide. */
  isLeader(): boolean;
  /** The timestamp that a new entry would get, in milliseconds since 1970. It never goes back. */
  loggedMillis(): number;
  /** Asks the state machine itself, linearizably. Rejects with COMMAND_FAILED if that throws, or without a leader or quorum. */
  read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array>;
  /** Resolves when this worker has applied all that was acknowledged before the call, and has told `Service.applied`. */
  barrier(timeoutMillis: number): Promise<unknown>;
  /**
   * Asks the state machine without a quorum, once it has applied the entry `index` (default: at once), for which it waits up to
   * 10 s. The answer may be stale, but shows only what is committed, and no less than any earlier one.
   */
  readApplied(query: Uint8Array, index?: Index): Promise<Uint8Array>;
  /**
   * Has `Service.wake` called once, when `loggedMillis` has reached this time and this worker leads. Replaces the time that was
   * set before; null cancels it.
   */
  wakeAt(loggedMillis: number | null): void;
  /** Has `Service.admit` asked again for the commands that wait. */
  resumeWrites(): void;
}
