/**
 * The API for writing a service or an engine. A service runs beside the state machine on each worker, and does the I/O
 * that the state machine may not do. An engine is an external server, such as Redis, that a worker runs in place of a
 * state machine. Start reading at {@link ServiceFactory} or {@link Engine}.
 * @packageDocumentation
 */

// Services

export { onAbort } from './base/abort.ts';
export type { Caller, Service, ServiceFactory, WorkerContext } from './node/worker/service.ts';

// Alarms, metrics and status of a service

export type { Alarm, AlarmKind, AlarmOptions, Alarms, Severity } from './base/alarms/alarms.ts';
export type { Bound } from './base/alarms/bounds.ts';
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
