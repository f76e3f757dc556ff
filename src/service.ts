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
export { ACCEPTED_DIFFERENCE, FAILING_JOB, REBUILT_ENGINE, UNUSABLE_FILE } from './base/alarms/kinds.ts';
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

export { MAX_ENTRY_BYTES } from './core/limits.ts';
export type { Index, SnapshotBase, Term } from './core/types.ts';
export type {
  Engine,
  EngineBatch,
  EngineContext,
  EngineLog,
  EnginePackage,
  EngineServer,
  EngineSetup,
  OpenEngine,
  StateCopy,
} from './node/worker/engine.ts';
export { type BackupSnapshot, readBackup } from './read-backup.ts';
export { MAX_STATE_HASH_BYTES } from './wire/batch/replay-note.ts';
export { SNAPSHOT_BLOCK_BYTES } from './wire/snapshot.ts';

// The ports of an engine, and the connections of its clients

export { splitAddress } from './net/address.ts';
export { allClosed, endGently } from './net/lingering-close.ts';
export { mayBeOld, type RequestHandlers, readRequests } from './net/request-reader.ts';
export type { EngineNetwork, EnginePort, EnginePortOptions } from './net/rpc/engine-network.ts';
export type { WorkerStatus } from './net/status/status.ts';

// RESP, the protocol of Redis, which the key-value store speaks too

export { RespConnection, type RespParser, type RespRefusal } from './apps/resp/connection.ts';
/** Encodes the commands and replies of RESP, the protocol of Redis. A reply is a string with one character for each byte. */
export * as resp from './apps/resp/encode.ts';
export { ProtocolError, type Request, RequestParser, TooLarge } from './apps/resp/request-parser.ts';

// Errors, time and files

export { type Clock, setStallAwareTimeout, systemClock } from './base/clock.ts';
export { type ErrorCode, isScriptoriumError, ScriptoriumError } from './base/errors.ts';
export { followFiles, timesOf } from './base/follow-files.ts';
export type { Logger } from './base/log.ts';
export { PeriodicTask } from './base/periodic-task.ts';
export { throwIfShortage } from './base/shortage.ts';
