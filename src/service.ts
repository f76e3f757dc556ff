/**
 * What an application on a cluster is built from: services, which run beside the state machine on each worker, and the helpers
 * that its state machine and its clients share with them. It loads no part of a server.
 * @packageDocumentation
 */

// The contracts

export { type Logger, silentLogger } from './base/log.ts';
export type {
  ArchiveSetting,
  Batch,
  BatchKind,
  BulkKind,
  Index,
  PackRange,
  ReplayNote,
  RestoreMark,
  SnapshotBase,
  Swap,
  Term,
} from './core/types.ts';
export type { PackStore } from './net/rpc/packs.ts';
export type { WorkerStatus } from './net/status/status.ts';
export type {
  Applied,
  AppliedBatch,
  BodyOptions,
  CallOptions,
  LogService,
  ProposeOptions,
} from './node/client/log-service.ts';
export type { CodeChange, EntryContext, StateMachine, StateMachineFactory } from './node/machine/contract.ts';
export type { Engine, EngineBatch, EngineContext, EngineLog, EngineServer, StateCopy } from './node/worker/engine.ts';
export type { PackLimits } from './node/worker/proposals/open-pack.ts';
export type {
  BodyPolicy,
  Caller,
  ColdTier,
  LivePacks,
  PackHolder,
  Service,
  ServiceFactory,
  StoredHistory,
  WorkerContext,
} from './node/worker/service.ts';

// What a service tells of itself

export { formatBytes, formatCount, formatCounted, formatSpan } from './base/format.ts';
export { FAILING_JOB, FULL_PORT, UNUSABLE_FILE } from './base/troubles/kinds.ts';
export { periodicJob } from './base/troubles/periodic-job.ts';
export {
  type Severity,
  type Trouble,
  type TroubleKind,
  type TroubleOptions,
  Troubles,
} from './base/troubles/troubles.ts';
export {
  counter,
  figuresOf,
  gauge,
  type Health,
  type MetricSample,
  type ServiceFinding,
  type ServiceMetric,
  type ServiceStatus,
  type ServicesStatus,
  type StatusTable,
  type StatusTile,
} from './net/status/services.ts';

// Errors and limits

export { type ErrorCode, type InputIssue, isScriptoriumError, ScriptoriumError } from './base/errors.ts';
export { FULL_SHARE, MAX_BODY_BYTES, MAX_ENTRY_BYTES, MAX_RESULT_BYTES } from './core/limits.ts';
export { BLOB_BLOCK_BYTES } from './wire/blob.ts';
export { MAX_LATER_PACKS, MAX_PACK_BYTES, type PackCatalog, type Span, spansOf } from './wire/pack.ts';
export { MAX_PLAN_BYTES, PackPlan } from './wire/pack-plan.ts';
export { SNAPSHOT_BLOCK_BYTES } from './wire/snapshot.ts';

// Bytes

export { BufferPool } from './base/buffer-pool.ts';
export { ByteReader, badFrame, u32At } from './wire/byte-reader.ts';
export { ByteWriter, putU32, putU64 } from './wire/byte-writer.ts';
export * as codec from './wire/codec.ts';

// Time and chance, for all but a state machine

export { onAbort } from './base/abort.ts';
export { type Clock, idleClock, pause, setStallAwareTimeout, systemClock } from './base/clock.ts';
export { Semaphore } from './base/concurrency.ts';
export { PeriodicTask } from './base/periodic-task.ts';
export { random, randomHex } from './base/random.ts';

// For a client: batching, and checks of what its callers pass

export {
  checkArgument,
  nearest,
  type OptionsCheck,
  optionsCheck,
  type Rule,
  type Rules,
  rules,
} from './base/options.ts';
export { Batcher, type BatcherOptions } from './net/rpc/batcher.ts';
export { CALL_RULES, DEFAULT_DEADLINE_MILLIS } from './node/client/log-service.ts';

// For a state machine that wraps the code of others

export { keepShape } from './base/keep-shape.ts';
export type { MachineRuntime, RecentCalls, TrialOutcome } from './node/machine/code.ts';
export { Entry } from './node/machine/entry.ts';
export { MAX_ERROR_CHARACTERS, textOf } from './node/machine/result-writer.ts';
