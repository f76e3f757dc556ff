/**
 * The API for writing a service or an engine. A service runs beside the state machine on each worker, and does I/O for
 * it. An engine holds the state in place of a state machine. Begin with {@link ServiceFactory} or {@link Engine}.
 * @packageDocumentation
 */

// Services

export { onAbort } from './base/abort.ts';
export type { Caller, Service, ServiceFactory, WorkerContext } from './node/worker/service.ts';

// Alarms, metrics and status of a service

export type { Alarm, AlarmKind, AlarmOptions, Alarms, Severity } from './base/alarms/alarms.ts';
export { FAILING_JOB } from './base/alarms/kinds.ts';
export {
  counter,
  gauge,
  type Health,
  type MetricSample,
  type ServiceMetric,
  type ServiceStatus,
  type ServicesStatus,
  type StatusTable,
  type StatusTile,
  statsOf,
} from './net/status/services.ts';

// Engines

export type { SnapshotBase } from './core/types.ts';
export type { Engine, EngineBatch, EngineContext, EngineLog, EngineServer, StateCopy } from './node/worker/engine.ts';
