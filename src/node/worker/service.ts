/**
 * The contract of a service: code that runs beside the state machine, in the main thread of each worker. Unlike the
 * state machine it may wait, read clocks and do I/O. It must never change the state other than by proposing a command.
 * The services that come with this package get a larger interface, declared in built-in-service.ts.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import type { Bound } from '../../base/alarms/bounds.ts';
import type { Logger } from '../../base/log.ts';
import type { Index } from '../../core/types.ts';
import type { ServiceMetric, ServiceStatus } from '../../net/status/services.ts';
import type { LogService } from '../client/log-service.ts';

/**
 * Creates a service, synchronously. A worker calls the factory when it has reached the scribes, and again after it has
 * rebuilt its state or the service has failed. So whatever a service keeps in memory must be recoverable from the state
 * machine's state.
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
   * Called with each query before the state machine sees it. Return null to pass the query on, or a promise of the
   * answer, which may have up to 4 MiB. Callers expect a linearizable answer, so first call `worker.read` or
   * `worker.barrier`. A ScriptoriumError reaches the caller unchanged; any other error arrives as COMMAND_FAILED.
   */
  read?(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null;
  /**
   * Lets the service apply backpressure on the leader. Return null if commands of this size may enter the log now.
   * Otherwise return the reason why not. Those commands and all later ones then wait until `worker.resumeWrites` is
   * called. If a command reaches its deadline while it waits, it fails with DEADLINE_BEFORE_SEND and that reason.
   *
   * Commands that were proposed with the option `evenIfFull` bypass this hook, unless they have an out-of-line value.
   *
   * The hook may admit many commands before the service sees their effect in `applied`. So enforce any hard limit in
   * the state machine.
   */
  admit?(bytes: number): string | null;
  /**
   * Called after entries were applied, before their callers are answered. `report` is the value that
   * `StateMachine.report` returned under this service's name, if any.
   *
   * A service that is listed in `StateMachine.requiredServices` is not created until the state machine has made a
   * report for it. The first call of this hook delivers that report.
   */
  applied?(report: unknown): void;
  /** Called when the service starts, and whenever this worker's leadership or the configuration may have changed. */
  changed?(): void;
  /**
   * Called at the time set with `worker.wakeAt`. Calls never overlap. If it rejects, it is called again after 250 ms.
   */
  wake?(): Promise<void>;
  /**
   * Called once a second and before each status report, so it must be quick. Call `worker.alarms.update` here for
   * alarms that depend on time and not on an event, such as a backlog that has lasted too long.
   */
  checkAlarms?(): void;
  /**
   * Returns what `scriptorium status` and the dashboard show for this service: at most 64 KiB as JSON. Called often, so
   * it must be quick.
   */
  status?(): ServiceStatus | undefined;
  /** Returns this service's metrics, for the worker's `/metrics` page. */
  metrics?(): readonly ServiceMetric[];
  /**
   * Returns the use of everything in this service that fills up with time: at most 64 bounds. The worker derives gauges
   * and an early alarm from each. Called once a second, so it must be quick.
   */
  measureBounds?(): readonly Bound[];
  /** Called before a planned stop, while the worker still serves requests. The worker waits up to 5 s for it. */
  flush?(): Promise<void>;
  /** The last hook to be called, after `worker.signal` was aborted. The worker waits up to 5 s for it. */
  stop?(): Promise<void> | void;
}

/** Describes the client that has sent a query. */
export interface Caller {
  /** For how many milliseconds the caller waits for the answer. */
  readonly timeoutMillis: number;
  /**
   * Aborted if the caller is gone. All queries of a connection share this signal, and many listeners on one signal are
   * slow. So use `onAbort` from `scriptorium/service` instead of `addEventListener`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** What a worker offers to one service. Its functions do not use `this`, so they can be destructured. */
export interface WorkerContext {
  /** The cluster that the worker belongs to. */
  readonly clusterId: string;
  /** The name by which operators know the worker. */
  readonly workerId: string;
  /** Writes diagnostic messages to the worker's output. For a problem that persists, raise an alarm instead. */
  readonly logger: Logger;
  /** The worker's alarms, which `scriptorium check` shows. A service's alarms are cleared when the service stops. */
  readonly alarms: Alarms;
  /** Aborted when this service ends. */
  readonly signal: AbortSignal;
  /** A client of this cluster. It sends commands to whichever worker leads, and each takes effect at most once. */
  readonly client: LogService;
  /**
   * Whether this worker believes that it leads. A deposed leader may briefly return true, so never rely on this for
   * safety.
   */
  isLeader(): boolean;
  /** The timestamp that a new entry would get, in milliseconds since 1970. It never decreases. */
  loggedMillis(): number;
  /** Runs a linearizable query. Rejects if there is no leader or quorum, or with COMMAND_FAILED if the query throws. */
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
   * Schedules one call of `Service.wake`. The call comes when `worker.loggedMillis()` has reached the given time and
   * this worker leads. A new time replaces the previous one, and null cancels the call.
   */
  wakeAt(loggedMillis: number | null): void;
  /** Makes the worker call `Service.admit` again for the commands that are waiting. */
  resumeWrites(): void;
}
